//! What all domains at one server share, and the choice between the servers of a PBX.

use super::*;

const TENANTS: usize = 100;
const PREFERRED: &str = "192.0.2.50:5060";
const SPARE: &str = "192.0.2.51:5060";

#[test]
fn the_domains_of_a_switch_share_one_rate_and_one_test() {
    let mut office = with_tenants();
    office.wait(2_000);
    assert!((150..=220).contains(&office.subscribed().len()), "{}", office.subscribed().len());

    office.wait(10_000);
    assert_eq!(office.subscribed().len(), 3 * TENANTS);
    office.server.received.clear();
    office.wait(20_000);

    assert_eq!(office.server.received.len(), 2);
}

#[test]
fn a_new_leader_subscribes_to_the_lit_lamps_of_all_domains_first() {
    let mut office = with_tenants();
    office.server.busy.insert("u99".into());
    office.wait(12_000);
    office.server.received.clear();

    office.term = Some(2);
    office.wait(1_000);

    let is_new =
        |request: &&Message| request.method() == Method::Subscribe && request.expires() != Ok(Some(0));
    let first = office.server.received.iter().map(|(_, request)| request).find(is_new).unwrap();
    assert_eq!((first.request_uri(), first.text(Name::Event)), ("sip:u99@t99.test", Some("dialog")));
}

#[test]
fn a_domain_without_the_account_fails_once_and_leaves_the_other_domains_alone() {
    let mut office = with_tenants();
    office.server.password = Some("pw");
    office.server.refusals.insert("sip:blf@t7.test", 403);

    office.wait(20_000);

    assert_eq!(office.failed_logins, ["t7.test"]);
    assert_eq!(office.subscribed().len(), 3 * (TENANTS - 1));
}

#[test]
fn a_password_that_is_changed_at_the_pbx_fails_twice() {
    let (mut office, lamp) = with_lit_lamp();
    office.watch(BOB, "102@lab.test", "dialog");
    office.server.received.clear();

    office.server.password = Some("new");
    office.wait(600_000);

    let attempts =
        office.server.received.iter().filter(|(_, request)| request.header(Name::Authorization).is_some());
    assert_eq!((attempts.count(), office.failed_logins.len()), (2, 2));
    assert_eq!((office.is_lit(&lamp), office.health.is_up), (false, Some(false)));
}

#[test]
fn a_failed_log_in_of_another_group_stops_this_group_until_its_permit() {
    let (mut office, lamp) = with_lit_lamp();
    let login = |permit| Input::Job(JobInput::PbxLogin { domain: "lab.test".into(), permit });
    office.failed_logins.push("lab.test".into());
    office.server.received.clear();

    office.input(login(LoginPermit::Wait(Some("refused".into()))));
    office.wait(60_000);
    assert!(office.server.received.is_empty() && !office.is_lit(&lamp));
    assert_eq!(office.health.failure.as_deref(), Some("refused"));

    office.input(login(LoginPermit::Free));
    assert!(office.is_lit(&lamp));
}

#[test]
fn no_lamp_stays_lit_while_a_permit_does_not_come() {
    let (mut office, lamp) = with_lit_lamp();
    office.failed_logins.push("lab.test".into());

    office
        .input(Input::Job(JobInput::PbxLogin { domain: "lab.test".into(), permit: LoginPermit::Wait(None) }));
    office.wait(30_000);
    assert!(office.is_lit(&lamp));

    office.wait(30_000);
    assert_eq!((office.is_lit(&lamp), office.health.is_up), (false, Some(false)));
}

#[test]
fn a_permit_that_no_request_needs_is_returned() {
    let (mut office, lamp) = with_lit_lamp();

    office.input(Input::Job(JobInput::PbxLogin { domain: "lab.test".into(), permit: LoginPermit::TryOnce }));
    assert_eq!(office.unused_permits, 1);

    office.wait(60_000);
    assert!(office.is_lit(&lamp));
}

#[test]
fn a_pbx_to_which_the_dispatcher_cannot_connect_is_lost() {
    let (mut office, lamp) = with_lit_lamp();

    office.server.refusals.insert("101", 430);
    office.wait(12_000);

    let failure = office.health.failure.clone().unwrap_or_default();
    assert!(failure.starts_with("the dispatcher cannot connect to 192.0.2.50"), "{:?}", office.health);
    assert!(!office.is_lit(&lamp));
}

#[test]
fn two_refusals_lead_to_the_next_server_and_the_return_changes_no_lamp() {
    let (mut office, lamp) = with_lit_lamp();
    let mut remote = remote(Some("pw"));
    remote.servers.push(remote.servers[0].clone());
    remote.servers[1].address = SPARE.parse().unwrap();
    set(&mut office, Some(Pbx { remote: Some(remote), ..pbx() }));
    office.server.received.clear();

    office.server.unavailable_at = Some(PREFERRED);
    office.wait(75_000);
    assert_eq!(requests_to(&office, PREFERRED, "SUBSCRIBE"), 2);
    assert_eq!(requests_to(&office, PREFERRED, "OPTIONS"), 2);
    assert!(office.is_lit(&lamp));
    let notified = office.notified[&lamp].len();

    office.server.unavailable_at = None;
    office.wait(31_000);
    office.server.received.clear();
    office.wait(20_000);

    assert_eq!(requests_to(&office, SPARE, "SUBSCRIBE"), 0);
    assert_eq!((office.notified[&lamp].len(), office.health.active), (notified, 2));
}

/// Returns a leader whose term is about to begin, beside a switch with one listed name in each domain.
fn with_tenants() -> Office {
    let domains: Vec<_> = (0..TENANTS).map(|number| format!("t{number}.test")).collect();
    let mut office = Office::start(AgentConfig { domains: domains.clone(), ..config(false) });
    office.server.emptied_unseen_by = Some(BTreeSet::new());
    office.term = None;
    office.wait(200);
    for (number, domain) in domains.into_iter().enumerate() {
        let pbx = Pbx {
            domain: domain.clone(),
            host: domain.clone(),
            remote: Some(RemoteService { from: format!("sip:blf@{domain}"), ..remote(Some("pw")) }),
            listed: [key(&format!("u{number}@{domain}"))].into(),
            ..pbx()
        };
        office.input(Input::Job(JobInput::SetPbx { domain, pbx: Some(Arc::new(pbx)) }));
    }
    office.term = Some(1);
    office
}

fn requests_to(office: &Office, address: &str, method: &str) -> usize {
    let requests = office.server.received.iter().map(|(_, request)| request);
    requests
        .filter(|request| {
            request.method_text() == method && request.text(Name::Route).unwrap().contains(address)
        })
        .count()
}
