//! Conditional requests (RFC 4825 sections 7.11 and 8.2.6, RFC 9110 section 13).

use crate::refusal::Refusal;

/// Checks the headers If-Match and If-None-Match of a PUT or DELETE. `current` is the entity-tag of the document, in quotes; all
/// nodes of a document have the same. So `If-None-Match: *` allows a new document, but never a new element.
pub fn check_entity_tag(
    current: Option<&str>,
    if_match: Option<&str>,
    if_none_match: Option<&str>,
) -> Result<(), Refusal> {
    let names_current = |header: &str| {
        // Proxies that compress answers mark the entity-tag as weak.
        let is_current = |tag: &str| tag == "*" || Some(tag.strip_prefix("W/").unwrap_or(tag)) == current;
        current.is_some() && header.split(',').any(|tag| is_current(tag.trim()))
    };
    match if_match.is_none_or(names_current) && !if_none_match.is_some_and(names_current) {
        true => Ok(()),
        false => Err(Refusal::EntityTagMismatch),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_applies_to_the_document_that_the_client_knows() {
        let one = Some("\"1\"");
        for (current, if_match, if_none_match, is_allowed) in [
            (one, None, None, true),
            (one, Some("\"1\""), None, true),
            (one, Some("\"0\", \"1\""), None, true),
            (one, Some("*"), None, true),
            (one, Some("\"2\""), None, false),
            (one, None, Some("*"), false),
            (one, None, Some("W/\"1\""), false),
            (one, None, Some("\"2\""), true),
            (None, Some("*"), None, false),
            (None, Some("\"1\""), None, false),
            (None, None, Some("*"), true),
        ] {
            let result = check_entity_tag(current, if_match, if_none_match);

            assert_eq!(result.is_ok(), is_allowed, "{current:?} {if_match:?} {if_none_match:?}");
            assert!(result.is_ok() || result.unwrap_err().status() == 412);
        }
    }
}
