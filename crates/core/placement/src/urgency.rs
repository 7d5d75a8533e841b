//! Whether a command may wait for another command.

/// A hint of the node that proposes a command. The log uses it to save entries and syncs. A wrong hint delays a command by some
/// tens of milliseconds, and changes no order and no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The command may wait for the entry of another command.
    Deferred,
    /// The command goes into the next entry.
    Immediate,
}
