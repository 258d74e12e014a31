//! Periods as people type them, such as `90s`, `1h30m`, `7d` or `6 months`. The flags that etcd also has keep Go's
//! durations.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Parses a positive period. A day has 24 hours, a month 30 days, and a year 365. Where months are plausible, check
/// [`with_months`] first.
pub fn parse(text: &str) -> Option<Duration> {
    let span = span(text)?;
    let days = i64::from(span.get_years()) * 365 + i64::from(span.get_months()) * 30 + i64::from(span.get_days());
    exact(span.years(0).months(0).try_days(days).ok()?)
}

/// Like [`parse`], but refuses months and years. A date would be some days off with their fixed lengths.
pub fn parse_exact(text: &str) -> Option<Duration> {
    exact(span(text)?)
}

/// The text with `mo` in place of a unit that may mean months, although it is read as minutes: `1M` or `1y6m`.
pub fn with_months(text: &str) -> Option<String> {
    let (before, after) = text.split_once(['M', 'm']).filter(|(_, after)| !after.starts_with(char::is_alphabetic))?;
    let is_doubtful = text[before.len()..].starts_with('M') || before.contains(['y', 'Y']);
    // Larger units come first, so this is no period if the unit follows days or hours.
    Some(format!("{before}mo{after}")).filter(|months| is_doubtful && span(months).is_some())
}

/// Like [`with_months`], for a period that often lasts months, such as a retention. There, `6m` is doubtful too.
pub fn long_with_months(text: &str) -> Option<String> {
    let number = text.trim().strip_suffix('m').filter(|number| number.trim().parse::<u32>().is_ok());
    number.map(|number| format!("{number}mo")).or_else(|| with_months(text))
}

fn span(text: &str) -> Option<Span> {
    text.trim().to_lowercase().parse().ok()
}

/// `None` if the span has months or years, or is not positive.
fn exact(span: Span) -> Option<Duration> {
    let period = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    Duration::try_from(period).ok().filter(|period| !period.is_zero())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_have_a_unit_and_are_positive() {
        assert_eq!(parse("7d"), Some(Duration::from_secs(7 * 86400)));
        assert_eq!(parse("1h30m"), Some(Duration::from_secs(5400)));
        assert_eq!(["7", "0s", "-1h", "-1mo"].map(parse), [None; 4]);
        for (text, days) in [("6mo", 180), ("1 Month", 30), ("1y", 365), ("1y 1mo 1w 1d", 403), ("P1M", 30)] {
            assert_eq!(parse(text), Some(Duration::from_secs(days * 86400)), "{text}");
        }
    }

    #[test]
    fn a_unit_that_may_mean_months_is_noticed() {
        for (text, months) in [("1M", "1mo"), ("12 M", "12 mo"), ("1y6m", "1y6mo"), ("1M15d", "1mo15d")] {
            assert_eq!(with_months(text).as_deref(), Some(months));
        }
        for text in ["1m", "1H30M", "1MO", "5MS", "1 MIN", "1y6mo", "PT1M", "M", "7D"] {
            assert_eq!(with_months(text), None, "{text}");
        }
    }

    #[test]
    fn a_long_period_must_spell_out_minutes() {
        for (text, months) in [("1m", "1mo"), (" 18 m ", "18 mo"), ("1M", "1mo")] {
            assert_eq!(long_with_months(text).as_deref(), Some(months));
        }
        assert_eq!(["1min", "1h30m", "1mo", "m"].map(long_with_months), [const { None }; 4]);
    }
}
