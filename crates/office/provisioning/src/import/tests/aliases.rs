//! Rows that name, give or take aliases.

use super::*;

#[test]
fn no_row_takes_an_alias_that_a_waiting_row_would_have_freed() {
    let bob = PersonFields { name: Some("Yan Li".into()), addresses: texts(&[]), ..fields("bob@lab.test") };

    let plan = of_fields(&administrator(&company(), "bob"), [bob, fields("102@lab.test")]);

    assert!(plan.changes.is_empty() && plan.rows[0].waits);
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
fn one_import_makes_a_person_of_an_alias() {
    let rows = [fields("102@lab.test"), PersonFields { addresses: texts(&[]), ..fields("bob@lab.test") }];

    let plan = of_fields(&company(), rows);

    assert!(plan.warnings.concat().contains("loses the aliases 102@lab.test"));
    assert_eq!(person(&stored(&company(), plan), "102").address, "102@lab.test");
}

#[test]
fn one_import_swaps_two_aliases() {
    let with = |address, number| PersonFields { addresses: texts(&[number]), ..fields(address) };
    let tenancy = stored(&company(), of_fields(&company(), [with("zoe@lab.test", "119")]));

    let tenancy =
        stored(&tenancy, of_fields(&tenancy, [with("zoe@lab.test", "102"), with("bob@lab.test", "119")]));

    assert_eq!(
        ["102", "119"].map(|number| person(&tenancy, number).address),
        ["zoe@lab.test", "bob@lab.test"]
    );
}

#[test]
fn a_row_for_an_alias_describes_its_owner_unless_it_has_another_name() {
    let [own, other] =
        ["102,Bob Stone,bob", "102,Zoe Quandt"].map(|row| preview(&company(), &[row]).rows.remove(0));

    assert_eq!([own.address, own.detail, other.action], ["bob@lab.test", "email", "refused"]);
}
