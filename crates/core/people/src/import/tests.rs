mod model;

use proptest::prelude::*;
use proto::v1::roster_change::Kind;
use proto::v1::{Pass, PersonFields, Role, RowChoice, RowStanding, SupplierRecord};

use super::*;
use crate::testing::{
    OPERATOR, account, applied, company, complete, editor, fields, stored, supplied, texts,
};
use crate::{Configured, Served, is_blocked};

#[test]
fn a_company_follows_freepbx_and_then_two_lists_of_entra() {
    let freepbx = ["101,Anna,anna", "102,Ben Cole,", "103,Cy Dunn,cy", "104,Di Ebner,di"];
    let served = administrator(&administrator(&import(&empty(), &freepbx), "101"), "104");
    let entra = ImportOptions { supplier: "entra".into(), hides_missing: true, ..complete() };
    let january = ["101,Anna Berg,anna,a", "102,Ben Cole,ben,b", "103,Cy Dunn,cy,c", "104,Di Ebner,di,d"];
    let served = stored(&served, plan(&served, rows(&january), &entra));
    let former_ids = ["101", "102", "104"].map(|user| person(&served, user).id);
    let february = ["102,Anna Roth,roth,a", "101,Ben Cole,ben,b", "103,Cy Dunn,cy,c", "104,Eva Falk,eva,e"];

    let waiting = stored(&served, plan(&served, rows(&february), &entra));
    let decided = ImportOptions { decisions: decision("104", RowChoice::Successor).decisions, ..entra };
    let served = stored(&waiting, plan(&waiting, rows(&february), &decided));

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
    assert_eq!(everybody(&served)[3..], ["104 Eva Falk user"]);
    assert_eq!(["102", "101"].map(|user| person(&served, user).id), former_ids[..2]);
    assert_ne!(person(&served, "104").id, former_ids[2]);
    assert_eq!(actions(&plan(&served, rows(&february), &decided)), ["same"; 4]);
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
            people.each_ref().map(|served| actions(&preview(served, &[row])).concat()),
            expected,
            "{row}"
        );
    }
}

#[test]
fn a_stored_waiting_row_is_decided_without_its_file() {
    let served = administrator(&import(&empty(), &["101,Anna,anna"]), "101");
    let served = import(&served, &["101,Zoe,zoe"]);

    for (choice, expected, is_open) in [
        (RowChoice::None, "101 Anna administrator", false),
        (RowChoice::PassOver, "101 Anna administrator", false),
        (RowChoice::SamePerson, "101 Zoe administrator", true),
        (RowChoice::Successor, "101 Zoe user", false),
    ] {
        let options = ImportOptions { source: RowSource::Waiting, ..decision("101", choice) };

        let served = stored(&served, plan(&served, editor(&served).waiting_rows(""), &options));

        assert_eq!(everybody(&served), [expected]);
        assert_eq!(opens_role(&served, "101"), is_open);
    }
}

#[test]
fn below_level_4_nothing_new_is_stored() {
    let served = administrator(&import(&empty(), &["101,Anna,anna", "102,Ben,ben"]), "101");
    let options =
        ImportOptions { is_before_level_4: true, supplier: "entra".into(), ..ImportOptions::default() };

    let plan = plan(&served, rows(&["101,Zoe,zoe", "105,Ben,ben", "106,Cy,cy,c"]), &options);

    assert_eq!(actions(&plan), ["waits", "skipped", "add"]);
    assert!(plan.marks.is_empty() && plan.warnings.iter().any(|warning| warning.contains("remove the role")));
    assert!(
        plan.renumberings.is_empty()
            && plan.people().all(|person| person.waiting.is_none() && person.suppliers.is_empty())
    );
}

#[test]
fn an_address_book_moves_no_person_and_gives_no_number_twice() {
    let served = import(&empty(), &["101,Anna,anna", "102,Ben,ben"]);
    let mut book = rows(&["101,Cy,cy", "555,Anna Berg,anna", ",Ben Cole,ben", ",Di,di"]);
    book.iter_mut().for_each(|row| row.is_extension = false);
    book[0].other_address = "cy@lab.test".into();

    let undecided = stored(&served, plan(&served, book.clone(), &ImportOptions::default()));
    let plan = plan(&served, book, &decision("101", RowChoice::Successor));

    assert_eq!(person(&undecided, "101").waiting.unwrap().name, "Cy");
    assert_eq!(actions(&plan), ["add", "change", "change", "skipped"]);
    assert_eq!(everybody(&stored(&served, plan)), ["101 Anna Berg user", "102 Ben Cole user", "cy Cy user"]);
}

#[test]
fn a_mail_address_of_several_rows_or_of_another_tenant_identifies_no_person() {
    let served = administrator(&import(&empty(), &["101,Anna,office,1"]), "101");
    let mut foreign = rows(&["7,Eve,office,1"]);
    foreign[0].fields.as_mut().unwrap().address = "7@other.test".into();

    assert_eq!(actions(&preview(&served, &["102,Ben,office", "101,Zoe,office"])), ["add", "waits"]);
    assert_eq!(actions(&plan(&served, foreign, &ImportOptions::default())), ["add"]);
}

#[test]
fn the_ids_of_two_suppliers_do_not_meet() {
    let served = supplied(&empty(), &[account("101", "1"), account("102", "2")]);

    let served =
        stored(&served, editor(&served).plan(rows(&["101,Anna,,2"]), &ImportOptions::default(), || 9));

    assert_eq!([person(&served, "101").name, person(&served, "101").supplier_id], ["Anna", "1"]);
}

#[test]
fn a_number_that_lost_its_zeros_adds_and_moves_no_person() {
    let served = import(&empty(), &["001,Anna,anna", "002,Ben", "003,Cy"]);

    let plan = preview(&served, &["1,Anna,anna", "2,Ben", "3,Zoe"]);

    assert_eq!(actions(&plan), ["same", "same", "add"]);
    assert_eq!(plan.warnings.iter().filter(|warning| warning.contains("leading zeros")).count(), 3);
}

#[test]
fn a_chain_of_moves_waits_for_the_holder_at_its_end() {
    let served = import(&empty(), &["101,Anna,anna", "102,Ben,ben", "103,Cy,cy"]);
    let chain = ["101,Zoe,zoe", "102,Anna,anna", "103,Ben,ben"];
    assert_eq!(actions(&preview(&served, &chain)), ["waits"; 3]);
    let served = import(&served, &chain);

    let served = stored(&served, plan(&served, rows(&chain), &decision("103", RowChoice::Successor)));

    assert_eq!(everybody(&served), ["101 Zoe user", "102 Anna user", "103 Ben user"]);
    assert!(editor(&served).waiting_rows("").is_empty());
}

#[test]
fn disabled_accounts_are_not_added_and_are_blocked_on_request() {
    let served = import(&empty(), &["101,Anna,anna", "102,Room,room", "103,Cy,cy"]);
    let mut disabled = rows(&["101,Anna,anna", "102,Room,room", "103,Former,former", "104,Di,di"]);
    disabled.iter_mut().for_each(|row| row.set_standing(RowStanding::Disabled));
    let blocking =
        ImportOptions { blocks_disabled: true, kept: vec!["102".into()], ..ImportOptions::default() };

    let listed = plan(&served, disabled.clone(), &ImportOptions::default());
    let served = stored(&served, plan(&served, disabled, &blocking));

    assert_eq!((listed.absent.len(), listed.people().count(), served.catalogue.len()), (2, 0, 3));
    assert_eq!(["101", "102", "103"].map(|user| is_blocked(&person(&served, user))), [true, false, false]);
}

#[test]
fn a_complete_list_hides_on_request_and_needs_a_confirmation_above_a_fifth() {
    let all = ["101,Anna,anna", "102,Ben", "103,Cy", "104,Di", "105,Eva"];
    let served = administrator(&import(&empty(), &all), "101");
    let hiding =
        ImportOptions { is_complete: true, hides_missing: true, ..decision("105", RowChoice::PassOver) };

    let shown = plan(&served, rows(&all[2..]), &complete());
    let one = plan(&served, rows(&all[1..]), &hiding);

    assert_eq!((shown.absent.len(), shown.people().count(), shown.needs_confirmation), (2, 0, true));
    assert_eq!((one.absent.len(), one.needs_confirmation), (1, false));
    let hidden = stored(&served, one);
    assert!(preview(&hidden, &all).rows[0].waits);
    let decided = plan(&hidden, rows(&all), &decision("101", RowChoice::SamePerson));
    assert!(decided.warnings.concat().contains("shown again as administrator"));
    assert_eq!(everybody(&hidden), everybody(&served)[1..]);
    assert_eq!(everybody(&stored(&hidden, decided)), everybody(&served));
}

#[test]
fn a_user_of_scim_waits_for_the_desk_of_another_name_and_of_an_inactive_user() {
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

    for served in [from_pbx, with_leaver] {
        assert!(plan(&served, vec![user("Nina")], &options).rows[0].waits);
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
        catalogue.apply(vec![proto::v1::RosterChange { kind: Some(Kind::SetPerson(person)) }], 0).is_ok()
    });

    assert_eq!(are_stored, [true, false]);
}

#[test]
fn scim_finds_a_person_in_the_second_domain_of_the_tenant() {
    let domains = vec!["a.test".into(), "b.test".into()];
    let tenant = proto::v1::Tenant { name: "acme".into(), domains, ..Default::default() };
    let served = crate::testing::applied(&empty(), Kind::SetTenant(tenant));
    let carl = |address: &str| {
        numbered([PersonFields {
            address: address.into(),
            email: Some("carl@a.test".into()),
            ..PersonFields::default()
        }])
    };
    let served = stored(&served, plan(&served, carl("101@b.test"), &ImportOptions::default()));
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    let row = plan(&served, carl("101@a.test"), &options).rows.remove(0);

    assert_eq!([row.address, row.action], ["101@b.test", "same"]);
}

#[test]
fn scim_adopts_a_person_and_its_removal_hides_and_blocks() {
    let served = import(&empty(), &["101,Anna,anna"]);
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let record = Some(SupplierRecord { user_name: "Anna@Mail.test".into(), ..SupplierRecord::default() });
    let created = ImportRow { record, is_extension: false, ..rows(&["anna,Anna,anna"]).remove(0) };

    let served = stored(&served, plan(&served, vec![created], &options));
    let id = served.catalogue.with_user_name("anna@mail.test").next().unwrap().id;
    let removal = ImportRow { person: id, is_removal: true, ..rows(&["101"]).remove(0) };
    let served = stored(&served, plan(&served, vec![removal], &options));

    assert!(person(&served, "101").is_missing && is_blocked(&person(&served, "101")));
    assert_eq!((served.catalogue.with_scim_person(id), served.catalogue.len()), (None, 1));
}

#[test]
fn a_department_that_loses_its_last_person_gets_a_warning() {
    let moved = |address| PersonFields { department: Some("Trade".into()), ..fields(address) };

    let all = of_fields(&company(), [moved("101@lab.test"), moved("bob@lab.test")]).warnings.concat();

    assert!(all.contains("department.sales@lab.test") && all.contains("department.trade@lab.test"), "{all}");
    assert!(of_fields(&company(), [moved("101@lab.test")]).warnings.is_empty());
}

#[test]
fn no_row_takes_an_alias_that_a_waiting_row_would_have_freed() {
    let bob = PersonFields { name: Some("Yan Li".into()), addresses: texts(&[]), ..fields("bob@lab.test") };

    let plan = of_fields(&administrator(&company(), "bob"), [bob, fields("102@lab.test")]);

    assert!(plan.changes.is_empty() && plan.rows[0].waits);
}

#[test]
fn another_name_for_an_address_gets_a_warning() {
    let warnings = |row| preview(&company(), &[row]).warnings.concat();

    assert!(warnings("101,Zoe Zett").contains("from Anna Müller to Zoe Zett, and keeps forwards"));
    assert_eq!(warnings("101,anna muller"), "");
}

#[test]
fn a_new_person_at_an_alias_of_an_account_is_skipped() {
    let mut plan = preview(&company(), &["hugo", "177"]);

    plan.skip_further(&[("177@lab.test".to_owned(), "hugo@lab.test".to_owned())].into());

    assert_eq!((plan.changes.len(), actions(&plan)), (1, vec!["add", "skipped"]));
    assert!(plan.warnings[0].ends_with("an alias of the account hugo@lab.test"));
}

#[test]
fn a_move_to_an_alias_of_an_account_is_refused() {
    let mut plan = preview(&import(&empty(), &["101,Anna,anna"]), &["177,Anna,anna"]);

    plan.skip_further(&[("177@lab.test".to_owned(), "hugo@lab.test".to_owned())].into());

    assert_eq!((plan.refused, actions(&plan)), (1, vec!["refused"]));
}

#[test]
fn an_address_book_doubles_no_person_of_a_pbx_without_mail_addresses() {
    let served = administrator(&import(&empty(), &["101,Anna", "102,Ben", "103,Cy"]), "101");
    let mut book = rows(&["+4312345101,Anna,anna", "+4312345102,Ben,ben", "cy,Cy,cy"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    for (choice, action) in
        [(RowChoice::None, "waits"), (RowChoice::SamePerson, "change"), (RowChoice::Successor, "add")]
    {
        let plan = plan(&served, book.clone(), &decision("cy", choice));

        assert_eq!(actions(&plan), ["waits", "change", action]);
        assert!(plan.erasures.is_empty() && plan.marks.is_empty());
    }
}

#[test]
fn the_extension_of_a_person_from_an_address_book_waits_and_then_moves_the_person() {
    let served = import(&empty(), &["ben,Ben,ben"]);
    assert_eq!(actions(&preview(&served, &["102,Ben"])), ["waits"]);

    let plan = plan(&served, rows(&["102,Ben"]), &decision("102", RowChoice::SamePerson));

    assert_eq!(everybody(&stored(&served, plan)), ["102 Ben user"]);
}

#[test]
fn the_mail_address_of_a_voicemail_box_gives_no_role_to_another_name() {
    let served = administrator(&import(&empty(), &["101,Anna,anna"]), "101");
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };

    let plans =
        ["101,Nina,anna", "300,Hotline,anna", "300,Anna,anna"].map(|row| plan(&served, rows(&[row]), &pbx));

    assert_eq!(plans.each_ref().map(|plan| actions(plan).concat()), ["waits", "add", "change"]);
    assert_eq!(plans[1].changes[0].0.email, "");
}

#[test]
fn another_name_does_not_get_the_account_that_a_person_has_in_another_system() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let served = stored(&empty(), plan(&empty(), rows(&["103,Cy,cy,c"]), &entra));

    assert_eq!(actions(&preview(&served, &["103,Nina"])), ["waits"]);
}

#[test]
fn another_name_for_a_hidden_person_waits() {
    let served =
        applied(&company(), Kind::SetPerson(Person { is_missing: true, ..person(&company(), "101") }));

    assert_eq!(actions(&preview(&served, &["101,Nina"])), ["waits"]);
}

#[test]
fn choices_without_an_effect_get_warnings() {
    let kept = vec!["140@lab.test".into()];
    let options = ImportOptions { kept, hides_missing: true, ..decision("105", RowChoice::Successor) };

    let warnings = plan(&company(), rows(&["105,Nina"]), &options).warnings.concat();

    assert!(warnings.contains("140@lab.test is to be kept") && warnings.contains("no effect"), "{warnings}");
}

#[test]
fn the_mail_address_of_a_leaver_gives_a_newcomer_no_role() {
    let served = administrator(&import(&empty(), &["101,Anna,anna,1"]), "101");
    let mut with_leaver = rows(&["101,Anna,anna,2", ",Anna,old,1"]);
    with_leaver[1].set_standing(RowStanding::Disabled);

    let replaced = plan(&served, rows(&["101,Nina,anna"]), &decision("101", RowChoice::Successor));

    assert_eq!(everybody(&stored(&served, replaced)), ["101 Nina user"]);
    assert_eq!(actions(&preview(&served, &["205,Anna Kovacs,anna,2"])), ["add"]);
    assert_eq!(actions(&plan(&served, with_leaver, &ImportOptions::default())), ["waits", "skipped"]);
}

#[test]
fn a_file_moves_no_person_from_an_extension_to_another_kind_of_address() {
    let served = import(&empty(), &["101,Anna,anna"]);

    for row in ["Vienna,Anna,anna", "0,Anna,anna"] {
        let plan = preview(&served, &[row]);

        assert!(plan.renumberings.is_empty() && plan.warnings.concat().contains("no extension"), "{row}");
    }
}

#[test]
fn a_change_by_hand_neither_shows_a_hidden_leaver_nor_removes_the_role() {
    let leaver = Person { is_missing: true, role: Role::Reception.into(), ..person(&company(), "101") };
    let served = applied(&company(), Kind::SetPerson(leaver));
    let typed = PersonFields { department: Some("Old".into()), ..fields("101@lab.test") };

    let (_, leaver) = Editor { has_accounts: true, ..editor(&served) }.edit(&typed, 9).unwrap();

    assert!(leaver.is_missing && leaver.role() == Role::Reception);
}

#[test]
fn a_corrected_row_withdraws_its_waiting_row() {
    let served = import(&import(&empty(), &["101,Anna,anna"]), &["101,Nina,nina"]);
    assert!(person(&served, "101").waiting.is_some());

    assert_eq!(person(&import(&served, &["110,Nina,nina"]), "101").waiting, None);
}

#[test]
fn a_swap_in_an_address_book_takes_the_role_from_the_sip_password() {
    let served = administrator(&import(&empty(), &["101,Anna,anna", "102,Ben,ben"]), "101");
    let mut book = rows(&["102,Anna,anna", "101,Ben,ben"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    let after = stored(&served, plan(&served, book, &ImportOptions::default()));

    assert_eq!(everybody(&after), everybody(&served));
    assert!(!opens_role(&after, "101"));
}

#[test]
fn a_file_does_not_unblock_a_user_of_scim() {
    let mut leaver = person(&company(), "101");
    leaver.suppliers.push(SupplierRecord { supplier: crate::SCIM.into(), ..SupplierRecord::default() });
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
fn two_rows_with_the_id_of_a_stored_person_add_no_person() {
    let served = import(&empty(), &["101,Anna,anna,1"]);

    let plan = plan(&served, rows(&["201,Anna,anna,1", "301,Anna,anna,1"]), &complete());

    assert_eq!((actions(&plan), plan.absent.len()), (vec!["waits"; 2], 0));
}

#[test]
fn another_name_does_not_get_the_mail_address_of_a_blocked_leaver() {
    let mut leaver = Person { email: "anna@mail.test".into(), ..person(&company(), "101") };
    leaver.account.get_or_insert_default().is_blocked = true;

    assert_eq!(actions(&preview(&applied(&company(), Kind::SetPerson(leaver)), &["101,Nina"])), ["waits"]);
}

#[test]
fn an_id_that_was_stored_at_level_3_still_matches() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let at_level_3 = ImportOptions { is_before_level_4: true, ..entra.clone() };
    let served = stored(&empty(), plan(&empty(), rows(&["102,Ben,ben,b"]), &at_level_3));

    assert_eq!(plan(&served, rows(&[",Ben Neu,neu,b"]), &entra).rows[0].matched_by, "id");
}

#[test]
fn an_id_that_was_stored_at_level_3_stops_a_successor() {
    let staff = ImportOptions { supplier: "employee id".into(), ..ImportOptions::default() };
    let at_level_3 = ImportOptions { is_before_level_4: true, ..staff.clone() };
    let served = stored(&empty(), plan(&empty(), rows(&["110,Karl,,7"]), &at_level_3));

    assert_eq!(actions(&plan(&served, rows(&["110,Nora,,8"]), &staff)), ["waits"]);
}

#[test]
fn a_person_is_found_although_a_fax_has_the_same_mail_address() {
    let served = import(&empty(), &["101,Anna,anna", "300,Fax,anna"]);

    assert_eq!(preview(&served, &[",Anna,anna"]).rows[0].address, "101@lab.test");
}

#[test]
fn the_export_of_a_pbx_brings_no_leaver_of_another_system_back() {
    let entra = ImportOptions { supplier: "entra".into(), hides_missing: true, ..complete() };
    let all = ["101,Anna,anna,a", "102,Ben,ben,b"];
    let served = stored(&empty(), plan(&empty(), rows(&all), &entra));
    let served = stored(&served, plan(&served, rows(&all[1..]), &entra));

    assert_eq!(actions(&preview(&served, &["101,Anna"])), ["waits"]);
    assert_eq!(
        actions(&plan(&served, rows(&["101,Anna"]), &decision("101", RowChoice::SamePerson))),
        ["change"]
    );
    assert_eq!(actions(&plan(&served, rows(&all), &entra)), ["change", "same"]);
}

#[test]
fn the_rows_of_an_older_api_server_describe_only_the_people_at_their_addresses() {
    let served = import(&empty(), &["101,Anna,anna"]);
    let mut older = rows(&["1101,Anna", "206,Fax,anna"]);
    older.iter_mut().for_each(|row| row.is_extension = false);

    let plan = plan(&served, older, &ImportOptions { is_by_address_only: true, ..ImportOptions::default() });

    assert_eq!(actions(&plan), ["add"; 2]);
}

#[test]
fn a_placeholder_for_an_id_erases_and_moves_no_person() {
    for id in ["#NV", "#N/A", "0", "TBD", "NULL", "extern", "1.23457E+11"] {
        let served = supplied(&empty(), &[account("101", "1"), account("102", id)]);

        let plan = editor(&served).supply(&[account("101", id), account("202", id)], complete(), || 9);

        assert!(plan.erasures.is_empty() && plan.renumberings.is_empty(), "{id}");
        assert_eq!(person(&served, "102").supplier_id, "");
    }
}

#[test]
fn a_column_of_ids_that_is_sorted_alone_passes_no_record_on() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let served = stored(&empty(), plan(&empty(), rows(&["101,Anna,anna,1", "102,Ben,,2"]), &entra));

    let plan = plan(&served, rows(&["101,Anna,anna,3", "102,Ben,,1", "103,Cy,cy,2"]), &entra);

    assert_eq!(actions(&plan), ["same", "same", "add"]);
    assert!(plan.warnings[0].contains("the id is left out"));
}

#[test]
fn a_row_with_only_the_id_of_an_administrator_is_decided_once() {
    let served = administrator(&import(&empty(), &["101,Anna,anna,temp"]), "101");
    let row = ["205,Zoe,zoe,temp"];

    for (choice, expected) in [
        (RowChoice::SamePerson, "205 Zoe administrator"),
        (RowChoice::Successor, "101 Anna administrator, 205 Zoe user"),
    ] {
        let served = stored(&served, plan(&served, rows(&row), &decision("205", choice)));

        assert_eq!(everybody(&served).join(", "), expected);
        assert_eq!(actions(&preview(&served, &row)), ["same"]);
    }
}

#[test]
fn another_id_erases_no_person_whose_id_is_still_listed() {
    for (before, after, action, erasures) in [("2", "1", "add", 1), ("1", "2", "waits", 0)] {
        let served = supplied(&empty(), &[account("101", "1"), account("102", before)]);

        let plan = editor(&served).supply(&[account("101", "1"), account("102", after)], complete(), || 9);

        assert_eq!((actions(&plan), plan.erasures.len()), (vec!["same", action], erasures));
    }
}

#[test]
fn scim_doubles_no_person_without_a_mail_address() {
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    for (line, action) in [("a,Anna Muller,a", "waits"), ("c,Carol Ng,c", "waits"), ("c,Carol,c", "add")] {
        let user = ImportRow { is_extension: false, ..rows(&[line]).remove(0) };

        assert_eq!(actions(&plan(&company(), vec![user], &options)), [action], "{line}");
    }
}

#[test]
fn an_import_neither_erases_nor_hides_its_administrator() {
    let served = administrator(&import(&empty(), &["101,Anna,anna"]), "101");
    let own = ImportOptions {
        actor: "101@lab.test".into(),
        is_complete: true,
        hides_missing: true,
        ..decision("101", RowChoice::Successor)
    };

    let plan = plan(&served, rows(&["101,Zoe,zoe"]), &own);

    assert_eq!((actions(&plan), plan.people().count()), (vec!["refused"], 0));
}

#[test]
fn a_registration_does_not_show_a_person_whom_a_list_has_hidden() {
    let phone = crate::PhoneEvidence { now: 5, has_binding: true, vouched_at: Some(5), is_listed: None };
    let hiding = ImportOptions { hides_missing: true, ..complete() };

    for is_missing in [false, true] {
        let served =
            applied(&empty(), Kind::SetPerson(Person { is_missing, ..phone.new_person("101@lab.test", 7) }));

        let leaver = person(&stored(&served, plan(&served, rows(&["102,Ben"]), &hiding)), "101");

        assert!(leaver.is_missing && phone.changed(&leaver, true).is_none());
    }
}

#[test]
fn a_second_extension_with_a_name_and_a_name_of_several_people_do_not_wait() {
    let served = import(&import(&empty(), &["101,Anna"]), &["102,Anna"]);
    let entry = ImportRow { is_extension: false, ..rows(&["106,Anna,anna"]).remove(0) };

    let plan = plan(&served, vec![entry], &ImportOptions::default());

    assert_eq!((served.catalogue.len(), actions(&plan)), (2, vec!["add"]));
}

#[test]
fn warnings_above_the_limit_are_counted() {
    let warnings = limited(vec!["a warning".to_owned(); MAX_WARNINGS + 5], "are skipped");

    assert_eq!(warnings[MAX_WARNINGS - 1..], ["a warning", "5 more lines are skipped"]);
}

#[test]
fn one_import_makes_a_person_of_an_alias() {
    let rows = [fields("102@lab.test"), PersonFields { addresses: texts(&[]), ..fields("bob@lab.test") }];

    let plan = of_fields(&company(), rows);

    assert!(plan.warnings.concat().contains("loses the aliases 102@lab.test"));
    assert_eq!(person(&stored(&company(), plan), "102").address, "102@lab.test");
}

#[test]
fn one_import_swaps_two_aliases() {
    let with = |address, number| PersonFields { addresses: texts(&[number]), ..fields(address) };
    let served = stored(&company(), of_fields(&company(), [with("zoe@lab.test", "119")]));

    let served =
        stored(&served, of_fields(&served, [with("zoe@lab.test", "102"), with("bob@lab.test", "119")]));

    assert_eq!(
        ["102", "119"].map(|number| person(&served, number).address),
        ["zoe@lab.test", "bob@lab.test"]
    );
}

#[test]
fn a_row_for_an_alias_describes_its_owner_unless_it_has_another_name() {
    let [own, other] =
        ["102,Bob Stone,bob", "102,Zoe Quandt"].map(|row| preview(&company(), &[row]).rows.remove(0));

    assert_eq!([own.address, own.detail, other.action], ["bob@lab.test", "email", "refused"]);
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
        let served = import(&before, &list);
        let decided = |choice| {
            let mut options = decision("101", Successor);
            options.decisions.extend(decision("105", choice).decisions);
            stored(&served, plan(&served, rows(&list), &options))
        };
        let without_file = ImportOptions { source: RowSource::Waiting, ..decision("101", Successor) };

        assert_eq!(actions(&plan(&served, editor(&served).waiting_rows(""), &without_file)), ["waits"]);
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

    let whole = stored(&half, plan(&half, editor(&half).waiting_rows(""), &options));

    assert_eq!(everybody(&half), everybody(&before));
    assert_eq!(everybody(&whole), ["101 Ben user", "102 Anna administrator"]);
}

#[test]
fn an_answer_about_one_person_erases_no_other_person() {
    let served = import(&empty(), &["101,Anna,anna,1", "102,Ben"]);

    let plan = plan(&served, rows(&["102,Nina,nina,1"]), &decision("102", RowChoice::Successor));

    assert!(plan.rows[0].waits && plan.rows[0].spares_holder && plan.erasures.is_empty());
}

#[test]
fn another_id_erases_the_holder_whatever_the_names_and_mail_addresses() {
    let options = ImportOptions { source: RowSource::Supply, ..complete() };
    let supply = |served: &Served, lines: &[&str]| editor(served).plan(rows(lines), &options, || 9);
    let served = stored(&empty(), supply(&empty(), &["101,Anna,anna,1"]));

    assert_eq!(supply(&served, &["101,Anna,anna,E1"]).erasures.len(), 1);
    assert_eq!(supply(&served, &["101,Nina,nina,9", "105,Anna,anna"]).erasures.len(), 1);
    let mut with_foreign = rows(&["101,Nina,anna,9", "7,Anna,anna,1"]);
    with_foreign[1].fields.as_mut().unwrap().address = "7@other.test".into();
    assert_eq!(editor(&served).plan(with_foreign, &options, || 9).erasures.len(), 1);
}

#[test]
fn a_move_that_a_complete_list_proposes_is_decided_with_any_list() {
    let served = import(&empty(), &["101,Anna"]);
    assert_eq!(actions(&plan(&served, rows(&["105,Anna"]), &complete())), ["waits"]);

    let plan = plan(&served, rows(&["105,Anna"]), &decision("105", RowChoice::SamePerson));

    assert_eq!(everybody(&stored(&served, plan)), ["105 Anna user"]);
}

#[test]
fn passing_over_an_account_opens_no_role_for_its_password() {
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let served = administrator(&company(), "101");
    let served = stored(&served, editor(&served).plan(rows(&["101,Nina"]), &supply, || 9));
    let options = ImportOptions { source: RowSource::Waiting, ..decision("101", RowChoice::PassOver) };

    let served = stored(&served, editor(&served).plan(editor(&served).waiting_rows(""), &options, || 9));

    assert!(!opens_role(&served, "101"));
}

#[test]
fn scim_finds_a_person_by_the_id_of_an_export_of_entra() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let served = stored(&empty(), plan(&empty(), rows(&["101,Anna Berg,anna,a"]), &entra));
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    assert_eq!(plan(&served, rows(&[",Anna Lang,lang,a"]), &scim).rows[0].matched_by, "id");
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
fn another_mail_domain_alone_needs_no_decision() {
    let served = import(&empty(), &["101,Anna,anna"]);
    let row = PersonFields {
        name: Some("Anna".into()),
        email: Some("anna@new.test".into()),
        ..fields("101@lab.test")
    };

    assert_eq!(actions(&of_fields(&served, [row])), ["change"]);
}

#[test]
fn only_a_role_or_a_new_password_by_hand_or_a_move_opens_the_sip_password_after_its_row_is_gone() {
    let served = import(&administrator(&import(&empty(), &["101,Anna,anna"]), "101"), &["101,Nina,nina"]);
    let served = import(&served, &["101,Anna,anna", "110,Nina,nina"]);

    for (typed, opens) in [
        (PersonFields { department: Some("Sales".into()), ..fields("101@lab.test") }, false),
        (PersonFields { role: Some("administrator".into()), ..fields("101@lab.test") }, true),
        (PersonFields { sip_password: Some("new".into()), ..fields("101@lab.test") }, true),
    ] {
        let (anna, _) = Editor { has_accounts: true, ..editor(&served) }.change(&typed, 9).unwrap().unwrap();

        assert_eq!(opens_role(&applied(&served, Kind::SetPerson(anna)), "101"), opens);
        assert!(!opens_role(&stored(&served, of_fields(&served, [typed])), "101"));
    }
    assert!(opens_role(&import(&served, &["105,Anna,anna"]), "105"));
    assert_eq!(served.check_login("101@lab.test", "password"), Ok(()));
}

#[test]
fn the_row_of_another_supplier_does_not_replace_a_waiting_row() {
    let served = import(&import(&empty(), &["101,Anna,anna"]), &["101,Anna Lang,lang"]);
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    let plan = plan(&served, rows(&["101,Nina,nina"]), &scim);

    assert!(plan.rows[0].waits && plan.rows[0].detail.ends_with("decide that row first"));
    assert_eq!(person(&stored(&served, plan), "101").waiting.unwrap().name, "Anna Lang");
}

#[test]
fn a_move_by_a_file_gives_no_role_to_a_password_of_billing() {
    let served = administrator(&import(&empty(), &["101,Anna,anna", "102,Ben,ben"]), "101");

    let swap = editor(&served).plan(rows(&["102,Anna,anna", "101,Ben,ben"]), &ImportOptions::default(), || 9);

    let served = stored(&served, swap);
    assert!(person(&served, "102").name == "Anna" && !opens_role(&served, "102"));
}

#[test]
fn a_hidden_administrator_returns_only_by_an_id() {
    let served = administrator(&import(&empty(), &["101,Anna,anna,1"]), "101");
    let served = applied(&served, Kind::SetPerson(Person { is_missing: true, ..person(&served, "101") }));
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    assert_eq!(actions(&plan(&served, rows(&["300,Anna,anna,x"]), &scim)), ["waits"]);
    assert_eq!(actions(&preview(&served, &["101,Anna,anna,1"])), ["change"]);
}

#[test]
fn a_decided_row_does_not_wait_again_after_another_list() {
    let staff = ["102,Bob Cole,bob,2"];
    let served = administrator(&import(&empty(), &staff), "102");
    let served = stored(&served, plan(&served, rows(&["102,Bob"]), &decision("102", RowChoice::SamePerson)));

    let served = import(&served, &staff);

    assert_eq!(actions(&preview(&served, &["102,Bob"])), ["change"]);
    assert_eq!(actions(&preview(&served, &["102,Rob"])), ["waits"]);
}

#[test]
fn the_voicemail_address_of_a_softphone_moves_no_person() {
    let served = import(&empty(), &["101,Anna,anna"]);
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };

    assert_eq!(actions(&plan(&served, rows(&["901,Anna,anna", "101,Anna"]), &pbx)), ["add", "same"]);
}

#[test]
fn a_direct_number_finds_a_person_with_a_short_name() {
    let served = import(&empty(), &["105,Eva", "110,K. Lang", "111,Ida"]);
    let mut book = rows(&["+431234105,Eva Fuchs", "+431234110,Karl Lang", "+431234111,Max Roth"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    assert_eq!(actions(&plan(&served, book, &ImportOptions::default())), ["change", "change", "add"]);
}

#[test]
fn a_work_number_of_scim_finds_a_person_and_gives_no_role_to_a_colleague() {
    let send =
        |served: &Served, number: &str, name: &str| send_user(served, &format!("{number},{name}"), 0, None);

    let served = send(&import(&empty(), &["101,Anna"]), "+431234101", "Anna");
    let served = send(&administrator(&served, "101"), "+431234102", "Ben");

    assert_eq!(everybody(&served), ["101 Anna administrator", "ben Ben user"]);
    assert!(opens_role(&served, "101"));
    assert_eq!(["Ben", "Nina"].map(|name| opens_role(&send(&served, "101", name), "101")), [false; 2]);
}

#[test]
fn scim_gives_a_blocked_leaver_no_other_name_and_id() {
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    for (is_blocked, action) in [(true, "waits"), (false, "change")] {
        let mut first = rows(&["103,Clara Diaz,cdiaz,a"]);
        first[0].fields.as_mut().unwrap().is_blocked = Some(is_blocked);
        let served = stored(&empty(), plan(&empty(), first, &options));
        let next =
            ImportRow { person: person(&served, "103").id, ..rows(&["103,Carl Diaz,cdiaz,b"]).remove(0) };

        assert_eq!(actions(&plan(&served, vec![next], &options)), [action]);
    }
}

#[test]
fn a_successor_with_a_direct_number_waits_if_colleagues_show_the_trunk_number() {
    let served = import(&empty(), &["101,Anna,anna", "102,Ben", "103,Cy,cy", "104,Di,di"]);
    let mut book =
        rows(&["+431234101,Anna,anna", "+431234102,Ben", "+431234103,Cy,cy", "+431234104,Nora,nora"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    assert_eq!(
        plan(&served, book.clone(), &decision("104@lab.test", RowChoice::Successor)).erasures.len(),
        1
    );
    assert_eq!(actions(&plan(&served, book, &ImportOptions::default())), ["same", "same", "same", "waits"]);
}

#[test]
fn a_move_in_the_export_of_a_pbx_doubles_no_person() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let served = import(&empty(), &["102,Ben", "103,Cy"]);

    assert_eq!(actions(&plan(&served, rows(&["102,Ben", "150,Cy"]), &pbx)), ["same", "waits"]);
    assert_eq!(actions(&plan(&served, rows(&["150,Cy"]), &pbx)), ["add"]);
}

#[test]
fn the_removal_of_a_user_of_scim_withdraws_its_waiting_move() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let mut served = import(&empty(), &["102,Ben"]);
    for line in ["101,Anna,anna,a", "102,Anna,anna,a"] {
        served = stored(&served, plan(&served, rows(&[line]), &scim));
    }
    let removal =
        ImportRow { person: person(&served, "101").id, is_removal: true, ..rows(&["101"]).remove(0) };

    let after = stored(&served, plan(&served, vec![removal], &scim));

    assert!(person(&served, "102").waiting.is_some() && person(&after, "102").waiting.is_none());
}

#[test]
fn a_new_account_finds_a_user_of_scim_who_has_no_number_and_no_role() {
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let user = stored(&empty(), plan(&empty(), rows(&["paul,Paul,paul,p"]), &scim));

    for (served, action) in [(administrator(&user, "paul"), "add"), (user, "change")] {
        assert_eq!(actions(&editor(&served).plan(rows(&["130,Paul,paul,7"]), &supply, || 9)), [action]);
    }
}

#[test]
fn a_colleague_gets_the_desk_of_a_leaver_after_a_question_about_each() {
    for (former, list) in [("104", &["103,Di", "104,Nora"][..]), ("104", &["103,Di"]), ("di", &["103,Di"])] {
        let before = import(&empty(), &["103,Cy", &format!("{former},Di")]);
        let mut options = decision("103", RowChoice::SamePerson);

        let first = preview(&before, list);
        let second = plan(&before, rows(list), &options);
        options.decisions.extend(decision("103", RowChoice::Successor).decisions);
        let after = stored(&before, plan(&before, rows(list), &options));

        assert_eq!([&first.rows[0].holder, &second.rows[0].holder], ["Di", "Cy"]);
        assert!(second.erasures.is_empty() && first.rows[1..].iter().all(|row| row.holder.is_empty()));
        assert_eq!(person(&after, "103").id, person(&before, former).id);
        assert_eq!(after.catalogue.len(), list.len());
        assert_eq!(plan(&after, rows(list), &options).refused, 0);
        assert!(plan(&before, rows(&["103,Di", "150,Cy"]), &options).erasures.is_empty());
        assert_eq!(actions(&plan(&before, rows(&["103,Zoe"]), &options)), ["refused"]);
    }
}

#[test]
fn the_first_warning_is_about_the_move_of_the_administrator_who_imports() {
    let own = ImportOptions { actor: "101@lab.test".into(), ..ImportOptions::default() };

    let plan = plan(&import(&empty(), &["101,Anna,anna"]), rows(&["105,Anna,anna"]), &own);

    assert!(plan.warnings[0].starts_with("you move yourself to 105@lab.test"));
}

#[test]
fn scim_shows_a_hidden_user_again_only_by_an_activation() {
    let served = send_user(&empty(), "101,Anna", 0, None);
    let anna = Person { is_missing: true, ..person(&served, "101") };
    let served = applied(&served, Kind::SetPerson(anna.clone()));

    let results = [None, Some(true), Some(false)].map(|block| send_user(&served, "101,Anna", anna.id, block));

    assert_eq!(results.map(|served| person(&served, "101").is_missing), [true, true, false]);
}

#[test]
fn a_new_inactive_user_of_scim_blocks_the_holder_only_with_the_same_name() {
    let before = administrator(&import(&empty(), &["101,Anna"]), "101");

    let [same, other] = ["101,Anna", "101,Zoe"].map(|line| send_user(&before, line, 0, Some(true)));

    assert!(is_blocked(&person(&same, "101")) && is_blocked(&person(&other, "zoe")));
    assert_eq!(person(&other, "101"), person(&before, "101"));
}

#[test]
fn a_successor_whom_scim_sends_before_the_leaver_gets_the_extension_by_a_decision() {
    let served = send_user(&send_user(&empty(), "110,Karl", 0, None), "110,Rita", 0, None);
    let [karl, rita] = ["110", "rita"].map(|user| person(&served, user).id);
    let served = send_user(&send_user(&served, "110,Karl", karl, Some(true)), "rita,Rita,sand", rita, None);
    let options = ImportOptions { source: RowSource::Waiting, ..decision("110", RowChoice::Successor) };

    let served = stored(&served, plan(&served, editor(&served).waiting_rows(""), &options));

    assert_eq!(everybody(&served), ["110 Rita user"]);
    assert_eq!(person(&served, "110").id, rita);
}

#[test]
fn a_row_without_a_number_keeps_its_namesake_from_being_missing() {
    let entry = ImportRow { is_extension: false, ..rows(&[",Anna,anna"]).remove(0) };

    let plan = plan(&import(&empty(), &["101,Anna"]), vec![entry], &complete());

    assert!(plan.rows[0].waits && plan.absent.is_empty());
}

#[test]
fn a_voicemail_address_with_the_name_of_a_colleague_is_left_out() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let list = rows(&["103,Clara Diaz,eva.fuchs", "105,Eva Fuchs", "106,Eva Roth,eva"]);

    let served = stored(&empty(), plan(&empty(), list, &pbx));

    assert_eq!(["103", "106"].map(|user| person(&served, user).email), ["", "eva@mail.test"]);
    assert_eq!(actions(&plan(&served, rows(&["106,Eva Roth,office"]), &pbx)), ["same"]);
}

#[test]
fn an_address_book_and_scim_reach_the_second_site_of_a_tenant() {
    let domains = vec!["a.test".into(), "b.test".into()];
    let tenant = proto::v1::Tenant { name: "acme".into(), domains, ..Default::default() };
    let served = applied(&empty(), Kind::SetTenant(tenant));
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
    let served = stored(&served, plan(&served, site, &complete()));
    let month = ["+43316101,Anna,anna", "+43316102,Ben,ben", "+43316103,Cy,cy", "+43316104,Nora,nora"];
    let scim = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };

    let whole = plan(&served, book("a.test", &month), &complete());
    let visitor = plan(&served, book("a.test", &month[..1]), &complete());
    let of_small_site = plan(&served, book("a.test", &month[1..]), &complete());
    let extension = ImportRow { is_extension: true, ..book("a.test", &["120,Eva"]).remove(0) };
    let namesake = plan(&served, vec![extension], &ImportOptions::default());
    let user = plan(&served, book("a.test", &["105,Eva,eva"]), &scim);

    assert_eq!([&whole.rows[3].holder, &whole.absent[0].name], ["Di", "Eva"]);
    assert!(visitor.absent.is_empty());
    assert_eq!(of_small_site.rows[2].holder, "Di");
    assert!(namesake.warnings[0].contains("a second person beside Eva (105@b.test)"));
    assert_eq!(user.rows[0].address, "105@b.test");
}

#[test]
fn a_disputed_mail_address_closes_the_log_in_where_single_sign_on_would_bind_it() {
    let tenant =
        proto::v1::Tenant { name: "lab.test".into(), issuer: Some(Default::default()), ..Default::default() };
    let without = administrator(&import(&empty(), &["103,Clara,diaz"]), "103");
    let with_issuer = applied(&without, Kind::SetTenant(tenant));

    let results = [without, with_issuer].map(|served| import(&served, &["140,Carl,diaz"]));

    assert_eq!(results.map(|served| person(&served, "103").is_sip_login_closed), [false, true]);
}

#[test]
fn a_newcomer_gets_the_extension_in_a_direct_number() {
    let served = import(&empty(), &["101,Anna", "102,Ben", "103,Cy"]);
    let mut book =
        rows(&["+431234130,Paul", "+4312340,Di", "+431234101,Anna", "+431234102,Ben", "+431234103,Cy"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    let plan = plan(&served, book, &ImportOptions::default());

    assert_eq!([&plan.rows[0].address, &plan.rows[1].address], ["130@lab.test", "+4312340@lab.test"]);
}

#[test]
fn the_name_for_a_registered_phone_doubles_no_person() {
    let served = import(&empty(), &["130", "paul,Paul,paul"]);

    for (choice, action) in [(RowChoice::None, "waits"), (RowChoice::Successor, "change")] {
        assert_eq!(actions(&plan(&served, rows(&["130,Paul"]), &decision("130", choice))), [action]);
    }
}

#[test]
fn a_swap_of_accounts_without_ids_waits_as_a_whole_and_takes_the_role_along() {
    let supply = ImportOptions { source: RowSource::Supply, ..complete() };
    let before = administrator(&import(&empty(), &["101,Anna", "102,Ben"]), "101");
    let mut options = ImportOptions { source: RowSource::Waiting, ..decision("101", RowChoice::SamePerson) };
    options.decisions.extend(decision("102", RowChoice::SamePerson).decisions);

    let waiting = stored(&before, editor(&before).plan(rows(&["102,Anna", "101,Ben"]), &supply, || 9));
    let decided = editor(&waiting).plan(editor(&waiting).waiting_rows(""), &options, || 9);

    assert_eq!(everybody(&waiting), everybody(&before));
    assert_eq!(everybody(&stored(&waiting, decided)), ["101 Ben user", "102 Anna administrator"]);
}

#[test]
fn a_registration_shows_no_person_for_whose_address_a_row_waits() {
    let phone = crate::PhoneEvidence { now: 5, has_binding: true, vouched_at: Some(5), is_listed: None };
    let hidden = Person { is_missing: true, ..phone.new_person("101@lab.test", 7) };

    assert!(phone.changed(&hidden, true).is_some());
    assert!(phone.changed(&Person { waiting: Some(Default::default()), ..hidden }, true).is_none());
}

#[test]
fn an_id_that_was_stored_at_level_3_stops_a_namesake_in_a_list_of_the_same_system() {
    let staff = ImportOptions { supplier: "employee id".into(), ..ImportOptions::default() };
    let at_level_3 = ImportOptions { is_before_level_4: true, ..staff.clone() };
    let served = stored(&empty(), plan(&empty(), rows(&["110,Karl,,7", "111,Di,,9"]), &at_level_3));
    let served = administrator(&served, "110");
    let from_waiting = ImportOptions { source: RowSource::Waiting, ..ImportOptions::default() };

    let of_other_system = plan(&served, rows(&["110,Karl,,k", "111,Di,,d"]), &staff);
    let after = stored(&served, plan(&served, rows(&["110,Karl,,8", "111,Di,,9"]), &staff));

    assert_eq!(actions(&of_other_system), ["change", "change"]);
    assert!(!opens_role(&after, "110"));
    assert_eq!(actions(&plan(&after, editor(&after).waiting_rows(""), &from_waiting)), ["waits"]);
}

#[test]
fn a_nameless_extension_whose_number_is_listed_is_not_missing() {
    let served = import(&empty(), &["101,Anna,anna", "102,Ben,ben", "150", "151,Cy", "152"]);

    let plan = plan(&served, address_book(&["150,Anna,anna", "151,Ben,ben"]), &complete());

    let missing: BTreeSet<_> = plan.absent.iter().map(|absent| absent.address.as_str()).collect();
    assert_eq!(missing, BTreeSet::from(["151@lab.test", "152@lab.test"]));
}

#[test]
fn an_address_book_does_not_rename_a_leaver_whose_mail_address_is_used_again() {
    let served = import(&empty(), &["105,Eva Fuchs,fuchs"]);

    for (line, action) in [("140,Emil Fuchs,fuchs", "waits"), ("105,Eva Roth,fuchs", "change")] {
        assert_eq!(actions(&plan(&served, address_book(&[line]), &complete())), [action]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    /// Each month some of eight employees sit at the first desks, in any order.
    #[test]
    fn no_series_of_lists_doubles_a_person_or_passes_a_record_on(
        months in prop::collection::vec((Just(Vec::from_iter(0..8)).prop_shuffle(), 1..7_usize, any::<[bool; 3]>()), 1..6),
    ) {
        let mut served = empty();
        let mut mails = BTreeMap::new();
        for (employees, desks, [has_ids, hides_missing, decides]) in months {
            let seats = || (100..).zip(&employees[..desks]);
            let id = |employee| if has_ids { format!("id{employee}") } else { String::new() };
            let lines: Vec<_> = seats().map(|(desk, employee)| format!("{desk},Same Name,e{employee},{}", id(employee))).collect();
            let lines: Vec<_> = lines.iter().map(String::as_str).collect();
            let decisions = seats().filter(|_| decides).flat_map(|(desk, _)| decision(&format!("{desk}"), RowChoice::Successor).decisions);
            let options = ImportOptions { hides_missing, decisions: decisions.collect(), ..complete() };

            let first = plan(&served, rows(&lines), &options);
            prop_assert_eq!(first.refused, 0);
            served = stored(&served, first);

            for person in served.catalogue.people() {
                prop_assert_eq!(served.catalogue.with_mail(&person.email).count(), 1);
                prop_assert_eq!(&*mails.entry(person.id).or_insert_with(|| person.email.clone()), &person.email);
            }
            for (desk, employee) in seats() {
                let holder = person(&served, &format!("{desk}"));
                let is_seated = holder.email == format!("e{employee}@mail.test") && !holder.is_missing;
                prop_assert_eq!(holder.waiting.is_none(), is_seated);
                prop_assert!(is_seated || !decides);
            }
            let again = plan(&served, rows(&lines), &options);
            prop_assert_eq!((again.people().count(), again.renumberings.len()), (0, 0));
        }
    }
}

fn empty() -> Served {
    Served::new(Configured { domains: vec!["lab.test".into(), "other.test".into()], ..Configured::default() })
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

fn plan(served: &Served, rows: Vec<ImportRow>, options: &ImportOptions) -> ImportPlan {
    let mut ids = served.catalogue.version() * 100 + 1..;
    let options = ImportOptions { domain: "lab.test".into(), ..options.clone() };
    Editor { served, rights: &OPERATOR, has_accounts: true }.plan(rows, &options, || ids.next().unwrap())
}

fn of_fields(served: &Served, fields: impl IntoIterator<Item = PersonFields>) -> ImportPlan {
    plan(served, numbered(fields), &ImportOptions::default())
}

fn preview(served: &Served, lines: &[&str]) -> ImportPlan {
    plan(served, rows(lines), &ImportOptions::default())
}

fn import(served: &Served, lines: &[&str]) -> Served {
    stored(served, preview(served, lines))
}

/// Stores a user of SCIM with a work number.
fn send_user(served: &Served, line: &str, person: u64, is_blocked: Option<bool>) -> Served {
    let mut row = ImportRow { person, is_extension: false, ..rows(&[line]).remove(0) };
    let fields = row.fields.as_mut().unwrap();
    fields.is_blocked = is_blocked;
    let user_name = fields.name().to_lowercase();
    row.other_address = format!("{user_name}@lab.test");
    row.record = Some(SupplierRecord { user_name, ..SupplierRecord::default() });
    let options = ImportOptions { source: RowSource::Scim, ..ImportOptions::default() };
    stored(served, plan(served, vec![row], &options))
}

fn decision(address: &str, choice: RowChoice) -> ImportOptions {
    let decisions = vec![RowDecision { line: 0, address: address.into(), choice: choice.into() }];
    ImportOptions { decisions, ..ImportOptions::default() }
}

fn actions(plan: &ImportPlan) -> Vec<&str> {
    plan.rows.iter().map(|row| if row.waits { "waits" } else { row.action.as_str() }).collect()
}

fn person(served: &Served, user: &str) -> Person {
    served.catalogue.person(&format!("{user}@lab.test")).unwrap()
}

fn administrator(served: &Served, user: &str) -> Served {
    applied(served, Kind::SetPerson(Person { role: Role::Administrator.into(), ..person(served, user) }))
}

/// Returns whether the SIP password of an extension opens the pages with a role.
fn opens_role(served: &Served, user: &str) -> bool {
    served.person_of_account(&format!("{user}@lab.test")).is_some_and(|holder| {
        holder.role() != Role::User && served.check_login(&holder.address, crate::BY_SIP_PASSWORD).is_ok()
    })
}

fn everybody(served: &Served) -> Vec<String> {
    let line = |person: Person| {
        format!("{} {} {}", crate::number(&person), person.name, crate::role_name(person.role()))
    };
    let mut lines: Vec<_> = served.catalogue.people().filter(|person| !person.is_missing).map(line).collect();
    lines.sort();
    lines
}
