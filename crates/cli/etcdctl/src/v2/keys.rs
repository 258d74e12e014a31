//! The commands that read or change one key or directory with one request.

use std::io::Read;

use cmdline::fail::{Exit, Result};
use cmdline::flag::Flag;
use cmdline::out;
use hyper::Method;

use super::commands::{
    DIR, IN_ORDER, OUTPUT, QUORUM, RECURSIVE, SLASH, SORT, SWAP_WITH_INDEX, SWAP_WITH_VALUE, TTL, WITH_INDEX,
    WITH_VALUE,
};
use super::error::{failure, refusal};
use super::http::{Request, boolean, encode};
use super::line::Line;
use super::reply::{Node, Reply};
use super::{print, settings};

const FORM: &str = "application/x-www-form-urlencoded";

/// Runs the command with this name.
pub async fn run(name: &str, line: &Line) -> Result<()> {
    let mut cluster = settings::connect(line).await?;
    let reply = Reply::of(&cluster.send(&request(name, line)?).await?)?;
    let (node, format) = (reply.node(), line.text(&OUTPUT));
    match (name, format.as_str()) {
        ("get", _) if node.is_dir => Err(refusal(format!("{}: is a directory", node.key))),
        ("ls", "simple") => {
            let slash = if line.is_on(&SLASH) { "/" } else { "" };
            let entry = |node: &Node| format!("{}{}\n", node.key, if node.is_dir { slash } else { "" });
            out::write(reply.nodes[usize::from(node.is_dir)..].iter().map(entry).collect::<String>().as_bytes())
        }
        ("mkdir" | "setdir" | "updatedir", "simple") => Ok(()),
        ("rm" | "rmdir", "simple") if node.is_dir => Ok(()),
        _ => print::reply(&reply, &format),
    }
}

/// The first argument.
pub fn key(line: &Line) -> Result<&[u8]> {
    line.arguments.first().map(Vec::as_slice).ok_or_else(|| failure(Exit::Error, "key required"))
}

/// The second argument, or else all of standard input.
fn value(line: &Line) -> Result<Vec<u8>> {
    if let Some(value) = line.arguments.get(1) {
        return Ok(value.clone());
    }
    let mut value = Vec::new();
    match std::io::stdin().read_to_end(&mut value) {
        Ok(1..) => Ok(value),
        _ => Err(failure(Exit::Error, "value required")),
    }
}

/// Flags that a command lacks have their defaults. Parameters are in alphabetical order, as `--debug` shows them.
fn request(name: &str, line: &Line) -> Result<Request> {
    let key = if name == "ls" { key(line).unwrap_or(b"/") } else { key(line)? };
    let only_if = |is_set: bool| if is_set { boolean(true) } else { b"" };
    let index = |flag: &Flag| match line.number(flag) {
        0 => Vec::new(),
        index => index.cast_unsigned().to_string().into_bytes(),
    };
    if matches!(name, "get" | "ls") {
        let flags = [("quorum", QUORUM), ("recursive", RECURSIVE), ("sorted", SORT)];
        return Ok(Request::key(Method::GET, key, &flags.map(|(name, flag)| (name, boolean(line.is_on(&flag))))));
    }
    if matches!(name, "rm" | "rmdir") {
        let parameters = [
            ("dir", only_if(name == "rmdir" || line.is_on(&DIR))),
            ("prevIndex", &index(&WITH_INDEX)),
            ("prevValue", line.given(&WITH_VALUE)),
            ("recursive", only_if(line.is_on(&RECURSIVE))),
        ];
        return Ok(Request { is_once: true, ..Request::key(Method::DELETE, key, &parameters) });
    }
    let is_dir = name.ends_with("dir");
    let (method, must_exist) = match name {
        "mk" if line.is_on(&IN_ORDER) => (Method::POST, None),
        "mk" | "mkdir" => (Method::PUT, Some(false)),
        "update" | "updatedir" => (Method::PUT, Some(true)),
        _ => (Method::PUT, None),
    };
    let parameters = [
        ("dir", only_if(is_dir)),
        ("prevExist", must_exist.map(boolean).unwrap_or_default()),
        ("prevIndex", &index(&SWAP_WITH_INDEX)),
        ("prevValue", line.given(&SWAP_WITH_VALUE)),
    ];
    let ttl = Some(line.number(&TTL)).filter(|ttl| *ttl > 0).map(|ttl| ttl.to_string().into_bytes());
    let value = (!is_dir).then(|| value(line)).transpose()?;
    let form =
        [("ttl", &ttl), ("value", &value)].into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)));
    let body = Some((FORM, encode(form)));
    let compares = line.number(&SWAP_WITH_INDEX) != 0 || !line.given(&SWAP_WITH_VALUE).is_empty();
    Ok(Request { body, is_once: compares || name.starts_with("mk"), ..Request::key(method, key, &parameters) })
}
