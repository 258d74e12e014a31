//! Header compression. Sections are those of RFC 7541.

use http2::{Connection, EndStream, Prepared};

use crate::peer::*;

const INVALID: &str = "GOAWAY 0 COMPRESSION";

fn hex(text: &str) -> Vec<u8> {
    let digits = text.replace(' ', "");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// Decodes blocks in order, whether or not they are valid requests. Returns the fields of the last one, or `None` after
/// an error.
fn decode(blocks: &[Vec<u8>]) -> Option<Vec<String>> {
    let mut connection = Connection::server(CONFIG);
    assert_eq!(connection.receive(&mut &PREFACE[..]), Ok(None));
    for (id, block) in (1..).step_by(2).zip(blocks) {
        // The GOAWAY causes an event, so that the fields are kept even if the request is malformed.
        let input = [last_block(id, block), frame(GOAWAY, 0, 0, &[0; 8])].concat();
        connection.receive(&mut &input[..]).ok()?;
    }
    let text = |(name, value)| String::from_utf8([name, &b": "[..], value].concat()).unwrap();
    Some(connection.fields().iter().map(text).collect())
}

/// The dynamic table after these blocks, newest first.
fn table(blocks: &[Vec<u8>]) -> Vec<String> {
    (0xbe..0xff).map_while(|index| decode(&[blocks, &[vec![index]]].concat())).flatten().collect()
}

fn added(name: &str, value: &str) -> Vec<u8> {
    [&[0x40], &literal(name, value)[1..]].concat()
}

#[test]
fn appendix_c_2_representations() {
    for (block, field, is_added) in [
        ("400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572", "custom-key: custom-header", true),
        ("040c 2f73 616d 706c 652f 7061 7468", ":path: /sample/path", false),
        ("1008 7061 7373 776f 7264 0673 6563 7265 74", "password: secret", false),
        ("82", ":method: GET", false),
    ] {
        assert_eq!(decode(&[hex(block)]).unwrap(), [field]);
        assert_eq!(table(&[hex(block)]), Vec::from_iter(is_added.then_some(field)));
    }
}

#[test]
fn appendices_c_3_and_c_4_requests() {
    let plain = [
        "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
        "8286 84be 5808 6e6f 2d63 6163 6865",
        "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
    ];
    let huffman = [
        "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
        "8286 84be 5886 a8eb 1064 9cbf",
        "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
    ];
    let (get, http, root) = (":method: GET", ":scheme: http", ":path: /");
    let (host, cache, custom) = (":authority: www.example.com", "cache-control: no-cache", "custom-key: custom-value");
    for blocks in [plain.map(hex), huffman.map(hex)] {
        assert_eq!(decode(&blocks[..1]).unwrap(), [get, http, root, host]);
        assert_eq!(decode(&blocks[..2]).unwrap(), [get, http, root, host, cache]);
        assert_eq!(decode(&blocks).unwrap(), [get, ":scheme: https", ":path: /index.html", host, custom]);
        assert_eq!(table(&blocks), [custom, cache, host]);
    }
}

#[test]
fn appendices_c_5_and_c_6_responses_with_eviction() {
    // The first three bytes set the capacity of 256 that the examples assume.
    let plain = [
        "3fe101 4803 3330 3258 0770 7269 7661 7465 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 \
         3120 474d 546e 1768 7474 7073 3a2f 2f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
        "4803 3330 37c1 c0bf",
        "88c1 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3220 474d 54c0 5a04 677a 6970 7738 \
         666f 6f3d 4153 444a 4b48 514b 425a 584f 5157 454f 5049 5541 5851 5745 4f49 553b 206d 6178 2d61 6765 3d33 \
         3630 303b 2076 6572 7369 6f6e 3d31",
    ];
    let huffman = [
        "3fe101 4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d 29ad \
         1718 63c7 8f0b 97c8 e9ae 82ae 43d3",
        "4883 640e ffc1 c0bf",
        "88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7 \
         b335 dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07",
    ];
    let (cache, location) = ("cache-control: private", "location: https://www.example.com");
    let (date, later) = ("date: Mon, 21 Oct 2013 20:13:21 GMT", "date: Mon, 21 Oct 2013 20:13:22 GMT");
    let (gzip, cookie) =
        ("content-encoding: gzip", "set-cookie: foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1");
    for blocks in [plain.map(hex), huffman.map(hex)] {
        assert_eq!(decode(&blocks[..1]).unwrap(), [":status: 302", cache, date, location]);
        assert_eq!(decode(&blocks[..2]).unwrap(), [":status: 307", cache, date, location]);
        assert_eq!(table(&blocks[..2]), [":status: 307", location, date, cache]);
        assert_eq!(decode(&blocks).unwrap(), [":status: 200", cache, later, location, gzip, cookie]);
        assert_eq!(table(&blocks), [cookie, gzip, later]);
    }
}

#[test]
fn invalid_blocks_are_connection_errors() {
    let rows = [
        ("2.3.3 an index beyond both tables", "be"),
        ("2.3.3 the index of a name beyond both tables", "7e 00"),
        ("4.2 a size update after a field", "82 20"),
        ("5.1 an integer that is cut off", "ff 80"),
        ("5.1 an integer that is too large", "ff ffff ffff ffff ffff ff7f"),
        ("5.1 an integer that is too long", "3f 8080 8080 00"),
        ("5.2 a string that is cut off", "04 02 2f"),
        ("5.2 a missing value", "00 01 61"),
        ("5.2 padding of more than 7 bits", "04 83 6402 ff"),
        ("5.2 padding of zeros", "04 81 18"),
        ("5.2 the end-of-string code", "04 84 ffff ffff"),
        ("6.1 index 0", "80"),
        ("4.2, 6.3 a capacity of 4,097", "3f e21f"),
    ];
    check(&[], &rows.map(|(title, block)| (title, last_block(1, &hex(block)), INVALID)));
}

#[test]
fn sections_2_3_2_and_3_1_duplicates_and_order_are_kept() {
    let block = [added("a", "1"), added("b", "2"), added("a", "1"), hex("bf bd")].concat();
    let blocks = [block];
    assert_eq!(decode(&blocks).unwrap(), ["a: 1", "b: 2", "a: 1", "b: 2", "www-authenticate: "]);
    assert_eq!(table(&blocks), ["a: 1", "b: 2", "a: 1"]);
}

#[test]
fn sections_4_1_to_4_4_eviction() {
    // Each of the two entries has a size of 34.
    let after = |block: Vec<u8>| table(&[[added("a", "1"), added("b", "2")].concat(), block]);
    assert_eq!(after(hex("3f e11f")), ["b: 2", "a: 1"], "6.3 a capacity of 4,096");
    assert_eq!(after(hex("3f 25")), ["b: 2", "a: 1"], "4.1 a capacity of 68");
    assert_eq!(after(hex("3f 24")), ["b: 2"], "4.3 a capacity of 67");
    assert_eq!(after(hex("20 3f e11f")), [""; 0], "4.2 two updates");
    assert_eq!(after(hex("3f 25 7f00 0133")), ["a: 3", "b: 2"], "4.4 the name of an entry that is evicted");
    assert_eq!(after(added("c", &"x".repeat(4063))).len(), 1, "4.4 an entry as large as the table");
    assert_eq!(after(added("c", &"x".repeat(4064))), [""; 0], "4.4 an entry larger than the table");
}

#[test]
fn appendix_c_1_and_section_5_1_lengths_are_encoded_as_integers() {
    let mut peer = Peer::after(&[open(1)]);
    for (length, expected) in [(10, "0a"), (126, "7e"), (127, "7f00"), (254, "7f7f"), (255, "7f8001"), (1337, "7fba09")]
    {
        peer.connection.send_headers(1, http2::Head::default().with("a", &body(length)), EndStream::No);
        assert_eq!(peer.frames()[0].payload, [hex("00 01 61"), hex(expected), vec![0; length]].concat());
    }
    assert_eq!(decode(&[hex("3f 9a0a 82")]).unwrap(), [":method: GET"]);
}

/// Prepares a static field and two others with a size of 34 each.
fn prepare() -> (Peer, Prepared) {
    let mut peer = Peer::after(&[open(1)]);
    let prepared = peer.connection.prepare(&[(":status", b"200"), ("a", b"1"), ("b", b"2")]);
    (peer, prepared)
}

#[test]
fn sections_4_2_and_6_3_prepared_fields_follow_the_peers_table_size() {
    let (mut peer, prepared) = prepare();
    // RFC 9113, 4.3.1: the block after a change begins with the smallest size, then the final one.
    for (sizes, expected) in [
        (&[][..], "88 4001610131 4001620132"),
        (&[], "88 bf be"),
        (&[4096, 1 << 20], "88 bf be"),
        (&[0], "20 20 88 0001610131 0001620132"),
        (&[], "88 0001610131 0001620132"),
        (&[67], "20 3f24 88 4001610131 0001620132"),
        (&[], "88 be 0001620132"),
        (&[10, 68], "20 3f25 88 4001610131 4001620132"),
        (&[0, 68], "20 3f25 88 4001610131 4001620132"),
        (&[1337], "20 3f9a0a 88 4001610131 4001620132"),
        (&[u32::MAX], "20 3fe11f 88 4001610131 4001620132"),
        (&[], "88 bf be"),
    ] {
        assert_eq!(peer.send(&settings(&Vec::from_iter(sizes.iter().map(|size| (TABLE_SIZE, *size))))), "ACK");
        peer.connection.send_headers(1, prepared.into(), EndStream::No);
        assert_eq!(peer.frames()[0].payload, hex(expected), "after {sizes:?}");
    }
}

#[test]
fn section_2_2_blocks_are_encoded_in_the_order_in_which_they_are_sent() {
    let (mut peer, prepared) = prepare();
    peer.send(&[settings(&[(INITIAL_WINDOW, 0)]), open(3), open(5)].concat());
    // The blocks of streams 1 and 5 wait behind data. That of stream 5 is never sent.
    for id in [5, 1] {
        peer.connection.send_data(id, &[], body(1), EndStream::No);
        peer.connection.send_headers(id, prepared.into(), EndStream::Yes);
    }
    peer.connection.send_headers(3, prepared.into(), EndStream::Yes);
    peer.write(&[reset(5), window(1, 1)].concat());
    let sent: Vec<_> = peer.frames().into_iter().map(|frame| (frame.stream, frame.payload)).collect();
    assert_eq!(sent, [(3, hex("88 4001610131 4001620132")), (1, vec![0]), (1, hex("88 bf be"))]);
}
