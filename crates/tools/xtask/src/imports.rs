//! Finds import cycles between the source files of a crate, and between its top-level modules.
//!
//! A file depends on another if it refers to an item that the other defines. Re-exports are followed to the definition.
//! They count as dependencies only between top-level modules. Code under `#[cfg(test)]` is ignored. Method calls have
//! no path and are not detected.

mod scan;

use anyhow::{Context, Result};
use scan::{ItemPath, Source};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The longest chain of imports and re-exports that is followed.
const DEPTH_MAX: usize = 16;

/// The files of one crate by module path. The root has the empty path.
type Modules = BTreeMap<ItemPath, Source>;
/// For each module, the modules that it depends on, with the names that it uses from each.
type Graph = BTreeMap<ItemPath, BTreeMap<ItemPath, BTreeSet<String>>>;

/// Adds a description of each cycle in `crates` to `problems`.
pub fn check(crates: &BTreeMap<String, PathBuf>, problems: &mut Vec<String>) -> Result<()> {
    for (name, directory) in crates {
        let src = directory.join("src");
        for root in ["lib.rs", "main.rs"].map(|name| src.join(name)).iter().filter(|root| root.is_file()) {
            let mut modules = Modules::new();
            load(root, &src, Vec::new(), &mut modules)?;
            problems.extend(cycles(&modules).iter().map(|cycle| {
                format!("crate {name} has an import cycle; move what these modules share to its own module:{cycle}")
            }));
        }
    }
    Ok(())
}

/// Reads `file` and its child modules, which are in `directory`.
fn load(file: &Path, directory: &Path, module: ItemPath, modules: &mut Modules) -> Result<()> {
    let text = fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let source = Source::parse(&text).with_context(|| format!("cannot parse {}", file.display()))?;
    for child in &source.children {
        let below = directory.join(child);
        let file = below.with_extension("rs");
        load(&file, &below, [&module[..], std::slice::from_ref(child)].concat(), modules)?;
    }
    modules.insert(module, source);
    Ok(())
}

/// The module that defines `path`, as written in `module`, and the item's name. None for modules and other crates.
fn resolve(modules: &Modules, module: &[String], path: &[String], depth: usize) -> Option<(ItemPath, String)> {
    let (first, rest) = path.split_first()?;
    let source = &modules[module];
    match first.as_str() {
        "crate" => resolve(modules, &[], rest, depth),
        "self" => resolve(modules, module, rest, depth),
        "super" => resolve(modules, module.split_last()?.1, rest, depth),
        _ if source.children.contains(first) && !rest.is_empty() => {
            resolve(modules, &[module, &path[..1]].concat(), rest, depth)
        }
        _ if first == "*" || source.items.contains(first) => Some((module.to_vec(), first.clone())),
        _ => resolve(modules, module, &[source.imports.get(first)?, rest].concat(), depth.checked_sub(1)?),
    }
}

#[derive(PartialEq)]
enum ReExports {
    Counted,
    Ignored,
}

fn graph(modules: &Modules, re_exports: ReExports) -> Graph {
    let mut graph = Graph::new();
    for (module, source) in modules {
        let edges = graph.entry(module.clone()).or_default();
        let re_exports = source.imports.values().filter(|_| re_exports == ReExports::Counted && !module.is_empty());
        let used = source.paths.iter().chain(re_exports).filter_map(|path| resolve(modules, module, path, DEPTH_MAX));
        for (target, name) in used.filter(|(target, _)| target != module) {
            edges.entry(target).or_default().insert(name);
        }
    }
    graph
}

fn reachable<'a>(graph: &'a Graph, from: &'a ItemPath) -> BTreeSet<&'a ItemPath> {
    let (mut seen, mut pending) = (BTreeSet::new(), vec![from]);
    while let Some(module) = pending.pop() {
        pending.extend(graph[module].keys().filter(|target| seen.insert(*target)));
    }
    seen
}

/// Merges each top-level module with the files below it.
fn top_level(files: &Graph) -> Graph {
    let top = |module: &ItemPath| ItemPath::from_iter(module.first().cloned());
    let mut graph = Graph::new();
    for (module, targets) in files {
        let edges = graph.entry(top(module)).or_default();
        for (target, names) in targets.iter().filter(|(target, _)| top(target) != top(module)) {
            edges.entry(top(target)).or_default().extend(names.iter().cloned());
        }
    }
    graph
}

/// Describes the cycles between files, and then the other cycles between top-level modules.
fn cycles(modules: &Modules) -> Vec<String> {
    let mut cycles = components(&graph(modules, ReExports::Ignored));
    let between_modules =
        components(&top_level(&graph(modules, ReExports::Counted))).into_iter().filter(|cycle| !cycles.contains(cycle));
    cycles.extend(Vec::from_iter(between_modules));
    cycles
}

/// Describes each strongly connected component, one dependency per line.
fn components(graph: &Graph) -> Vec<String> {
    let reach: BTreeMap<_, _> = graph.keys().map(|module| (module, reachable(graph, module))).collect();
    let components: BTreeSet<Vec<&ItemPath>> = reach
        .iter()
        .map(|(module, others)| others.iter().copied().filter(|other| reach[other].contains(module)).collect())
        .collect();
    let name = |module: &ItemPath| if module.is_empty() { "crate".to_owned() } else { module.join("::") };
    let describe = |component: &Vec<&ItemPath>| {
        let mut text = String::new();
        for module in component {
            for (target, items) in graph[*module].iter().filter(|(target, _)| component.contains(target)) {
                let items = Vec::from_iter(items.iter().map(String::as_str)).join(", ");
                text += &format!("\n    {} -> {} ({items})", name(module), name(target));
            }
        }
        text
    };
    components.iter().filter(|component| !component.is_empty()).map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cycles of a crate in which `a` uses `b::B`, and `b` has this additional text.
    fn cycles_with(b: &str) -> Vec<String> {
        let files = [
            (vec![], "mod a; mod b; pub use a::A as Exported; pub struct Root;"),
            (vec!["a".to_owned()], "use crate::{b::B, Root}; pub struct A(B, Root); pub const fn make() {}"),
            (vec!["b".to_owned()], &format!("pub struct B; {b}")),
        ];
        cycles(&files.into_iter().map(|(module, text)| (module, Source::parse(text).unwrap())).collect())
    }

    #[test]
    fn cycles_are_found_in_every_form_of_path() {
        for (b, item) in [
            ("use crate::a::A;", "A"),
            ("use super::{a::{A as Other}};", "A"),
            ("use crate::Exported;", "A"),
            ("use crate::a::*;", "*"),
            ("use crate::a::{self}; fn f() { a::make() }", "make"),
            ("fn f() { assert!(crate::a::make()) }", "make"),
            ("pub use crate::a::A; fn f(_: A) {}", "A"),
            ("pub(crate) use crate::a::A;", "A"),
            ("#[cfg(test)] mod tests; use crate::a::A;", "A"),
        ] {
            assert_eq!(cycles_with(b), [format!("\n    a -> b (B)\n    b -> a ({item})")], "{b}");
        }
    }

    #[test]
    fn a_cycle_between_top_level_modules_is_found_although_their_files_have_none() {
        let files = [
            ("", "mod a; mod b;"),
            ("a", "mod low; pub use low::Low; pub struct High(crate::b::B);"),
            ("a/low", "pub struct Low;"),
            ("b", "pub struct B(crate::a::Low);"),
        ];
        let module = |path: &str| path.split_terminator('/').map(str::to_owned).collect();
        let modules = files.into_iter().map(|(path, text)| (module(path), Source::parse(text).unwrap())).collect();
        assert_eq!(cycles(&modules), ["\n    a -> b (B)\n    b -> a (Low)"]);
    }

    #[test]
    fn tests_and_comments_are_not_dependencies() {
        for b in [
            "",
            "/// See [`crate::a::A`].\nfn f() {}",
            "#[cfg(test)] mod tests { use crate::a::A; }",
            "#[cfg(test)] fn f() -> Result<(), ()> { crate::a::make() }",
            "use other::a::A;",
        ] {
            assert_eq!(cycles_with(b), [""; 0], "{b}");
        }
    }
}
