//! The model of the hub: the product's AMI session at the leader of the first group, and its streams to the leaders of all groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use control_link::{
    AmiSession, AmiSessionSettings, ControlSession, NameTemplate, QueueSettings, SessionOutput, Wish,
};
use placement::PresentityKey;
use presence_agent::driver::Input;
use presence_agent::jobs::{JobInput, JobOutput, Pbx, Room};
use sip::Instant;
use sip::digest::ClientAccount;

use super::CONNECTOR;
use crate::names::DOMAIN;
use crate::network::Host;
use crate::service::replica::Place;
use crate::world::World;

pub struct Hub {
    place: Place,
    session: AmiSession,
    /// The last document of each address and package, and its `may_end_choice`.
    states: BTreeMap<(PresentityKey, &'static str), (Bytes, bool)>,
    has_listed: bool,
}

/// In ms.
const TICK: u64 = 50;

impl World {
    pub fn perform_for_hub(&mut self, place: Place, output: JobOutput, has_lease: bool) {
        match output {
            JobOutput::Term(Some(term)) => self.follow_leader(place, term),
            JobOutput::Report { report, .. } => {
                self.send_wish(place, &report.presentity);
                self.check_report(place, report, has_lease);
            }
            _ => {}
        }
    }

    pub(super) fn tick_hub(&mut self) {
        self.after(TICK, World::tick_hub);
        self.call_hub(|session, now| {
            // The session of a paused or dead manager gets no answers, and the next hub replaces it.
            let _ = session.handle_timeout(now);
        });
    }

    /// Sends what the PBX has written.
    pub(super) fn send_to_hub(&mut self) {
        let text = self.control.asterisk.take_output();
        let connection = self.control.connection;
        let Some(hub) = &self.control.hub else { return };
        self.at_manager(hub.place.node, self.control.delay, move |world| {
            if world.control.connection == connection {
                world.call_hub(|session, now| {
                    session.handle_bytes(text.as_bytes(), now).expect("the PBX refuses nothing");
                });
            }
        });
    }

    fn follow_leader(&mut self, place: Place, term: u64) {
        let pbx =
            Pbx { domain: DOMAIN.into(), has_control_link: true, max_subscriptions: 100, ..Pbx::default() };
        self.send(place, 0, Input::Job(JobInput::SetPbx { domain: DOMAIN.into(), pbx: Some(Arc::new(pbx)) }));
        self.send(place, 0, Input::Job(set_connector()));
        if self.control.leaders.get(&place.group).is_some_and(|(_, newest)| *newest > term) {
            return;
        }
        self.control.leaders.insert(place.group, (place, term));
        if place.group != 0 {
            return self.begin_stream(place);
        }

        self.trace(|| format!("{place:?} has the hub"));
        let mut session = AmiSession::new(Arc::new(settings()));
        session.connect(Instant(self.now));
        self.control.hub = Some(Hub { place, session, states: BTreeMap::new(), has_listed: false });
        self.control.connection += 1;
        self.control.asterisk.greet();
        self.send_to_hub();
        for leader in self.group_leaders() {
            self.begin_stream(leader);
        }
    }

    /// Sends all states to a leader, and makes it repeat its wishes.
    fn begin_stream(&mut self, leader: Place) {
        let Some(hub) = &self.control.hub else { return };
        let mut inputs = vec![JobInput::PbxUnreported(DOMAIN.into())];
        for ((address, package), (document, may_end_choice)) in hub.states.clone() {
            inputs.push(JobInput::PbxReported { address, package, document, may_end_choice });
        }
        if hub.has_listed {
            inputs.push(JobInput::PbxReportedAll(DOMAIN.into()));
        }
        let room = Room { reports: usize::MAX, is_idle: true };
        inputs.extend([set_connector(), JobInput::Room { connector: CONNECTOR.into(), room }]);
        for input in inputs {
            self.send_to_leader(leader, input);
        }
    }

    fn send_wish(&mut self, place: Place, user: &PresentityKey) {
        let Some(own) = self.replica(place).map(|replica| replica.agent.own_status(user)) else { return };
        let wish = Wish {
            user: user.to_string(),
            domain: DOMAIN.into(),
            names: vec![user.user().into_owned()],
            status: own.status,
            note: own.note,
            ends_do_not_disturb: own.ends_do_not_disturb,
        };
        let Some(hub) = &self.control.hub else { return };
        let stream = self.stream_of(place);
        self.transmit_to_manager(Host::Manager(place.node), hub.place.node, move |world| {
            if stream.is_some() && world.stream_of(place) == stream {
                world.trace(|| format!("the hub gets {wish:?}"));
                world.call_hub(|session, _| session.set_wish(wish));
            }
        });
    }

    /// Calls the session, and performs its outputs.
    fn call_hub(&mut self, call: impl FnOnce(&mut AmiSession, Instant)) {
        let Some(mut hub) = self.control.hub.take() else { return };
        call(&mut hub.session, Instant(self.now));
        if self.now < self.groups[0].log.lease(hub.place.node) {
            hub.session.write_lamps(Instant(self.now));
        }
        let mut inputs = Vec::new();
        while let Some(output) = hub.session.poll_output() {
            match output {
                SessionOutput::Send(action) => self.send_to_asterisk(action),
                SessionOutput::State { address, package, document, may_end_choice } => {
                    hub.states.insert((address.clone(), package), (document.clone(), may_end_choice));
                    for leader in self.group_leaders() {
                        let input = JobInput::PbxReported {
                            address: address.clone(),
                            package,
                            document: document.clone(),
                            may_end_choice,
                        };
                        inputs.push((leader, input));
                    }
                }
                SessionOutput::Listed { .. } => {
                    hub.has_listed = true;
                    for leader in self.group_leaders() {
                        inputs.push((leader, JobInput::PbxReportedAll(DOMAIN.into())));
                    }
                }
                _ => {}
            }
        }
        self.control.hub = Some(hub);
        for (leader, input) in inputs {
            self.send_to_leader(leader, input);
        }
    }

    /// An action of an earlier connection still has its effect, but no answer.
    fn send_to_asterisk(&mut self, action: String) {
        let connection = self.control.connection;
        self.after(self.control.delay, move |world| {
            world.trace(|| format!("the PBX gets {action:?}"));
            if world.control.connection == connection {
                world.control.asterisk.answer(&action);
            }
            world.control.asterisk.perform(&action);
            world.send_to_hub();
        });
    }

    fn send_to_leader(&mut self, leader: Place, input: JobInput) {
        let Some(hub) = &self.control.hub else { return };
        let stream = self.stream_of(leader);
        self.transmit_to_manager(Host::Manager(hub.place.node), leader.node, move |world| {
            if world.stream_of(leader) == stream {
                world.handle_input(leader, Input::Job(input));
            }
        });
    }

    /// Identifies the stream of a leader by its term and the hub's connection; `None` for a former leader.
    fn stream_of(&self, place: Place) -> Option<(u64, u64)> {
        let (_, term) = self.control.leaders.get(&place.group).filter(|(leader, _)| *leader == place)?;
        Some((*term, self.control.connection))
    }

    fn group_leaders(&self) -> Vec<Place> {
        self.control.leaders.values().map(|(place, _)| *place).collect()
    }
}

fn set_connector() -> JobInput {
    JobInput::SetConnector { name: CONNECTOR.into(), domains: Vec::new(), reads_teams: true }
}

fn settings() -> AmiSessionSettings {
    AmiSessionSettings {
        domain: DOMAIN.into(),
        account: ClientAccount { username: "vedette".into(), password: "secret".into() },
        contexts: Vec::new(),
        mailbox_context: "default".into(),
        dnd: NameTemplate::parse("Custom:DND{user}").expect("a valid template"),
        shares_dnd: true,
        queues: Some(QueueSettings { pauses: true }),
        asked: Vec::new(),
        lamps: None,
        calls: None,
        max_names: 100,
        max_message: 16_384,
    }
}
