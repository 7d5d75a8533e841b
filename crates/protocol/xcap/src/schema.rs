//! Checks a whole document after each change: the schema of its usage, unique values, and references (RFC 4825 section 8.2.5).
//!
//! The check covers what the server and its clients read. It ignores the order of elements, and everything in a foreign
//! namespace, because clients store extensions of their own.

use std::collections::BTreeSet;

use crate::document::{Document, Element, to_text};
use crate::refusal::{XcapRefusal, quotable};
use crate::target::{XcapTarget, decoded};
use crate::usage::{COMMON_POLICY, OMA_COMMON_POLICY, PIDF, PRES_RULES, RESOURCE_LISTS, RLS_SERVICES, Usage};

/// What a schema demands of the elements with these names.
struct Rule {
    names: &'static [&'static str],
    /// The allowed children in known namespaces; `None` for any.
    children: Option<&'static [&'static str]>,
    /// Exactly one child has one of these names.
    one_of: &'static [&'static str],
    /// Required attributes.
    required: &'static [&'static str],
    /// An attribute that is unique among the siblings of this name, or an empty name.
    unique: &'static str,
    /// The allowed texts; none for any.
    texts: &'static [&'static str],
}

const ANY: Rule = Rule { names: &[], children: None, one_of: &[], required: &[], unique: "", texts: &[] };

/// The names of the known schemas do not overlap.
const RULES: &[Rule] = &[
    // RFC 4826 section 3.2
    Rule { names: &["resource-lists"], children: Some(&["list"]), ..ANY },
    Rule {
        names: &["list"],
        children: Some(&["display-name", "list", "external", "entry", "entry-ref"]),
        unique: "name",
        ..ANY
    },
    Rule { names: &["entry"], children: Some(&["display-name"]), required: &["uri"], unique: "uri", ..ANY },
    Rule {
        names: &["entry-ref"],
        children: Some(&["display-name"]),
        required: &["ref"],
        unique: "ref",
        ..ANY
    },
    Rule { names: &["external"], children: Some(&["display-name"]), unique: "anchor", ..ANY },
    // RFC 4826 section 4.2
    Rule { names: &["rls-services"], children: Some(&["service"]), ..ANY },
    Rule {
        names: &["service"],
        children: Some(&["resource-list", "list", "packages"]),
        one_of: &["resource-list", "list"],
        required: &["uri"],
        unique: "uri",
        ..ANY
    },
    Rule { names: &["packages"], children: Some(&["package"]), ..ANY },
    // RFC 4745 section 13
    Rule { names: &["ruleset"], children: Some(&["rule"]), ..ANY },
    Rule {
        names: &["rule"],
        children: Some(&["conditions", "actions", "transformations"]),
        required: &["id"],
        unique: "id",
        ..ANY
    },
    Rule { names: &["conditions"], children: Some(&["identity", "sphere", "validity"]), ..ANY },
    Rule { names: &["identity"], children: Some(&["one", "many"]), ..ANY },
    Rule { names: &["one"], required: &["id"], ..ANY },
    Rule { names: &["many"], children: Some(&["except"]), ..ANY },
    Rule { names: &["sphere"], required: &["value"], ..ANY },
    Rule { names: &["validity"], children: Some(&["from", "until"]), ..ANY },
    // RFC 5025 section 7
    Rule { names: &["sub-handling"], texts: &["block", "confirm", "polite-block", "allow"], ..ANY },
    Rule { names: &["provide-user-input"], texts: &["false", "bare", "thresholds", "full"], ..ANY },
    Rule { names: &["provide-unknown-attribute"], required: &["name", "ns"], texts: BOOLEANS, ..ANY },
    Rule {
        names: &[
            "provide-activities",
            "provide-class",
            "provide-deviceID",
            "provide-mood",
            "provide-place-is",
            "provide-place-type",
            "provide-privacy",
            "provide-relationship",
            "provide-status-icon",
            "provide-sphere",
            "provide-time-offset",
            "provide-note",
        ],
        texts: BOOLEANS,
        ..ANY
    },
    // RFC 3863 section 4.4
    Rule { names: &["presence"], children: Some(&["tuple", "note"]), required: &["entity"], ..ANY },
    Rule {
        names: &["tuple"],
        children: Some(&["status", "contact", "note", "timestamp"]),
        one_of: &["status"],
        required: &["id"],
        unique: "id",
        ..ANY
    },
    Rule { names: &["status"], children: Some(&["basic"]), ..ANY },
    Rule { names: &["basic"], texts: &["open", "closed"], ..ANY },
];

const BOOLEANS: &[&str] = &["true", "false", "1", "0"];

struct Check<'a> {
    usage: Usage,
    /// The addresses of the user whose document it is.
    users: &'a [&'a str],
    /// The namespaces whose elements have rules.
    known: &'static [&'static str],
}

/// Checks a whole document of the user with these addresses.
pub fn check(document: &[u8], usage: Usage, users: &[&str]) -> Result<(), XcapRefusal> {
    check_parsed(&Document::parse(to_text(document)?)?, usage, users)
}

/// Checks the document that `target` would have.
pub fn check_target(document: &Document, target: &XcapTarget) -> Result<(), XcapRefusal> {
    check_parsed(document, target.usage, target.user().as_slice())
}

fn check_parsed(document: &Document, usage: Usage, users: &[&str]) -> Result<(), XcapRefusal> {
    let (known, name): (&[&str], _) = match usage {
        Usage::PresRules => (&[COMMON_POLICY, PRES_RULES], "ruleset"),
        Usage::ResourceLists => (&[RESOURCE_LISTS], "resource-lists"),
        Usage::RlsServices => (&[RLS_SERVICES, RESOURCE_LISTS], "rls-services"),
        Usage::PidfManipulation => (&[PIDF], "presence"),
        Usage::Capabilities => return Ok(()),
    };
    let check = Check { usage, users, known };
    document.root().children().try_for_each(|root| {
        match root.local_name() == name && root.namespace() == known[0] {
            true => check.element(root),
            false => {
                let fault = format!("the root element is {name} in the namespace {}; write that", known[0]);
                Err(check.not_valid(root, fault))
            }
        }
    })
}

impl Check<'_> {
    fn element(&self, element: Element) -> Result<(), XcapRefusal> {
        let rule = RULES.iter().find(|rule| rule.names.contains(&element.local_name())).unwrap_or(&ANY);
        if let Some(missing) = rule.required.iter().find(|name| element.value(name).is_none()) {
            return Err(self.not_valid(element, format!("the attribute {missing} is missing; add it")));
        }
        if !rule.texts.is_empty() && !rule.texts.contains(&element.text().as_str()) {
            let (text, allowed) = (quotable(&element.text()), rule.texts.join(", "));
            return Err(self.not_valid(element, format!("{text:?} is not defined; write one of {allowed}")));
        }
        if rule.names == ["list"] && !element.text().is_empty() {
            return Err(self.not_valid(element, "a list has no text; write each address as an entry".into()));
        }
        self.reference(element)?;

        let known = || element.children().filter(|child| self.known.contains(&child.namespace()));
        if !rule.one_of.is_empty()
            && known().filter(|child| rule.one_of.contains(&child.local_name())).count() != 1
        {
            let fault =
                format!("it needs one element {}; add it, or remove the others", rule.one_of.join(" or "));
            return Err(self.not_valid(element, fault));
        }
        let mut values = BTreeSet::new();
        for child in known() {
            let name = child.local_name();
            if !rule.children.is_none_or(|children| children.contains(&name)) {
                return Err(self.not_valid(child, "the schema has no such element here; remove it".into()));
            }
            let unique = RULES.iter().find(|rule| rule.names.contains(&name)).map_or("", |rule| rule.unique);
            if let Some(value) = child.value(unique)
                && !values.insert((name, value))
            {
                let path = format!("{}/@{unique}", self.path(child));
                return Err(XcapRefusal::NotUnique { path, value: quotable(value) });
            }
            self.element(child)?;
        }
        Ok(())
    }

    /// Checks the form of references, not whether they lead anywhere (RFC 4826 sections 3.4.5 and 4.4.5).
    fn reference(&self, element: Element) -> Result<(), XcapRefusal> {
        let is_absolute =
            |uri: &str| ["http://", "https://"].iter().any(|start| decoded(uri).starts_with(start));
        let is_own_list = |uri: &str| {
            let list = XcapTarget::of_reference(uri).filter(|list| list.node.is_some());
            list.is_some_and(|list| self.users.is_empty() || self.users.iter().any(|user| list.is_of(user)))
        };
        let anchors = || {
            let is_list = |child: &Element| {
                (child.namespace(), child.local_name()) == (OMA_COMMON_POLICY, "external-list")
            };
            let entries = element.children().filter(is_list).flat_map(Element::children);
            entries.map(|entry| entry.value("anc").unwrap_or_default().trim())
        };
        let fault = match element.local_name() {
            "entry-ref" if element.value("ref").is_some_and(is_absolute) => {
                "ref is relative to the XCAP root; begin it with resource-lists/"
            }
            "external" if !element.value("anchor").is_none_or(is_absolute) => {
                "anchor is an absolute URI; begin it with http:// or https://"
            }
            "resource-list" if !(is_absolute(&element.text()) && is_own_list(&element.text())) => {
                "it must refer to a list of the same user; write the XCAP URI of one"
            }
            "conditions" if !anchors().all(is_own_list) => {
                "an external-list must refer to lists of the same user; write their XCAP URIs in anc"
            }
            _ => return Ok(()),
        };
        Err(XcapRefusal::Constraint(format!("{}: {fault}", self.path(element))))
    }

    fn not_valid(&self, element: Element, fault: String) -> XcapRefusal {
        XcapRefusal::NotValid { path: self.path(element), fault }
    }

    /// Returns a selector of the element that needs no prefixes, as `resource-lists/list[2]`.
    fn path(&self, element: Element) -> String {
        let default = self.usage.default_namespaces();
        let is_named = default.contains(&element.namespace());
        let name = if is_named { element.local_name() } else { "*" };
        let Some(parent) = element.parent().filter(|_| !element.is_root()) else {
            return name.to_owned();
        };
        let has_name = |child: &Element| {
            !is_named || (child.local_name() == name && default.contains(&child.namespace()))
        };
        let is_before = |child: &Element| child.range().start <= element.range().start;
        let position = parent.children().filter(has_name).take_while(is_before).count();
        format!("{}/{name}[{position}]", self.path(parent))
    }
}
