//! Decides what happens to a call or a message, by the status and the rules of the called user.
//!
//! Any manager answers from its replica, without a log entry and without billing, because the caller waits for it.

use bytes::Bytes;
use call_rules::{Call, CallRules, Decision, KeyForwards, Target};
use placement::PresentityKey;
use presence::compositor::{Origin, View};
use presence::document_summary::summarize;
use presence::format::feature_event::{Forward, ForwardKind};
use presence::package;
use presence::status::Status;
use presence::time::Timestamp;
use sip::{Message, OwnRequests, ResponseWriter};

use crate::agent::{Agent, Now};
use crate::requests::common::presentity;
use crate::requests::responses::{self, Refusal};
use crate::shard::{Presentity, StoredDocuments};

impl Agent {
    /// `caller`: the URI or number that a trusted peer asserted.
    pub fn decide_call(&mut self, called: &PresentityKey, caller: &str, now: Now) -> Decision {
        let called = self.main_address(called.clone());
        let rules = self.shard.presentity(&called);
        let rules = rules.and_then(|held| held.documents.get(StoredDocuments::CALL_RULES));
        // It was checked before it was stored, perhaps by a newer release.
        let rules = rules.and_then(|rules| CallRules::parse(&rules.document).ok()).unwrap_or_default();
        let (status, comment) = self.status_for_calls(&called);
        let now = Timestamp(now.unix.saturating_mul(1_000));
        rules.decide(&Call { caller, status, now }, comment.as_deref(), self.key_forwards(&called))
    }

    /// Returns the forwards that were set with the keys of a phone (`feature_keys.rs`).
    fn key_forwards(&self, called: &PresentityKey) -> KeyForwards {
        let mut keys = KeyForwards::default();
        let sources = self.shard.presentity(called).into_iter().flat_map(|held| held.sources.values());
        let documents =
            sources.filter(|source| source.event == package::FEATURE_KEYS).map(|source| &source.document);
        for Forward { kind, to, rings, .. } in
            documents.filter_map(|held| Forward::parse(held)).filter(|one| one.is_active)
        {
            let target = to.parse::<Target>().ok().filter(|to| to.uri(called.domain()) != called.uri());
            match kind {
                ForwardKind::Always => keys.always = target,
                ForwardKind::Busy => keys.busy = target,
                ForwardKind::NoAnswer => {
                    let seconds =
                        rings.trim().parse::<u32>().map_or(UNANSWERED, |rings| rings.clamp(1, 20) * RING);
                    keys.no_answer = target.map(|target| (target, seconds));
                }
            }
        }
        keys
    }

    /// Answers the OPTIONS of a dispatcher as the call would be answered (RFC 3261 section 11.2). `main_address` is known if
    /// another group has passed it on.
    ///
    /// # Errors
    ///
    /// Returns the main address of the called user if another group has it.
    pub(crate) fn answer_for_call(
        &mut self,
        request: &Message,
        main_address: Option<PresentityKey>,
        to_tag: &str,
        now: Now,
    ) -> Result<Bytes, PresentityKey> {
        if !OwnRequests::new(&self.config.secret).verify(request) {
            return Ok(responses::refused(request, to_tag, &Refusal::UnknownSecret));
        }
        let called = match (main_address, presentity(request.request_uri(), &self.config)) {
            (Some(main), _) => main,
            (None, Ok(called)) => self.main_address(called),
            (None, Err(refusal)) => return Ok(responses::refused(request, to_tag, &refusal)),
        };
        if !self.config.holds(&called) {
            return Err(called);
        }
        let caller = request.from().map_or("", |from| from.uri);
        Ok(self.decided(request, &called, caller, to_tag, now))
    }

    fn decided(
        &mut self,
        request: &Message,
        called: &PresentityKey,
        caller: &str,
        to_tag: &str,
        now: Now,
    ) -> Bytes {
        let decision = self.decide_call(called, caller, now);
        let uri = |target: &Target| target.uri(called.domain());
        match decision {
            Decision::Refuse { reason } => {
                ResponseWriter::new(request, 480).to_tag(to_tag).reason(&reason).finish()
            }
            Decision::Forward(target) => {
                let contact = format!("<{}>", uri(&target));
                ResponseWriter::new(request, 302).to_tag(to_tag).header("Contact", contact).finish()
            }
            // The reasons of RFC 5806 section 4.2.
            Decision::Ring { if_busy, if_unanswered } => {
                let mut response = ResponseWriter::new(request, 200).to_tag(to_tag);
                if let Some(target) = if_busy {
                    response =
                        response.header("Contact", format_args!("<{}>;reason=user-busy", uri(&target)));
                }
                if let Some((target, seconds)) = if_unanswered {
                    let contact = format!("<{}>;reason=no-answer;after={seconds}", uri(&target));
                    response = response.header("Contact", contact);
                }
                response.finish()
            }
        }
    }

    /// Returns the status that decides, and what the person wrote about it. A call is no status with forwards of its own.
    fn status_for_calls(&mut self, called: &PresentityKey) -> (Status, Option<String>) {
        let Some(held) = self.shard.presentity(called) else { return (Status::Available, None) };
        let package = package::presence();
        let shown = self.documents.composed(called.as_str(), package, View::Watcher, None, Some(held));
        match shown.status {
            Status::DoNotDisturb | Status::Custom | Status::Chat | Status::Away => {
                (shown.status, shown.notes.first().cloned())
            }
            _ => (chosen(held).unwrap_or(Status::Available), None),
        }
    }
}

/// The time from one ring to the next, and that of a call without a number of rings, in seconds.
const RING: u32 = 5;
const UNANSWERED: u32 = 20;

/// Returns the status that the person chose last.
fn chosen(held: &Presentity) -> Option<Status> {
    let choices = held
        .sources
        .iter()
        .filter(|(name, source)| source.event.is_empty() && Origin::of_source(name) == Origin::Person);
    let (_, last) = choices.max_by_key(|(_, source)| source.documented_at)?;
    summarize(&last.document).status
}

#[cfg(test)]
mod tests {
    use presence::format::feature_event::FeatureChange;
    use presence::position::Position;

    use super::*;
    use crate::agent::testing::{Manager, config, now};
    use crate::api::{ApiReply, ApiTicket, SetDocument, SetSource, SourceState};

    const TICKET: ApiTicket = ApiTicket(7);

    /// Returns a manager where alice has this status and these rules.
    fn manager(status: Status, rules: &str) -> Manager {
        let mut manager = Manager::start(config(true), None);
        let (key, note) = (PresentityKey::restored("alice@lab.test"), Some("till 3".to_owned()));
        let state = Some(SourceState { status: Some(status), note, ..SourceState::default() });
        let (presentity, source) = (key.clone(), "portal".to_owned());
        manager.agent.set_source(TICKET, SetSource { presentity, source, state, credentials: None }, now());
        let (name, document) =
            (StoredDocuments::CALL_RULES.to_owned(), Bytes::copy_from_slice(rules.as_bytes()));
        manager.agent.set_document(TICKET, SetDocument { key, name, document, replaces: Position(0) });
        manager.perform();
        assert!(matches!(manager.replied, Some(ApiReply::Done(_))));
        manager
    }

    #[test]
    fn the_status_of_the_person_decides_with_their_rules() {
        let decide = |status, rules| {
            let alice = PresentityKey::restored("alice@lab.test");
            manager(status, rules).agent.decide_call(&alice, "sip:100@lab.test", now())
        };
        let target = |text: &str| text.parse::<Target>().unwrap();
        let rules = r#"{"forward": {"away": {"always": "200"}, "default": {"busy": "201"}}}"#;

        assert_eq!(decide(Status::Away, rules), Decision::Forward(target("200")));
        let rings = Decision::Ring { if_busy: Some(target("201")), if_unanswered: None };
        assert_eq!(decide(Status::Available, rules), rings);
        let refused = decide(Status::DoNotDisturb, "{}");
        assert!(matches!(&refused, Decision::Refuse { reason } if reason.contains("till 3")), "{refused:?}");
    }

    #[test]
    fn forwards_set_with_the_keys_of_a_phone_apply_where_the_rules_have_none() {
        let alice = PresentityKey::restored("alice@lab.test");
        let mut manager =
            manager(Status::Available, r#"{"ring_through": "100", "forward": {"default": {"busy": "201"}}}"#);
        let mut press = |kind, is_active, to: &str, rings: &str| {
            let key = Forward { kind, is_active, to: to.into(), rings: rings.into() };
            let request = manager.agent.tags.own_key(&format!("{key:?}"));
            manager.agent.propose_feature_change(&alice, &FeatureChange::Forward(key), request);
            manager.perform();
            ["sip:300@lab.test", "sip:100@lab.test"]
                .map(|caller| manager.agent.decide_call(&alice, caller, now()))
        };
        let target = |text: &str| text.parse::<Target>().unwrap();
        let ring = |if_unanswered| Decision::Ring { if_busy: Some(target("201")), if_unanswered };
        let rings_through = Decision::Ring { if_busy: None, if_unanswered: None };

        press(ForwardKind::Busy, true, "202", "");
        let decisions = press(ForwardKind::NoAnswer, true, "203", "3");
        assert_eq!(decisions, [ring(Some((target("203"), 15))), rings_through.clone()]);
        assert_eq!(
            press(ForwardKind::Always, true, "204", ""),
            [Decision::Forward(target("204")), rings_through]
        );
        assert_eq!(press(ForwardKind::Always, false, "204", "")[0], ring(Some((target("203"), 15))));
        // A person's own number would call in a circle.
        assert_eq!(press(ForwardKind::Always, true, "alice", "")[0], ring(Some((target("203"), 15))));
    }

    #[test]
    fn only_a_signed_question_is_answered_as_a_call() {
        let rules = r#"{"forward": {"default": {"always": "200", "busy": "201"}}}"#;
        let mut manager = manager(Status::Available, rules);

        assert_eq!(manager.request("OPTIONS sip:alice@lab.test", "", ""), 200);
        assert_eq!(manager.request("OPTIONS sip:alice@lab.test", "Vedette-Signature: 00\r\n", ""), 503);
        assert_eq!(manager.header("Contact"), "");
    }
}
