//! Reads and changes top-level settings of an `etcd.yaml`. It works on lines, because a parser would drop the comments.

/// The value of a setting that has one line, without quotes and comment.
pub fn get<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let value = text.lines().rev().find_map(|line| value(line, name))?;
    Some(value.split(" #").next()?.trim().trim_matches(['"', '\'']))
}

/// Whether `part` occurs outside of comments.
pub fn contain(text: &str, part: &str) -> bool {
    text.lines().any(|line| line.split('#').next().is_some_and(|it| it.contains(part)))
}

/// Replaces, adds or removes a setting. `new` is YAML. All other lines stay as they are.
pub fn set(text: &str, name: &str, new: Option<&str>) -> String {
    let mut setting = new.map(|new| format!("{name}: {new}\n"));
    let (mut lines, mut changed) = (text.split_inclusive('\n').peekable(), String::new());
    while let Some(line) = lines.next() {
        if value(line, name).is_some() {
            // A value may continue on indented lines.
            while lines.next_if(|next| next.starts_with(' ')).is_some() {}
            changed.extend(setting.take());
        } else {
            changed += line;
        }
    }
    changed + &setting.map(|added| format!("\n{added}")).unwrap_or_default()
}

/// Adds a first item to a list in brackets, with dashes, or in one text with commas. The item must need no quotes.
pub fn prepend(text: &str, name: &str, item: &str) -> String {
    let is_data = |line: &&str| {
        !matches!(line.trim(), "" | "null" | "~" | "''" | "\"\"") && !line.trim().starts_with(['#', '>', '|'])
    };
    let mut lines = text.split_inclusive('\n');
    let first = lines.find_map(|line| value(line, name)).filter(is_data);
    let Some(line) = first.or_else(|| lines.find(is_data).filter(|line| line.starts_with([' ', '-']))) else {
        return set(text, name, Some(&format!("[{item}]")));
    };
    let (indent, old) = line.split_at(line.len() - line.trim_start().len());
    let (skipped, added) = match old.as_bytes() {
        [b'-', b' ', ..] => (0, format!("- {item}\n{indent}")),
        [b'[' | b'"' | b'\'', ..] => (1, format!("{item},")),
        _ => (0, format!("{item},")),
    };
    let (before, after) = text.split_at(old.as_ptr().addr() - text.as_ptr().addr() + skipped);
    format!("{before}{added}{after}")
}

fn value<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (key, value) = line.split_once(':')?;
    (key.trim_end().trim_matches(['"', '\'']) == name).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_added_to_each_form_of_list() {
        for (old, new) in [
            ("a:\nb: 1", "a: [x]\nb: 1"),
            ("a: [y] # why", "a: [x,y] # why"),
            ("a: null", "a: [x]\n"),
            ("a: >-\n  y", "a: >-\n  x,y"),
            ("a: 'y'", "a: 'x,y'"),
            ("a: # why\n  - y", "a: # why\n  - x\n  - y"),
        ] {
            assert_eq!(prepend(old, "a", "x"), new);
        }
    }

    #[test]
    fn settings_are_found_as_people_write_them() {
        let text = "#a: 0\r\n'a' : \"1\" # why\r\nb:\n  a: 2\nab: 3";
        assert_eq!([get(text, "a"), get(text, "ab"), get(text, "c")], [Some("1"), Some("3"), None]);
        assert_eq!(set(&set(text, "b", None), "a", Some("4")), "#a: 0\r\na: 4\nab: 3");
        assert_eq!(set("a: 1", "b", Some("2")), "a: 1\nb: 2\n");
    }
}
