//! The path of a line in the YAML of a Kubernetes object, such as `spec.containers[0]`.

use cmdline::table::cut;

/// The limits of a path. A diff repeats it for each place, and a line of text may look like a field of any length.
const LEVELS_MAX: usize = 32;
const NAME_CHARACTERS_MAX: usize = 80;

/// The fields that enclose the lines read so far, outermost first.
#[derive(Clone, Default)]
pub struct Outline<'a>(Vec<Level<'a>>);

#[derive(Clone)]
struct Level<'a> {
    name: &'a str,
    /// The column of its name.
    column: usize,
    /// The number of its items so far, if it is a list.
    items: usize,
}

impl<'a> Outline<'a> {
    /// Reads the next line.
    pub fn read(&mut self, line: &'a str) {
        let content = self.enter(line);
        if let Some(name) = [":", ": |", ": |-"].iter().find_map(|end| content.strip_suffix(end)) {
            self.0.push(Level { name, column: line.len() - content.len(), items: 0 });
        }
    }

    /// The path of what would enclose `line` if it were next. It is empty at the top.
    pub fn path(&self, line: &'a str) -> String {
        let mut outline = self.clone();
        outline.enter(line);
        let step = |level: &Level| match (cut(level.name, NAME_CHARACTERS_MAX), level.items) {
            (name, 0) => name,
            (name, items) => format!("{name}[{}]", items - 1),
        };
        outline.0.iter().take(LEVELS_MAX).map(step).collect::<Vec<_>>().join(".")
    }

    /// Leaves the fields that end before this line. Returns the line without its indentation and its dash.
    fn enter(&mut self, line: &'a str) -> &'a str {
        let item = line.trim_start().strip_prefix("- ");
        let content = item.unwrap_or(line.trim_start());
        if !content.is_empty() {
            self.0.truncate(self.0.partition_point(|level| level.column < line.len() - content.len()));
        }
        if let Some(list) = self.0.last_mut() {
            list.items += usize::from(item.is_some());
        }
        content
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_has_the_path_of_its_parent() {
        let mut outline = Outline::default();
        for (line, path) in [
            ("spec:", ""),
            ("  containers:", "spec"),
            ("  - args:", "spec.containers[0]"),
            ("    - one", "spec.containers[0].args[0]"),
            ("    - two", "spec.containers[0].args[1]"),
            ("    image: a", "spec.containers[0]"),
            ("  - script: |", "spec.containers[1]"),
            ("      first", "spec.containers[1].script"),
            ("", "spec.containers[1].script"),
            ("      third", "spec.containers[1].script"),
            ("status: {}", ""),
        ] {
            assert_eq!(outline.path(line), path, "{line}");
            outline.read(line);
        }
    }

    #[test]
    fn a_path_is_bounded() {
        let lines: Vec<_> = (0..100).map(|indent| format!("{}{}:", " ".repeat(indent), "k".repeat(1000))).collect();
        let mut outline = Outline::default();
        lines.iter().for_each(|line| outline.read(line));
        assert_eq!(outline.path(""), vec!["k".repeat(NAME_CHARACTERS_MAX - 1) + "…"; LEVELS_MAX].join("."));
    }
}
