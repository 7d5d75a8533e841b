//! The copy of a presence document that a watcher keeps and patches (RFC 5261), for tests.

use std::collections::{BTreeMap, BTreeSet};

use crate::format::markup::{Markup, Node};
use crate::format::{DocumentLimits, xml};

const PIDF_DIFF: &str = "urn:ietf:params:xml:ns:pidf-diff";

/// A namespace and a local name.
type Name = (String, String);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Element {
    name: Name,
    attributes: BTreeMap<Name, String>,
    content: Vec<Content>,
}

#[derive(Clone, Debug, PartialEq)]
enum Content {
    Element(Element),
    Text(String),
}

/// A document that was received whole, and patched since.
#[derive(Clone, Debug, PartialEq)]
pub struct LocalCopy {
    /// The node above the root element, at which selectors begin.
    document: Element,
    /// The prefixes that the root declares, with their namespaces.
    declared: BTreeSet<(String, String)>,
}

/// The one node that a selector finds: an element or a text by the positions on the way to it, or an attribute.
struct Target {
    way: Vec<usize>,
    attribute: Option<Name>,
}

impl LocalCopy {
    pub fn of(document: &str) -> LocalCopy {
        let markup = xml::read(document.as_bytes(), &DocumentLimits::COMPOSED).expect(document);
        let root = Content::Element(element(&markup, markup.root()));
        let document = Element { content: vec![root], ..Element::default() };
        LocalCopy { document, declared: declarations(markup.root()) }
    }

    /// Applies the operations of a `pidf-diff` document. Panics if one of them fails.
    pub fn patch(&mut self, difference: &str) {
        let markup = xml::read(difference.as_bytes(), &DocumentLimits::COMPOSED).expect(difference);
        assert_eq!(markup.root().expanded_name(), (PIDF_DIFF, "pidf-diff"));
        for declaration in declarations(markup.root()) {
            let is_declared = declaration.1 == PIDF_DIFF || self.declared.contains(&declaration);
            assert!(is_declared, "{declaration:?} is not declared in the copy: {difference}");
        }
        for operation in markup.root().children() {
            let selector = operation.attribute("sel").expect("an operation has a selector");
            let target = self.locate(&selector, operation);
            let content = element(&markup, operation).content;
            match operation.expanded_name() {
                (PIDF_DIFF, "add") => self.add(target, content, operation),
                (PIDF_DIFF, "replace") => self.replace(target, content),
                (PIDF_DIFF, "remove") => self.remove(target),
                other => panic!("unknown operation {other:?}"),
            }
        }
    }

    fn add(&mut self, target: Target, content: Vec<Content>, operation: Node) {
        if let Some(name) = operation.attribute("type") {
            let name = name.strip_prefix('@').expect("only attributes are added by type");
            let name = (String::new(), name.to_owned());
            self.element(&target.way).attributes.insert(name, text(content));
            return;
        }
        let (last, parent) = target.way.split_last().expect("the target is an element");
        let (parent, at) = match operation.attribute("pos").as_deref() {
            None => (&*target.way, self.element(&target.way).content.len()),
            Some("prepend") => (&*target.way, 0),
            Some("before") => (parent, *last),
            Some("after") => (parent, last + 1),
            Some(other) => panic!("unknown position {other}"),
        };
        assert!(!parent.is_empty(), "a document has one root");
        self.element(parent).content.splice(at..at, content);
    }

    fn replace(&mut self, target: Target, mut content: Vec<Content>) {
        if let Some(name) = target.attribute {
            *self.element(&target.way).attributes.get_mut(&name).unwrap() = text(content);
            return;
        }
        assert_eq!(content.len(), 1, "one node is replaced by one");
        let (last, parent) = target.way.split_last().unwrap();
        let node = &mut self.element(parent).content[*last];
        let new = content.remove(0);
        assert_eq!(std::mem::discriminant(node), std::mem::discriminant(&new));
        *node = new;
    }

    fn remove(&mut self, target: Target) {
        if let Some(name) = target.attribute {
            self.element(&target.way).attributes.remove(&name);
            return;
        }
        let (last, parent) = target.way.split_last().unwrap();
        assert!(!parent.is_empty(), "the root is not removed");
        self.element(parent).content.remove(*last);
    }

    /// Finds the only node that a selector matches.
    fn locate(&mut self, selector: &str, context: Node) -> Target {
        let mut found = vec![Vec::new()];
        let mut attribute = None;
        for step in steps(selector) {
            if let Some(name) = step.strip_prefix('@') {
                attribute = Some((String::new(), name.to_owned()));
                break;
            }
            found = found.iter().flat_map(|way| self.children(way, &step, context)).collect();
        }
        assert_eq!(found.len(), 1, "{selector} matches {} nodes", found.len());
        Target { way: found.remove(0), attribute }
    }

    /// Returns the children that one step of a selector matches.
    fn children(&mut self, way: &[usize], step: &str, context: Node) -> Vec<Vec<usize>> {
        let mut parts = step.split('[');
        let test = parts.next().unwrap();
        let content = &self.element(way).content;
        let mut matching: Vec<usize> = (0..content.len())
            .filter(|&at| match &content[at] {
                Content::Text(_) => test == "text()",
                Content::Element(child) => test == "*" || child.name == expand(test, context),
            })
            .collect();
        for predicate in parts {
            let predicate = predicate.strip_suffix(']').expect("a predicate ends with a bracket");
            matching = match predicate.strip_prefix('@').and_then(|rest| rest.split_once('=')) {
                None => matching[predicate.parse::<usize>().expect("a position") - 1..][..1].to_vec(),
                Some((name, value)) => {
                    let value = value.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap();
                    let name = (String::new(), name.to_owned());
                    let has_value = |at: &usize| match &content[*at] {
                        Content::Element(child) => {
                            child.attributes.get(&name).is_some_and(|one| one == value)
                        }
                        Content::Text(_) => false,
                    };
                    matching.into_iter().filter(has_value).collect()
                }
            };
        }
        matching.into_iter().map(|at| [way, &[at]].concat()).collect()
    }

    fn element(&mut self, way: &[usize]) -> &mut Element {
        way.iter().fold(&mut self.document, |element, &at| match &mut element.content[at] {
            Content::Element(child) => child,
            Content::Text(text) => panic!("{text:?} is no element"),
        })
    }
}

/// Splits a selector at the slashes outside of predicates.
fn steps(selector: &str) -> Vec<String> {
    let mut steps = vec![String::new()];
    let mut is_quoted = false;
    for character in selector.chars() {
        is_quoted ^= character == '\'';
        match character {
            '/' if !is_quoted => steps.push(String::new()),
            _ => steps.last_mut().unwrap().push(character),
        }
    }
    steps
}

/// Resolves a name of a selector. Unlike in XPath, the default namespace applies (section 4.2.1).
fn expand(name: &str, context: Node) -> Name {
    let (prefix, local) = name.split_once(':').unwrap_or(("", name));
    let mut declarations = context.bindings().iter().chain(context.surrounding_bindings());
    let declaration = declarations.find(|one| one.prefix == prefix);
    assert!(declaration.is_some() || prefix.is_empty(), "{prefix} is not declared");
    (declaration.map_or_else(String::new, |one| one.uri.to_string()), local.to_owned())
}

fn declarations(root: Node) -> BTreeSet<(String, String)> {
    root.bindings().iter().map(|one| (one.prefix.to_owned(), one.uri.to_string())).collect()
}

fn element(markup: &Markup, node: Node) -> Element {
    let (namespace, local) = node.expanded_name();
    let attributes = node.attributes().iter().map(|attribute| {
        let namespace = node.binding_of(attribute).map_or(attribute.prefix, |binding| &binding.uri);
        ((namespace.to_owned(), attribute.local.to_owned()), attribute.value().into_owned())
    });
    let span = |node: Node| &markup.elements[node.position() as usize];
    // White space is text in an element without children, except in the root, which has only elements.
    let is_leaf = node.children().next().is_none() && node.position() > 0;
    let mut content = Vec::new();
    let mut from = span(node).inner.start;
    let gap = |from: u32, to: u32| {
        let text = xml::plain_text(&markup.text[from as usize..to as usize]);
        let is_text = if is_leaf { !text.is_empty() } else { !text.trim().is_empty() };
        is_text.then_some(Content::Text(text))
    };
    for child in node.children() {
        content.extend(gap(from, span(child).outer.start));
        content.push(Content::Element(element(markup, child)));
        from = span(child).outer.end;
    }
    content.extend(gap(from, span(node).inner.end));
    Element { name: (namespace.to_owned(), local.to_owned()), attributes: attributes.collect(), content }
}

fn text(content: Vec<Content>) -> String {
    let text = content.into_iter().map(|one| match one {
        Content::Text(text) => text,
        Content::Element(element) => panic!("{element:?} is no text"),
    });
    text.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMESPACES: &str = "xmlns='urn:ietf:params:xml:ns:pidf' xmlns:d='urn:ietf:params:xml:ns:pidf:data-model' \
                              xmlns:r='urn:ietf:params:xml:ns:pidf:rpid' entity='pres:someone@example.com'";

    fn presence(priority: &str, basic: &str, added: &str, busy: &str) -> String {
        format!(
            "<presence {NAMESPACES}>
               <tuple id='cg231jcr'><status><basic>open</basic></status>
                 <contact priority='{priority}'>im:pep@example.com</contact></tuple>
               <tuple id='r1230d'><status><basic>{basic}</basic></status></tuple>
               {added}<note xml:lang='en'>Full</note>
               <d:person id='p123'><r:activities><r:on-the-phone/>{busy}</r:activities></d:person>
             </presence>"
        )
    }

    #[test]
    fn the_operations_of_rfc_5262_section_6_are_applied() {
        let added = "<tuple id='ert4773'><status><basic>open</basic></status></tuple>";
        let operations = format!(
            "<p:pidf-diff {NAMESPACES} xmlns:p='{PIDF_DIFF}' version='568'>
               <p:add sel='presence/note' pos='before'>{added}</p:add>
               <p:replace sel=\"*/tuple[@id='r1230d']/status/basic/text()\">open</p:replace>
               <p:remove sel='*/d:person/r:activities/r:busy' ws='after'/>
               <p:replace sel=\"*/tuple[@id='cg231jcr']/contact/@priority\">0.7</p:replace>
             </p:pidf-diff>"
        );
        let mut copy = LocalCopy::of(&presence("1.0", "closed", "", "<r:busy/>"));

        copy.patch(&operations);

        assert_eq!(copy, LocalCopy::of(&presence("0.7", "open", added, "")));
    }
}
