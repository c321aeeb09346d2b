//! Runs a handshake over a network that forwards, corrupts, drops and injects packets. Checks that it never succeeds
//! with the wrong cookie or the wrong node name.
#![no_main]

use beamline_proto::flags::Flags;
use beamline_proto::handshake::{Acceptor, Framing, Hello, Initiator, Local, Progress, Status};
use beamline_proto::{Creation, NodeName};
use bytes::BytesMut;

fn name(text: &str) -> NodeName {
    text.parse().unwrap()
}

fn local(text: &str) -> Local {
    Local { name: name(text), flags: Flags::OFFERED | Flags::PUBLISHED, creation: Creation::new(7), instance: 1 }
}

fn status(choice: u8) -> Status {
    match choice % 6 {
        0 => Status::Ok,
        1 => Status::OkSimultaneous,
        2 => Status::Nok,
        3 => Status::NotAllowed,
        4 => Status::Alive,
        _ => Status::Named(name("1X@h"), Creation::new(9)),
    }
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let [setup, data @ ..] = data else { return };
    let (is_nameless, knows_cookie) = (setup & 1 == 1, setup & 2 == 2);
    let cookie = if knows_cookie { "c" } else { "other" };
    // Derive the challenge from the whole input. With a fixed challenge, comparison tracing would let the fuzzer find
    // the digest.
    let challenge =
        data.iter().fold(2_166_136_261_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(16_777_619));
    let (mut initiator, first) = if is_nameless {
        Initiator::nameless("h", name("b@h"), cookie.into(), challenge ^ 1)
    } else {
        Initiator::new(&local("a@h"), name("b@h"), cookie.into(), challenge ^ 1)
    };
    let mut acceptor = Acceptor::new(local("b@h"), challenge);
    let (mut to_acceptor, mut to_initiator) = (vec![first], Vec::new());
    let mut corrupted = false;
    let mut steps = data.chunks(24);
    while let Some([step, rest @ ..]) = steps.next() {
        let queue = if step & 1 == 0 { &mut to_acceptor } else { &mut to_initiator };
        let packet = match (step >> 1) % 3 {
            0 if !queue.is_empty() => queue.remove(0),
            1 if !queue.is_empty() => {
                let mut packet = queue.remove(0);
                for pair in rest.chunks_exact(2) {
                    if let Some(byte) = packet.get_mut(usize::from(pair[0])) {
                        corrupted |= pair[1] != 0;
                        *byte ^= pair[1];
                    }
                }
                packet
            }
            _ => {
                corrupted = true;
                rest.to_vec()
            }
        };
        if step & 1 == 0 {
            match acceptor.packet(&packet) {
                Ok(Progress::Hello(hello)) => {
                    let status = match hello {
                        Hello::Nameless { .. } => status(5),
                        Hello::Incapable { .. } => Status::NotAllowed,
                        Hello::Named(_) => status(step >> 3),
                    };
                    to_initiator.extend(acceptor.answer(&status, &"c".into()));
                }
                Ok(Progress::Send(packet) | Progress::Rejected(packet, _)) => to_initiator.push(packet),
                Ok(Progress::Done(peer, last)) => {
                    assert!(knows_cookie, "the acceptor accepted a different cookie");
                    assert!(!peer.flags.contains(Flags::NAME_ME));
                    to_initiator.extend(last);
                }
                Ok(Progress::Wait | Progress::Alive | Progress::Named(..)) | Err(_) => {}
            }
        } else {
            match initiator.packet(&packet) {
                Ok(Progress::Send(packet)) => to_acceptor.push(packet),
                Ok(Progress::Alive) => to_acceptor.push(initiator.answer_alive(step >> 3 & 1 == 1)),
                Ok(Progress::Named(given, _)) => assert!(is_nameless && given.host() == "h"),
                Ok(Progress::Done(peer, _)) => {
                    assert!(knows_cookie, "the initiator accepted a different cookie");
                    assert_eq!(peer.name, name("b@h"));
                    assert!(corrupted || peer.creation == Creation::new(7));
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
    for framing in [Framing::Short, Framing::Long] {
        let mut buffer = BytesMut::from(data);
        while let Ok(Some(packet)) = framing.next(&mut buffer) {
            assert!(packet.len() <= data.len());
        }
    }
});
