use super::*;
use crate::change;
use crate::testing::company;

#[test]
fn a_command_with_one_refused_change_changes_nothing() {
    let mut catalogue = company().catalogue;
    let changes =
        [person("zoe", &[]), person("yan", &["102@lab.test"])].map(|person| change(Kind::SetPerson(person)));

    let refusal = catalogue.apply(changes.into(), 0).unwrap_err();

    assert_eq!(refusal.to_string(), "102@lab.test belongs to bob@lab.test");
    assert_eq!((catalogue.person("zoe@lab.test"), catalogue.version()), (None, 3));
}

#[test]
fn a_change_of_an_older_revision_is_refused() {
    let mut catalogue = company().catalogue;
    let read = catalogue.person("bob@lab.test").unwrap();
    apply(&mut catalogue, Kind::SetPerson(Person { name: "Robert".into(), ..read.clone() })).unwrap();

    assert_eq!(apply(&mut catalogue, Kind::SetPerson(read)), Err(CatalogueRefusal::Changed));
    assert_eq!(catalogue.name_of("102@lab.test").as_deref(), Some("Robert"));
}

#[test]
fn an_erasure_ends_the_credentials_and_blocks_the_addresses_until_it_is_finished() {
    let mut catalogue = company().catalogue;
    let bob = catalogue.person("bob@lab.test").unwrap();
    apply(&mut catalogue, Kind::AddPass(credential(PassKind::Token, 1, &bob))).unwrap();

    apply(&mut catalogue, Kind::SetPerson(Person { erasure: 1, ..bob.clone() })).unwrap();

    assert_eq!((catalogue.credentials(0).count(), catalogue.is_leaving("102@lab.test")), (0, true));
    assert!(apply(&mut catalogue, Kind::SetPerson(person("102", &[]))).is_err());
    apply(&mut catalogue, Kind::FinishErasures(4)).unwrap();
    assert!(catalogue.is_leaving("bob@lab.test"), "the erasure began in version 5");
    apply(&mut catalogue, Kind::FinishErasures(5)).unwrap();
    apply(&mut catalogue, Kind::SetPerson(person("bob", &[]))).unwrap();
    assert_eq!(
        apply(&mut catalogue, Kind::AddPass(credential(PassKind::Session, 2, &bob))),
        Err(CatalogueRefusal::Changed)
    );
}

#[test]
fn an_invitation_is_used_once_and_replaces_the_earlier_one() {
    let mut catalogue = company().catalogue;
    let bob = catalogue.person("bob@lab.test").unwrap();
    (1..=2).for_each(|key| {
        drop(apply(&mut catalogue, Kind::AddPass(credential(PassKind::Invitation, key, &bob))).unwrap())
    });

    let used = [1, 2, 2].map(|key| apply(&mut catalogue, Kind::RemovePass(vec![key].into())).is_ok());

    assert_eq!(used, [false, true, false]);
}

#[test]
fn the_oldest_session_gives_way_and_a_new_password_ends_all() {
    let mut catalogue = company().catalogue;
    let with_password = |catalogue: &Catalogue, hash: &str| {
        Kind::SetPerson(Person { password_hash: hash.into(), ..catalogue.person("bob@lab.test").unwrap() })
    };
    let first = with_password(&catalogue, "one");
    apply(&mut catalogue, first).unwrap();
    let bob = catalogue.person("bob@lab.test").unwrap();
    (0..=Catalogue::MAX_SESSIONS as u8).for_each(|key| {
        drop(apply(&mut catalogue, Kind::AddPass(credential(PassKind::Session, key, &bob))).unwrap())
    });
    assert_eq!(
        (catalogue.credentials(0).count(), catalogue.credential(&[0], 0)),
        (Catalogue::MAX_SESSIONS, None)
    );

    let second = with_password(&catalogue, "two");
    apply(&mut catalogue, second).unwrap();

    assert_eq!(catalogue.credentials(0).count(), 0);
}

#[test]
fn an_identity_belongs_to_one_person() {
    let mut catalogue = company().catalogue;
    let identity = Some(v1::Identity { issuer: "https://id.example".into(), subject: "7".into() });
    let bound = ["bob", "carol"].map(|user| {
        let person =
            Person { identity: identity.clone(), ..catalogue.person(&format!("{user}@lab.test")).unwrap() };
        apply(&mut catalogue, Kind::SetPerson(person)).is_ok()
    });

    assert_eq!(bound, [true, false]);
}

#[test]
fn people_are_found_by_their_present_mail_addresses() {
    let mut catalogue = company().catalogue;
    for (user, mail) in
        [("bob", "old@corp.example"), ("bob", "bob@corp.example"), ("carol", "c@corp.example")]
    {
        let person = Person { email: mail.into(), ..catalogue.person(&format!("{user}@lab.test")).unwrap() };
        apply(&mut catalogue, Kind::SetPerson(person)).unwrap();
    }

    let found = ["bob@corp.example", "old@corp.example", "@corp.example", "@lab.test", ""]
        .map(|mail| catalogue.with_mail(mail).count());

    assert_eq!(found, [1, 0, 2, 0, 0]);
}

#[test]
fn no_token_and_no_right_to_watch_passes_to_a_later_tenant() {
    let mut catalogue = Catalogue::default();
    let texts = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
    let tenant =
        |name: &str, domains, revision| Tenant { name: name.into(), domains, revision, ..Tenant::default() };
    let token = Pass { key: vec![1].into(), name: "lobby".into(), scope: "b.test".into(), ..Pass::default() };
    let bank = Tenant { watched_by: texts(&["acme", "peer"]), ..tenant("bank", texts(&["bank.test"]), 0) };
    let first = [
        Kind::SetTenant(tenant("acme", texts(&["b.test", "a.test"]), 0)),
        Kind::SetTenant(bank),
        Kind::AddPass(token),
    ];
    catalogue.apply(first.map(change).into(), 5).unwrap();

    catalogue
        .apply(vec![change(Kind::SetTenant(tenant("acme", texts(&["c.test", "a.test"]), 1)))], 9)
        .unwrap();
    assert_eq!(
        (catalogue.credentials(0).count(), &*catalogue.tenants()["acme"].domains_since),
        (0, &[9, 5][..])
    );

    apply(&mut catalogue, Kind::RemoveTenant("acme".into())).unwrap();
    assert_eq!(catalogue.tenants()["bank"].watched_by, ["peer"]);
}

#[test]
fn a_snapshot_restores_the_same_catalogue() {
    let mut catalogue = company().catalogue;
    let many = (0..1_200).map(|number| change(Kind::SetPerson(person(&format!("u{number}"), &[]))));
    catalogue.apply(many.collect(), 0).unwrap();
    let bob = catalogue.person("bob@lab.test").unwrap();
    apply(&mut catalogue, Kind::AddPass(credential(PassKind::Token, 1, &bob))).unwrap();
    apply(
        &mut catalogue,
        Kind::SetTenant(Tenant {
            name: "acme".into(),
            domains: vec!["acme.test".into()],
            ..Tenant::default()
        }),
    )
    .unwrap();

    let mut restored = Catalogue::default();
    catalogue.clone().into_parts().for_each(|part| restored.restore(part).unwrap());

    assert_eq!(
        (restored.len(), restored.domains().len(), restored.credentials_of("bob@lab.test").count()),
        (1_203, 1, 1)
    );
    assert!(restored.into_parts().eq(catalogue.into_parts()));
    assert_eq!(Catalogue::default().into_parts().count(), 0);
}

fn apply(catalogue: &mut Catalogue, kind: Kind) -> Result<CatalogueNews, CatalogueRefusal> {
    catalogue.apply(vec![change(kind)], 0)
}

fn person(user: &str, addresses: &[&str]) -> Person {
    Person {
        id: 99,
        address: format!("{user}@lab.test"),
        addresses: addresses.iter().map(ToString::to_string).collect(),
        ..Person::default()
    }
}

fn credential(kind: PassKind, key: u8, of: &Person) -> Pass {
    Pass {
        key: vec![key].into(),
        kind: kind.into(),
        address: of.address.clone(),
        person: of.id,
        began: key.into(),
        ..Pass::default()
    }
}
