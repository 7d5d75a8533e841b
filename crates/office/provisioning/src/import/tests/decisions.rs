//! Rows that wait, their decisions, and the SIP password meanwhile.

use super::*;

#[test]
fn a_stored_waiting_row_is_decided_without_its_file() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna"]), "101");
    let tenancy = import(&tenancy, &["101,Zoe,zoe"]);

    for (choice, expected, is_open) in [
        (RowChoice::None, "101 Anna administrator", false),
        (RowChoice::PassOver, "101 Anna administrator", false),
        (RowChoice::SamePerson, "101 Zoe administrator", true),
        (RowChoice::Successor, "101 Zoe user", false),
    ] {
        let options = ImportOptions { source: RowSource::Waiting, ..decision("101", choice) };

        let tenancy = stored(&tenancy, plan(&tenancy, Vec::new(), &options));

        assert_eq!(everybody(&tenancy), [expected]);
        assert_eq!(opens_role(&tenancy, "101"), is_open);
    }
}

#[test]
fn choices_without_an_effect_get_warnings() {
    let kept = ["140@lab.test".into()].into();
    let options = ImportOptions { kept, hides_missing: true, ..decision("105", RowChoice::Successor) };

    let warnings = plan(&company(), rows(&["105,Nina"]), &options).warnings.concat();

    assert!(warnings.contains("140@lab.test is to be kept") && warnings.contains("no effect"), "{warnings}");
}

#[test]
fn a_corrected_row_withdraws_its_waiting_row() {
    let tenancy = import(&import(&empty(), &["101,Anna,anna"]), &["101,Nina,nina"]);
    assert!(person(&tenancy, "101").waiting.is_some());

    assert_eq!(person(&import(&tenancy, &["110,Nina,nina"]), "101").waiting, None);
}

#[test]
fn a_swap_in_an_address_book_changes_nothing_for_the_holders() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna", "102,Ben,ben"]), "101");
    let mut book = rows(&["102,Anna,anna", "101,Ben,ben"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    let after = stored(&tenancy, plan(&tenancy, book, &ImportOptions::default()));

    assert_eq!(everybody(&after), everybody(&tenancy));
    assert!(opens_role(&after, "101"));
}

#[test]
fn a_row_with_only_the_id_of_an_administrator_is_decided_once() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna,temp"]), "101");
    let row = ["205,Zoe,zoe,temp"];

    for (choice, expected) in [
        (RowChoice::SamePerson, "205 Zoe administrator"),
        (RowChoice::Successor, "101 Anna administrator, 205 Zoe user"),
    ] {
        let tenancy = stored(&tenancy, plan(&tenancy, rows(&row), &decision("205", choice)));

        assert_eq!(everybody(&tenancy).join(", "), expected);
        assert_eq!(actions(&preview(&tenancy, &row)), ["same"]);
    }
}

#[test]
fn an_answer_about_one_person_erases_no_other_person() {
    let tenancy = import(&empty(), &["101,Anna,anna,1", "102,Ben"]);

    let plan = plan(&tenancy, rows(&["102,Nina,nina,1"]), &decision("102", RowChoice::Successor));

    assert!(plan.rows[0].spares_holder && plan.erasures.is_empty());
}

#[test]
fn a_name_moves_a_person_in_a_complete_list_or_by_an_answer() {
    let tenancy = import(&empty(), &["101,Anna"]);
    assert_eq!(actions(&plan(&tenancy, rows(&["105,Anna"]), &complete())), ["change"]);

    let plan = plan(&tenancy, rows(&["105,Anna"]), &decision("105", RowChoice::SamePerson));

    assert_eq!(everybody(&stored(&tenancy, plan)), ["105 Anna user"]);
}

#[test]
fn passing_over_an_account_opens_no_role_for_its_password() {
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let tenancy = administrator(&company(), "101");
    let tenancy = stored(&tenancy, importer(&tenancy).plan(rows(&["101,Nina"]), &supply, || 9));
    let options = ImportOptions { source: RowSource::Waiting, ..decision("101", RowChoice::PassOver) };

    let tenancy = stored(&tenancy, importer(&tenancy).plan(Vec::new(), &options, || 9));

    assert!(!opens_role(&tenancy, "101"));
}

#[test]
fn only_a_role_or_a_new_password_by_hand_opens_the_sip_password_after_its_row_is_gone() {
    let tenancy = import(&administrator(&import(&empty(), &["101,Anna,anna"]), "101"), &["101,Nina,nina"]);
    let tenancy = import(&tenancy, &["101,Anna,anna", "110,Nina,nina"]);

    for (typed, opens) in [
        (PersonFields { department: Some("Sales".into()), ..fields("101@lab.test") }, false),
        (PersonFields { role: Some("administrator".into()), ..fields("101@lab.test") }, true),
        (PersonFields { sip_password: Some("new".into()), ..fields("101@lab.test") }, true),
    ] {
        let (anna, _) = Editor { has_accounts: true, ..editor(&tenancy) }.change(&typed, 9).unwrap().unwrap();

        assert_eq!(opens_role(&applied(&tenancy, Kind::SetPerson(anna)), "101"), opens);
        assert!(!opens_role(&stored(&tenancy, of_fields(&tenancy, [typed])), "101"));
    }
    assert_eq!(tenancy.check_login("101@lab.test", "password"), Ok(()));
}

#[test]
fn the_row_of_another_supplier_does_not_replace_a_waiting_row() {
    let tenancy = import(&import(&empty(), &["101,Anna,anna"]), &["101,Anna Lang,lang"]);
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    let plan = plan(&tenancy, rows(&["101,Nina,nina"]), &scim);

    assert!(plan.rows[0].waits);
    assert_eq!(person(&stored(&tenancy, plan), "101").waiting.unwrap().name, "Anna Lang");
}

#[test]
fn an_import_warns_of_a_question_that_is_not_stored_beside_an_open_one() {
    let anna = import(&empty(), &["101,Anna,anna"]);
    let asked = send_user(&anna, "101,Nina,nina", 0, None);
    let warns = |tenancy: &Tenancy| {
        let warnings = preview(tenancy, &["101,Zoe,zoe"]).warnings;
        warnings.iter().any(|warning| warning.starts_with("line 2: this question is not stored"))
    };

    assert!(warns(&asked));
    assert!(!warns(&anna));
}

#[test]
fn a_move_by_a_file_gives_no_role_to_a_password_of_billing() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna", "102,Ben,ben"]), "101");

    let swap = importer(&tenancy).plan(
        rows(&["102,Anna,anna", "101,Ben,ben"]),
        &decision("102", RowChoice::SamePerson),
        || 9,
    );

    let tenancy = stored(&tenancy, swap);
    assert!(person(&tenancy, "102").name == "Anna" && !opens_role(&tenancy, "102"));
}

#[test]
fn a_decided_row_does_not_wait_again_after_another_list() {
    let staff = ["102,Bob Cole,bob,2"];
    let tenancy = administrator(&import(&empty(), &staff), "102");
    let tenancy =
        stored(&tenancy, plan(&tenancy, rows(&["102,Bob"]), &decision("102", RowChoice::SamePerson)));

    let tenancy = import(&tenancy, &staff);

    assert_eq!(actions(&preview(&tenancy, &["102,Bob"])), ["change"]);
    assert_eq!(actions(&preview(&tenancy, &["102,Rob"])), ["waits"]);
}

#[test]
fn a_colleague_gets_the_desk_of_a_leaver_after_one_question() {
    for (former, list) in [("104", &["103,Di", "104,Nora"][..]), ("104", &["103,Di"]), ("di", &["103,Di"])] {
        let before = import(&empty(), &["103,Cy", &format!("{former},Di")]);
        let mut options = decision("103", RowChoice::SamePerson);

        let first = preview(&before, list);
        let second = plan(&before, rows(list), &options);
        options.decisions.extend(decision("103", RowChoice::Successor).decisions);
        let after = stored(&before, plan(&before, rows(list), &options));

        assert_eq!([&first.rows[0].holder, &second.rows[0].holder], ["Cy", "Cy"]);
        assert!(second.erasures.is_empty() && first.rows[1..].iter().all(|row| row.holder.is_empty()));
        assert_eq!(person(&after, "103").id, person(&before, former).id);
        assert_eq!(after.catalogue.len(), list.len());
        assert_eq!(plan(&after, rows(list), &options).refused, 0);
        assert!(plan(&before, rows(&["103,Di", "150,Cy"]), &options).erasures.is_empty());
        assert_eq!(actions(&plan(&before, rows(&["103,Zoe"]), &options)), ["refused"]);
    }
}

#[test]
fn a_disputed_mail_address_is_stored_where_single_sign_on_would_bind_it() {
    let tenancy = administrator(&import(&empty(), &["103,Clara,diaz"]), "103");

    let clara = person(&import(&tenancy, &["140,Carl,diaz"]), "103");

    assert_eq!(clara.waiting.unwrap().email, clara.email);
}

#[test]
fn the_preview_warns_that_a_user_loses_the_log_in_while_a_successor_waits() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);

    for (line, is_warned) in [("101,Zoe,zoe", true), ("101,Anna,anna", false)] {
        let warnings = preview(&tenancy, &[line]).warnings;

        assert_eq!(warnings.iter().any(|warning| warning.contains("does not open the pages")), is_warned);
    }
}

#[test]
fn an_import_that_stops_after_its_moves_opens_no_role() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna,1"]), "101");
    let command = preview(&tenancy, &["105,Anna,anna,1"]).renumberings.remove(0);

    assert!(person(&applied(&tenancy, Kind::Renumber(command)), "105").is_sip_login_closed);
}

#[test]
fn an_active_person_keeps_the_mail_address_that_a_fax_has_too() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);

    let plan = plan(&tenancy, rows(&["130,Fax,anna"]), &decision("130", RowChoice::DifferentPerson));

    assert_eq!(person(&stored(&tenancy, plan), "101").email, "anna@mail.test");
}

#[test]
fn a_question_after_a_return_stays_open_after_the_week() {
    let on = |day| ImportOptions { now: day * DAY, ..ImportOptions::default() };
    let mut tenancy = import(&empty(), &["101,Anna Berg,,7"]);
    tenancy = applied(&tenancy, Kind::SetPerson(Person { is_missing: true, ..person(&tenancy, "101") }));
    for line in ["101,Anna Berg,,7", "101,Anna Kovacs,,7"] {
        tenancy = stored(&tenancy, plan(&tenancy, rows(&[line]), &on(1)));
    }

    assert_eq!(actions(&plan(&tenancy, rows(&["101,Anna Kovacs,,7"]), &on(30))), ["waits"]);
}
