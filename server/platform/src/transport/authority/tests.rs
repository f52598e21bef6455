//! Tests that h2 accepts requests with an invalid `:authority`, and that all other bytes pass unchanged.

use futures_util::FutureExt as _;
use proptest::collection::vec;
use proptest::prelude::*;
use tokio::io::AsyncWriteExt as _;

use super::*;

/// Authorities that etcd clients send, as text and in Huffman code.
const SENT: [(&str, &[u8]); 5] = [
    (
        "http://127.0.0.1:34511",
        b"\x9d\x29\xae\xe3\x0c\x04\x4e\xae\x05\xc0\xb8\x6e\x32\xd3\x61\x0f",
    ),
    ("https://etcd:2379", b"\x9d\x29\xad\x17\x18\x60\xa9\x24\x97\x04\xcb\xaf\xff"),
    ("unixs://etcd.sock", b"\xb6\xa3\x79\x45\xc6\x18\x2a\x49\x22\xe8\x39\x3a\xff"),
    (
        "/run/etcd/client.sock",
        b"\x62\xcb\x6a\x60\xa9\x24\x8c\x12\x83\x16\xa4\xae\x83\x93\xaf",
    ),
    (
        "#initially=[https://etcd:2379]",
        b"\xff\xa3\x54\x64\x98\x74\x51\xea\x0f\xfd\xce\x94\xd6\x8b\x8c\x30\x54\x92\x4b\x82\x65\xd7\xff\xf9",
    ),
];

/// The HEADERS flags `END_STREAM` and `END_HEADERS`.
const ENDS: u8 = 0x05;

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Encodes a short HPACK string literal. A `flag` of 0x80 marks it as Huffman-coded.
fn string(flag: u8, value: &[u8]) -> Vec<u8> {
    [&[flag | u8::try_from(value.len()).unwrap()], value].concat()
}

/// Builds the HEADERS frame of a POST to `/a` with the given authority.
fn request(stream: u8, authority: &str) -> Vec<u8> {
    let block = [b"\x83\x86\x04\x02/a\x41", &string(0, authority.as_bytes())[..]].concat();
    frame(HEADERS, ENDS, stream, &block)
}

#[test]
fn h2_accepts_any_authority_and_its_hpack_table_stays_valid() {
    for (text, code) in SENT {
        for value in [string(0, text.as_bytes()), string(0x80, code)] {
            // Includes three pad bytes, a priority and a table size update. Header `x` repeats the value unmodified.
            let start = b"\x03\0\0\0\0\x0f\x3f\xe1\x1f\x83\x86\x04\x02/a\x41";
            let first = [start, &value[..], b"\x40\x01x", &value, b"\0\0\0"].concat();
            // The second request refers to `:authority` and `x` by their dynamic table indexes.
            let second = b"\x83\x86\x04\x02/b\xbf\xbe";
            let requests =
                [frame(HEADERS, ENDS | 0x28, 1, &first), frame(HEADERS, ENDS, 3, second)].concat();
            let (mut client, server) = tokio::io::duplex(1 << 10);
            let sent = [PREFACE, &frame(4, 0, 0, b""), &requests].concat();
            client.write_all(&sent).now_or_never().expect("the pipe has capacity").unwrap();
            let server = h2::server::handshake(AnyAuthority::new(Box::new(server)));
            let mut server = server.now_or_never().expect("the handshake is buffered").unwrap();
            for path in ["/a", "/b"] {
                let taken = server.accept().now_or_never().flatten();
                let (request, _) = taken.unwrap_or_else(|| panic!("h2 rejected {text}")).unwrap();
                assert_eq!(request.uri().path(), path);
                assert_eq!(request.headers()["x"], text);
            }
        }
    }
}

/// Returns what h2 would read if `bytes` arrive in chunks of the given sizes, followed by the remainder.
fn passed(bytes: &[u8], sizes: &[usize]) -> Vec<u8> {
    let (mut client, server) = tokio::io::duplex(1 << 10);
    let mut stream = AnyAuthority::new(Box::new(server));
    let mut passed = Vec::new();
    let mut rest = bytes;
    for size in sizes.iter().copied().chain([usize::MAX]) {
        let piece;
        (piece, rest) = rest.split_at(size.min(rest.len()));
        client.write_all(piece).now_or_never().expect("the pipe has capacity").unwrap();
        while let Some(read) = stream.read_buf(&mut passed).now_or_never() {
            read.unwrap();
        }
    }
    drop(client);
    stream.read_to_end(&mut passed).now_or_never().expect("the pipe is closed").unwrap();
    passed
}

#[test]
fn later_requests_are_scanned_only_if_the_first_was_rewritten() {
    let [url, name, rewritten] =
        ["http://a", "a", "XXXXXXXX"].map(|authority| request(1, authority));
    let proper = [PREFACE, &name, &url].concat();
    assert_eq!(passed(&proper, &[]), proper);
    let wrong = [PREFACE, &url, &name, &url].concat();
    assert_eq!(passed(&wrong, &[]), [PREFACE, &rewritten, &name, &rewritten].concat());
}

#[test]
fn http_1_passes() {
    let sent = [b"PRI http://a HTTP/1.1\r\n\r\n", &request(1, "http://a")[..]].concat();
    assert_eq!(passed(&sent, &[2, 3]), sent);
}

proptest! {
    #[test]
    fn pieces_make_no_difference(sizes in vec(0..40_usize, 0..20)) {
        let data = frame(0, 0, 1, &request(1, "http://a"));
        let sent = [PREFACE, &request(1, "http://a"), &data, &request(3, "b"), &request(5, "/c")];
        let sent = sent.concat();
        let whole = passed(&sent, &[]);
        prop_assert_ne!(&whole, &sent);
        prop_assert_eq!(passed(&sent, &sizes), whole);
    }

    #[test]
    fn garbage_keeps_its_length(
        flags in any::<u8>(),
        garbage in vec(any::<u8>(), 0..200),
        sizes in vec(0..40_usize, 0..20),
    ) {
        let framed = frame(HEADERS, flags, 1, &garbage);
        let sent = [PREFACE, &request(1, "http://a"), &framed, &garbage].concat();
        prop_assert_eq!(passed(&sent, &sizes).len(), sent.len());
    }
}
