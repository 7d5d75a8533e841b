//! The name of an element or attribute in a node selector.

use std::collections::BTreeMap;

use crate::refusal::{XcapRefusal, quotable};

/// A name with its namespaces; one of them must fit. No namespace is an empty one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    pub namespaces: Vec<String>,
    pub local: String,
}

impl Name {
    /// `default`: the namespaces of a name without a prefix.
    pub fn parse(
        text: &str,
        default: &[&str],
        bindings: &BTreeMap<String, String>,
        step: &str,
    ) -> Result<Name, XcapRefusal> {
        let (prefix, local) = match text.split_once(':') {
            Some((prefix, local)) => (Some(prefix), local),
            None => (None, text),
        };
        if !is_name(local) || !prefix.is_none_or(is_name) {
            return Err(XcapRefusal::UnknownStep(quotable(step)));
        }
        let namespaces = match prefix {
            None => default.iter().map(|&namespace| namespace.to_owned()).collect(),
            Some("xml") => vec!["http://www.w3.org/XML/1998/namespace".to_owned()],
            Some(prefix) => {
                let namespace = bindings.get(prefix).cloned();
                vec![namespace.ok_or_else(|| XcapRefusal::UndeclaredPrefix(quotable(prefix)))?]
            }
        };
        Ok(Name { namespaces, local: local.to_owned() })
    }

    pub fn is(&self, namespace: &str, local: &str) -> bool {
        self.local == local && self.namespaces.iter().any(|one| one == namespace)
    }
}

/// Rejects what could end a name; other characters that XML does not allow are in no document.
fn is_name(text: &str) -> bool {
    let is_part =
        |one: char| !one.is_ascii() || one.is_ascii_alphanumeric() || matches!(one, '-' | '_' | '.');
    text.starts_with(|first: char| !first.is_ascii() || first.is_ascii_alphabetic() || first == '_')
        && text.chars().all(is_part)
}
