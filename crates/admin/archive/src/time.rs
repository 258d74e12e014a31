//! Times, as objects record them and as people type them.

use std::fmt;
use std::time::Duration;

use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, civil};

use crate::Error;

/// Milliseconds since 1970, by the archiver's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(pub i64);

impl Time {
    /// The system's time.
    pub fn now() -> Time {
        Time(Timestamp::now().as_millisecond())
    }

    /// Parses RFC 3339, a date and a time of day with an optional zone, one of the two alone, or `10m ago`.
    pub fn parse(text: &str) -> Result<Time, Error> {
        let time = parse(text, Time::now(), &TimeZone::system())?;
        // An unknown zone counts as UTC. That is harmless only if the result is the same in any zone.
        let other = || parse(text, time, &TimeZone::fixed(Offset::constant(1))).ok();
        match std::env::var("TZ") {
            Ok(zone) if TimeZone::try_system().is_err() && !is_relative(text) && other() != Some(time) => Err(
                Error::Argument(format!("the zone {zone:?} in TZ is unknown: correct it, or add one such as +01:00")),
            ),
            _ => Ok(time),
        }
    }

    /// RFC 3339 in UTC.
    pub fn rfc_3339(self) -> String {
        format!("{:.3}", self.timestamp())
    }

    /// The whole second at or before this time.
    pub fn floor(self) -> Time {
        Time(self.0 - self.0.rem_euclid(1000))
    }

    /// The whole second at or after this time.
    pub fn ceil(self) -> Time {
        Time(self.0.saturating_add(999)).floor()
    }

    /// The time since an earlier one, or zero.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).try_into().unwrap_or(0))
    }

    pub(crate) fn minus(self, period: Duration) -> Time {
        Time(self.0.saturating_sub(period.as_millis().try_into().unwrap_or(i64::MAX)))
    }

    pub(crate) fn timestamp(self) -> Timestamp {
        Timestamp::from_millisecond(self.0).unwrap_or(Timestamp::MAX)
    }

    fn show(self, zone: TimeZone) -> String {
        let local = self.timestamp().to_zoned_datetime(zone);
        let zone = if local.offset() == Offset::UTC { "UTC".to_owned() } else { local.strftime("%:z").to_string() };
        format!("{} {zone}", local.strftime("%F %T%.f"))
    }
}

/// The local time with its zone, which [`Time::parse`] accepts.
impl fmt::Display for Time {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.show(TimeZone::system()))
    }
}

fn is_relative(text: &str) -> bool {
    text.trim_end().to_uppercase().ends_with("AGO")
}

fn parse(text: &str, now: Time, local: &TimeZone) -> Result<Time, Error> {
    let invalid = || {
        Error::Argument(format!(
            "{text:?} is not a time: give one such as '2026-12-28 14:05', '14:05:30 +01:00' or '10m ago'. A zone is UTC or an offset"
        ))
    };
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ").to_uppercase();
    if let Some(period) = words.strip_suffix(" AGO") {
        if period::with_months(text.trim()).is_some() {
            return Err(Error::Argument(format!("{text:?} is ambiguous: write m for minutes, or give a date")));
        }
        return period::parse_exact(period)
            .map(|period| now.minus(period))
            .filter(|time| time.0 > 0)
            .map(Time::floor)
            .ok_or_else(invalid);
    }
    let words = words.replace(" UTC", "Z").replace(" GMT", "Z").replace(" +", "+").replace(" -", "-");
    // Other parsers would read a number, which may be a revision, as a date or a time of day.
    let words = match words.find([':', '-']).filter(|at| words[*at..].starts_with(':')) {
        None if words.contains('-') => words,
        None => return Err(invalid()),
        Some(at) => {
            format!(
                "{} {}{words}",
                now.timestamp().to_zoned_datetime(local.clone()).date(),
                &"0"[..usize::from(at == 1)]
            )
        }
    };
    if let Ok(exact) = words.parse::<Timestamp>() {
        return Ok(Time(exact.as_millisecond()));
    }
    // The parser ignores the name of a zone.
    let civil: civil::DateTime = words.parse().ok().filter(|_| !words.contains('[')).ok_or_else(invalid)?;
    let exact = local.to_ambiguous_timestamp(civil).unambiguous().map_err(|_| {
        Error::Argument(format!("the clocks changed at {text:?}: add the offset from UTC, such as +01:00"))
    })?;
    Ok(Time(exact.as_millisecond()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn berlin() -> TimeZone {
        TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap()
    }

    fn parsed(text: &str) -> Result<Time, Error> {
        parse(text, Time("2026-12-28T14:00:00.5Z".parse::<Timestamp>().unwrap().as_millisecond()), &berlin())
    }

    #[test]
    fn times_are_read_as_people_type_them_and_shown_as_valid_input() {
        for (text, utc) in [
            ("2026-12-28T14:05:30Z", "2026-12-28T14:05:30.000Z"),
            ("2026-12-28t14:05:30.25-05:00", "2026-12-28T19:05:30.250Z"),
            (" 2026-12-28  14:05 ", "2026-12-28T13:05:00.000Z"),
            ("2026-07-01 14:05:30", "2026-07-01T12:05:30.000Z"),
            ("2026-12-28 14:05 utc", "2026-12-28T14:05:00.000Z"),
            ("2026-12-28 14:05 -0300", "2026-12-28T17:05:00.000Z"),
            ("2026-12-28", "2026-12-27T23:00:00.000Z"),
            ("14:05", "2026-12-28T13:05:00.000Z"),
            ("9:05:07 UTC", "2026-12-28T09:05:07.000Z"),
            ("10m ago", "2026-12-28T13:50:00.000Z"),
            ("1 day 2 Hours ago", "2026-12-27T12:00:00.000Z"),
        ] {
            let time = parsed(text).unwrap();
            assert_eq!(time.rfc_3339(), utc, "{text}");
            for zone in [berlin(), TimeZone::UTC] {
                assert_eq!(parsed(&time.show(zone)).unwrap(), time, "{text}");
            }
        }
        assert_eq!(parsed("14:05").unwrap().show(berlin()), "2026-12-28 14:05:00 +01:00");
    }

    #[test]
    fn doubtful_times_are_refused() {
        for text in
            ["", "20261228", "1405", "10m", "-10m ago", "7000000d ago", "1 month ago", "28.12.2026", "é:", "14:05 PST"]
        {
            assert!(parsed(text).unwrap_err().to_string().contains("is not a time"), "{text}");
        }
        for text in ["2026-10-25 02:30", "2026-03-29 02:30"] {
            assert!(parsed(text).unwrap_err().to_string().contains("add the offset"), "{text}");
        }
        assert!(parsed("1M ago").unwrap_err().to_string().contains("ambiguous"));
    }
}
