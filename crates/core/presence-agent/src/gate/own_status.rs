//! The status of a user that is written to the user's PBX.
//!
//! The PBX reports a lit lamp back as a call. So this status has nothing that can come from a PBX: not the sources of the job of
//! PBXs, and no call that is published by SIP. Otherwise the report would keep the lamp lit.

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::compositor::{self, Contribution, SourceOrigin};
use presence::document_summary::summarize;
use presence::package;
use presence::position::Position;
use presence::status::Status;

use super::Gate;
use crate::shard::Presentity;
use crate::values::choices::{do_not_disturb_at_pbx, last_choice};
use crate::values::jobs::is_pbx_source;

/// What a user or a program has set in Vedette.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnStatus {
    /// `Available` if nothing is set.
    pub status: Status,
    /// The status whose forwards apply.
    pub status_for_calls: Status,
    pub note: Option<String>,
    /// The user has chosen a status after the PBX reported do not disturb.
    pub ends_do_not_disturb: bool,
    /// The main address, then the aliases.
    pub addresses: Vec<PresentityKey>,
}

/// The statuses that count in a publication. No PBX derives them from a lamp.
const PUBLISHED: [Status; 4] = [Status::DoNotDisturb, Status::Custom, Status::Chat, Status::Away];

impl Gate<'_> {
    pub fn own_status(&self, key: &PresentityKey) -> OwnStatus {
        let mut contributions = Vec::new();
        if let Some(presentity) = self.shard.presentity(key) {
            let mut add = |scope, at: Position, document, origin| {
                contributions.push(Contribution { scope, newest: at.0, document, origin });
            };
            for (name, source) in &presentity.sources {
                if ["", package::PRESENCE].contains(&&*source.event) && !is_pbx_source(name) {
                    add(&**name, source.documented_at, &*source.document, SourceOrigin::of_source(name));
                }
            }
            for (_, published) in
                presentity.publications.iter().filter(|(_, one)| one.event == package::PRESENCE)
            {
                if summarize(&published.document).status.is_some_and(|status| PUBLISHED.contains(&status)) {
                    add("", published.documented_at, &*published.document, SourceOrigin::Device);
                }
            }
            if let Some(stored) = presentity.documents.get(DocumentKind::PermanentStatus) {
                add("", stored.changed_at, &*stored.document, SourceOrigin::Program);
            }
        }
        let composed = compositor::compose(&key.uri(), &contributions, true);
        let addresses = [key].into_iter().chain(self.shard.aliases(key.as_str()));
        OwnStatus {
            status: composed.status,
            status_for_calls: composed.status_for_calls,
            note: composed.notes.into_iter().next(),
            ends_do_not_disturb: self.shard.presentity(key).is_some_and(has_later_choice),
            addresses: addresses.cloned().collect(),
        }
    }
}

fn has_later_choice(presentity: &Presentity) -> bool {
    do_not_disturb_at_pbx(presentity)
        .zip(last_choice(presentity))
        .is_some_and(|(reported, choice)| reported < choice.at)
}
