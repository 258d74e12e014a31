//! Writes valid and malformed DER for tests.

/// One value: tag, length, and the parts of its content.
pub fn value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = content.len().to_be_bytes();
    let length = &length[length.iter().take_while(|byte| **byte == 0).count()..];
    let mut der = vec![tag];
    match content.len() {
        0..0x80 => der.push(content.len() as u8),
        _ => {
            der.push(0x80 | length.len() as u8);
            der.extend(length);
        }
    }
    der.extend(content);
    der
}

pub fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    value(0x30, parts)
}

/// A constructed context-specific value, `[number]`.
pub fn part(number: u8, parts: &[&[u8]]) -> Vec<u8> {
    value(0xa0 | number, parts)
}

/// A primitive context-specific value, `[number]`.
pub fn plain(number: u8, content: &[u8]) -> Vec<u8> {
    value(0x80 | number, &[content])
}

pub fn oid(text: &str) -> Vec<u8> {
    let numbers: Vec<u64> = text.split('.').map(|number| number.parse().unwrap()).collect();
    let mut content = Vec::new();
    for number in [&[numbers[0] * 40 + numbers[1]], &numbers[2..]].concat() {
        let mut bytes = vec![(number & 0x7f) as u8];
        let mut rest = number >> 7;
        while rest > 0 {
            bytes.push(0x80 | (rest & 0x7f) as u8);
            rest >>= 7;
        }
        content.extend(bytes.iter().rev());
    }
    value(0x06, &[&content])
}

pub const NULL: &[u8] = &[0x05, 0];
pub const TRUE: &[u8] = &[0x01, 1, 0xff];

/// `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ`.
pub fn time(text: &str) -> Vec<u8> {
    value(if text.len() == 13 { 0x17 } else { 0x18 }, &[text.as_bytes()])
}

pub fn small(number: u8) -> Vec<u8> {
    value(0x02, &[&[number]])
}

pub fn bits(content: &[u8]) -> Vec<u8> {
    value(0x03, &[&[0], content])
}
