//! The lamps beside a PBX. After the last action a run passes through stages; each ends when its state is right, or is overdue.

use std::collections::{BTreeMap, BTreeSet};

use placement::PresentityKey;
use sip::Message;

use super::Rule;
use crate::coverage::Seen;
use crate::names::{Address, USERS, summary};
use crate::service::replica::Place;
use crate::workloads::lamps::pbx::change_in;
use crate::workloads::phones::{Lamp, Watch};
use crate::world::{ACTIONS, World};

pub(super) struct Lamps {
    stage: Stage,
    /// When the stage began, in ms.
    since: u64,
    /// The latest change of the PBX that was stored in each source of each user.
    stored: BTreeMap<(PresentityKey, String), u64>,
    /// The branches that managers have sent, by which a retransmission is told from a new request.
    sent: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stage {
    /// The faults have ended.
    Recovered,
    /// Every hint has changed, so every dialog at the PBX gets a NOTIFY.
    Busy,
    /// No datagram passes until this time.
    Cut(u64),
    Healed,
    /// Every hint has changed again.
    Idle,
    Unwatched,
}

/// The time in ms within which the lamps of a lost PBX are dark.
const DARK_WITHIN: u64 = 60_000;

impl Default for Lamps {
    fn default() -> Lamps {
        Lamps { stage: Stage::Recovered, since: ACTIONS.end, stored: BTreeMap::new(), sent: BTreeSet::new() }
    }
}

impl Stage {
    /// Returns the ms that the stage may take.
    fn limit(self) -> u64 {
        match self {
            // A test of the PBX is due within 10 s, and a NOTIFY is awaited for 16 s.
            Stage::Recovered | Stage::Healed => 20_000,
            Stage::Busy | Stage::Idle => 2_000,
            Stage::Cut(_) => DARK_WITHIN,
            // A subscription outlasts its last watcher by 30 s.
            Stage::Unwatched => 35_000,
        }
    }
}

impl World {
    pub fn inspect_lamps(&mut self) {
        self.after(1_000, World::inspect_lamps);
        let Lamps { stage, since, .. } = self.invariants.lamps;
        let mut seen = Vec::new();
        let fault = match stage {
            Stage::Cut(until) if self.now < until => return,
            Stage::Cut(until) if until < since + DARK_WITHIN => None,
            Stage::Cut(_) => {
                self.wrong_lamp(|_| Lamp::Idle, &mut Vec::new()).map(|detail| (Rule::LostIsDark, detail))
            }
            Stage::Unwatched => self.leftover().map(|detail| (Rule::NothingUnwatched, detail)),
            _ => {
                let lamp = self.wrong_lamp(|address| self.lamp_at_pbx(address), &mut seen);
                let surplus = || self.second_dialog().filter(|_| matches!(stage, Stage::Busy | Stage::Idle));
                lamp.map(|detail| (Rule::LampIsTrue, detail))
                    .or_else(|| Some((Rule::OneDialogEach, surplus()?)))
            }
        };
        match fault {
            Some(_) if self.now < since + stage.limit() => {}
            Some((rule, detail)) => {
                self.violated(rule, format!("{stage:?}: {detail}"));
                self.begin_next(stage);
            }
            // A lamp may be true by chance while its subscription is still being replaced.
            None if matches!(stage, Stage::Recovered | Stage::Healed) && self.now < since + stage.limit() => {
            }
            None => {
                seen.into_iter().for_each(|seen| self.seen.count(seen));
                self.begin_next(stage);
            }
        }
    }

    pub fn check_sent_to_pbx(&mut self, place: Place, message: &Message, has_lease: bool) {
        let branch = message.branch().unwrap_or_default();
        let is_new = message.is_request() && self.invariants.lamps.sent.insert(branch.to_owned());
        if is_new && !has_lease {
            self.violated(Rule::RequestsWithLease, format!("{place:?} sends the PBX {}", summary(message)));
        }
    }

    /// Checks that a committed command has not replaced a state of the PBX by an earlier state.
    pub fn observe_pbx_sources(&mut self, group: usize) {
        let mut changes = Vec::new();
        for key in names().map(Address::key) {
            let sources = self.groups[group].committed.stored(&key).filter(|stored| is_of_pbx(stored.name));
            changes.extend(sources.filter_map(|source| {
                Some(((key.clone(), source.name.to_owned()), change_in(source.document)?))
            }));
        }
        for (source, change) in changes {
            if let Some(before) =
                self.invariants.lamps.stored.insert(source.clone(), change).filter(|before| *before > change)
            {
                self.violated(Rule::InOrder, format!("{source:?} has change {change} after {before}"));
            }
        }
    }

    fn begin_next(&mut self, stage: Stage) {
        let next = match stage {
            Stage::Recovered => Stage::Busy,
            // The PBX gives up a NOTIFY after 32 s; a manager gives up the PBX up to 10 s later.
            Stage::Busy => match self.pick(&[0, 0, 34_000, DARK_WITHIN]) {
                0 => Stage::Idle,
                lasts => Stage::Cut(self.now + lasts),
            },
            Stage::Cut(_) => Stage::Healed,
            Stage::Healed => Stage::Idle,
            Stage::Idle => Stage::Unwatched,
            Stage::Unwatched => return self.invariants.is_settled = true,
        };
        self.trace(|| format!("{next:?}"));
        self.invariants.lamps.stage = next;
        self.invariants.lamps.since = self.now;
        self.pbx.is_cut = matches!(next, Stage::Cut(_));
        let hints: Vec<_> = self.pbx.hints.keys().copied().collect();
        match next {
            Stage::Busy => hints.into_iter().for_each(|hint| self.set_hint(hint, Lamp::Talking)),
            Stage::Idle => hints.into_iter().for_each(|hint| self.set_hint(hint, Lamp::Idle)),
            Stage::Cut(_) => {
                let hint = self.pick(&hints);
                self.set_hint(hint, Lamp::Ringing);
            }
            Stage::Unwatched => self
                .phones
                .dialogs
                .keys()
                .cloned()
                .collect::<Vec<_>>()
                .iter()
                .for_each(|call_id| self.unsubscribe(call_id)),
            Stage::Recovered | Stage::Healed => {}
        }
    }

    /// Returns what the lamp of an address must show: the foremost state among all hints of its user.
    fn lamp_at_pbx(&self, address: Address) -> Lamp {
        let user_of = |address| self.billing.users_of(address, u64::MAX).pop();
        let of_user = self.pbx.hints.iter().filter(|(hint, _)| user_of(**hint) == user_of(address));
        of_user.map(|(_, (lamp, _))| *lamp).max().unwrap_or_default()
    }

    /// Describes a lamp that does not show what is expected of its address.
    fn wrong_lamp(&self, expected: impl Fn(Address) -> Lamp, seen: &mut Vec<Seen>) -> Option<String> {
        for (call_id, dialog) in
            self.phones.dialogs.iter().filter(|(_, dialog)| !dialog.is_refused && !dialog.is_ending)
        {
            let Some(shown) = dialog.shown() else {
                return Some(format!("{call_id} has no 2xx or no NOTIFY"));
            };
            let (addresses, door) = match &dialog.watch {
                Watch::Lamps(entries) => (entries.clone(), Seen::LampInList),
                // The subscription ends when the address passes to another user, or from below level 3 stays with the former user.
                _ if dialog.target == Address::Hotline
                    && self.billing.users_of(Address::Hotline, 0).len() > 1 =>
                {
                    continue;
                }
                _ => (vec![dialog.target], Seen::LampPlain),
            };
            for address in addresses {
                let lamp = shown.lamps.get(&address).filter(|_| !shown.is_terminated);
                let expected = expected(address);
                if lamp != Some(&expected) {
                    return Some(format!("{call_id} shows {lamp:?} for {address}, not {expected:?}"));
                }
                seen.push(door);
                seen.extend((address == Address::Parking).then_some(Seen::LampOfNoAccount));
            }
        }
        None
    }

    fn second_dialog(&self) -> Option<String> {
        let mut subscribed = BTreeSet::new();
        let second =
            self.pbx.dialogs.values().find(|dialog| !subscribed.insert((dialog.hint, &dialog.event)))?;
        Some(format!("the PBX has several dialogs for {} of {}", second.event, second.hint))
    }

    fn leftover(&self) -> Option<String> {
        let source = names().map(Address::key).find_map(|key| {
            let source = self.groups[self.topology.group_of(&key)]
                .committed
                .stored(&key)
                .find(|stored| is_of_pbx(stored.name))?;
            Some(format!("{key} has the source {}", source.name))
        });
        source.or_else(|| {
            self.pbx.dialogs.values().next().map(|dialog| format!("the PBX has a dialog for {}", dialog.hint))
        })
    }
}

/// Returns the addresses that phones may watch.
fn names() -> impl Iterator<Item = Address> {
    (0..USERS)
        .flat_map(|user| [Address::Main(user), Address::Number(user)])
        .chain([Address::Hotline, Address::Parking])
}

fn is_of_pbx(source: &str) -> bool {
    source.starts_with("vedette-pbx:")
}
