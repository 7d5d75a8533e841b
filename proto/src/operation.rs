//! The operations of the API. Each is defined once, by the line `// +operation:` above its rpc.
//!
//! The build makes a type in [`crate::op`] of each such line, and lists them in [`crate::op::ALL`]. The API role derives from that type
//! how a request is counted, who may make it, and when it is repeated at another manager.

use crate::v1::{ConnectorRights, PublishRequest, RemoveRequest};

/// One rpc of the API.
pub trait Operation: 'static {
    type Request: prost::Message + Clone + Default + 'static;
    /// One message of the response.
    type Message: prost::Message + Default + 'static;

    const INFO: OperationInfo;

    /// Returns the right that this request needs.
    fn right(_: &Self::Request) -> Right {
        Self::INFO.right
    }

    /// Returns the field with the address that the request is about (`about=`).
    fn address(_: &mut Self::Request) -> Option<&mut String> {
        None
    }

    /// Returns the field with the domains to which the manager limits the request.
    fn scope(_: &mut Self::Request) -> Option<&mut ConnectorRights> {
        None
    }
}

/// An operation that proposes no command to a group of presentities, and so is sent without an idempotency key and a deadline.
pub trait Unstamped: Operation {}

/// A row of the list of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OperationInfo {
    /// The name of its type in [`crate::op`].
    pub name: &'static str,
    /// As in "/vedette.v1.Presence/Publish".
    pub path: &'static str,
    pub kind: OperationKind,
    pub right: Right,
    /// The lowest level of the cluster at which the operation can succeed. The content of a request may need a higher level.
    /// Only the description of the HTTP API shows it; the managers refuse what their level lacks.
    pub level: u32,
    /// Whether the reply is a stream of messages.
    pub is_stream: bool,
}

/// What an operation changes, and so when it may be sent to the next manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationKind {
    /// Repeated after a timeout. A manager that refuses it is asked last until its next probe.
    Read,
    /// A read that depends on billing. A manager that refuses it may still serve other requests.
    Lookup,
    /// A read that waits for other servers. They are slow for every manager, so it is not repeated after a timeout.
    SlowRead,
    /// Repeated with the same idempotency key until its deadline.
    Write,
    /// A write that uses something up outside the log. Repeated only if the last manager has certainly done nothing.
    WriteOnce,
    /// Many commands, repeated as `WriteOnce` is. The deadline is for reading the state on which they are planned.
    WriteSeries,
    /// A change of the cluster itself. The request names the wanted state, so a repeat is harmless.
    Control,
}

/// Who may call an operation. The texts are for refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// The rights cover the user of the address, or reading is open.
    ReadState,
    /// The rights cover the user. For what names other people: rules, lists, forwards.
    ReadPrivate,
    /// As `Change`, and also reception if the request only sets or removes a status that a person chooses.
    SetStatus,
    /// The rights cover the user.
    Change,
    /// The user or the operator. Calls cost money, so the rights of a tenant are not enough.
    StartCall,
    /// The person with the address, or an administrator. Without an address only an administrator.
    OwnRecord,
    /// Every identified client, within its domains.
    Find,
    /// The operator, or an administrator within the tenant's domains. The text is a plural.
    Administer(&'static str),
    /// The operator, or reading is open.
    SeeCluster,
    /// The operator. The text is a singular.
    Operate(&'static str),
    /// Every client: the request has a password or another secret, which the manager checks.
    Proof,
    /// No client: a server calls the operation for its own work.
    Server,
}

impl OperationKind {
    pub fn is_read(self) -> bool {
        matches!(self, Self::Read | Self::Lookup | Self::SlowRead)
    }

    /// Returns whether a call has an idempotency key, a deadline and an actor.
    pub fn is_write(self) -> bool {
        matches!(self, Self::Write | Self::WriteOnce | Self::WriteSeries)
    }
}

impl PublishRequest {
    pub(crate) fn is_chosen_status(&self) -> bool {
        self.contacts.is_empty() && self.mailbox.is_none() && is_chosen(&self.source)
    }
}

impl RemoveRequest {
    pub(crate) fn is_chosen_status(&self) -> bool {
        is_chosen(&self.source)
    }
}

/// Returns whether a person sets this source, and not a program or a phone.
fn is_chosen(source: &str) -> bool {
    let kind = source.split(':').next().unwrap_or_default();
    ["portal", "ctl", "feature-code"].iter().any(|chosen| kind.eq_ignore_ascii_case(chosen))
}
