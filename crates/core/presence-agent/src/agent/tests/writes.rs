use std::assert_matches;

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;
use reasons::Reason;
use sip::digest::{Algorithm, ha1};

use crate::agent::testing::{Manager, agent, config, now};
use crate::api::{
    ApiReply, ApiRequest, ApiTicket, Cause, ProgramCredentials, SetDocument, SetSource, SourceState, Write,
};
use crate::auth::{Authorisation, BillingDecision, Proof};
use crate::context::{AgentOutput, MetricEvent};
use crate::requests::feature_code::SOURCE;
use crate::shard::{Bound, CommandRefusal};

const TICKET: ApiTicket = ApiTicket(7);

#[test]
fn a_refused_write_has_an_unknown_result_if_a_snapshot_may_contain_its_first_copy() {
    let mut manager = Manager::start(config(true), None);

    let replies = [true, false].map(|loads_snapshot| {
        let key = PresentityKey::restored("alice@lab.test");
        let outdated = SetDocument {
            key,
            kind: DocumentKind::Calendar,
            document: "{}".into(),
            replaces: Position(5),
            write: Write::internal(),
        };
        let agent = &mut manager.agent;
        agent.handle_api(TICKET, ApiRequest::SetDocument(outdated), now());
        if loads_snapshot {
            let chunks = agent.snapshot().chunks().collect();
            agent.restore(chunks, agent.applied(), now());
        }
        manager.perform();
        manager.replied.take().unwrap()
    });

    assert_eq!(replies, [ApiReply::Unknown, ApiReply::Refused(CommandRefusal::DocumentChanged)]);
}

#[test]
fn a_change_beyond_the_limit_of_pending_requests_is_refused_and_counted() {
    let mut agent = agent();
    agent.env.config.limits.pending = 0;

    agent.handle_api(TICKET, ApiRequest::SetSource(change("alice", "alicepw")), now());

    assert_matches!(agent.poll_output(), Some(AgentOutput::Metric(MetricEvent::Full(Bound::Pending))));
    let reply = agent.poll_output();
    assert_matches!(reply, Some(AgentOutput::Reply { reply: ApiReply::Unavailable(Cause::Overloaded), .. }));
}

#[test]
fn a_password_is_checked_against_the_ha1_of_billing() {
    let ha1_sha256 = ha1(Algorithm::Sha256, "alice", "lab.test", "alicepw");
    let verify = Authorisation { decision: BillingDecision::Verify, ha1_sha256, ..Authorisation::allowed() };

    assert_matches!(outcome("alice", "alicepw", verify.clone()), AgentOutput::Propose { .. });
    assert_eq!(reply(&outcome("alice", "wrong", verify)), Some(&ApiReply::WrongCredentials));
}

#[test]
fn billing_without_ha1s_decides_whether_a_program_may_change_a_source() {
    let says = |decision, status| Authorisation { decision, status, ..Authorisation::allowed() };

    assert_matches!(
        outcome("alice", "alicepw", says(BillingDecision::Allow, 0)),
        AgentOutput::Propose { .. }
    );
    assert_eq!(
        reply(&outcome("alice", "x", says(BillingDecision::Deny, 401))),
        Some(&ApiReply::WrongCredentials)
    );
    assert_eq!(
        reply(&outcome("alice", "x", says(BillingDecision::Deny, 403))),
        Some(&ApiReply::Denied(Reason::default()))
    );
    assert_eq!(
        reply(&outcome("alice", "x", Authorisation::unavailable())),
        Some(&ApiReply::Unavailable(Cause::Billing))
    );
}

#[test]
fn dialling_available_removes_the_dialled_status_and_overrides_one_chosen_elsewhere() {
    let mut manager = Manager::start(config(false), None);
    let mut set = |source, status| {
        manager.set_source(source, Some(status));
        manager.agent.presentity(&PresentityKey::restored("alice@lab.test"))
    };

    assert_eq!(set(SOURCE, Status::DoNotDisturb).status, Status::DoNotDisturb);
    assert_eq!(set(SOURCE, Status::Available).sources, 0);

    set("ctl", Status::DoNotDisturb);
    // "available" does not make an unregistered user reachable.
    let state = set(SOURCE, Status::Available);
    assert_eq!((state.status, state.open, state.sources), (Status::Unreachable, false, 2));
}

#[test]
fn a_choice_that_available_has_ended_does_not_return_when_available_ends() {
    for earlier in [SOURCE, "portal:web"] {
        let mut manager = Manager::start(config(false), None);
        manager.set_source(earlier, Some(Status::DoNotDisturb));

        manager.set_source("ctl", Some(Status::Available));
        manager.set_source("ctl", None);

        let state = manager.agent.presentity(&PresentityKey::restored("alice@lab.test"));
        assert_eq!(state.status, Status::Unreachable, "{earlier}");
    }
}

#[test]
fn an_account_may_log_in_with_each_of_its_addresses_and_change_only_itself() {
    let of = |identity: &str| {
        let identity = Some(PresentityKey::restored(identity));
        outcome("100", "pw", Authorisation { identity, ..Authorisation::allowed() })
    };

    assert_matches!(of("alice@lab.test"), AgentOutput::Propose { .. });
    assert_matches!(reply(&of("bob@lab.test")), Some(ApiReply::Denied(_)));
}

#[test]
fn an_unlimited_lifetime_is_shortened_to_the_granted_one() {
    let granted = Authorisation { max_expires: 600, ..Authorisation::allowed() };

    let AgentOutput::Propose { command, .. } = outcome("alice", "alicepw", granted) else {
        panic!("not proposed")
    };

    let command = <v1::Command as prost::Message>::decode(command).unwrap();
    assert_matches!(command.kind, Some(Kind::SetSource(source)) if source.expires == 600);
}

fn change(username: &str, password: &str) -> SetSource {
    let text = str::to_owned;
    let state = SourceState { status: Some(Status::Away), ..SourceState::default() };
    let credentials = ProgramCredentials {
        username: text(username),
        realm: text("lab.test"),
        password: text(password),
        source: text("192.0.2.9:4711"),
    };
    let presentity = PresentityKey::restored("alice@lab.test");
    SetSource {
        presentity,
        source: text("portal"),
        state: Some(state),
        credentials: Some(credentials),
        write: Write::internal(),
    }
}

/// Returns the output for a change after this authorisation.
fn outcome(username: &str, password: &str, authorisation: Authorisation) -> AgentOutput {
    let mut agent = agent();
    agent.handle_api(TICKET, ApiRequest::SetSource(change(username, password)), now());
    let Some(AgentOutput::Authorise { ticket, question, .. }) = agent.poll_output() else {
        panic!("not asked")
    };
    assert!(matches!(question.proof, Proof::Digest(_)) && question.subject.method == "PUBLISH");
    agent.handle_authorisation(ticket, authorisation, now());
    agent.poll_output().expect("an answer or a command")
}

fn reply(output: &AgentOutput) -> Option<&ApiReply> {
    match output {
        AgentOutput::Reply { reply, .. } => Some(reply),
        _ => None,
    }
}
