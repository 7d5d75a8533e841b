//! The pace at which many subscriptions end, after new passwords or the removal of a tenant.

use placement::PresentityKey;
use proto::v1;
use proto::v1::catalogue_change::Kind;

use crate::agent::testing::config;
use crate::api::{ApiRequest, ApiTicket, ChangeCatalogue, Write};
use crate::driver::Input;
use crate::notifier::RecheckQueue;
use crate::subscriber::testing::Office;

#[test]
fn many_reports_of_new_passwords_end_their_subscriptions_at_a_limited_pace() {
    let mut office = Office::start(config(false));
    let accounts: Vec<_> =
        (0..4 * RecheckQueue::MAX_DEACTIVATIONS).map(|n| format!("u{n}@lab.test")).collect();
    let calls: Vec<_> =
        accounts.iter().map(|account| office.watch(account, "bob@lab.test", "presence")).collect();

    // The reports take less than one interval, so they touch at most two.
    for account in &accounts {
        office.input_at_once(Input::NewPasswords(vec![PresentityKey::restored(account)]));
    }
    assert!(deactivated(&office, &calls) <= 2 * RecheckQueue::MAX_DEACTIVATIONS);

    office.wait(2_000);
    assert_eq!(deactivated(&office, &calls), calls.len());
}

#[test]
fn the_erasure_of_a_suspended_tenants_person_does_not_end_the_subscriptions_at_once() {
    let mut office = Office::start(config(false));
    let change = |kind| {
        let change = ChangeCatalogue::one(&Write::internal(), kind, None);
        Input::Api(ApiTicket(1), ApiRequest::ChangeCatalogue(change))
    };
    let alice = v1::Person { address: "alice@lab.test".into(), ..v1::Person::default() };
    office.input(change(Kind::SetPerson(alice)));
    let alice = office.agent.shard.catalogue().person("alice@lab.test").unwrap();
    let calls: Vec<_> = (0..8 * RecheckQueue::MAX_DEACTIVATIONS)
        .map(|n| office.watch("alice@lab.test", &format!("u{n}@lab.test"), "presence"))
        .collect();
    let standing = v1::TenantStanding::Suspended.into();
    let suspended = v1::Tenant { name: "lab.test".into(), standing, ..v1::Tenant::default() };

    office.input_at_once(change(Kind::SetTenant(suspended)));
    office.input_at_once(change(Kind::SetPerson(v1::Person { erasure: 1, ..alice })));
    office.wait(400);
    assert!(deactivated(&office, &calls) < calls.len());

    office.wait(5_000);
    assert_eq!(deactivated(&office, &calls), calls.len());
    assert!(office.agent.shard.erased() > 0);
}

fn deactivated(office: &Office, calls: &[String]) -> usize {
    calls.iter().filter(|call| office.shown(call).contains("reason=deactivated")).count()
}
