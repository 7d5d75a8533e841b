//! The twelve settings whose default depends on the release that founded the cluster.
//!
//! A cluster keeps the defaults of its founding, because an upgrade must not change what its users see and may do. The stored flags are
//! private to this file, so that no other behaviour can depend on that age. Add no switch: a new setting has one default for all clusters.

use proto::v1;

use crate::level::Level;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundingSwitch {
    ConfirmUnlistedWatchers,
    SeparateTenants,
    Audit,
    PeopleFromAccounts,
    QuotasAcrossGroups,
    DirectCalls,
    AuditCalls,
    HideNotesOnScreens,
    ShowEndsAndForwards,
    EndDeadFlows,
    LockOperatorEntries,
    LimitWrongPasswords,
}

/// What a group has stored about its founding.
#[derive(Clone, Copy, Debug, Default)]
pub struct FoundingDefaults {
    /// The group was founded at level 3 or later. Level 3 has stored only this flag.
    is_strict: bool,
    /// Recorded from level 4 on.
    level: Level,
}

impl FoundingSwitch {
    /// Each switch with the key of its setting.
    pub const ALL: [(FoundingSwitch, &str); 12] = [
        (Self::ConfirmUnlistedWatchers, "manager.confirm_unlisted_watchers"),
        (Self::SeparateTenants, "manager.separate_tenants"),
        (Self::Audit, "manager.audit"),
        (Self::PeopleFromAccounts, "manager.people_from_accounts"),
        (Self::QuotasAcrossGroups, "manager.quotas_across_groups"),
        (Self::DirectCalls, "dispatcher.direct_calls"),
        (Self::AuditCalls, "manager.audit_calls"),
        (Self::HideNotesOnScreens, "manager.hide_notes_on_screens"),
        (Self::ShowEndsAndForwards, "manager.show_ends_and_forwards"),
        (Self::EndDeadFlows, "manager.end_dead_flows"),
        (Self::LockOperatorEntries, "manager.lock_operator_entries"),
        (Self::LimitWrongPasswords, "dispatcher.limit_wrong_passwords"),
    ];
}

impl FoundingDefaults {
    /// Returns the value of a switch that no setting decides.
    pub fn is_on(self, switch: FoundingSwitch) -> bool {
        use FoundingSwitch::*;
        match switch {
            ConfirmUnlistedWatchers
            | SeparateTenants
            | Audit
            | PeopleFromAccounts
            | QuotasAcrossGroups
            | DirectCalls => self.is_strict,
            AuditCalls | HideNotesOnScreens | ShowEndsAndForwards | EndDeadFlows | LockOperatorEntries
            | LimitWrongPasswords => self.level >= Level::FOURTH,
        }
    }

    /// Returns the version of the founding release, for the operator. The releases of levels 1 and 2 both have the version 0.1.0.
    pub fn release(self) -> String {
        let minor = self.level.number().max(if self.is_strict { 3 } else { 1 });
        format!("0.{minor}.0")
    }

    /// Records that the group is founded at this level.
    pub(crate) fn record(&mut self, level: Level) {
        self.is_strict |= level >= Level::THIRD;
        if level >= Level::FOURTH {
            self.level = level;
        }
    }

    pub(crate) fn restored(header: &v1::ShardHeader) -> FoundingDefaults {
        FoundingDefaults { is_strict: header.is_strict, level: Level::new(header.founded_level) }
    }

    /// Returns a header that has only the flags.
    pub(crate) fn header(self) -> v1::ShardHeader {
        v1::ShardHeader {
            is_strict: self.is_strict,
            founded_level: self.level.recorded(),
            ..Default::default()
        }
    }
}
