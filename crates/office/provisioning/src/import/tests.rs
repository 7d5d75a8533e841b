//! The rule that matches rows with people, and the helpers for all tests of imports.

mod absence;
mod aliases;
mod cleaning;
mod decisions;
mod scim;
mod upgrade;
mod years;

use catalogue::{Configured, Tenancy, is_blocked};
use proto::v1::catalogue_change::Kind;
use proto::v1::{Pass, PersonFields, PersonPair, Role, RowChoice, RowStanding, SupplierRecord};

use super::*;
use crate::testing::{
    OPERATOR, account, applied, company, complete, editor, fields, importer, stored, supplied, texts,
};

#[test]
fn the_pbx_keeps_its_numbers_and_the_provider_its_names() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let export = ["101,Mueller Jan", "102,Cole Ben"];
    let tenancy = stored(&empty(), plan(&empty(), rows(&export), &pbx));
    let tenancy = stored(&tenancy, plan(&tenancy, rows(&["101,Jan Müller,jan,a"]), &entra));

    let married = plan(&tenancy, rows(&["105,Jan Roth,roth,a"]), &entra);

    assert!(married.warnings.concat().contains("the number comes from the phone system"));
    let tenancy = stored(&tenancy, married);
    assert_eq!(everybody(&tenancy), ["101 Jan Roth user", "102 Cole Ben user"]);
    assert_eq!(actions(&plan(&tenancy, rows(&export), &pbx)), ["same"; 2]);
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
        ("101,Zoe,zoe,1", ["waits"; 3]),
        ("101,Anna Kovacs,kovacs,1", ["waits"; 3]),
        ("205,Anna Kovacs,kovacs,1", ["waits"; 3]),
        ("205,Zoe,,1", ["waits"; 3]),
        ("205,Zoe,anna", ["waits"; 3]),
        ("205,Zoe,anna,1", ["waits"; 3]),
        ("101,Zoe,,1", ["waits"; 3]),
        ("101,Zoe,anna", ["waits"; 3]),
        (",Zoe,anna", ["waits"; 3]),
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
fn a_skipped_row_without_a_number_says_whether_a_person_has_its_name() {
    let tenancy = import(&empty(), &["101,Anna Berg,home"]);

    let plan = preview(&tenancy, &[",Anna Berg,berg1", ",Anna Berg,berg2", ",Tom Falk,falk"]);

    assert_eq!(actions(&plan), ["skipped"; 3]);
    let has_namesake = plan.rows.iter().map(|row| row.detail.contains("the name is not unique"));
    assert_eq!(Vec::from_iter(has_namesake), [true, true, false]);
}

#[test]
fn a_staff_number_and_a_shared_word_pass_no_entry_on() {
    let user = import(&empty(), &["101,Anna Berg,berg,17"]);

    for row in ["105,Anna Kovacs,kovacs,17", "101,Anna Kovacs,kovacs,17", "101,Tom Berg,,17", "105,Anna,,17"]
    {
        for tenancy in [&user, &administrator(&user, "101")] {
            assert_eq!(actions(&preview(tenancy, &[row])), ["waits"], "{row}");
        }
    }
}

#[test]
fn a_staff_number_changes_no_name_and_no_mail_address_of_a_person_with_a_role() {
    let user = import(&empty(), &["101,Anna Berg,info,17"]);
    let with_role = administrator(&user, "101");
    let without_mail = administrator(&import(&empty(), &["101,Anna Berg,,17"]), "101");

    for (row, of_user) in [
        ("101,Tom Falk,info,17", "waits"),
        ("105,Anna Kovacs,info,17", "waits"),
        ("105,,falk,17", "change"),
        (",,falk,17", "change"),
        (",Anna Berg,berg2,17", "change"),
    ] {
        assert_eq!(actions(&preview(&with_role, &[row])), ["waits"], "{row}");
        assert_eq!(
            actions(&plan(&user, administrators(&[row]), &ImportOptions::default())),
            ["waits"],
            "{row}"
        );
        assert_eq!(actions(&preview(&user, &[row])), [of_user], "{row}");
    }
    assert_eq!(actions(&preview(&without_mail, &[",,falk,17"])), ["waits"]);
    assert_eq!(actions(&preview(&without_mail, &["105,Anna Berg,berg,17"])), ["change"]);
    assert_eq!(actions(&preview(&with_role, &["105,,info,17"])), ["change"]);
}

#[test]
fn a_reused_staff_number_counts_less_than_the_entry_that_the_newcomer_has_already() {
    let before = import(&empty(), &["101,Anna Berg,berg,17", "105,Tom Falk"]);

    let after = import(&before, &["105,Tom Falk,,17"]);

    assert_eq!(person(&after, "105").supplier_id, "17");
    assert_eq!(person(&after, "101"), person(&before, "101"));
}

#[test]
fn a_row_that_has_yielded_to_one_holder_is_asked_about_the_next_holder() {
    let run = |tenancy: &Tenancy, source, line, choice| {
        let options = ImportOptions { source, ..decision("104", choice) };
        let mut ids = tenancy.catalogue.version() * 100 + 1..;
        importer(tenancy).plan(rows(&[line]), &options, || ids.next().unwrap())
    };
    let export = |tenancy: &Tenancy| run(tenancy, RowSource::Pbx, "104,E. Falk", RowChoice::None);
    let tenancy = stored(&empty(), run(&empty(), RowSource::Supply, "104,Di Ebner,,1", RowChoice::None));
    let yielded = stored(&tenancy, run(&tenancy, RowSource::Pbx, "104,E. Falk", RowChoice::DifferentPerson));

    let succeeded = stored(&yielded, run(&yielded, RowSource::Supply, "104,Eva Falk,,2", RowChoice::None));

    assert_eq!(actions(&export(&yielded)), ["same"]);
    assert_eq!(actions(&export(&succeeded)), ["waits"]);
}

#[test]
fn an_administrator_who_marries_keeps_the_role_after_one_answer() {
    let before = administrator(&import(&empty(), &["101,Anna Berg,anna,17"]), "101");
    let list = ["101,Anna Roth,anna,17"];

    let after = stored(&before, plan(&before, rows(&list), &decision("101", RowChoice::SamePerson)));

    assert_eq!(everybody(&after), ["101 Anna Roth administrator"]);
    assert_eq!(actions(&preview(&after, &list)), ["same"]);
}

#[test]
fn a_mail_address_alone_gives_no_role_to_a_desk() {
    let desk = import(&empty(), &["102,102,boss"]);
    let with_role = |line| plan(&desk, administrators(&[line]), &ImportOptions::default());

    assert_eq!(actions(&with_role(",Anna Berg,boss")), ["waits"]);
    assert!(!opens_role(&stored(&desk, with_role(",Anna Berg,boss")), "102"));
    assert_eq!(actions(&with_role("102,Anna Berg,boss")), ["change"]);
}

#[test]
fn an_account_that_keeps_its_id_and_its_number_gets_a_new_name_unasked() {
    let options = ImportOptions { source: RowSource::Supply, ..complete() };
    let supply = |tenancy: &Tenancy, line| importer(tenancy).plan(rows(&[line]), &options, || 9);
    let tenancy = administrator(&stored(&empty(), supply(&empty(), "101,Anna Berg,berg,17")), "101");

    assert_eq!(actions(&supply(&tenancy, "101,Anna Winter,winter,17")), ["change"]);
    assert_eq!(actions(&supply(&tenancy, "105,Anna Kovacs,kovacs,17")), ["waits"]);
}

#[test]
fn the_address_of_a_mailbox_alone_gives_a_boss_no_entry_of_an_assistant() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let boss = || address_book(&["boss,Anna Berg,boss,b"]);
    let mut answered = entra.clone();
    answered.decisions = decision("boss", RowChoice::DifferentPerson).decisions;

    for assistant in ["Tom Roth", "Anna Kovacs", "Office Berg", "Anna", ""] {
        let tenancy = stored(&empty(), plan(&empty(), rows(&[&format!("102,{assistant},boss")]), &pbx));

        let after = stored(&tenancy, plan(&tenancy, boss(), &answered));

        assert_eq!(actions(&plan(&tenancy, boss(), &entra)), ["waits"], "{assistant}");
        assert_eq!(everybody(&after), [format!("102 {assistant} user"), "boss Anna Berg user".to_owned()]);
        assert_eq!(actions(&plan(&after, boss(), &entra)), ["same"], "{assistant}");
    }
}

#[test]
fn an_address_book_moves_no_person_and_gives_no_number_twice() {
    let tenancy = import(&empty(), &["101,Anna Berg,anna", "102,Ben Cole,ben"]);
    let mut book = rows(&["101,Cy,cy", "555,Anna Berg,anna", ",Ben Cole,ben", ",Di,di"]);
    book.iter_mut().for_each(|row| row.is_extension = false);
    book[0].other_address = "cy@lab.test".into();

    let undecided = stored(&tenancy, plan(&tenancy, book.clone(), &ImportOptions::default()));
    let plan = plan(&tenancy, book, &decision("101", RowChoice::Successor));

    assert_eq!(person(&undecided, "cy").name, "Cy");
    assert_eq!(actions(&plan), ["add", "same", "same", "skipped"]);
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
fn a_row_with_a_shared_mailbox_and_the_name_of_two_people_adds_no_third_person() {
    let tenancy = import(&import(&empty(), &["101,Anna", "anna,Anna"]), &["102,Ben,info"]);
    let mut list = rows(&[",Anna,info", "102,Ben,info"]);
    list[0].other_address = "anna@lab.test".into();

    let plan = plan(&tenancy, list, &ImportOptions::default());

    assert_eq!(actions(&plan), ["change", "same"]);
    assert_eq!(plan.rows[0].address, "anna@lab.test");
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
    assert_eq!(tenancy.catalogue.questions_in(&tenancy.served().to_vec()), 0);
}

#[test]
fn another_name_at_a_desk_is_a_question_that_names_both() {
    let warnings = |row| preview(&company(), &[row]).warnings.concat();

    assert!(warnings("101,Zoe Zett").contains("The desk of Anna Müller (101) has the name Zoe Zett"));
    assert_eq!(warnings("101,anna muller"), "");
}

#[test]
fn a_question_about_a_namesake_shows_what_differs() {
    let tenancy = import(&empty(), &["101,Tom Berg,tom"]);

    let question = preview(&tenancy, &["101,Tom Berg,berg"]).rows.remove(0).question.unwrap();

    let mails = [question.stored, question.listed].map(|card| card.unwrap().email);
    assert_eq!(mails, ["tom@mail.test", "berg@mail.test"]);
}

#[test]
fn an_address_book_doubles_no_person_of_a_pbx_without_mail_addresses() {
    let tenancy = administrator(&import(&empty(), &["101,Anna", "102,Ben", "103,Cy"]), "101");
    let mut book = rows(&["+4312345101,Anna,anna", "+4312345102,Ben,ben", "cy,Cy,cy"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    let plan = plan(&tenancy, book, &ImportOptions::default());

    assert_eq!(actions(&plan), ["waits", "change", "change"]);
}

#[test]
fn a_person_without_a_number_gets_the_extension_with_that_name() {
    let tenancy = import(&empty(), &["ben,Ben,ben"]);

    assert_eq!(everybody(&import(&tenancy, &["102,Ben"])), ["102 Ben user"]);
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
fn two_rows_with_the_id_of_a_stored_person_are_two_extensions() {
    let tenancy = import(&empty(), &["101,Anna,anna,1"]);

    let plan = plan(&tenancy, rows(&["201,Anna,anna,1", "301,Anna,anna,1"]), &complete());

    assert_eq!((actions(&plan), plan.absent.len()), (vec!["change", "add"], 0));
}

#[test]
fn another_name_does_not_get_the_mail_address_of_a_blocked_leaver() {
    let mut leaver = Person { email: "anna@mail.test".into(), ..person(&company(), "101") };
    leaver.account.get_or_insert_default().is_blocked = true;

    assert_eq!(actions(&preview(&applied(&company(), Kind::SetPerson(leaver)), &["101,Nina"])), ["waits"]);
}

#[test]
fn another_id_erases_no_person_whose_id_is_still_listed() {
    for (before, after, action, erasures) in [("2", "1", "add", 1), ("1", "2", "add", 0)] {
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

    for list in [["105,Anna", "101,Nina"], ["105,Anna Lang,anna", "101,Nina,nina,9"]] {
        let tenancy = import(&before, &list);
        let decided = |choice| {
            let mut options = decision("101", Successor);
            options.decisions.extend(decision("105", choice).decisions);
            stored(&tenancy, plan(&tenancy, rows(&list), &options))
        };
        let without_file = ImportOptions { source: RowSource::Waiting, ..decision("101", Successor) };

        assert_eq!(actions(&plan(&tenancy, Vec::new(), &without_file)), ["waits"]);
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

    let whole = stored(&half, plan(&half, Vec::new(), &options));

    assert_eq!(everybody(&half), everybody(&before));
    assert_eq!(everybody(&whole), ["101 Ben user", "102 Anna administrator"]);
}

#[test]
fn another_id_of_billing_erases_the_holder_only_with_another_name() {
    let options = ImportOptions { source: RowSource::Supply, ..complete() };
    let supply = |tenancy: &Tenancy, lines: &[&str]| importer(tenancy).plan(rows(lines), &options, || 9);
    let tenancy = stored(&empty(), supply(&empty(), &["101,Anna,anna,1"]));

    assert_eq!(actions(&supply(&tenancy, &["101,Anna,anna,E1"])), ["waits"]);
    assert_eq!(supply(&tenancy, &["101,Nina,nina,9", "105,Anna,anna"]).erasures.len(), 0);
    let mut with_foreign = rows(&["101,Nina,anna,9", "7,Anna,anna,1"]);
    with_foreign[1].fields.as_mut().unwrap().address = "7@other.test".into();
    assert_eq!(importer(&tenancy).plan(with_foreign, &options, || 9).erasures.len(), 1);
}

#[test]
fn another_form_of_a_name_doubles_no_person() {
    for name in ["Müller, Anna", "Dr. Anna Mueller"] {
        let mut book = numbered([PersonFields { name: Some(name.into()), ..fields("am@lab.test") }]);
        book[0].is_extension = false;

        assert_eq!(actions(&plan(&company(), book, &ImportOptions::default())), ["change"]);
    }
}

#[test]
fn a_move_in_the_export_of_a_pbx_doubles_no_person() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let tenancy = import(&empty(), &["102,Ben", "103,Cy"]);

    assert_eq!(actions(&plan(&tenancy, rows(&["102,Ben", "150,Cy"]), &pbx)), ["same", "change"]);
    assert_eq!(actions(&plan(&tenancy, rows(&["150,Cy"]), &pbx)), ["add"]);
}

#[test]
fn the_first_warning_is_about_the_move_of_the_administrator_who_imports() {
    let own = ImportOptions { actor: "101@lab.test".into(), ..ImportOptions::default() };

    let plan = plan(&import(&empty(), &["101,Anna,anna"]), rows(&["105,Anna,anna"]), &own);

    assert!(plan.warnings[0].starts_with("you move yourself to 105@lab.test"));
}

#[test]
fn a_person_takes_a_desk_over_and_the_usage_counts_one_person() {
    let before = import(&empty(), &["130", "paul,Paul,paul"]);

    let after = import(&before, &["130,Paul"]);

    assert_eq!(everybody(&after), ["130 Paul user"]);
    assert_eq!(person(&after, "130").id, person(&before, "paul").id);
    assert_eq!(
        [before, after].map(|tenancy| tenancy.catalogue.invoiced_in(&tenancy.served().to_vec())),
        [1, 1]
    );
}

#[test]
fn a_swap_of_accounts_without_ids_waits_as_a_whole_and_takes_the_role_along() {
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let before = administrator(&import(&empty(), &["101,Anna", "102,Ben"]), "101");
    let mut options = ImportOptions { source: RowSource::Waiting, ..decision("101", RowChoice::SamePerson) };
    options.decisions.extend(decision("102", RowChoice::SamePerson).decisions);

    let waiting = stored(&before, importer(&before).plan(rows(&["102,Anna", "101,Ben"]), &supply, || 9));
    let decided = importer(&waiting).plan(Vec::new(), &options, || 9);

    assert_eq!(everybody(&waiting), everybody(&before));
    assert_eq!(everybody(&stored(&waiting, decided)), ["101 Ben user", "102 Anna administrator"]);
}

#[test]
fn an_address_book_does_not_rename_a_leaver_whose_mail_address_is_used_again() {
    let tenancy = import(&empty(), &["105,Eva Fuchs,fuchs"]);

    for line in ["140,Emil Fuchs,fuchs", "105,Emil Fuchs,fuchs", "105,Eva Roth,fuchs"] {
        assert_eq!(actions(&plan(&tenancy, address_book(&[line]), &complete())), ["waits"]);
    }
}

#[test]
fn a_vacant_desk_is_no_person() {
    let tenancy = import(&import(&empty(), &["101,Vacant"]), &["101,Eva Falk"]);

    assert_eq!(everybody(&tenancy), ["101 Eva Falk user"]);
    assert_eq!(actions(&preview(&tenancy, &["101,Vacant"])), ["waits"]);
}

#[test]
fn a_longer_name_in_the_same_list_is_a_question() {
    assert_eq!(
        actions(&preview(&import(&empty(), &["101,Maria Garcia"]), &["101,Jose Maria Garcia"])),
        ["waits"]
    );
}

#[test]
fn an_abbreviation_at_the_own_number_is_no_question() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let before = import(&empty(), &["101,Anna Berg,anna"]);

    for (row, expected) in
        [("101,A. Berg", "same"), ("101,Berg", "same"), ("101,Anna,anna", "same"), ("101,B. Berg", "waits")]
    {
        assert_eq!(actions(&plan(&before, rows(&[row]), &pbx)), [expected], "{row}");
    }
}

#[test]
fn a_new_id_of_an_account_without_a_name_erases_no_named_person() {
    let tenancy = supplied(&company(), &[account("101", "1")]);

    assert_eq!(actions(&importer(&tenancy).supply(&[account("101", "2")], complete(), || 9)), ["waits"]);
}

#[test]
fn a_file_and_the_accounts_do_not_undo_each_others_new_names() {
    for [first, second] in [[RowSource::File, RowSource::Supply], [RowSource::Supply, RowSource::File]] {
        let mut tenancy = empty();

        for (source, line, choice) in [
            (first, "101,Cleo Ott,cleo", RowChoice::None),
            (second, "101,Cleo Wolf,cleo", RowChoice::SamePerson),
            (first, "101,Cleo Ott,cleo", RowChoice::None),
        ] {
            let options = ImportOptions { source, ..decision("101", choice) };
            tenancy = stored(&tenancy, importer(&tenancy).plan(rows(&[line]), &options, || 9));
        }

        assert_eq!(everybody(&tenancy), ["101 Cleo Wolf user"]);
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

/// As [`rows`], with the role of an administrator.
fn administrators(lines: &[&str]) -> Vec<ImportRow> {
    let mut rows = rows(lines);
    for row in &mut rows {
        row.fields.as_mut().unwrap().role = Some("administrator".into());
    }
    rows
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

/// Returns the address of each person without a number for whom an entry is suggested, and the address of that entry.
fn suggested_pairs(tenancy: &Tenancy) -> Vec<[String; 2]> {
    let people = crate::unpaired_people(tenancy, &["lab.test".to_owned()]).people.into_iter();
    people.filter_map(|pair| Some([pair.person?.address, pair.suggestion?.address])).collect()
}

/// Merges each person without a number with an entry, as the page of pairs does.
fn paired(tenancy: &Tenancy, pairs: Vec<[String; 2]>) -> Tenancy {
    let pair = |[person, entry]: [String; 2]| PersonPair { person, entry, ..PersonPair::default() };
    let pairs: Vec<_> = pairs.into_iter().map(pair).collect();
    let mut tenancy = applied(tenancy, Kind::Renumber(editor(tenancy).merge_pairs(&pairs).unwrap()));
    while tenancy.catalogue.has_renumberings() {
        tenancy = applied(&tenancy, Kind::FinishErasures(u64::MAX));
    }
    tenancy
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
