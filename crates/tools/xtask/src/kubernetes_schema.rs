//! Writes the table of Kubernetes' messages from the struct tags of its Go modules.
//!
//! `k8s/src/schema.rs` describes the format. Only names, numbers and types are taken from the source. The source is
//! read by lines, which relies on gofmt. A declaration that is not understood is an error.

use crate::{go, shell};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::path::Path;

const VERSION: &str = "v0.37.2";
/// The modules, and their folders with API groups.
const MODULES: [(&str, &str); 4] = [
    ("k8s.io/api", ""),
    ("k8s.io/apimachinery", "/pkg/apis/meta"),
    ("k8s.io/apiextensions-apiserver", "/pkg/apis"),
    ("k8s.io/kube-aggregator", "/pkg/apis"),
];
const META: &str = "k8s.io/apimachinery/pkg/apis/meta/v1";

/// The types that have their own form in JSON, with their fields. They are listed under the version of [`META`] if
/// their package has none.
const WRAPPERS: [(&str, &str); 7] = [
    ("Quantity", "1:.:string"),
    ("RawExtension", "1:.:json"),
    ("FieldsV1", "1:.:json"),
    ("JSON", "1:.:json"),
    ("JSONSchemaPropsOrBool", "1:.:bool 2:.:JSONSchemaProps"),
    ("JSONSchemaPropsOrArray", "1:.:JSONSchemaProps 2:.:[]JSONSchemaProps"),
    ("JSONSchemaPropsOrStringArray", "1:.:JSONSchemaProps 2:.:[]string"),
];

/// The import path of a package, and the name of a type.
type Name = (String, String);

#[derive(Default)]
struct Source {
    /// The API version of each package.
    versions: BTreeMap<String, String>,
    types: BTreeMap<Name, Declaration>,
}

struct Declaration {
    /// What follows the name, such as `string` or `struct {`.
    underlying: String,
    /// The lines of a struct that have a protobuf tag.
    fields: Vec<String>,
    /// The import paths of its file, by their local names.
    imports: BTreeMap<String, String>,
    has_own_json: bool,
}

/// Downloads the modules and writes the table.
pub fn run() -> Result<()> {
    go::require()?;
    let mut source = Source::default();
    for (module, folder) in MODULES {
        let mut download = go::command(&shell::root(), "mod");
        let output = download.args(["download", "-json", &format!("{module}@{VERSION}")]).output()?;
        let answer: Value = serde_json::from_slice(&output.stdout).context("cannot parse the output of go")?;
        let root = answer["Dir"].as_str().with_context(|| format!("cannot download {module}: {}", answer["Error"]))?;
        source.read_folder(Path::new(&format!("{root}{folder}")), &format!("{module}{folder}"))?;
    }
    let path = shell::root().join("crates/base/k8s/src/schema.txt");
    fs::write(&path, source.table()?).with_context(|| format!("cannot write {}", path.display()))
}

impl Source {
    fn read_folder(&mut self, folder: &Path, package: &str) -> Result<()> {
        let has_messages = folder.join("generated.proto").is_file();
        for entry in fs::read_dir(folder)? {
            let (name, path) = entry.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()))?;
            if path.is_dir() {
                self.read_folder(&path, &format!("{package}/{name}"))?;
            } else if has_messages && name.ends_with(".go") && !name.ends_with("_test.go") {
                self.read_file(&fs::read_to_string(&path)?, package);
            }
        }
        Ok(())
    }

    fn read_file(&mut self, text: &str, package: &str) {
        let (mut lines, mut imports) = (text.lines(), BTreeMap::new());
        while let Some(line) = lines.next() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["import", "("] => imports.extend(lines.by_ref().take_while(|line| *line != ")").filter_map(import)),
                ["import", ..] => imports.extend(import(&line["import".len()..])),
                ["const", "GroupName", "=", group] => {
                    let version = format!("{}/{}", group.trim_matches('"'), last_part(package));
                    self.versions.insert(package.to_owned(), version.trim_start_matches('/').to_owned());
                }
                ["type", name, "=", underlying, ..] | ["type", name, underlying, ..] if line.starts_with("type") => {
                    let body = lines.by_ref().take(if line.ends_with('{') { usize::MAX } else { 0 });
                    let fields = body.take_while(|line| *line != "}").map(str::trim);
                    let fields = fields.filter(|line| !line.starts_with("//") && line.contains("protobuf:\""));
                    let declaration = Declaration {
                        underlying: underlying.trim_end_matches("{}").to_owned(),
                        fields: fields.map(str::to_owned).collect(),
                        imports: imports.clone(),
                        has_own_json: text.contains(&format!("{name}) MarshalJSON(")),
                    };
                    self.types.insert((package.to_owned(), name.to_owned()), declaration);
                }
                _ => {}
            }
        }
    }

    /// The kinds, which have an `ObjectMeta`, and all messages that they contain.
    fn table(&self) -> Result<String> {
        let is_kind = |it: &Declaration| it.fields.iter().any(|field| field.contains(".ObjectMeta "));
        let mut wanted: Vec<_> =
            self.types.iter().filter(|(_, it)| is_kind(it)).map(|(name, _)| name.clone()).collect();
        let mut versions: BTreeMap<&str, BTreeMap<String, String>> = BTreeMap::new();
        while let Some(name) = wanted.pop() {
            let messages = versions.entry(self.version(&name.0)?).or_default();
            if let Entry::Vacant(message) = messages.entry(name.1.clone()) {
                let fields = self.fields(&name, &mut wanted).with_context(|| format!("in {}.{}", name.0, name.1))?;
                message.insert(fields);
            }
        }
        let modules = MODULES.map(|(module, _)| module).join(", ");
        let mut table = format!(
            "# Written by `cargo x kubernetes-schema`; schema.rs describes the format.\n\
             # From {modules} {VERSION}.\n# Copyright The Kubernetes Authors, Apache License 2.0.\n"
        );
        for (version, messages) in versions {
            table += &format!("{version}\n");
            table.extend(messages.iter().map(|(name, fields)| format!(" {}\n", format!("{name} {fields}").trim_end())));
        }
        Ok(table)
    }

    fn version(&self, package: &str) -> Result<&str> {
        self.versions.get(package).map(String::as_str).with_context(|| format!("{package} has no GroupName"))
    }

    /// The fields of a message in the table's format. Their messages are added to `wanted`.
    fn fields(&self, name: &Name, wanted: &mut Vec<Name>) -> Result<String> {
        if let Some((_, fields)) = WRAPPERS.iter().find(|(wrapper, _)| *wrapper == name.1) {
            return Ok((*fields).to_owned());
        }
        let declaration = &self.types[name];
        ensure!(!declaration.has_own_json, "it has its own form in JSON; add it to WRAPPERS");
        if declaration.underlying == "[]string" {
            return Ok("1:.:[]string".to_owned());
        }
        let mut fields = BTreeMap::new();
        for line in &declaration.fields {
            let tag = |key: &str| Some(line.split_once(&format!("{key}:\""))?.1.split('"').next()?.split(','));
            let number: u32 = tag("protobuf").and_then(|mut tag| tag.nth(1)?.parse().ok()).context(line.clone())?;
            let json: Vec<_> = tag("json").context(line.clone())?.collect();
            let go_type = line.split('`').next().and_then(|it| it.split_whitespace().last()).context(line.clone())?;
            let (shape, element) = self.resolve(name, go_type.trim_start_matches('*'), &name.0, wanted)?;
            let is_optional = json.contains(&"omitempty") || json.contains(&"omitzero");
            let is_reference = go_type.starts_with('*') || !shape.is_empty();
            let suffix = match element.as_str() {
                _ if is_reference => ["!", ""][usize::from(is_optional)],
                "bytes" if !is_optional => "!",
                "string" | "bytes" | "bool" | "int" | "float" if is_optional => "?",
                _ if json.contains(&"omitzero") => "?",
                _ => "",
            };
            fields.insert(number, format!("{number}:{}:{shape}{element}{suffix}", json[0]));
        }
        Ok(fields.into_values().collect::<Vec<_>>().join(" "))
    }

    /// The shape and the element of a Go type in the declaration of `within`, as a message of `package` names them.
    fn resolve(&self, within: &Name, go_type: &str, package: &str, wanted: &mut Vec<Name>) -> Result<(&str, String)> {
        let list = go_type.strip_prefix("[]").filter(|element| *element != "byte").map(|element| ("[]", element));
        let map = go_type.strip_prefix("map[").and_then(|rest| rest.split_once(']')).map(|(_, value)| ("{}", value));
        if let Some((shape, element)) = list.or(map) {
            let (inner, element) = self.resolve(within, element, package, wanted)?;
            ensure!(inner.is_empty(), "{go_type} nests lists or maps");
            return Ok((shape, element));
        }
        let (home, name) = match go_type.split_once('.') {
            Some((local, name)) => (self.types[within].imports.get(local).context(go_type.to_owned())?, name),
            None => (&within.0, go_type),
        };
        let is_machinery = home.starts_with("k8s.io/apimachinery/");
        let built_in = match name {
            "string" | "bool" => name,
            "int32" | "int64" => "int",
            "float64" => "float",
            "[]byte" => "bytes",
            "UID" | "NodeName" if is_machinery => "string",
            "Time" if home == META => "time",
            "MicroTime" if home == META => "microtime",
            "IntOrString" if is_machinery => "intstr",
            _ => "",
        };
        if !built_in.is_empty() {
            return Ok(("", built_in.to_owned()));
        }
        let name = (if is_machinery { META } else { home }.to_owned(), name.to_owned());
        match self.types.get(&name).map(|declaration| declaration.underlying.as_str()) {
            _ if WRAPPERS.iter().any(|(wrapper, _)| *wrapper == name.1) => {}
            // Protobuf wraps a named list of strings in a message.
            Some("struct" | "[]string") => {}
            Some(underlying) => return self.resolve(&name, underlying, package, wanted),
            None => bail!("the type {go_type} is unknown"),
        }
        wanted.push(name.clone());
        Ok(("", if name.0 == package { name.1 } else { format!("{}.{}", self.version(&name.0)?, name.1) }))
    }
}

/// The local name and the path of `name "path"` or `"path"`.
fn import(line: &str) -> Option<(String, String)> {
    let (local, rest) = line.split_once('"')?;
    let path = rest.split('"').next()?;
    Some((if local.trim().is_empty() { last_part(path) } else { local.trim() }.to_owned(), path.to_owned()))
}

fn last_part(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
