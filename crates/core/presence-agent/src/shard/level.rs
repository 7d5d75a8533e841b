//! The level of the rules that all replicas of a group follow, so that builds of two releases hold the same state.
//!
//! A command that older builds do not know, or apply differently, is proposed only once the group has reached its
//! level. A manager's Boot raises the level after all members have announced support for it. It never falls.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u32);

impl Level {
    /// The rules of the first release.
    pub const FIRST: Level = Level(1);
    /// Repeats of a request are recognised by Contact, Event, Expires and the phone's branch too. A new publication
    /// of a client replaces its previous one. A REGISTER must raise the CSeq of its Call-ID. Decisions of a leader
    /// carry its term.
    pub const SECOND: Level = Level(2);
    /// The highest level that this build supports.
    pub const HIGHEST: Level = Level::SECOND;

    /// 0 is the first level: the first release writes none.
    pub fn new(recorded: u32) -> Level {
        Level(recorded.max(Level::FIRST.0))
    }

    /// Returns the value for commands and snapshots: 0 for the first level, so that replicas of the first release
    /// write the same bytes.
    pub fn recorded(self) -> u32 {
        if self == Level::FIRST { 0 } else { self.0 }
    }
}

impl Default for Level {
    fn default() -> Level {
        Level::FIRST
    }
}
