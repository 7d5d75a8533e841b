//! The rows of SCIM, which arrive one at a time.

use super::*;

#[test]
fn a_user_of_scim_waits_for_the_desk_of_another_name_and_gets_that_of_an_inactive_user() {
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let user = |name: &str| ImportRow {
        record: Some(SupplierRecord { user_name: name.into(), ..SupplierRecord::default() }),
        is_extension: false,
        other_address: "by-name@lab.test".into(),
        ..rows(&[format!("101,{name}").as_str()]).remove(0)
    };
    let from_pbx = import(&empty(), &["101,Anna"]);
    let mut leaver = user("Anna");
    leaver.fields.as_mut().unwrap().is_blocked = Some(true);
    let with_leaver = stored(&from_pbx, plan(&from_pbx, vec![leaver], &options));

    for (tenancy, action) in [(from_pbx, "waits"), (with_leaver, "add")] {
        assert_eq!(actions(&plan(&tenancy, vec![user("Nina")], &options)), [action]);
    }
}

#[test]
fn the_log_refuses_the_second_of_two_plans_with_one_user_name() {
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let record = Some(SupplierRecord { user_name: "nina".into(), ..SupplierRecord::default() });
    let mut catalogue = empty().catalogue;

    let are_stored = ["120,Nina", "121,Nina"].map(|line| {
        let row = ImportRow { record: record.clone(), ..rows(&[line]).remove(0) };
        let (person, _) = plan(&empty(), vec![row], &options).changes.remove(0);
        catalogue.apply(vec![proto::v1::CatalogueChange { kind: Some(Kind::SetPerson(person)) }], 0).is_ok()
    });

    assert_eq!(are_stored, [true, false]);
}

#[test]
fn scim_finds_a_person_in_the_second_domain_of_the_tenant() {
    let domains = vec!["a.test".into(), "b.test".into()];
    let tenant = proto::v1::Tenant { name: "acme".into(), domains, ..Default::default() };
    let tenancy = crate::testing::applied(&empty(), Kind::SetTenant(tenant));
    let carl = |address: &str| {
        numbered([PersonFields {
            address: address.into(),
            email: Some("carl@a.test".into()),
            ..PersonFields::default()
        }])
    };
    let tenancy = stored(&tenancy, plan(&tenancy, carl("101@b.test"), &ImportOptions::default()));
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    let row = plan(&tenancy, carl("101@a.test"), &options).rows.remove(0);

    assert_eq!([row.address, row.action], ["101@b.test", "same"]);
}

#[test]
fn scim_adopts_a_person_and_its_removal_hides_and_blocks() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let record = Some(SupplierRecord { user_name: "Anna@Mail.test".into(), ..SupplierRecord::default() });
    let created = ImportRow { record, is_extension: false, ..rows(&["anna,Anna,anna"]).remove(0) };

    let tenancy = stored(&tenancy, plan(&tenancy, vec![created], &options));
    let id = tenancy.catalogue.with_user_name("anna@mail.test").next().unwrap().id;
    let removal = ImportRow { person: id, is_removal: true, ..rows(&["101"]).remove(0) };
    let tenancy = stored(&tenancy, plan(&tenancy, vec![removal], &options));

    assert!(person(&tenancy, "101").is_missing && is_blocked(&person(&tenancy, "101")));
    assert_eq!((tenancy.catalogue.with_scim_person(id), tenancy.catalogue.len()), (None, 1));
}

#[test]
fn a_file_does_not_unblock_a_user_of_scim() {
    let mut leaver = person(&company(), "101");
    leaver.suppliers.push(SupplierRecord { supplier: catalogue::SCIM.into(), ..SupplierRecord::default() });
    leaver.account.get_or_insert_default().is_blocked = true;
    let enabled = PersonFields { is_blocked: Some(false), ..fields("101@lab.test") };

    let plan = of_fields(&applied(&company(), Kind::SetPerson(leaver)), [enabled]);

    assert!(plan.changes.is_empty() && plan.warnings.concat().contains("stays blocked"));
}

#[test]
fn a_person_whose_number_is_an_alias_keeps_the_user_name() {
    let plan = preview(&import(&company(), &["bob,,bob"]), &["105,,bob"]);

    assert!(plan.renumberings.is_empty() && plan.warnings.concat().contains("aliases by hand"));
}

#[test]
fn scim_doubles_no_person_without_a_mail_address() {
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    for (line, action) in [("a,Anna Muller,a", "change"), ("c,Carol Ng,c", "change"), ("c,Carol,c", "add")] {
        let user = ImportRow { is_extension: false, ..rows(&[line]).remove(0) };

        assert_eq!(actions(&plan(&company(), vec![user], &options)), [action], "{line}");
    }
}

#[test]
fn scim_finds_a_person_by_the_id_of_an_export_of_entra() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let tenancy = stored(&empty(), plan(&empty(), rows(&["101,Anna Berg,anna,a"]), &entra));
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    assert_eq!(plan(&tenancy, rows(&[",Anna Lang,lang,a"]), &scim).rows[0].matched_by, "id");
}

#[test]
fn a_work_number_of_scim_finds_a_person_and_gives_no_role_to_a_colleague() {
    let send = |tenancy: &Tenancy, number: &str, name: &str| {
        send_user(tenancy, &format!("{number},{name}"), 0, None)
    };

    let tenancy = send(&import(&empty(), &["101,Anna"]), "+431234101", "Anna");
    let tenancy = send(&administrator(&tenancy, "101"), "+431234102", "Ben");

    assert_eq!(everybody(&tenancy), ["101 Anna administrator", "ben Ben user"]);
    assert!(opens_role(&tenancy, "101"));
    assert_eq!(
        everybody(&send(&tenancy, "101", "Bea")),
        ["101 Anna administrator", "bea Bea user", "ben Ben user"]
    );
}

#[test]
fn the_switchboard_as_a_work_number_leaves_the_login_of_its_holder_open() {
    for source in [RowSource::Pbx, RowSource::File] {
        let options = ImportOptions { source, ..ImportOptions::default() };
        let listed = stored(&empty(), plan(&empty(), rows(&["100,Rita"]), &options));
        let user = send_user(&listed, "100,Rita", 0, None);

        for before in [administrator(&user, "100"), user] {
            let after = send_user(&before, "100,Wim", 0, None);

            assert_eq!(["100", "wim"].map(|user| person(&after, user).name), ["Rita", "Wim"]);
            assert_eq!(after.check_login("100@lab.test", catalogue::BY_SIP_PASSWORD), Ok(()), "{source:?}");
        }
    }
}

#[test]
fn a_question_about_a_colleague_who_names_the_switchboard_changes_nothing_for_its_holder() {
    let tenancy =
        send_user(&administrator(&send_user(&empty(), "100,Rita", 0, None), "100"), "105,Wim", 0, None);
    let wim = person(&tenancy, "105").id;
    let left = send_user(&tenancy, "105,Wim", wim, Some(true));
    let user = crate::ScimUser {
        user_name: "wim".into(),
        name: Some("Wim Horn".into()),
        number: Some(crate::ScimNumber::Work("100".into())),
        is_active: Some(true),
        ..Default::default()
    };
    let returns = user.change(&crate::ScimUser::default(), wim, "105@lab.test");
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let waiting = stored(&left, plan(&left, vec![returns], &scim));

    for choice in [RowChoice::SamePerson, RowChoice::DifferentPerson] {
        let answer = ImportOptions { source: RowSource::Waiting, ..decision("100", choice) };
        let after = stored(&waiting, plan(&waiting, Vec::new(), &answer));

        assert_eq!(after.catalogue.with_scim_person(wim).unwrap().name, "Wim Horn");
        assert!(person(&after, "100").name == "Rita" && opens_role(&after, "100"), "{choice:?}");
    }
}

#[test]
fn scim_gives_a_blocked_leaver_no_other_name_and_id() {
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    for (is_blocked, action) in [(true, "waits"), (false, "change")] {
        let mut first = rows(&["103,Clara Diaz,cdiaz,a"]);
        first[0].fields.as_mut().unwrap().is_blocked = Some(is_blocked);
        let tenancy = stored(&empty(), plan(&empty(), first, &options));
        let next =
            ImportRow { person: person(&tenancy, "103").id, ..rows(&["103,Carl Diaz,cdiaz,b"]).remove(0) };

        assert_eq!(actions(&plan(&tenancy, vec![next], &options)), [action]);
    }
}

#[test]
fn the_removal_of_a_user_of_scim_withdraws_its_waiting_move() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let mut tenancy = import(&empty(), &["102,Ben"]);
    for line in ["101,Anna,anna,a", "102,Anna,anna,a"] {
        tenancy = stored(&tenancy, plan(&tenancy, rows(&[line]), &scim));
    }
    let removal =
        ImportRow { person: person(&tenancy, "101").id, is_removal: true, ..rows(&["101"]).remove(0) };

    let after = stored(&tenancy, plan(&tenancy, vec![removal], &scim));

    assert!(person(&tenancy, "102").waiting.is_some() && person(&after, "102").waiting.is_none());
}

#[test]
fn a_new_account_finds_a_user_of_scim_who_has_no_number_and_no_role() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let user = stored(&empty(), plan(&empty(), rows(&["paul,Paul,paul,p"]), &scim));

    for (tenancy, action) in [(administrator(&user, "paul"), "waits"), (user, "change")] {
        assert_eq!(actions(&importer(&tenancy).plan(rows(&["130,Paul,paul,7"]), &supply, || 9)), [action]);
    }
}

#[test]
fn scim_shows_a_hidden_user_again_only_by_an_activation() {
    let tenancy = send_user(&empty(), "101,Anna", 0, None);
    let anna = Person { is_missing: true, ..person(&tenancy, "101") };
    let tenancy = applied(&tenancy, Kind::SetPerson(anna.clone()));

    let results =
        [None, Some(true), Some(false)].map(|block| send_user(&tenancy, "101,Anna", anna.id, block));

    assert_eq!(results.map(|tenancy| person(&tenancy, "101").is_missing), [true, true, false]);
}

#[test]
fn a_new_inactive_user_of_scim_blocks_the_holder_only_with_the_same_name() {
    let before = administrator(&import(&empty(), &["101,Anna"]), "101");

    let [same, other] = ["101,Anna", "101,Zoe"].map(|line| send_user(&before, line, 0, Some(true)));

    assert!(is_blocked(&person(&same, "101")) && is_blocked(&person(&other, "zoe")));
    assert_eq!(person(&other, "101"), person(&before, "101"));
}

#[test]
fn a_successor_whom_scim_sends_before_the_leaver_gets_the_extension_with_the_deactivation() {
    let tenancy = send_user(&send_user(&empty(), "110,Karl", 0, None), "110,Rita", 0, None);
    let [karl, rita] = ["110", "rita"].map(|user| person(&tenancy, user).id);

    let tenancy = send_user(&tenancy, "110,Karl", karl, Some(true));

    assert_eq!(person(&tenancy, "110").id, rita);
    assert!(is_blocked(&tenancy.catalogue.with_scim_person(karl).unwrap()));
}

#[test]
fn an_address_book_and_scim_reach_the_second_site_of_a_tenant() {
    let domains = vec!["a.test".into(), "b.test".into()];
    let tenant = proto::v1::Tenant { name: "acme".into(), domains, ..Default::default() };
    let tenancy = applied(&empty(), Kind::SetTenant(tenant));
    let book = |domain: &str, lines: &[&str]| {
        let mut book = rows(lines);
        for row in &mut book {
            row.is_extension = false;
            let fields = row.fields.as_mut().unwrap();
            fields.address = fields.address.replace("lab.test", domain);
        }
        book
    };
    let site = book("b.test", &["101,Anna,anna", "102,Ben,ben", "103,Cy,cy", "104,Di,di", "105,Eva"]);
    let tenancy = stored(&tenancy, plan(&tenancy, site, &complete()));
    let month = ["+43316101,Anna,anna", "+43316102,Ben,ben", "+43316103,Cy,cy", "+43316104,Nora,nora"];
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    let whole = plan(&tenancy, book("a.test", &month), &complete());
    let visitor = plan(&tenancy, book("a.test", &month[..1]), &complete());
    let of_small_site = plan(&tenancy, book("a.test", &month[1..]), &complete());
    let extension = ImportRow { is_extension: true, ..book("a.test", &["120,Eva"]).remove(0) };
    let namesake = plan(&tenancy, vec![extension], &ImportOptions::default());
    let user = plan(&tenancy, book("a.test", &["105,Eva,eva"]), &scim);

    assert_eq!([&whole.rows[3].holder, &whole.absent[0].name], ["Di", "Eva"]);
    assert!(visitor.absent.is_empty());
    assert_eq!(of_small_site.rows[2].holder, "Di");
    assert!(namesake.warnings[0].contains("a second person beside Eva (105@b.test)"));
    assert_eq!(user.rows[0].address, "105@b.test");
}

#[test]
fn a_namesake_with_a_new_external_id_is_a_question_in_any_order() {
    let scim = ImportOptions { source: RowSource::Scim, now: DAY, ..ImportOptions::default() };
    let user = |id: &str, is_active| crate::ScimUser {
        user_name: "anna".into(),
        external_id: id.into(),
        name: Some("Anna Berg".into()),
        is_active: Some(is_active),
        ..Default::default()
    };
    let send = |tenancy: &Tenancy, row| stored(tenancy, plan(tenancy, vec![row], &scim));
    let tenancy = send(&empty(), user("a", true).creation("lab.test"));
    let anna = person(&tenancy, "anna");
    let change = |id, is_active| user(id, is_active).change(&user("a", false), anna.id, &anna.address);
    let removal = ImportRow { person: anna.id, is_removal: true, ..rows(&["anna"]).remove(0) };
    let tenancy = send(&tenancy, change("a", false));

    for (first, second) in [
        (change("a", true), change("b", true)),
        (change("b", false), change("b", true)),
        (removal, user("b", true).creation("lab.test")),
    ] {
        assert_eq!(actions(&plan(&send(&tenancy, first), vec![second], &scim)), ["waits"]);
    }
}

#[test]
fn a_user_of_scim_whose_account_goes_to_a_newcomer_is_not_hidden() {
    let options = ImportOptions { source: RowSource::Supply, hides_missing: true, ..complete() };
    let supply =
        |tenancy: &Tenancy, line| stored(tenancy, importer(tenancy).plan(rows(&[line]), &options, || 9));
    let tenancy = supply(&supply(&send_user(&empty(), "108,Hana", 0, None), "108,Hana"), "108,Zoe");
    let answer = ImportOptions { source: RowSource::Waiting, ..decision("108", RowChoice::DifferentPerson) };

    let tenancy = stored(&tenancy, importer(&tenancy).plan(Vec::new(), &answer, || 9));

    assert_eq!(everybody(&supply(&tenancy, "108,Zoe")).len(), 2);
}

#[test]
fn an_account_does_not_show_a_deleted_user_again() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let accounts = [account("104", "1")];
    let tenancy = supplied(&send_user(&empty(), "104,Di", 0, None), &accounts);
    let removal =
        ImportRow { person: person(&tenancy, "104").id, is_removal: true, ..rows(&["104"]).remove(0) };

    let tenancy = stored(&tenancy, importer(&tenancy).plan(vec![removal], &scim, || 9));

    assert!(person(&supplied(&tenancy, &accounts), "104").is_missing);
}

#[test]
fn the_desk_of_a_leaver_becomes_vacant_without_a_question() {
    let active = import(&empty(), &["102,Ben Roth"]);
    let blocked = PersonFields { is_blocked: Some(true), ..fields("102@lab.test") };
    let left = stored(&active, of_fields(&active, [blocked]));

    assert_eq!(actions(&preview(&active, &["102,Vacant"])), ["waits"]);
    assert_eq!(actions(&preview(&left, &["102,Vacant"])), ["add"]);
}

#[test]
fn a_file_changes_a_department_only_if_the_provider_sends_none() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let in_department = |name: &str| PersonFields { department: Some(name.into()), ..fields("101@lab.test") };

    for (attributes, expected) in [(r#"{"urn":{"department":"Sales"}}"#, "Sales"), ("{}", "Support")] {
        let user = crate::ScimUser {
            user_name: "anna".into(),
            name: Some("Anna".into()),
            number: Some(crate::ScimNumber::Work("101".into())),
            attributes: attributes.into(),
            ..Default::default()
        };
        let mut tenancy = stored(&empty(), plan(&empty(), vec![user.creation("lab.test")], &scim));

        for department in ["Sales", "Support"] {
            tenancy = stored(&tenancy, of_fields(&tenancy, [in_department(department)]));
        }

        assert_eq!(person(&tenancy, "101").department, expected);
    }
}

#[test]
fn a_skipped_work_number_stays_with_the_switchboard_and_its_user_is_stored() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let listed = stored(&empty(), plan(&empty(), rows(&["100,Switchboard"]), &pbx));
    let waiting = send_user(&listed, "100,Eva", 0, None);
    let answer = ImportOptions { source: RowSource::Waiting, ..decision("100", RowChoice::PassOver) };
    assert_eq!(everybody(&waiting), ["100 Switchboard user"]);

    let answered = stored(&waiting, plan(&waiting, Vec::new(), &answer));
    let repeated = send_user(&answered, "100,Eva", person(&answered, "eva").id, None);

    assert_eq!(everybody(&repeated), ["100 Switchboard user", "eva Eva user"]);
    assert_eq!(person(&repeated, "100").waiting, None);
}

#[test]
fn an_abbreviation_at_another_number_is_a_question() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let listed = stored(&empty(), plan(&empty(), rows(&["101,A. Berg", "102,Ben"]), &pbx));
    let known = send_user(&listed, "101,Anna Berg", 0, None);
    assert_eq!(person(&known, "101").name, "Anna Berg");

    for (line, action) in [("101,A. Berg", "same"), ("110,A. Berg", "waits"), ("110,Anna Berg", "change")] {
        assert_eq!(actions(&plan(&known, rows(&[line, "102,Ben"]), &pbx)), [action, "same"], "{line}");
    }
}

#[test]
fn a_log_in_under_another_mail_address_is_not_suggested_as_a_pair() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let listed = stored(&empty(), plan(&empty(), rows(&["103,Roth,ben"]), &pbx));
    let doubled = send_user(&listed, ",Petra Roth,petra", 0, None);
    let logs_in = Person { password_hash: "hash".into(), ..person(&doubled, "103") };
    let is_suggested = |tenancy: &Tenancy| {
        crate::unpaired_people(tenancy, &["lab.test".to_owned()]).people[0].suggestion.is_some()
    };

    assert!(is_suggested(&doubled));
    assert!(!is_suggested(&applied(&doubled, Kind::SetPerson(logs_in))));
}

#[test]
fn a_user_with_the_name_and_the_number_replaces_the_address_of_the_voicemail_unless_a_role_is_at_stake() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let listed = stored(&empty(), plan(&empty(), rows(&["101,Anna Berg,u101"]), &pbx));
    let mail_after = |tenancy: &Tenancy, line| person(&send_user(tenancy, line, 0, None), "101").email;
    let voicemail = person(&listed, "101").email;

    assert!(mail_after(&listed, "101,Anna Berg,anna").starts_with("anna@"));
    assert_eq!(mail_after(&listed, ",Anna Berg,anna"), voicemail);
    assert_eq!(mail_after(&administrator(&listed, "101"), "101,Anna Berg,anna"), voicemail);
}

#[test]
fn an_inactive_user_whose_row_has_waited_is_blocked_after_either_answer() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let listed = import(&empty(), &["104,Di Ebner"]);
    let user = crate::ScimUser {
        user_name: "di".into(),
        name: Some("Di Ebner".into()),
        email: Some("di@mail.test".into()),
        is_active: Some(false),
        attributes: br#"{"active":false,"userName":"di"}"#.into(),
        ..Default::default()
    };
    let waiting = stored(&listed, plan(&listed, vec![user.creation("lab.test")], &scim));
    assert!(person(&waiting, "104").waiting.is_some());

    for (choice, blocked, people) in
        [(RowChoice::SamePerson, "104", 1), (RowChoice::DifferentPerson, "di", 2)]
    {
        let answer = ImportOptions { source: RowSource::Waiting, ..decision("di", choice) };

        let answered = stored(&waiting, importer(&waiting).plan(Vec::new(), &answer, || 9));

        assert_eq!(everybody(&answered).len(), people, "{choice:?}");
        assert!(is_blocked(&person(&answered, blocked)), "{choice:?}");
    }
}

#[test]
fn the_question_of_another_source_does_not_take_the_id_from_a_stored_row() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let listed = stored(&empty(), plan(&empty(), rows(&["102,B. Roth,voicemail"]), &pbx));
    let asked = send_user(&listed, "102,Ben Roth,ben", 0, None);
    let with_ben = import(&asked, &["ben,Ben Roth,ben,2"]);
    let asked_twice = import(&with_ben, &["olga,Olga Paul,olga,2"]);
    let answer = ImportOptions { source: RowSource::Waiting, ..decision("olga", RowChoice::DifferentPerson) };

    let answered = stored(&asked_twice, importer(&asked_twice).plan(Vec::new(), &answer, || 9));

    assert_eq!(everybody(&answered), ["102 B. Roth user", "ben Ben Roth user", "olga Olga Paul user"]);
}
