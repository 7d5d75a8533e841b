//! What a user does in the call queues of a PBX. It is an element of the presence document, so the rules decide who sees it, as they do
//! for the activities.

use crate::format::markup::{Namespace, Node};
use crate::format::pidf::{Document, DocumentLimits};
use crate::status::Status;
use crate::time::Timestamp;

/// A user who is logged in to at least one queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueAgent {
    /// Names without spaces.
    pub queues: Vec<String>,
    /// No queue offers calls to the agent.
    pub is_paused: bool,
    /// Of the pause; may be empty.
    pub reason: String,
    /// The begin of the pause, or else of the log-in, by the clock of the PBX.
    pub since: Option<Timestamp>,
}

const ELEMENT: &str = "agent";

impl QueueAgent {
    /// The queues that are shown of one agent.
    pub const MAX_QUEUES: usize = 32;
    /// The reason of a pause for do not disturb. The PBX keeps it, so each hub knows which pauses Vedette has set.
    pub const OWN_REASON: &str = "Do not disturb (Vedette)";

    /// Reads the agent in a presence document.
    pub fn of(document: &[u8]) -> Option<QueueAgent> {
        // Boards call this for every person, and most people are no agents.
        if !std::str::from_utf8(document).ok()?.contains(":agent ") {
            return None;
        }
        let document = Document::parse(document, &DocumentLimits::COMPOSED).ok()?;
        let element = document.extensions().find(|element| QueueAgent::is_element(*element))?;
        let attribute = |name| element.attribute(name).unwrap_or_default();
        Some(QueueAgent {
            queues: attribute("queues")
                .split_whitespace()
                .take(Self::MAX_QUEUES)
                .map(str::to_owned)
                .collect(),
            is_paused: attribute("paused") == "true",
            reason: attribute("reason").into_owned(),
            since: attribute("since").parse().ok().map(Timestamp),
        })
    }

    pub(crate) fn is_element(element: Node) -> bool {
        element.is(Namespace::Vedette, ELEMENT)
    }

    /// Returns the document of a status with this agent.
    pub fn document(&self, status: Status, entity: &str, comment: &str) -> Vec<u8> {
        let mut page = Status::page(Some(status), entity, Some(comment), &[]);
        page.markup("<");
        page.name(Namespace::Vedette, ELEMENT);
        page.attribute("queues", &self.queues.join(" "));
        page.attribute("paused", &self.is_paused.to_string());
        if !self.reason.is_empty() {
            page.attribute("reason", &self.reason);
        }
        if let Some(since) = self.since {
            page.attribute("since", &since.0.to_string());
        }
        page.markup("/>\n");
        page.finish(entity).to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compositor::{Contribution, SourceOrigin, compose};

    #[test]
    fn an_agent_is_read_from_the_composed_document_and_its_reason_stays_text() {
        let queues = vec!["400".into(), "sales".into()];
        let agent =
            QueueAgent { queues, is_paused: true, reason: "<\"Lunch\" &".into(), since: Some(Timestamp(7)) };
        let document = agent.document(Status::Available, "sip:101@lab.test", "");
        let of_pbx = Contribution { document: &document, origin: SourceOrigin::Pbx, ..Default::default() };

        let composed = compose("sip:101@lab.test", &[of_pbx], false);

        assert_eq!((QueueAgent::of(&composed.document), composed.status), (Some(agent), Status::Available));
        assert_eq!(
            QueueAgent::of(&Status::document(Some(Status::Away), "sip:a@b", Some(":agent x"), &[])),
            None
        );
    }

    #[test]
    fn only_a_pbx_reports_an_agent() {
        let entity = "sip:101@lab.test";
        let document = QueueAgent::default().document(Status::Available, entity, "");

        for origin in [SourceOrigin::Device, SourceOrigin::Program, SourceOrigin::Person] {
            let source = Contribution { document: &document, origin, ..Default::default() };

            assert_eq!(QueueAgent::of(&compose(entity, &[source], false).document), None, "{origin:?}");
        }
    }
}
