//! The packages `presence.winfo` and `dialog.winfo` (RFC 3857): they tell users who watches them, and who waits for approval.

use super::{EventState, PLAIN, Package};
use crate::compositor::Composed;
use crate::format::page::Page;

pub const OF_PRESENCE: Package = Package {
    name: "presence.winfo",
    content_types: &["application/watcherinfo+xml"],
    is_private: true,
    reports_on: Some("presence"),
    compose: |_, event_state| compose("presence", event_state),
    ..PLAIN
};

pub const OF_DIALOG: Package = Package {
    name: "dialog.winfo",
    reports_on: Some("dialog"),
    compose: |_, event_state| compose("dialog", event_state),
    ..OF_PRESENCE
};

/// The largest document in bytes: dispatchers accept messages of 60 KiB.
const MAX_BYTES: usize = 40 * 1024;

/// Writes the full state (RFC 3858). Those who wait come first, so that a very long list lacks none of them.
fn compose(package: &str, event_state: &EventState<'_>) -> Composed {
    let mut page = Page::root("watcherinfo", "urn:ietf:params:xml:ns:watcherinfo");
    page.markup(" version=\"");
    let version_at = page.size();
    page.markup("\" state=\"full\">\n<watcher-list");
    page.attribute("resource", event_state.entity);
    page.attribute("package", package);
    page.markup(">\n");
    let (waiting, others): (Vec<_>, Vec<_>) =
        event_state.watchers.iter().partition(|watcher| watcher.is_pending);
    for watcher in waiting.into_iter().chain(others) {
        if page.size() > MAX_BYTES {
            break;
        }
        let (status, event) = match watcher.ended {
            // RFC 3857 section 4.7.1.
            Some("timeout") if watcher.is_pending => ("waiting", "timeout"),
            Some(reason) => ("terminated", reason),
            None if watcher.is_pending => ("pending", "subscribe"),
            None => ("active", "subscribe"),
        };
        page.markup("<watcher");
        page.attribute("id", &watcher.id);
        page.attribute("status", status);
        page.attribute("event", event);
        page.markup(">");
        page.text(&watcher.uri);
        page.markup("</watcher>\n");
    }
    page.markup("</watcher-list>\n</watcherinfo>\n");
    Composed { version_at: Some(version_at), ..Composed::of(page.into_text().into()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::ListedWatcher;

    fn watcher(user: &str, is_pending: bool) -> ListedWatcher<'static> {
        ListedWatcher { id: user.into(), uri: format!("sip:{user}@lab.test"), is_pending, ended: None }
    }

    #[test]
    fn those_who_wait_come_first_and_the_document_has_a_limit() {
        let many = (0..10_000).map(|number| watcher(&format!("user{number}"), false));
        let watchers = many.chain([watcher("eve", true)]).collect();

        let composed = compose(
            "presence",
            &EventState { entity: "sip:a&b@lab.test", watchers, ..EventState::default() },
        );

        let text = String::from_utf8(composed.document.to_vec()).unwrap();
        assert!(text.contains(
            "resource=\"sip:a&amp;b@lab.test\" package=\"presence\">\n<watcher id=\"eve\" status=\"pending\""
        ));
        assert!(text.len() < 41 * 1024 && text.ends_with("</watcherinfo>\n"));
    }
}
