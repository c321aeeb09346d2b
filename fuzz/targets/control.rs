//! Decodes arbitrary bytes as a control message. Checks that decoded signals round-trip, that the fast paths agree
//! with the full decoder, and that replies go to the caller.
#![no_main]

use beamline_proto::control::{Control, Execute, Message, Target};
use beamline_proto::flags::Flags;
use beamline_proto::frame::{self, Frame, Reader};
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Creation, Origin, Pid, atom};
use bytes::{BufMut, BytesMut};

fn framed(head: &[u8], body: &[u8]) -> BytesMut {
    let mut frame = BytesMut::new();
    frame.put_u32((head.len() + body.len()) as u32);
    frame.put_slice(head);
    frame.put_slice(body);
    frame
}

fn read(flags: Flags, head: &[u8], body: &[u8]) -> Option<Message> {
    match Reader::new(flags, 1 << 20, framed(head, body)).next_frame() {
        Ok(Some(Frame::Message(message))) => Some(message),
        _ => None,
    }
}

/// Compares every accessor of `call` with the fully decoded message, which is `None` if it is malformed.
fn compare(call: &Execute, message: Option<&Message>) {
    let (name, arguments, tag, leader) = (call.name(), call.arguments(), call.tag(), call.group_leader());
    assert!(!arguments.is_empty() && !tag.is_empty());
    let whole = call.decode();
    let Some(Message { control, payload }) = message else { return assert!(whole.is_err()) };
    let (request, rest) = whole.expect("the message is valid");
    assert_eq!((&Control::SpawnRequest(request.clone()), &rest), (control, payload));
    assert_eq!(leader.as_ref(), Some(&request.group_leader));
    assert!(call.is_from(request.from.node()) && !call.is_from(&atom("nobody@nowhere")));
    assert!(request.options.monitor && !request.options.link);
    // If the payload is well-formed, it must match too.
    let mut decoder = Decoder::new(payload);
    let Ok(elements) = decoder.term() else { return };
    // Skip payloads that are not exactly one proper list of four elements.
    let Some(elements) = elements.as_list().filter(|elements| elements.iter().len() == 4 && decoder.rest().is_empty())
    else {
        return;
    };
    let elements: Vec<_> = elements.iter().collect();
    let [reference, module, function, values] = &elements[..] else { panic!("expected four elements") };
    let name = name.expect("both names are valid UTF-8");
    assert!(module.is_atom(name.0) && function.is_atom(name.1));
    assert_eq!(Decoder::new(&arguments).term().as_ref(), Ok(&**values));
    assert_eq!(Decoder::new(&tag.to_vec().into()).term().as_ref(), Ok(&**reference));

    let process = Pid::new(atom("a@h"), 1, 2, Creation::new(7));
    let mut out = Vec::new();
    frame::write_reply(&mut out, Flags::OFFERED, call, &process, |out| encode::atom_str(out, "why"))
        .expect("the reply fits in a frame");
    let mut reader = Reader::new(Flags::OFFERED, 1 << 20, BytesMut::from(&out[..]));
    let mut next = || match reader.next_frame() {
        Ok(Some(Frame::Message(message))) => message.control,
        other => panic!("expected a message, got {other:?}"),
    };
    let (to, reference) = (request.from.clone(), request.reference.clone());
    assert_eq!(next(), Control::SpawnReply { reference, to, flags: 2, result: Ok(process.clone()) });
    let (to, reference) = (request.from, request.reference);
    assert_eq!(next(), Control::MonitorExit { from: Target::Pid(process), to, reference });
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let pass_through = Flags::OFFERED.without(Flags::FRAGMENTS);
    let _ = read(pass_through, &[112, 131], data);
    let message = read(Flags::OFFERED, &[131, 68, 0], data);
    let own = Origin::new(atom("a@h"), Creation::new(7));
    let mut reader = Reader::new(Flags::OFFERED, 1 << 20, framed(&[131, 68, 0], data)).for_node(&own);
    match reader.next_frame() {
        Ok(Some(Frame::Execute(call))) => compare(&call, message.as_ref()),
        Ok(Some(Frame::Message(other))) => assert_eq!(Some(other), message),
        _ => assert!(message.is_none()),
    }
    let sender = message.as_ref().and_then(|message| match &message.control {
        Control::Send { from: Some(from), .. } | Control::RegSend { from, .. } => Some(from),
        control => control.required_sender(),
    });
    let peer = sender.map_or(&own, Pid::origin);
    let mut reader = Reader::new(Flags::OFFERED, 1 << 20, framed(&[131, 68, 0], data)).between(&own, peer);
    let is_inbound = reader.offer_inbound(|_| true);
    assert!(!is_inbound || sender.is_some(), "the fast path accepted a signal that the full decoder rejects");
    let Some(message) = message else { return };
    let mut out = Vec::new();
    frame::write(&mut out, Flags::OFFERED, &message.control, |out| out.extend_from_slice(&message.payload))
        .expect("a decoded message fits in a frame");
    // Encoding must not add a sender or change the payload.
    let again = read(Flags::OFFERED, &[], &out[4..]).expect("an encoded message decodes");
    assert_eq!(again.payload, if message.control.has_payload() { message.payload } else { Default::default() });
    assert!(matches!(message.control, Control::SpawnRequest(_)) || again.control == message.control);
});
