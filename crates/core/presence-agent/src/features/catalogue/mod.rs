//! What the agents do so that all groups follow one catalogue.
//!
//! | file | where | what |
//! |---|---|---|
//! | `version` | every group | records the catalogue's version, and reports that this manager lacks the recorded version |
//! | `replies` | the catalogue's group | answers a write that narrows rights after the other groups have recorded it |
//! | `mover` | both | moves the documents that a group has stored below level 4 |

mod mover;
mod replies;
mod version;

#[derive(Debug, Default)]
pub(crate) struct CatalogueDuties {
    pub version: version::VersionRecorder,
    pub replies: replies::HeldReplies,
    pub mover: mover::DocumentMover,
}
