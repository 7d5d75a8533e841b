//! The choices of an import, through the API and through the preview page.

use http_client::Method;
use serde_json::{Value, json};

use crate::manager::{PASSWORD, Setup};
use crate::pages::Browser;
use crate::server::{Api, TENANT};

const STAFF: &str =
    "extension,name,email\n201,Anna,anna@acme.test\n202,Ben,ben@acme.test\n203,Cy,cy@acme.test\n";

#[tokio::test]
async fn an_import_keeps_the_choice_of_columns_and_a_preview_does_not() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let file = "Klappe;Wer\n201;Anna\n";
    let columns = "columns=Klappe%3Dextension,Wer%3Dname";

    assert_eq!(import(&api, &format!("{columns}&preview=true"), file).await.1["added"], 1);
    assert_eq!(import(&api, "", file).await.0, 400);
    assert_eq!(import(&api, columns, file).await.1["stored"], 1);

    let (_, later) = import(&api, "", "Wer;Klappe\nBen;202\n").await;
    assert_eq!(later["columns"][0], json!({"name": "Wer", "meaning": "name", "chosen": true}), "{later}");
    assert_eq!(person(&api, 202).await["name"], "Ben");
    assert_eq!(import(&api, "columns=Klappe%3Dauto", file).await.0, 400);
}

#[tokio::test]
async fn rows_are_passed_over_and_decided_by_their_lines_or_addresses() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", STAFF).await;
    let file = "extension,name,email\n201,Anna Roe,roe@acme.test\n204,one,cell,more\n";

    for wrong in ["skip=9", "skip=209@vedette.test", "skip=2&same=2", "columns=name%3Dcolour"] {
        assert_eq!(import(&api, wrong, file).await.0, 400, "{wrong}");
    }
    assert_eq!(import(&api, "", file).await.0, 422);
    assert_eq!(import(&api, "skip=3", file).await.1["waiting"], 1);
    assert_eq!(import(&api, "skip=3&same=201@vedette.test", file).await.1["changed"], 1);
    assert_eq!(person(&api, 201).await["email"], "roe@acme.test");
}

#[tokio::test]
async fn the_page_hides_many_people_only_after_showing_them_and_after_a_confirmation() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", &eight_people()).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;
    let start = browser.text("/admin/import").await;
    let preview = send(&api, &browser, &start, &[("file", "extension\n201\n")]).await;
    let mut fields =
        vec![("do", "apply"), ("complete", "on"), ("hide_missing", "on"), ("keep", "203@vedette.test")];

    let listed = send(&api, &browser, &preview, &fields).await;
    assert!(listed.contains("Nothing is imported yet") && listed.contains("202@vedette.test"), "{listed}");
    let unconfirmed = send(&api, &browser, &listed, &fields).await;
    assert!(unconfirmed.contains("name=\"confirm\""), "{unconfirmed}");
    assert_eq!(person(&api, 202).await["state"], "present");

    fields.push(("confirm", "on"));
    let done = send(&api, &browser, &unconfirmed, &fields).await;
    assert!(done.contains("6 hidden"), "{done}");
    assert_eq!(person(&api, 202).await["state"], "missing");
    assert_eq!(person(&api, 203).await["state"], "present");
}

#[tokio::test]
async fn many_people_move_only_after_a_confirmation() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", &eight_people()).await;
    let moved = eight_people().replace("20", "30");

    assert_eq!(import(&api, "preview=true", &moved).await.1["needs_confirmation"], true);
    assert_eq!(import(&api, "", &moved).await.0, 409);
    import(&api, "", "extension\n400\n").await;
    let refusal = import(&api, "hide_missing=true", &moved).await.1.to_string();
    assert!(refusal.contains("would hide or move 9"), "{refusal}");
    assert_eq!(import(&api, "confirm=true", &moved).await.1["changed"], 8);
}

#[tokio::test]
async fn the_page_erases_and_hides_only_the_people_whom_it_has_named() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", "extension,name\n203,Cy\n204,Di\n").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;
    let start = browser.text("/admin/import").await;

    let first = send(&api, &browser, &start, &[("file", "extension,name\n203,Di\n")]).await;
    assert!(first.contains("\"replace:2\">Yes, hand the number over: erase Cy"), "{first}");

    import(&api, "same=2", "extension,name\n203,Eva\n").await;
    let fields = [
        ("do", "apply"),
        ("row", "replace:2"),
        ("complete", "on"),
        ("hide_missing", "on"),
        ("confirm", "on"),
    ];
    let other_holder = send(&api, &browser, &first, &fields).await;
    assert!(other_holder.contains("\"replace:2\">Yes, hand the number over: erase Eva"), "{other_holder}");

    import(&api, "", "extension,name\n230,Paul\n").await;
    let listed = send(&api, &browser, &other_holder, &fields).await;
    assert!(listed.contains("Nothing is imported yet") && listed.contains("Paul"), "{listed}");
    assert!(listed.contains("\"replace:2\" selected"), "{listed}");
}

#[tokio::test]
async fn the_page_locks_its_sender_out_only_after_a_confirmation() {
    for (answer, is_closed) in [(("row", "same:2"), false), (("log_out", "on"), true)] {
        let (_manager, api) = Api::with_manager().await;
        let alice = "/v1/people/alice@vedette.test";
        api.add_person("alice", "Alice Berg").await;
        api.operate(Method::PATCH, alice, json!({ "role": "administrator" })).await;
        let mut browser = Browser::new(&api);
        browser.log_in(PASSWORD).await;
        let start = browser.text("/admin/import").await;
        let file = "address,name\nalice@vedette.test,Alice Neu\n";
        let preview = send(&api, &browser, &start, &[("file", file)]).await;

        let asked = send(&api, &browser, &preview, &[("do", "apply")]).await;
        let done = send(&api, &browser, &asked, &[("do", "apply"), answer]).await;

        assert!(asked.contains("Nothing is imported yet") && asked.contains("locks you out"), "{asked}");
        assert!(asked.contains("\"same:2\"") && !asked.contains("\"replace:2\""), "{asked}");
        assert!(done.contains("The import is complete"), "{done}");
        let stored = api.operate(Method::GET, alice, Value::Null).await;
        assert_eq!(stored["sip_login_closed"] == true, is_closed, "{stored}");
    }
}

#[tokio::test]
async fn the_page_offers_a_new_person_for_a_row_that_would_rename_a_user() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", "address,name\n101@vedette.test,Anna Berg\n").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;
    let start = browser.text("/admin/import").await;

    let preview =
        send(&api, &browser, &start, &[("file", "address,name\n101@vedette.test,Zoe Roth\n")]).await;
    let asked = send(&api, &browser, &preview, &[("do", "apply"), ("row", "replace:2")]).await;
    let skipped = send(&api, &browser, &preview, &[("row", "skip:2"), ("row", "different:2")]).await;

    assert!(skipped.contains("value=\"skip:2\" checked"), "{skipped}");
    assert!(preview.contains("value=\"different:2\">No, two people: keep Anna Berg too"), "{preview}");
    assert!(
        asked.contains("Nothing is imported yet") && asked.contains("The import erases Anna Berg"),
        "{asked}"
    );
}

#[tokio::test]
async fn a_leaver_whose_successor_waits_is_not_invited_with_all_people() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.add_person("101", "Anna Berg").await;
    api.add_person("102", "Ben Cole").await;
    import(&api, "", "address,name,email\n101@vedette.test,Zoe Roth,zoe@example.com\n").await;

    let made = api.operate(Method::POST, "/v1/invitations", json!({})).await;

    assert_eq!(made["invitations"].as_array().unwrap().len(), 1, "{made}");
    assert!(made["warning"].as_str().unwrap().starts_with("1 left out because another person"), "{made}");
}

#[tokio::test]
async fn two_imports_at_once_add_a_person_once() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    let files = [230, 231].map(|number| format!("name,email,phone\nPaul,paul@mail.test,{number}\n"));

    let (first, second) = tokio::join!(import(&api, "", &files[0]), import(&api, "", &files[1]));

    assert_eq!([first, second].iter().filter(|(_, answer)| answer["added"] == 1).count(), 1);
}

fn eight_people() -> String {
    let rows = (1..=8).map(|number| format!("20{number},Person {number},p{number}@mail.test\n"));
    format!("extension,name,email\n{}", String::from_iter(rows))
}

pub async fn import(api: &Api, query: &str, file: &str) -> (u16, Value) {
    let request = api.http.post(api.url(&format!("/v1/people/import?{query}"))).bearer_auth(TENANT);
    let answer = request.body(file.to_owned()).send().await.unwrap();
    (answer.status().as_u16(), answer.json().await.unwrap())
}

async fn person(api: &Api, extension: u32) -> Value {
    api.operate(Method::GET, &format!("/v1/people/{extension}@vedette.test"), Value::Null).await
}

/// Sends the form of a page with its hidden fields, and returns the next page.
pub async fn send(api: &Api, browser: &Browser, page: &str, fields: &[(&str, &str)]) -> String {
    let hidden = page.split("type=\"hidden\" name=\"").skip(1).filter_map(|rest| {
        let (name, rest) = rest.split_once("\" value=\"")?;
        Some((name, rest.split('"').next()?))
    });
    let mut body = String::new();
    for (name, value) in fields.iter().copied().chain(hidden) {
        body += &format!("--part\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
    }
    let request = api.http.post(api.url("/admin/import")).header("cookie", &browser.cookie);
    let request = request.header("content-type", "multipart/form-data; boundary=part");
    request.body(body + "--part--\r\n").send().await.unwrap().text().await.unwrap()
}
