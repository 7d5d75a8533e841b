//! A program that changes who may see what of the presentities.

use facts::Fact;
use placement::PresentityKey;
use presence::position::Position;
use presence_agent::api::{ApiRequest, ApiTicket, SetDocument};
use presence_agent::driver::Input;

use crate::event::Event;
use crate::invariants::Check;
use crate::names::DOMAIN;
use crate::network::Running;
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
    pub(crate) fn plan_rules(&mut self, until: u64) {
        for _ in 0..self.rng.between(2, 8) {
            let (at, user) = (self.rng.between(1_500, until), self.rng.index(2));
            let rules = self.rng.index(RULES.len());
            self.queue.push(at, Event::Rules { user, rules });
        }
    }

    /// Changes the rules at any running node. Whether that succeeds, only the log shows.
    pub(crate) fn change_rules(&mut self, user: usize, rules: usize) -> Check {
        let node = self.rng.index(self.nodes.len());
        if self.network.running(node) != Running::Yes {
            return Ok(());
        }
        let key = PresentityKey::restored(&format!("{}@{DOMAIN}", ["alice", "bob"][user]));
        let document = RULES[rules].map_or(String::new(), |(handling, shows)| {
            format!(
                "<c:ruleset xmlns:c=\"urn:ietf:params:xml:ns:common-policy\" xmlns:p=\"urn:ietf:params:xml:ns:pres-rules\">\
                 <c:rule id=\"a\"><c:conditions><c:identity><c:many/></c:identity></c:conditions><c:actions><p:sub-handling>\
                 {handling}</p:sub-handling></c:actions><c:transformations>{shows}</c:transformations></c:rule></c:ruleset>"
            )
        });
        self.trace(|| format!("rules {rules} for {key} at node {node}"));
        let (now, fact, write) = (self.now_of(node), Fact::Rules, Default::default());
        let agent = &mut self.nodes[node].agent;
        let replaces = agent.document(&key, fact).map_or(Position::default(), |(_, at)| at);
        let change = SetDocument { key, fact, document: document.into(), replaces, write };
        agent.handle(Input::Api(ApiTicket(0), ApiRequest::SetDocument(change)), now);
        self.handle_agent_outputs(node)
    }
}
