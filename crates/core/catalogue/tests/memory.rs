//! The memory of a person in the catalogue, and the allocations of a change among many tenants.

use std::alloc::System;
use std::sync::Mutex;

use catalogue::{Catalogue, Configured, Editor, Tenancy, change, for_one_tenant};
use proto::v1::catalogue_change::Kind;
use proto::v1::{Addresses, ConnectorRights, PersonFields, SetTenantRequest, Tenant, TenantStanding};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The allocator counts for all threads, so the tests take turns.
static TURN: Mutex<()> = Mutex::new(());

const PEOPLE: usize = 5_000;

#[test]
fn a_person_with_a_mail_address_and_a_sip_password_takes_at_most_640_bytes() {
    let _turn = TURN.lock();
    let tenancy = Tenancy::new(Configured { domains: vec!["vedette.test".into()], ..Configured::default() });
    let rights = ConnectorRights { is_operator: true, domains: Vec::new() };
    let editor = Editor { tenancy: &tenancy, rights: &rights, has_accounts: true };
    let mut catalogue = Catalogue::default();
    let before = bytes_in_use();

    for number in 0..PEOPLE {
        let (_, person) = editor.edit(&fields(number), u64::MAX - number as u64).unwrap();
        catalogue.apply(vec![change(Kind::SetPerson(person))], 1_800_000_000_000).unwrap();
    }

    assert_eq!(catalogue.len(), PEOPLE);
    let each = (bytes_in_use() - before) / PEOPLE;
    assert!(each <= 640, "{each} bytes for each person");
}

#[test]
fn a_new_suspended_or_removed_tenant_allocates_about_as_often_among_2_000_tenants_as_among_20() {
    let _turn = TURN.lock();
    let rights = Some(ConnectorRights { is_operator: true, domains: Vec::new() });
    let about =
        |name: &str| SetTenantRequest { rights: rights.clone(), name: name.into(), ..Default::default() };
    let requests = [
        SetTenantRequest { domains: Some(Addresses { addresses: vec!["new.test".into()] }), ..about("new") },
        SetTenantRequest { standing: Some(TenantStanding::Suspended.into()), ..about("c7") },
        SetTenantRequest { is_removal: true, ..about("c7") },
    ];
    let (few, many) = (with_tenants(20), with_tenants(2_000));

    for request in requests {
        let (among_few, among_many) = (allocations(&few, &request), allocations(&many, &request));

        assert!(among_many <= 2 * among_few, "{among_few} and {among_many} for {request:?}");
    }
}

fn with_tenants(count: usize) -> Tenancy {
    let tenant = |number| Tenant {
        name: format!("c{number}"),
        domains: vec![format!("c{number}.test")],
        ..Tenant::default()
    };
    let mut catalogue = Catalogue::default();
    catalogue.apply((0..count).map(|number| change(Kind::SetTenant(tenant(number)))).collect(), 0).unwrap();
    let mut tenancy = Tenancy::default();
    tenancy.set_catalogue(catalogue);
    tenancy
}

/// Counts what the office, the log and an agent do for a request.
fn allocations(before: &Tenancy, request: &SetTenantRequest) -> usize {
    let first = ALLOCATOR.stats().allocations;
    let mut catalogue = before.catalogue.clone();
    catalogue.apply(vec![change(before.change_tenant(request).unwrap())], 0).unwrap();
    catalogue.note_released(&before.catalogue);
    let mut after = before.clone();
    after.set_catalogue(catalogue);
    assert_eq!(after.changes_since(before).touched.len(), 1);
    after.shown_tenants(&for_one_tenant(&request.name));
    ALLOCATOR.stats().allocations - first
}

fn fields(number: usize) -> PersonFields {
    let name = ["Anna Müller", "Robert Stone", "Carol Nguyen"][number % 3];
    PersonFields {
        address: format!("{}@vedette.test", 100_000 + number),
        name: Some(format!("{name}-{number}")),
        department: Some(format!("Team {}", number % 50)),
        email: Some(format!("p{number}@mail.example")),
        sip_password: Some(format!("secret-{number}")),
        ..PersonFields::default()
    }
}

fn bytes_in_use() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}
