//! What a router asks of its shell.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use placement::{GroupId, NodeId, PresentityKey};
use presence_agent::LinkId;
use presence_agent::exchange::{CallNumber, CallResult};
use proto::v1::RecordPart;

use crate::messages::StreamId;

#[derive(Debug)]
pub enum RouterOutput {
    /// Opens a stream to the replica of a group at another manager.
    Connect {
        stream: StreamId,
        node: NodeId,
        group: GroupId,
    },
    /// Closes a stream, at either end. The router has forgotten the stream.
    Close(StreamId, StreamEnd),
    /// Sends a response to a dispatcher of this manager.
    Respond {
        link: LinkId,
        bytes: Bytes,
    },
    /// The answer to a [`Router::call`](crate::Router::call).
    Answer(CallNumber, CallResult),
    /// These presentities of a group at another manager have changed; `None` if any may have.
    Changed(GroupId, Option<Vec<PresentityKey>>),
    /// Adds the changes of a group at another manager to the history.
    History(RecordPart),
    Event(RouterEvent),
}

/// Names what has something new to poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RouterWakeup {
    Routes,
    Agent(GroupId),
    Stream(StreamId),
}

/// To be counted or logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouterEvent {
    /// This many SIP requests went to another manager.
    Passed(usize),
    /// No replica has served the group for some seconds, so its requests are refused.
    Unreachable(GroupId),
    ReachedAgain(GroupId),
    Full(RouterBound),
    Dropped(UnexpectedInput),
}

/// A limit of [`RouterLimits`](crate::RouterLimits), or that of the streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouterBound {
    Requests,
    Calls,
    PassedRequests,
    Streams,
}

/// An input that the router can neither use nor refuse. A few occur whenever a group moves or a stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnexpectedInput {
    UnknownGroup,
    UnknownStream,
    UnknownLink,
    /// The call has timed out, its caller has ended, or it was sent elsewhere.
    UnknownCall,
    /// The stream does not carry such a message at this point.
    OutOfPlace,
    /// A 503 would be untrue, because another replica may have processed a copy of the request.
    UncertainRefusal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamEnd {
    #[error("this manager does not serve the group")]
    NotServed,
    #[error("too many managers follow groups here")]
    TooMany,
    #[error("the other manager does not read the stream")]
    NotRead,
    #[error("the replica has sent nothing in time")]
    TimedOut,
    #[error("another replica serves the group")]
    Replaced,
}

/// What the parts of a router have for the shell.
#[derive(Debug, Default)]
pub(crate) struct Outputs {
    pub queue: VecDeque<RouterOutput>,
    pub wakeups: BTreeSet<RouterWakeup>,
    last_stream: u32,
}

impl Outputs {
    pub fn push(&mut self, output: RouterOutput) {
        self.queue.push_back(output);
    }

    pub fn wake(&mut self, wakeup: RouterWakeup) {
        self.wakeups.insert(wakeup);
    }

    pub fn note(&mut self, event: RouterEvent) {
        self.push(RouterOutput::Event(event));
    }

    pub fn note_full(&mut self, bound: RouterBound) {
        self.note(RouterEvent::Full(bound));
    }

    pub fn note_dropped(&mut self, input: UnexpectedInput) {
        self.note(RouterEvent::Dropped(input));
    }

    /// Returns an id of 31 bits, which fits into a [`LinkId`] beside the number of a link.
    pub fn next_stream(&mut self) -> StreamId {
        self.last_stream = (self.last_stream + 1) % (1 << 31);
        StreamId(self.last_stream)
    }
}
