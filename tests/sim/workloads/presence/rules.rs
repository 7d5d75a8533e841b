//! A program that changes who may see what of the presentities.

use document_kinds::DocumentKind;

use crate::names::Address;
use crate::service::operations::Operation;
use crate::world::World;

/// What the watchers see; `None` removes the rules.
const RULES: [Option<(&str, &str)>; 4] = [
    None,
    Some(("polite-block", "")),
    Some(("allow", "<p:provide-services><p:all-services/></p:provide-services>")),
    Some((
        "allow",
        "<p:provide-services><p:all-services/></p:provide-services><p:provide-persons><p:all-persons/></p:provide-persons>\
         <p:provide-devices><p:all-devices/></p:provide-devices><p:provide-all-attributes/>",
    )),
];

impl World {
    pub fn plan_rules(&mut self) {
        for _ in 0..self.rng.between(2, 8) {
            let time = self.any_time_of_faults();
            self.at(time, World::change_rules);
        }
    }

    /// The invariants read in the log whether the change has succeeded.
    fn change_rules(&mut self) {
        let key = Address::Main(self.rng.index(2)).key();
        let document = self.pick(&RULES).map_or(String::new(), |(handling, shows)| {
            format!(
                "<c:ruleset xmlns:c=\"urn:ietf:params:xml:ns:common-policy\" xmlns:p=\"urn:ietf:params:xml:ns:pres-rules\">\
                 <c:rule id=\"a\"><c:conditions><c:identity><c:many/></c:identity></c:conditions><c:actions><p:sub-handling>\
                 {handling}</p:sub-handling></c:actions><c:transformations>{shows}</c:transformations></c:rule></c:ruleset>"
            )
        });
        self.call_api(
            key,
            None,
            Operation::SetDocument { kind: DocumentKind::Rules, document: document.into(), copy_in: None },
        );
    }
}
