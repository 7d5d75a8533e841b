use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::typed_user;

#[test]
fn a_text_column_is_read_by_its_name_and_an_empty_cell_sets_nothing() {
    let column: TextColumn = ("billing_tenant", |fields, text| fields.billing_tenant = Some(text));

    let sheet = people(
        b"extension,Billing Tenant\n101,acme\n102,",
        &SheetOptions { texts: vec![column], ..options("") },
    )
    .unwrap();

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
        "extension,name,email\nExt. 101,Anna Berg,anna@example.com",
        "Employee,First Name,Last Name,Work Ext.,Email - Primary Work\n7,Anna,Berg,Ext: 101,anna@example.com",
        "Ext.\tFull name\tMail\n101,0\tAnna  Berg\tAnna <anna@example.com>",
        "extension,password,name,tech,user,outboundcid,voicemail_email\n101,77,Anna Berg,pjsip,none,Acme <5>,anna@example.com",
        "extension,callerid,email\n101,\"\"\"Anna Berg\"\" <101>\",anna@example.com",
        "extension,tech,callerid,name,email\n101,sip,device <101>,Anna Berg,anna@example.com",
        "Number,FirstName,LastName,EmailAddress,MobileNumber,DID,VMEnable\n101,Anna,Berg,anna@example.com,0664,*99,1",
        "extension,user_context,effective_caller_id_name,description,voicemail_mail_to\n101,default,Anna Berg,desk,anna@example.com",
        "First Name,Last Name,Business Phone,E-mail Address,E-mail Display Name\nAnna,Berg,+43 1 234 x101,anna@example.com,A",
        "userPrincipalName,displayName,surname,mail,givenName,telephoneNumber\na@x.onmicrosoft.com,Anna Berg,Berg,anna@example.com,Anna,101",
        "Prénom,Nom,Téléphone (bureau),Adresse de messagerie\nAnna,Berg,101,anna@example.com",
        "username,password,default_extension,fname,lname,email\nanna,web,101,Anna,Berg,anna@example.com",
        "ext,fname,lname,password,voicemail_password,email\n101,Anna,Berg,web,1234,anna@example.com",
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
        assert!(
            role.is_some() || Reason::from_iter(read(sheet).warnings).to_string().contains("`vedette_role`"),
            "{sheet}"
        );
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
fn a_staff_number_is_an_id_and_no_name() {
    let fields =
        read("Employee #,First Name,Last Name,Extension\n7,Anna,Berg,x101").rows.remove(0).fields.unwrap();

    assert_eq!(
        [fields.supplier_id(), fields.name(), &fields.address],
        ["7", "Anna Berg", "sip:101@lab.test"]
    );
}

#[test]
fn a_subtotal_is_no_person() {
    assert_eq!(
        addresses("department,name,extension\nSales,Ka Sum,101\nSales Total,,1\nSales Count,3,3"),
        ["101"]
    );
}

#[test]
fn an_odd_cell_is_left_out_with_a_warning() {
    let sheet = "extension,name,email\n,Bob,\n104,#NAME?,\n105,Eve,eve\nSum: 5,,\n1.07E+11,Fay,\n108,Gil,\n";

    let warnings = read(sheet).warnings;

    let expected = [
        "line 3 is left out: `name` holds the spreadsheet's own error",
        "line 4 is left out: `email` holds \"eve\"",
        "line 6 is left out: `extension` is a number that the spreadsheet has shortened",
        "these lines are totals or headings, and are passed over: 5",
    ];
    assert_eq!(addresses(sheet), ["", "104", "105", "", "108"]);
    assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
    for (warning, expected) in warnings.iter().zip(expected) {
        assert!(warning.to_string().contains(expected), "{warning}");
    }
}

#[test]
fn shifted_cells_and_an_odd_id_password_or_block_refuse_only_their_row() {
    let many_cells = "\"a\",".repeat(100_000);
    let long_cell = "1 ".repeat(150_000);
    for (row, expected) in [
        ("102,a,no,7,8", "this row has 5 cells"),
        ("102,1.2E+15,,", "`secret` is a number"),
        ("102,a,perhaps,", "`blocked` is \"perhaps\""),
        ("102,a,,#REF!", "`person_id` holds"),
        (many_cells.as_str(), "this row has 100000 cells"),
        (long_cell.as_str(), "`extension` has more than 8192 bytes"),
    ] {
        let rows = read(&format!("extension,secret,blocked,person_id\n{row}\n101,a,no,1")).rows;

        assert!(rows[0].problem.starts_with(expected), "{}", rows[0].problem);
        assert_eq!(rows[1].problem, "");
    }
    assert!(
        people(b"extension\n101", &SheetOptions::default()).unwrap().rows[0]
            .problem
            .contains("has no domain")
    );
}

#[test]
fn the_password_of_a_portal_is_no_sip_password() {
    for sheet in [
        "mode,extension,ext_name,technology,device_user,device_password\nadd,101,Anna Berg,pjsip,101,sip\nadd_device,101,,pjsip,101_1,app",
        "type,username,fullname,callerid,registername,registerpassword,loginpassword\nSIP,101,Anna Berg,101,101,sip,web",
        "First Name,Last Name,User Password,Extension Number,Registration Name,Registration Password\nAnna,Berg,web,101,101,sip",
        "Display Name,User Extension,Direct DID,Secret,Tech\nAnna Berg,101,,sip,sip",
        "ext,fname,lname,password,voicemail_password,phone_password\n101,Anna,Berg,web,1234,sip",
        "firstname,lastname,username,password,exten,sip_username,sip_secret\nAnna,Berg,anna,web,101,x7,sip",
        "user,name,password,sip_password\n101,Anna Berg,web,sip",
    ] {
        let [anna] = &fields(sheet)[..] else { panic!("one person: {sheet}") };

        assert_eq!(
            [&*anna.address, anna.name(), anna.sip_password()],
            ["sip:101@lab.test", "Anna Berg", "sip"],
            "{sheet}"
        );
        assert!(read(sheet).columns.iter().all(|column| column.example != "web"), "{sheet}");
    }
}

#[test]
fn a_number_is_read_as_meant_or_left_out_in_every_column_of_numbers() {
    for (typed, meant) in [
        ("-101", "101"),
        ("+49-30-123456", "+4930123456"),
        ("030 / 123456", "030123456"),
        ("101 / 102", ""),
        ("+43 1 2345-101 / -102", ""),
        ("+43 1 2345 101/102", ""),
        ("+49 (030) 123456", ""),
    ] {
        for column in ["Durchwahl", "Business Phone", "user"] {
            let sheet = format!("{column};password\n{typed};a");

            assert_eq!(addresses(&sheet), [meant], "{sheet}");
            assert_eq!(
                Reason::from_iter(read(&sheet).warnings).to_string().contains("line 2"),
                meant.is_empty(),
                "{sheet}"
            );
        }
    }
}

#[test]
fn disabled_accounts_and_guests_are_marked_and_not_blocked() {
    for (column, active, other, standing) in [
        ("accountEnabled", "True", "False", RowStanding::Disabled),
        ("Block credential", "False", "True", RowStanding::Disabled),
        ("Block sign in (Yes/No) [accountEnabled] Required", "No", "Yes", RowStanding::Disabled),
        ("Status [READ ONLY]", "Active", "Suspended", RowStanding::Disabled),
        ("userType", "Member", "Guest", RowStanding::Guest),
        ("User principal name", "a@x.test", "b#EXT#@x.test", RowStanding::Guest),
    ] {
        let sheet = format!("phone,{column}\n101,{active}\n101,{other}");

        let standings: Vec<_> = read(&sheet).rows.iter().map(ImportRow::standing).collect();

        assert_eq!(standings, [RowStanding::Active, standing], "{sheet}");
        assert_eq!(addresses(&sheet), ["101", ""], "{sheet}");
        assert_eq!(fields(&sheet)[1].is_blocked, None);
    }
}

#[test]
fn only_a_column_of_extensions_moves_a_person() {
    for (sheet, moves) in [
        ("extension\n101", true),
        ("address\nanna", true),
        ("extension\nleft", false),
        ("username\naberg", false),
        ("phone\n101", false),
        ("Nummer\n101", false),
        ("Number,AuthPassword\n101,a", true),
        ("Number,EmailAddress,OutboundCallerID,VMEnable\n101,anna@example.com,,1", true),
        ("Number,UserPrincipalName\n101,anna@example.com", false),
    ] {
        assert_eq!(read(sheet).rows[0].is_extension, moves, "{sheet}");
    }
}

#[test]
fn the_default_department_of_a_pbx_is_no_department() {
    let people = fields("Number,Department,VMEnable\n101,DEFAULT,1\n102,Sales,1");

    assert_eq!([people[0].department.as_deref(), people[1].department.as_deref()], [None, Some("Sales")]);
}

#[test]
fn a_choice_replaces_the_guess_and_the_kept_choice() {
    let file = b"Number;Tel.;Tel.;Wer;password\n7;555;101;Anna;web";
    let kept = options("tel=extension,wer=name,absent=email").chosen;

    let sheet = people(file, &SheetOptions { kept, ..options("Tel.#2=extension,Password=ignore") }).unwrap();

    let anna =
        PersonFields { address: "sip:101@lab.test".into(), name: Some("Anna".into()), ..Default::default() };
    assert_eq!(sheet.rows[0].fields, Some(anna));
}

#[test]
fn a_file_that_needs_another_choice_is_refused_with_its_columns() {
    for (chosen, expected) in [
        ("", "no row names"),
        ("klape=extension", "no column \"klape\""),
        ("klappe=extension,wer=extension", "both chosen"),
    ] {
        let bad = people(b"Staff\nKlappe;Wer\n101;Anna", &options(chosen)).unwrap_err();

        assert!(bad.reason.to_string().contains(expected), "{bad}");
        assert_eq!([&bad.columns[1].name, &bad.columns[1].example], ["Wer", "Anna"]);
    }
}

#[test]
fn the_first_person_of_a_file_without_a_header_row_is_not_lost_by_a_choice_of_columns() {
    for (file, chosen) in
        [("311;Jo\n312;Eva", "311=extension"), ("jo@lab.test;Jo\neva@lab.test;Eva", "jo@lab.test=email")]
    {
        let bad = people(file.as_bytes(), &options(chosen)).unwrap_err();

        assert!(bad.reason.has(reasons::ClauseCode::header_is_person), "{bad}");
    }
}

#[test]
fn a_file_is_read_in_the_chosen_encoding() {
    let read = |label: Option<&str>| {
        people(
            b"extension,name\n101,\xa3ukasz",
            &SheetOptions { encoding: label.map(Into::into), ..options("") },
        )
    };

    assert_eq!(read(Some("windows-1250")).unwrap().rows[0].fields.as_ref().unwrap().name(), "Łukasz");
    assert!(read(None).unwrap_err().remedy.to_string().contains("choose its encoding"));
    assert!(read(Some("utf-8")).unwrap_err().reason.to_string().contains("not in UTF-8"));
    assert!(read(Some("morse")).unwrap_err().reason.to_string().contains("no known encoding"));
}

#[test]
fn an_entry_of_an_address_book_without_a_phone_has_its_mail_address_or_no_address() {
    let sheet = "displayName,mail,businessPhones\nAnna,Anna@lab.test,\nGuest,guest@other.test,\n";

    assert_eq!(addresses(sheet), ["anna", ""]);
}

#[test]
fn the_primary_proxy_address_comes_before_the_principal_name() {
    let sheet = "Proxy addresses,User principal name\nsmtp:b@x.test+SMTP:a@x.test+SIP:c@x.test,u@x.test\nSPO:1@2,v@x.test\n";

    let mails: Vec<_> = fields(sheet).into_iter().filter_map(|person| person.email).collect();

    assert_eq!(mails, ["a@x.test", "v@x.test"]);
}

#[test]
fn the_export_of_a_pbx_is_known_without_voicemail_addresses() {
    let sheet = people(b"extension,name,tech\n101,Anna,pjsip\n", &SheetOptions::default()).unwrap();

    assert_eq!(sheet.supplier, "voicemail");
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
        let refusal = people(sheet.as_bytes(), &SheetOptions::default()).unwrap_err().to_string();

        assert!(refusal.starts_with(expected), "{refusal}");
    }
}

#[test]
fn a_telephone_column_that_is_chosen_as_extension_moves_no_person_to_a_public_number() {
    let file = b"telephoneNumber,name\n+43 1 2345 x102,Anna\n+43 664 1234567,Carl";

    let rows = people(file, &options("telephoneNumber=extension")).unwrap().rows;

    assert_eq!(rows[0].fields.as_ref().unwrap().address, "sip:102@lab.test");
    assert_eq!([rows[0].is_extension, rows[1].is_extension], [true, false]);
}

#[test]
fn the_filter_the_headings_and_the_totals_of_a_report_are_no_people() {
    let report = "User:,admin,Department:,All\n\nExtension,Name,Department\nSales,,\n101,Anna,Sales\n1,,Gesamtanzahl\nConfidential,,\n";

    assert_eq!(addresses(report), ["101"]);
    assert_eq!(addresses("Extension:,Name:,Room\n101,Anna,7\n"), ["101"]);
}

#[test]
fn utf_8_that_was_read_as_windows_1252_is_repaired() {
    let people = fields("extension,name\n101,ZoÃ« Oâ€™Brien\n102,João Müller\n103,Łukasz\n");

    assert_eq!(
        Vec::from_iter(people.iter().map(PersonFields::name)),
        ["Zoë O’Brien", "João Müller", "Łukasz"]
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..Default::default() })]

    #[test]
    fn no_text_ends_the_reader(text in "[a-cxİü1 ,;\"'<>@=\\[\\]\n]{0,40}") {
        for head in ["", "user,name,addresses,email\n", "phone;callerid\n"] {
            let _ = people(format!("{head}{text}").as_bytes(), &options(""));
        }
    }
}

fn options(chosen: &str) -> SheetOptions {
    let chosen = ColumnChoices::read(chosen.split(',')).unwrap();
    SheetOptions { domain: Some("lab.test".into()), chosen, ..SheetOptions::default() }
}

fn addresses(sheet: &str) -> Vec<String> {
    fields(sheet).iter().map(|person| person.address.replace("sip:", "").replace("@lab.test", "")).collect()
}

fn read(sheet: &str) -> PeopleSheet {
    people(sheet.as_bytes(), &options("")).unwrap_or_else(|bad| panic!("{sheet}: {bad}"))
}

fn fields(sheet: &str) -> Vec<PersonFields> {
    let checked = |row: ImportRow| {
        assert_eq!(row.problem, "", "{sheet}");
        row.fields.unwrap()
    };
    read(sheet).rows.into_iter().map(checked).collect()
}
