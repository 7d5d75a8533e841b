//! What dispatchers and managers exchange to end a binding before it expires. From level 4 on.

use std::fmt;
use std::time::Duration;

use crate::{FlowToken, Message};

/// What a dispatcher has learnt about a binding without a request of its phone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BindingFinding {
    /// The connection is closed, or the phone does not answer the OPTIONS of the upstream.
    FlowDead,
    FlowAlive,
    /// A later 200 of the upstream does not list the Contact (RFC 3261 section 10.3 step 8).
    Unlisted,
}

/// A binding that the managers have for the address of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBinding {
    /// The time since its last report.
    pub age: Duration,
    pub cseq: u32,
    /// The flow token of its Path.
    pub token: String,
    pub contact: String,
}

impl BindingFinding {
    pub const HEADER: &str = "Vedette-Finding";

    pub fn of(report: &Message) -> Option<BindingFinding> {
        let value = report.extension(Self::HEADER)?;
        let all = [Self::FlowDead, Self::FlowAlive, Self::Unlisted];
        all.into_iter().find(|finding| finding.name().as_bytes() == value)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::FlowDead => "flow-dead",
            Self::FlowAlive => "flow-alive",
            Self::Unlisted => "unlisted",
        }
    }
}

impl StoredBinding {
    pub const HEADER: &str = "Vedette-Binding";

    pub fn all_of(response: &Message) -> impl Iterator<Item = StoredBinding> {
        response.extensions(Self::HEADER).filter_map(Self::parse)
    }

    pub fn flow(&self) -> Option<FlowToken> {
        FlowToken::read(&self.token)
    }

    fn parse(value: &[u8]) -> Option<StoredBinding> {
        let mut parts = str::from_utf8(value).ok()?.splitn(4, ' ');
        Some(StoredBinding {
            age: Duration::from_millis(parts.next()?.parse().ok()?),
            cseq: parts.next()?.parse().ok()?,
            token: parts.next()?.to_owned(),
            contact: parts.next()?.to_owned(),
        })
    }
}

impl fmt::Display for StoredBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.age.as_millis(), self.cseq, self.token, self.contact)
    }
}
