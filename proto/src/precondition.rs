//! The condition of a request: the thing is new, exists, or has a certain revision (RFC 9110 section 13, RFC 4825 section 7.11).
//!
//! A writer compares the condition with the revision from which it makes its change. The command names that revision, and the log
//! refuses the command if the revision is outdated. So the condition holds at the position of the write.

use std::fmt::Display;

use http::header::{IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue};

/// The headers If-Match and If-None-Match. An entity-tag is a revision in quotes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Precondition {
    if_match: Vec<HeaderValue>,
    if_none_match: Vec<HeaderValue>,
}

/// The part of a [`Precondition`] that is false.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnmetCondition {
    IfMatch,
    IfNoneMatch,
}

impl Precondition {
    /// Always true.
    pub const NONE: &Precondition = &Precondition { if_match: Vec::new(), if_none_match: Vec::new() };

    pub fn read(headers: &HeaderMap) -> Precondition {
        let lines = |name| headers.get_all(name).iter().cloned().collect();
        Precondition { if_match: lines(IF_MATCH), if_none_match: lines(IF_NONE_MATCH) }
    }

    pub fn add_to(&self, headers: &mut HeaderMap) {
        for line in &self.if_match {
            headers.append(IF_MATCH, line.clone());
        }
        for line in &self.if_none_match {
            headers.append(IF_NONE_MATCH, line.clone());
        }
    }

    pub fn entity_tag(revision: impl Display) -> String {
        format!("\"{revision}\"")
    }

    /// Compares the condition with the present revision, which is `None` if the thing does not exist.
    pub fn check(&self, revision: Option<impl Display>) -> Result<(), UnmetCondition> {
        let present = revision.map(Precondition::entity_tag);
        let names_present = |line| present.as_ref().is_some_and(|present| names(line, present));
        if !self.if_match.is_empty() && !self.if_match.iter().any(names_present) {
            return Err(UnmetCondition::IfMatch);
        }
        if self.if_none_match.iter().any(names_present) {
            return Err(UnmetCondition::IfNoneMatch);
        }
        Ok(())
    }
}

impl UnmetCondition {
    pub const REMEDY: &str = "read it again, and send the change with its ETag in If-Match";

    /// Returns the reason of a refusal about `thing`.
    pub fn reason(self, thing: impl Display) -> String {
        match self {
            UnmetCondition::IfMatch => {
                format!("{thing} has another ETag than that in If-Match, or does not exist")
            }
            UnmetCondition::IfNoneMatch => format!("{thing} exists, which If-None-Match excludes"),
        }
    }
}

fn names(line: &HeaderValue, entity_tag: &str) -> bool {
    let mut tags = line.to_str().unwrap_or_default().split(',').map(str::trim);
    // Proxies that compress responses mark the entity-tag as weak.
    tags.any(|tag| tag == "*" || tag.trim_prefix("W/") == entity_tag)
}

#[cfg(test)]
mod tests {
    use super::UnmetCondition::{IfMatch, IfNoneMatch};
    use super::*;

    #[test]
    fn a_change_applies_to_the_revision_that_the_client_knows() {
        for (revision, name, value, expected) in [
            (Some(1), IF_MATCH, r#""1""#, Ok(())),
            (Some(1), IF_MATCH, r#""0", W/"1""#, Ok(())),
            (Some(1), IF_MATCH, "*", Ok(())),
            (Some(1), IF_MATCH, r#""2""#, Err(IfMatch)),
            (Some(1), IF_MATCH, "1", Err(IfMatch)),
            (Some(1), IF_MATCH, "ä", Err(IfMatch)),
            (None, IF_MATCH, "*", Err(IfMatch)),
            (None, IF_NONE_MATCH, "*", Ok(())),
            (Some(1), IF_NONE_MATCH, r#""2""#, Ok(())),
            (Some(1), IF_NONE_MATCH, r#""1""#, Err(IfNoneMatch)),
            (Some(1), IF_NONE_MATCH, "*", Err(IfNoneMatch)),
        ] {
            let headers = HeaderMap::from_iter([(name, HeaderValue::from_bytes(value.as_bytes()).unwrap())]);

            assert_eq!(Precondition::read(&headers).check(revision), expected, "{headers:?}");
            assert_eq!(Precondition::NONE.check(revision), Ok(()));
        }
    }
}
