//! The messages of a stream between a manager and a replica of a group that this manager does not serve itself.

use bytes::Bytes;
use placement::PresentityKey;
use presence_agent::exchange::{CallNumber, CallResult, FeedUpdate, RoutedCall};
use proto::v1::RecordPart;
use sip::Message;

/// Identifies a stream at one of its two routers, and is never sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(pub u32);

#[derive(Clone, Debug)]
pub enum ToReplica {
    /// `link` is the sender's number for the connection of the dispatcher.
    Request {
        link: u32,
        message: Message,
        main: Option<PresentityKey>,
    },
    Call(CallNumber, RoutedCall),
    BeginAgain,
}

#[derive(Clone, Debug)]
pub enum FromReplica {
    /// The first message: the replica has applied every change that was acknowledged before the stream was opened.
    Accepted,
    /// The replica still serves, and has a lease.
    Heartbeat,
    Response {
        link: u32,
        message: Bytes,
    },
    Answer(CallNumber, CallResult),
    /// A piece of the feed of the group.
    Feed(Vec<FeedUpdate>),
    /// Unlike a feed, the history needs every change.
    History(RecordPart),
}
