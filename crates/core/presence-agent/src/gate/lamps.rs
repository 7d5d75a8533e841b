//! Lamps that show more than calls (`[[manager.lamps]]`). A dialog-info document has no such states, so the lamp is lit as for a call.
//!
//! The lamp follows the presence that the same watcher gets, so it shows no more than the rules give that watcher.

use std::collections::BTreeMap;

use placement::PresentityKey;
use presence::compositor::View;
use presence::format::feature_event::ForwardKind;
use presence::package::{self, EventState};
use presence::policy::Permissions;
use presence::queue_agent::QueueAgent;
use presence::status::Status;

use crate::config::{AgentSettings, LampState};
use crate::shard::Presentity;
use crate::values::jobs::{BY_AMI, LIGHTS_LAMP};
use crate::values::stored_call_rules;

/// The states that light lamps, by domain. The empty name stands for all other domains.
#[derive(Debug, Default)]
pub(super) struct LampStates(BTreeMap<String, Vec<LampState>>);

impl LampStates {
    pub fn new(settings: &AgentSettings) -> LampStates {
        let mut states = BTreeMap::new();
        for lamps in &settings.lamps {
            let domains = lamps.domains.iter().cloned().chain(lamps.domains.is_empty().then(String::new));
            states.extend(domains.map(|domain| (domain, lamps.show.clone())));
        }
        LampStates(states)
    }

    /// Returns whether the lamp of a presentity is lit without a call. `part`: what the rules leave of its presence.
    pub fn is_lit(
        &self,
        (key, presentity): (&PresentityKey, Option<&Presentity>),
        event_state: &EventState<'_>,
        view: View,
        part: Option<&Permissions>,
    ) -> bool {
        let states = self.0.get(key.domain()).or(self.0.get("")).map_or(&[][..], Vec::as_slice);
        let mut sources = presentity.into_iter().flat_map(|presentity| presentity.sources.keys());
        let is_lit_at_pbx = sources.any(|name| name.starts_with(BY_AMI) && name.ends_with(LIGHTS_LAMP));
        if states.is_empty() && !is_lit_at_pbx {
            return false;
        }
        let shown = match part {
            Some(part) => package::presence().compose_part(View::Watcher, event_state, part),
            None => package::presence().compose(View::Watcher, event_state),
        };
        if is_lit_at_pbx && shown.status == Status::DoNotDisturb {
            return true;
        }
        // Rules have no permission for forwards.
        let sees_forwards = matches!(view, View::Colleague { .. } | View::OwnCalls)
            && part.is_none_or(Permissions::is_everything);
        let is_forwarded = || {
            let keys =
                stored_call_rules::parsed(key, presentity).unwrap_or_default().keys(shown.status_for_calls);
            keys.iter().any(|key| key.kind == ForwardKind::Always && key.is_active)
        };
        states.iter().any(|state| match state {
            LampState::DoNotDisturb => shown.status == Status::DoNotDisturb,
            LampState::Forward => sees_forwards && is_forwarded(),
            LampState::Offline => shown.status == Status::Unreachable,
            LampState::QueuePause => QueueAgent::of(&shown.document).is_some_and(|agent| agent.is_paused),
        })
    }
}
