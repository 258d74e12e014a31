//! `txn`: reads a transaction from standard input.
//!
//! The input has three paragraphs, each ended by an empty line: comparisons, success requests and failure requests.

use std::io::{BufRead, BufReader, Read};

use clap::ArgMatches;
use cmdline::cli::{first_word, parse_alone};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::misread;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, RequestOp, TxnRequest};
use syntax::go::number::parse_int;
use syntax::go::quote;
use syntax::go::quote::unquote_prefix;

use crate::cmd::{del, get, put};
use crate::global::Session;
use crate::print::Answer;
use crate::words;

const INTERACTIVE: Flag = Flag::switch("interactive", "Input transaction in interactive mode").short('i');

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: r#"Reads requests from standard input and processes them in one transaction.

The input has three parts, each ended by an empty line:
1) a list of conditions,
2) a list of requests to apply if all the conditions are true,
3) a list of requests to apply if any condition is false.

For example:

mod("key1") > "0"

put key1 "overwrote-key1"

put key1 "created-key1"
put key2 "some extra key"

The left side of a condition is ver, mod, create, val or lease of a key, and the comparison is <, =, != or >.
"#,
    ..CommandSpec::new("txn [options]", "Txn processes all the requests in one transaction").flags(&[INTERACTIVE])
};

/// The advice for misplaced empty lines.
const LAYOUT: &str = "One empty line ends each part: the conditions, the success requests and the failure requests";

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    if !arguments(matches).is_empty() {
        return Err(Failure::arguments("txn command does not accept argument"));
    }
    let session = Session::open(matches).await?;
    let prompt = |text: &str| if INTERACTIVE.is_on(matches) { out::line(text) } else { Ok(()) };
    let request = read(std::io::stdin().lock(), prompt, &mut out::warning)?;
    // The command timeout does not apply to transactions.
    let response = session.client.txn(request).await?;
    session.style.show(&Answer::Txn(response))
}

fn invalid(text: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::InvalidInput, text)
}

/// The refusal of a line that etcd's etcdctl would read differently than it was meant.
fn misread_at(line_number: usize, text: &str) -> Failure {
    Failure::arguments(format!("line {line_number}: {text}"))
}

/// Why the conditions cannot be read.
#[derive(Debug)]
enum CompareError {
    /// A line does not have the form of a comparison. The text is the line, with any details.
    Malformed(String),
    Other(Failure),
}

impl From<Failure> for CompareError {
    fn from(failure: Failure) -> CompareError {
        CompareError::Other(failure)
    }
}

impl From<CompareError> for Failure {
    fn from(error: CompareError) -> Failure {
        match error {
            CompareError::Malformed(text) => invalid(format!("malformed comparison: {text}")),
            CompareError::Other(failure) => failure,
        }
    }
}

/// Receives warnings.
type Warn<'a> = &'a mut dyn FnMut(&str);

/// Reads the three paragraphs.
fn read(input: impl Read, prompt: impl Fn(&str) -> Result<()>, warn: Warn<'_>) -> Result<TxnRequest> {
    let mut input = Input { reader: BufReader::new(input), lines: 0, paragraphs: 0 };
    prompt("compares:")?;
    let compare = input.paragraph(compare, warn).inspect_err(|error| {
        if matches!(error, CompareError::Malformed(_)) {
            warn(&format!("write a condition as value(\"KEY\") = \"TEXT\", with these quotes and spaces. {LAYOUT}"));
        }
    })?;
    prompt("success requests (get, put, del):")?;
    let success = input.paragraph(operation, warn)?;
    prompt("failure requests (get, put, del):")?;
    let failure = input.paragraph(operation, warn)?;
    // Only input that has arrived is inspected. The writer may keep the pipe open until it has the result.
    if !input.reader.buffer().trim_ascii().is_empty() {
        return Err(Failure::arguments(format!("there is input after the end in line {}. {LAYOUT}", input.lines)));
    }
    if compare.is_empty() && !failure.is_empty() {
        return Err(Failure::arguments(format!("there are failure requests, but no condition. {LAYOUT}")));
    }
    Ok(TxnRequest { compare, success, failure })
}

/// The input, and how much of it has been read.
struct Input<R> {
    reader: BufReader<R>,
    lines: usize,
    paragraphs: usize,
}

impl<R: Read> Input<R> {
    /// Parses lines up to an empty one. An unterminated line counts as EOF.
    fn paragraph<T, E: From<Failure>>(
        &mut self,
        parse: fn(&[u8], usize) -> std::result::Result<T, E>,
        warn: Warn<'_>,
    ) -> std::result::Result<Vec<T>, E> {
        let mut all = Vec::new();
        loop {
            let mut line = Vec::new();
            self.reader.read_until(b'\n', &mut line).map_err(Failure::from)?;
            self.lines += 1;
            misread::encoding(&line).into_iter().for_each(&mut *warn);
            if line.last() != Some(&b'\n') {
                let missing = 3 - self.paragraphs + usize::from(!line.trim_ascii().is_empty());
                let breaks = if missing == 1 { "line break" } else { "line breaks" };
                warn(&format!("nothing was executed: the input lacks {missing} {breaks} at its end. {LAYOUT}"));
                return Err(invalid("EOF").into());
            }
            match syntax::text::without_mark(&line).trim_ascii() {
                [] => break,
                line => all.push(parse(line, self.lines)?),
            }
        }
        self.paragraphs += 1;
        Ok(all)
    }
}

/// `target("key") op "value"`
fn compare(line: &[u8], line_number: usize) -> std::result::Result<Compare, CompareError> {
    let shown = String::from_utf8_lossy(line);
    let Some(open) = line.iter().position(|byte| *byte == b'(') else {
        return Err(CompareError::Malformed(shown.into_owned()));
    };
    let (target, inside) = (&line[..open], &line[open + 1..]);
    let parts = Parts::read(inside);
    let (Some(key), Some(operator), Some(value)) = (&parts.key, &parts.operator, &parts.value) else {
        return Err(CompareError::Malformed(format!(
            "{shown}; got {}({}) {} {}",
            String::from_utf8_lossy(target),
            quote(parts.key.as_deref().unwrap_or_default()),
            String::from_utf8_lossy(parts.operator.as_deref().unwrap_or_default()),
            quote(b""),
        )));
    };
    let number = |base| {
        let bad = |_| invalid(format!("invalid txn compare request: {shown}"));
        parse_int(value, base).map_err(bad)
    };
    let (target, union) = match target {
        b"ver" | b"version" => (CompareTarget::Version, TargetUnion::Version(number(10)?)),
        b"c" | b"create" => (CompareTarget::Create, TargetUnion::CreateRevision(number(10)?)),
        b"m" | b"mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number(10)?)),
        b"val" | b"value" => (CompareTarget::Value, TargetUnion::Value(value.clone().into())),
        b"lease" => (CompareTarget::Lease, TargetUnion::Lease(number(16)?)),
        other => {
            let other = String::from_utf8_lossy(other);
            return Err(CompareError::Malformed(format!("{shown} (unknown target {other})")));
        }
    };
    let result = match operator.as_slice() {
        b"=" => CompareResult::Equal,
        b"!=" => CompareResult::NotEqual,
        b">" => CompareResult::Greater,
        b"<" => CompareResult::Less,
        // etcdctl panics here.
        other => {
            let other = String::from_utf8_lossy(other);
            return Err(CompareError::Malformed(format!("{shown} (unknown operator {other})")));
        }
    };
    if parts.has_more {
        let text = "there is text after a condition. Write each condition on its own line; all must be true";
        return Err(misread_at(line_number, text).into());
    }
    Ok(Compare {
        result: result.into(),
        target: target.into(),
        key: key.clone().into(),
        target_union: Some(union),
        range_end: bytes::Bytes::new(),
    })
}

/// The parts of `"key") op "value"` that could be parsed, from left to right.
#[derive(Default)]
struct Parts {
    key: Option<Vec<u8>>,
    operator: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    /// Whether text follows the value.
    has_more: bool,
}

impl Parts {
    fn read(text: &[u8]) -> Self {
        let mut parts = Parts::default();
        let Some((key, rest)) = unquote_prefix(text.trim_ascii_start()) else {
            return parts;
        };
        parts.key = Some(key);
        let Some([space, rest @ ..]) = rest.strip_prefix(b")") else {
            return parts;
        };
        if !words::is_space(*space) {
            return parts;
        }
        let rest = rest.trim_ascii_start();
        let end = rest.iter().position(|byte| words::is_space(*byte));
        let (operator, rest) = rest.split_at(end.unwrap_or(rest.len()));
        if operator.is_empty() {
            return parts;
        }
        parts.operator = Some(operator.to_vec());
        if let Some((value, rest)) = unquote_prefix(rest.trim_ascii_start()) {
            (parts.value, parts.has_more) = (Some(value), !rest.is_empty());
        }
        parts
    }
}

/// `get`, `put` or `del`, with their flags.
fn operation(line: &[u8], line_number: usize) -> Result<RequestOp> {
    let shown = String::from_utf8_lossy(line);
    let (mut words, quoting) = words::split(line).ok_or_else(|| invalid("invalid syntax"))?;
    if let Some(text) = quoting {
        return Err(misread_at(line_number, text));
    }
    if words.len() < 2 {
        return Err(invalid(format!("invalid txn compare request: {shown}")));
    }
    let refused = || invalid(format!("invalid txn request: {shown}"));
    // Flags may precede the command, so none is known yet.
    let at = first_word(words.iter().map(Vec::as_slice), |_| false).ok_or_else(refused)?;
    let name = words.remove(at);
    // Command names may be abbreviated.
    let subcommands: [&'static CommandSpec; 3] = [&put::COMMAND, &get::COMMAND, &del::COMMAND];
    let spec = subcommands.into_iter().find(|spec| spec.name().as_bytes().starts_with(&name)).ok_or_else(refused)?;
    let matches = parse_alone(spec, &words).map_err(|_| refused())?;
    // These commands have refusals, but no warnings.
    misread::command(&[], &[spec], &words, &matches)
        .map_err(|it| misread_at(line_number, &it.text.unwrap_or_default()))?;
    let request = match spec.name() {
        "put" => Request::RequestPut(put::request(&matches, Vec::new)?),
        "get" if get::DECODE.is_on(&matches) => return Err(refused()),
        "get" => Request::RequestRange(get::request(&matches)?),
        _ => Request::RequestDeleteRange(del::request(&matches)?),
    };
    Ok(RequestOp { request: Some(request) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparisons() {
        for (line, target, result, union) in [
            (r#"ver("a") > "0""#, CompareTarget::Version, CompareResult::Greater, TargetUnion::Version(0)),
            (r#"create( `a`)   <   "7""#, CompareTarget::Create, CompareResult::Less, TargetUnion::CreateRevision(7)),
            (r#"m("\x61") = "-1""#, CompareTarget::Mod, CompareResult::Equal, TargetUnion::ModRevision(-1)),
            (r#"value("a") != "x y""#, CompareTarget::Value, CompareResult::NotEqual, TargetUnion::Value("x y".into())),
            (r#"lease("a") = "1f""#, CompareTarget::Lease, CompareResult::Equal, TargetUnion::Lease(31)),
        ] {
            let comparison = compare(line.as_bytes(), 1).unwrap();
            assert_eq!(comparison.target(), target, "{line}");
            assert_eq!(comparison.result(), result, "{line}");
            assert_eq!(comparison.key, "a", "{line}");
            assert_eq!(comparison.target_union, Some(union), "{line}");
        }
    }

    #[test]
    fn invalid_comparisons() {
        for (line, text) in [
            ("foo", "malformed comparison: foo"),
            (r#"foo("a") = "b""#, r#"malformed comparison: foo("a") = "b" (unknown target foo)"#),
            (r#"ver(a) = "b""#, r#"malformed comparison: ver(a) = "b"; got ver("")  """#),
            (r#"ver("a")= "3""#, r#"malformed comparison: ver("a")= "3"; got ver("a")  """#),
            (r#"ver("a") = 3"#, r#"malformed comparison: ver("a") = 3; got ver("a") = """#),
            (r#"ver("a") = "b""#, r#"invalid txn compare request: ver("a") = "b""#),
            (r#"ver("a") ? "3""#, r#"malformed comparison: ver("a") ? "3" (unknown operator ?)"#),
        ] {
            let failure = Failure::from(compare(line.as_bytes(), 1).unwrap_err());
            assert_eq!(failure, invalid(text), "{line}");
        }
    }

    #[test]
    fn operations() {
        let put = operation(br#"pu a "x y" --prev-kv"#, 1).unwrap().request;
        let Some(Request::RequestPut(put)) = put else {
            panic!("no put: {put:?}");
        };
        assert_eq!((&put.value[..], put.prev_kv), (&b"x y"[..], true));
        let get = operation(b"get --prefix 'a'", 1).unwrap().request;
        let Some(Request::RequestRange(get)) = get else {
            panic!("no range: {get:?}");
        };
        assert_eq!(get.range_end, "b");
        assert!(operation(b"del a b", 1).is_ok());
        let get = operation(b"--rev=2 --limit 3 get a", 1).unwrap().request;
        let Some(Request::RequestRange(get)) = get else {
            panic!("no range: {get:?}");
        };
        assert_eq!((get.revision, get.limit), (2, 3));
    }

    #[test]
    fn invalid_operations() {
        for (line, text) in [
            ("put", "invalid txn compare request: put"),
            ("foo a", "invalid txn request: foo a"),
            ("put a b --zz", "invalid txn request: put a b --zz"),
            ("get a -w json", "invalid txn request: get a -w json"),
            ("get a --limit=x", "invalid txn request: get a --limit=x"),
        ] {
            let failure = operation(line.as_bytes(), 1).unwrap_err();
            assert_eq!(failure, invalid(text), "{line}");
        }
        let failure = operation(b"put a", 1).unwrap_err();
        assert_eq!(failure.exit, Exit::BadArguments);
    }

    /// The request, and the warnings.
    fn parsed(input: &[u8]) -> (Result<TxnRequest>, Vec<String>) {
        let mut warnings = Vec::new();
        (read(input, |_| Ok(()), &mut |text| warnings.push(text.to_owned())), warnings)
    }

    #[test]
    fn paragraphs_end_with_an_empty_line() {
        let plain = parsed(b"ver(\"a\") > \"0\"\n\nput a 1\nput b 2\n\nget a\n\n");
        let TxnRequest { compare, success, failure } = plain.0.as_ref().unwrap();
        assert_eq!((compare.len(), success.len(), failure.len(), plain.1.len()), (1, 2, 1, 0));
        let windows = "\u{feff}ver(\"a\") > \"0\"\r\n\t\r\nput a 1\r\n  put b 2 \r\n\r\nget a\r\n\r\n\r\n";
        assert_eq!(parsed(windows.as_bytes()), plain);
    }

    #[test]
    fn an_early_end_is_explained() {
        for (input, missing) in [("", 3), ("\nput a 1", 3), ("\nput a 1\n", 2), ("\nput a 1\n\n", 1)] {
            let (request, warnings) = parsed(input.as_bytes());
            assert_eq!(request, Err(invalid("EOF")));
            assert!(warnings[0].contains(&format!("lacks {missing} line break")), "{warnings:?}");
            assert!(parsed((input.to_owned() + &"\n".repeat(missing)).as_bytes()).0.is_ok(), "{input:?}");
        }
        assert!(parsed(b"create(\"a\") = 0\n").1[0].starts_with("write a condition as"));
        assert!(parsed(b"\xff\xfe\r\0\n\0").1[0].contains("UTF-16"));
    }

    #[test]
    fn input_that_etcd_would_misread_is_refused() {
        for (input, refusal) in [
            ("\nput r {\"a\": 1}\n\n\n", "line 2: `put` has 3 arguments"),
            ("value(\"a\") = \"x\" and mod(\"a\") = \"1\"\n\n\n\n", "line 1: there is text after a condition"),
            ("\nget a b c\n\n\n", "line 2: `get` has 3 arguments"),
            ("\nput a 'b\n\n\n", "line 2: a quote is not closed"),
            ("\ndel a --prev-kv false\n\n\n", "line 2: `--prev-kv false` turns"),
            ("\n\n\nput a b\n\n", "there is input after the end in line 3"),
            ("\n\nput a b\n\n", "there are failure requests, but no condition"),
        ] {
            let text = parsed(input.as_bytes()).0.unwrap_err().text.unwrap();
            assert!(text.starts_with(refusal), "{input:?}: {text}");
        }
    }
}
