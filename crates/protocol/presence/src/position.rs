//! Positions in the replicated log.

use std::fmt;

/// The index of a log entry and of a command in it, as one number that increases along the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(pub u64);

impl Position {
    /// An entry holds fewer commands than this.
    const COMMANDS: u64 = 1 << 10;

    pub fn new(entry: u64, offset: usize) -> Position {
        debug_assert!((offset as u64) < Self::COMMANDS);
        Position(entry * Self::COMMANDS + offset as u64)
    }

    /// Reads the form `entry.offset`, in which other programs get positions.
    pub fn parse(text: &str) -> Option<Position> {
        let (entry, offset) = text.split_once('.')?;
        let (entry, offset) = (entry.parse::<u64>().ok()?, offset.parse::<u64>().ok()?);
        // JavaScript has exact numbers up to here.
        (entry < 1 << 53 && offset < Self::COMMANDS).then(|| Position(entry * Self::COMMANDS + offset))
    }

    /// Returns the highest position in `entry`.
    pub fn last_of(entry: u64) -> Position {
        Position(entry * Self::COMMANDS + Self::COMMANDS - 1)
    }

    pub fn entry(self) -> u64 {
        self.0 / Self::COMMANDS
    }

    pub fn offset(self) -> u64 {
        self.0 % Self::COMMANDS
    }
}

/// `entry.offset`
impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.entry(), self.offset())
    }
}
