//! What this manager reports about itself: memory, disk, clocks, backups, and work in the background.

pub(crate) mod backups;
pub(crate) mod clocks;
pub(crate) mod memory;
pub(crate) mod shortage;
pub(crate) mod vitals;
pub(crate) mod work;
