//! The document of a user's settings. `typed` brings the values that people write into the forms that are read here.
//!
//! ```json
//! {
//!   "time_zone": "Europe/Vienna",
//!   "do_not_disturb": { "hours": "22:00-06:00", "ring_through": ["100", "_2XX"] },
//!   "ring_through": "sip:boss@example.com",
//!   "forward": {
//!     "away": { "always": [{ "to": "200", "hours": "Mon-Fri 8:00-18:00", "except": "2026-12-24" }, "+43 1 23456"] },
//!     "default": { "busy": "201", "no_answer": { "to": "sip:voicemail@example.com", "after": 25 } }
//!   }
//! }
//! ```
//!
//! A list with one element may be written as the element, and a forward without conditions as its target. What is not set is off.
//! A number or a pattern in `ring_through` means callers of any domain, because gateways write their own.

use std::collections::BTreeMap;
use std::fmt;

use jiff::civil::DateTime;
use notation::Hours;
use presence::status::Status;
use reasons::Reason;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json::{self, Object, Text, quoted};
use crate::party::Callers;
use crate::target::ForwardTarget;
use crate::zone::Zone;

json::written_as_text!(ForwardTarget, Zone);

/// The key of the forwards for statuses without their own.
const DEFAULT: &str = "default";
/// Seconds until a call counts as unanswered, and those that can be set.
const DELAY: u32 = 20;
const DELAYS: std::ops::RangeInclusive<u32> = 1..=600;

/// The call rules of a user in their full form, which every answer has. A request may also use the short forms of docs/calls.md.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Document {
    /// Of the hours, such as `Europe/Vienna`.
    #[schema(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<Zone>,
    #[serde(deserialize_with = "json::object", skip_serializing_if = "json::is_default")]
    pub do_not_disturb: DoNotDisturb,
    /// Callers whose calls are never forwarded.
    #[serde(with = "json::lines", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>, default = json!([]))]
    pub ring_through: Vec<Callers>,
    /// By the name of a status; `default` is for the other statuses.
    #[schema(value_type = BTreeMap<String, Forwarding>)]
    #[serde(deserialize_with = "json::object", skip_serializing_if = "json::is_default")]
    pub forward: Forwards,
    /// The forward for a busy phone applies at once while the user is in a call, so that a second call does not ring.
    #[serde(skip_serializing_if = "json::is_default")]
    pub busy_in_call: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct DoNotDisturb {
    /// Whether calls follow `forward.donotdisturb.always`, for example to voicemail, instead of being refused. A write that has such a
    /// forward and lacks this field sets it to true.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub redirects: Option<bool>,
    /// Refuses calls in the hours whatever the status is, so that the status need not be set each night.
    #[serde(skip_serializing_if = "json::is_default")]
    pub in_every_status: bool,
    /// Such as `Mon-Fri 8:00-18:00`; without hours at any time.
    #[serde(with = "json::lines", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>, default = json!([]))]
    pub hours: Vec<Hours>,
    /// Hours and dates that are left out, such as `2026-12-24`.
    #[serde(with = "json::lines", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>, default = json!([]))]
    pub except: Vec<Hours>,
    /// Callers who may disturb.
    #[serde(with = "json::lines", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>, default = json!([]))]
    pub ring_through: Vec<Callers>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Forwards {
    pub by_status: BTreeMap<Status, Forwarding>,
    /// For the other statuses.
    pub default: Forwarding,
}

/// What happens to the calls in one status. Of each list the first forward applies whose hours hold.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Forwarding {
    #[serde(deserialize_with = "forwards", skip_serializing_if = "Vec::is_empty")]
    pub always: Vec<Forward>,
    #[serde(deserialize_with = "forwards", skip_serializing_if = "Vec::is_empty")]
    pub busy: Vec<Forward>,
    #[serde(deserialize_with = "forwards", skip_serializing_if = "Vec::is_empty")]
    pub no_answer: Vec<Forward>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Forward {
    /// A number or an address.
    #[schema(value_type = String)]
    pub to: ForwardTarget,
    /// Seconds, only for calls without an answer.
    #[serde(default, deserialize_with = "delay", skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 600)]
    pub after: Option<u32>,
    /// Such as `Mon-Fri 8:00-18:00`; without hours at any time.
    #[serde(default, with = "json::lines", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>, default = json!([]))]
    pub hours: Vec<Hours>,
    /// Hours and dates that are left out, such as `2026-12-24`.
    #[serde(default, with = "json::lines", skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>, default = json!([]))]
    pub except: Vec<Hours>,
}

/// When something applies: in any of `hours`, or always if there are none, and in none of `except`.
#[derive(Clone, Copy, Debug)]
pub struct Condition<'a> {
    pub hours: &'a [Hours],
    pub except: &'a [Hours],
}

impl Document {
    pub fn callers(&self) -> impl Iterator<Item = &Callers> {
        self.ring_through.iter().chain(&self.do_not_disturb.ring_through)
    }

    pub fn forwards(&self) -> impl Iterator<Item = &Forward> {
        self.forward.all().flat_map(|one| one.always.iter().chain(&one.busy).chain(&one.no_answer))
    }

    /// Returns the forwards that can take the place of a refusal. The default forwards never do.
    pub fn redirections(&self) -> &[Forward] {
        self.forward.by_status.get(&Status::DoNotDisturb).map_or(&[][..], |forwarding| &forwarding.always)
    }

    /// Returns a forward with a delay that does not wait for an answer.
    pub fn misplaced_delay(&self) -> Option<&Forward> {
        let mut others = self.forward.all().flat_map(|one| one.always.iter().chain(&one.busy));
        others.find(|forward| forward.after.is_some())
    }

    pub fn conditions(&self) -> impl Iterator<Item = Condition<'_>> {
        self.forwards().map(Forward::condition).chain([self.do_not_disturb.condition()])
    }
}

impl DoNotDisturb {
    pub fn condition(&self) -> Condition<'_> {
        Condition { hours: &self.hours, except: &self.except }
    }
}

impl Forwards {
    pub fn of(&self, status: Status) -> &Forwarding {
        self.by_status.get(&status).unwrap_or(&self.default)
    }

    pub fn all(&self) -> impl Iterator<Item = &Forwarding> {
        self.by_status.values().chain([&self.default])
    }
}

impl Forward {
    pub fn condition(&self) -> Condition<'_> {
        Condition { hours: &self.hours, except: &self.except }
    }

    pub fn delay(&self) -> u32 {
        self.after.unwrap_or(DELAY)
    }
}

impl Condition<'_> {
    pub fn holds(&self, at: DateTime) -> bool {
        let is_in = |hours: &[Hours]| hours.iter().any(|one| one.hold(at));
        (self.hours.is_empty() || is_in(self.hours)) && !is_in(self.except)
    }

    /// Returns when the next of the hours begin or end.
    pub fn next_boundary(&self, after: DateTime) -> Option<DateTime> {
        self.hours.iter().chain(self.except).filter_map(|hours| hours.next_boundary(after)).min()
    }
}

fn forwards<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Forward>, D::Error> {
    /// A forward, or its target alone.
    struct Short(Forward);

    impl<'de> Deserialize<'de> for Short {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Short, D::Error> {
            deserializer.deserialize_any(ForwardVisitor).map(Short)
        }
    }

    struct ForwardVisitor;

    impl<'de> Visitor<'de> for ForwardVisitor {
        type Value = Forward;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a target as \"200\", or an object as {\"to\": \"200\"}")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<Forward, E> {
            let to = text.parse().map_err(E::custom)?;
            Ok(Forward { to, after: None, hours: Vec::new(), except: Vec::new() })
        }

        fn visit_u64<E: Error>(self, number: u64) -> Result<Forward, E> {
            self.visit_str(&number.to_string())
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Forward, A::Error> {
            Forward::deserialize(MapAccessDeserializer::new(map))
        }
    }

    Ok(json::one_or_more::<D, Short>(deserializer)?.into_iter().map(|short| short.0).collect())
}

fn delay<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    let Some(Text(text)) = Option::deserialize(deserializer)? else { return Ok(None) };
    read_delay(&text).map(Some).map_err(D::Error::custom)
}

/// Returns the seconds for which the phones ring.
pub fn read_delay(text: &str) -> Result<u32, Reason> {
    let delay = text.trim().parse().ok().filter(|delay| DELAYS.contains(delay));
    delay.ok_or_else(|| reasons::delay().about(&quoted(text)).and(reasons::write_delay()))
}

impl<'de> Deserialize<'de> for Forwards {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Forwards, D::Error> {
        struct ForwardsVisitor;

        impl<'de> Visitor<'de> for ForwardsVisitor {
            type Value = Forwards;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object with statuses")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Forwards, A::Error> {
                let (mut by_status, mut default) = (BTreeMap::new(), None);
                while let Some(name) = map.next_key::<String>()? {
                    let status = status(&name).map_err(A::Error::custom)?;
                    let Object(forwarding) = map.next_value()?;
                    let earlier = match status {
                        Some(status) => by_status.insert(status, forwarding),
                        None => default.replace(forwarding),
                    };
                    if earlier.is_some() {
                        let reason = "is a status that is there already; write both in one object";
                        return Err(A::Error::custom(format!("{} {reason}", quoted(&name))));
                    }
                }
                Ok(Forwards { by_status, default: default.unwrap_or_default() })
            }
        }

        deserializer.deserialize_any(ForwardsVisitor)
    }
}

/// Returns `None` for the default.
fn status(name: &str) -> Result<Option<Status>, String> {
    if name.trim().eq_ignore_ascii_case(DEFAULT) {
        return Ok(None);
    }
    // Calls are not forwarded by it, and managers of level 2 could not read such rules.
    let has_forwards = |name: &&str| Status::parse(name) != Some(Status::Occupied);
    Some(name).filter(has_forwards).and_then(Status::parse).map(Some).ok_or_else(|| {
        let names: Vec<_> = Status::names().filter(has_forwards).chain([DEFAULT]).collect();
        format!("{} is not a status; write one of {}", quoted(name), names.join(", "))
    })
}

impl Serialize for Forwards {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (status, forwarding) in &self.by_status {
            map.serialize_entry(status.name(), forwarding)?;
        }
        if self.default != Forwarding::default() {
            map.serialize_entry(DEFAULT, &self.default)?;
        }
        map.end()
    }
}
