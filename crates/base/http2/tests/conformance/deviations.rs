//! The deliberate deviations that `main.rs` lists.

use http2::Connection;

use crate::peer::*;

#[test]
fn section_3_4_the_first_settings_may_be_missing() {
    let text = Peer::new(Connection::server(CONFIG)).send(&[PREFACE, &open(1)].concat());
    assert_eq!(text, "request 1, SETTINGS 4=65535 6=16384");
}

#[test]
fn section_8_some_fields_are_not_checked() {
    let with = |name, value| last_block(1, &[POST, &literal(name, value)].concat());
    let rows = [
        ("8.1.1 a wrong length", with("content-length", "7")),
        ("8.1.1 an invalid length", with("content-length", "-1")),
        ("8.2.1 white space around a value", with("a", " b\t")),
        ("8.2.2 te", with("te", "gzip")),
        ("8.2.2 keep-alive", with("keep-alive", "1")),
        ("8.2.2 proxy-connection", with("proxy-connection", "close")),
        ("8.2.2 transfer-encoding", with("transfer-encoding", "chunked")),
        ("8.2.2 upgrade", with("upgrade", "h2c")),
        ("8.3.1 user information", with(":authority", "user@ host")),
        ("8.3.1 an empty scheme", last_block(1, b"\x83\x06\x00\x84")),
        ("8.3.1 a path without a slash", last_block(1, b"\x83\x86\x04\x01x")),
    ];
    check(&[], &rows.map(|(title, input)| (title, input, "request 1 end")));
}

#[test]
fn frames_in_the_wrong_state() {
    let rows = [
        ("5.1 HEADERS on a closed stream", [reset(1), open(1)].concat(), "reset 1 CANCEL, GOAWAY 1 PROTOCOL"),
        ("6.3 PRIORITY of the wrong length", frame(PRIORITY, 0, 1, &[0; 4]), "GOAWAY 1 FRAME_SIZE"),
        (
            "6.8 a request after GOAWAY",
            [frame(GOAWAY, 0, 0, &[0; 8]), open(3)].concat(),
            "goaway 0 NO_ERROR '', request 3",
        ),
        ("an idle stream depends on itself", [frame(PRIORITY, 0, 3, &[0, 0, 0, 3, 0]), open(3)].concat(), "request 3"),
    ];
    check(&[last_block(1, POST)], &rows);
}
