//! A small company for tests.

use proto::v1::catalogue_change::Kind;
use proto::v1::{self, Addresses, ConnectorRights, PersonFields, Tenant};

use super::{Configured, Editor, Tenancy, change};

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
