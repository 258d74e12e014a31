//! Adds the spaces that YAML requires and Go's parser does not: before the continuation lines of `[ ]`, `{ }` and
//! quoted values, and before a comment that follows such a value.

/// The most spaces that are added to a line.
const MARGIN_MAX: usize = 64;

/// What is open at the end of a line.
#[derive(Default)]
struct Open {
    brackets: usize,
    quote: Option<char>,
    /// A value with `|` or `>`, whose lines are text.
    is_block: bool,
}

/// Returns the text with the same line numbers, or `None` if a bracket or a quote is not closed.
pub(crate) fn add(text: &str) -> Option<String> {
    let (mut spaced, mut open, mut margin) = (String::new(), Open::default(), 0);
    for line in text.split_inclusive('\n') {
        let content = line.trim_start_matches([' ', '-']);
        let column = line.len() - content.len();
        open.is_block &= column > margin || content.trim().is_empty();
        let comment = if open.brackets > 0 || open.quote.is_some() {
            spaced.extend(std::iter::repeat_n(' ', MARGIN_MAX.min(margin + 2)));
            scan(line, &mut open)
        } else if open.is_block {
            None
        } else {
            margin = column;
            scan(content, &mut open).map(|at| column + at)
        };
        match comment {
            Some(at) if at > 0 && !line[..at].ends_with(' ') => spaced.extend([&line[..at], " ", &line[at..]]),
            _ => spaced.push_str(line),
        }
    }
    (open.brackets == 0 && open.quote.is_none()).then_some(spaced)
}

/// Updates `open` with one line. Returns the offset of its comment.
fn scan(line: &str, open: &mut Open) -> Option<usize> {
    let mut letters = line.char_indices().peekable();
    // Brackets and quotes have a meaning only where a value can begin, and `#` only outside a word.
    let (mut is_start, mut is_in_word) = (true, false);
    while let Some((at, letter)) = letters.next() {
        let is_flow = open.brackets > 0;
        let precedes_blank = letters.peek().is_none_or(|(_, next)| next.is_whitespace());
        let follows_word = std::mem::take(&mut is_in_word);
        match (open.quote, letter) {
            (Some('"'), '\\') => _ = letters.next(),
            (Some('\''), '\'') if letters.next_if(|(_, next)| *next == '\'').is_some() => {}
            (Some(quote), _) => open.quote = Some(quote).filter(|quote| *quote != letter),
            (None, '#') if !follows_word || open.is_block => return Some(at),
            (None, '"' | '\'') if is_start => open.quote = Some(letter),
            (None, '[' | '{') if is_start || is_flow => open.brackets += 1,
            (None, ']' | '}') if is_flow => open.brackets -= 1,
            (None, '|' | '>') if is_start && !is_flow => open.is_block = true,
            (None, '&' | '!') if is_start => while letters.next_if(|(_, next)| !next.is_whitespace()).is_some() {},
            (None, ':') if precedes_blank || (is_flow && !follows_word) => is_start = true,
            (None, ',') if is_flow => is_start = true,
            (None, _) => {
                is_in_word = !letter.is_whitespace();
                is_start &= !is_in_word;
            }
        }
    }
    None
}
