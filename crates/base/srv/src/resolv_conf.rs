//! The system's DNS settings, interpreted as Go does.

use domain::resolv::stub::conf::ResolvConf;
use std::time::Duration;

/// The limits of `options timeout:N`, `attempts:N` and `ndots:N`, as in glibc.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const ATTEMPTS_MAX: usize = 5;
const DOTS_MAX: usize = 15;

/// Reads `/etc/resolv.conf`. By default, the server is 127.0.0.1, and the domain of the host name is searched.
pub fn read() -> ResolvConf {
    let text = std::fs::read("/etc/resolv.conf").unwrap_or_default();
    parse(&String::from_utf8_lossy(&text), &rustix::system::uname().nodename().to_string_lossy())
}

fn parse(text: &str, host_name: &str) -> ResolvConf {
    let mut settings = ResolvConf::new();
    // A line or an option that is not understood must not hide the following ones.
    let mut apply = |line: &str| _ = settings.parse(&mut line.as_bytes());
    if let Some((_, domain)) = host_name.split_once('.') {
        apply(&format!("domain {domain}"));
    }
    for line in text.lines() {
        let mut words = line.split_whitespace();
        match words.next() {
            Some("options") => words.for_each(|word| apply(&format!("options {word}"))),
            _ => apply(line),
        }
    }
    let options = &mut settings.options;
    options.timeout = options.timeout.max(TIMEOUT_MIN);
    options.attempts = options.attempts.clamp(1, ATTEMPTS_MAX);
    options.ndots = options.ndots.min(DOTS_MAX);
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
        let settings = parse("lookup file bind\nsearch one two\noptions ndots:2\n", "host.three");
        assert_eq!(search_names(&settings, "a.b"), ["a.b.one", "a.b.two", "a.b"]);
        assert_eq!(search_names(&settings, "a.b.c"), ["a.b.c", "a.b.c.one", "a.b.c.two"]);
        assert_eq!(search_names(&settings, "a."), ["a."]);
    }

    #[test]
    fn the_domain_of_the_host_is_searched_by_default() {
        assert_eq!(search_names(&parse("", "host.site.test"), "a"), ["a.site.test", "a"]);
        assert_eq!(search_names(&parse("", "host"), "a"), ["a"]);
    }

    #[test]
    fn options_are_limited_and_malformed_ones_are_skipped() {
        let options = parse("options odd:x timeout:0 attempts:0 ndots:99\r\n", "").options;
        assert_eq!((options.timeout, options.attempts, options.ndots), (Duration::from_secs(1), 1, 15));
    }
}
