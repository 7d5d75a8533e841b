//! Values that only the stored people show to be wrong.

use super::*;

#[test]
fn a_number_that_lost_its_zeros_adds_and_moves_no_person() {
    let tenancy = import(&empty(), &["001,Anna,anna", "002,Ben", "003,Cy"]);

    let plan = preview(&tenancy, &["1,Anna,anna", "2,Ben", "3,Zoe"]);

    assert_eq!(actions(&plan), ["same", "same", "add"]);
    assert_eq!(plan.warnings.iter().filter(|warning| warning.contains("leading zeros")).count(), 3);
}

#[test]
fn the_mail_address_of_a_voicemail_box_gives_no_role_to_another_name() {
    let tenancy = administrator(&import(&empty(), &["101,Anna,anna"]), "101");
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };

    let plans =
        ["101,Nina,anna", "300,Hotline,anna", "300,Anna,anna"].map(|row| plan(&tenancy, rows(&[row]), &pbx));

    assert_eq!(plans.each_ref().map(|plan| actions(plan).concat()), ["waits", "add", "waits"]);
    assert_eq!(plans[1].changes[0].0.email, "");
}

#[test]
fn a_file_moves_no_person_from_an_extension_to_another_kind_of_address() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);

    for row in ["Vienna,Anna,anna", "0,Anna,anna"] {
        let plan = preview(&tenancy, &[row]);

        assert!(plan.renumberings.is_empty() && plan.warnings.concat().contains("no extension"), "{row}");
    }
}

#[test]
fn a_person_is_found_although_a_fax_has_the_same_mail_address() {
    let tenancy = import(&empty(), &["101,Anna,anna", "300,Fax,anna"]);

    assert_eq!(preview(&tenancy, &[",Anna,anna"]).rows[0].address, "101@lab.test");
}

#[test]
fn a_placeholder_for_an_id_erases_and_moves_no_person() {
    for id in ["#NV", "#N/A", "0", "TBD", "NULL", "extern", "1.23457E+11"] {
        let tenancy = supplied(&empty(), &[account("101", "1"), account("102", id)]);

        let plan = importer(&tenancy).supply(&[account("101", id), account("202", id)], complete(), || 9);

        assert!(plan.erasures.is_empty() && plan.renumberings.is_empty(), "{id}");
        assert_eq!(person(&tenancy, "102").supplier_id, "");
    }
}

#[test]
fn a_column_of_ids_that_is_sorted_alone_passes_no_record_on() {
    let entra = ImportOptions { supplier: "entra".into(), ..ImportOptions::default() };
    let tenancy = stored(&empty(), plan(&empty(), rows(&["101,Anna,anna,1", "102,Ben,,2"]), &entra));

    let plan = plan(&tenancy, rows(&["101,Anna,anna,3", "102,Ben,,1", "103,Cy,cy,2"]), &entra);

    assert_eq!(actions(&plan), ["same", "same", "add"]);
    assert!(plan.warnings[0].contains("the id is left out"));
}

#[test]
fn another_mail_domain_alone_needs_no_decision() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);
    let row = PersonFields {
        name: Some("Anna".into()),
        email: Some("anna@new.test".into()),
        ..fields("101@lab.test")
    };

    assert_eq!(actions(&of_fields(&tenancy, [row])), ["change"]);
}

#[test]
fn the_voicemail_address_of_a_softphone_moves_no_person() {
    let tenancy = import(&empty(), &["101,Anna,anna"]);
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };

    assert_eq!(actions(&plan(&tenancy, rows(&["901,Anna,anna", "101,Anna"]), &pbx)), ["add", "same"]);
}

#[test]
fn a_direct_number_and_a_short_name_are_only_a_suggested_pair() {
    let before = import(&empty(), &["105,Eva Fuchs", "110,K. Lang", "111,Ida"]);
    let book = address_book(&["+431234105,Eva Fuchs", "+431234110,Karl Lang", "+431999111,Max Roth"]);

    let plan = plan(&before, book, &ImportOptions::default());

    assert_eq!(actions(&plan), ["same", "add", "add"]);
    assert!(plan.may_add_doubles);
    assert_eq!(suggested_pairs(&stored(&before, plan)), [["+431234110@lab.test", "110@lab.test"]]);
}

#[test]
fn a_successor_with_a_direct_number_waits_if_colleagues_show_the_trunk_number() {
    let tenancy = import(&empty(), &["101,Anna,anna", "102,Ben", "103,Cy,cy", "104,Di,di"]);
    let mut book =
        rows(&["+431234101,Anna,anna", "+431234102,Ben", "+431234103,Cy,cy", "+431234104,Nora,nora"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    assert_eq!(
        plan(&tenancy, book.clone(), &decision("104@lab.test", RowChoice::Successor)).erasures.len(),
        1
    );
    assert_eq!(actions(&plan(&tenancy, book, &ImportOptions::default())), ["same", "same", "same", "waits"]);
}

#[test]
fn a_voicemail_address_with_the_name_of_a_colleague_is_left_out() {
    let pbx = ImportOptions { supplier: "voicemail".into(), ..ImportOptions::default() };
    let list = rows(&["103,Clara Diaz,eva.fuchs", "105,Eva Fuchs", "106,Eva Roth,eva"]);

    let tenancy = stored(&empty(), plan(&empty(), list, &pbx));

    assert_eq!(["103", "106"].map(|user| person(&tenancy, user).email), ["", "eva@mail.test"]);
    assert_eq!(actions(&plan(&tenancy, rows(&["106,Eva Roth,office"]), &pbx)), ["same"]);
}

#[test]
fn one_voicemail_address_at_all_extensions_is_left_out_and_contradicts_no_person() {
    let pbx = ImportOptions { source: RowSource::Pbx, ..ImportOptions::default() };
    let export = rows(&["101,Anna,info", "102,Ben,info"]);

    let tenancy = stored(&empty(), plan(&empty(), export, &pbx));

    assert_eq!(["101", "102"].map(|user| person(&tenancy, user).email), ["", ""]);
    assert_eq!(actions(&preview(&tenancy, &["101,Anna,anna"])), ["change"]);
}

#[test]
fn a_newcomer_gets_the_extension_in_a_direct_number() {
    let tenancy = import(&empty(), &["101,Anna", "102,Ben", "103,Cy"]);
    let mut book =
        rows(&["+431234130,Paul", "+4312340,Di", "+431234101,Anna", "+431234102,Ben", "+431234103,Cy"]);
    book.iter_mut().for_each(|row| row.is_extension = false);

    let plan = plan(&tenancy, book, &ImportOptions::default());

    assert_eq!([&plan.rows[0].address, &plan.rows[1].address], ["130@lab.test", "+4312340@lab.test"]);
}

#[test]
fn a_number_keeps_its_person_whichever_file_has_lost_the_prefix() {
    let with_plus = import(&empty(), &["+49301234101,Anna"]);
    let without_zeros = import(&empty(), &["1,Anna"]);

    assert_eq!(actions(&preview(&with_plus, &["49301234101,Anna"])), ["same"]);
    assert_eq!(preview(&without_zeros, &["001,Anna"]).rows[0].former_address, "1@lab.test");
}

#[test]
fn an_apostrophe_or_a_space_in_a_name_needs_no_decision() {
    let tenancy = import(&empty(), &["101,Zoe O'Brien", "102,Al McDonald"]);

    assert_eq!(actions(&preview(&tenancy, &["101,Zoe OBrien", "102,Al Mc Donald"])), ["change", "change"]);
}
