use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

#[test]
fn a_text_column_is_read_by_its_name_and_an_empty_cell_sets_nothing() {
    let column: TextColumn = ("billing_tenant", |fields, text| fields.billing_tenant = Some(text));

    let sheet = people(b"extension,Billing Tenant\n101,acme\n102,", Some("lab.test"), &[column]).unwrap();

    let read = sheet.rows.into_iter().map(|row| row.fields.unwrap().billing_tenant);
    assert_eq!(Vec::from_iter(read), [Some("acme".into()), None]);
    assert_eq!(sheet.warnings, [""; 0]);
}

#[test]
fn the_exports_of_pbxs_and_address_books_give_the_same_person() {
    for sheet in [
        "address,name,email\n101@lab.test,Anna Berg,anna@example.com",
        "number,display name,mail\n１０１,Anna Berg,anna@example.com",
        "Staff;;\n;;\nDurchwahl;Vorname;Name;E-Mail\n101;Anna;Berg;anna@example.com",
        "Ext.\tFull name\tMail\n101,0\tAnna  Berg\tAnna <anna@example.com>",
        "extension,password,name,tech,user,outboundcid,voicemail_email\n101,77,Anna Berg,pjsip,none,Acme <5>,anna@example.com",
        "extension,callerid,email\n101,\"\"\"Anna Berg\"\" <101>\",anna@example.com",
        "extension,tech,callerid,name,email\n101,sip,device <101>,Anna Berg,anna@example.com",
        "Number,FirstName,LastName,EmailAddress,MobileNumber,DID,VMEnable\n101,Anna,Berg,anna@example.com,0664,*99,1",
        "extension,user_context,effective_caller_id_name,description,voicemail_mail_to\n101,default,Anna Berg,desk,anna@example.com",
        "First Name,Last Name,Business Phone,E-mail Address,E-mail Display Name\nAnna,Berg,+43 1 234 x101,anna@example.com,A",
        "userPrincipalName,displayName,surname,mail,givenName,telephoneNumber\na@x.onmicrosoft.com,Anna Berg,Berg,anna@example.com,Anna,101",
        "version:v1.0\nName [displayName] Required,User name [userPrincipalName] Required,Initial password [passwordProfile] Required,\
         Office phone [telephoneNumber]\nAnna Berg,anna@example.com,secret,101",
    ] {
        let (name, email) = (Some("Anna Berg".into()), Some("anna@example.com".into()));
        let anna = PersonFields { address: "sip:101@lab.test".into(), name, email, ..Default::default() };

        assert_eq!(fields(sheet), [anna], "{sheet}");
    }
}

#[test]
fn all_columns_are_read_and_an_empty_cell_changes_nothing() {
    let sheet = "user,extension,name,department,role,person id,further numbers,room\n\
        anna,101,'=Anna,Sales,Administrator,7.0,\"'+43 1 234; 201\",5\nbob,,,-,,,,\n";

    let [anna, bob] = &fields(sheet)[..] else { panic!("two people") };

    assert_eq!(
        [anna.name(), anna.department(), anna.role(), anna.supplier_id()],
        ["=Anna", "Sales", "administrator", "7"]
    );
    assert_eq!(anna.addresses.as_ref().unwrap().addresses, ["+43 1 234", "201", "101"]);
    assert_eq!(*bob, PersonFields { address: "sip:bob@lab.test".into(), ..Default::default() });
    assert_eq!(read(sheet).warnings, ["these columns are not read: room"]);
}

#[test]
fn the_role_of_another_system_makes_no_administrator() {
    for (sheet, role) in [
        ("Number,Role,AuthID\n101,admin,x", None),
        ("user,role,secret\n101,administrator,x", None),
        ("Number,Role,VMEnable\n101,user,1", None),
        ("Number,FirstName,Role\n101,Anna,admin", None),
        ("username,group,role\n101,admin,admin", None),
        ("Extension,Name,Role\n101,Anna,Administrator", None),
        ("Extension,Name,Role\n101,Anna,Reception", Some("reception")),
        ("Number,Role,AuthID,Vedette role\n101,users,x,administrator", Some("administrator")),
    ] {
        assert_eq!(fields(sheet)[0].role.as_deref(), role, "{sheet}");
        assert!(role.is_some() || read(sheet).warnings.concat().contains("`vedette_role`"), "{sheet}");
    }
}

#[test]
fn a_login_is_read_only_beside_its_sip_password_and_a_block_always() {
    let sheet = "Number,AuthID,AuthPassword,Disabled\n101,xK3,0123,1\n102,yK3,,1\n";

    let [first, second] = &fields(sheet)[..] else { panic!("two people") };

    assert_eq!((first.sip_password(), first.login(), first.is_blocked), ("0123", "xK3", Some(true)));
    assert_eq!((&second.sip_password, &second.login, second.is_blocked), (&None, &None, Some(true)));
    assert_eq!(fields("address,sip_password\nanna,pw")[0].sip_password(), "pw");
}

#[test]
fn a_mistake_refuses_only_its_row() {
    let sheet = "extension,name,email\n101,Anna,\n,Bob,\n103,Berg, Carl,c@x\n104,#NAME?,\n105,Eve,eve\nSum: 5,,\n1.07E+11,Fay,\n108,Gil,\n";

    let rows = read(sheet).rows;

    let expected = [
        "",
        "`extension` is empty",
        "this row has 4 cells",
        "`name` holds the spreadsheet's own error",
        "`email` holds \"eve\"",
        "`extension` holds \"Sum: 5\"",
        "`extension` is a number that the spreadsheet has shortened",
        "",
    ];
    assert_eq!(rows.iter().map(|row| row.line).collect::<Vec<_>>(), (2..10).collect::<Vec<_>>());
    for (row, expected) in rows.iter().zip(expected) {
        assert!(
            row.problem.starts_with(expected) && row.problem.is_empty() == expected.is_empty(),
            "{row:?}"
        );
    }
    assert!(people(b"extension\n101", None, &[]).unwrap().rows[0].problem.contains("has no domain"));
}

#[test]
fn an_entry_of_an_address_book_without_a_phone_has_its_mail_address_or_is_passed_over() {
    let sheet = "displayName,mail,businessPhones\nAnna,Anna@lab.test,\nGuest,guest@other.test,\n";

    assert_eq!(
        fields(sheet).iter().map(|person| &*person.address).collect::<Vec<_>>(),
        ["sip:anna@lab.test"]
    );
    assert!(read(sheet).warnings[1].ends_with("are passed over: 3"), "{:?}", read(sheet).warnings);
}

#[test]
fn a_shared_business_phone_is_nobodys_address() {
    let sheet = "displayName,mail,businessPhones\nA,a@lab.test,100\nB,b@lab.test,100\nC,c@lab.test,[]\nD,d@lab.test,104\n";

    let addresses: Vec<_> = fields(sheet).into_iter().map(|person| person.address).collect();

    assert_eq!(addresses, ["a", "b", "c", "104"].map(|user| format!("sip:{user}@lab.test")));
}

#[test]
fn a_surname_and_a_block_are_read_without_their_usual_neighbours() {
    for sheet in [
        "Extension,Name,Surname,Blocked\n106,Anna,Berg,yes",
        "extension,First Name [Required],Last Name [Required],password,blocked\n106,Anna,Berg,,yes",
    ] {
        let person = fields(sheet).remove(0);

        assert_eq!((person.name(), person.is_blocked), ("Anna Berg", Some(true)), "{sheet}");
    }
}

#[test]
fn a_surname_within_the_first_name_is_not_lost() {
    let names: Vec<_> = fields("extension,name,surname\n1,Martina,Martin\n2,Ann Le,Le")
        .into_iter()
        .flat_map(|person| person.name)
        .collect();

    assert_eq!(names, ["Martina Martin", "Ann Le"]);
}

#[test]
fn a_typed_user_is_a_number_or_one_word() {
    for (typed, user) in [
        ("+43 1 234-56", "+43123456"),
        ("１２６", "126"),
        ("125.0", "125"),
        ("555.123.4567", "5551234567"),
        ("101-2", "101-2"),
        ("10.1", "10.1"),
        ("0664/1234567@lab.test", "06641234567@lab.test"),
    ] {
        assert_eq!(typed_user(typed).as_deref(), Ok(user));
    }
    for typed in ["Anna Holm", "TBD", "?", "105/106", "109 110"] {
        assert!(typed_user(typed).is_err(), "{typed}");
    }
}

#[test]
fn two_names_are_not_read_as_one_with_another_separator() {
    assert_eq!(fields("user,name\nanna,Anna")[0].address, "sip:anna@lab.test");
    assert_eq!(fields("Extension\n\nextension|name\n101|Anna\nextension|name").len(), 1);
}

#[test]
fn a_file_without_names_or_rows_is_refused() {
    for (sheet, expected) in [
        ("", "no row names a column"),
        ("101,Anna", "no row names a column"),
        ("extension,name\n", "the file has no row with an address"),
        ("\nuser,domain,domain\n", "line 2: the columns `domain` and `domain` mean the same"),
    ] {
        let refusal = people(sheet.as_bytes(), None, &[]).unwrap_err().to_string();

        assert!(refusal.starts_with(expected), "{refusal}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..Default::default() })]

    #[test]
    fn no_text_ends_the_reader(text in "[a-cxİü1 ,;\"'<>@=\\[\\]\n]{0,40}") {
        for head in ["", "user,name,addresses,email\n", "phone;callerid\n"] {
            let _ = people(format!("{head}{text}").as_bytes(), Some("lab.test"), &[]);
        }
    }
}

fn read(sheet: &str) -> PeopleSheet {
    people(sheet.as_bytes(), Some("lab.test"), &[]).unwrap_or_else(|bad| panic!("{sheet}: {bad}"))
}

fn fields(sheet: &str) -> Vec<PersonFields> {
    let checked = |row: ImportRow| {
        assert_eq!(row.problem, "", "{sheet}");
        row.fields.unwrap()
    };
    read(sheet).rows.into_iter().map(checked).collect()
}
