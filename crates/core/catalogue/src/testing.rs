//! A small company for tests.

use proto::v1::catalogue_change::Kind;
use proto::v1::{self, Addresses, ConnectorRights, PersonFields, Tenant};

use crate::{Configured, Editor, ImportOptions, ImportPlan, PersonChange, Tenancy, change};

pub const OPERATOR: ConnectorRights = ConnectorRights { is_operator: true, domains: Vec::new() };

/// The tenant `lab` with three people, and the domain `other.test` without any.
pub fn company() -> Tenancy {
    let lab = Tenant { name: "lab".into(), domains: vec!["lab.test".into()], ..Tenant::default() };
    let tenancy = Tenancy::new(Configured {
        domains: vec!["lab.test".into(), "other.test".into()],
        tenants: vec![lab],
        peers: Vec::new(),
    });
    let people = [
        ("101", "Anna Müller", "Sales", ""),
        ("bob", "Bob Stone", "sales", "102"),
        ("carol", "Carol Ng", "Research & Development", ""),
    ];
    (1..).zip(people).fold(tenancy, |tenancy, (id, (user, name, department, number))| {
        let addresses = texts(&[number]);
        let fields = PersonFields {
            name: Some(name.into()),
            department: Some(department.into()),
            addresses,
            ..fields(&format!("{user}@lab.test"))
        };
        let (_, person) =
            Editor { tenancy: &tenancy, rights: &OPERATOR, has_accounts: true }.edit(&fields, id).unwrap();
        applied(&tenancy, Kind::SetPerson(person))
    })
}

pub fn applied(tenancy: &Tenancy, kind: Kind) -> Tenancy {
    let (mut tenancy, mut catalogue) = (tenancy.clone(), tenancy.catalogue.clone());
    catalogue.apply(vec![change(kind)], 0).unwrap();
    tenancy.set_catalogue(catalogue);
    tenancy
}

pub fn fields(address: &str) -> PersonFields {
    PersonFields { address: address.into(), ..PersonFields::default() }
}

pub fn rights(domain: &str) -> ConnectorRights {
    ConnectorRights { is_operator: false, domains: vec![domain.into()] }
}

pub fn texts(texts: &[&str]) -> Option<Addresses> {
    Some(Addresses { addresses: texts.iter().map(ToString::to_string).collect() })
}

pub fn editor(tenancy: &Tenancy) -> Editor<'_> {
    static RIGHTS: v1::ConnectorRights = OPERATOR;
    Editor { tenancy, rights: &RIGHTS, has_accounts: false }
}

pub fn account(user: &str, id: &str) -> v1::ListedAccount {
    let holder = v1::AccountHolder { person_id: id.into(), ..Default::default() };
    v1::ListedAccount { address: format!("sip:{user}@lab.test"), holder: Some(holder), ..Default::default() }
}

pub fn supplied(tenancy: &Tenancy, accounts: &[v1::ListedAccount]) -> Tenancy {
    stored(tenancy, editor(tenancy).supply(accounts, complete(), || 9))
}

pub fn complete() -> ImportOptions {
    ImportOptions { is_complete: true, ..ImportOptions::default() }
}

/// Stores a plan in the order of a manager, and finishes its jobs.
pub fn stored(tenancy: &Tenancy, mut plan: ImportPlan) -> Tenancy {
    let store = |tenancy: Tenancy, people: Vec<PersonChange>| {
        people.into_iter().fold(tenancy, |tenancy, (person, _)| applied(&tenancy, Kind::SetPerson(person)))
    };
    let mut tenancy = store(tenancy.clone(), plan.erasures.clone());
    tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
    for renumbering in &plan.renumberings {
        tenancy = applied(&tenancy, Kind::Renumber(renumbering.clone()));
    }
    plan.follow_renumberings(&tenancy.catalogue);
    tenancy = store(tenancy, plan.marks);
    tenancy = store(tenancy, plan.changes);
    let aliases = tenancy.catalogue.with_addresses(plan.aliases);
    tenancy = store(tenancy, aliases);
    while tenancy.catalogue.has_renumberings() {
        tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
    }
    tenancy
}
