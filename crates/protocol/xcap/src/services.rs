//! Reads lists with their references: the services of rls-services (RFC 4826 section 4.5), and the lists to which rules refer (OMA
//! XDM, `<external-list>`).

use std::collections::{BTreeMap, BTreeSet};

use crate::document::{Document, Element};
use crate::refusal::XcapRefusal;
use crate::selector::Terminal;
use crate::stored::Stored;
use crate::target::{XcapTarget, decoded};
use crate::usage::{RESOURCE_LISTS, RLS_SERVICES};

/// The elements that are read for all lists together: a hundred services could refer to the same long list.
const MAX_ELEMENTS: usize = 131_072;
/// The different references, multiplied by the bytes of the document in which each of them is searched.
const MAX_SEARCHED_BYTES: usize = 1 << 27;

/// A list with the URI to which watchers subscribe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListService {
    pub uri: String,
    /// The addresses in the list, each once, in the order of the documents. References to other users, to other servers or to
    /// nothing are skipped.
    pub entries: Vec<ServiceEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceEntry {
    pub uri: String,
    /// The display name, or empty.
    pub name: String,
}

/// Returns the services of the user with these addresses. Both documents are as stored; `resource_lists` may be empty.
pub fn services_of(
    users: &[&str],
    rls_services: &[u8],
    resource_lists: &[u8],
) -> Result<Vec<ListService>, XcapRefusal> {
    let is = |element: &Element, name| element.namespace() == RLS_SERVICES && element.local_name() == name;
    let (_, document) = Document::parse_stored(rls_services)?;
    let lists = Lists::parse(resource_lists)?;
    let services =
        || document.root().children().flat_map(Element::children).filter(|child| is(child, "service"));
    let references = services().flat_map(Element::children).filter(|child| is(child, "resource-list"));
    let mut reader = Reader::new(&lists, references.map(Element::text));
    reader.users.extend(users.iter().map(|user| (*user).to_owned()));
    services().map(|service| reader.service(service)).collect()
}

/// Returns the URIs in the list of each anchor; none if that list does not exist.
pub fn members_of(anchors: &[&str], resource_lists: &[u8]) -> Result<Vec<Vec<String>>, XcapRefusal> {
    let lists = Lists::parse(resource_lists)?;
    let mut reader = Reader::new(&lists, anchors);
    let members = |anchor: &&str| {
        let list = reader.resolve(anchor, "list")?.map(|list| reader.service(list)).transpose()?;
        Ok(list.unwrap_or_default().entries.into_iter().map(|entry| entry.uri).collect())
    };
    anchors.iter().map(members).collect()
}

/// The resource-lists document of a user.
struct Lists<'t> {
    stored: Stored<'t>,
    document: Option<Document<'t>>,
}

impl<'t> Lists<'t> {
    fn parse(stored: &'t [u8]) -> Result<Lists<'t>, XcapRefusal> {
        let parsed = (!stored.is_empty()).then(|| Document::parse_stored(stored)).transpose()?;
        let document = parsed.map(|(_, document)| document);
        Ok(Lists { stored: Stored::parse(stored), document })
    }
}

/// Follows the XCAP URIs that refer to the lists of the user.
struct Reader<'t> {
    lists: &'t Lists<'t>,
    /// Addresses of the user.
    users: BTreeSet<String>,
    references: BTreeMap<String, Option<Element<'t>>>,
    elements: usize,
}

impl<'t> Reader<'t> {
    /// `checked`: references that name the user by one of its addresses, because others were refused when they were stored.
    fn new(lists: &'t Lists<'t>, checked: impl IntoIterator<Item = impl AsRef<str>>) -> Reader<'t> {
        let targets = checked.into_iter().filter_map(|uri| XcapTarget::of_reference(uri.as_ref()));
        let users = targets.filter_map(|target| target.user().map(str::to_owned)).collect();
        Reader { lists, users, references: BTreeMap::new(), elements: 0 }
    }

    /// Reads a service or a list.
    fn service(&mut self, element: Element<'t>) -> Result<ListService, XcapRefusal> {
        let uri = |element: Element| decoded(element.value("uri").unwrap_or_default().trim()).into_owned();
        let mut service = ListService { uri: uri(element), ..ListService::default() };
        let mut addresses = BTreeSet::new();
        // The places to which references lead. Each is read once, because lists can refer to each other.
        let mut visited = BTreeSet::new();
        // The last one is read next.
        let mut pending = vec![element];
        while let Some(element) = pending.pop() {
            self.elements += 1;
            if self.elements > MAX_ELEMENTS {
                let fault =
                    format!("the lists have more than {MAX_ELEMENTS} entries together; refer to fewer");
                return Err(XcapRefusal::Constraint(fault));
            }
            if ![RLS_SERVICES, RESOURCE_LISTS].contains(&element.namespace()) {
                continue;
            }
            let attribute = |name: &str| element.value(name).unwrap_or_default().trim().to_owned();
            let (reference, name) = match element.local_name() {
                "service" | "list" => {
                    pending.extend(element.children().rev());
                    continue;
                }
                "entry" => {
                    // The schema has the name first.
                    let name = element.children().next().filter(|child| child.local_name() == "display-name");
                    let entry =
                        ServiceEntry { uri: uri(element), name: name.map(Element::text).unwrap_or_default() };
                    // A long entry counts as several, so that the limit bounds the memory too.
                    self.elements += (entry.uri.len() + entry.name.len()) / 128;
                    if !entry.uri.is_empty() && addresses.insert(entry.uri.clone()) {
                        service.entries.push(entry);
                    }
                    continue;
                }
                "resource-list" => (element.text(), "list"),
                "external" => (attribute("anchor"), "list"),
                "entry-ref" => (attribute("ref"), "entry"),
                _ => continue,
            };
            self.elements += reference.len() / 128;
            let target = self.resolve(&reference, name)?;
            pending.extend(target.filter(|target| visited.insert(target.range().start)));
        }
        Ok(service)
    }

    /// `name`: the expected element. The host is not compared, because a server has several names.
    fn resolve(&mut self, uri: &str, name: &str) -> Result<Option<Element<'t>>, XcapRefusal> {
        if !self.references.contains_key(uri) {
            let count = self.references.len();
            if count * self.lists.stored.document.len() > MAX_SEARCHED_BYTES {
                let fault =
                    format!("lists of this size can have {count} references; write the entries themselves");
                return Err(XcapRefusal::Constraint(fault));
            }
            self.references.insert(uri.to_owned(), self.find(uri));
        }
        let found = self.references.get(uri).copied().flatten();
        Ok(found.filter(|element| element.namespace() == RESOURCE_LISTS && element.local_name() == name))
    }

    fn find(&self, uri: &str) -> Option<Element<'t>> {
        let target = XcapTarget::of_reference(uri)?;
        let is_own =
            self.lists.stored.existing(&target).is_ok() && self.users.iter().any(|user| target.is_of(user));
        let selector = target.node.filter(|node| is_own && node.terminal == Terminal::Element)?;
        selector.element(self.lists.document.as_ref()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "http://xcap.example.com/resource-lists/users";

    fn rls(services: &str) -> String {
        format!(
            "<rls-services xmlns='urn:ietf:params:xml:ns:rls-services' \
             xmlns:rl='urn:ietf:params:xml:ns:resource-lists'>{services}</rls-services>"
        )
    }

    fn lists(lists: &str) -> String {
        let lists =
            format!("<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'>{lists}</resource-lists>");
        String::from_utf8(Stored { document: lists.as_bytes(), name: Some("index".into()) }.to_bytes())
            .unwrap()
    }

    fn named(uri: &str, name: &str) -> ServiceEntry {
        ServiceEntry { uri: uri.into(), name: name.into() }
    }

    #[track_caller]
    fn read_as(user: &str, services: &str, lists: &str) -> Vec<Vec<String>> {
        let services = services_of(&[user], rls(services).as_bytes(), lists.as_bytes()).unwrap();
        let uris = |entries: Vec<ServiceEntry>| entries.into_iter().map(|entry| entry.uri).collect();
        services.into_iter().map(|service| uris(service.entries)).collect()
    }

    #[test]
    fn lists_within_the_document_or_outside_are_read() {
        let document = rls(&format!(
            "<service uri='sip:mybuddies@example.com'><resource-list>\n{ROOT}/sip:joe@example.com/index/~~/\
             resource-lists/list%5b@name=%22l1%22%5d\n</resource-list>\
             <packages><package>presence</package></packages></service>\
             <service uri='sip:marketing@example.com'><list name='marketing'>\
             <rl:entry uri='sip:joe@example.com'/><rl:entry uri='sip:sudhir@example.com'/></list></service>"
        ));
        let lists = lists(
            "<list name='l1'><entry uri='sip:ann@example.com'><display-name>Ann</display-name></entry></list>",
        );

        let user = "sip:joe@example.com";
        let read = services_of(&[user], document.as_bytes(), lists.as_bytes()).unwrap();

        assert_eq!(
            read,
            [
                ListService {
                    uri: "sip:mybuddies@example.com".into(),
                    entries: vec![named("sip:ann@example.com", "Ann")],
                },
                ListService {
                    uri: "sip:marketing@example.com".into(),
                    entries: vec![named("sip:joe@example.com", ""), named("sip:sudhir@example.com", "")],
                },
            ]
        );
    }

    #[test]
    fn references_are_followed_without_loops_and_duplicates() {
        let to =
            |list: &str| format!("{ROOT}/sip:a@x.test/index/~~/resource-lists/list%5b@name=%22{list}%22%5d");
        let lists = lists(&format!(
            "<list name='one'><entry uri='sip:1'/><external anchor='{}'/><entry uri='sip:3'/></list>\
             <list name='two'><list><entry uri='sip:2'/><entry uri='sip:1'/></list><external anchor='{}'/>\
             <entry-ref ref='resource-lists/users/a/index/~~/resource-lists/list%5b3%5d/entry'/></list>\
             <list><entry uri='sip:4'/></list>",
            to("two"),
            to("one"),
        ));
        let service = format!("<service uri='sip:l'><resource-list>{}</resource-list></service>", to("one"));

        let expected = ["sip:1", "sip:2", "sip:4", "sip:3"].map(str::to_owned).to_vec();
        assert_eq!(read_as("sip:a@x.test", &service, &lists), [expected]);
    }

    #[test]
    fn references_to_others_or_to_nothing_are_skipped() {
        let lists = lists("<list name='one'><entry uri='sip:1'/></list>");
        for reference in [
            &format!("{ROOT}/sip:b@x.test/index/~~/resource-lists/list"),
            &format!("{ROOT}/sip:a@x.test/other/~~/resource-lists/list"),
            &format!("{ROOT}/sip:a@x.test/index/~~/resource-lists/list%5b2%5d"),
            &format!("{ROOT}/sip:a@x.test/index/~~/resource-lists/list/entry"),
            &format!("{ROOT}/sip:a@x.test/index/~~/resource-lists/list/@name"),
            &format!("{ROOT}/sip:a@x.test/index"),
            "http://example.com/list",
            "",
        ] {
            let service = format!(
                "<service uri='sip:l'><list><rl:external anchor='{reference}'/><rl:entry uri='sip:2'/></list></service>"
            );

            assert_eq!(read_as("sip:a@x.test", &service, &lists), [["sip:2"]], "{reference}");
        }
    }

    #[test]
    fn many_services_with_one_long_list_are_refused() {
        let entries: String = (0..2_500).map(|index| format!("<entry uri='{index}'/>")).collect();
        let reference = "<resource-list>/resource-lists/users/a/index/~~/resource-lists/list</resource-list>";
        let service = format!("<service uri='l'>{reference}</service>").repeat(400);

        let read = services_of(
            &["a"],
            rls(&service).as_bytes(),
            lists(&format!("<list>{entries}</list>")).as_bytes(),
        );

        assert!(read.unwrap_err().to_string().contains("more than 131072 entries"));
    }

    #[test]
    fn uris_that_are_percent_encoded_as_a_whole_are_accepted_and_followed() {
        let to = |list: &str| {
            format!(
                "https%3A//x.test%3A8080/xcap-root/resource-lists/users/sip%3Aa%40x.test/index/~~/resource-lists/\
                 list%5B%40name%3D%22{list}%22%5D"
            )
        };
        let lists = lists(&format!(
            "<list name='granted'><entry uri='sip%3A%2B43%40x.test'/><entry uri='bob%40x.test'/></list>\
             <list name='all'><external anchor='{}'/></list>",
            to("granted")
        ));
        let services = rls(&format!(
            "<service uri='sip%3Aa%2Bpresence%40x.test'><resource-list>{}</resource-list></service>",
            to("all")
        ));

        assert_eq!(crate::check(lists.as_bytes(), crate::Usage::ResourceLists, &["a@x.test"]), Ok(()));
        assert_eq!(crate::check(services.as_bytes(), crate::Usage::RlsServices, &["a@x.test"]), Ok(()));
        let read = services_of(&["a@x.test"], services.as_bytes(), lists.as_bytes()).unwrap();
        assert_eq!((&*read[0].uri, read[0].entries.len()), ("sip:a+presence@x.test", 2));
        let members = members_of(&[&to("all"), &to("missing")], lists.as_bytes()).unwrap();
        assert_eq!(members, [vec!["sip:+43@x.test", "bob@x.test"], vec![]]);
    }
}
