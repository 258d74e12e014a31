//! Extracts the names that a source file defines, imports and uses.
//!
//! The scan works on tokens rather than on a syntax tree, so that it also sees paths in the arguments of macros.

use anyhow::{Result, anyhow};
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};

/// The segments of a path such as `crate::a::B`.
pub type ItemPath = Vec<String>;

/// Keywords that precede the name of an item.
const ITEM_KEYWORDS: [&str; 8] = ["struct", "enum", "trait", "type", "fn", "const", "static", "mod"];

/// The names that one file defines, imports and uses.
#[derive(Default)]
pub struct Source {
    /// Child modules that have their own files.
    pub children: BTreeSet<String>,
    /// Items defined at the top level.
    pub items: BTreeSet<String>,
    /// Imports and re-exports by their local names.
    pub imports: BTreeMap<String, ItemPath>,
    /// Paths in code and in private imports.
    pub paths: BTreeSet<ItemPath>,
}

impl Source {
    /// Fails if `text` does not consist of Rust tokens.
    pub fn parse(text: &str) -> Result<Source> {
        let mut source = Source::default();
        source.scan(text.parse().map_err(|error| anyhow!("{error}"))?, true);
        Ok(source)
    }

    fn scan(&mut self, stream: TokenStream, is_top_level: bool) {
        let tokens = Vec::from_iter(stream);
        let words: Vec<String> = tokens.iter().map(word).collect();
        let is = |at: usize, text: &str| words.get(at).is_some_and(|word| word == text);
        let is_name = |at: usize| matches!(tokens.get(at), Some(TokenTree::Ident(_)));
        let find =
            |from, ends: &[&str]| (from..words.len()).find(|&at| ends.contains(&&*words[at])).unwrap_or(words.len());
        let mut at = 0;
        while let Some(token) = tokens.get(at) {
            let follows = |distance, text| at.checked_sub(distance).is_some_and(|before| is(before, text));
            match token {
                TokenTree::Group(_) if is(at, "[cfg(test)]") => {
                    let comma = find(at, &[","]);
                    // A comma ends a field or a variant, but not an item with generic arguments.
                    let is_item = find(at, &ITEM_KEYWORDS).min(find(at, &["impl"])) < comma;
                    at = find(at, if is_item { &[";", "{}"] } else { &[";", "{}", ","] });
                }
                TokenTree::Group(group) => self.scan(group.stream(), false),
                TokenTree::Ident(_) if is(at, "use") && !is(at + 1, "<") => {
                    let end = find(at, &[";"]);
                    self.import(&tokens[at + 1..end], Vec::new(), follows(1, "pub") || follows(2, "pub"));
                    at = end;
                }
                TokenTree::Ident(_) if follows(1, "mod") && is(at + 1, ";") => {
                    self.children.insert(words[at].clone());
                }
                TokenTree::Ident(_) if !follows(2, "'") && ITEM_KEYWORDS.iter().any(|keyword| follows(1, keyword)) => {
                    self.items.extend(is_top_level.then(|| words[at].clone()));
                }
                // A name after `.` is a field or method, not a path. A name after `..` is a path.
                TokenTree::Ident(_) if !follows(1, ".") || follows(2, ".") => {
                    let mut path = vec![words[at].clone()];
                    while is(at + 1, ":") && is(at + 2, ":") && is_name(at + 3) {
                        at += 3;
                        path.push(words[at].clone());
                    }
                    self.paths.insert(path);
                }
                _ => {}
            }
            at += 1;
        }
    }

    /// Records one tree of a `use` declaration, whose enclosing trees have the path `path`.
    fn import(&mut self, tree: &[TokenTree], mut path: ItemPath, is_re_export: bool) {
        for token in tree.iter().take_while(|token| word(token) != "as") {
            if let TokenTree::Group(group) = token {
                let tokens = Vec::from_iter(group.stream());
                for branch in tokens.split(|token| word(token) == ",").filter(|branch| !branch.is_empty()) {
                    self.import(branch, path.clone(), is_re_export);
                }
                return;
            }
            path.extend(Some(word(token)).filter(|word| word != ":" && word != "self"));
        }
        let local = tree.last().map(word).filter(|word| word != "self").or(path.last().cloned());
        self.imports.extend(local.map(|local| (local, path.clone())));
        if !is_re_export {
            self.paths.insert(path);
        }
    }
}

/// The text of a token. Only bracketed groups keep their content, which identifies attributes.
fn word(token: &TokenTree) -> String {
    match token {
        TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => "{}".to_owned(),
        TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis => "()".to_owned(),
        _ => token.to_string().replace(' ', ""),
    }
}
