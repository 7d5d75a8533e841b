//! When a command is applied, and what its proposer gets.

use catalogue::CatalogueRefusal;
use mutants::{Mutant, broken};
use presence::entity_tag::EntityTag;
use presence::position::Position;
use presence::publication::TagUnmatched;
use presence::registration::RegisterRefused;
use presence::time::{Lifetime, Timestamp};

use super::SubscriptionId;
use crate::bound::Bound;

/// The position of a command and the time of its entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub at: Position,
    /// Log time.
    pub now: Timestamp,
    /// Calendar time.
    pub date: Timestamp,
}

impl Moment {
    /// Returns whether a command with this deadline is late; 0 is no deadline.
    pub fn is_after(self, deadline: u64) -> bool {
        deadline != 0 && deadline < self.now.0 && !broken(Mutant::NoDeadline)
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    Published {
        tag: EntityTag,
        lifetime: Lifetime,
    },
    Subscribed {
        id: SubscriptionId,
        lifetime: Lifetime,
    },
    Registered,
    /// The version of the catalogue after the command.
    CatalogueAt(u64),
    /// The position of a document in the catalogue.
    InCatalogue(Position),
    /// Applied without a result besides its position.
    Done,
    Refused(CommandRefusal),
}

/// Why a command was refused. `responses.rs` maps these to SIP statuses.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum CommandRefusal {
    #[error(transparent)]
    TagUnmatched(#[from] TagUnmatched),
    #[error(transparent)]
    Register(#[from] RegisterRefused),
    #[error(transparent)]
    Catalogue(#[from] CatalogueRefusal),
    #[error("the dialog has no live subscription; subscribe again")]
    UnknownSubscription,
    #[error("the CSeq is not higher than that of the last request")]
    OutOfOrder,
    #[error("the presentity already has the maximum of {0} {1}; remove one or wait until one expires")]
    TooMany(usize, Bound),
    #[error(
        "the watcher has reached the limit of its account, {0} subscriptions; end one or wait until one expires"
    )]
    QuotaUsedUp(u32),
    #[error("the document has been changed meanwhile; read it again")]
    DocumentChanged,
    #[error("the change reached the log after its deadline, and was not stored")]
    Late,
    #[error("the user of the address was erased while the change was on its way, so it was not stored")]
    Erased,
    #[error("the call has ended; another dispatcher has reported that")]
    CallEnded,
    /// Never a response: the request is identified again and proposed once more.
    #[error("the request was identified before the level of the group rose, or counted before a split")]
    OutdatedId,
    /// Never a response: the request is passed to that group.
    #[error("a split has moved the presentity to another group")]
    Moved,
    /// The request is passed to the catalogue.
    #[error("the document is being moved to the catalogue")]
    Frozen,
    #[error("the command is malformed: {0}")]
    Malformed(&'static str),
}
