//! Parses a request for keys. Fields are checked in etcd's order, which decides the error.

use crate::error::{Code, Error};
use crate::time;
use bytes::Bytes;
use http::Method;
use syntax::go;
use v2keys::{Action, DEPTH_MAX, Path};

/// The names of all fields. Other fields are ignored.
const FIELDS: [&str; 14] = [
    "dir",
    "noValueOnSuccess",
    "prevExist",
    "prevIndex",
    "prevValue",
    "quorum",
    "recursive",
    "refresh",
    "sorted",
    "stream",
    "ttl",
    "value",
    "wait",
    "waitIndex",
];

/// A request for keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    Get { path: Path, is_recursive: bool, is_quorum: bool },
    Wait { path: Path, is_recursive: bool, index: u64, is_stream: bool },
    Write { write: Write, omits_nodes: bool },
}

/// A request that changes a node. Each action ignores the fields that it does not need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Write {
    pub action: Action,
    pub path: Path,
    /// Whether a new node is created below `path`, with a name that sorts after the earlier ones.
    pub is_in_order: bool,
    pub value: Bytes,
    pub is_dir: bool,
    pub is_recursive: bool,
    /// Whether the value is kept, and watchers are not notified.
    pub is_refresh: bool,
    pub expires: Option<u64>,
    /// The required value, unless it is empty.
    pub previous_value: Bytes,
    /// The required index, unless it is 0.
    pub previous_index: u64,
}

/// Parses a request at the time `now`. A field in `body` takes precedence over one in `query`.
pub(crate) fn parse(method: &Method, path: &[u8], body: &[u8], query: &[u8], now: u64) -> Result<Request, Error> {
    let form = Form::parse(body, query)?;
    let previous_index = form.number("prevIndex", Code::IndexNotNumber)?;
    let index = form.number("waitIndex", Code::IndexNotNumber)?;
    let is_recursive = form.is_on("recursive")?;
    form.is_on("sorted")?;
    let is_wait = form.is_on("wait")?;
    let is_dir = form.is_on("dir")?;
    let is_quorum = form.is_on("quorum")? && method == Method::GET;
    let is_stream = form.is_on("stream")?;
    if is_wait && method != Method::GET {
        return Err(Error::new(Code::InvalidField, r#""wait" can only be used with GET requests"#));
    }
    if form.get("prevValue").is_some_and(Bytes::is_empty) {
        return Err(Error::new(Code::PrevValueRequired, r#""prevValue" cannot be empty"#));
    }
    let omits_nodes = form.is_on("noValueOnSuccess")?;
    let has_ttl = form.get("ttl").is_some_and(|text| !text.is_empty());
    let expires = if has_ttl { time::after(now, form.number("ttl", Code::TtlNotNumber)?) } else { None };
    let unquoted =
        |name| form.boolean(name).map_err(|()| Error::new(Code::InvalidField, format!("invalid value for {name}")));
    let exists = unquoted("prevExist")?;
    let is_refresh = unquoted("refresh")?.unwrap_or(false);
    let [value, previous_value] = ["value", "prevValue"].map(|name| form.get(name).cloned().unwrap_or_default());
    if is_refresh && !value.is_empty() {
        return Err(Error::new(Code::RefreshValue, "A value was provided on a refresh"));
    }
    if is_refresh && !has_ttl {
        return Err(Error::new(Code::RefreshTtlRequired, "No TTL value set"));
    }
    let path = Path::new(path);
    if path.depth() + usize::from(method == Method::POST) > DEPTH_MAX {
        return Err(Error::new(Code::InvalidField, format!("a path may have at most {DEPTH_MAX} names")));
    }
    let compares = previous_index > 0 || !previous_value.is_empty();
    let action = match (method, exists) {
        (&Method::POST, _) | (&Method::PUT, Some(false)) => Action::Create,
        (&Method::PUT, _) if compares => Action::CompareAndSwap,
        (&Method::PUT, Some(true)) => Action::Update,
        (&Method::PUT, None) => Action::Set,
        (&Method::DELETE, _) if compares => Action::CompareAndDelete,
        (&Method::DELETE, _) => Action::Delete,
        _ if is_wait && !is_quorum => return Ok(Request::Wait { path, is_recursive, index, is_stream }),
        _ => return Ok(Request::Get { path, is_recursive, is_quorum }),
    };
    let write = Write {
        action,
        path,
        is_in_order: method == Method::POST,
        value,
        is_dir,
        is_recursive,
        is_refresh: is_refresh && action != Action::Create,
        expires,
        previous_value,
        previous_index,
    };
    Ok(Request::Write { write, omits_nodes: omits_nodes && method != Method::DELETE })
}

/// The first value of each of the [`FIELDS`].
struct Form([Option<Bytes>; FIELDS.len()]);

impl Form {
    fn parse(body: &[u8], query: &[u8]) -> Result<Form, Error> {
        let mut form = Form(Default::default());
        for pair in go::query::pairs(body).chain(go::query::pairs(query)) {
            let (name, value) = pair.map_err(|cause| Error::new(Code::InvalidForm, cause))?;
            if let Some(at) = FIELDS.iter().position(|known| known.as_bytes() == name) {
                form.0[at].get_or_insert(value.into());
            }
        }
        Ok(form)
    }

    fn get(&self, name: &str) -> Option<&Bytes> {
        self.0[FIELDS.iter().position(|known| *known == name).expect("the field is declared")].as_ref()
    }

    fn number(&self, name: &str, code: Code) -> Result<u64, Error> {
        self.get(name).map_or(Ok(0), |text| go::number::parse_uint(text, 10).map_err(|_| invalid(code, name)))
    }

    fn boolean(&self, name: &str) -> Result<Option<bool>, ()> {
        self.get(name).map(|text| go::number::parse_bool(&String::from_utf8_lossy(text)).map_err(drop)).transpose()
    }

    fn is_on(&self, name: &str) -> Result<bool, Error> {
        Ok(self.boolean(name).map_err(|()| invalid(Code::InvalidField, name))?.unwrap_or(false))
    }
}

fn invalid(code: Code, name: &str) -> Error {
    Error::new(code, format!(r#"invalid value for "{name}""#))
}
