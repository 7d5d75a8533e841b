//! The state after the last action. It is inspected each second, until it is right or overdue.

use presence::status::Status;

use super::{Answer, Register, Rule, Value};
use crate::coverage::Seen;

use crate::names::{Address, Marker, USERS, User};
use crate::workloads::phones::{Dialog, Watch};
use crate::world::{ACTIONS, World};

/// The time in ms after the last action. A message that a phone did not take is sent again after 40 s, and then after 80 s.
const STATE_WITHIN: u64 = 5_000;
const MESSAGES_WITHIN: u64 = 125_000;

/// What an operator sees of a user.
struct State {
    markers: Vec<Marker>,
    status: Status,
}

/// The differences from the right final state, and the situations that were compared.
#[derive(Default)]
struct Findings {
    faults: Vec<(Rule, String)>,
    seen: Vec<Seen>,
}

impl World {
    pub fn inspect_features(&mut self) {
        let mut findings = Findings::default();
        if let Err(violation) = self.check_recovered() {
            let since = *self.invariants.unrecovered_since.get_or_insert(self.now);
            if self.now >= since + STATE_WITHIN {
                self.invariants.is_settled = true;
                self.report_check(Err(violation));
            }
            return self.after(100, World::inspect_features);
        }
        self.invariants.unrecovered_since = None;
        let states: Vec<_> = (0..USERS).map(|user| self.inspect_user(user, &mut findings)).collect();
        for (call_id, dialog) in &self.phones.dialogs {
            self.inspect_dialog(call_id, dialog, &states, &mut findings);
        }
        self.inspect_messages(&states, &mut findings);
        findings
            .faults
            .extend(self.has_leavers().then(|| (Rule::ErasedIsGone, "an erasure has not ended".into())));

        let elapsed = self.now - ACTIONS.end;
        findings.faults.retain(|(rule, _)| self.options.only.is_none_or(|only| only == *rule));
        if findings.faults.is_empty() && elapsed > 0 {
            self.invariants.is_settled = true;
            return findings.seen.into_iter().for_each(|seen| self.seen.count(seen));
        }
        for (rule, detail) in findings.faults {
            if elapsed >= if rule == Rule::MessageNotLost { MESSAGES_WITHIN } else { STATE_WITHIN } {
                self.violated(rule, detail);
            }
        }
        self.after(1_000, World::inspect_features);
    }

    /// Compares the replicas, the calendar's source and the connector with the last writes.
    fn inspect_user(&mut self, user: User, findings: &mut Findings) -> State {
        let key = Address::Main(user).key();
        let group = self.topology.group_of(&key);
        let read = |node: usize| {
            let replica = self.managers[node].replicas.get_mut(&group).expect("every replica has recovered");
            replica.agent.presentity(&key)
        };
        let states: Vec<_> = self.groups[group].log.members().map(read).collect();
        if states.iter().any(|state| state.document != states[0].document) {
            findings
                .faults
                .push((Rule::ReplicasAgree, format!("the replicas show different documents of {key}")));
        }
        let state = State { markers: Marker::all_in(&states[0].document), status: states[0].status };

        let last = |register| self.invariants.writes.last_value(register).map(|(marker, _)| marker);
        let written = [Register::Status(user), Register::Dialled(user), Register::Calendar(user)].map(last);
        let source = self.groups[group].committed.stored(&key).find(|stored| stored.name == "icalendar");
        let meeting = source.and_then(|source| Marker::all_in(source.document).pop());
        if meeting != written[2] || state.markers.iter().any(|marker| !written.contains(&Some(*marker))) {
            let detail = format!(
                "{key} shows {:?} and the meeting {meeting:?} after the writes {written:?}",
                state.markers
            );
            findings.faults.push((Rule::LastState, detail));
        }
        let report = self.invariants.effects.reports.get(&key);
        let reported =
            report.map_or((Status::Unreachable, None), |report| (report.status, report.note.as_ref()));
        if reported != (state.status, states[0].notes.first()) {
            findings.faults.push((
                Rule::LastState,
                format!("the connector has {reported:?} of {key}, not {:?}", states[0].notes),
            ));
        }
        state
    }

    fn inspect_dialog(&self, call_id: &str, dialog: &Dialog, states: &[State], findings: &mut Findings) {
        // The list may have been stored after the SUBSCRIBE.
        let is_of_no_user =
            dialog.target == Address::Team && dialog.shown().is_some_and(|shown| shown.version.is_none());
        if dialog.is_refused || is_of_no_user || !matches!(dialog.watch, Watch::Presence | Watch::Entries(_))
        {
            return;
        }
        let Some(shown) = dialog.shown() else {
            return findings.faults.push((Rule::LastState, format!("{call_id} has no 2xx or no NOTIFY")));
        };
        if shown.is_terminated {
            // A subscription also ends when its address passes to another user.
            let users = self.billing.users_of(dialog.target, 0);
            if users.iter().all(|user| *user == users[0]) && !self.was_refused(dialog.user, &users) {
                findings.faults.push((
                    Rule::LastState,
                    format!("{call_id} was ended, though its watcher was never refused"),
                ));
            }
            return;
        }
        let (entries, inner) = match &dialog.watch {
            Watch::Entries(entries) => (entries.clone(), Vec::new()),
            _ if shown.version.is_none() => (vec![dialog.target], Vec::new()),
            _ => match self.entries_of(Address::Team) {
                entries if entries.contains(&Address::Inner) => (entries, self.entries_of(Address::Inner)),
                entries => (entries, Vec::new()),
            },
        };
        let mut addresses: Vec<_> = entries.iter().chain(&inner).chain(shown.markers.keys()).collect();
        addresses.sort_unstable();
        addresses.dedup();
        for address in addresses {
            let is_listed = entries.contains(address) || inner.contains(address);
            let may_see = |user: User| is_listed && self.may_see(dialog.user, user, u64::MAX, u64::MAX);
            let markers = shown.markers.get(address).map_or(&[][..], Vec::as_slice);
            // A plain subscription from below level 3 may stay with a former user of the address.
            let is_plain = shown.version.is_none();
            let users = self.billing.users_of(*address, if is_plain { 0 } else { u64::MAX });
            let expected = |user: User| if may_see(user) { &states[user].markers[..] } else { &[] };
            let Some(&last) = users.last() else { continue };
            match users.iter().find(|user| expected(**user) == markers) {
                Some(user) if states[*user].markers.is_empty() => {}
                Some(user) if !may_see(*user) => findings.seen.push(Seen::LastStateHidden),
                Some(_) if entries.contains(address) => findings.seen.push(Seen::LastStateShown),
                Some(_) => findings.seen.push(Seen::InnerListShown),
                None => {
                    let rule = if users.iter().any(|user| may_see(*user)) || !is_listed {
                        Rule::LastState
                    } else {
                        Rule::RightsEnd
                    };
                    findings.faults.push((
                        rule,
                        format!("{call_id} shows {markers:?} of {address}, not {:?}", expected(last)),
                    ));
                }
            }
        }
    }

    fn entries_of(&self, list: Address) -> Vec<Address> {
        match self.invariants.writes.last_value(Register::List(list)) {
            Some((_, Value::List(entries))) => entries.clone(),
            _ => Vec::new(),
        }
    }

    fn inspect_messages(&self, states: &[State], findings: &mut Findings) {
        for (marker, write) in (0..USERS).flat_map(|user| self.invariants.writes.of(Register::Messages(user)))
        {
            let Value::Message(to) = write.value else { continue };
            let waits_for = |user: User| {
                let key = Address::Main(user).key();
                let committed = &self.groups[self.topology.group_of(&key)].committed;
                let mut stored = committed.stored(&key);
                // A block ends the registration.
                let has_lost_phones = self.was_refused(user, &[]) && !committed.has_phones(&key);
                let cannot_take = has_lost_phones
                    || !self.phones.is_registered[user]
                    || states[user].status == Status::DoNotDisturb;
                cannot_take && stored.any(|stored| Marker::all_in(stored.document).contains(&marker))
            };
            if write.answer == Some(Answer::Stored)
                && write.effects.is_empty()
                && !self.billing.users_of(to, 0).into_iter().any(waits_for)
            {
                findings.faults.push((Rule::MessageNotLost, format!("{marker} for {to} is not delivered")));
            }
        }
    }
}
