//! Node selectors: the part of an XCAP URI behind `~~` (RFC 4825 sections 6.3 and 6.4).

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

use crate::document::{Document, Element};
use crate::name::Name;
use crate::refusal::{XcapRefusal, quotable};
use crate::text::encode;
use crate::usage::Usage;

const STEPS: usize = 64;

/// Selects an element, an attribute, or the namespace declarations around an element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSelector {
    steps: Vec<Step>,
    pub(crate) terminal: Terminal,
    /// As received, for URIs in conflict reports.
    query: Option<String>,
}

/// The kind of the selected node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Terminal {
    Element,
    Attribute(Name),
    Namespaces,
}

/// One step from an element to a child, as `entry[2][@uri="sip:a@example.com"]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    text: String,
    /// `None` for `*`.
    name: Option<Name>,
    /// From 1, among the children with the name.
    pub position: Option<usize>,
    attribute: Option<(Name, String)>,
}

/// What a step selects.
pub enum Selection<'t> {
    Nothing,
    One(Element<'t>),
    Several,
}

impl NodeSelector {
    pub(crate) fn parse(path: &str, query: Option<&str>, usage: Usage) -> Result<NodeSelector, XcapRefusal> {
        let unknown = |step: &str| XcapRefusal::UnknownStep(quotable(step));
        // The whole selector is decoded first, because clients escape slashes in quotes or do not.
        let text = percent_decode_str(path).decode_utf8().map_err(|_| unknown(path))?;
        let mut steps: Vec<&str> = split(&text).take(STEPS + 1).collect();
        if steps.len() > STEPS {
            return Err(XcapRefusal::UriTooLong("the node selector"));
        }
        let bindings = bindings(query.unwrap_or_default());
        let terminal = match steps.last() {
            Some(&"namespace::*") => Terminal::Namespaces,
            Some(step) => match step.strip_prefix('@') {
                Some(name) => Terminal::Attribute(Name::parse(name, &[""], &bindings, step)?),
                None => Terminal::Element,
            },
            None => return Err(unknown(&text)),
        };
        if terminal != Terminal::Element {
            steps.pop();
        }
        let steps: Vec<_> = steps
            .into_iter()
            .map(|step| Step::parse(step, usage.default_namespaces(), &bindings))
            .collect::<Result<_, _>>()?;
        match steps.is_empty() {
            true => Err(unknown(&text)),
            false => Ok(NodeSelector { steps, terminal, query: query.map(str::to_owned) }),
        }
    }

    /// Returns the selected element, or the one that has the selected attribute or namespaces.
    pub(crate) fn element<'t>(&self, document: &'t Document) -> Option<Element<'t>> {
        walk(&self.steps, document).ok()
    }

    /// Returns the parent of the selected element, and the last step.
    pub(crate) fn parent<'t>(&self, document: &'t Document) -> Result<(Element<'t>, &Step), XcapRefusal> {
        let (last, steps) = self.steps.split_last().ok_or(XcapRefusal::NoParent { ancestor: None })?;
        match walk(steps, document) {
            Ok(parent) => Ok((parent, last)),
            Err(found) => Err(self.no_parent(found)),
        }
    }

    /// Returns the element to which the selected attribute belongs.
    pub(crate) fn enclosing_element<'t>(&self, document: &'t Document) -> Result<Element<'t>, XcapRefusal> {
        walk(&self.steps, document).map_err(|found| self.no_parent(found))
    }

    /// `found`: how many steps select an element.
    fn no_parent(&self, found: usize) -> XcapRefusal {
        let steps = &self.steps[..found];
        // A slash within a step is in quotes.
        let path: Vec<_> = steps.iter().map(|step| encode(&step.text).replace('/', "%2F")).collect();
        let mut uri = path.join("/");
        if let Some(query) = self.query.as_ref().filter(|_| steps.iter().any(Step::has_prefix)) {
            uri.push('?');
            uri.push_str(query);
        }
        XcapRefusal::NoParent { ancestor: Some(uri).filter(|uri| !uri.is_empty()) }
    }
}

impl std::fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, step) in self.steps.iter().enumerate() {
            write!(f, "{}{}", if index == 0 { "" } else { "/" }, step.text)?;
        }
        match &self.terminal {
            Terminal::Element => Ok(()),
            Terminal::Attribute(name) => write!(f, "/@{}", name.local),
            Terminal::Namespaces => write!(f, "/namespace::*"),
        }
    }
}

/// Follows the steps from the root. The error is the number of steps that selected an element.
fn walk<'t>(steps: &[Step], document: &'t Document) -> Result<Element<'t>, usize> {
    let mut context = document.root();
    for (index, step) in steps.iter().enumerate() {
        match step.select(context) {
            Selection::One(element) => context = element,
            Selection::Nothing | Selection::Several => return Err(index),
        }
    }
    Ok(context)
}

impl Step {
    fn parse(text: &str, default: &[&str], bindings: &BTreeMap<String, String>) -> Result<Step, XcapRefusal> {
        let unknown = || XcapRefusal::UnknownStep(quotable(text));
        let (name, mut predicates) = text.split_at(text.find('[').unwrap_or(text.len()));
        let name = match name {
            "*" => None,
            name => Some(Name::parse(name, default, bindings, text)?),
        };
        let mut position = None;
        if let Some((digits, rest)) = predicates.strip_prefix('[').and_then(|rest| rest.split_once(']'))
            && !digits.is_empty()
            && digits.bytes().all(|digit| digit.is_ascii_digit())
        {
            // No document has as many elements as a number that is too large.
            position = Some(digits.parse().unwrap_or(usize::MAX));
            predicates = rest;
        }
        let mut attribute = None;
        if !predicates.is_empty() {
            let test = predicates.strip_prefix("[@").and_then(|test| test.strip_suffix(']'));
            let (name, value) = test.and_then(|test| test.split_once('=')).ok_or_else(unknown)?;
            let value = unquote(value).ok_or_else(unknown)?;
            attribute = Some((Name::parse(name, &[""], bindings, text)?, resolve_references(value)));
        }
        Ok(Step { text: text.to_owned(), name, position, attribute })
    }

    /// Returns the children to which the position refers.
    pub fn named<'t>(&self, parent: Element<'t>) -> impl Iterator<Item = Element<'t>> {
        let fits = |child: &Element| {
            self.name.as_ref().is_none_or(|name| name.is(child.namespace(), child.local_name()))
        };
        parent.children().filter(fits)
    }

    pub fn select<'t>(&self, parent: Element<'t>) -> Selection<'t> {
        let (skipped, taken) = match self.position {
            None => (0, usize::MAX),
            Some(0) => (0, 0),
            Some(position) => (position - 1, 1),
        };
        let fits = |child: &Element| {
            let test = self.attribute.as_ref();
            test.is_none_or(|(name, value)| child.attribute(name).is_some_and(|one| one.value == value))
        };
        let mut selected = self.named(parent).skip(skipped).take(taken).filter(fits);
        match (selected.next(), selected.next()) {
            (None, _) => Selection::Nothing,
            (Some(element), None) => Selection::One(element),
            (Some(_), Some(_)) => Selection::Several,
        }
    }

    fn has_prefix(&self) -> bool {
        self.text.contains(':')
    }
}

/// Splits a selector at the slashes outside quotes.
fn split(selector: &str) -> impl Iterator<Item = &str> {
    let mut quote = None;
    selector.split(move |character| {
        match quote {
            Some(open) if open == character => quote = None,
            None if matches!(character, '"' | '\'') => quote = Some(character),
            _ => {}
        }
        quote.is_none() && character == '/'
    })
}

/// Returns the text between two equal quotes, if it has none of them itself.
pub fn unquote(text: &str) -> Option<&str> {
    ['"', '\''].into_iter().find_map(|quote| {
        let inner = text.strip_circumfix(quote, quote)?;
        (!inner.contains(quote)).then_some(inner)
    })
}

/// Resolves the references that XML predefines. Clients have no reason for others in a URI.
fn resolve_references(value: &str) -> String {
    let value =
        value.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&apos;", "'");
    value.replace("&amp;", "&")
}

/// Reads the `xmlns(prefix=namespace)` parts of a query; those of other schemes are ignored. In all of them `^` escapes
/// parentheses and itself (XPointer Framework).
fn bindings(query: &str) -> BTreeMap<String, String> {
    let query = percent_decode_str(query).decode_utf8_lossy();
    let mut bindings = BTreeMap::new();
    let mut rest = &*query;
    while let Some((scheme, data)) = rest.split_once('(') {
        let (mut value, mut depth, mut is_escaped, mut end) = (String::new(), 1, false, data.len());
        for (at, character) in data.char_indices() {
            match character {
                '^' if !is_escaped => {
                    is_escaped = true;
                    continue;
                }
                '(' if !is_escaped => depth += 1,
                ')' if !is_escaped => depth -= 1,
                _ => {}
            }
            if depth == 0 {
                end = at + 1;
                break;
            }
            is_escaped = false;
            value.push(character);
        }
        if scheme.trim() == "xmlns"
            && let Some((prefix, namespace)) = value.split_once('=')
        {
            bindings.insert(prefix.trim().to_owned(), namespace.trim().to_owned());
        }
        rest = &data[end..];
    }
    bindings
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// The first two documents are those of RFC 4825 sections 6.3 and 6.4, in namespaces of a known usage.
    const WATCHERS: &str = "<watcherinfo xmlns='urn:ietf:params:xml:ns:pidf' version='0' state='full'>\n\
        <watcher-list resource='sip:professor@example.net' package='presence'>\n\
        <watcher status='active' id='8ajksjda7s' event='approved'>sip:userA@example.net</watcher>\n\
        <watcher status='pending' id='hh8juja87s997-ass7' event='subscribe'>sip:userB@example.org</watcher>\n\
        </watcher-list></watcherinfo>";
    const SPACES: &str = "<?xml version=\"1.0\"?>\n<foo xmlns=\"urn:ietf:params:xml:ns:pidf\">\n\
        <ns1:bar xmlns:ns1=\"urn:test:namespace1-uri\" xmlns=\"urn:test:namespace1-uri\">\n<baz/>\n\
        <ns2:baz xmlns:ns2=\"urn:test:namespace2-uri\"/>\n</ns1:bar>\n\
        <ns3:hi xmlns:ns3=\"urn:test:namespace3-uri\">\n<there/>\n</ns3:hi>\n</foo>";
    const LISTS: &str = "<a xmlns='urn:ietf:params:xml:ns:pidf' xmlns:x='urn:x'><b n='1'/><c n='1' x:n='9'/>\
        <b n='2' m='a/&quot;b&quot;'/><b n='R&amp;D'/><x:b n='2'/></a>";

    fn parse(path: &str, query: &str) -> Result<NodeSelector, XcapRefusal> {
        NodeSelector::parse(path, Some(query).filter(|query| !query.is_empty()), Usage::PidfManipulation)
    }

    #[test]
    fn a_selector_selects_one_element_or_none() {
        let one = "xmlns(a=urn:test:namespace1-uri)xmlns(b=urn:test:namespace1-uri)";
        let two = "xmlns(a=urn:test:namespace1-uri)%20xmlns(b=urn:test:namespace2-uri)\
            xmlns(d=urn:ietf:params:xml:ns:pidf)";
        for (document, path, query, expected) in [
            (
                WATCHERS,
                "watcherinfo/watcher-list/watcher%5b@id=%228ajksjda7s%22%5d",
                "",
                "<watcher status='active' id='8ajksjda7s' event='approved'>sip:userA@example.net</watcher>",
            ),
            (SPACES, "foo/a:bar/b:baz", one, "<baz/>"),
            (SPACES, "foo/a:bar/b:baz", two, "<ns2:baz xmlns:ns2=\"urn:test:namespace2-uri\"/>"),
            (SPACES, "d:foo/a:bar/b:baz", two, "<ns2:baz xmlns:ns2=\"urn:test:namespace2-uri\"/>"),
            (SPACES, "foo/bar/baz", "", ""),
            (LISTS, "a/b[2]", "", "<b n='2' m='a/&quot;b&quot;'/>"),
            (LISTS, "a/*[2]", "", "<c n='1' x:n='9'/>"),
            (LISTS, "*/*[5]", "", "<x:b n='2'/>"),
            (LISTS, "a/b", "", ""),
            (LISTS, "a/b[0]", "", ""),
            (LISTS, "a/b[4]", "", ""),
            (LISTS, "a/b[99999999999999999999999]", "", ""),
            (LISTS, "a/b[2][@n=\"1\"]", "", ""),
            (LISTS, "a/*[@n='2']", "", ""),
            (LISTS, "a/b[@n='R&amp;D']", "", "<b n='R&amp;D'/>"),
            (LISTS, "a/b[@n='R%26D']", "", "<b n='R&amp;D'/>"),
            (LISTS, "a/b[@m='a/\"b\"']", "", "<b n='2' m='a/&quot;b&quot;'/>"),
            (LISTS, "a/b[@m='a%2F%22b%22']", "", "<b n='2' m='a/&quot;b&quot;'/>"),
            (LISTS, "a/*[@y:n='9']", "element(/1)xmlns(y=urn:x)", "<c n='1' x:n='9'/>"),
            (LISTS, "a/*[@x:n='9']", "xmlns(x=urn:^(x^))", ""),
            (LISTS, "a/b[1][@xmlns='urn:ietf:params:xml:ns:pidf']", "", ""),
        ] {
            let document = Document::parse(document).unwrap();

            let selected = parse(path, query).unwrap().element(&document).map(Element::source);

            assert_eq!(selected.unwrap_or_default(), expected, "{path}?{query}");
        }
    }

    #[test]
    fn a_step_outside_the_grammar_is_not_found() {
        for path in [
            "",
            "/",
            "a/",
            "a//b",
            "a[]",
            "a[1",
            "a[-1]",
            "a[b]",
            "a[1][2]",
            "a[@b]",
            "a[@b=c]",
            "a[@b=\"c]",
            "a[@b='c'][1]",
            "a[@b='c'][@d='e']",
            "a[last()]",
            "a/@b/c",
            "@a",
            "namespace::*",
            "a/text()",
            "a b",
            "a:b:c",
            "%FF",
        ] {
            let refusal = parse(path, "xmlns(a=urn:a)").unwrap_err();

            assert_matches!(refusal, XcapRefusal::UnknownStep(_), "{path}: {refusal}");
            assert_eq!(refusal.status(), 404);
        }
    }

    #[test]
    fn a_prefix_without_a_declaration_is_a_bad_request() {
        for query in ["", "xmlns(b=urn:b)", "other(a=urn:a)", "xmlns(a", "a=b&c=d", "((((", "xmlns(^"] {
            let refusal = parse("a:b", query).unwrap_err();

            assert_eq!(
                (refusal.status(), refusal),
                (400, XcapRefusal::UndeclaredPrefix("a".into())),
                "{query}"
            );
        }
    }

    #[test]
    fn a_selector_has_at_most_64_steps() {
        assert!(parse(&["a"; 64].join("/"), "").is_ok());
        assert_eq!(parse(&["a"; 65].join("/"), "").unwrap_err().status(), 414);
    }
}
