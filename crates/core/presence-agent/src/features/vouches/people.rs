//! Enters the users of this group into the catalogue at their first registration, and hides them by the rules of [`PhoneEvidence`].
//!
//! The result of a change is not read: the user is compared with the catalogue again, until nothing differs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use catalogue::{PeopleRoom, PhoneEvidence};
use placement::{PresentityKey, Slot};
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1::catalogue_change::Kind::SetPerson;
use proto::v1::command::Kind;
use proto::v1::{self, AuditEntry, Person};
use sip::Instant;

use crate::api::{ApiRequest, ChangeCatalogue, Write};
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::exchange::{CallNumber, RoutedCall};
use crate::features::new_idempotency_key;
use crate::shard::Bound;
use crate::values::Now;

/// Has at most one entry for each user of the group.
#[derive(Default)]
pub(super) struct VouchedPeople {
    /// The users who have just registered. Their phones wait, so they precede `due`.
    registered: BTreeSet<PresentityKey>,
    due: BTreeSet<PresentityKey>,
    /// The users whose change is on its way, with the time at which they are compared again.
    changing: BTreeMap<PresentityKey, Instant>,
    call: Option<CallNumber>,
    next_walk: Instant,
    /// The next slot of the walk over the bindings.
    walk: Option<Slot>,
    /// By domain.
    listed: BTreeMap<String, ListedUsers>,
}

/// The extensions that a control link lists.
struct ListedUsers {
    users: Arc<BTreeSet<PresentityKey>>,
    complete_at: Instant,
    received_at: Timestamp,
}

const WALK_EVERY: Duration = Duration::from_secs(3_600);
const COMPARE_AGAIN: Duration = Duration::from_secs(1);
/// A PBX that reloads its settings removes its extensions and adds them again, so a list must be this old to hide a person.
const RELOAD: Duration = Duration::from_secs(5);
const SLOTS_PER_TICK: usize = 16;
const USERS_PER_TICK: usize = 512;
/// The bytes of the people in one command. With their audit entries they stay below its 60 KiB.
const MAX_BATCH_BYTES: usize = 8 * 1024;

impl VouchedPeople {
    pub fn check(&mut self, user: &PresentityKey) {
        self.registered.insert(user.clone());
    }

    pub fn set_listed(&mut self, domain: String, users: Arc<BTreeSet<PresentityKey>>, now: Now) {
        if self.listed.get(&domain).is_some_and(|known| known.users == users) {
            return;
        }
        self.due.extend(users.iter().cloned());
        let complete_at = now.monotonic + RELOAD;
        self.listed.insert(domain, ListedUsers { users, complete_at, received_at: now.log });
        self.next_walk = self.next_walk.min(complete_at);
    }

    pub fn handle_answer(&mut self, number: CallNumber) -> bool {
        self.call.take_if(|call| *call == number).is_some()
    }

    pub fn tick(&mut self, cx: &mut Context<'_>, is_list: impl Fn(&str) -> bool) {
        let now = cx.now.monotonic;
        self.continue_walk(cx);
        self.due.extend(self.changing.extract_if(.., |_, at| *at <= now).map(|(user, _)| user));
        if self.call.is_some() {
            return;
        }
        let mut people = Vec::new();
        let mut bytes = 0;
        let env = cx.env;
        let mut room = PeopleRoom::new(&env.tenancy);
        for _ in 0..USERS_PER_TICK {
            let Some(user) = self.registered.pop_first().or_else(|| self.due.pop_first()) else { break };
            if !cx.env.holds(&user)
                || self.changing.contains_key(&user)
                || env.tenancy.is_suspended(user.domain())
            {
                continue;
            }
            let Some(person) = self.plan(cx, &user, &is_list) else { continue };
            let is_full =
                person.revision == 0 && env.tenancy.catalogue.len() + people.len() >= cx.config.max_people;
            if is_full || room.take(&person).is_err() {
                cx.outbox.note_full(if is_full { Bound::People } else { Bound::PeopleOfTenant });
                continue;
            }
            self.changing.insert(user, now + COMPARE_AGAIN);
            // With an alias and the main address in one command, the second change would have an outdated revision.
            if people.iter().all(|other: &Person| other.address != person.address) {
                bytes += person.encoded_len();
                people.push(person);
            }
            if bytes >= MAX_BATCH_BYTES {
                break;
            }
        }
        if !people.is_empty() {
            self.store(cx, people);
        }
    }

    /// Finds the people without a binding, and the registrations that an earlier leader has not entered.
    fn continue_walk(&mut self, cx: &Context<'_>) {
        let now = cx.now.monotonic;
        if self.next_walk <= now {
            let incomplete = self.listed.values().map(|listed| listed.complete_at).filter(|at| now < *at);
            self.next_walk = incomplete.max().unwrap_or(now + WALK_EVERY);
            self.due
                .extend(cx.env.tenancy.catalogue.vouched_people().filter(|user| cx.env.holds(user)).cloned());
            if self.walk.is_none() && cx.shard.binding_count() > 0 {
                self.walk = Slot::new(0);
            }
        }
        for _ in 0..SLOTS_PER_TICK {
            let Some(slot) = self.walk else { return };
            for (user, state) in cx.shard.presentities_in(slot) {
                if state.bindings.iter().any(|binding| binding.vouch().is_some()) {
                    self.due.insert(user.clone());
                }
            }
            self.walk = slot.next();
        }
    }

    /// Returns the record of a user if the catalogue has another.
    fn plan(
        &self,
        cx: &mut Context<'_>,
        user: &PresentityKey,
        is_list: &impl Fn(&str) -> bool,
    ) -> Option<Person> {
        let catalogue = &cx.env.tenancy.catalogue;
        let evidence = self.evidence(cx, user);
        if let Some(person) = catalogue.person(user.as_str()) {
            // Only while a person is hidden are bindings stored under an alias.
            if person.address != user.as_str() && !person.is_missing {
                return None;
            }
            return evidence.changed(&person, cx.config.has_accounts);
        }
        let has_supplier = !cx.config.has_accounts && catalogue.has_supplied_people();
        if evidence.vouched_at.is_none()
            || has_supplier
            || !cx.env.serves(user.domain())
            || is_list(user.as_str())
        {
            return None;
        }
        let id = placement::hash(&new_idempotency_key(cx)).max(1);
        Some(evidence.new_person(user.as_str(), id))
    }

    fn evidence(&self, cx: &Context<'_>, user: &PresentityKey) -> PhoneEvidence {
        let reports = cx.shard.vouched_bindings(user).filter_map(|binding| binding.report.as_ref());
        let vouched_at = reports.map(|report| report.at.0).max();
        let is_listed = match self.listed.get(user.domain()) {
            Some(listed) if listed.users.contains(user) => Some(true),
            // The PBX has accepted the user since, so the list is incomplete or outdated.
            Some(listed) if vouched_at > Some(listed.received_at.0) => None,
            Some(listed) if listed.complete_at <= cx.now.monotonic => Some(false),
            _ => None,
        };
        PhoneEvidence {
            now: cx.now.log.max(cx.shard.stamp()).0,
            has_binding: cx.shard.presentity(user).is_some_and(|state| !state.bindings.is_empty()),
            vouched_at,
            is_listed,
        }
    }

    fn store(&mut self, cx: &mut Context<'_>, people: Vec<Person>) {
        let audit = people.iter().filter_map(|person| audit_entry(cx, person)).collect();
        let mut changes: Vec<_> =
            people.into_iter().map(|person| catalogue::change(SetPerson(person))).collect();
        let home = cx.env.slots.group_of(Slot::of(&catalogue::catalogue_key()));
        if home != cx.config.group {
            let request =
                ApiRequest::ChangeCatalogue(ChangeCatalogue { changes, audit, write: Write::internal() });
            self.call = Some(cx.outbox.call(home, RoutedCall::Api(Box::new(request))));
            return;
        }
        cx.env.tenancy.guard_limits(&mut changes);
        let command = v1::ChangeCatalogue {
            changes,
            repeat_key: new_idempotency_key(cx),
            deadline: cx.now.write_deadline().0,
            audit: v1::AuditEntries { entries: audit }.encode_to_vec().into(),
        };
        cx.outbox.propose(Waiting::Nothing, Kind::ChangeCatalogue(command));
    }
}

/// Returns an entry if the person is added, hidden or shown again.
fn audit_entry(cx: &Context<'_>, person: &Person) -> Option<AuditEntry> {
    let fields = match cx.env.tenancy.catalogue.person(&person.address) {
        None => Vec::new(),
        Some(before) if before.is_missing != person.is_missing => vec!["registration"],
        Some(_) => return None,
    };
    let actor = AuditEntry { who: "PBX".to_owned(), door: "phone".to_owned(), ..AuditEntry::default() };
    Some(catalogue::audit_entry(&actor, &(person.clone(), fields)))
}
