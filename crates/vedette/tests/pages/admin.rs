//! The pages of administrators and operators in headless Chromium, with the real binary and its demo company.

use serde_json::json;
use test_kit::Server;

use crate::TOKEN;
use crate::VEDETTE;
use crate::browser::{self, Browser};

#[test]
fn an_administrator_imports_invites_and_erases_a_person() {
    let Some((mut browser, server)) = start() else { return };
    browser.open("/login");
    browser.fill("textbox", "Account", "admin");
    browser.fill("textbox", "Password", "adminpw");
    browser.follow("button", "Log in");

    preview(&mut browser, "address,name,email\n901,Ada <b>Byron,\n902,Max,no mail\n903,Roe,Jo,jo@a.test\n");
    browser.shows(&["1 entry is refused", "Ada <b>Byron", "no mail"]);
    preview(&mut browser, "address,name,department\n901,Ada <b>Byron,Engines\n");
    browser.look_at("admin-import");
    browser.follow("button", "Import");
    browser.shows(&["1 added"]);

    browser.open("/admin?search=byron");
    server.ctl(&["publish", "901@vedette.test", "away", "--note", "At the loom"]);
    browser.shows(&["Ada <b>Byron", "Engines", "Not set up"]);
    browser.look_at("admin-people");
    browser.open("/admin?search=byron&status=away");
    browser.waits_for("At the loom");
    browser.open("/admin/chart?department=engines");
    browser.shows(&["Engines: day and week", "Away"]);
    browser.look_at("admin-chart");

    browser.open("/admin/person?of=901");
    browser.fill("textbox", "Name", "Ada Lovelace");
    browser.fill("textbox", "Mail address", "no mail");
    browser.follow("button", "Save");
    assert_eq!(browser.evaluate("document.querySelector('[name=name]').value"), "Ada Lovelace");
    assert_eq!(browser.evaluate("document.querySelector('[aria-invalid]').value"), "no mail");
    was_refused_with(&mut browser, 400);
    browser.follow("button", "Make an invitation link");
    browser.shows(&[&format!("http://{}/invitation?code=", server.http)]);
    browser.look_at("admin-person");

    browser.follow("link", "Erase the person");
    browser.follow("button", "Erase the person");
    browser.open("/admin/audit?search=901");
    browser.shows(&["admin@vedette.test", "erase"]);

    browser.open("/operator/overview");
    was_refused_with(&mut browser, 403);
    assert_eq!(browser.flaws(), [""; 0]);
}

#[test]
fn an_operator_sees_the_overview_and_adds_a_tenant_with_a_token() {
    let Some((mut browser, _server)) = start() else { return };
    browser.open("/login?next=/operator/overview");
    browser.log_in_with_token(TOKEN);

    browser.waits_for("connected to");
    browser.shows(&["Phones are served", "leads group", "GiB"]);

    browser.open("/admin/tenant");
    browser.fill("textbox", "Name", "acme");
    browser.fill("textbox", "Domains", "acme.test");
    browser.follow("button", "Add the customer");
    browser.fill("textbox", "Forbidden targets", "00*");
    browser.follow("button", "Save the limits");
    browser.shows(&["People and usage", "Saved."]);

    browser.open("/admin/tokens");
    browser.follow("link", "Screen");
    browser.fill("textbox", "Name", "lobby");
    browser.choose("For the people of", "acme");
    browser.follow("button", "Make the token");
    browser.shows(&["vdt_"]);
    browser.open("/admin/tokens");
    assert!(!browser.text().contains("vdt_"));
    browser.evaluate("window.confirm = (question) => { window.question = question; return false; }; 0");
    browser.click("button", "Revoke lobby");
    assert_eq!(browser.evaluate("question.startsWith('Revoke lobby?')"), true);
    browser.evaluate("window.confirm = () => true; 0");
    browser.follow("button", "Revoke lobby");
    browser.shows(&["The token is revoked", "There is no token"]);

    browser.open("/admin/connectors?kind=http");
    browser.fill("textbox", "Name", "doors");
    browser.fill("textbox", "Body as JSON", "{bad");
    browser.follow("button", "Save the connector");
    browser.shows(&["is not JSON"]);
    assert_eq!(
        browser.evaluate("[...document.querySelectorAll('textarea')].map((it) => it.value).join('')"),
        "{bad"
    );
    was_refused_with(&mut browser, 400);
}

/// Returns `None` if there is no browser.
fn start() -> Option<(Browser, Server)> {
    let program = browser::program()?;
    let config = tempfile::Builder::new().suffix(".toml").tempfile().expect("a file");
    std::fs::write(&config, format!("[http]\ntoken = \"{TOKEN}\"\n")).expect("room for a file");
    let server = VEDETTE.up(&["--managers", "1", "--config", config.path().to_str().expect("a plain path")]);
    Some((Browser::start(program, &format!("http://{}", server.http)), server))
}

fn preview(browser: &mut Browser, csv: &str) {
    browser.open("/admin/import");
    browser.evaluate(&format!(
        "{{ const chosen = new DataTransfer();
            chosen.items.add(new File([{}], 'people.csv'));
            document.querySelector('[name=file]').files = chosen.files; }}",
        json!(csv)
    ));
    browser.follow("button", "Show the preview");
}

/// Asserts that the console has one error since the last call: a page with this status.
#[track_caller]
fn was_refused_with(browser: &mut Browser, status: u16) {
    let errors = browser.errors();
    assert!(errors.len() == 1 && errors[0].contains(&status.to_string()), "{errors:#?}");
}
