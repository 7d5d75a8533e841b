//! The lists to which a user can subscribe: rls-services and resource-lists documents (RFC 4826 section 4.5).

use std::collections::{BTreeMap, BTreeSet};

use crate::document::{Document, Element, to_text};
use crate::refusal::Refusal;
use crate::selector::Terminal;
use crate::target::Target;
use crate::usage::{RESOURCE_LISTS, RLS_SERVICES};

/// The elements that are read for all services of a document together: a hundred services could refer to the same long list.
const ELEMENTS: usize = 131_072;

/// A list with the URI to which watchers subscribe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    pub uri: String,
    /// The event packages; none for any.
    pub packages: Vec<String>,
    /// The addresses in the list, each once, in the order of the documents.
    pub entries: Vec<String>,
    /// References to other users, to other servers or to nothing; and `uri` itself, if the lists are too long to read.
    pub unresolved: Vec<String>,
}

/// Returns the services of `user`, an XUI. `resource_lists` is the document `index` of the same user.
pub fn services_of(
    user: &str,
    rls_services: &[u8],
    resource_lists: Option<&[u8]>,
) -> Result<Vec<Service>, Refusal> {
    let document = Document::parse(to_text(rls_services)?)?;
    let lists = resource_lists.map(|lists| Document::parse(to_text(lists)?)).transpose()?;
    let mut references = References { lists: lists.as_ref(), user, known: BTreeMap::new() };
    let mut left = ELEMENTS;
    let children = document.root().children().flat_map(Element::children);
    let services =
        children.filter(|child| child.namespace() == RLS_SERVICES && child.local_name() == "service");
    Ok(services.map(|service| read_service(service, &mut references, &mut left)).collect())
}

/// `left`: how many elements can still be read.
fn read_service<'t>(element: Element<'t>, references: &mut References<'t>, left: &mut usize) -> Service {
    let uri = element.value("uri").unwrap_or_default().trim().to_owned();
    let mut service = Service { uri, packages: Vec::new(), entries: Vec::new(), unresolved: Vec::new() };
    let mut addresses = BTreeSet::new();
    // The places to which references lead. Each is read once, because lists can refer to each other.
    let mut visited = BTreeSet::new();
    // The last one is read next.
    let mut pending = vec![element];
    while let Some(element) = pending.pop() {
        if *left == 0 {
            service.unresolved.push(service.uri.clone());
            break;
        }
        *left -= 1;
        if ![RLS_SERVICES, RESOURCE_LISTS].contains(&element.namespace()) {
            continue;
        }
        let attribute = |name: &str| element.value(name).unwrap_or_default().trim().to_owned();
        let (reference, name) = match element.local_name() {
            "service" | "list" | "packages" => {
                pending.extend(element.children().rev());
                continue;
            }
            "package" => {
                service.packages.push(element.text());
                continue;
            }
            "entry" => {
                let address = attribute("uri");
                if !address.is_empty() && addresses.insert(address.clone()) {
                    service.entries.push(address);
                }
                continue;
            }
            "resource-list" => (element.text(), "list"),
            "external" => (attribute("anchor"), "list"),
            "entry-ref" => (attribute("ref"), "entry"),
            _ => continue,
        };
        match references.resolve(&reference, name) {
            Some(target) if visited.insert(target.range().start) => pending.push(target),
            Some(_) => {}
            None => service.unresolved.push(reference),
        }
    }
    service
}

/// Finds what XCAP URIs refer to in the resource-lists document of the user.
struct References<'t> {
    lists: Option<&'t Document<'t>>,
    user: &'t str,
    known: BTreeMap<String, Option<Element<'t>>>,
}

impl<'t> References<'t> {
    /// `name`: the expected element. The host is not compared, because a server has several names.
    fn resolve(&mut self, uri: &str, name: &str) -> Option<Element<'t>> {
        if !self.known.contains_key(uri) {
            self.known.insert(uri.to_owned(), self.find(uri));
        }
        let found = self.known.get(uri).copied().flatten();
        found.filter(|element| element.namespace() == RESOURCE_LISTS && element.local_name() == name)
    }

    fn find(&self, uri: &str) -> Option<Element<'t>> {
        let target = Target::of_reference(uri)?;
        let is_own = target.document == "index" && target.is_of(self.user);
        let selector = target.node.filter(|node| is_own && node.terminal == Terminal::Element)?;
        selector.element(self.lists?)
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
        format!("<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'>{lists}</resource-lists>")
    }

    #[track_caller]
    fn read_as(user: &str, services: &str, lists: &str) -> Vec<(Vec<String>, Vec<String>)> {
        let services = services_of(user, rls(services).as_bytes(), Some(lists.as_bytes())).unwrap();
        services.into_iter().map(|service| (service.entries, service.unresolved)).collect()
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
        let lists = lists("<list name='l1'><entry uri='sip:ann@example.com'/></list>");

        let user = "sip:joe@example.com";
        let read = services_of(user, document.as_bytes(), Some(lists.as_bytes())).unwrap();

        assert_eq!(
            read,
            [
                Service {
                    uri: "sip:mybuddies@example.com".into(),
                    packages: vec!["presence".into()],
                    entries: vec!["sip:ann@example.com".into()],
                    unresolved: vec![],
                },
                Service {
                    uri: "sip:marketing@example.com".into(),
                    packages: vec![],
                    entries: vec!["sip:joe@example.com".into(), "sip:sudhir@example.com".into()],
                    unresolved: vec![],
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
        assert_eq!(read_as("sip:a@x.test", &service, &lists), [(expected, vec![])]);
    }

    #[test]
    fn references_to_others_or_to_nothing_are_named() {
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

            let expected = (vec!["sip:2".to_owned()], vec![reference.to_owned()]);
            assert_eq!(read_as("sip:a@x.test", &service, &lists), [expected], "{reference}");
        }
    }

    #[test]
    fn many_services_with_one_long_list_are_cut_off() {
        let entries: String = (0..2_500).map(|index| format!("<entry uri='{index}'/>")).collect();
        let reference = "<resource-list>/resource-lists/users/a/index/~~/resource-lists/list</resource-list>";
        let service = format!("<service uri='l'>{reference}</service>").repeat(400);

        let services = read_as("a", &service, &lists(&format!("<list>{entries}</list>")));

        assert_eq!(services[0].0.len(), 2_500);
        assert_eq!(services[399], (vec![], vec!["l".to_owned()]));
    }
}
