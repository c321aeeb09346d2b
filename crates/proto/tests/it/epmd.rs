//! Tests for the epmd protocol, using arbitrary bytes and bytes recorded from OTP 25's epmd and nodes.

use beamline_proto::epmd::{
    Alive, Name, NextAction, NodeInfo, NodeType, Registry, Request, RequestError, RequestParser,
    registry::MAX_FORMER,
    request::{MAX_BODY, MAX_EXTRA},
    response,
};
use proptest::prelude::*;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn node(text: &str, port: u16) -> NodeInfo {
    NodeInfo::new(name(text), port, false)
}

fn hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|i| u8::from_str_radix(&text[i..i + 2], 16).unwrap()).collect()
}

/// A client's view of an epmd server.
struct Daemon(Registry);

impl Daemon {
    fn new(relaxed: bool) -> Self {
        Self(Registry::new(5901, relaxed))
    }

    fn send(&mut self, connection: u64, request: Request) -> Option<(Vec<u8>, NextAction)> {
        self.send_raw(connection, &request.encode())
    }

    fn send_raw(&mut self, connection: u64, bytes: &[u8]) -> Option<(Vec<u8>, NextAction)> {
        let request = RequestParser::default().push(bytes).expect("the request is complete");
        self.0.handle(connection, request, 0x6b04_dada).map(|reply| (reply.bytes, reply.then))
    }

    fn alive(&mut self, connection: u64, info: NodeInfo) -> Vec<u8> {
        self.send(connection, Request::Alive2(info)).expect("a registration gets a reply").0
    }
}

#[test]
fn registration_matches_a_real_node() {
    // Recorded from `erl -name aa@127.0.0.1` on OTP 25.
    let bytes = hex("000f78acab4d0000060005000261610000");
    let info = node("aa", 0xacab);
    assert_eq!(Request::Alive2(info.clone()).encode(), bytes);
    assert_eq!(RequestParser::default().push(&bytes), Some(Ok(Request::Alive2(info))));
}

#[test]
fn replies_match_real_epmd() {
    let mut daemon = Daemon::new(false);
    assert_eq!(daemon.alive(5, node("foo", 1234)), hex("76006b04dada"));
    let old = NodeInfo { highest: 5, node_type: NodeType::Hidden, extra: b"xyz".into(), ..node("bar", 4321) };
    assert_eq!(daemon.alive(6, old.clone()), hex("79000002"));
    assert_eq!(daemon.alive(7, node("foo", 1234)), hex("760100000063"));
    assert_eq!(daemon.alive(8, NodeInfo { highest: 5, ..node("foo", 1234) }), hex("79010063"));
    assert_eq!(daemon.alive(9, node("sp ace é", 1234)), hex("76006b04dada"));

    let port_of = |daemon: &mut Daemon, text| daemon.send(20, Request::PortPlease2(name(text)));
    assert_eq!(port_of(&mut daemon, "foo"), Some((hex("770004d24d00000600050003666f6f0000"), NextAction::Close)));
    assert_eq!(port_of(&mut daemon, "bar"), Some((hex("770010e14800000500050003626172000378797a"), NextAction::Close)));
    assert_eq!(port_of(&mut daemon, "foo@host"), Some((hex("7701"), NextAction::Close)));

    let names = "\0\0\x17\rname sp ace é at port 1234\nname bar at port 4321\nname foo at port 1234\n";
    assert_eq!(daemon.send(20, Request::Names), Some((names.into(), NextAction::Close)));
    assert_eq!(daemon.send_raw(20, b"\0\x02nx"), Some((names.into(), NextAction::Close)));

    daemon.0.closed(9);
    daemon.0.closed(6);
    let dump = "\0\0\x17\ractive name     <foo> at port 1234, fd = 5\n\0\
                old/unused name <sp ace é>, port = 1234, fd = 9 \n\0\
                old/unused name <bar>, port = 4321, fd = 6 \n\0";
    assert_eq!(daemon.send(20, Request::Dump), Some((dump.into(), NextAction::Close)));
}

#[test]
fn malformed_requests_get_no_reply() {
    let mut daemon = Daemon::new(false);
    assert_eq!(daemon.send_raw(1, b"\0\0"), None);
    assert_eq!(daemon.send_raw(1, b"\0\x01y"), None);
    assert_eq!(daemon.send_raw(1, b"\0\x01n\0"), None, "more bytes than announced");
    assert_eq!(daemon.send_raw(1, b"\0\x01\x7a"), None, "an empty name");
    assert_eq!(daemon.send_raw(1, b"\0\x04\x7aa\0b"), None, "a NUL");
    assert_eq!(daemon.send_raw(1, &hex("000d7804d24d000006000500000000")), None, "an empty name");
    for cut in 1..Request::Alive2(node("foo", 1)).encode().len() - 2 {
        let whole = Request::Alive2(node("foo", 1)).encode();
        let mut part = ((whole.len() - 2 - cut) as u16).to_be_bytes().to_vec();
        part.extend(&whole[2..whole.len() - cut]);
        assert_eq!(daemon.send_raw(1, &part), None, "{cut} bytes short");
    }
}

#[test]
fn refuses_invalid_registrations() {
    let mut daemon = Daemon::new(false);
    let mut long = vec![120, 4, 210, 77, 0, 0, 6, 0, 5, 1, 0];
    long.extend([b'a'; 256]);
    long.extend([0, 0]);
    let mut request = (long.len() as u16).to_be_bytes().to_vec();
    request.extend(&long);
    assert_eq!(daemon.send_raw(1, &request), Some((hex("760100000063"), NextAction::Linger)));

    let not_utf8 = hex("000f7804d24d00000600050002ff610000");
    assert_eq!(daemon.send_raw(1, &not_utf8), Some((hex("760100000063"), NextAction::Linger)));

    let mut extra = hex("7804d24d00000600050001");
    extra.push(b'a');
    extra.extend(((MAX_EXTRA + 1) as u16).to_be_bytes());
    extra.extend([b'e'; MAX_EXTRA + 1]);
    let mut request = (extra.len() as u16).to_be_bytes().to_vec();
    request.extend(&extra);
    assert_eq!(daemon.send_raw(1, &request), Some((hex("760100000063"), NextAction::Linger)));
}

#[test]
fn creation_increments_when_a_name_registers_again() {
    let mut daemon = Daemon::new(false);
    let old = || NodeInfo { highest: 5, ..node("bar", 4321) };
    assert_eq!(daemon.alive(6, old()), hex("79000002"));
    for small in ["79000003", "79000001"] {
        daemon.0.closed(6);
        assert_eq!(daemon.alive(6, old()), hex(small));
    }
    daemon.0.closed(6);
    assert_eq!(daemon.alive(6, node("bar", 4321)), hex("76006b04dadd"));
}

#[test]
fn former_names_are_bounded() {
    let mut daemon = Daemon::new(false);
    for i in 0..2 * MAX_FORMER {
        daemon.alive(1, node(&format!("n{i}"), 1));
        daemon.0.closed(1);
    }
    let (dump, _) = daemon.send(2, Request::Dump).unwrap();
    let text = String::from_utf8(dump[4..].to_vec()).unwrap();
    assert_eq!(text.lines().filter(|line| line.contains("old/unused")).count(), MAX_FORMER);
    assert!(text.contains("<n1999>") && !text.contains("<n999>"));
    assert_eq!(daemon.alive(3, node("n1999", 1)), hex("76006b04dadb"), "remembered");
    assert_eq!(daemon.alive(4, node("n0", 1)), hex("76006b04dada"), "forgotten");
}

#[test]
fn stop_and_kill_respect_relaxed_mode() {
    let mut daemon = Daemon::new(false);
    daemon.alive(1, node("foo", 1));
    assert_eq!(daemon.send(2, Request::Stop(name("foo"))), None);
    assert_eq!(daemon.send(2, Request::Kill), Some((b"NO".to_vec(), NextAction::Close)));
    daemon.0.closed(1);
    assert_eq!(daemon.send(2, Request::Kill), Some((b"OK".to_vec(), NextAction::Exit)));

    let mut relaxed = Daemon::new(true);
    relaxed.alive(1, node("foo", 1));
    assert_eq!(relaxed.send(2, Request::Stop(name("nope"))), Some((b"NOEXIST".to_vec(), NextAction::Close)));
    assert_eq!(relaxed.send(2, Request::Stop(name("foo"))), Some((b"STOPPED".to_vec(), NextAction::CloseBoth(1))));
    assert_eq!(relaxed.0.nodes().count(), 0);
    relaxed.alive(3, node("foo", 1));
    assert_eq!(relaxed.send(2, Request::Kill), Some((b"OK".to_vec(), NextAction::Exit)));
}

#[test]
fn one_connection_registers_one_name() {
    let mut daemon = Daemon::new(false);
    daemon.alive(1, node("foo", 1));
    assert_eq!(daemon.alive(1, node("bar", 1)), hex("760100000063"));
}

#[test]
fn decodes_the_names_response() {
    let text = "\0\0\x11\x11name sp ace at port 7 at port 1234\nname b at port 2\nsomething else\n";
    let (port, nodes) = response::decode_names(text.as_bytes()).unwrap();
    let nodes: Vec<_> = nodes.iter().map(|node| (node.name.as_str(), node.port)).collect();
    assert_eq!((port, nodes), (4369, vec![("sp ace at port 7", 1234), ("b", 2)]));
    assert!(response::decode_names(b"HTTP/1.1 400 Bad Request\r\n").is_err());
    assert!(response::decode_names(b"").is_err());
}

fn any_name() -> impl Strategy<Value = Name> {
    "[^\0]{1,255}".prop_map(|text| Name::new(&text).unwrap())
}

prop_compose! {
    fn any_info()(
        name in any_name(),
        (port, node_type, protocol, highest, lowest) in any::<(u16, u8, u8, u16, u16)>(),
        extra in proptest::collection::vec(any::<u8>(), 0..=MAX_EXTRA),
    ) -> NodeInfo {
        NodeInfo { name, port, node_type: node_type.into(), protocol, highest, lowest, extra }
    }
}

fn any_request() -> impl Strategy<Value = Request> {
    prop_oneof![
        any_info().prop_map(Request::Alive2),
        any_name().prop_map(Request::PortPlease2),
        any_name().prop_map(Request::Stop),
        Just(Request::Names),
        Just(Request::Dump),
        Just(Request::Kill),
    ]
}

proptest! {
    #[test]
    fn requests_round_trip_in_pieces(request in any_request(), cut in any::<prop::sample::Index>()) {
        let bytes = request.encode();
        let (head, tail) = bytes.split_at(cut.index(bytes.len()));
        let mut parser = RequestParser::default();
        prop_assert_eq!(parser.push(head), None);
        prop_assert_eq!(parser.push(tail), Some(Ok(request)));
    }

    #[test]
    fn responses_round_trip_in_pieces(info in any_info(), creation: u32, cut in any::<prop::sample::Index>()) {
        let bytes = response::encode_port(Some(&info));
        prop_assert_eq!(response::decode_port(&bytes[..cut.index(bytes.len())]), Ok(None));
        prop_assert_eq!(response::decode_port(&bytes), Ok(Some(Some(info))));
        let bytes = Alive::Registered { creation }.encode(6);
        prop_assert_eq!(Alive::decode(&bytes[..cut.index(bytes.len())]), Ok(None));
        prop_assert_eq!(Alive::decode(&bytes), Ok(Some(Alive::Registered { creation })));
    }

    #[test]
    fn arbitrary_bytes_never_panic(
        chunks in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..3000), 0..4)
    ) {
        let mut parser = RequestParser::default();
        let mut registry = Registry::new(4369, true);
        for chunk in &chunks {
            if let Some(request) = parser.push(chunk) {
                registry.handle(1, request, u32::MAX);
            }
            let _ = (Request::decode(chunk), Alive::decode(chunk), response::decode_port(chunk));
            let _ = response::decode_names(chunk);
        }
    }

    #[test]
    fn rejects_an_oversized_length_immediately(length in MAX_BODY as u16 + 1..) {
        let result = RequestParser::default().push(&length.to_be_bytes());
        prop_assert_eq!(result, Some(Err(RequestError::Length(usize::from(length)))));
    }
}
