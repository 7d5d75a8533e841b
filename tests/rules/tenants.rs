//! The suspension and the usage of a tenant, as phones meet them.

use call_rules::Decision;
use catalogue::DomainUsage;
use placement::{PresentityKey, Slot};
use presence_agent::api::{ApiReply, ApiRequest};
use proto::v1::catalogue_change::Kind;
use proto::v1::{Tenant, TenantStanding};
use sip::{Message, Name};

use super::people::change;
use super::phone::{PHONE, PRESENCE, body, header, note, watch};
use super::registrar::{contact, register};
use super::server::{Server, udp};

#[test]
fn a_suspension_ends_subscriptions_so_that_phones_return_and_find_the_former_state() {
    let mut server = Server::open();
    server.exchange(&note("anna", 1, "at my desk"));
    server.exchange(&watch("eve", "anna", 1, "", PRESENCE));

    let last = set_standing(&mut server, TenantStanding::Suspended).pop().unwrap();
    let refused =
        [note("bob", 1, "x"), watch("bob", "anna", 1, "", PRESENCE), register(1, "r", &contact(600))]
            .map(|request| server.answer_to(&udp(PHONE), &request).status());
    set_standing(&mut server, TenantStanding::Active);
    let (_, again) = server.exchange(&watch("carol", "anna", 1, "", PRESENCE));

    assert_eq!(header(&last, Name::SubscriptionState), "terminated;reason=deactivated");
    assert!(!body(&last).contains("at my desk"));
    assert_eq!(refused, [Some(480); 3]);
    assert!(body(&again[0]).contains("at my desk"));
}

#[test]
fn the_forwards_of_a_suspended_tenant_do_not_apply() {
    let mut server = Server::open();
    server.store("anna@lab.test", "call-rules", r#"{"forward": {"default": {"always": "0044123456"}}}"#);

    let forwards = [TenantStanding::Suspended, TenantStanding::Active].map(|standing| {
        set_standing(&mut server, standing);
        let called = PresentityKey::restored("anna@lab.test");
        let decided = server.ask(ApiRequest::Decide { called, caller: "+4930123".into() });
        matches!(decided, Some(ApiReply::Decided(Decision::Forward(_))))
    });

    assert_eq!(forwards, [false, true]);
}

#[test]
fn an_explanation_names_the_suspension() {
    let mut server = Server::open();
    set_standing(&mut server, TenantStanding::Suspended);
    let [watcher, presentity] = ["bob@lab.test", "anna@lab.test"].map(PresentityKey::restored);
    let package = presence::package::presence();

    let reply = server.ask(ApiRequest::Explain { watcher, presentity, package, is_owner: false });

    let Some(ApiReply::Explained(explained)) = reply else { panic!("{reply:?}") };
    assert_eq!((&*explained.decided_by, &*explained.handling), ("suspended", "block"));
}

#[test]
fn a_count_has_the_phones_and_the_live_subscriptions_of_its_slots() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &register(1, "r", &contact(600)));
    server.exchange(&watch("eve", "alice", 1, "", PRESENCE));
    let (tag, _) = server.exchange(&watch("bob", "alice", 1, "", PRESENCE));
    server.exchange(&watch("bob", "alice", 2, &tag, "Event: presence\nExpires: 0\n"));
    let own = Slot::of_text("alice@lab.test");

    let inside = server.ask(ApiRequest::Usage(vec![own]));
    let outside = server.ask(ApiRequest::Usage(Slot::all().filter(|slot| *slot != own).collect()));

    let usage = DomainUsage { domain: "lab.test".into(), phones: 1, subscriptions: 1 };
    assert_eq!(inside, Some(ApiReply::Usage(1, vec![usage])));
    assert_eq!(outside, Some(ApiReply::Usage(usize::from(Slot::COUNT) - 1, Vec::new())));
}

fn set_standing(server: &mut Server, standing: TenantStanding) -> Vec<Message> {
    let stored = server.catalogue.tenancy.options_of("lab.test").cloned().unwrap_or_default();
    change(server, Kind::SetTenant(Tenant { name: "lab.test".into(), standing: standing.into(), ..stored }))
}
