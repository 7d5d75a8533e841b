//! The object ids of a tenant's users, from Graph's paged list of them. `presence` accepts no other name of a user.
//!
//! <https://learn.microsoft.com/graph/api/user-list>

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

/// The most users in a page, by Microsoft's reference.
const PAGE_SIZE: usize = 999;
const MAX_PAGES: u32 = 1_000;
/// A list counts as current for this time for each of its pages, up to [`super::UNKNOWN`]. So a small tenant finds a new user at once,
/// and a name that no user has cannot keep a large tenant listing.
const CURRENT_PER_PAGE: Duration = Duration::from_secs(10);
/// So many users are asked for by name before the tenant is listed. A few phones must not wait for the list of a large tenant.
const MAX_SINGLE_LOOKUPS: usize = 16;

/// The known ids and the progress of a list, without I/O.
///
/// While [`Self::find`] returns [`DirectoryAnswer::NeedsList`], request [`Self::next_page`] and pass its body to [`Self::add_page`].
#[derive(Default)]
pub struct Directory {
    /// Of the last complete list, or of the single lookups before the first list.
    accounts: Accounts,
    /// `None` before the first list is complete.
    current_until: Option<Instant>,
    listing: Option<Listing>,
}

#[derive(Debug, PartialEq)]
pub enum DirectoryAnswer {
    /// The object id in lower case; `None` if the tenant has no such user.
    Id(Option<String>),
    NeedsList,
}

/// A list that lacks pages. It answers nothing yet, because a later page may have a second user with the same mail address.
#[derive(Default)]
struct Listing {
    accounts: Accounts,
    pages: u32,
    next_path: String,
}

/// By a hash of the name, so that the names of users without a phone are not kept, and long names take no more memory.
type Accounts = BTreeMap<[u8; 16], Account>;

#[derive(Clone, Copy, PartialEq)]
enum Account {
    Principal(ObjectId),
    /// In many companies the principal name is an account name such as `u1234@corp.example`, and differs from the mail address.
    Mail(ObjectId),
    /// Several users have this mail address, and the wrong one would show the calls of another person.
    Ambiguous,
}

type ObjectId = [u8; 36];

#[derive(Deserialize)]
struct Page {
    value: Vec<ListedUser>,
    #[serde(rename = "@odata.nextLink")]
    next_link: Option<String>,
}

#[derive(Deserialize)]
struct ListedUser {
    id: String,
    #[serde(rename = "userPrincipalName")]
    principal_name: Option<String>,
    mail: Option<String>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub enum BadPage {
    #[error("the answer is no list of users")]
    Unreadable,
    #[error("the list of users has more than {} pages", MAX_PAGES)]
    TooMany,
}

impl Directory {
    /// `is_doubted`: the name may have passed to another user, so only a current list answers.
    pub fn find(&self, name: &str, is_doubted: bool, now: Instant) -> DirectoryAnswer {
        let id = match self.accounts.get(&hash(name)) {
            Some(Account::Principal(id) | Account::Mail(id)) => {
                Some(String::from_utf8_lossy(id).into_owned())
            }
            Some(Account::Ambiguous) | None => None,
        };
        if self.is_current(now) || id.is_some() && !is_doubted {
            DirectoryAnswer::Id(id)
        } else {
            DirectoryAnswer::NeedsList
        }
    }

    /// Returns whether a user is still asked for by name.
    pub fn allows_single_lookup(&self) -> bool {
        self.current_until.is_none() && self.listing.is_none() && self.accounts.len() < MAX_SINGLE_LOOKUPS
    }

    /// Takes the answer to a single lookup.
    pub fn add_principal(&mut self, name: &str, id: &str) {
        if let Some(id) = object_id(id) {
            self.accounts.insert(hash(name), Account::Principal(id));
        }
    }

    pub fn remove(&mut self, name: &str) {
        self.accounts.remove(&hash(name));
    }

    /// Returns the path of the next request; `None` while the last list is current.
    pub fn next_page(&self, now: Instant) -> Option<String> {
        match &self.listing {
            Some(listing) => Some(listing.next_path.clone()),
            None if self.is_current(now) => None,
            None => Some(format!("/users?$select=id,userPrincipalName,mail&$top={PAGE_SIZE}")),
        }
    }

    /// Takes the answer to [`Self::next_page`]. After an error the list begins again.
    pub fn add_page(&mut self, body: &[u8], finds_by_mail: bool, now: Instant) -> Result<(), BadPage> {
        let mut listing = self.listing.take().unwrap_or_default();
        let page: Page = serde_json::from_slice(body).map_err(|_| BadPage::Unreadable)?;
        if page.value.len() > PAGE_SIZE {
            return Err(BadPage::Unreadable);
        }
        for user in page.value {
            let id = object_id(&user.id).ok_or(BadPage::Unreadable)?;
            if let Some(name) = user.principal_name {
                listing.accounts.insert(hash(&name), Account::Principal(id));
            }
            if let Some(mail) = user.mail.filter(|_| finds_by_mail) {
                let account = listing.accounts.entry(hash(&mail)).or_insert(Account::Mail(id));
                if matches!(*account, Account::Mail(other) if other != id) {
                    *account = Account::Ambiguous;
                }
            }
        }
        listing.pages += 1;

        let Some(link) = page.next_link else {
            self.accounts = listing.accounts;
            self.current_until = Some(now + super::UNKNOWN.min(CURRENT_PER_PAGE * listing.pages));
            return Ok(());
        };
        if listing.pages >= MAX_PAGES {
            return Err(BadPage::TooMany);
        }
        // Use only the query of the link. Its host would get the token.
        let (_, query) = link.split_once('?').ok_or(BadPage::Unreadable)?;
        listing.next_path = format!("/users?{query}");
        self.listing = Some(listing);
        Ok(())
    }

    /// Makes the list begin again, because the link to its next page may have expired.
    pub fn drop_listing(&mut self) {
        self.listing = None;
    }

    fn is_current(&self, now: Instant) -> bool {
        self.current_until.is_some_and(|until| now < until)
    }
}

fn hash(name: &str) -> [u8; 16] {
    let mut hash = [0; 16];
    hash.copy_from_slice(&Sha256::digest(name.to_lowercase())[..16]);
    hash
}

fn object_id(text: &str) -> Option<ObjectId> {
    let id = ObjectId::try_from(text.as_bytes()).ok().filter(|_| super::is_object_id(text))?;
    Some(id.map(|byte| byte.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_principal_name_wins_over_a_mail_address_and_a_shared_address_finds_no_user() {
        let mut directory = Directory::default();
        let now = Instant::now();
        let first = [user(1, "u1@corp.test", "Anna@acme.test"), user(2, "u2@corp.test", "info@acme.test")];
        let second = [user(3, "u3@corp.test", "info@acme.test"), user(4, "u4@corp.test", "u1@corp.test")];

        directory.add_page(&page(&first, Some("https://other.test/x?$skiptoken=a")), true, now).unwrap();
        assert_eq!(directory.find("info@acme.test", false, now), DirectoryAnswer::NeedsList);
        assert_eq!(directory.next_page(now).unwrap(), "/users?$skiptoken=a");
        directory.add_page(&page(&second, None), true, now).unwrap();

        for (name, number) in
            [("anna@acme.test", Some(1)), ("U1@corp.test", Some(1)), ("info@acme.test", None)]
        {
            assert_eq!(directory.find(name, false, now), DirectoryAnswer::Id(number.map(id)), "{name}");
        }
    }

    #[test]
    fn an_outdated_list_answers_only_for_a_known_user_who_is_not_doubted() {
        let mut directory = Directory::default();
        let now = Instant::now();
        directory.add_page(&page(&[user(1, "u1@corp.test", "anna@acme.test")], None), false, now).unwrap();
        assert_eq!(directory.find("anna@acme.test", false, now), DirectoryAnswer::Id(None));
        assert_eq!(directory.next_page(now), None);

        let later = now + CURRENT_PER_PAGE;

        assert_eq!(directory.find("u1@corp.test", false, later), DirectoryAnswer::Id(Some(id(1))));
        assert_eq!(directory.find("u1@corp.test", true, later), DirectoryAnswer::NeedsList);
        assert_eq!(directory.find("new@corp.test", false, later), DirectoryAnswer::NeedsList);
    }

    #[test]
    fn only_the_first_few_users_are_looked_up_singly() {
        let mut directory = Directory::default();

        for number in 0..MAX_SINGLE_LOOKUPS {
            assert!(directory.allows_single_lookup());
            directory.add_principal(&format!("u{number}@corp.test"), &id(number));
        }

        assert!(!directory.allows_single_lookup());
    }

    #[test]
    fn an_unreadable_or_endless_list_is_refused() {
        let mut directory = Directory::default();
        let now = Instant::now();
        for body in ["<html>", "{}", r#"{"value": [{"id": "../me"}]}"#] {
            assert_eq!(directory.add_page(body.as_bytes(), true, now), Err(BadPage::Unreadable), "{body}");
        }

        let endless = page(&[], Some("?again"));
        let refusal = (0..MAX_PAGES).find_map(|_| directory.add_page(&endless, true, now).err());

        assert_eq!(refusal, Some(BadPage::TooMany));
    }

    fn id(number: usize) -> String {
        format!("fa8bf3dc-eca7-46b7-bad1-{number:012x}")
    }

    fn user(number: usize, name: &str, mail: &str) -> Value {
        json!({ "id": id(number), "userPrincipalName": name, "mail": mail })
    }

    fn page(users: &[Value], next_link: Option<&str>) -> Vec<u8> {
        json!({ "value": users, "@odata.nextLink": next_link }).to_string().into_bytes()
    }
}
