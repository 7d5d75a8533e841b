//! People who leave during the faults. Each has a calendar and a place in a list, in groups that depend on the addresses.
//!
//! They are not among the users, so the other invariants need not know of erasures.

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence_agent::api::{ApiRequest, ApiTicket, ChangeCatalogue, SetDocument, Write};
use presence_agent::driver::Input;
use proto::v1::Person;
use proto::v1::catalogue_change::Kind;

use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::names::DOMAIN;
use crate::service::replica::Place;
use crate::world::{ACTIONS, FAULTS, World};

const LEAVERS: usize = 3;

/// Whether the committed catalogue marks each of them.
#[derive(Default)]
pub struct Leavers([bool; LEAVERS]);

pub enum LeaverEvent {
    Store(usize),
    Erase(usize),
}

impl World {
    pub fn plan_leavers(&mut self) {
        for leaver in 0..LEAVERS {
            let erased_at = self.rng.between(FAULTS.start + 1_000, FAULTS.end);
            self.after(ACTIONS.start, move |world| world.at_leaver(LeaverEvent::Store(leaver)));
            self.after(erased_at, move |world| world.at_leaver(LeaverEvent::Erase(leaver)));
        }
    }

    pub fn at_leaver(&mut self, event: LeaverEvent) {
        match event {
            LeaverEvent::Store(leaver) => {
                let list = format!("{} stays@{DOMAIN}", address(leaver));
                for (key, kind, document) in [
                    (address(leaver), DocumentKind::Calendar, "{}".to_owned()),
                    (list_of(leaver), DocumentKind::List, list),
                ] {
                    let document = document.into();
                    let replaces = Position::default();
                    let write = Write::internal();
                    self.ask_any(
                        &key.clone(),
                        ApiRequest::SetDocument(SetDocument { key, kind, document, replaces, write }),
                    );
                }
            }
            LeaverEvent::Erase(leaver) => {
                let person =
                    Person { id: 1, address: address(leaver).to_string(), erasure: 1, ..Person::default() };
                let change = ChangeCatalogue {
                    changes: vec![catalogue::change(Kind::SetPerson(person))],
                    audit: Vec::new(),
                    write: Write::internal(),
                };
                self.ask_any(&catalogue::catalogue_key(), ApiRequest::ChangeCatalogue(change));
            }
        }
    }

    /// Checks the erasures that the last command has ended.
    pub fn observe_leavers(&mut self) {
        let home = self.topology.group_of(&catalogue::catalogue_key());
        for leaver in 0..LEAVERS {
            let key = address(leaver);
            let list = list_of(leaver);
            let is_leaving = self.groups[home].committed.shard().catalogue().is_leaving(key.as_str());
            if !std::mem::replace(&mut self.leavers.0[leaver], is_leaving) || is_leaving {
                continue;
            }
            self.seen.count(Seen::Erased);
            let stored = |key| self.groups[self.topology.group_of(key)].committed.stored(key);
            let has_state = stored(&key).any(|stored| stored.name != DocumentKind::HistoryDeleted.name());
            let is_wrong = |text: &str| text.contains(key.as_str()) || !text.contains("stays@");
            if has_state || stored(&list).any(|list| is_wrong(&String::from_utf8_lossy(list.document))) {
                self.violated(Rule::ErasedIsGone, format!("{key} is free, but has state or is in {list}"));
            }
        }
    }

    pub fn has_leavers(&self) -> bool {
        self.leavers.0.contains(&true)
    }

    /// Nobody waits for the reply.
    pub fn ask_any(&mut self, key: &PresentityKey, request: ApiRequest) {
        let place = Place { node: self.any_member(), group: self.topology.group_of(key) };
        self.send(place, 1, Input::Api(ApiTicket(u64::MAX), request));
    }
}

fn address(leaver: usize) -> PresentityKey {
    PresentityKey::restored(&format!("leaver-{leaver}@{DOMAIN}"))
}

fn list_of(leaver: usize) -> PresentityKey {
    PresentityKey::restored(&format!("project-{leaver}@{DOMAIN}"))
}
