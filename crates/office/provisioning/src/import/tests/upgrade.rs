//! Imports after those of earlier releases. Level 3 stored every id without its supplier, and release 0.5.0 doubled people silently.

use catalogue::succession::{SCIM, name_hash, scim_id};
use proto::v1::{Provenance, SourceKind};

use super::*;

/// The PBX of [`company_of_0_5_0`].
const EXPORT: [&str; 4] = ["101,A. Berg,info", "102,Roth,info", "103,C. Ott", "104,Fax,info"];

#[test]
fn an_id_that_was_stored_at_level_3_still_matches() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let tenancy = stored(&empty(), plan(&empty(), rows(&["102,Ben,ben,b"]), &ImportOptions::default()));

    assert_eq!(plan(&tenancy, rows(&[",Ben Neu,neu,b"]), &entra).rows[0].matched_by, "id");
}

#[test]
fn an_id_that_was_stored_at_level_3_stops_a_successor() {
    let staff = ImportOptions { supplier: "employee id".into(), ..ImportOptions::default() };
    let tenancy = stored(&empty(), plan(&empty(), rows(&["110,Karl,,7"]), &ImportOptions::default()));

    assert_eq!(actions(&plan(&tenancy, rows(&["110,Nora,,8"]), &staff)), ["waits"]);
}

#[test]
fn rows_without_a_supplier_describe_only_the_people_at_their_addresses() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);
    let mut older = rows(&["1101,Anna", "206,Fax,anna"]);
    older.iter_mut().for_each(|row| row.is_extension = false);

    let plan = plan(&tenancy, older, &ImportOptions { is_by_address_only: true, ..ImportOptions::default() });

    assert_eq!(actions(&plan), ["add"; 2]);
}

#[test]
fn an_id_that_was_stored_at_level_3_stops_a_namesake_in_a_list_of_the_same_system() {
    let staff = ImportOptions { supplier: "employee id".into(), ..ImportOptions::default() };
    let tenancy = stored(
        &empty(),
        plan(&empty(), rows(&["110,Karl,,7", "111,Di,,9", "112,Eva,,1"]), &ImportOptions::default()),
    );
    let tenancy = administrator(&tenancy, "110");
    let from_waiting = ImportOptions { source: RowSource::Waiting, ..ImportOptions::default() };

    let of_other_system = plan(&tenancy, rows(&["110,Karl,,k", "111,Di,,d", "112,Eva,,1"]), &staff);
    let after = stored(&tenancy, plan(&tenancy, rows(&["110,Karl,,8", "111,Di,,9"]), &staff));

    assert_eq!(actions(&of_other_system), ["change"; 3]);
    assert!(!opens_role(&after, "110"));
    assert_eq!(actions(&plan(&after, Vec::new(), &from_waiting)), ["waits"]);
}

#[test]
fn the_sources_of_release_0_5_0_find_their_doubled_people_again() {
    let before = company_of_0_5_0();

    let after = after_both_sources(&before);

    assert_eq!(everybody(&after), everybody(&before));
    assert_eq!(ids_and_logins(&after), ids_and_logins(&before));
    assert_eq!(after.catalogue.unpaired_in(&["lab.test".to_owned()]), (3, 3));
}

#[test]
fn the_shared_mail_addresses_of_release_0_5_0_stay_and_identify_at_most_one_person() {
    let tenancy = after_both_sources(&company_of_0_5_0());

    let sharing = crate::unpaired_people(&tenancy, &["lab.test".to_owned()]).sharing_mail;

    let mut names: Vec<_> = sharing.iter().map(|card| card.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["A. Berg", "Anna Berg", "Di Ebner", "Fax", "Roth"]);
    assert_eq!(
        ["101", "102", "104", "di", "anna"].map(|user| tenancy.reported_email(&format!("{user}@lab.test"))),
        [None, None, None, None, Some("anna@mail.test".to_owned())]
    );
}

#[test]
fn pairing_the_doubles_of_release_0_5_0_loses_no_person_and_no_login() {
    let before = company_of_0_5_0();

    let mut pairs = suggested_pairs(&before);
    // An administrator gets no suggestion.
    pairs.push(["anna@lab.test".into(), "101@lab.test".into()]);

    let after = after_both_sources(&paired(&before, pairs));

    assert_eq!(
        everybody(&after),
        [
            "101 Anna Berg administrator",
            "102 Ben Roth user",
            "103 Cleo Ott user",
            "104 Fax user",
            "di Di Ebner user"
        ]
    );
    for (former, user) in [("anna", "101"), ("ben", "102"), ("103", "103"), ("di", "di")] {
        let [former, person] = [person(&before, former), person(&after, user)];
        assert_eq!(scim_id(&person), scim_id(&former));
        assert_eq!([person.password_hash, person.email], [former.password_hash, former.email]);
    }
}

/// Returns the records that release 0.5.0 stores for [`EXPORT`] and four users of SCIM. Anna and Ben are doubled, Di has Anna's mail
/// address, and Cleo was matched by an abbreviation at her number.
fn company_of_0_5_0() -> Tenancy {
    let provenance = |named_by: SourceKind, numbered_by: SourceKind| {
        Some(Provenance {
            named_by: named_by.into(),
            numbered_by: numbered_by.into(),
            ..Provenance::default()
        })
    };
    let extension = |number: &str, name: &str| Person {
        address: format!("{number}@lab.test"),
        name: name.into(),
        email: "info@mail.test".into(),
        provenance: provenance(SourceKind::Unknown, SourceKind::Pbx),
        ..Person::default()
    };
    let user = |nickname: &str, name: &str| Person {
        address: format!("{nickname}@lab.test"),
        name: name.into(),
        email: format!("{nickname}@mail.test"),
        password_hash: format!("the hash of {nickname}"),
        suppliers: vec![SupplierRecord {
            supplier: SCIM.into(),
            id: nickname.into(),
            user_name: format!("{nickname}@mail.test"),
            ..SupplierRecord::default()
        }],
        provenance: provenance(SourceKind::Provider, SourceKind::Unknown),
        ..Person::default()
    };
    let people = [
        extension("101", "A. Berg"),
        extension("102", "Roth"),
        extension("104", "Fax"),
        Person { role: Role::Administrator.into(), ..user("anna", "Anna Berg") },
        user("ben", "Ben Roth"),
        Person { email: "anna@mail.test".into(), ..user("di", "Di Ebner") },
        Person {
            address: "103@lab.test".into(),
            confirmed_rows: vec![name_hash("C. Ott")],
            provenance: provenance(SourceKind::Provider, SourceKind::Pbx),
            ..user("cleo", "Cleo Ott")
        },
    ];
    (1..)
        .zip(people)
        .fold(empty(), |tenancy, (id, person)| applied(&tenancy, Kind::SetPerson(Person { id, ..person })))
}

/// Lets the PBX and SCIM repeat what they have, and checks that no row adds, moves or asks anything.
fn after_both_sources(before: &Tenancy) -> Tenancy {
    let pbx = ImportOptions { source: RowSource::Pbx, hides_missing: true, ..complete() };
    let export = plan(before, rows(&EXPORT), &pbx);
    assert_eq!(actions(&export), ["same"; 4]);
    let mut tenancy = stored(before, export);

    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    for person in before.catalogue.people() {
        let Some(id) = scim_id(&person) else { continue };
        let user = crate::ScimUser {
            user_name: person.suppliers[0].user_name.clone(),
            external_id: person.suppliers[0].id.clone(),
            name: Some(person.name),
            email: Some(person.email),
            ..Default::default()
        };
        let request = plan(&tenancy, vec![user.change(&user, id, &person.address)], &scim);
        assert_eq!(actions(&request), ["same"], "{}", person.address);
        tenancy = stored(&tenancy, request);
    }
    tenancy
}

fn ids_and_logins(tenancy: &Tenancy) -> Vec<(u64, String, String)> {
    tenancy.catalogue.people().map(|person| (person.id, person.email, person.password_hash)).collect()
}
