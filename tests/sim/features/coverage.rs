//! Counts the situations that runs reached: a test run that never reaches a fault shows nothing about it.

use crate::world::Options;

macro_rules! seen {
    ($($name:ident => $text:literal,)*) => {
        /// A situation that the runs must cover.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Seen { $($name,)* }

        const NAMES: &[&str] = &[$($text,)*];
    };
}

seen! {
    Killed => "nodes killed",
    Paused => "nodes paused",
    LogCut => "nodes cut off",
    Lagging => "replicas made to lag",
    Upgraded => "upgrades from level 2 to the highest level",
    Election => "elections",
    LeaderDeposed => "leaders deposed",
    StaleLeaderAppends => "entries of a leader without a majority",
    EntriesOverwritten => "uncommitted entries overwritten",
    SnapshotJump => "snapshots sent instead of entries",
    CommandFailed => "commands failed",
    CommandLost => "commands with an unknown outcome",
    LostAndCommitted => "commands with an unknown outcome that were committed later",
    CommandLate => "commands refused after their deadline",
    BillingUnavailable => "questions that billing did not answer",
    AccountChanged => "accounts blocked, made to wait or allowed",
    NumberMoved => "numbers given to another user",
    InvalidationLost => "changes in billing that a node missed",
    Forwarded => "requests passed to the group of the main address",
    GroupMessage => "messages between groups",
    WriteAcknowledged => "writes acknowledged",
    WriteRefused => "writes certainly not stored",
    WriteUnknown => "writes with an unknown result",
    UnknownStored => "writes with an unknown result that were stored",
    WriteRetried => "writes of the API retried at another manager after an unknown result",
    RequestCopied => "SIP requests copied to another manager",
    StatusStored => "statuses stored",
    CodeDialled => "feature codes acknowledged",
    KeyPressed => "keys of phones acknowledged",
    RulesStored => "rules stored",
    LargeStored => "documents stored by several commands",
    ForwardStored => "forwards stored",
    ListStored => "lists stored",
    CalendarStored => "calendars stored",
    Removed => "removals stored",
    NoteInNotify => "notes in NOTIFYs of plain subscriptions",
    NoteInList => "notes in NOTIFYs of lists",
    NoteInFetch => "notes in NOTIFYs of fetches",
    NoteInView => "notes in views of pages",
    NoteInRefusal => "notes in refusals of calls and messages",
    MeetingShown => "titles of meetings shown",
    CalendarRead => "calendars read from a URL",
    Pending => "NOTIFYs that wait for approval",
    Rejected => "subscriptions rejected",
    LastStateShown => "permitted watches compared with the last state",
    LastStateHidden => "denied watches found empty at the end",
    InnerListShown => "entries of an inner list compared with the last state",
    MessageDelivered => "kept messages delivered",
    MessageRepeated => "kept messages delivered again with the same identity",
    MessageDeferred => "kept messages that an absent phone did not take",
    Reported => "reports to a connector",
    Erased => "people erased",
    // In runs with splits.
    Split => "groups split",
    PassedOn => "requests passed on to the new group of a split",
    // In runs with relays.
    Relayed => "messages between groups at different managers",
    StreamBroke => "streams between managers that ended",
    // From here on in runs beside a PBX.
    PbxRepeatedCSeq => "NOTIFYs with a repeated CSeq after a restart of the PBX",
    PbxForgot => "restarts of the PBX without its dialogs",
    PbxDatagramLost => "datagrams lost between the PBX and managers",
    PbxGaveUp => "NOTIFYs that the PBX gave up",
    PbxDialogRefused => "NOTIFYs of the PBX that a manager refused",
    PbxUnsubscribed => "dialogs at the PBX that a manager ended",
    LampPlain => "lamps of plain subscriptions compared with the PBX",
    LampInList => "lamps in lists compared with the PBX",
    LampOfNoAccount => "lamps of a name that is no account compared with the PBX",
}

#[derive(Clone, Debug, PartialEq)]
pub struct Coverage([u64; NAMES.len()]);

impl Default for Coverage {
    fn default() -> Coverage {
        Coverage([0; NAMES.len()])
    }
}

impl Coverage {
    pub fn count(&mut self, seen: Seen) {
        self.0[seen as usize] += 1;
    }

    pub fn add(&mut self, other: &Coverage) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, more)| *sum += more);
    }

    pub fn print(&self) {
        for (name, count) in NAMES.iter().zip(self.0).filter(|(_, count)| *count > 0) {
            println!("{count:>12}  {name}");
        }
    }

    /// Returns the situations that runs with these options must reach, and have not.
    pub fn missing(&self, options: Options) -> Vec<&'static str> {
        let [of_splits, of_relays, of_pbx] =
            [Seen::Split, Seen::Relayed, Seen::PbxRepeatedCSeq].map(|first| first as usize);
        let lines = match options {
            Options { splits_groups: true, has_pbx: true, .. } => of_splits..of_splits + 1,
            Options { splits_groups: true, .. } => of_splits..of_relays,
            Options { has_relays: true, .. } => of_relays..of_pbx,
            Options { has_pbx: true, .. } => of_pbx..NAMES.len(),
            _ => 0..of_splits,
        };
        lines.filter(|line| self.0[*line] == 0).map(|line| NAMES[line]).collect()
    }
}
