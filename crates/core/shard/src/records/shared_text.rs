//! Text that many dialogs have in common, which a shard stores once: the header values of a kind of watcher, and the route set of
//! a phone.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use super::dialog_extensions::Extensions;

/// Our Contact, the event, the content type, and the tenant.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SharedHeaders {
    /// The lines Contact and Event of a NOTIFY up to the event id, then content type and tenant.
    text: Box<str>,
    /// The ends of contact, event and content type.
    ends: [usize; 3],
    /// Here they cost other dialogs no memory. A value with extensions belongs to one dialog.
    pub extensions: Extensions,
}

/// The values.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SharedValues<'a> {
    pub contact: &'a str,
    pub event: &'a str,
    pub content_type: &'a str,
    pub tenant: &'a str,
}

/// The lines Route of a NOTIFY.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Routes(Box<str>);

const CONTACT: &str = "Contact: <";
const EVENT: &str = ">\r\nEvent: ";
const ROUTE: &str = "Route: ";
const END: &str = "\r\n";

impl SharedHeaders {
    pub fn new(values: SharedValues<'_>) -> SharedHeaders {
        let SharedValues { contact, event, content_type, tenant } = values;
        let text = [CONTACT, contact, EVENT, event, content_type, tenant].concat().into_boxed_str();
        let contact = CONTACT.len() + contact.len();
        let event = contact + EVENT.len() + event.len();
        SharedHeaders { text, ends: [contact, event, event + content_type.len()], extensions: None }
    }

    pub fn values(&self) -> SharedValues<'_> {
        let [contact, event, content_type] = self.ends;
        let text = &self.text;
        SharedValues {
            contact: &text[CONTACT.len()..contact],
            event: &text[contact + EVENT.len()..event],
            content_type: &text[event..content_type],
            tenant: &text[content_type..],
        }
    }

    /// Returns the lines Contact and Event of a NOTIFY, up to the event id.
    pub fn lines(&self) -> &str {
        &self.text[..self.ends[1]]
    }
}

impl Routes {
    pub fn new(routes: &[&str]) -> Routes {
        let length = routes.iter().map(|route| ROUTE.len() + route.len() + END.len()).sum();
        let mut lines = String::with_capacity(length);
        for route in routes {
            lines.push_str(ROUTE);
            lines.push_str(route);
            lines.push_str(END);
        }
        Routes(lines.into_boxed_str())
    }

    pub fn lines(&self) -> &str {
        &self.0
    }

    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.0.lines().map(|line| line.trim_prefix(ROUTE))
    }
}

impl AsRef<str> for SharedHeaders {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

impl AsRef<str> for Routes {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

/// The values of all dialogs.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedText {
    pub headers: SharedSet<SharedHeaders>,
    pub routes: SharedSet<Routes>,
}

#[derive(Clone, Debug)]
pub(crate) struct SharedSet<T> {
    /// By the hash of the text. Of two values with the same hash only one is shared.
    values: BTreeMap<u64, Arc<T>>,
    /// Where the search for unused values continues.
    next: u64,
}

/// Values that are checked for each new one, so that there are never many unused ones.
const CHECKED: usize = 4;

impl<T: AsRef<str> + PartialEq> SharedSet<T> {
    /// Returns the stored copy of an equal value, or stores this one.
    pub fn share(&mut self, value: Arc<T>) -> Arc<T> {
        // Several times faster than the hash of placement, and of this process only.
        let mut hasher = DefaultHasher::new();
        hasher.write((*value).as_ref().as_bytes());
        let hash = hasher.finish();
        match self.values.get(&hash) {
            Some(known) if *known == value => known.clone(),
            Some(_) => value,
            None => {
                self.remove_unused();
                self.values.insert(hash, value.clone());
                value
            }
        }
    }

    fn remove_unused(&mut self) {
        let checked = self.values.range(self.next..).take(CHECKED);
        let checked: Vec<_> = checked.map(|(hash, value)| (*hash, Arc::strong_count(value) == 1)).collect();
        self.next =
            checked.last().filter(|_| checked.len() == CHECKED).map_or(0, |(hash, _)| hash.wrapping_add(1));
        for (hash, _) in checked.into_iter().filter(|(_, is_unused)| *is_unused) {
            self.values.remove(&hash);
        }
    }
}

impl<T> Default for SharedSet<T> {
    fn default() -> SharedSet<T> {
        SharedSet { values: BTreeMap::new(), next: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn routes(phone: usize) -> Arc<Routes> {
        Arc::new(Routes::new(&[&format!("<sip:{phone}@127.0.0.1;lr>")]))
    }

    #[test]
    fn equal_values_are_stored_once() {
        let mut set = SharedSet::default();

        let [one, other] = [1, 1].map(|phone| set.share(routes(phone)));

        assert!(Arc::ptr_eq(&one, &other));
    }

    #[test]
    fn unused_values_are_removed_while_others_are_added() {
        let mut set = SharedSet::default();
        let used: Vec<_> = (0..100).map(|phone| set.share(routes(phone))).collect();

        (100..10_000).for_each(|phone| drop(set.share(routes(phone))));

        assert!(set.values.len() < 2 * used.len(), "{}", set.values.len());
        assert!(used.iter().all(|routes| Arc::ptr_eq(&set.share(routes.clone()), routes)));
    }
}
