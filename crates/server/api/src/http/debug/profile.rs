//! `/debug/pprof/profile`: a CPU profile in the format of `go tool pprof` (`profile.proto` of google/pprof).

use super::sampling::{self, HERTZ, Samples, Symbol};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use net::page::with_nosniff;
use prost::Message;
use std::collections::HashMap;
use std::io::Write;
use std::sync::mpsc::channel;
use std::time::Duration;

/// The default duration, as in Go.
const SECONDS_DEFAULT: u64 = 30;
/// The maximum duration.
const SECONDS_MAX: u64 = 300;

/// Samples for the given time and returns the profile. Stops early if the client disconnects.
///
/// # Errors
/// A status and the reason.
pub(super) async fn answer(seconds: Option<&str>) -> Result<Response<Bytes>, (StatusCode, String)> {
    let seconds = seconds.and_then(|text| text.parse().ok()).filter(|seconds| *seconds > 0).unwrap_or(SECONDS_DEFAULT);
    if seconds > SECONDS_MAX {
        let message = format!("A profile takes {SECONDS_MAX} seconds at most: seconds={seconds} is too long.");
        return Err((StatusCode::BAD_REQUEST, message));
    }
    // Dropping this future drops the sender, which cancels the sampling.
    let (_cancel_on_drop, client) = channel();
    let sampled = tokio::task::spawn_blocking(move || {
        let samples = sampling::sample(Duration::from_secs(seconds), client)?;
        compress(&profile(&samples).encode_to_vec()).map_err(|error| error.to_string())
    });
    let failed = |message| (StatusCode::INTERNAL_SERVER_ERROR, format!("Could not enable CPU profiling: {message}"));
    let body = sampled.await.map_err(|error| failed(error.to_string()))?.map_err(failed)?;
    let mut response = with_nosniff(Response::new(Bytes::from(body)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(CONTENT_DISPOSITION, HeaderValue::from_static("attachment; filename=\"profile\""));
    Ok(response)
}

fn compress(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    encoder.finish()
}

/// The id of the only mapping.
const MAPPING: u64 = 1;

/// The string and function tables. The profile refers to their entries by index.
#[derive(Default)]
struct Tables {
    texts: Vec<String>,
    text_indexes: HashMap<String, i64>,
    functions: Vec<Function>,
    function_ids: HashMap<(String, String), u64>,
}

impl Tables {
    fn text(&mut self, text: &str) -> i64 {
        if let Some(index) = self.text_indexes.get(text) {
            return *index;
        }
        let index = self.texts.len() as i64;
        self.texts.push(text.to_owned());
        self.text_indexes.insert(text.to_owned(), index);
        index
    }

    fn line(&mut self, symbol: &Symbol) -> Line {
        let key = (symbol.function.clone(), symbol.file.clone());
        let function_id = match self.function_ids.get(&key) {
            Some(id) => *id,
            None => {
                let id = self.functions.len() as u64 + 1;
                let (name, filename) = (self.text(&symbol.function), self.text(&symbol.file));
                self.functions.push(Function { id, name, filename });
                self.function_ids.insert(key, id);
                id
            }
        };
        Line { function_id, line: symbol.line.into() }
    }
}

fn profile(samples: &Samples) -> Profile {
    let mut tables = Tables::default();
    // The first string must be empty.
    tables.text("");
    let mut value_type = |kind: &str, unit: &str| ValueType { kind: tables.text(kind), unit: tables.text(unit) };
    let (count, time) = (value_type("samples", "count"), value_type("cpu", "nanoseconds"));
    let thread = tables.text("thread");
    let program = tables.text(env!("CARGO_CRATE_NAME"));
    let period = 1_000_000_000 / i64::from(HERTZ);
    let locations = samples.symbols.iter().map(|(address, symbols)| Location {
        id: *address,
        mapping_id: MAPPING,
        address: *address,
        line: symbols.iter().map(|symbol| tables.line(symbol)).collect(),
    });
    let location = locations.collect();
    let sample = samples.stacks.iter().map(|stack| Sample {
        location_id: stack.addresses.clone(),
        value: vec![stack.count, stack.count * period],
        label: vec![Label { key: thread, text: tables.text(&stack.thread) }],
    });
    Profile {
        sample: sample.collect(),
        sample_type: vec![count, time.clone()],
        // Without these flags, the tool requests the names of functions from `/debug/pprof/symbol`.
        mapping: vec![Mapping {
            id: MAPPING,
            memory_limit: u64::MAX,
            filename: program,
            has_functions: true,
            has_filenames: true,
            has_line_numbers: true,
            has_inline_frames: true,
        }],
        location,
        function: tables.functions,
        string_table: tables.texts,
        time_nanos: samples.began_nanos,
        duration_nanos: samples.duration_nanos,
        period_type: Some(time),
        period,
    }
}

#[derive(Clone, PartialEq, Message)]
struct Profile {
    #[prost(message, repeated, tag = "1")]
    sample_type: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    sample: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    mapping: Vec<Mapping>,
    #[prost(message, repeated, tag = "4")]
    location: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    function: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    string_table: Vec<String>,
    #[prost(int64, tag = "9")]
    time_nanos: i64,
    #[prost(int64, tag = "10")]
    duration_nanos: i64,
    #[prost(message, optional, tag = "11")]
    period_type: Option<ValueType>,
    #[prost(int64, tag = "12")]
    period: i64,
}

#[derive(Clone, PartialEq, Message)]
struct ValueType {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(int64, tag = "2")]
    unit: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    location_id: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    value: Vec<i64>,
    #[prost(message, repeated, tag = "3")]
    label: Vec<Label>,
}

#[derive(Clone, PartialEq, Message)]
struct Label {
    #[prost(int64, tag = "1")]
    key: i64,
    #[prost(int64, tag = "2")]
    text: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Mapping {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "3")]
    memory_limit: u64,
    #[prost(int64, tag = "5")]
    filename: i64,
    #[prost(bool, tag = "7")]
    has_functions: bool,
    #[prost(bool, tag = "8")]
    has_filenames: bool,
    #[prost(bool, tag = "9")]
    has_line_numbers: bool,
    #[prost(bool, tag = "10")]
    has_inline_frames: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    mapping_id: u64,
    #[prost(uint64, tag = "3")]
    address: u64,
    #[prost(message, repeated, tag = "4")]
    line: Vec<Line>,
}

#[derive(Clone, PartialEq, Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function_id: u64,
    #[prost(int64, tag = "2")]
    line: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "2")]
    name: i64,
    // Without `system_name` (field 3), the tool uses the name unchanged.
    #[prost(int64, tag = "4")]
    filename: i64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::debug::sampling::Stack;

    #[test]
    fn samples_become_a_profile() {
        let symbol = |function: &str, line| Symbol { function: function.to_owned(), file: "a.rs".to_owned(), line };
        let stack =
            |addresses: &[u64], count| Stack { addresses: addresses.to_vec(), thread: "edge".to_owned(), count };
        let samples = Samples {
            symbols: [(7, vec![symbol("inlined", 1), symbol("outer", 2)]), (9, vec![symbol("outer", 3)])].into(),
            stacks: vec![stack(&[7, 9], 2), stack(&[9], 1)],
            began_nanos: 5,
            duration_nanos: 6,
        };
        let profile = profile(&samples);
        let text = |index: i64| profile.string_table[usize::try_from(index).unwrap()].as_str();
        assert_eq!(text(0), "");
        assert_eq!((text(profile.sample_type[1].kind), text(profile.sample_type[1].unit)), ("cpu", "nanoseconds"));
        assert_eq!(profile.sample[0].value, [2, 20_000_000]);
        let names: Vec<&str> = profile.function.iter().map(|function| text(function.name)).collect();
        assert_eq!(names, ["inlined", "outer"]);
        assert_eq!(profile.location[1].line, [Line { function_id: 2, line: 3 }]);
    }
}
