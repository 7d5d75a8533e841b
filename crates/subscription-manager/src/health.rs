//! What this manager reports about itself: memory, disk, clocks, backups, and work in the background.

pub(crate) mod backups;
pub(crate) mod clocks;
pub(crate) mod erasures;
pub(crate) mod memory;
pub(crate) mod observer;
pub(crate) mod shortage;
mod sites;
pub(crate) mod vitals;
pub(crate) mod work;

use proto::v1::{Health, Work};

/// The kinds of work in the background.
#[derive(Clone, Copy)]
pub enum WorkKind {
    Backup,
    Billing,
    Calendars,
    Catalogue,
    Certificate,
    Clock,
    Connector,
    Demo,
    Erasure,
    Issuer,
    Pbx,
    People,
    Rival,
    Site,
}

impl WorkKind {
    /// Returns the report about one piece of work of this kind.
    pub fn work(self, name: &str, health: Health) -> Work {
        Work { kind: self.name().to_owned(), name: name.to_owned(), health: Some(health), ..Work::default() }
    }

    /// Returns the name in `Admin.Status` and in metrics.
    fn name(self) -> &'static str {
        match self {
            WorkKind::Backup => "backup",
            WorkKind::Billing => "billing",
            WorkKind::Calendars => "calendars",
            WorkKind::Catalogue => "catalogue",
            WorkKind::Certificate => "certificate",
            WorkKind::Clock => "clock",
            WorkKind::Connector => "connector",
            WorkKind::Demo => "demo",
            WorkKind::Erasure => "erasure",
            WorkKind::Issuer => "issuer",
            WorkKind::Pbx => "pbx",
            WorkKind::People => "people",
            WorkKind::Rival => "rival",
            WorkKind::Site => "site",
        }
    }

    fn is_kind_of(self, work: &Work) -> bool {
        work.kind == self.name()
    }
}

/// Returns the health of work that fails at this moment.
pub fn failing(reason: String) -> Health {
    let mut health = Health::default();
    health.failed(runtime::unix_millis(), reason);
    health
}
