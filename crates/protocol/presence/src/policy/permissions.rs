//! What a watcher may see of a presence document (RFC 5025 section 3.3).

use std::collections::BTreeSet;

/// What a watcher may see. By default nothing.
///
/// Equal permissions compare equal if they were parsed or combined here, so they can be the key of a cache.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permissions {
    pub services: Granted<BTreeSet<Occurrence>>,
    pub persons: Granted<BTreeSet<Occurrence>>,
    pub devices: Granted<BTreeSet<Occurrence>>,
    /// The attributes of the services, persons and devices that are shown.
    pub attributes: Granted<AttributeList>,
    /// Not part of all attributes. The precision of a location cannot be reduced.
    pub location: bool,
}

/// A permission for the listed things, or for all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Granted<T> {
    Only(T),
    All,
}

/// Identifies services, persons or devices. A person has a class and an id only.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Occurrence {
    /// The text of `<rpid:class>`.
    Class(String),
    /// The id of the `<tuple>`, `<person>` or `<device>`.
    Id(String),
    /// The URN of a device.
    DeviceId(String),
    /// The contact of a service.
    ServiceUri(String),
    /// The scheme of the contact of a service.
    ServiceUriScheme(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttributeList {
    pub named: BTreeSet<PresenceAttribute>,
    pub user_input: UserInput,
    /// Namespaces and names of elements without a permission of their own.
    pub unknown: BTreeSet<(String, String)>,
}

/// The attributes with a permission of their own, except `<rpid:user-input>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PresenceAttribute {
    Activities,
    Class,
    /// The `<dm:deviceID>` of a service. That of a device is always shown.
    DeviceId,
    Mood,
    Note,
    PlaceIs,
    PlaceType,
    Privacy,
    Relationship,
    Sphere,
    StatusIcon,
    TimeOffset,
}

/// How much of `<rpid:user-input>` is shown, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum UserInput {
    #[default]
    Hidden,
    /// Without attributes.
    Bare,
    /// With `idle-threshold`.
    Thresholds,
    Full,
}

impl Permissions {
    /// Permits everything but the location.
    pub fn everything() -> Permissions {
        Permissions {
            services: Granted::All,
            persons: Granted::All,
            devices: Granted::All,
            attributes: Granted::All,
            location: false,
        }
    }

    /// Returns whether everything is permitted, with or without the location.
    pub fn is_everything(&self) -> bool {
        let Permissions { services, persons, devices, attributes, location: _ } = self;
        attributes.is_all() && [services, persons, devices].into_iter().all(Granted::is_all)
    }

    pub fn shows_location(&self) -> bool {
        self.location
    }

    pub fn shows_activities(&self) -> bool {
        self.shows_attribute(PresenceAttribute::Activities)
    }

    pub(super) fn shows_attribute(&self, attribute: PresenceAttribute) -> bool {
        match &self.attributes {
            Granted::Only(list) => list.named.contains(&attribute),
            Granted::All => true,
        }
    }

    /// Adds the permissions of another rule (RFC 4745 section 10.2).
    pub fn add(&mut self, other: &Permissions) {
        let join = |one: &mut BTreeSet<Occurrence>, other: &BTreeSet<_>| one.extend(other.iter().cloned());
        self.services.add(&other.services, join);
        self.persons.add(&other.persons, join);
        self.devices.add(&other.devices, join);
        self.attributes.add(&other.attributes, |one, other| {
            one.named.extend(&other.named);
            one.user_input = one.user_input.max(other.user_input);
            one.unknown.extend(other.unknown.iter().cloned());
        });
        self.location |= other.location;
    }
}

impl<T> Granted<T> {
    pub fn is_all(&self) -> bool {
        matches!(self, Granted::All)
    }

    fn add(&mut self, other: &Granted<T>, join: impl Fn(&mut T, &T)) {
        match (&mut *self, other) {
            (Granted::Only(one), Granted::Only(other)) => join(one, other),
            _ => *self = Granted::All,
        }
    }
}

impl<T: Default> Default for Granted<T> {
    fn default() -> Self {
        Granted::Only(T::default())
    }
}

impl Occurrence {
    /// Returns the names and values of RFC 5025.
    pub fn parts(&self) -> (&'static str, &str) {
        match self {
            Occurrence::Class(value) => ("class", value),
            Occurrence::Id(value) => ("occurrence-id", value),
            Occurrence::DeviceId(value) => ("deviceID", value),
            Occurrence::ServiceUri(value) => ("service-uri", value),
            Occurrence::ServiceUriScheme(value) => ("service-uri-scheme", value),
        }
    }

    pub fn parse(name: &str, value: &str) -> Option<Occurrence> {
        let variant = match name {
            "class" => Occurrence::Class,
            "occurrence-id" => Occurrence::Id,
            "deviceID" => Occurrence::DeviceId,
            "service-uri" => Occurrence::ServiceUri,
            "service-uri-scheme" => Occurrence::ServiceUriScheme,
            _ => return None,
        };
        Some(variant(value.to_owned()))
    }

    /// Returns whether it can identify `services`, `persons` or `devices`.
    pub(super) fn selects_from(&self, kind: &str) -> bool {
        match self {
            Occurrence::Class(_) | Occurrence::Id(_) => true,
            Occurrence::DeviceId(_) => kind == "devices",
            Occurrence::ServiceUri(_) | Occurrence::ServiceUriScheme(_) => kind == "services",
        }
    }
}

impl PresenceAttribute {
    const NAMES: [(&str, PresenceAttribute); 12] = [
        ("activities", PresenceAttribute::Activities),
        ("class", PresenceAttribute::Class),
        ("deviceID", PresenceAttribute::DeviceId),
        ("mood", PresenceAttribute::Mood),
        ("note", PresenceAttribute::Note),
        ("place-is", PresenceAttribute::PlaceIs),
        ("place-type", PresenceAttribute::PlaceType),
        ("privacy", PresenceAttribute::Privacy),
        ("relationship", PresenceAttribute::Relationship),
        ("sphere", PresenceAttribute::Sphere),
        ("status-icon", PresenceAttribute::StatusIcon),
        ("time-offset", PresenceAttribute::TimeOffset),
    ];

    /// Returns the name of the element, which follows `provide-` in a rule.
    pub fn as_str(self) -> &'static str {
        PresenceAttribute::NAMES[self as usize].0
    }

    pub fn parse(name: &str) -> Option<PresenceAttribute> {
        PresenceAttribute::NAMES.into_iter().find(|(known, _)| *known == name).map(|(_, attribute)| attribute)
    }
}

impl UserInput {
    const NAMES: [(&str, UserInput); 4] = [
        ("false", UserInput::Hidden),
        ("bare", UserInput::Bare),
        ("thresholds", UserInput::Thresholds),
        ("full", UserInput::Full),
    ];

    /// Returns the name in RFC 5025.
    pub fn as_str(self) -> &'static str {
        UserInput::NAMES[self as usize].0
    }

    pub fn parse(name: &str) -> Option<UserInput> {
        UserInput::NAMES.into_iter().find(|(known, _)| *known == name).map(|(_, level)| level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_stand_in_the_order_of_the_variants() {
        for (name, attribute) in PresenceAttribute::NAMES {
            assert_eq!(attribute.as_str(), name);
        }
        for (name, level) in UserInput::NAMES {
            assert_eq!(level.as_str(), name);
        }
        for (name, handling) in super::super::Handling::NAMES {
            assert_eq!(handling.as_str(), name);
        }
    }
}
