//! The catalogue as phones meet it: accounts, names, the lists of departments, tenants and erasures.

use std::assert_matches;

use catalogue::Editor;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence_agent::AgentConfig;
use presence_agent::api::{ApiReply, ApiRequest, ApiTicket, ChangeCatalogue, Write};
use presence_agent::driver::Input;
use proto::v1::catalogue_change::Kind;
use proto::v1::{Addresses, ConnectorRights, Person, PersonFields, Tenant};
use sip::{Message, Name};

use super::phone::{PHONE, PRESENCE, body, call, header, note, statuses, watch};
use super::policy::{logged_in, one, rules};
use super::server::{Server, config, udp};

const LIST: &str = "Event: presence\nExpires: 600\nSupported: eventlist\n";

#[test]
fn the_directory_has_the_accounts_and_their_aliases() {
    let mut server = Server::with(AgentConfig { has_accounts: true, ..config(false) });
    let number = Some(Addresses { addresses: vec!["101".into()] });
    set(&mut server, PersonFields { addresses: number, ..person("anna", "Anna", "") });
    set(&mut server, person("bob", "Bob", ""));
    set(&mut server, PersonFields { sip_password: Some("other".into()), ..person("carol", "Carol", "") });

    let published = logged_in(&mut server, PHONE, "anna", &note("anna", 1, "at my desk"));
    let watched = logged_in(&mut server, PHONE, "bob", &watch("bob", "101", 1, "", PRESENCE));
    let refused =
        ["carol", "nobody"].map(|user| statuses(&logged_in(&mut server, PHONE, user, &note(user, 1, "x"))));
    let for_another = logged_in(&mut server, PHONE, "bob", &note("anna", 2, "x"));

    assert_eq!(statuses(&published), [200]);
    assert!(body(&watched[1]).contains("at my desk"));
    assert_eq!((refused, statuses(&for_another)), ([vec![403], vec![403]], vec![403]));
}

#[test]
fn a_blocked_account_loses_its_subscriptions() {
    let mut server = Server::with(AgentConfig { has_accounts: true, ..config(false) });
    set(&mut server, person("bob", "Bob", ""));
    let sent = logged_in(&mut server, PHONE, "bob", &watch("bob", "anna", 1, "", PRESENCE));
    server.accept(sent);

    let sent = set(&mut server, PersonFields { is_blocked: Some(true), ..person("bob", "Bob", "") });

    assert_eq!(header(sent.last().unwrap(), Name::SubscriptionState), "terminated;reason=rejected");
}

#[test]
fn a_new_or_removed_password_ends_the_subscriptions_of_the_account() {
    for (password, watched, headers) in
        [("another", "anna", PRESENCE), ("", "anna", PRESENCE), ("another", "everybody", LIST)]
    {
        let mut server = Server::with(AgentConfig { has_accounts: true, ..config(false) });
        let bob = person("bob", "Bob", "");
        set(&mut server, bob.clone());
        let sent = logged_in(&mut server, PHONE, "bob", &watch("bob", watched, 1, "", headers));
        server.accept(sent);
        let is_final =
            |notify: &Message| header(notify, Name::SubscriptionState) == "terminated;reason=deactivated";

        let unchanged = set(&mut server, bob.clone());
        let changed = set(&mut server, PersonFields { sip_password: Some(password.into()), ..bob });

        assert!(!unchanged.iter().any(is_final));
        assert!(changed.last().is_some_and(is_final), "{password:?} {watched}");
    }
}

#[test]
fn a_department_is_a_list_with_names_that_follows_its_people() {
    let mut server = Server::open();
    set(&mut server, person("anna", "Anna <Müller> & Co", "Sales"));
    set(&mut server, person("bob", "Bob Stone", "Support"));

    let (_, first) = server.exchange(&watch("eve", "department.sales", 1, "", LIST));
    let joined = set(&mut server, person("bob", "Bob Stone", "Sales"));

    assert!(body(&first[0]).contains("<name>Anna &lt;Müller&gt; &amp; Co</name>"), "{}", body(&first[0]));
    assert!(!body(&first[0]).contains("Bob") && body(&joined[0]).contains("<name>Bob Stone</name>"));
}

#[test]
fn a_phone_that_subscribed_to_a_department_before_its_first_person_begins_again_at_its_refresh() {
    let mut server = Server::open();
    let (tag, _) = server.exchange(&watch("eve", "department.sales", 1, "", LIST));
    server.exchange(&watch("eve", "department.sales", 2, &tag, LIST));
    set(&mut server, person("anna", "Anna Berg", "Sales"));

    let sent = server.receive(&udp(PHONE), &watch("eve", "department.sales", 3, &tag, LIST));

    assert_eq!(statuses(&sent), [481]);
}

#[test]
fn a_tenant_with_more_people_than_a_list_has_entries_is_refused() {
    let mut config = config(true);
    config.limits.list_entries = 1;
    let mut server = Server::with(config);
    set(&mut server, person("anna", "Anna", ""));
    set(&mut server, person("bob", "Bob", ""));

    assert_eq!(server.answer_to(&udp(PHONE), &watch("eve", "everybody", 1, "", LIST)).status(), Some(413));
}

#[test]
fn a_lit_lamp_has_the_name_of_its_user() {
    let mut server = Server::open();
    set(&mut server, person("anna", "Anna \"A\" Müller", ""));
    server.exchange(&watch("eve", "anna", 1, "", "Event: dialog\nExpires: 600\n"));

    let (_, lit) = server.exchange(&call("anna", 1, "c1", "confirmed"));

    assert!(body(&lit[0]).contains("<identity display=\"Anna &quot;A&quot; Müller\">"), "{}", body(&lit[0]));
}

#[test]
fn a_new_tenant_is_served_at_once_and_separated_from_the_others() {
    let mut server = Server::open();
    let of_tenant = |cseq| note("anna", cseq, "x").replace("@lab.test", "@new.test");
    let before = server.answer_to(&udp(PHONE), &of_tenant(1)).status();

    change(
        &mut server,
        Kind::SetTenant(Tenant { name: "new".into(), domains: vec!["new.test".into()], ..Tenant::default() }),
    );

    let across = watch("eve", "anna", 1, "", PRESENCE).replace("anna@lab.test", "anna@new.test");
    let after = [of_tenant(2), across].map(|request| server.answer_to(&udp(PHONE), &request).status());
    assert_eq!((before, after), (Some(404), [Some(200), Some(403)]));
}

#[test]
fn a_forbidden_target_is_refused_and_an_earlier_forward_to_it_has_no_effect() {
    let mut server = Server::open();
    let forward = |to: &str| format!(r#"{{"forward": {{"default": {{"always": "{to}"}}}}}}"#);
    server.store("anna@lab.test", "call-rules", &forward("0044123456"));
    let key_is_on = |server: &mut Server, cseq| {
        let (_, sent) =
            server.exchange(&watch("anna", "anna", cseq, "", "Event: as-feature-event\nExpires: 0\n"));
        body(&sent[0]).contains("<forwardStatus>true")
    };
    assert!(key_is_on(&mut server, 1));

    change(
        &mut server,
        Kind::SetTenant(Tenant {
            name: "lab.test".into(),
            forbidden_targets: vec!["_00!".into()],
            ..Tenant::default()
        }),
    );
    server.store("bob@lab.test", "call-rules", &forward("0033123456"));

    assert_matches!(server.reply.take(), Some(ApiReply::Denied(reason)) if reason.to_string().contains("0033123456"));
    let decided = server.ask(ApiRequest::Decide { called: key("anna"), caller: "+4930123".into() });
    assert_eq!(
        decided,
        Some(ApiReply::Decided(call_rules::Decision::Ring { if_busy: None, if_unanswered: None }))
    );
    assert!(!key_is_on(&mut server, 2));
}

#[test]
fn an_erased_person_leaves_nothing_and_the_watchers_of_the_address_stay() {
    let mut server = Server::open();
    set(&mut server, person("anna", "Anna", ""));
    server.exchange(&note("anna", 1, "at the doctor"));
    server.store("anna@lab.test", "call-rules", r#"{"forward": {"default": {"always": "300"}}}"#);
    server.store("team@lab.test", "list", "anna@lab.test bob@lab.test");
    server.store(
        "bob@lab.test",
        "pres-rules",
        &rules(&[(&one("anna"), "allow", ""), (&one("eve"), "block", "")]),
    );
    server.exchange(&watch("anna", "carol", 1, "", PRESENCE));
    server.exchange(&watch("carol", "anna", 1, "", PRESENCE));

    let anna = server.catalogue.tenancy.catalogue.person("anna@lab.test").unwrap();
    let sent = change(&mut server, Kind::SetPerson(Person { erasure: 1, ..anna }));

    let last = |call: &str| sent.iter().rfind(|notify| notify.call_id() == call).unwrap();
    assert_eq!(header(last("anna-carol"), Name::SubscriptionState), "terminated;reason=deactivated");
    assert!(
        header(last("carol-anna"), Name::SubscriptionState).starts_with("active")
            && !body(last("carol-anna")).contains("doctor")
    );
    assert_eq!(server.ask(ApiRequest::History(key("anna"))), Some(ApiReply::History(Vec::new())));
    assert_eq!(
        [
            stored(&mut server, "anna", DocumentKind::CallRules),
            stored(&mut server, "team", DocumentKind::List)
        ],
        ["", "bob@lab.test"]
    );
    let of_bob = stored(&mut server, "bob", DocumentKind::Rules);
    assert!(
        of_bob.contains("eve@") && !of_bob.contains("anna@") && server.catalogue.tenancy.catalogue.is_empty(),
        "{of_bob}"
    );
}

#[test]
fn the_directory_is_in_a_snapshot() {
    let mut server = Server::open();
    set(&mut server, person("anna", "Anna", "Sales"));

    server.catalogue = Default::default();
    server.restart(AgentConfig { incarnation: 2, ..config(true) });

    assert_eq!(server.catalogue.tenancy.catalogue.name_of("anna@lab.test").as_deref(), Some("Anna"));
}

/// The SIP password is the user name followed by `pw`.
fn person(user: &str, name: &str, department: &str) -> PersonFields {
    let [name, department, sip_password] =
        [name, department, &format!("{user}pw")].map(|text| Some(text.to_owned()));
    PersonFields {
        address: format!("{user}@lab.test"),
        name,
        department,
        sip_password,
        ..PersonFields::default()
    }
}

fn set(server: &mut Server, fields: PersonFields) -> Vec<Message> {
    let rights = ConnectorRights { is_operator: true, domains: Vec::new() };
    let (_, person) = Editor { tenancy: &server.catalogue.tenancy, rights: &rights, has_accounts: true }
        .edit(&fields, 1)
        .unwrap();
    change(server, Kind::SetPerson(person))
}

/// Returns the NOTIFYs of the next second.
pub fn change(server: &mut Server, kind: Kind) -> Vec<Message> {
    let request = ApiRequest::ChangeCatalogue(ChangeCatalogue::one(&Write::internal(), kind, None));
    let sent = server.handle(Input::Api(ApiTicket(1), request));
    assert_matches!(server.reply.take(), Some(ApiReply::CatalogueAt(_)));
    let mut notifies = server.accept(sent);
    for _ in 0..10 {
        let sent = server.advance(100);
        notifies.extend(server.accept(sent));
    }
    notifies
}

fn stored(server: &mut Server, user: &str, kind: DocumentKind) -> String {
    let Some(ApiReply::Document(document, _)) = server.ask(ApiRequest::Document(key(user), kind)) else {
        panic!("no reply")
    };
    String::from_utf8(document.to_vec()).unwrap()
}

fn key(user: &str) -> PresentityKey {
    PresentityKey::restored(&format!("{user}@lab.test"))
}
