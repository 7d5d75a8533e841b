//! Writes the statuses of users to the lamps of the switch.
//!
//! FreeSWITCH passes a lamp on to the phones that watch it, and stores nothing. So a lit lamp is written again whenever the switch has
//! sent its own state to a phone, and the lamps that another manager may have left lit are made dark once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use address::PresentityKey;
use presence::status::Status;
use sip::Instant;

use super::commands;
use super::switch::Switch;
use crate::wishes::Wishes;

#[derive(Debug, Default)]
pub(super) struct SwitchLamps {
    pub wishes: Wishes<PresentityKey>,
    written: BTreeMap<PresentityKey, Written>,
    /// Lamps that should be dark and probably are. These are many, so they are written slowly.
    unswept: BTreeSet<PresentityKey>,
    sweep_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Written {
    Lit,
    Dark,
    /// The lamp must be written again.
    Outdated,
}

const SWEEP_EVERY: Duration = Duration::from_millis(50);

impl SwitchLamps {
    /// Makes all lamps due. The last commands of an earlier connection may be lost.
    pub fn begin_again(&mut self) {
        self.written.retain(|_, written| std::mem::replace(written, Written::Outdated) != Written::Dark);
        self.wishes.check_all();
    }

    /// Makes a lamp due after the switch has sent its own state of that user.
    pub fn repeat(&mut self, address: PresentityKey) {
        if let Some(written @ Written::Lit) = self.written.get_mut(&address) {
            *written = Written::Outdated;
        }
        self.wishes.check(address);
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        (!self.unswept.is_empty()).then_some(self.sweep_at)
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        if self.sweep_at <= now
            && let Some(address) = self.unswept.pop_first()
        {
            self.sweep_at = now + SWEEP_EVERY;
            self.written.entry(address.clone()).or_insert(Written::Outdated);
            self.wishes.check(address);
        }
    }

    /// Takes the next lamp that is due, and returns its command if the lamp needs one.
    pub fn take_command(&mut self, switch: &mut Switch, statuses: &[Status]) -> Option<String> {
        let address = self.wishes.take_due()?;
        // The lamp of a real call or of the switch's own do not disturb is not replaced. Its end makes the lamp due again.
        let account = switch.account(&address).filter(|_| !switch.is_lit_by_switch(&address))?;
        let is_lit = statuses.contains(&self.wishes.get(&address)?.status);
        if !is_lit && !self.written.contains_key(&address) {
            self.unswept.insert(address);
            return None;
        }
        let wanted = if is_lit { Written::Lit } else { Written::Dark };
        if self.written.insert(address, wanted) == Some(wanted) {
            return None;
        }
        if let Some(name) = switch.change(&account) {
            name.is_lit = is_lit;
        }
        Some(commands::lamp(&account, is_lit))
    }
}
