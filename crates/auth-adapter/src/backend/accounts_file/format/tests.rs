use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// Reads a file without knowing the served domains.
fn read(file: &str, bytes: &[u8]) -> Result<Loaded, LoadError> {
    super::read(file, bytes, &[])
}

fn refusal(text: &str) -> String {
    parse("accounts.toml", text).err().unwrap().to_string()
}

#[test]
fn a_name_in_allowed_that_no_account_has_is_warned_of() {
    let file = tempfile::Builder::new().suffix(".csv").tempfile().unwrap();
    let rows = "user,password,approve,allowed\nalice,a,ask,\"Bob, bob, all, eve@other.test\"\nbob,b,,\n";
    std::fs::write(&file, rows).unwrap();

    let loaded = load(file.path(), &["lab.test".into()]).unwrap();

    assert_eq!(loaded.warnings, ["`allowed` has names that no account has: Bob@lab.test, all@lab.test"]);
}

#[test]
fn accounts_have_a_password_or_an_ha1() {
    let sha256 = "AB".repeat(32);
    let text = format!(
        "[[account]]\nuri = \"sip:alice@lab.test\"\npassword = \"pw\"\n\
         [[account]]\nuri = \"sip:bob@lab.test\"\nha1 = \"{sha256}\"\n"
    );

    let accounts = parse("accounts.toml", &text).unwrap().accounts;

    let bob = PresentityKey::of("sip:bob@lab.test").unwrap();
    let sha256 = sha256.to_lowercase();
    let secret = Secret::Ha1s { md5: String::new(), sha256, sha512_256: String::new() };
    assert_eq!(accounts.find(&bob).unwrap().secret, secret);
    assert_eq!(accounts.len(), 2);
}

#[test]
fn rights_and_limits_are_read() {
    let text = "[[account]]\nuri = \"sip:bob@lab.test\"\npassword = \"b\"\nblocked = true\n\
         approve = \"ask\"\nallowed = [\"sip:alice@lab.test\"]\n\
         max_expires = 600\nmax_subscriptions = 100\ntenant = \"acme\"\npublishes_for_domain = true\n\
         login = \"9901\"\naddresses = [\"+4930\"]\npublishes_for = [\"boss@lab.test\"]\n";

    let accounts = parse("accounts.toml", text).unwrap().accounts;

    let [alice, bob, login, number, boss] = ["alice", "bob", "9901", "+4930", "boss"]
        .map(|user| PresentityKey::of(&format!("sip:{user}@lab.test")).unwrap());
    let expected = Account {
        address: Some(bob.clone()),
        addresses: [number.clone()].into(),
        logins: [login.clone()].into(),
        secret: Secret::Password("b".into()),
        blocked: true,
        watchers: Watchers::Only([alice].into()),
        max_expires: 600,
        max_subscriptions: 100,
        tenant: "acme".into(),
        publishes_for_domain: true,
        publishes_for: [boss].into(),
        holder: None,
    };
    for name in [bob, login, number] {
        assert_eq!(accounts.find(&name), Some(&expected), "{name}");
    }
}

#[test]
fn errors_are_one_line_with_the_place() {
    let alice = "[[account]]\nuri = \"sip:alice@lab.test\"\n";
    for (text, expected) in [
        (
            format!("{alice}password = \"a\"\n\n{alice}password = \"b\""),
            "6: account sip:alice@lab.test is defined twice",
        ),
        ("[[account]]\nuri = \"alice\"\npassword = \"a\"".into(), "2: \"alice\" is not an address such as"),
        (alice.into(), "2: account sip:alice@lab.test needs a `password` or an `ha1`"),
        (format!("{alice}password = \"a\"\nha1 = \"b\""), "2: account sip:alice@lab.test has both"),
        (format!("{alice}ha1 = \"abc\""), "2: the `ha1` of account sip:alice@lab.test is neither"),
        (format!("{alice}password = \"\""), "2: account sip:alice@lab.test has an empty password"),
        (format!("{alice}pasword = \"a\""), "3: unknown field `pasword`"),
        (
            format!("{alice}password = \"a\"\nallowed = [\"sip:bob@lab.test\"]"),
            "2: account sip:alice@lab.test has `al",
        ),
        (format!("{alice}password = \"a\"\napprove = \"never\""), "4: unknown variant `never`"),
        (
            format!("{alice}password = \"a\"\ntenant = \"{}\"", "t".repeat(65)),
            "2: the `tenant` of account sip:al",
        ),
        (format!("{alice}password = \"a\"\nmax_expires = -1"), "4: invalid value"),
        (
            format!("{alice}password = \"a\"\naddresses = [\"tel:+49-30\"]"),
            "2: \"tel:+49-30\" is not an address: a telephone number needs a domain; write sip:+4930@lab.test",
        ),
        (
            format!("{alice}password = \"a\"\npublishes_for = [\"*@lab.test\"]"),
            "2: account sip:alice@lab.test cannot publish for \"*@lab.test\": write the addresses, or `publishes_for_domain",
        ),
        (
            format!("{alice}password = \"a\"\nlogin = \"\""),
            "2: the `login` \"\" of account sip:alice@lab.test cannot be a username",
        ),
        (
            format!("{alice}password = \"a\"\napprove = \"ask\"\nallowed = [\"*@lab.test\"]"),
            "2: account sip:alice@lab.test has a wildcard in `allowed`",
        ),
        (
            format!("{alice}password = \"a\"\npublishes_for = [\"104..101\"]"),
            "2: \"104..101\" is a range whose last",
        ),
        ("[[account]]\npassword = \"a\"".into(), "1: missing field `uri`"),
        (format!("\n[[acount]]\n{alice}"), "2: unknown field `acount`"),
        ("[[account]]\nuri = sip:alice".into(), "2: "),
    ] {
        let refusal = refusal(&text);

        let expected = format!("accounts.toml:{expected}");
        assert!(refusal.starts_with(&expected), "{refusal:?} does not start with {expected:?}");
        assert!(!refusal.contains('\n'), "{refusal:?}");
    }
    assert_eq!(refusal(""), "accounts.toml: it contains no [[account]]");
}

#[test]
fn a_range_in_a_list_stands_for_its_users() {
    let users = super::range("101..103", "x").unwrap().unwrap();

    assert_eq!(users.iter().map(ToString::to_string).collect::<Vec<_>>(), ["101@x", "102@x", "103@x"]);
    assert_eq!(super::range("201-205", "x").unwrap().unwrap().len(), 5);
    assert_eq!(super::range("101-2", "x"), Ok(None));
    assert_eq!(super::range("+43-1-234", "x").unwrap().unwrap()[0].to_string(), "+431234@x");
    for (typed, user) in
        [("+43(0)1234", "+431234@x"), ("0664/123", "0664123@x"), ("(555)123-45", "55512345@x")]
    {
        assert_eq!(super::range(typed, "x").unwrap().unwrap()[0].to_string(), user);
    }
    assert!(["_1XX", "101-110"].iter().all(|text| super::range(text, "x").is_err()));
}

#[test]
fn a_name_of_two_accounts_is_refused_with_both() {
    let ann = "[[account]]\nuri = \"sip:ann@lab.test\"\npassword = \"a\"\n\
         login = \"9901\"\naddresses = [\"sip:101@lab.test\"]\n";
    for (user, key, name) in [
        ("bob", "addresses = [\"sip:101@LAB.test\"]", "101"),
        ("bob", "addresses = [\"sip:ann@lab.test\"]", "ann"),
        ("bob", "login = \"9901\"", "9901"),
        ("bob", "login = \"9901@lab.test\"", "9901"),
        ("101", "", "101"),
        ("9901", "", "9901"),
    ] {
        let text = format!("{ann}\n[[account]]\nuri = \"sip:{user}@lab.test\"\npassword = \"b\"\n{key}\n");

        let expected = format!(
            "accounts.toml:8: account sip:{user}@lab.test cannot have sip:{name}@lab.test, which is an address or \
             the login of account sip:ann@lab.test: remove it from one of them"
        );
        assert_eq!(refusal(&text), expected);
    }
}

#[test]
fn the_error_of_an_unreadable_file_names_it() {
    let refusal = load(Path::new("/nowhere/accounts.toml"), &[]).err().unwrap().to_string();

    assert!(refusal.starts_with("cannot read the accounts file /nowhere/accounts.toml: "), "{refusal}");
}

const SHEET: &str = "user;password;domain\r\n\
    alice;alicepw;lab.test\r\n\
    101;0123;lab.test\r\n\
    bob;\"b;ob pw\";lab.test\r\n\
    boss;grün7;lab.test\r\n";

fn passwords(accounts: &Accounts) -> Vec<(String, Secret)> {
    let users = ["alice", "101", "bob", "boss"].map(|user| format!("sip:{user}@lab.test"));
    let secret = |uri: &String| accounts.find(&PresentityKey::of(uri)?).map(|account| account.secret.clone());
    users.iter().filter_map(|uri| Some((uri.clone(), secret(uri)?))).collect()
}

fn accounts_of_the_sheet() -> Vec<(String, Secret)> {
    let pairs = [("alice", "alicepw"), ("101", "0123"), ("bob", "b;ob pw"), ("boss", "grün7")];
    let secret = |password: &str| Secret::Password(password.to_owned());
    pairs.map(|(user, password)| (format!("sip:{user}@lab.test"), secret(password))).into()
}

#[test]
fn sheets_are_read_in_all_common_variants() {
    let tabs = SHEET.replace('"', "").replace("b;ob", "b|ob").replace(';', "\t").replace('|', ";");
    let commas = SHEET.replace("b;ob", "b|ob").replace(';', ",").replace('|', ";");
    let utf_16 = |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (file, bytes) in [
        ("accounts.csv", SHEET.as_bytes().to_vec()),
        ("accounts.CSV", format!("\u{feff}{SHEET}").into()),
        ("accounts.csv", utf_16(SHEET)),
        ("accounts.txt", utf_16(&tabs)),
        ("accounts.csv", commas.into()),
        ("accounts.csv", SHEET.replace("\r\n", "\r").into()),
        ("accounts.csv", format!("sep=;\r\n{SHEET}").into()),
        ("accounts.csv", format!("Phones of 3 May;;\r\n;;\r\n{SHEET};;\r\n   \r\n").into()),
        ("accounts.csv", format!("```csv\n{SHEET}```\n").into()),
        ("accounts.csv", SHEET.replace("user;password;domain", " USERNAME ; Password;DOMAIN;").into()),
        ("accounts.csv", SHEET.replace("101;0123", "101 ;=\"0123\"").into()),
        ("accounts.csv", SHEET.replace("grün", "gru\u{308}n").into()),
    ] {
        let loaded = read(file, &bytes).unwrap_or_else(|error| panic!("{bytes:?}: {error}"));
        assert_eq!(passwords(&loaded.accounts), accounts_of_the_sheet(), "{bytes:?}");
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    }
}

#[test]
fn a_sheet_in_windows_1252_and_one_with_more_columns_are_read_with_a_remark() {
    let windows: Vec<u8> = SHEET.chars().map(|char| u8::try_from(char).unwrap()).collect();
    let loaded = read("accounts.csv", &windows).unwrap();
    assert_eq!(passwords(&loaded.accounts), accounts_of_the_sheet());
    assert!(loaded.warnings[0].contains("Windows-1252"), "{:?}", loaded.warnings);

    let wide = "Room,Domain,HA1,Blocked,User,Max expires\n\
        Jürgen H.,lab.test,58a81adbd40f2b3fc2c1c5e1b2c7b3f2,yes,jürgen h@lab.test,600.0\n";
    let loaded = read("accounts.csv", wide.as_bytes()).unwrap();
    let account = loaded.accounts.find(&PresentityKey::of("sip:j%C3%BCrgen%20h@lab.test").unwrap()).unwrap();
    assert_eq!((account.blocked, account.max_expires), (true, 600));
    assert_eq!(loaded.warnings, ["these columns are not read: room"]);
}

#[test]
fn the_holder_of_an_account_is_read_in_every_format() {
    let toml = "[[account]]\nuri = \"101@lab.test\"\npassword = \"a\"\nname = \"Anna Berg\"\n\
        department = \"Sales\"\nemail = \"anna@example.com\"\nperson_id = 7\n";
    let own = "user,password,name,department,email,person_id\n101@lab.test,a,Anna Berg,Sales,anna@example.com,7.0\n";
    let of_3cx = "Number,FirstName,LastName,EmailAddress,Department,AuthPassword,Person ID\n\
        101@lab.test,Anna,Berg,anna@example.com,Sales,a,7\n";

    for (file, text) in [("a.toml", toml), ("a.csv", own), ("a.csv", of_3cx)] {
        let loaded = read(file, text.as_bytes()).unwrap();

        let holder = loaded.accounts.find(&key("101")).unwrap().holder.clone().unwrap();
        assert_eq!(
            [holder.name, holder.department, holder.email, holder.person_id],
            ["Anna Berg", "Sales", "anna@example.com", "7"]
        );
        assert_eq!(loaded.warnings, [""; 0]);
    }
}

#[test]
fn an_invalid_name_is_passed_over_and_its_account_works() {
    let toml = |name: &str| format!("[[account]]\nname = {name}\nuri = \"101@lab.test\"\npassword = \"a\"\n");
    let csv = |name: &str| format!("user,password,name,name\n101@lab.test,a,{name},\n");
    let long = "n".repeat(129);

    for (file, text) in [
        ("a.toml", toml("true")),
        ("a.toml", toml("\"A\\u001b[2J\"")),
        ("a.csv", csv("#NAME?")),
        ("a.csv", csv("A\u{1b}[2J")),
        ("a.csv", csv(&long)),
    ] {
        let loaded = read(file, text.as_bytes()).unwrap();

        assert_eq!(loaded.accounts.find(&key("101")).unwrap().holder, None);
        assert!(loaded.warnings.last().unwrap().contains("line 2 (`name` "), "{:?}", loaded.warnings);
    }
}

#[test]
fn a_cell_may_contain_several_addresses() {
    for (separator, cell) in [
        (';', "101,+4930@acme.test"),
        (';', "101, sip:+4930@acme.test,"),
        (',', "101;+4930@acme.test"),
        (',', "\"101, +4930@acme.test\""),
        (',', "\"101\n+4930@acme.test\""),
        (',', "\"101\r\n+4930@acme.test\r\n\""),
        ('\t', "101@lab.test +4930@acme.test"),
        ('\t', "101@lab.test\u{a0}\u{a0}sips:+4930@ACME.test"),
        (';', "[101, +4930@acme.test]"),
        (';', "\"[\"\"101@lab.test\"\", \"\"+4930@acme.test\"\"]\""),
    ] {
        let sheet = format!(
            "user|password|domain|Login|addresses|publishes for|approve|allowed\r\n\
             ann|a|lab.test|=\"0901\"|{cell}||ask|{cell}\r\n\
             bob|b|lab.test|||{cell}||\r\n"
        );

        let sheet = sheet.replace('|', &separator.to_string());
        let loaded = read("accounts.csv", sheet.as_bytes()).unwrap_or_else(|error| panic!("{error}"));

        let key = |uri: &str| PresentityKey::of(uri).unwrap();
        let both = BTreeSet::from(["sip:101@lab.test", "sip:+4930@acme.test"].map(key));
        let ann = loaded.accounts.find(&key("sip:0901@lab.test")).unwrap();
        assert_eq!((&ann.address, &ann.addresses), (&Some(key("sip:ann@lab.test")), &both), "{cell:?}");
        assert_eq!(ann.watchers, Watchers::Only(both.clone()), "{cell:?}");
        let bob = loaded.accounts.find(&key("sip:bob@lab.test")).unwrap();
        assert_eq!((&bob.publishes_for, &bob.addresses), (&both, &BTreeSet::new()), "{cell:?}");
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    }
}

#[test]
fn an_ambiguous_list_in_a_cell_is_refused_with_its_line() {
    for (cell, expected) in [
        ("anna maria@lab.test", "`addresses` holds \"anna maria@lab.test\": write a comma between two"),
        ("101,030 1234", "`addresses` holds \"030 1234\": write a comma between two"),
        ("4.93012E+11", "`addresses` is a number that the spreadsheet has shortened"),
        ("101,4.93012E+11", "`addresses` is a number that the spreadsheet has shortened"),
        ("#NAME?", "`addresses` holds the spreadsheet's own error"),
        ("tel:+4930", "\"tel:+4930\" is not an address: a telephone number needs a domain"),
        ("101,ann", "account sip:bob@lab.test cannot have sip:ann@lab.test, which is"),
    ] {
        let sheet = format!("user;password;domain;addresses\nann;a;lab.test;\nbob;b;lab.test;{cell}\n");

        let refusal = read("accounts.csv", sheet.as_bytes()).err().unwrap().to_string();

        assert!(refusal.starts_with(&format!("accounts.csv:3: {expected}")), "{refusal}");
    }
}

#[test]
fn an_ambiguous_row_is_refused_with_its_line_and_the_remedy() {
    let names = "user,password,domain\n\nalice,a,lab.test\n";
    for (row, expected) in [
        (
            "bob,b,ob pw,lab.test",
            "4: this row has 4 cells and the names have 3: put a value that holds ',' in quotes",
        ),
        ("bob,hunter2", "4: this row has 2 cells and needs 3: write all of them"),
        ("bob,\"b\"ob\",lab.test", "4: a text follows a closed quote: write \"\""),
        ("bob,\"hunter2,lab.test\nann,a,lab.test", "4: a quote is not closed: write \"\""),
        ("bob, \"b,b\",lab.test", "4: a blank stands before a quote: remove the blank"),
        ("bob,\"hunter2\nx\",lab.test", "4: `password` holds a line end"),
        ("4.93012E+11,hunter2,lab.test", "4: `user` is a number that the spreadsheet has shortened: format"),
        ("#NAME?,hunter2,lab.test", "4: `user` holds the spreadsheet's own error: format"),
        ("bob,hunter2,", "4: \"bob\" has no domain: add a column `domain`"),
        (
            "bob@isp.test,hunter2,lab.test",
            "4: \"bob@isp.test\" is in another domain than \"lab.test\": keep one",
        ),
        (",hunter2,lab.test", "4: the user is empty: fill the column"),
        ("bob,,lab.test", "4: account sip:bob@lab.test needs a `password` or an `ha1`"),
        (
            "ALICE@lab.test,b,lab.test\nalice@LAB.test,b,lab.test",
            "5: account sip:alice@lab.test is defined twice",
        ),
    ] {
        let refusal = read("accounts.csv", format!("{names}{row}\n").as_bytes()).err().unwrap().to_string();
        assert!(refusal.starts_with(&format!("accounts.csv:{expected}")), "{refusal}");
        assert!(!refusal.contains("hunter2"), "{refusal}");
    }
}

#[test]
fn a_sheet_without_names_or_accounts_is_refused() {
    for (text, expected) in [
        (
            "",
            "accounts.csv: no row names the columns `user` and `password`: begin with one such as user,password,domain",
        ),
        ("alice,hunter2,lab.test\n", "accounts.csv: no row names the columns"),
        ("user,password,domain\n", "accounts.csv: it contains no account"),
        ("user,username,password\n", "accounts.csv:1: the columns `user` and `username` mean the same"),
    ] {
        let refusal = read("accounts.csv", text.as_bytes()).err().unwrap().to_string();
        assert!(refusal.starts_with(expected) && !refusal.contains("hunter2"), "{refusal}");
    }
}

/// Returns each account as its names, its password and a mark if it is blocked; and the warnings.
fn summary(sheet: &str, served: &[&str], names: &[&str]) -> (Vec<String>, Vec<String>) {
    let served: Vec<_> = served.iter().map(ToString::to_string).collect();
    let loaded = super::read("a.csv", sheet.as_bytes(), &served).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(loaded.accounts.len(), names.len(), "{sheet}");
    let line = |name: &&str| {
        let account =
            loaded.accounts.find(&PresentityKey::read(name).unwrap()).unwrap_or_else(|| panic!("{name}"));
        let names: Vec<_> = account.names().map(PresentityKey::user).collect();
        let Secret::Password(password) = &account.secret else { panic!("{name} has no password") };
        format!("{} {password}{}", names.join("/"), if account.blocked { " blocked" } else { "" })
    };
    (names.iter().map(line).collect(), loaded.warnings)
}

#[test]
fn the_extension_exports_of_pbxs_are_read_with_their_sip_passwords() {
    for (sheet, expected) in [
        ("user,password\n101,a\n102,b\n", ["101 a", "102 b"]),
        ("extension,password,tech,user,secret\n101,77,pjsip,none,a\n102,,sip,102,b\n", ["101 a", "102 b"]),
        (
            "Extension,Voicemail Password,SIP/IAX Password,AuthID,User Password\n101,77,a,,web\n102,78,b,desk,web\n",
            ["101 a", "102/desk b"],
        ),
        (
            "Number,MobileNumber,AuthID,AuthPassword,Disabled\n101,,xK3,a,0\n102,,102,b,1\n",
            ["101/xK3 a", "102 b blocked"],
        ),
        (
            "extension,number_alias,password,user_context,enabled\n101,201,a,default,true\n102,,b,default,false\n",
            ["101/201 a", "102 b blocked"],
        ),
        ("extension,password,enabled\n101,a,1\n102,b,\n", ["101 a", "102 b blocked"]),
        (
            "user,password,enabled,extension,secret\n101,a,,7,c\n102,b,FALSCH,8,d\n",
            ["101 a", "102 b blocked"],
        ),
    ] {
        assert_eq!(summary(sheet, &["lab.test"], &["101@lab.test", "102@lab.test"]).0, expected, "{sheet}");
    }
}

#[test]
fn an_exported_extension_without_a_password_gets_no_account_and_a_warning() {
    let sheet = "extension,password,tech,secret\n101,,pjsip,a\n600,77,virtual,\n";

    let (_, warnings) = summary(sheet, &["lab.test"], &["101@lab.test"]);

    assert_eq!(warnings[1], "the extensions on these lines have no SIP password, and get no account: 3");
}

#[test]
fn a_user_without_a_domain_is_never_put_into_one_of_several_by_a_guess() {
    let contexts = "extension,password,user_context\n101,a,a.test\n101,b,B.test\n";
    let two = ["a.test".to_owned(), "c.test".to_owned()];

    for served in [&[][..], &["a.test", "b.test"]] {
        assert_eq!(summary(contexts, served, &["101@a.test", "101@b.test"]).0, ["101 a", "101 b"]);
    }
    assert_eq!(summary("user,password\n101@b.test,b\n", &["a.test"], &["101@b.test"]).0, ["101 b"]);
    for sheet in [contexts, "user,password\n101,a\n"] {
        let refusal = super::read("a.csv", sheet.as_bytes(), &two).err().unwrap().to_string();
        assert!(refusal.contains("\"101\" has no domain"), "{refusal}");
    }
}

#[test]
fn a_password_may_stand_beside_its_own_ha1_only() {
    let sheet =
        |ha1: String| format!("username,domain,password,ha1\nann,lab.test,a,{}\n", ha1.to_uppercase());

    for algorithm in Algorithm::ALL {
        let equal = sheet(digest::ha1(algorithm, "ann", "lab.test", "a"));
        assert_eq!(summary(&equal, &[], &["ann@lab.test"]).0, ["ann a"]);
    }
    let other = sheet(digest::ha1(Algorithm::Md5, "ann", "lab.test", "b"));
    assert!(read("a.csv", other.as_bytes()).err().unwrap().to_string().contains("keep one"));
}

#[test]
fn what_programs_add_to_a_number_is_no_part_of_a_name() {
    let sheet =
        "user;password;login;addresses;enabled\n101.0;0123;901,00;201.0, '+4930;1.0\n'0102;55.0;;;0.0\n";

    let (accounts, warnings) = summary(sheet, &["lab.test"], &["101@lab.test", "0102@lab.test"]);

    assert_eq!(accounts, ["101/+4930/201/901 0123", "0102 55.0 blocked"]);
    assert!(warnings[0].contains("end with .0") && warnings[0].ends_with(": 3"), "{warnings:?}");
    for (row, expected) in
        [("1.001;a;a.test;", "separator of thousands"), ("1;a;a.test;soon", "neither true nor")]
    {
        let sheet = format!("user;password;domain;enabled\n{row}\n");
        let refusal = read("a.csv", sheet.as_bytes()).err().unwrap().to_string();
        assert!(refusal.starts_with("a.csv:2: ") && refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn a_password_with_a_no_break_space_is_kept_with_a_warning() {
    let (accounts, warnings) = summary("user,password\n101,a\u{a0}b\n", &["lab.test"], &["101@lab.test"]);

    assert_eq!(accounts, ["101 a\u{a0}b"]);
    assert!(warnings[0].contains("no-break") && warnings[0].ends_with(": 2"), "{warnings:?}");
}

fn users_and_passwords() -> impl Strategy<Value = BTreeMap<String, String>> {
    let user = "[a-zü]([a-z0-9üж #+_.-]{0,6}[a-zж])?";
    let password = "[!-~äж€]([ -~äж€]{0,8}[!-~ж])?";
    let is_plain = |text: &String| sheets::is_unchanged(text);
    prop::collection::btree_map(user, password.prop_filter("as text", is_plain), 1..6)
}

fn key(user: &str) -> PresentityKey {
    PresentityKey::of(&sheets::address(user, "lab.test").unwrap()).unwrap()
}

/// Writes accounts as a spreadsheet does.
fn sheet_of(accounts: &BTreeMap<String, String>, separator: char, user_first: bool) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
    let row = |user: &str, password: &str, domain: &str| match user_first {
        true => format!("{user}{separator}{password}{separator}{domain}\r\n"),
        false => format!("{password}{separator}{domain}{separator}{user}\r\n"),
    };
    let rows = accounts.iter().map(|(user, password)| row(&quoted(user), &quoted(password), "lab.test"));
    row("user", "password", "domain") + &rows.collect::<String>()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..Default::default() })]

    #[test]
    fn every_account_is_read_as_it_was_written(
        accounts in users_and_passwords(),
        separator in prop::sample::select(vec![';', ',', '\t']),
        user_first: bool,
        utf_16: bool,
    ) {
        let text = sheet_of(&accounts, separator, user_first);
        let bytes = match utf_16 {
            true => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
            false => text.into_bytes(),
        };
        let entry = |(user, password): (&String, &String)| {
            let [uri, password] = [sheets::address(user, "lab.test").unwrap(), password.clone()].map(toml::Value::from);
            format!("[[account]]\nuri = {uri}\npassword = {password}\n")
        };
        let entries = accounts.iter().map(entry).collect::<String>();

        for (file, bytes) in [("accounts.csv", bytes), ("accounts.toml", entries.into_bytes())] {
            let read = read(file, &bytes).map_err(|error| TestCaseError::fail(error.to_string()))?.accounts;

            prop_assert_eq!(read.len(), accounts.len());
            for (user, password) in &accounts {
                let secret = read.find(&key(user)).map(|account| &account.secret);
                prop_assert_eq!(secret, Some(&Secret::Password(password.clone())));
            }
        }
    }

    #[test]
    fn a_sheet_that_ends_early_is_refused_or_holds_whole_accounts(
        accounts in users_and_passwords(),
        user_first: bool,
        end in any::<prop::sample::Index>(),
    ) {
        let text = sheet_of(&accounts, ';', user_first);

        if let Ok(loaded) = read("accounts.csv", &text.as_bytes()[..end.index(text.len())]) {
            let whole = accounts.iter().filter(|(user, password)| {
                let secret = loaded.accounts.find(&key(user)).map(|account| &account.secret);
                secret == Some(&Secret::Password((*password).clone()))
            });
            // The very last value may be incomplete.
            prop_assert!(whole.count() + 1 >= loaded.accounts.len());
        }
    }

    #[test]
    fn no_bytes_end_the_reader(bytes in prop::collection::vec(any::<u8>(), 0..64), sheet: bool) {
        let (file, head) = if sheet { ("a.csv", "user;password\n") } else { ("a.toml", "[[account]]\nuri=") };
        let _ = read(file, &bytes);
        let _ = read(file, &[head.as_bytes(), &bytes].concat());
    }
}
