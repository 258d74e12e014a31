//! Paths with slashes, as in Go's package `path`.

/// The absolute path without empty segments, `.` and `..`. It ends with a slash only if it is the root.
pub fn clean(path: &[u8]) -> Vec<u8> {
    let mut segments = Vec::new();
    for segment in path.split(|byte| *byte == b'/') {
        match segment {
            b"" | b"." => {}
            b".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    [b"/", &segments.join(&b'/')[..]].concat()
}

/// The target to which Go's HTTP server redirects a path that is not clean. A final slash is kept.
pub fn redirected(path: &[u8]) -> Option<Vec<u8>> {
    let mut target = clean(path);
    if path.ends_with(b"/") && target != b"/" {
        target.push(b'/');
    }
    (path.starts_with(b"/") && target != path).then_some(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_leaves_the_root() {
        for (path, cleaned) in
            [("", "/"), ("a/", "/a"), ("//a/./b/../c", "/a/c"), ("/../../a/..", "/"), ("...", "/...")]
        {
            assert_eq!(clean(path.as_bytes()), cleaned.as_bytes(), "{path}");
        }
    }
}
