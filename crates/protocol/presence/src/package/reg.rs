//! The `reg` event package (RFC 3680): tells users which phones are registered for them.

use super::{EventState, PLAIN, Package};
use crate::compositor::{Composed, View};
use crate::format::page::Page;

pub const PACKAGE: Package =
    Package { name: "reg", content_types: &["application/reginfo+xml"], is_private: true, compose, ..PLAIN };

/// The longest `+sip.instance` that is shown, in bytes.
const MAX_INSTANCE: usize = 256;

/// Writes the full state. It has no lifetimes, so the refresh of a binding causes no NOTIFY.
fn compose(_: View, event_state: &EventState<'_>) -> Composed {
    let mut page = Page::root("reginfo", "urn:ietf:params:xml:ns:reginfo");
    page.markup(" version=\"");
    let version_at = page.size();
    page.markup("\" state=\"full\">\n<registration");
    page.attribute("aor", event_state.entity);
    page.attribute("id", "registration");
    // The return from `terminated` to `init` must not be reported (section 4.7.1).
    let without_contacts = if event_state.was_registered { "terminated" } else { "init" };
    page.attribute("state", if event_state.bindings.is_empty() { without_contacts } else { "active" });
    page.markup(">\n");

    let mut bindings = event_state.bindings.clone();
    bindings.sort_by_key(|binding| (&binding.contact, &binding.instance, binding.reg_id));
    for binding in bindings {
        let uri = without_push(&binding.contact);
        let id = page.ids.assign('c', &format!("{uri} {} {}", binding.instance, binding.reg_id), "");
        page.markup("<contact");
        page.attribute("id", &id);
        page.markup(" state=\"active\" event=\"registered\"");
        if binding.q < 1_000 {
            page.attribute("q", &format!("0.{:03}", binding.q));
        }
        page.markup("><uri>");
        page.text(&uri);
        page.markup("</uri>");
        if (1..=MAX_INSTANCE).contains(&binding.instance.len()) {
            page.markup("<unknown-param name=\"+sip.instance\">");
            page.text(&format!("\"{}\"", binding.instance));
            page.markup("</unknown-param>");
        }
        page.markup("</contact>\n");
    }
    page.markup("</registration>\n</reginfo>\n");
    Composed { version_at: Some(version_at), ..Composed::of(page.into_text().into()) }
}

/// Removes the headers of a contact, and the parameters with which the phone can be woken (RFC 8599). Older apps write
/// `pn-tok` and `app-id`.
fn without_push(contact: &str) -> String {
    let (user, rest) = contact.split_at(contact.find('@').map_or(0, |at| at + 1));
    let parts = rest.split('?').next().unwrap_or_default().split(';').enumerate().filter(|(place, part)| {
        let part = sip::unescape(part).to_ascii_lowercase();
        *place == 0 || !part.starts_with("pn-") && !part.starts_with("app-id")
    });
    user.to_owned() + &parts.map(|(_, part)| part).collect::<Vec<_>>().join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watcher_finds_the_address_that_it_subscribed_to() {
        let document = "<reginfo version=\"\"><registration aor=\"sip:alice@lab.test\" id=\"r\"/></reginfo>";
        let composed = Composed { version_at: Some(18), ..Composed::of(document.into()) };

        let renamed = PACKAGE.renamed(&composed, "sip:101@lab.test").unwrap();

        assert_eq!(
            (renamed.document, renamed.version_at),
            (document.replace("alice", "101").into(), Some(18))
        );
    }

    #[test]
    fn push_parameters_are_removed_in_any_spelling() {
        for (contact, shown) in [
            ("sip:a@h;pn-provider=apns;transport=tls;PN-PRID=x;pn-param=y", "sip:a@h;transport=tls"),
            ("sip:h:5061;app-id=1;%70n-tok=x;ob", "sip:h:5061;ob"),
            ("sip:a;pn-x@pn-host.test?X-Token=x", "sip:a;pn-x@pn-host.test"),
        ] {
            assert_eq!(without_push(contact), shown);
        }
    }
}
