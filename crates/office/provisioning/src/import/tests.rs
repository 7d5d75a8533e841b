//! The rule that matches rows with people, and the helpers for all tests of imports.

mod absence;
mod aliases;
mod cleaning;
mod decisions;
mod model;
mod scim;
mod upgrade;

use catalogue::{Configured, Tenancy, is_blocked};
use proptest::prelude::*;
use proto::v1::catalogue_change::Kind;
use proto::v1::{Pass, PersonFields, Role, RowChoice, RowStanding, SupplierRecord};

use super::*;
use crate::testing::{
    OPERATOR, account, applied, company, complete, editor, fields, importer, stored, supplied, texts,
};

#[test]
fn a_company_follows_freepbx_and_then_two_lists_of_entra() {
    let freepbx = ["101,Anna,anna", "102,Ben Cole,", "103,Cy Dunn,cy", "104,Di Ebner,di"];
    let tenancy = administrator(&administrator(&import(&empty(), &freepbx), "101"), "104");
    let entra = ImportOptions { supplier: "entra".into(), hides_missing: true, ..complete() };
    let january = ["101,Anna Berg,anna,a", "102,Ben Cole,ben,b", "103,Cy Dunn,cy,c", "104,Di Ebner,di,d"];
    let tenancy = stored(&tenancy, plan(&tenancy, rows(&january), &entra));
    let former_ids = ["101", "102", "104"].map(|user| person(&tenancy, user).id);
    let february = ["102,Anna Roth,roth,a", "101,Ben Cole,ben,b", "103,Cy Dunn,cy,c", "104,Eva Falk,eva,e"];

    let waiting = stored(&tenancy, plan(&tenancy, rows(&february), &entra));
    let decided = ImportOptions { decisions: decision("104", RowChoice::Successor).decisions, ..entra };
    let tenancy = stored(&waiting, plan(&waiting, rows(&february), &decided));

    assert_eq!(
        everybody(&waiting),
        [
            "101 Ben Cole user",
            "102 Anna Roth administrator",
            "103 Cy Dunn user",
            "104 Di Ebner administrator"
        ]
    );
    assert!(!opens_role(&waiting, "104"));
    assert_eq!(everybody(&tenancy)[3..], ["104 Eva Falk user"]);
    assert_eq!(["102", "101"].map(|user| person(&tenancy, user).id), former_ids[..2]);
    assert_ne!(person(&tenancy, "104").id, former_ids[2]);
    assert_eq!(actions(&plan(&tenancy, rows(&february), &decided)), ["same"; 4]);
}

#[test]
fn a_row_waits_if_it_contradicts_the_person() {
    let user = import(&empty(), &["101,Anna,anna,1"]);
    let invitation = Pass {
        key: b"key"[..].into(),
        address: "101@lab.test".into(),
        person: person(&user, "101").id,
        ..Pass::default()
    };
    let people = [administrator(&user, "101"), applied(&user, Kind::AddPass(invitation)), user];

    for (row, expected) in [
        ("101,Anna,,2", ["waits"; 3]),
        ("101,Anna Kovacs,kovacs", ["waits"; 3]),
        ("101,Anna Kovacs", ["waits"; 3]),
        ("101,Zoe,zoe,1", ["waits", "waits", "change"]),
        ("205,Zoe,,1", ["waits"; 3]),
        ("205,Zoe,anna", ["waits"; 3]),
        ("205,Zoe,anna,1", ["change"; 3]),
        ("101,Zoe,,1", ["waits", "waits", "change"]),
        ("101,Zoe,anna", ["waits", "waits", "change"]),
        (",Zoe,anna", ["waits", "waits", "change"]),
        ("205,Anna,anna,2", ["waits"; 3]),
        ("101,Anna Berg,anna", ["change"; 3]),
        ("101,ANNA", ["change"; 3]),
        ("101,101", ["same"; 3]),
    ] {
        assert_eq!(
            people.each_ref().map(|tenancy| actions(&preview(tenancy, &[row])).concat()),
            expected,
            "{row}"
        );
    }
}

#[test]
fn an_address_book_moves_no_person_and_gives_no_number_twice() {
    let tenancy = import(&empty(), &["101,Anna,anna", "102,Ben,ben"]);
    let mut book = rows(&["101,Cy,cy", "555,Anna Berg,anna", ",Ben Cole,ben", ",Di,di"]);
    book.iter_mut().for_each(|row| row.is_extension = false);
    book[0].other_address = "cy@lab.test".into();

    let undecided = stored(&tenancy, plan(&tenancy, book.clone(), &ImportOptions::default()));
    let plan = plan(&tenancy, book, &decision("101", RowChoice::Successor));

    assert_eq!(person(&undecided, "101").waiting.unwrap().name, "Cy");
    assert_eq!(actions(&plan), ["add", "change", "change", "skipped"]);
    assert_eq!(everybody(&stored(&tenancy, plan)), ["101 Anna Berg user", "102 Ben Cole user", "cy Cy user"]);
}

#[test]
fn a_mail_address_of_several_rows_or_of_another_tenant_identifies_no_person() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,office,1"]), "101");
    let mut foreign = rows(&["7,Eve,office,1"]);
    foreign[0].fields.as_mut().unwrap().address = "7@other.test".into();

    assert_eq!(actions(&preview(&tenancy, &["102,Ben,office", "101,Zoe,office"])), ["add", "waits"]);
    assert_eq!(actions(&plan(&tenancy, foreign, &ImportOptions::default())), ["add"]);
}

#[test]
fn the_ids_of_two_suppliers_do_not_meet() {
    let tenancy = supplied(&empty(), &[account("101", "1"), account("102", "2")]);

    let tenancy =
        stored(&tenancy, importer(&tenancy).plan(rows(&["101,Anna,,2"]), &ImportOptions::default(), || 9));

    assert_eq!([person(&tenancy, "101").name, person(&tenancy, "101").supplier_id], ["Anna", "1"]);
}

#[test]
fn a_chain_of_moves_waits_for_the_holder_at_its_end() {
    let tenancy = import(&empty(), &["101,Anna,anna", "102,Ben,ben", "103,Cy,cy"]);
    let chain = ["101,Zoe,zoe", "102,Anna,anna", "103,Ben,ben"];
    assert_eq!(actions(&preview(&tenancy, &chain)), ["waits"; 3]);
    let tenancy = import(&tenancy, &chain);

    let tenancy = stored(&tenancy, plan(&tenancy, rows(&chain), &decision("103", RowChoice::Successor)));

    assert_eq!(everybody(&tenancy), ["101 Zoe user", "102 Anna user", "103 Ben user"]);
    assert!(importer(&tenancy).waiting_rows("").is_empty());
}

#[test]
fn another_name_for_an_address_gets_a_warning() {
    let warnings = |row| preview(&company(), &[row]).warnings.concat();

    assert!(warnings("101,Zoe Zett").contains("from Anna Müller to Zoe Zett, and keeps forwards"));
    assert_eq!(warnings("101,anna muller"), "");
}

#[test]
fn an_address_book_doubles_no_person_of_a_pbx_without_mail_addresses() {
    let tenancy = administrator(&import(&empty(), &["101,Anna", "102,Ben", "103,Cy"]), "101");
    let mut book = rows(&["+4312345101,Anna,anna", "+4312345102,Ben,ben", "cy,Cy,cy"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    for (choice, action) in
        [(RowChoice::None, "waits"), (RowChoice::SamePerson, "change"), (RowChoice::Successor, "add")]
    {
        let plan = plan(&tenancy, book.clone(), &decision("cy", choice));

        assert_eq!(actions(&plan), ["waits", "change", action]);
        assert!(plan.erasures.is_empty() && plan.marks.is_empty());
    }
}

#[test]
fn the_extension_of_a_person_from_an_address_book_waits_and_then_moves_the_person() {
    let tenancy = import(&empty(), &["ben,Ben,ben"]);
    assert_eq!(actions(&preview(&tenancy, &["102,Ben"])), ["waits"]);

    let plan = plan(&tenancy, rows(&["102,Ben"]), &decision("102", RowChoice::SamePerson));

    assert_eq!(everybody(&stored(&tenancy, plan)), ["102 Ben user"]);
}

#[test]
fn another_name_does_not_get_the_account_that_a_person_has_in_another_system() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let tenancy = stored(&empty(), plan(&empty(), rows(&["103,Cy,cy,c"]), &entra));

    assert_eq!(actions(&preview(&tenancy, &["103,Nina"])), ["waits"]);
}

#[test]
fn the_mail_address_of_a_leaver_gives_a_newcomer_no_role() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna,1"]), "101");
    let mut with_leaver = rows(&["101,Anna,anna,2", ",Anna,old,1"]);
    with_leaver[1].set_standing(RowStanding::Disabled);

    let replaced = plan(&tenancy, rows(&["101,Nina,anna"]), &decision("101", RowChoice::Successor));

    assert_eq!(everybody(&stored(&tenancy, replaced)), ["101 Nina user"]);
    assert_eq!(actions(&preview(&tenancy, &["205,Anna Kovacs,anna,2"])), ["add"]);
    assert_eq!(actions(&plan(&tenancy, with_leaver, &ImportOptions::default())), ["waits", "skipped"]);
}

#[test]
fn two_rows_with_the_id_of_a_stored_person_add_no_person() {
    let tenancy = import(&empty(), &["101,Anna,anna,1"]);

    let plan = plan(&tenancy, rows(&["201,Anna,anna,1", "301,Anna,anna,1"]), &complete());

    assert_eq!((actions(&plan), plan.absent.len()), (vec!["waits"; 2], 0));
}

#[test]
fn another_name_does_not_get_the_mail_address_of_a_blocked_leaver() {
    let mut leaver = Person { email: "anna@mail.test".into(), ..person(&company(), "101") };
    leaver.account.get_or_insert_default().is_blocked = true;

    assert_eq!(actions(&preview(&applied(&company(), Kind::SetPerson(leaver)), &["101,Nina"])), ["waits"]);
}

#[test]
fn another_id_erases_no_person_whose_id_is_still_listed() {
    for (before, after, action, erasures) in [("2", "1", "add", 1), ("1", "2", "waits", 0)] {
        let tenancy = supplied(&empty(), &[account("101", "1"), account("102", before)]);

        let plan = importer(&tenancy).supply(&[account("101", "1"), account("102", after)], complete(), || 9);

        assert_eq!((actions(&plan), plan.erasures.len()), (vec!["same", action], erasures));
    }
}

#[test]
fn a_second_extension_with_a_name_and_a_name_of_several_people_do_not_wait() {
    let tenancy = import(&import(&empty(), &["101,Anna"]), &["102,Anna"]);
    let entry = ImportRow { is_extension: false, ..rows(&["106,Anna,anna"]).remove(0) };

    let plan = plan(&tenancy, vec![entry], &ImportOptions::default());

    assert_eq!((tenancy.catalogue.len(), actions(&plan)), (2, vec!["add"]));
}

#[test]
fn warnings_above_the_limit_are_counted() {
    let warnings = limited(vec!["a warning".to_owned(); MAX_WARNINGS + 5], "are skipped");

    assert_eq!(warnings[MAX_WARNINGS - 1..], ["a warning", "5 more lines are skipped"]);
}

#[test]
fn a_preview_has_an_action_for_each_row() {
    let rows = [
        PersonFields { addresses: texts(&["110"]), ..fields("Bob@lab.test") },
        PersonFields { name: Some("Bob Stone".into()), ..fields("bob@lab.test") },
        PersonFields { department: Some("Support".into()), ..fields("carol@lab.test") },
        fields("110@lab.test"),
        fields("nobody@unknown.test"),
        fields("carol@lab.test"),
    ];

    let plan = of_fields(&company(), rows);

    assert_eq!(actions(&plan), ["add", "same", "change", "refused", "refused", "refused"]);
    assert_eq!(
        [&plan.rows[2].detail, &plan.rows[3].detail],
        ["department", "110@lab.test is in line 2 too: keep one"]
    );
    assert_eq!((plan.refused, plan.changes.len()), (3, 2));
    assert!(plan.warnings[0].contains("capitals differ"));
}

#[test]
fn a_mover_is_not_erased_for_the_successor() {
    use RowChoice::{PassOver, SamePerson, Successor};
    let before = administrator(&import(&empty(), &["101,Anna,anna,1"]), "101");

    for list in [["105,Anna", "101,Nina"], ["105,Anna Lang,lang,1", "101,Nina,nina,9"]] {
        let tenancy = import(&before, &list);
        let decided = |choice| {
            let mut options = decision("101", Successor);
            options.decisions.extend(decision("105", choice).decisions);
            stored(&tenancy, plan(&tenancy, rows(&list), &options))
        };
        let without_file = ImportOptions { source: RowSource::Waiting, ..decision("101", Successor) };

        assert_eq!(actions(&plan(&tenancy, importer(&tenancy).waiting_rows(""), &without_file)), ["waits"]);
        assert_eq!(everybody(&decided(RowChoice::None)), everybody(&before));
        assert_eq!(everybody(&decided(PassOver)), everybody(&before));
        assert_eq!(everybody(&decided(SamePerson))[0], "101 Nina user");
        assert_eq!(person(&decided(SamePerson), "105").id, person(&before, "101").id);
    }
}

#[test]
fn a_swap_by_names_is_applied_as_a_whole() {
    let before = administrator(&import(&empty(), &["101,Anna", "102,Ben"]), "101");
    let mut options = decision("101", RowChoice::SamePerson);
    let half = stored(&before, plan(&before, rows(&["102,Anna", "101,Ben"]), &options));
    options.decisions.extend(decision("102", RowChoice::SamePerson).decisions);
    options.source = RowSource::Waiting;

    let whole = stored(&half, plan(&half, importer(&half).waiting_rows(""), &options));

    assert_eq!(everybody(&half), everybody(&before));
    assert_eq!(everybody(&whole), ["101 Ben user", "102 Anna administrator"]);
}

#[test]
fn another_id_erases_the_holder_whatever_the_names_and_mail_addresses() {
    let options = ImportOptions { source: RowSource::Supply, ..complete() };
    let supply = |tenancy: &Tenancy, lines: &[&str]| importer(tenancy).plan(rows(lines), &options, || 9);
    let tenancy = stored(&empty(), supply(&empty(), &["101,Anna,anna,1"]));

    assert_eq!(supply(&tenancy, &["101,Anna,anna,E1"]).erasures.len(), 1);
    assert_eq!(supply(&tenancy, &["101,Nina,nina,9", "105,Anna,anna"]).erasures.len(), 1);
    let mut with_foreign = rows(&["101,Nina,anna,9", "7,Anna,anna,1"]);
    with_foreign[1].fields.as_mut().unwrap().address = "7@other.test".into();
    assert_eq!(importer(&tenancy).plan(with_foreign, &options, || 9).erasures.len(), 1);
}

#[test]
fn another_form_of_a_name_doubles_no_person() {
    for name in ["Müller, Anna", "Dr. Anna Mueller"] {
        let mut book = numbered([PersonFields { name: Some(name.into()), ..fields("am@lab.test") }]);
        book[0].is_extension = false;

        assert_eq!(actions(&plan(&company(), book, &ImportOptions::default())), ["waits"]);
    }
}

#[test]
fn a_move_in_the_export_of_a_pbx_doubles_no_person() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let tenancy = import(&empty(), &["102,Ben", "103,Cy"]);

    assert_eq!(actions(&plan(&tenancy, rows(&["102,Ben", "150,Cy"]), &pbx)), ["same", "waits"]);
    assert_eq!(actions(&plan(&tenancy, rows(&["150,Cy"]), &pbx)), ["add"]);
}

#[test]
fn the_first_warning_is_about_the_move_of_the_administrator_who_imports() {
    let own = ImportOptions { actor: "101@lab.test".into(), ..ImportOptions::default() };

    let plan = plan(&import(&empty(), &["101,Anna,anna"]), rows(&["105,Anna,anna"]), &own);

    assert!(plan.warnings[0].starts_with("you move yourself to 105@lab.test"));
}

#[test]
fn the_name_for_a_registered_phone_doubles_no_person() {
    let tenancy = import(&empty(), &["130", "paul,Paul,paul"]);

    for (choice, action) in [(RowChoice::None, "waits"), (RowChoice::Successor, "change")] {
        assert_eq!(actions(&plan(&tenancy, rows(&["130,Paul"]), &decision("130", choice))), [action]);
    }
}

#[test]
fn a_swap_of_accounts_without_ids_waits_as_a_whole_and_takes_the_role_along() {
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let before = administrator(&import(&empty(), &["101,Anna", "102,Ben"]), "101");
    let mut options = ImportOptions { source: RowSource::Waiting, ..decision("101", RowChoice::SamePerson) };
    options.decisions.extend(decision("102", RowChoice::SamePerson).decisions);

    let waiting = stored(&before, importer(&before).plan(rows(&["102,Anna", "101,Ben"]), &supply, || 9));
    let decided = importer(&waiting).plan(importer(&waiting).waiting_rows(""), &options, || 9);

    assert_eq!(everybody(&waiting), everybody(&before));
    assert_eq!(everybody(&stored(&waiting, decided)), ["101 Ben user", "102 Anna administrator"]);
}

#[test]
fn an_address_book_does_not_rename_a_leaver_whose_mail_address_is_used_again() {
    let tenancy = import(&empty(), &["105,Eva Fuchs,fuchs"]);

    for (line, action) in [("140,Emil Fuchs,fuchs", "waits"), ("105,Eva Roth,fuchs", "change")] {
        assert_eq!(actions(&plan(&tenancy, address_book(&[line]), &complete())), [action]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    /// Each month some of eight employees sit at the first desks, in any order.
    #[test]
    fn no_series_of_lists_doubles_a_person_or_passes_a_record_on(
        months in prop::collection::vec((Just(Vec::from_iter(0..8)).prop_shuffle(), 1..7_usize, any::<[bool; 3]>()), 1..6),
    ) {
        let mut tenancy = empty();
        let mut mails = BTreeMap::new();
        for (employees, desks, [has_ids, hides_missing, decides]) in months {
            let seats = || (100..).zip(&employees[..desks]);
            let id = |employee| if has_ids { format!("id{employee}") } else { String::new() };
            let lines: Vec<_> = seats().map(|(desk, employee)| format!("{desk},Same Name,e{employee},{}", id(employee))).collect();
            let lines: Vec<_> = lines.iter().map(String::as_str).collect();
            let decisions = seats().filter(|_| decides).flat_map(|(desk, _)| decision(&format!("{desk}"), RowChoice::Successor).decisions);
            let options = ImportOptions { hides_missing, decisions: decisions.collect(), ..complete() };

            let first = plan(&tenancy, rows(&lines), &options);
            prop_assert_eq!(first.refused, 0);
            tenancy = stored(&tenancy, first);

            for person in tenancy.catalogue.people() {
                prop_assert_eq!(tenancy.catalogue.with_mail(&person.email).count(), 1);
                prop_assert_eq!(&*mails.entry(person.id).or_insert_with(|| person.email.clone()), &person.email);
            }
            for (desk, employee) in seats() {
                let holder = person(&tenancy, &format!("{desk}"));
                let is_seated = holder.email == format!("e{employee}@mail.test") && !holder.is_missing;
                prop_assert_eq!(holder.waiting.is_none(), is_seated);
                prop_assert!(is_seated || !decides);
            }
            let again = plan(&tenancy, rows(&lines), &options);
            prop_assert_eq!((again.people().count(), again.renumberings.len()), (0, 0));
        }
    }
}

fn empty() -> Tenancy {
    Tenancy::new(Configured {
        domains: vec!["lab.test".into(), "other.test".into()],
        ..Configured::default()
    })
}

/// Each line has an extension, a name, the user of a mail address and an id.
fn rows(lines: &[&str]) -> Vec<ImportRow> {
    numbered(lines.iter().map(|line| {
        let cell = |at| line.split(',').nth(at).filter(|cell| !cell.is_empty());
        PersonFields {
            address: cell(0).map(|user| format!("{user}@lab.test")).unwrap_or_default(),
            name: cell(1).map(str::to_owned),
            email: cell(2).map(|user| format!("{user}@mail.test")),
            supplier_id: cell(3).map(str::to_owned),
            ..PersonFields::default()
        }
    }))
}

/// As [`rows`], with telephone numbers in place of extensions.
fn address_book(lines: &[&str]) -> Vec<ImportRow> {
    rows(lines).into_iter().map(|row| ImportRow { is_extension: false, ..row }).collect()
}

fn numbered(fields: impl IntoIterator<Item = PersonFields>) -> Vec<ImportRow> {
    let row =
        |(line, fields)| ImportRow { line, fields: Some(fields), is_extension: true, ..ImportRow::default() };
    (2..).zip(fields).map(row).collect()
}

fn plan(tenancy: &Tenancy, rows: Vec<ImportRow>, options: &ImportOptions) -> ImportPlan {
    let mut ids = tenancy.catalogue.version() * 100 + 1..;
    let options = ImportOptions { domain: "lab.test".into(), ..options.clone() };
    Importer { editor: Editor { tenancy, rights: &OPERATOR, has_accounts: true } }.plan(
        rows,
        &options,
        || ids.next().unwrap(),
    )
}

fn of_fields(tenancy: &Tenancy, fields: impl IntoIterator<Item = PersonFields>) -> ImportPlan {
    plan(tenancy, numbered(fields), &ImportOptions::default())
}

fn preview(tenancy: &Tenancy, lines: &[&str]) -> ImportPlan {
    plan(tenancy, rows(lines), &ImportOptions::default())
}

fn import(tenancy: &Tenancy, lines: &[&str]) -> Tenancy {
    stored(tenancy, preview(tenancy, lines))
}

/// Stores a user of SCIM with a work number.
fn send_user(tenancy: &Tenancy, line: &str, person: u64, is_blocked: Option<bool>) -> Tenancy {
    let mut row = ImportRow { person, is_extension: false, ..rows(&[line]).remove(0) };
    let fields = row.fields.as_mut().unwrap();
    fields.is_blocked = is_blocked;
    let user_name = fields.name().to_lowercase();
    row.other_address = format!("{user_name}@lab.test");
    row.record = Some(SupplierRecord { user_name, ..SupplierRecord::default() });
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    stored(tenancy, plan(tenancy, vec![row], &options))
}

fn decision(address: &str, choice: RowChoice) -> ImportOptions {
    let decisions = vec![RowDecision { line: 0, address: address.into(), choice: choice.into() }];
    ImportOptions { decisions, ..ImportOptions::default() }
}

fn actions(plan: &ImportPlan) -> Vec<&str> {
    plan.rows.iter().map(|row| if row.waits { "waits" } else { row.action.as_str() }).collect()
}

fn person(tenancy: &Tenancy, user: &str) -> Person {
    tenancy.catalogue.person(&format!("{user}@lab.test")).unwrap()
}

fn administrator(tenancy: &Tenancy, user: &str) -> Tenancy {
    applied(tenancy, Kind::SetPerson(Person { role: Role::Administrator.into(), ..person(tenancy, user) }))
}

/// Returns whether the SIP password of an extension opens the pages with a role.
fn opens_role(tenancy: &Tenancy, user: &str) -> bool {
    tenancy.person_of_account(&format!("{user}@lab.test")).is_some_and(|holder| {
        holder.role() != Role::User
            && tenancy.check_login(&holder.address, catalogue::BY_SIP_PASSWORD).is_ok()
    })
}

fn everybody(tenancy: &Tenancy) -> Vec<String> {
    let line = |person: Person| {
        format!("{} {} {}", catalogue::number(&person), person.name, catalogue::role_name(person.role()))
    };
    let mut lines: Vec<_> =
        tenancy.catalogue.people().filter(|person| !person.is_missing).map(line).collect();
    lines.sort();
    lines
}
