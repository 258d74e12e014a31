//! The system's DNS settings, interpreted as Go does.

use domain::resolv::stub::conf::ResolvConf;

/// Reads `/etc/resolv.conf`. Without a server in it, the server is 127.0.0.1.
pub fn read() -> ResolvConf {
    parse(&String::from_utf8_lossy(&std::fs::read("/etc/resolv.conf").unwrap_or_default()))
}

fn parse(text: &str) -> ResolvConf {
    let mut settings = ResolvConf::new();
    for line in text.lines() {
        // A line that is not understood must not hide the following ones.
        let _ = settings.parse(&mut line.as_bytes());
    }
    settings.finalize();
    settings
}

/// The names to query, in Go's order. A name with at least `ndots` dots is tried unchanged first, then with the
/// `search` domains. For other names the search domains come first.
pub fn search_names(settings: &ResolvConf, name: &str) -> Vec<String> {
    if name.ends_with('.') {
        return vec![name.to_owned()];
    }
    let options = &settings.options;
    let domains = options.search.as_slice().iter().filter(|domain| !domain.is_root());
    let mut all: Vec<String> = domains.map(|domain| format!("{name}.{domain}")).collect();
    let has_dots = name.matches('.').count() >= options.ndots;
    all.insert(if has_dots { 0 } else { all.len() }, name.to_owned());
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_domains_come_first_for_names_with_few_dots() {
        let settings = parse("lookup file bind\nsearch one two\noptions ndots:2\n");
        assert_eq!(search_names(&settings, "a.b"), ["a.b.one", "a.b.two", "a.b"]);
        assert_eq!(search_names(&settings, "a.b.c"), ["a.b.c", "a.b.c.one", "a.b.c.two"]);
        assert_eq!(search_names(&settings, "a."), ["a."]);
    }
}
