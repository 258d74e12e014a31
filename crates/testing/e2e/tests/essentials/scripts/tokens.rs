//! The tokens of a command: positional arguments, and options of the form `name=value` or `name`.

use bytes::Bytes;

pub struct Tokens<'a> {
    tokens: Vec<&'a str>,
    text: &'a str,
}

impl<'a> Tokens<'a> {
    pub fn of(text: &'a str) -> Tokens<'a> {
        Tokens { tokens: text.split_whitespace().collect(), text }
    }

    /// Removes and returns the next token.
    pub fn take(&mut self) -> &'a str {
        assert!(!self.tokens.is_empty(), "{}: a word is missing", self.text);
        self.tokens.remove(0)
    }

    pub fn take_bytes(&mut self) -> Bytes {
        bytes_of(self.take())
    }

    pub fn take_number(&mut self) -> i64 {
        number(self.take(), self.text)
    }

    /// Takes the next token, unless it is an option.
    pub fn take_plain(&mut self, options: &[&str]) -> Option<Bytes> {
        let token = self.tokens.first()?;
        let is_option = options.iter().any(|option| *option == token.split('=').next().unwrap_or_default());
        (!is_option).then(|| self.take_bytes())
    }

    /// Consumes this option without a value, and returns whether it was present.
    pub fn has(&mut self, name: &str) -> bool {
        let at = self.tokens.iter().position(|token| *token == name);
        at.map(|at| self.tokens.remove(at)).is_some()
    }

    /// The value of `name=value`.
    pub fn option(&mut self, name: &str) -> Option<&'a str> {
        let at = self.tokens.iter().position(|token| token.split_once('=').is_some_and(|(left, _)| left == name))?;
        self.tokens.remove(at).split_once('=').map(|(_, value)| value)
    }

    /// The number of `name=number`, or 0.
    pub fn number(&mut self, name: &str) -> i64 {
        let text = self.text;
        self.option(name).map_or(0, |value| number(value, text))
    }

    /// For `name=value`: the index of the value in `names`, or the value as a number. 0 if the option is absent.
    pub fn choice(&mut self, name: &str, names: &[&str]) -> i32 {
        let text = self.text;
        self.option(name).map_or(0, |value| match names.iter().position(|known| *known == value) {
            Some(at) => at as i32,
            None => number(value, text) as i32,
        })
    }

    /// Panics on unused tokens, so that a typo in a script is not ignored.
    pub fn end(self) {
        assert!(self.tokens.is_empty(), "{}: not understood: {:?}", self.text, self.tokens);
    }
}

fn number(token: &str, text: &str) -> i64 {
    token.parse().unwrap_or_else(|_| panic!("{text}: {token} is not a number"))
}

/// `""` is empty, `\0` and `\xff` are bytes, `x*9` is `x` repeated nine times.
pub fn bytes_of(token: &str) -> Bytes {
    if token == "\"\"" {
        return Bytes::new();
    }
    if let Some((unit, times)) = token.split_once('*')
        && let Ok(times) = times.parse()
    {
        return unit.as_bytes().repeat(times).into();
    }
    let mut bytes = Vec::new();
    let mut rest = token;
    while let Some(first) = rest.chars().next() {
        if let Some(after) = rest.strip_prefix("\\0") {
            bytes.push(0);
            rest = after;
        } else if let Some(after) = rest.strip_prefix("\\xff") {
            bytes.push(0xff);
            rest = after;
        } else {
            bytes.extend_from_slice(&rest.as_bytes()[..first.len_utf8()]);
            rest = &rest[first.len_utf8()..];
        }
    }
    bytes.into()
}
