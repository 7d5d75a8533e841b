//! Finds people by name and department. Every department and every tenant is a list that phones can subscribe to.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use placement::PresentityKey;
use proto::v1::{self, Person};

use crate::domain_of;
use crate::records::{Catalogue, Encoded};
use crate::succession::has_left;
use crate::words::{Rank, Searched, Words, fold, slug, spellings};

/// The user in the address of a tenant's list, and the begin of that of a department's.
pub(crate) const EVERYBODY: &str = "everybody";
pub(crate) const DEPARTMENT: &str = "department.";
/// The address of each list that follows from the catalogue begins with one of these.
pub const LIST_PREFIXES: [&str; 2] = [EVERYBODY, DEPARTMENT];
/// Separates the parts of a sort key. It is lower than any character of a name.
const NEXT: char = '\0';
const HIDDEN: &str = "hidden";

/// Which people are found. An empty text selects all.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeopleQuery<'a> {
    pub domains: &'a [String],
    /// Only the people who have one of these addresses.
    pub addresses: &'a [String],
    pub search: &'a str,
    /// As [`slug`] returns it.
    pub department: &'a str,
    /// People to whom billing gives another tenant are left out.
    pub billing_tenant: &'a str,
    /// Includes the people who are being erased or have left.
    pub has_hidden: bool,
}

/// A part of the people whom a query finds.
#[derive(Default)]
pub struct FoundPage<'a> {
    pub people: Vec<Found<'a>>,
    /// The people on all pages.
    pub count: usize,
    /// Those that the query finds without its search and its department.
    pub departments: Vec<v1::Department>,
}

/// A person who was found. Decoding takes far longer than finding.
pub struct Found<'a> {
    key: SortKey<'a>,
    person: &'a Encoded,
}

struct SortKey<'a> {
    department: &'a str,
    /// The folded name, department and addresses.
    text: &'a str,
    address: &'a str,
    billing_tenant: &'a str,
    is_hidden: bool,
    /// The spellings of the name.
    name: &'a str,
}

impl Catalogue {
    /// Returns people by domain, department and name.
    pub fn find<'a>(&'a self, query: PeopleQuery<'a>) -> impl Iterator<Item = Found<'a>> {
        let words = self.words(query);
        let prefix = move |domain: &String| match query.department {
            "" => format!("{domain}{NEXT}"),
            department => format!("{domain}{NEXT}{department}{NEXT}"),
        };
        // The whole sort key of a person is a prefix too.
        let named: BTreeSet<_> = query
            .addresses
            .iter()
            .filter_map(|address| self.person(address.trim_start_matches("sip:")))
            .map(|person| sort_key(&person))
            .collect();
        let prefixes = query.domains.iter().map(prefix).flat_map(move |prefix| match query.addresses {
            [] => vec![prefix],
            _ => named.iter().filter(|key| key.starts_with(&prefix)).cloned().collect(),
        });
        let people = prefixes.flat_map(|prefix| self.sorted_from(prefix));
        people.map(|(key, person)| Found { key: SortKey::of(key), person }).filter(
            move |Found { key, .. }| {
                (query.has_hidden || !key.is_hidden)
                    && are_colleagues(query.billing_tenant, key.billing_tenant)
                    && key.rank(&words).is_some()
            },
        )
    }

    /// Returns the people at `places` among those whom the query finds and whose main addresses `selects` accepts. Reads each person once.
    /// With a search the best matches come first.
    // Not generic, because the loop would then have the optimisation of its caller, which is for size.
    pub fn page<'a>(
        &'a self,
        query: PeopleQuery<'a>,
        selects: &dyn Fn(&str) -> bool,
        places: Range<usize>,
    ) -> FoundPage<'a> {
        let words = self.words(query);
        let mut page = FoundPage::default();
        let mut matches = Vec::new();
        let mut departments = BTreeMap::new();
        let mut all = self.find(PeopleQuery { search: "", department: "", ..query }).peekable();
        while let Some(first) = all.peek() {
            let slug = first.key.department;
            let new = || v1::Department { slug: slug.to_owned(), name: first.person().department, people: 0 };
            let department = departments.entry(slug).or_insert_with(new);
            let is_wanted = query.department.is_empty() || query.department == slug;
            while let Some(found) = all.next_if(|found| found.key.department == slug) {
                department.people += 1;
                if !is_wanted || !selects(found.address()) {
                    continue;
                }
                if words.is_empty() {
                    page.add(found, &places);
                } else if let Some(rank) = found.key.rank(&words) {
                    matches.push((rank, found));
                }
            }
        }
        matches.sort_by_key(|(rank, _)| *rank);
        // The direct numbers of a company share most digits, so `220` would find everybody beside the holder of that extension.
        if words.is_number() && matches.first().is_some_and(|(best, _)| *best < Rank::Inside) {
            matches.retain(|(rank, _)| *rank < Rank::Inside);
        }
        for (_, found) in matches {
            page.add(found, &places);
        }
        page.departments.extend(departments.into_values().filter(|department| !department.slug.is_empty()));
        page
    }

    /// A mail address matches only as a whole. Colleagues may not read it, and could otherwise find it out letter by letter.
    fn words(&self, query: PeopleQuery<'_>) -> Words {
        let is_in_scope =
            |person: &Person| query.domains.iter().any(|domain| domain == domain_of(&person.address));
        Words::of(query.search).with_main_addresses(|address| {
            if address.starts_with('@') {
                return None;
            }
            let mut people = self.person(address).into_iter().chain(self.with_mail(address));
            people.find(is_in_scope).map(|person| person.address)
        })
    }
}

impl<'a> FoundPage<'a> {
    fn add(&mut self, found: Found<'a>, places: &Range<usize>) {
        if places.contains(&self.count) {
            self.people.push(found);
        }
        self.count += 1;
    }
}

impl Found<'_> {
    pub fn address(&self) -> &str {
        self.key.address
    }

    /// Returns the folded name, department and addresses.
    pub(crate) fn text(&self) -> &str {
        self.key.text
    }

    pub fn person(&self) -> Person {
        self.person.decoded()
    }
}

impl<'a> SortKey<'a> {
    fn of(key: &'a str) -> SortKey<'a> {
        let mut parts = key.split(NEXT).skip(1);
        let [department, text, address, billing_tenant, hidden, name] =
            [(); 6].map(|()| parts.next().unwrap_or_default());
        SortKey { department, text, address, billing_tenant, is_hidden: hidden == HIDDEN, name }
    }

    fn rank(&self, words: &Words) -> Option<Rank> {
        if words.is_empty() {
            return Some(Rank::Exact);
        }
        words.rank(Searched { text: self.text, name: self.name, addresses: self.address })
    }
}

/// Returns the text by which a person is sorted and searched.
pub(crate) fn sort_key(person: &Person) -> String {
    let users = [&person.address]
        .into_iter()
        .chain(&person.addresses)
        .map(|address| PresentityKey::restored(address).user().into_owned());
    let text: Vec<_> = [person.name.clone()]
        .into_iter()
        .chain(users)
        .chain([person.department.clone()])
        .filter(|part| !part.is_empty())
        .collect();
    let hidden = if person.erasure > 0 || has_left(person) { HIDDEN } else { "" };
    let parts = [
        domain_of(&person.address),
        &slug(&person.department),
        &fold(&text.join(" ")),
        &person.address,
        &person.billing_tenant,
        hidden,
        &spellings(&person.name),
    ];
    parts.join(NEXT.encode_utf8(&mut [0; 1]))
}

/// Returns whether the user of an address has the form of a list of the catalogue.
pub fn is_list_name(user: &str) -> bool {
    user == EVERYBODY || user.starts_with(DEPARTMENT)
}

/// Returns the address of the list of a department; without a department that of the tenant's list.
pub fn list_address(slug: &str, domain: &str) -> String {
    if slug.is_empty() { format!("{EVERYBODY}@{domain}") } else { format!("{DEPARTMENT}{slug}@{domain}") }
}

pub(crate) fn are_colleagues(one: &str, other: &str) -> bool {
    one.is_empty() || other.is_empty() || one == other
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;

    use super::*;
    use crate::testing::{OPERATOR, applied, company};

    #[test]
    fn whole_numbers_come_first_and_then_the_beginnings_of_names() {
        let mut tenancy = company();
        for (id, name, department) in [
            (110, "Zita Berg", "Works"),
            (220, "Yan Bergmann", "Works"),
            (1100, "Ada Lindberg", "Accounts"),
            (300, "Pat O'Brien", "Bergen"),
        ] {
            let person = Person {
                id,
                address: format!("{id}@lab.test"),
                addresses: vec![format!("+49302201{id}@lab.test")],
                name: name.into(),
                department: department.into(),
                email: format!("desk{id}@mail.test"),
                ..Person::default()
            };
            tenancy = applied(&tenancy, Kind::SetPerson(person));
        }

        for (search, expected) in [
            ("110", &[110, 1100][..]),
            ("220", &[220]),
            ("1300", &[300]),
            ("030 2201110", &[110]),
            ("berg", &[110, 220, 300, 1100]),
            ("obrien", &[300]),
            ("Mueller", &[1]),
            ("desk220@mail.test", &[220]),
            ("desk220@mail", &[]),
        ] {
            let domains = tenancy.served().to_vec();
            let query = PeopleQuery { domains: &domains, search, ..PeopleQuery::default() };
            let page = tenancy.catalogue.page(query, &|_| true, 0..10);

            assert_eq!(
                Vec::from_iter(page.people.iter().map(|found| found.person().id)),
                expected,
                "{search}"
            );
            assert_eq!(page.count, expected.len());
        }
    }

    #[test]
    fn every_word_is_found_in_the_name_the_department_or_an_address_without_case_and_accents() {
        let tenancy = company();
        let found = |search| {
            let domains = tenancy.served().to_vec();
            let query = PeopleQuery { domains: &domains, search, ..PeopleQuery::default() };
            tenancy.catalogue.find(query).map(|found| found.address().to_owned()).collect::<Vec<_>>()
        };

        assert_eq!(found("muller"), ["101@lab.test"]);
        assert_eq!(found("MÜLL  anna"), ["101@lab.test"]);
        assert_eq!(found("sales"), ["101@lab.test", "bob@lab.test"]);
        assert_eq!(found("102"), ["bob@lab.test"]);
        assert!(found("anna bob").is_empty());
    }

    #[test]
    fn a_department_and_a_tenant_are_lists_for_their_own_users_only() {
        let tenancy = company();
        let list = |address, watcher| tenancy.list(address, watcher, 10).map(|people| people.len());

        assert_eq!(list("department.sales@lab.test", "dave@lab.test"), Some(2));
        assert_eq!(list("department.research-development@lab.test", "dave@lab.test"), Some(1));
        assert_eq!(list("everybody@lab.test", "dave@lab.test"), Some(3));
        assert_eq!(list("everybody@lab.test", "eve@other.test"), None);
        assert_eq!(list("department.nothing@lab.test", "dave@lab.test"), None);
        assert_eq!(list("department.@lab.test", "dave@lab.test"), None);
    }

    #[test]
    fn a_name_is_for_colleagues() {
        let tenancy = company();

        assert_eq!(tenancy.name_for("dave@lab.test", "102@lab.test").as_deref(), Some("Bob Stone"));
        assert_eq!(tenancy.name_for("eve@other.test", "102@lab.test"), None);
    }

    #[test]
    fn a_short_name_is_a_user_a_number_or_a_whole_name_and_a_misspelt_one_gets_a_suggestion() {
        let tenancy = company();
        let meant =
            |name| tenancy.address_of(&OPERATOR, name).map(|key| key.to_string()).map_err(|bad| bad.remedy);

        assert_eq!(meant("102").unwrap(), "bob@lab.test");
        assert_eq!(meant("anna muller").unwrap(), "101@lab.test");
        assert_eq!(meant("carrol").unwrap_err(), "did you mean carol@lab.test (Carol Ng)?");
        assert_eq!(meant("zoe").unwrap_err(), "write the address with its domain");
    }
}
