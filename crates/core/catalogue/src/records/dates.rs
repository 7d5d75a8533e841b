//! What calendar time does to the catalogue: credentials end, and dates from a wrong clock are corrected. Times are milliseconds since 1970.

use bytes::Bytes;
use proto::v1::{Pass, Person};

use super::Catalogue;

impl Catalogue {
    /// Returns the first end of a credential after `time`.
    pub fn next_end(&self, time: u64) -> Option<u64> {
        self.ends.range((time.saturating_add(1), Bytes::new())..).next().map(|((ends, _), ())| *ends)
    }

    /// Returns the catalogue without the credentials that had ended at `time`.
    pub fn without_ended(&self, time: u64) -> Catalogue {
        let mut rest = self.clone();
        for ((_, key), ()) in self.ends.into_iter().take_while(|((ends, _), ())| *ends <= time) {
            rest.remove_credential(key);
        }
        rest
    }

    /// Moves the dates that a wrong clock has put into the future to `now`. Otherwise a token for an hour would last until that date, and
    /// a tenant would see no history before it.
    pub fn set_back(&mut self, now: u64) {
        let before = self.clone();
        for credential in before.credentials(0).filter(|credential| credential.began > now) {
            let ends =
                if credential.ends == 0 { 0 } else { now + credential.ends.saturating_sub(credential.began) };
            self.remove_credential(&credential.key);
            self.insert_credential(Pass { began: now, ends, ..credential.clone() });
        }
        for person in before.people().filter(|person| person.since > now) {
            self.remove(&person);
            self.insert(&Person { since: now, ..person });
        }
        for mut tenant in before.tenants().values().cloned() {
            tenant.domains_since.iter_mut().for_each(|since| *since = now.min(*since));
            self.insert_tenant(tenant);
        }
        self.version += 1;
    }
}
