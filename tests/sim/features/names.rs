//! The users, addresses and markers of a run.

use std::fmt;

use placement::PresentityKey;

pub const DOMAIN: &str = "lab.test";
pub const SECRET: &str = "the secret of the simulation";
/// The internal address of the dispatcher.
pub const DISPATCHER: &str = "10.0.1.1:7060";
pub const NODES: usize = 3;
pub const USERS: usize = NAMES.len();
/// The Unix time in ms at which every run begins: 2023-11-14T22:13:20Z.
pub const STARTED_AT: u64 = 1_700_000_000_000;

const NAMES: [&str; 4] = ["alice", "bob", "carol", "dave"];

/// An index into the users.
pub type User = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Address {
    Main(User),
    /// The number that a user keeps.
    Number(User),
    /// The number that billing gives to one user after another.
    Hotline,
    /// A name at the PBX that is no account.
    Parking,
    /// A stored list.
    Team,
    /// A stored list that the other list may contain.
    Inner,
}

/// Identifies a write or a message. Its text is part of the note, document or body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Marker(pub usize);

impl Address {
    /// Reads `user@domain` or a SIP URI.
    pub fn parse(text: &str) -> Option<Address> {
        let (name, _) = text.trim_start_matches("sip:").split_once('@')?;
        let of_users = (0..USERS).flat_map(|user| [Address::Main(user), Address::Number(user)]);
        of_users
            .chain([Address::Hotline, Address::Parking, Address::Team, Address::Inner])
            .find(|address| address.name() == name)
    }

    pub fn key(self) -> PresentityKey {
        PresentityKey::restored(&format!("{}@{DOMAIN}", self.name()))
    }

    pub fn name(self) -> &'static str {
        match self {
            Address::Main(user) => NAMES[user],
            Address::Number(user) => ["101", "102", "103", "104"][user],
            Address::Hotline => "100",
            Address::Parking => "701",
            Address::Team => "team",
            Address::Inner => "inner",
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sip:{}@{DOMAIN}", self.name())
    }
}

impl Marker {
    /// Returns the markers in a text, in ascending order and each once.
    pub fn all_in(text: &[u8]) -> Vec<Marker> {
        let number = |rest: &str| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok().map(Marker);
        let mut markers: Vec<_> =
            String::from_utf8_lossy(text).split("marker").skip(1).filter_map(number).collect();
        markers.sort_unstable();
        markers.dedup();
        markers
    }
}

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "marker{}x", self.0)
    }
}
