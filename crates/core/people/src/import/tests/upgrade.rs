//! Imports below level 4, and what they have stored.

use super::*;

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
fn the_rows_of_an_older_api_server_describe_only_the_people_at_their_addresses() {
    let served = import(&empty(), &["101,Anna,anna"]);
    let mut older = rows(&["1101,Anna", "206,Fax,anna"]);
    older.iter_mut().for_each(|row| row.is_extension = false);

    let plan = plan(&served, older, &ImportOptions { is_by_address_only: true, ..ImportOptions::default() });

    assert_eq!(actions(&plan), ["add"; 2]);
}

#[test]
fn an_id_that_was_stored_at_level_3_stops_a_namesake_in_a_list_of_the_same_system() {
    let staff = ImportOptions { supplier: "employee id".into(), ..ImportOptions::default() };
    let at_level_3 = ImportOptions { is_before_level_4: true, ..staff.clone() };
    let served =
        stored(&empty(), plan(&empty(), rows(&["110,Karl,,7", "111,Di,,9", "112,Eva,,1"]), &at_level_3));
    let served = administrator(&served, "110");
    let from_waiting = ImportOptions { source: RowSource::Waiting, ..ImportOptions::default() };

    let of_other_system = plan(&served, rows(&["110,Karl,,k", "111,Di,,d", "112,Eva,,1"]), &staff);
    let after = stored(&served, plan(&served, rows(&["110,Karl,,8", "111,Di,,9"]), &staff));

    assert_eq!(actions(&of_other_system), ["change"; 3]);
    assert!(!opens_role(&after, "110"));
    assert_eq!(actions(&plan(&after, editor(&after).waiting_rows(""), &from_waiting)), ["waits"]);
}
