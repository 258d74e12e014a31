//! The form of a request (section 8).

use crate::peer::*;

const MALFORMED: &str = "RST 1 PROTOCOL";
const ACCEPTED: &str = "request 1 end";

fn request(fields: &[(&str, &str)]) -> Vec<u8> {
    last_block(1, &fields.iter().flat_map(|(name, value)| literal(name, value)).collect::<Vec<_>>())
}

#[test]
fn section_8_1_a_request_is_headers_data_and_trailers() {
    let malformed = "reset 1 PROTOCOL, RST 1 PROTOCOL";
    let rows = [
        ("8.1 trailers", [data(1, 2), last_block(1, &literal("a", "b"))].concat(), "data 1 2, headers 1 end"),
        ("8.1 trailers without END_STREAM", frame(HEADERS, END_HEADERS, 1, &literal("a", "b")), malformed),
        ("8.1, 8.3 a pseudo-header field in trailers", last_block(1, b"\x84"), malformed),
        ("8.1, 8.3 a status in trailers", last_block(1, b"\x88"), malformed),
        ("8.2.1 an invalid field in trailers", last_block(1, &literal("A", "b")), malformed),
    ];
    check(&[open(1)], &rows);
}

#[test]
fn section_8_1_1_a_malformed_request_ends_only_its_stream_and_updates_the_table() {
    let mut peer = Peer::after(&[]);
    assert_eq!(peer.send(&[frame(HEADERS, END_HEADERS, 1, b"\x40\x01a\x01b"), data(1, 1)].concat()), MALFORMED);
    assert_eq!(peer.send(&last_block(3, &[POST, b"\xbe"].concat())), "request 3 end");
    assert_eq!(peer.fields, [":method: POST", ":scheme: http", ":path: /", "a: b"]);
}

#[test]
fn section_8_2_1_every_byte_in_a_name_and_in_a_value() {
    let mut peer = Peer::after(&[]);
    for byte in 0..=u8::MAX {
        let is_name = byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(&byte);
        let is_value = byte == b'\t' || (byte >= b' ' && byte != 0x7f);
        let id = 4 * u32::from(byte) + 1;
        for (id, field, is_valid) in
            [(id, [0, 2, b'a', byte, 2, b'b', b'c'], is_name), (id + 2, [0, 1, b'a', 3, b'b', byte, b'c'], is_value)]
        {
            let expected = if is_valid { format!("request {id} end") } else { format!("RST {id} PROTOCOL") };
            assert_eq!(peer.send(&last_block(id, &[POST, &field].concat())), expected, "{field:?}");
        }
    }
}

#[test]
fn section_8_2_1_fields_from_the_table_are_checked_too() {
    // The first request adds the entry. The second uses all of it, or its name with another value.
    for (entry, used, expected) in [
        (&b"\x40\x01A\x01b"[..], &b"\xbe"[..], "RST 3 PROTOCOL"),
        (b"\x40\x01A\x01\n", b"\x7e\x01c", "RST 3 PROTOCOL"),
        (b"\x40\x01a\x01\n", b"\xbe", "RST 3 PROTOCOL"),
        (b"\x40\x01a\x01\n", b"\x7e\x01c", "request 3 end"),
        (b"\x40\x01a\x01b", b"\x7e\x01\n", "RST 3 PROTOCOL"),
        (b"\x40\x02:a\x01b", b"\x7e\x01c", "RST 3 PROTOCOL"),
        (b"\x40\x0aconnection\x00", b"\x7e\x01c", "RST 3 PROTOCOL"),
    ] {
        let mut peer = Peer::after(&[]);
        peer.send(&last_block(1, entry));
        assert_eq!(peer.send(&last_block(3, &[POST, used].concat())), expected, "{entry:?} {used:?}");
    }
}

#[test]
fn sections_8_2_to_8_5_fields_of_a_request() {
    let (get, scheme, path) = ((":method", "GET"), (":scheme", "http"), (":path", "/"));
    let (connect, authority) = ((":method", "CONNECT"), (":authority", "host:1"));
    let rows = [
        ("8.2.1 an empty name", request(&[get, scheme, path, ("", "x")]), MALFORMED),
        ("8.2.1 an empty value", request(&[get, scheme, path, ("x", "")]), ACCEPTED),
        ("8.2.1 a line feed in :authority", request(&[get, scheme, path, (":authority", "a\nb")]), MALFORMED),
        ("8.2.2 connection", request(&[get, scheme, path, ("connection", "close")]), MALFORMED),
        ("8.2.2 te: trailers", request(&[get, scheme, path, ("te", "trailers")]), ACCEPTED),
        ("8.3 any order", request(&[path, authority, scheme, get]), ACCEPTED),
        ("8.3 an unknown pseudo-header field", request(&[get, scheme, path, (":protocol", "x")]), MALFORMED),
        ("8.3 a field of responses", request(&[get, scheme, path, (":status", "200")]), MALFORMED),
        ("8.3 after a regular field", request(&[get, scheme, ("a", "b"), path]), MALFORMED),
        ("8.3 two methods", request(&[get, get, scheme, path]), MALFORMED),
        ("8.3 two schemes", request(&[get, scheme, scheme, path]), MALFORMED),
        ("8.3 two paths", request(&[get, scheme, path, path]), MALFORMED),
        ("8.3 two authorities", request(&[get, scheme, path, authority, authority]), MALFORMED),
        ("8.3.1 no fields", request(&[]), MALFORMED),
        ("8.3.1 no method", request(&[scheme, path]), MALFORMED),
        ("8.3.1 no scheme", request(&[get, path]), MALFORMED),
        ("8.3.1 no path", request(&[get, scheme]), MALFORMED),
        ("8.3.1 an empty method", request(&[(":method", ""), scheme, path]), MALFORMED),
        ("8.3.1 a method that is no token", request(&[(":method", "G T"), scheme, path]), MALFORMED),
        ("8.3.1 an empty path", request(&[get, scheme, (":path", "")]), MALFORMED),
        ("8.3.1 a space in the path", request(&[get, scheme, (":path", "/a b")]), MALFORMED),
        ("8.3.1 OPTIONS *", request(&[(":method", "OPTIONS"), scheme, (":path", "*")]), ACCEPTED),
        ("8.5 CONNECT", request(&[connect, authority]), ACCEPTED),
        ("8.5 CONNECT without an authority", request(&[connect]), MALFORMED),
        ("8.5 CONNECT with a scheme", request(&[connect, authority, scheme]), MALFORMED),
        ("8.5 CONNECT with a path", request(&[connect, authority, path]), MALFORMED),
        ("8.5 CONNECT with both", request(&[connect, authority, scheme, path]), MALFORMED),
    ];
    check(&[], &rows);
}
