//! Formats text from the code as Markdown, and never rewords it.

/// A table row after a line break. A `|` ends a cell even inside a code span.
pub fn row(cells: &[&str]) -> String {
    let cells: Vec<_> = cells.iter().map(|cell| cell.replace('|', "\\|").replace('\n', " ")).collect();
    format!("\n| {} |", cells.join(" | "))
}

/// Escapes what Markdown would interpret, and keeps the help's own code spans.
pub fn escape(help: &str) -> String {
    let mut escaped = String::new();
    let mut rest = help;
    while let Some(letter) = rest.chars().next() {
        let mut length = letter.len_utf8();
        if let Some((code, _)) = rest.strip_prefix('`').and_then(|rest| rest.split_once('`')) {
            length = code.len() + 2;
            escaped += &rest[..length];
        } else if rest.starts_with("--") {
            // Outside a code span, mdBook turns two hyphens into a dash.
            length = rest.find(|next: char| next != '-' && !next.is_ascii_alphanumeric()).unwrap_or(rest.len());
            escaped += &format!("`{}`", &rest[..length]);
        } else {
            if "\\`*_<>[]#&~$".contains(letter) {
                escaped.push('\\');
            }
            escaped.push(letter);
        }
        rest = &rest[length..];
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_is_escaped_outside_code_spans() {
        assert_eq!(escape("<key> or *, `a_<b>` with --dry-run. `"), r"\<key\> or \*, `a_<b>` with `--dry-run`. \`");
        assert_eq!(row(&["`a|b`", "c|d\ne"]), "\n| `a\\|b` | c\\|d e |");
    }
}
