//! The states of one control link on their way to the agent of a group. Only the newest value of each name waits. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use pbx::ControlEvent;
use placement::{GroupId, PresentityKey};
use presence::package;
use presence_agent::jobs::JobInput;
use proto::v1;

/// The end at the hub.
#[derive(Default)]
pub struct LinkFeed {
    all: Backlog,
    backlogs: BTreeMap<GroupId, Backlog>,
}

/// What a group lacks.
#[derive(Clone, Default)]
struct Backlog {
    begins_again: bool,
    needs_wishes: bool,
    states: BTreeMap<StateKey, State>,
    /// By domain.
    users: BTreeMap<String, Arc<BTreeSet<PresentityKey>>>,
    health: Option<v1::PbxLink>,
}

#[derive(Clone, Default)]
struct State {
    document: Bytes,
    may_end_choice: bool,
}

/// The end at the leader of a group: the states that its agent has.
#[derive(Default)]
pub struct ReportedNames {
    confirmed: BTreeSet<StateKey>,
    /// From an earlier connection. They stay until the link has listed all states, so that no lamp flickers when the hub moves.
    unconfirmed: BTreeSet<StateKey>,
}

/// The package and the address. In this order calls and mailboxes, which are lit lamps, come before idle users.
type StateKey = (&'static str, PresentityKey);

/// The states in one update.
const MAX_STATES: usize = 128;

impl LinkFeed {
    /// Begins, or begins again, to send everything to a group.
    pub fn watch(&mut self, group: GroupId) {
        self.backlogs.insert(group, Backlog { begins_again: true, needs_wishes: true, ..self.all.clone() });
    }

    pub fn unwatch(&mut self, group: GroupId) {
        self.backlogs.remove(&group);
    }

    pub fn retain_domains(&mut self, domains: &BTreeSet<String>) {
        self.all.states.retain(|(_, address), _| domains.contains(address.domain()));
        self.all.users.retain(|domain, _| domains.contains(domain));
    }

    pub fn handle_event(&mut self, event: ControlEvent) {
        match event {
            ControlEvent::State { address, package, document, may_end_choice } => {
                let key = (package, address);
                self.change(|backlog| {
                    // The health is sent last. The loss of an earlier connection would remove this state.
                    backlog.health.take_if(|health| health.down > 0);
                    backlog.states.insert(key.clone(), State { document: document.clone(), may_end_choice });
                });
                if document.is_empty() {
                    self.all.states.remove(&key);
                }
            }
            ControlEvent::Users { domain, users } => {
                let users = Arc::new(users);
                self.change(|backlog| drop(backlog.users.insert(domain.clone(), users.clone())));
            }
            ControlEvent::Up { extensions, warning } => {
                let error = warning.unwrap_or_default();
                let health =
                    v1::PbxLink { up: 1, extensions: extensions as u64, error, ..v1::PbxLink::default() };
                self.change(|backlog| backlog.health = Some(health.clone()));
            }
            ControlEvent::Down(error) => {
                let health = Some(v1::PbxLink { down: 1, error, ..v1::PbxLink::default() });
                let lost = Backlog { begins_again: true, health, ..Backlog::default() };
                self.change(|backlog| {
                    *backlog = Backlog { needs_wishes: backlog.needs_wishes, ..lost.clone() }
                });
            }
            ControlEvent::Full(_) => {}
        }
    }

    /// Returns the number of states that wait for a group.
    pub fn lag(&self, group: GroupId) -> usize {
        self.backlogs.get(&group).map_or(0, |backlog| backlog.states.len())
    }

    /// Returns the next update for a group, without its `entry`.
    pub fn poll(&mut self, group: GroupId) -> Option<v1::PbxLinkUpdate> {
        let backlog = self.backlogs.get_mut(&group)?;
        let state = |((package, address), state): (StateKey, State)| v1::PbxReportedState {
            address: address.to_string(),
            package: package.to_owned(),
            document: state.document,
            may_end_choice: state.may_end_choice,
        };
        let mut update = v1::PbxLinkUpdate {
            begins_again: std::mem::take(&mut backlog.begins_again),
            needs_wishes: std::mem::take(&mut backlog.needs_wishes),
            states: std::iter::from_fn(|| backlog.states.pop_first()).take(MAX_STATES).map(state).collect(),
            ..v1::PbxLinkUpdate::default()
        };
        if backlog.states.is_empty() {
            update.health = backlog.health.take();
            if let Some((_, users)) = backlog.users.pop_first() {
                update.users = users.iter().map(ToString::to_string).collect();
            }
        }
        (update != v1::PbxLinkUpdate::default()).then_some(update)
    }

    fn change(&mut self, change: impl FnMut(&mut Backlog)) {
        self.backlogs.values_mut().chain([&mut self.all]).for_each(change);
    }
}

impl ReportedNames {
    /// Returns the inputs for the agent. A link speaks only for `domains`, which may be newer here than at the hub.
    pub fn apply(&mut self, update: &v1::PbxLinkUpdate, domains: &BTreeSet<String>) -> Vec<JobInput> {
        let report = |(package, address): StateKey, State { document, may_end_choice }| {
            let is_served = domains.contains(address.domain());
            is_served.then_some(JobInput::PbxReported { address, package, document, may_end_choice })
        };
        let mut inputs = Vec::new();
        if update.begins_again {
            self.unconfirmed.append(&mut self.confirmed);
        }
        for state in &update.states {
            let Some(package) = package::find(&state.package) else { continue };
            let key = (package.name, PresentityKey::restored(&state.address));
            self.unconfirmed.remove(&key);
            if state.document.is_empty() {
                self.confirmed.remove(&key);
            } else {
                self.confirmed.insert(key.clone());
            }
            // A slice would keep the whole buffer of the stream.
            let document = Bytes::copy_from_slice(&state.document);
            inputs.extend(report(key, State { document, may_end_choice: state.may_end_choice }));
        }
        match &update.health {
            Some(health) if health.up > 0 => {
                let ended = std::mem::take(&mut self.unconfirmed);
                inputs.extend(ended.into_iter().filter_map(|key| report(key, State::default())));
                inputs.extend(domains.iter().cloned().map(JobInput::PbxReportedAll));
            }
            Some(_) => {
                *self = ReportedNames::default();
                inputs.extend(domains.iter().cloned().map(JobInput::PbxUnreported));
            }
            None => {}
        }
        inputs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);

    #[test]
    fn a_new_leader_gets_the_newest_states_of_the_domains_of_the_link() {
        let mut feed = LinkFeed::default();
        for event in [
            state("1@a", "old"),
            state("1@a", "new"),
            state("2@a", "x"),
            state("2@a", ""),
            state("1@b", "x"),
            up(),
        ] {
            feed.handle_event(event);
        }

        feed.watch(GROUP);

        assert_eq!(deliver(&mut feed, &mut ReportedNames::default(), []), ["1@a new", "all"]);
    }

    #[test]
    fn a_state_outlasts_its_hub_until_the_next_hub_has_listed_all_states() {
        let mut names = ReportedNames::default();
        deliver(&mut watched(), &mut names, [state("1@a", "x"), state("2@a", "x"), up()]);
        let mut next = watched();

        assert_eq!(deliver(&mut next, &mut names, [state("1@a", "x")]), ["1@a x"]);
        assert_eq!(deliver(&mut next, &mut names, [up()]), ["2@a ", "all"]);
    }

    #[test]
    fn a_slow_group_that_misses_a_restart_of_the_pbx_keeps_no_old_state() {
        let mut names = ReportedNames::default();
        let mut feed = watched();
        let down = || ControlEvent::Down("closed".into());
        deliver(&mut feed, &mut names, [state("1@a", "x"), up()]);

        assert_eq!(deliver(&mut feed, &mut names, [down(), state("2@a", "x")]), ["2@a x"]);
        assert_eq!(deliver(&mut feed, &mut names, [up()]), ["1@a ", "all"]);
        assert_eq!(deliver(&mut feed, &mut names, [down()]), ["unknown"]);
    }

    fn deliver(
        feed: &mut LinkFeed,
        names: &mut ReportedNames,
        events: impl IntoIterator<Item = ControlEvent>,
    ) -> Vec<String> {
        events.into_iter().for_each(|event| feed.handle_event(event));
        let inputs = std::iter::from_fn(|| feed.poll(GROUP))
            .flat_map(|update| names.apply(&update, &["a".to_owned()].into()));
        let describe = |input| match input {
            JobInput::PbxReported { address, document, .. } => {
                format!("{address} {}", String::from_utf8_lossy(&document))
            }
            JobInput::PbxReportedAll(_) => "all".to_owned(),
            _ => "unknown".to_owned(),
        };
        inputs.map(describe).collect()
    }

    fn watched() -> LinkFeed {
        let mut feed = LinkFeed::default();
        feed.watch(GROUP);
        feed
    }

    fn state(address: &str, document: &'static str) -> ControlEvent {
        ControlEvent::State {
            address: PresentityKey::restored(address),
            package: package::DIALOG,
            document: document.into(),
            may_end_choice: false,
        }
    }

    fn up() -> ControlEvent {
        ControlEvent::Up { extensions: 1, warning: None }
    }
}
