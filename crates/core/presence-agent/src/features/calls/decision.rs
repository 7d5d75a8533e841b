//! Decides what happens to a call or a message, by the status and the rules of the called user.
//!
//! Any manager answers from its replica, without a log entry. Billing names the user of the called address and says whether the
//! caller may watch that user, but the caller waits, so a late answer of billing is not awaited.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use call_rules::{Call, CallRules, Decision, ForwardTarget};
use document_kinds::DocumentKind;
use placement::{PresentityKey, Slot};
use presence::package;
use presence::position::Position;
use presence::status::Status;
use sip::control::{self, Answer, CallDecision, DiversionReason};
use sip::{Instant, Message, Uri};

use super::denials::Denials;
use super::{onward, rules};
use crate::api::{ApiReply, ApiTicket};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::context::pending::{AuthorisationPurpose, QuestionId};
use crate::context::{AgentOutput, Context};
use crate::exchange::RoutedRequest;
use crate::features::{addresses, wall_time};
use crate::gate::Reader;
use crate::shard::{CommandRefusal, Shard, WatcherStatus};
use crate::values::LinkId;
use crate::values::choices::do_not_disturb_at_pbx;

/// The questions about calls that wait for billing, by their deadlines.
#[derive(Debug)]
pub(crate) struct Decisions {
    waiting: BTreeMap<QuestionId, (Question, Step)>,
    count: u64,
    pub denials: Denials,
}

/// What billing is asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The user of the called address, and whether that account is blocked.
    Called,
    Caller,
}

#[derive(Debug)]
pub(crate) struct Question {
    pub called: PresentityKey,
    /// `called` is a main address of this group.
    pub is_resolved: bool,
    /// The URI or number that a trusted peer asserted.
    pub caller: String,
    pub topic: Topic,
    pub asker: Asker,
    /// See [`crate::jobs::Jobs::leaves_do_not_disturb_to_pbx`].
    pub leaves_do_not_disturb_to_pbx: bool,
}

/// What a question is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    Call,
    Message,
    /// Where the phones of the user are.
    Phones,
}

#[derive(Debug)]
pub(crate) enum Asker {
    Dispatcher { link: LinkId, request: Message, to_tag: String },
    Api(ApiTicket),
}

/// How long a question waits for billing. A dispatcher lets the call ring after 100 ms.
const DISPATCHER_TIMEOUT: Duration = Duration::from_millis(50);
const API_TIMEOUT: Duration = Duration::from_secs(1);
/// The reason of a refusal for a caller who may not see the status: that for a user without a phone.
const UNAVAILABLE: &str = "Temporarily Unavailable";

impl Decisions {
    pub fn new(kept_denials: usize) -> Decisions {
        Decisions { waiting: BTreeMap::new(), count: 0, denials: Denials::new(kept_denials) }
    }

    pub fn ask(&mut self, cx: &mut Context<'_>, mut question: Question) {
        question.caller = notation::without_display_name(&question.caller).to_owned();
        let timeout = if matches!(question.asker, Asker::Api(_)) { API_TIMEOUT } else { DISPATCHER_TIMEOUT };
        self.count += 1;
        let id = QuestionId(cx.now.monotonic + timeout, self.count);
        let may_forward =
            question.topic != Topic::Phones && rules::exist(cx.shard.presentity(&question.called));
        if question.is_resolved && !may_forward {
            return self.proceed(cx, id, question);
        }
        let for_billing = AuthorisationRequest::of_address(&question.called);
        self.waiting.insert(id, (question, Step::Called));
        cx.outbox.authorise(AuthorisationPurpose::Call(id), for_billing);
    }

    /// Handles billing's answer about the called address or, once that is resolved, about the caller.
    pub fn handle_answer(&mut self, cx: &mut Context<'_>, id: QuestionId, answer: &Authorisation) {
        let Some((mut question, step)) = self.waiting.remove(&id) else { return };
        if !question.is_resolved {
            question.is_resolved = true;
            question.called = addresses::resolve(cx, &question.called, answer);
        }
        match question.asker {
            Asker::Api(ticket) if cx.shard.has_moved(Slot::of(&question.called)) => {
                cx.outbox.reply(ticket, ApiReply::Refused(CommandRefusal::Moved));
            }
            Asker::Dispatcher { link, request, .. } if !cx.env.holds(&question.called) => {
                let group = cx.env.slots.group_of(Slot::of(&question.called));
                let routed = RoutedRequest { link, message: request, main: Some(question.called) };
                cx.outbox.pass_request(group, routed);
            }
            _ if step == Step::Caller => question.answer(cx, answer, &self.denials),
            _ => self.proceed(cx, id, question),
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.waiting.keys().next().map(|QuestionId(deadline, _)| *deadline)
    }

    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        while let Some(&id) = self.waiting.keys().next().filter(|id| id.0 <= cx.now.monotonic) {
            self.handle_answer(cx, id, &Authorisation::unavailable());
        }
    }

    fn proceed(&mut self, cx: &mut Context<'_>, id: QuestionId, question: Question) {
        let Question { called, caller, topic, .. } = &question;
        if let (Topic::Phones, Asker::Dispatcher { link, request, to_tag }) = (topic, &question.asker) {
            // A question without a sender has the user in From.
            let has_sender = request.to().is_ok_and(|to| to.uri != caller.as_str());
            let refuses_sender = has_sender && refuses_now(cx, called, caller);
            let bytes = onward::phones_response(cx, called, refuses_sender, request, to_tag);
            return cx.outbox.push(AgentOutput::Respond { link: *link, bytes });
        }
        // Under another address the caller may ring through, or be the target of a forward.
        let rings = |cx: &mut Context<'_>| {
            let rules = permitted_rules(cx, called);
            let status = question.status(cx);
            decide(cx, called, status, &rules, (caller, &[]), &[], None)
                == Decision::Ring { if_busy: None, if_unanswered: None }
        };
        let for_billing = match user_of(caller, called) {
            Some(user) if *topic == Topic::Message || !rings(cx) => {
                let watcher = user.as_str();
                let realm = called.domain();
                AuthorisationRequest::of_subscription(watcher, package::PRESENCE, called.as_str(), realm)
            }
            _ => return question.answer(cx, &Authorisation::allowed(), &self.denials),
        };
        self.waiting.insert(id, (question, Step::Caller));
        cx.outbox.authorise(AuthorisationPurpose::Call(id), for_billing);
    }
}

impl Question {
    /// `billing`: the answer about the caller as a watcher.
    fn answer(self, cx: &mut Context<'_>, billing: &Authorisation, denials: &Denials) {
        let visited = self.visited();
        let status = self.status(cx);
        let Question { called, caller, topic, asker, .. } = self;
        let user = user_of(&caller, &called);
        let is_foreign = user.as_ref().is_none_or(|user| !cx.env.serves(user.domain()));
        // A number that billing knows is a user of the domain, as in the call of that user's phone.
        let account = user.as_ref().filter(|_| !is_foreign && billing.names_account(cx.config.open));
        let user = billing.identity.as_ref().or(user.as_ref()).map_or("", PresentityKey::as_str);
        // Billing has no say about a caller without an account.
        let is_outsider = is_foreign || billing.is_unknown;
        let outsider = Authorisation::allowed();
        let billing = if billing.is_unknown { &outsider } else { billing };
        let state = cx.gate.admit(user, called.as_str(), package::presence(), billing);
        // A user whom a rule restricts could hide their number, and would see more than as a watcher.
        let is_hidden = is_outsider && has_rules(cx, &called) && !cx.gate.has_rule_for(user, called.as_str());
        let watcher =
            (state == Some(WatcherStatus::Active) && !is_hidden).then_some((user, &billing.addresses[..]));
        let aliases = billing.identity.iter().chain(&billing.addresses).chain(account);
        let aliases: Vec<_> = aliases.map(PresentityKey::uri).collect();
        let mut rules = permitted_rules(cx, &called);
        // A message is refused or delivered, also where do not disturb redirects calls.
        if topic == Topic::Message || denials.ends_forwards(cx, &called) {
            rules = rules.without_forwards();
        }
        let (decision, reason) =
            match decide(cx, &called, status, &rules, (&caller, &aliases), &visited, watcher) {
                Decision::Ring { if_busy: Some(target), .. } if is_busy(cx, &called) => {
                    (Decision::Forward(target), DiversionReason::Busy)
                }
                decision => (decision, DiversionReason::Unconditional),
            };
        let is_blocked =
            topic == Topic::Message && cx.gate.is_blocked_by_rules(user, &billing.addresses, called.as_str());
        cx.outbox.push(match asker {
            Asker::Api(ticket) => AgentOutput::Reply { ticket, reply: ApiReply::Decided(decision) },
            Asker::Dispatcher { link, request, to_tag } if is_blocked => {
                AgentOutput::Respond { link, bytes: Answer::Forbidden.response(&request, &to_tag) }
            }
            Asker::Dispatcher { link, request, to_tag } => {
                AgentOutput::Respond { link, bytes: response(&request, &called, decision, reason, &to_tag) }
            }
        });
    }

    /// Returns the status whose rules apply.
    fn status(&self, cx: &mut Context<'_>) -> Status {
        if self.leaves_do_not_disturb_to_pbx
            && self.topic == Topic::Call
            && cx.shard.presentity(&self.called).and_then(do_not_disturb_at_pbx).is_some()
        {
            return cx.gate.own_status(&self.called).status_for_calls;
        }
        status_for_calls(cx, &self.called)
    }

    /// Returns the addresses to which the call must not be forwarded. Many PBXs write their own IP address in place of the domain.
    fn visited(&self) -> Vec<String> {
        let mut visited = match &self.asker {
            Asker::Dispatcher { request, .. } => request
                .extensions(control::VISITED)
                .map(|uri| String::from_utf8_lossy(uri).into_owned())
                .collect(),
            Asker::Api(_) => Vec::new(),
        };
        let in_domain = |address: &String| {
            let user = Uri::parse(address).ok().filter(|uri| uri.socket_addr().is_some())?.user?;
            Some(format!("sip:{user}@{}", self.called.domain()))
        };
        let in_domain: Vec<_> = visited.iter().chain([&self.caller]).filter_map(in_domain).collect();
        visited.extend(in_domain);
        visited
    }
}

/// Returns whether the user is in a call, and wants no second one to ring.
fn is_busy(cx: &mut Context<'_>, user: &PresentityKey) -> bool {
    rules::parsed(user, cx.shard.presentity(user)).is_ok_and(|rules| rules.is_busy_in_call())
        && matches!(
            cx.gate.show(Reader::Operator, user.as_str(), package::presence()).status,
            Status::OnThePhone | Status::InConference
        )
}

/// Returns whether the user refuses the messages of this caller at present.
pub(crate) fn refuses_now(cx: &mut Context<'_>, called: &PresentityKey, caller: &str) -> bool {
    let sender = user_of(caller, called);
    let main = sender.as_ref().map(|sender| cx.shard.main_address(sender.as_str()).unwrap_or(sender));
    let others = main.into_iter().flat_map(|main| cx.shard.aliases(main.as_str()));
    let aliases: Vec<_> = main.into_iter().chain(others).map(PresentityKey::uri).collect();
    let rules = permitted_rules(cx, called).without_forwards();
    let status = status_for_calls(cx, called);
    matches!(decide(cx, called, status, &rules, (caller, &aliases), &[], None), Decision::Refuse { .. })
}

/// Returns the reason with which the user refuses a message, if the user does and the sender may see that.
pub(crate) fn visible_refusal(
    cx: &mut Context<'_>,
    called: &PresentityKey,
    sender: &str,
    addresses: &[PresentityKey],
) -> Option<String> {
    let aliases: Vec<_> = addresses.iter().map(PresentityKey::uri).collect();
    let rules = permitted_rules(cx, called).without_forwards();
    let status = status_for_calls(cx, called);
    match decide(cx, called, status, &rules, (sender, &aliases), &[], Some((sender, addresses))) {
        Decision::Refuse { reason } if reason != UNAVAILABLE => Some(reason),
        _ => None,
    }
}

/// Returns the call rules of a user as clients read them, and the position of the stored document.
pub(crate) fn stored_rules(shard: &Shard, user: &PresentityKey) -> Option<(Bytes, Position)> {
    rules::document(user, shard.presentity(user))
}

fn status_for_calls(cx: &mut Context<'_>, user: &PresentityKey) -> Status {
    cx.gate.show(Reader::Operator, user.as_str(), package::presence()).status_for_calls
}

/// Returns the rules of a user without the forwards that the tenant forbids.
fn permitted_rules(cx: &mut Context<'_>, called: &PresentityKey) -> CallRules {
    let rules = rules::parsed(called, cx.shard.presentity(called)).unwrap_or_else(|_| {
        cx.outbox.push(AgentOutput::Unreadable(called.clone(), DocumentKind::CallRules));
        CallRules::default()
    });
    cx.env.tenancy.target_limits(called.domain()).iter().fold(rules, CallRules::within)
}

/// `watcher`: the main address and the aliases of the caller, if the caller may watch the called user. The reason of a refusal has
/// no more than the view of that watcher.
fn decide(
    cx: &mut Context<'_>,
    called: &PresentityKey,
    status: Status,
    rules: &CallRules,
    (caller, aliases): (&str, &[String]),
    visited: &[String],
    watcher: Option<(&str, &[PresentityKey])>,
) -> Decision {
    let user = called.as_str();
    if cx.env.tenancy.is_user_suspended(user) {
        return Decision::Ring { if_busy: None, if_unanswered: None };
    }
    // The group may have recorded a newer catalogue while billing was asked. The reason would have the newest note by outdated rights.
    let watcher = watcher.filter(|_| !cx.lacks_catalogue());
    let presence = package::presence();
    let view = watcher.map(|(watcher, addresses)| cx.gate.show_with(watcher, addresses, user, presence));
    let is_visible = match status {
        Status::DoNotDisturb => view.as_ref().is_some_and(|view| view.status == status),
        // Hours that refuse calls in every status have begun, and the status follows in a moment.
        _ => watcher.is_some_and(|(watcher, addresses)| cx.gate.shows_activities(watcher, addresses, user)),
    };
    let note = view.as_ref().and_then(|view| view.notes.first()).map(String::as_str);
    match rules.decide(&Call { caller, aliases, visited, status, now: wall_time(cx) }, note) {
        Decision::Refuse { .. } if !is_visible => Decision::Refuse { reason: UNAVAILABLE.to_owned() },
        decision => decision,
    }
}

/// Returns whether the user or the domain has rules about watchers.
fn has_rules(cx: &Context<'_>, user: &PresentityKey) -> bool {
    let owners = [user, &PresentityKey::of_domain(user.domain())];
    owners.into_iter().any(|owner| {
        cx.shard.current_document(&cx.env.tenancy.catalogue, owner, DocumentKind::Rules).is_some()
    })
}

/// Returns the address of a caller. A number is a user of the called domain.
fn user_of(caller: &str, called: &PresentityKey) -> Option<PresentityKey> {
    let in_domain = || PresentityKey::read(&format!("{caller}@{}", called.domain())).ok();
    let read = || if caller.contains('@') { PresentityKey::read(caller).ok() } else { in_domain() };
    PresentityKey::of_uri_in(caller, called.domain()).or_else(read).filter(|key| !key.is_domain())
}

/// Writes the answer to the OPTIONS of a dispatcher.
fn response(
    request: &Message,
    called: &PresentityKey,
    decision: Decision,
    reason: DiversionReason,
    to_tag: &str,
) -> Bytes {
    let uri = |target: &ForwardTarget| target.uri(called.domain());
    let decision = match decision {
        Decision::Refuse { reason } => CallDecision::Answer(Answer::Refused { reason }),
        Decision::Forward(target) => CallDecision::Answer(Answer::Elsewhere { target: uri(&target), reason }),
        Decision::Ring { if_busy, if_unanswered } => CallDecision::Ring {
            if_busy: if_busy.as_ref().map(uri),
            if_unanswered: if_unanswered.map(|(target, seconds)| (uri(&target), seconds.into())),
        },
    };
    decision.response(request, to_tag)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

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
        manager.agent.handle_api(
            TICKET,
            crate::api::ApiRequest::SetSource(SetSource {
                presentity,
                source,
                state,
                credentials: None,
                write: crate::api::Write::internal(),
            }),
            now(),
        );
        let (kind, document) = (DocumentKind::CallRules, Bytes::copy_from_slice(rules.as_bytes()));
        manager.agent.handle_api(
            TICKET,
            crate::api::ApiRequest::SetDocument(SetDocument {
                key,
                kind,
                document,
                replaces: Position(0),
                write: crate::api::Write::internal(),
            }),
            now(),
        );
        manager.perform();
        assert_matches!(manager.replied, Some(ApiReply::Done(_)));
        manager
    }

    #[test]
    fn the_status_of_the_person_decides_with_their_rules() {
        let decide = |status, rules| {
            let alice = PresentityKey::restored("alice@lab.test");
            manager(status, rules).decide(&alice, "sip:100@lab.test")
        };
        let target = |text: &str| text.parse::<ForwardTarget>().unwrap();
        let rules = r#"{"forward": {"away": {"always": "200"}, "default": {"busy": "201"}}}"#;

        assert_eq!(decide(Status::Away, rules), Decision::Forward(target("200")));
        let rings = Decision::Ring { if_busy: Some(target("201")), if_unanswered: None };
        assert_eq!(decide(Status::Available, rules), rings);
        let refused = decide(Status::DoNotDisturb, "{}");
        assert_matches!(&refused, Decision::Refuse { reason } if reason.contains("till 3"));
    }

    #[test]
    fn do_not_disturb_that_redirects_calls_still_refuses_messages() {
        let alice = PresentityKey::restored("alice@lab.test");
        let rules = r#"{"do_not_disturb": {"redirects": true}, "forward": {"dnd": {"always": "600"}}}"#;
        let mut manager = manager(Status::DoNotDisturb, rules);

        assert_eq!(manager.decide(&alice, "100"), Decision::Forward("600".parse().unwrap()));
        assert!(manager.with_context(|cx| refuses_now(cx, &alice, "bob@lab.test")));
    }

    #[test]
    fn a_caller_is_known_by_the_address_behind_its_display_name() {
        let alice = PresentityKey::restored("alice@lab.test");
        let mut manager = manager(Status::DoNotDisturb, r#"{"do_not_disturb": {"ring_through": "100"}}"#);
        let mut rings = |caller| matches!(manager.decide(&alice, caller), Decision::Ring { .. });

        assert!(rings(r#""Bob" <sip:100@lab.test>;tag=1"#) && rings("Bob <100>"));
        assert!(!rings(r#""100" <sip:101@lab.test>"#));
    }

    #[test]
    fn a_forward_that_level_2_stored_for_a_key_is_part_of_the_rules() {
        use presence::format::feature_event::{FeatureChange, Forward, ForwardKind};

        let alice = PresentityKey::restored("alice@lab.test");
        let key =
            |kind, to: &str| Forward { kind, is_active: !to.is_empty(), to: to.into(), rings: String::new() };
        let mut manager = manager(Status::Available, r#"{"forward": {"away": {"no_answer": "201"}}}"#);
        for (kind, to) in [(ForwardKind::Always, "202"), (ForwardKind::Busy, "203")] {
            manager.apply(proto::v1::command::Kind::SetSource(proto::v1::SetSource {
                presentity: alice.to_string(),
                source: kind.as_str().into(),
                event: package::FEATURE_KEYS.into(),
                document: key(kind, to).document("alice").into(),
                ..Default::default()
            }));
        }
        let read = |manager: &Manager| {
            let (document, _) = manager.agent.document(&alice, DocumentKind::CallRules).unwrap();
            ["201", "202", "203"].map(|target| String::from_utf8_lossy(&document).matches(target).count())
        };
        assert_eq!(manager.decide(&alice, "100"), Decision::Forward("202".parse().unwrap()));
        assert_eq!(read(&manager), [1, 2, 2]);

        let off = FeatureChange::Forward(key(ForwardKind::Always, ""));
        let command = manager.with_context(|cx| {
            super::super::feature_keys::command(cx, &alice, &off, cx.keys.tags.own_key("off"))
        });
        manager.apply(command.unwrap());

        assert_eq!(read(&manager), [1, 0, 2]);
        assert_eq!(manager.with_context(|cx| rules::key_sources(cx.shard.presentity(&alice)).count()), 0);
    }

    #[test]
    fn the_forward_for_a_busy_phone_applies_during_a_call_only_if_the_user_wants_that() {
        let (alice, target) =
            (PresentityKey::restored("alice@lab.test"), "201".parse::<ForwardTarget>().unwrap());
        let decide = |status, is_wanted| {
            let rules =
                format!(r#"{{"busy_in_call": {is_wanted}, "forward": {{"default": {{"busy": "201"}}}}}}"#);
            manager(status, &rules).decide(&alice, "100")
        };
        let rings = Decision::Ring { if_busy: Some(target.clone()), if_unanswered: None };

        assert_eq!(decide(Status::OnThePhone, true), Decision::Forward(target));
        assert_eq!(
            [decide(Status::OnThePhone, false), decide(Status::Available, true)],
            [rings.clone(), rings]
        );
    }

    #[test]
    fn only_a_signed_question_is_answered_as_a_call() {
        let rules = r#"{"forward": {"default": {"always": "200", "busy": "201"}}}"#;
        let mut manager = manager(Status::Available, rules);

        assert_eq!(manager.request("OPTIONS sip:alice@lab.test", "", ""), 200);
        assert_eq!(manager.request("OPTIONS sip:alice@lab.test", "Vedette-Signature: 00\r\n", ""), 200);
        assert_eq!(manager.header("Contact"), "");
    }
}
