//! Tries an event that is not plain JSON on the serializers of a peer's channels, before it is broadcast.
//!
//! Only a subscription's metadata names its serializer, and that is private to Phoenix. Metadata in an unknown form must
//! never count as "no channel".

use std::collections::BTreeSet;

use beamline_node::{CallError, Node};
use beamline_proto::NodeName;
use beamline_term::{Atom, Pid, Term, atom, term};

use crate::pubsub::channel::{CHANNEL_DISPATCHER, field};

/// What an event would do to the subscribers on one node.
pub(crate) enum Verdict {
    /// Every channel can encode it, or the node has none.
    Safe,
    /// A channel cannot encode it, or does not show which serializer it has.
    Unsafe,
    /// No known channel would fail, but the node may have channels that we cannot recognise.
    Unknown,
    NoAnswer,
}

/// A subscriber that has metadata.
enum Subscriber<'a> {
    Channel {
        serializer: &'a Atom,
        /// The list of events that the channel receives itself, so that they are not encoded.
        intercepted: &'a Term,
        /// Whether the default dispatcher also encodes for it.
        has_sender: bool,
    },
    /// The metadata has a channel's tag, but not its fields.
    UnreadableChannel,
    /// The metadata is the application's own, or that of a later Phoenix.
    Unknown,
}

impl Subscriber<'_> {
    /// Reads `[Phoenix.Channel.Server | {socket, serializer, intercepted}]` from Phoenix 1.8.16 and later, and
    /// `{:fastlane, socket, serializer, intercepted}` from earlier releases.
    fn parse(metadata: &Term) -> Subscriber<'_> {
        let is_sender = |head: &Term| head.as_atom() == Some(&CHANNEL_DISPATCHER);
        let (fields, has_sender) = match (metadata, metadata.as_tuple()) {
            (_, Some([tag, fields @ ..])) if tag.is_atom("fastlane") => (Some(fields), false),
            (Term::ImproperList(list), _) if list.elements().first().is_some_and(is_sender) => {
                (list.tail().as_tuple(), true)
            }
            (Term::List(list), _) if list.get(0).is_some_and(|head| is_sender(&head)) => (None, true),
            _ => return Subscriber::Unknown,
        };
        match fields {
            Some([_socket, Term::Atom(serializer), intercepted @ Term::List(_)]) => {
                Subscriber::Channel { serializer, intercepted, has_sender }
            }
            _ => Subscriber::UnreadableChannel,
        }
    }
}

/// An event, and how it is about to be sent.
pub(crate) struct Trial {
    pub(crate) pubsub: Atom,
    pub(crate) topic: String,
    pub(crate) event: Term,
    pub(crate) dispatcher: Atom,
}

impl Trial {
    /// Runs the serializers of the channels that have joined the topic on `peer`, each in a temporary process.
    pub(crate) async fn run(&self, node: &Node, peer: &NodeName) -> Verdict {
        // The guard leaves out LiveViews and other plain subscribers, of which a topic can have very many.
        let arguments = (&self.pubsub, &self.topic, term!(:"$1"), term!([{:"=/=", :"$1", nil}]));
        let subscribers: Vec<(Pid, Term)> = match node.call(peer, ("Elixir.Registry", "match"), arguments).await {
            Ok(subscribers) => subscribers,
            // A node without Elixir has no channels.
            Err(CallError::Raised { reason, .. }) if reason.is_atom("undef") => return Verdict::Safe,
            Err(error) => return unanswered(&error),
        };
        let mut verdict = Verdict::Safe;
        let mut serializers = BTreeSet::new();
        for (_pid, metadata) in &subscribers {
            match Subscriber::parse(metadata) {
                Subscriber::Channel { serializer, intercepted, has_sender } => {
                    if (has_sender || self.dispatcher == CHANNEL_DISPATCHER) && !self.is_among(intercepted) {
                        serializers.insert(serializer.clone());
                    }
                }
                Subscriber::UnreadableChannel => return Verdict::Unsafe,
                Subscriber::Unknown => verdict = Verdict::Unknown,
            }
        }
        for serializer in serializers {
            match node.call::<Term>(peer, (serializer, atom("fastlane!")), (&self.event,)).await {
                Ok(_encoded) => {}
                Err(CallError::Raised { .. } | CallError::Thrown { .. } | CallError::Exited { .. }) => {
                    return Verdict::Unsafe;
                }
                Err(error) => return unanswered(&error),
            }
        }
        verdict
    }

    fn is_among(&self, names: &Term) -> bool {
        let Term::List(names) = names else { return false };
        names.iter().any(|name| Some(&*name) == field(&self.event, "event"))
    }
}

fn unanswered(error: &CallError) -> Verdict {
    match error {
        // The send that follows skips a node that has left, or reports it.
        CallError::Connect(_) | CallError::NodeDown { .. } => Verdict::Safe,
        CallError::Timeout { .. } | CallError::NotSent { .. } => Verdict::NoAnswer,
        // Only a Rust node drains. It has no channels, and its subscribers still get broadcasts.
        CallError::Rejected { reason, .. } if reason.as_str() == "draining" => Verdict::Safe,
        _ => Verdict::Unknown,
    }
}
