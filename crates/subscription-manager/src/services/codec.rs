//! Conversion between the values of the agent and the messages of the gRPC API.

use call_rules::Decision;
use catalogue::DomainTable;
use cluster::{
    Group, MemberAction, MemberState, MemberStatus, MemberSupport, MembersStatus, Role, UpgradeStatus,
};
use history::{ChangeKind, SourceChange, TimeSpan};
use placement::topology::Member;
use placement::{NodeId, PresentityKey, Topology};
use presence::compositor::SourceOrigin;
use presence::document_summary::summarize;
use presence::format::pidf::{Document, DocumentLimits};
use presence::position::Position;
use presence::status::{
    AltContact, MAX_EXPIRES, MAX_NOTE, MAX_SOURCE, Status, is_listed_name, is_source_name,
};
use presence_agent::api::{
    AgentCounts, ExplainedSubscription, Explanation, LiveSource, PresentityState, ProgramCredentials,
    SetSource, SourceState, WatcherState, Write,
};
use presence_agent::feature_code::{FeatureCode, SOURCE};
use presence_agent::jobs::forward_at_pbx;
use prost::Message as _;
use proto::v1;
use reasons::Reason;

use crate::groups::addresses::presentity;
use crate::wire::calls::present_call;

/// The longest address of a following program, in bytes.
const MAX_PROGRAM: usize = 128;
/// The longest field of credentials, in bytes.
const MAX_CREDENTIAL: usize = 512;

/// `sources` and `domain` are those of the called user.
pub fn call_decision(decision: Decision, sources: &[LiveSource], domain: &str) -> v1::CallDecision {
    let mut of_pbx = sources.iter().filter(|live| SourceOrigin::of_source(&live.source) == SourceOrigin::Pbx);
    let at_pbx = sources.iter().find_map(|live| forward_at_pbx(&live.source, &live.event, &live.document));
    let mut made = v1::CallDecision {
        forward_at_pbx: at_pbx.unwrap_or_default(),
        do_not_disturb_at_pbx: of_pbx
            .any(|live| summarize(&live.document).status == Some(Status::DoNotDisturb)),
        ..v1::CallDecision::default()
    };
    let action = match decision {
        Decision::Ring { if_busy, if_unanswered } => {
            made.if_busy = if_busy.map(|target| target.uri(domain)).unwrap_or_default();
            if let Some((target, seconds)) = if_unanswered {
                (made.if_unanswered, made.answer_seconds) = (target.uri(domain), seconds);
            }
            "ring"
        }
        Decision::Forward(target) => {
            made.target = target.uri(domain);
            "forward"
        }
        Decision::Refuse { reason } => {
            made.reason = reason;
            "refuse"
        }
    };
    v1::CallDecision { action: action.to_owned(), ..made }
}

pub fn explanation(explained: Explanation, topology: &Topology) -> v1::Explanation {
    let subscription = |subscription: ExplainedSubscription| v1::ExplainedSubscription {
        state: subscription.state.into_owned(),
        owner: subscription.owner.0,
        owner_name: topology.name_of(subscription.owner),
        expires: subscription.seconds_left,
        call_id: subscription.call_id,
        last_notify: subscription.last_notify,
        is_list: subscription.is_list,
    };
    v1::Explanation {
        decided_by: explained.decided_by.into_owned(),
        rules: explained.rules,
        handling: explained.handling.into_owned(),
        document: explained.document,
        status: explained.status.name().to_owned(),
        position: explained.position.to_string(),
        subscriptions: explained.subscriptions.into_iter().map(subscription).collect(),
    }
}

pub fn set_source(
    request: v1::PublishRequest,
    write: Write,
    domains: &DomainTable,
) -> Result<SetSource, Reason> {
    let presentity = presentity(&request.presentity, domains)?;
    let credentials = credentials(request.credentials)?;
    let contacts = request.contacts.iter().map(|contact| (contact.uri.as_str(), contact.priority));
    let contacts = AltContact::list(contacts).map_err(|error| error.to_string())?;
    let status = match request.status.as_str() {
        "" if !contacts.is_empty() || !request.note.is_empty() || request.mailbox.is_some() => None,
        name => Some(status(name)?),
    };
    if request.note.len() > MAX_NOTE {
        return Err(reasons::long_note(&request.note.len()).and(reasons::limit(&MAX_NOTE)));
    }
    if request.expires > MAX_EXPIRES {
        return Err(format!(
            "`expires` is {} seconds, which is more than a year; give the remaining seconds, not a Unix time",
            request.expires
        )
        .into());
    }
    let note = Some(request.note).filter(|note| !note.is_empty());
    let voice_messages = request.mailbox.map(|v1::Mailbox { new, old }| (new, old));
    let state = Some(SourceState { status, note, contacts, expires: request.expires, voice_messages });
    Ok(SetSource { presentity, source: source(request.source)?, state, credentials, write })
}

fn status(name: &str) -> Result<Status, Reason> {
    Status::parse(name).ok_or_else(|| {
        let names: Vec<_> = Status::names().collect();
        format!("the status {name:?} is unknown; use one of {}", names.join(", ")).into()
    })
}

/// Returns the dialled status and the change that sets it.
pub fn dial(
    request: v1::DialRequest,
    write: Write,
    feature_code: &str,
    domains: &DomainTable,
) -> Result<(Status, SetSource), Reason> {
    let presentity = presentity(&request.account, domains)?;
    let dialled = FeatureCode::parse(feature_code, &request.code, &request.digit);
    let dialled = dialled.ok_or_else(|| match feature_code {
        "" => "feature codes are disabled (`feature_code` is empty)".to_owned(),
        code => format!("{:?} is not a feature code; the configured one is {code}", request.code),
    })?;
    let FeatureCode { status, note } = dialled.map_err(|error| error.to_string())?;
    let note = Some(request.note).filter(|note| !note.is_empty()).or(note);
    if note.as_ref().is_some_and(|note| note.len() > MAX_NOTE) {
        return Err(format!("the note is longer than {MAX_NOTE} bytes").into());
    }
    let state = Some(SourceState { status: Some(status), note, ..SourceState::default() });
    let source = SOURCE.to_owned();
    Ok((status, SetSource { presentity, source, state, credentials: None, write }))
}

pub fn remove_source(
    request: v1::RemoveRequest,
    write: Write,
    domains: &DomainTable,
) -> Result<SetSource, Reason> {
    let presentity = presentity(&request.presentity, domains)?;
    let credentials = credentials(request.credentials)?;
    // The publications of a phone can be removed too.
    let source = if is_listed_name(&request.source) { request.source } else { source(request.source)? };
    Ok(SetSource { presentity, source, state: None, credentials, write })
}

fn credentials(credentials: Option<v1::Credentials>) -> Result<Option<ProgramCredentials>, Reason> {
    let Some(v1::Credentials { username, realm, password, source }) = credentials else { return Ok(None) };
    let is_short = [&username, &realm, &password, &source].iter().all(|text| text.len() <= MAX_CREDENTIAL);
    match is_short && !username.is_empty() && !realm.is_empty() {
        true => Ok(Some(ProgramCredentials { username, realm, password, source })),
        false => Err(format!(
            "credentials need a username and a realm, and each field has at most {MAX_CREDENTIAL} bytes"
        )
        .into()),
    }
}

/// Parses a position in the form "index.offset"; `None` for an empty text.
pub fn position(text: &str) -> Result<Option<Position>, Reason> {
    if text.is_empty() {
        return Ok(None);
    }
    let position = Position::parse(text);
    position
        .map(Some)
        .ok_or_else(|| format!("{text:?} is not a position; use one from a response, such as 120.3").into())
}

fn source(name: String) -> Result<String, Reason> {
    if is_source_name(&name) {
        Ok(name)
    } else {
        Err(format!(
            "the name of a source needs 1 to {MAX_SOURCE} bytes without control characters, and must not start with \"phone \"").into())
    }
}

pub fn state(state: PresentityState) -> v1::PresentityState {
    v1::PresentityState {
        presentity: state.presentity.renamed().unwrap_or(state.presentity).uri(),
        position: state.position.to_string(),
        basic: basic(state.open).to_owned(),
        notes: state.notes,
        activities: state.activities,
        publications: state.publications as u32,
        sources: state.sources as u32,
        bindings: state.bindings as u32,
        document: state.document,
        calls: state.calls.iter().map(present_call).collect(),
        status: state.status.name().to_owned(),
    }
}

fn basic(open: bool) -> &'static str {
    if open { "open" } else { "closed" }
}

pub fn live_source(live: LiveSource) -> v1::Source {
    let summary = summarize(&live.document);
    // Asterisk writes the address of the subscriber as the contact.
    let contacts = if SourceOrigin::of_source(&live.source) == SourceOrigin::Pbx {
        Vec::new()
    } else {
        contacts(&live.document)
    };
    v1::Source {
        source: live.source,
        event: live.event,
        status: summary.status.map(Status::name).unwrap_or_default().to_owned(),
        basic: summary.basic.map_or("", |basic| basic.as_str()).to_owned(),
        activities: summary.activities,
        note: summary.note.unwrap_or_default(),
        contacts,
        expires: live.seconds_left.unwrap_or(0),
        position: live.documented_at.to_string(),
    }
}

/// Returns the contacts of a document besides the presentity itself; none if the document is invalid.
fn contacts(document: &[u8]) -> Vec<v1::Contact> {
    let Ok(document) = Document::parse(document, &DocumentLimits::default()) else { return Vec::new() };
    let entity = document.entity().unwrap_or_default();
    let without_scheme = |uri: &str| uri.split_once(':').map_or("", |(_, rest)| rest).to_owned();
    let contacts = document.tuples().filter_map(|tuple| tuple.contact());
    let contacts = contacts.filter(|contact| without_scheme(&contact.uri) != without_scheme(&entity));
    let contact = |contact: presence::format::pidf::Contact<'_>| {
        let priority = contact.priority.and_then(|text| text.parse::<f64>().ok()).unwrap_or(0.0);
        v1::Contact { uri: contact.uri.into_owned(), priority: (priority * 1_000.0).round() as u32 }
    };
    contacts.map(contact).collect()
}

/// Checks the address of a following program.
pub fn program(program: String) -> Result<String, Reason> {
    let valid = program.len() <= MAX_PROGRAM && !program.chars().any(char::is_control);
    if valid {
        Ok(program)
    } else {
        Err(format!("the address of a program has at most {MAX_PROGRAM} bytes, without control characters")
            .into())
    }
}

pub fn watching_program(program: String, node: NodeId, topology: &Topology) -> v1::Follower {
    v1::Follower { program, owner: node.0, owner_name: topology.name_of(node) }
}

pub fn watcher(watcher: WatcherState, topology: &Topology) -> v1::Watcher {
    v1::Watcher {
        watcher: PresentityKey::restored(&watcher.watcher).uri(),
        event: watcher.event,
        state: if watcher.pending { "pending" } else { "active" }.to_owned(),
        expires: watcher.seconds_left,
        owner: watcher.owner.0,
        owner_name: topology.name_of(watcher.owner),
        call_id: watcher.call_id,
        tenant: watcher.tenant,
    }
}

/// Returns a span of milliseconds; `to` is 0 without an end.
pub fn span(from: u64, to: u64) -> TimeSpan {
    TimeSpan { from, to: if to == 0 { u64::MAX } else { to } }
}

pub fn recorded_change(change: SourceChange) -> v1::Change {
    let (what, summary) = match &change.kind {
        ChangeKind::Published(summary) => ("said", v1::StatusSummary::decode(&**summary).unwrap_or_default()),
        ChangeKind::Removed => ("removed", v1::StatusSummary::default()),
        ChangeKind::Expired => ("expired", v1::StatusSummary::default()),
    };
    v1::Change {
        position: Position(change.position).to_string(),
        at: change.at,
        source: change.source.into(),
        what: what.to_owned(),
        status: summary.status,
        basic: summary.open.map_or("", basic).to_owned(),
        activities: summary.activities,
        note: summary.note,
    }
}

pub fn export_piece(changes: Vec<SourceChange>) -> v1::ExportPiece {
    let change = |change: SourceChange| v1::PresentityChange {
        presentity: PresentityKey::restored(&change.presentity).uri(),
        change: Some(recorded_change(change)),
    };
    v1::ExportPiece { changes: changes.into_iter().map(change).collect(), incomplete: false }
}

pub fn member(node: NodeId, member: &Member, is_standby: bool) -> v1::Member {
    let Member { name, grpc, sip, advertise, site, zone, .. } = member.clone();
    v1::Member { node: node.0, name, grpc, sip, advertise, site, zone, is_standby }
}

pub fn members(status: MembersStatus) -> v1::MembersStatus {
    let member = |MemberStatus { node, name, grpc, sip, state, error }| v1::MemberStatus {
        node: node.0,
        name,
        grpc,
        sip,
        state: match state {
            MemberState::Voter => "voter",
            MemberState::Learner => "learner",
            MemberState::Drained => "drained",
            MemberState::Standby => "standby",
            MemberState::Leaving => "leaving",
        }
        .to_owned(),
        error: error.unwrap_or_default(),
    };
    v1::MembersStatus { members: status.members.into_iter().map(member).collect(), removed: status.removed }
}

/// Returns `None` for an action that is missing or unknown to this build.
pub fn member_action(change: v1::MemberChange) -> Option<MemberAction> {
    match change {
        v1::MemberChange::Unspecified => None,
        v1::MemberChange::Add => Some(MemberAction::Add),
        v1::MemberChange::Drain => Some(MemberAction::Drain),
        v1::MemberChange::Remove => Some(MemberAction::Remove),
    }
}

pub fn upgrade(status: UpgradeStatus) -> v1::UpgradeStatus {
    let (next, prevented) = match status.next_level() {
        Ok(next) => (next.unwrap_or(0), String::new()),
        Err(prevented) => (0, prevented.to_string()),
    };
    let member = |MemberSupport { node, name, supports }| {
        let (supports, error) = match supports {
            Ok(supports) => (supports, String::new()),
            Err(error) => (0, error),
        };
        v1::MemberSupport { node: node.0, name, supports, error }
    };
    let members = status.members.into_iter().map(member).collect();
    v1::UpgradeStatus { level: status.level, members, prevented, next }
}

pub fn group(group: &Group, counts: AgentCounts) -> v1::GroupStatus {
    let status = group.status();
    let now = group.now();
    let complete_until = group.complete_until();
    let role = match status.role {
        Role::Leader => "leader",
        Role::Candidate => "candidate",
        Role::Follower => "follower",
        Role::Learner => "learner",
        Role::Stopped => "stopped",
    };
    let lost_phones = counts.lost_phones.into_iter().map(|(dispatcher, phones)| v1::LostPhones {
        dispatcher: dispatcher.to_string(),
        phones: phones.into_iter().collect(),
    });
    v1::GroupStatus {
        group: group.id().0,
        role: role.to_owned(),
        leader: status.leader.map_or(0, |leader| leader.0),
        term: status.term,
        last_log: status.last_log,
        committed: status.committed,
        applied: status.applied,
        snapshot: status.snapshot,
        slots: 0,
        log_time: now.log,
        calendar_time: Some(now.calendar_time()),
        complete_until: complete_until.map_or(0, |stamp| stamp.log),
        calendar_complete_until: complete_until.map(|stamp| stamp.calendar_time()),
        voters: group.voters().into_iter().map(|node| node.0).collect(),
        lost_phones: lost_phones.collect(),
        subscribed_listeners: counts.subscribed_listeners,
        counts: Some(v1::Counts {
            due_notify_ms: counts.due_notify_ms,
            presentities: counts.presentities as u64,
            publications: counts.publications as u64,
            sources: counts.sources as u64,
            bindings: counts.bindings as u64,
            subscriptions: counts.subscriptions as u64,
            owned: counts.owned as u64,
            dirty: counts.dirty as u64,
            closed_flows: counts.closed_flows as u64,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_parsed_as_it_is_written() {
        let position_7_3 = Position::new(7, 3);

        assert_eq!(position(&position_7_3.to_string()), Ok(Some(position_7_3)));
        assert_eq!(position(""), Ok(None));
        for nonsense in ["7", "7.x", "-1.0", "1.1024", "99999999999999999999.0", "9007199254740992.0"] {
            assert!(position(nonsense).is_err(), "{nonsense}");
        }
    }

    fn published(status: &str, contacts: &[(&str, u32)]) -> Result<SourceState, Reason> {
        let contact =
            |(uri, priority): &(&str, u32)| v1::Contact { uri: (*uri).to_owned(), priority: *priority };
        let request = v1::PublishRequest {
            presentity: "sip:alice@lab.test".into(),
            source: "portal".into(),
            status: status.into(),
            contacts: contacts.iter().map(contact).collect(),
            ..v1::PublishRequest::default()
        };
        set_source(request, Write::internal(), &lab()).map(|change| change.state.expect("it says something"))
    }

    #[test]
    fn a_source_needs_a_status_or_contacts() {
        let number = ("tel:+4930123456", 800);

        assert_eq!(published("away", &[]).unwrap().status, Some(Status::Away));
        assert_eq!(published("", &[number]).unwrap().status, None);
        assert_eq!(published("away", &[number]).unwrap().contacts.len(), 1);
        assert!(published("", &[]).is_err());
        assert!(published("away", &[("javascript:x", 0)]).is_err());
        assert!(published("away", &[("tel:1", 1_001)]).is_err());
    }

    #[test]
    fn a_source_is_described_by_the_summary_of_its_document() {
        let number = AltContact::new("tel:+4930123456", 800).unwrap();
        let document = Status::document(Some(Status::Away), "sip:alice@lab.test", Some("Lunch"), &[number]);
        let live = LiveSource {
            source: "portal".into(),
            event: "presence".into(),
            document: document.into(),
            seconds_left: None,
            documented_at: Position::new(7, 3),
        };

        let source = live_source(live);

        assert_eq!(
            (&*source.status, &*source.basic, &*source.note, source.expires),
            ("away", "open", "Lunch", 0)
        );
        let contacts: Vec<_> = source.contacts.iter().map(|found| (&*found.uri, found.priority)).collect();
        assert_eq!(contacts, [("tel:+4930123456", 800)], "the presentity's own address is left out");
    }

    #[test]
    fn a_lifetime_above_a_year_is_refused() {
        let request = v1::PublishRequest {
            presentity: "sip:alice@lab.test".into(),
            source: "portal".into(),
            status: "away".into(),
            expires: 1_798_135_200,
            ..v1::PublishRequest::default()
        };

        let refused = set_source(request, Write::internal(), &lab()).unwrap_err();

        assert!(refused.to_string().contains("`expires` is 1798135200 seconds"), "{refused}");
    }

    fn dialled(code: &str, digit: &str) -> Result<(Status, SetSource), Reason> {
        let request = v1::DialRequest {
            account: "sip:alice@lab.test".into(),
            code: code.into(),
            digit: digit.into(),
            note: String::new(),
        };
        dial(request, Write::internal(), "*48", &lab())
    }

    #[test]
    fn a_voice_menu_sets_a_status_that_does_not_expire() {
        let (status, change) = dialled("*48", "5").unwrap();
        let state = change.state.unwrap();
        assert_eq!(
            (status, state.status, state.expires),
            (Status::DoNotDisturb, Some(Status::DoNotDisturb), 0)
        );

        let (status, change) = dialled("*482", "").unwrap();
        assert_eq!((status, change.state.unwrap().status), (Status::Available, Some(Status::Available)));
    }

    #[test]
    fn a_wrong_code_or_digit_is_refused_with_the_valid_ones() {
        assert!(dialled("*99", "5").unwrap_err().to_string().contains("*48"));
        assert!(dialled("*48", "9").unwrap_err().to_string().contains("5 do not disturb"));
    }

    fn lab() -> DomainTable {
        DomainTable::new(catalogue::Configured { domains: vec!["lab.test".to_owned()], ..Default::default() })
    }
}
