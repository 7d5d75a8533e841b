//! Writes rules as a document, valid by the schemas of RFC 4745 and RFC 5025.

use super::read::{GEOLOCATION_POLICY, OMA_COMMON_POLICY, VEDETTE_POLICY};
use super::{
    Condition, Except, Granted, Handling, Occurrence, Period, Permissions, Rule, Ruleset, UserInput, Watchers,
};
use crate::format::{escape_attribute, escape_text};
use crate::time::Timestamp;

/// Every release has written this start and this end, with one rule in each line between them. [`is_own_form`] relies on it.
const START: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<cr:ruleset \
    xmlns:cr=\"urn:ietf:params:xml:ns:common-policy\" xmlns:pr=\"urn:ietf:params:xml:ns:pres-rules\">\n";
const END: &str = "</cr:ruleset>\n";

pub(super) fn document(ruleset: &Ruleset) -> String {
    let mut writer = Writer(START.to_owned());
    if ruleset.is_from_client {
        // With this line the document is not in the own form, so it keeps its meaning.
        writer.0.push_str("<!-- The rules of a client, changed by the server. -->\n");
    }
    for rule in &ruleset.rules {
        writer.rule(rule);
    }
    writer.0 + END
}

/// Returns whether the document has the form in which Vedette writes rules of its own.
pub(super) fn is_own_form(document: &[u8]) -> bool {
    let lines = std::str::from_utf8(document).ok().and_then(|text| text.strip_circumfix(START, END));
    let is_rule = |line: &str| line.starts_with("<cr:rule id=\"") && line.ends_with("</cr:rule>\n");
    lines.is_some_and(|lines| lines.split_inclusive('\n').all(is_rule))
}

struct Writer(String);

type Attributes<'a> = &'a [(&'a str, &'a str)];

impl Writer {
    fn rule(&mut self, rule: &Rule) {
        self.start("cr:rule", &[("id", &rule.id)]);
        if !rule.conditions.is_empty() {
            self.start("cr:conditions", &[]);
            rule.conditions.iter().for_each(|condition| self.condition(condition));
            self.end("cr:conditions");
        }
        if let Some(handling) = rule.handling {
            self.start("cr:actions", &[]);
            self.simple("pr:sub-handling", &[], handling.as_str());
            self.end("cr:actions");
        }
        if rule.shows != Permissions::default() {
            self.start("cr:transformations", &[]);
            self.permissions(&rule.shows);
            self.end("cr:transformations");
        } else if rule.handling == Some(Handling::Allow) && rule.is_of_oma() {
            // Without transformations the rule would show everything.
            self.0.push_str(
                "<cr:transformations><pr:provide-note>false</pr:provide-note></cr:transformations>",
            );
        }
        self.end("cr:rule");
        self.0.push('\n');
    }

    fn condition(&mut self, condition: &Condition) {
        match condition {
            Condition::Identity(watchers) => {
                self.start("cr:identity", &[]);
                watchers.iter().for_each(|watchers| self.watchers(watchers));
                self.end("cr:identity");
            }
            Condition::Sphere(spheres) => self.empty("cr:sphere", &[("value", &spheres.join(" "))]),
            Condition::Validity(periods) => {
                self.start("cr:validity", &[]);
                for period in periods {
                    self.simple("cr:from", &[], &period.from.date().to_string());
                    self.simple("cr:until", &[], &period.until.date().to_string());
                }
                self.end("cr:validity");
            }
            Condition::OtherIdentity => self.empty("ocp:other-identity", &[("xmlns:ocp", OMA_COMMON_POLICY)]),
            Condition::Anonymous => self.empty("ocp:anonymous-request", &[("xmlns:ocp", OMA_COMMON_POLICY)]),
            Condition::ExternalList { anchors, .. } => {
                self.start("ocp:external-list", &[("xmlns:ocp", OMA_COMMON_POLICY)]);
                anchors.iter().for_each(|anchor| self.empty("ocp:entry", &[("anc", anchor)]));
                self.end("ocp:external-list");
            }
            Condition::OwnCalls => self.empty("vedette:own-calls", &[("xmlns:vedette", VEDETTE_POLICY)]),
            // The condition itself would be refused when the document is stored.
            Condition::Unsupported => {
                self.condition(&Condition::Validity(vec![Period {
                    from: Timestamp(0),
                    until: Timestamp(1_000),
                }]));
            }
        }
    }

    fn watchers(&mut self, watchers: &Watchers) {
        match watchers {
            Watchers::One(uri) => self.empty("cr:one", &[("id", uri)]),
            Watchers::Many { domain, except } => {
                let domain = domain.as_ref().map(|domain| ("domain", domain.as_str()));
                self.start("cr:many", domain.as_slice());
                for except in except {
                    match except {
                        Except::Id(uri) => self.empty("cr:except", &[("id", uri)]),
                        Except::Domain(domain) => self.empty("cr:except", &[("domain", domain)]),
                    }
                }
                self.end("cr:many");
            }
        }
    }

    fn permissions(&mut self, shows: &Permissions) {
        let occurrences =
            [("devices", &shows.devices), ("persons", &shows.persons), ("services", &shows.services)];
        for (kind, granted) in occurrences {
            if *granted != Granted::default() {
                let name = format!("pr:provide-{kind}");
                self.start(&name, &[]);
                match granted {
                    Granted::Only(listed) => {
                        let placed = listed.iter().filter(|occurrence| occurrence.selects_from(kind));
                        placed.for_each(|occurrence| self.occurrence(occurrence));
                    }
                    Granted::All => self.empty(&format!("pr:all-{kind}"), &[]),
                }
                self.end(&name);
            }
        }
        match &shows.attributes {
            Granted::Only(list) => {
                for attribute in &list.named {
                    self.simple(&format!("pr:provide-{}", attribute.as_str()), &[], "true");
                }
                if list.user_input > UserInput::Hidden {
                    self.simple("pr:provide-user-input", &[], list.user_input.as_str());
                }
                for (namespace, name) in &list.unknown {
                    self.simple("pr:provide-unknown-attribute", &[("ns", namespace), ("name", name)], "true");
                }
            }
            Granted::All => self.empty("pr:provide-all-attributes", &[]),
        }
        if shows.location {
            // Without a profile the whole location is permitted (RFC 6772 section 6.5).
            self.empty("gp:provide-location", &[("xmlns:gp", GEOLOCATION_POLICY)]);
        }
    }

    fn occurrence(&mut self, occurrence: &Occurrence) {
        let (name, value) = occurrence.parts();
        self.simple(&format!("pr:{name}"), &[], value);
    }

    /// Writes `<name attributes>`.
    fn start(&mut self, name: &str, attributes: Attributes) {
        self.tag(name, attributes);
        self.0.push('>');
    }

    /// Writes `<name attributes/>`.
    fn empty(&mut self, name: &str, attributes: Attributes) {
        self.tag(name, attributes);
        self.0.push_str("/>");
    }

    /// Writes `<name attributes>text</name>`.
    fn simple(&mut self, name: &str, attributes: Attributes, text: &str) {
        self.start(name, attributes);
        escape_text(text, &mut self.0);
        self.end(name);
    }

    fn end(&mut self, name: &str) {
        self.0.extend(["</", name, ">"]);
    }

    fn tag(&mut self, name: &str, attributes: Attributes) {
        self.0.extend(["<", name]);
        for (name, value) in attributes {
            self.0.extend([" ", name, "=\""]);
            escape_attribute(value, &mut self.0);
            self.0.push('"');
        }
    }
}
