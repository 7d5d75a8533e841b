//! The languages of the pages, and the forms of "My status".

use web::ApiConfig;

use crate::client::Client;
use crate::imports::{import, send};
use crate::manager::{PASSWORD, Setup};
use crate::pages::Browser;
use crate::server::{Api, TENANT, TOKEN, config, until};

#[tokio::test]
async fn a_page_and_its_refusals_have_the_chosen_language() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    let mut chooser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let answer = chooser.send_as("/language", "", &[("language", "de"), ("back", "/me")]).await;
    browser.cookie = format!("{}; {}", browser.cookie, chooser.cookie);
    let refused = browser.send("/me", "/me/forwards", &[("time_zone", "<b>{ $value }")]).await;

    assert_eq!(answer.headers()["location"], "/me");
    let page = refused.text().await.unwrap();
    for part in ["<html lang=\"de\"", "Nicht stören", "&#60;b&#62;{ $value }&#34; ist keine Zeitzone"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    browser.log_in_with(TOKEN).await;
    assert!(browser.text("/operator/why?lang=de").await.contains("<html lang=\"en\""));
}

#[tokio::test]
async fn the_refusal_of_a_manager_reaches_a_page_in_german_and_a_program_with_its_codes() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    let mut chooser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    chooser.send_as("/language", "", &[("language", "de"), ("back", "/me")]).await;
    browser.cookie = format!("{}; {}", browser.cookie, chooser.cookie);

    let page = browser.send("/me", "/me/status", &[("status", "away"), ("note", &"a".repeat(3_000))]).await;
    let answer = Client::new().get(api.url("/v1/presence/bob@other.test")).bearer_auth(TOKEN).send().await;

    let page = page.text().await.unwrap();
    assert!(page.contains("3000 Bytes") && !page.contains("technische Meldung"), "{page}");
    let body: serde_json::Value = answer.unwrap().json().await.unwrap();
    let clause = &body["clauses"]["error"][0];
    assert_eq!(clause["arguments"]["domain"], "\"other.test\"", "{body}");
    assert_eq!(body["clauses"]["hint"][0]["code"], "send_again", "{body}");
    assert!(browser.text("/pages/en.ftl").await.contains("\nrefusal-limit = the limit is { $limit }\n"));
}

#[tokio::test]
async fn each_page_and_the_question_of_an_import_are_in_the_language_of_the_administrator() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", "extension,name\n203,Cy\n204,Di\n").await;
    let mut browser = Browser::new(&api);
    until("the log-in", async || browser.log_in_with(TENANT).await.status() == 303).await;
    browser.cookie += "; vedette_language=de";

    for (page, heading) in [
        ("", "Personen"),
        ("/person", "Person hinzufügen"),
        ("/person?of=203&erase=ask", "Cy löschen?"),
        ("/person?of=203&merge=204", "Sind diese beiden Einträge eine Person?"),
        ("/pairs", "Doppelt eingetragen?"),
        ("/import", "Personen importieren"),
        ("/invitations", "Einladungen"),
        ("/chart", "Tag und Woche"),
        ("/pbx", "Telefonanlage"),
        ("/lists", "Listen"),
        ("/rules", "Sichtbarkeit"),
        ("/connectors", "Konnektoren"),
        ("/login", "Anmeldung"),
        ("/scim", "Verzeichnisabgleich"),
        ("/tokens?domain=vedette.test", "Tokens von vedette.test"),
        ("/tenant", "Firma"),
        ("/audit", "Protokoll"),
    ] {
        let path = format!("/admin{page}");
        until(&path, async || !browser.get(&path).await.status().is_server_error()).await;
        let html = browser.text(&path).await;

        for part in ["<html lang=\"de\"", &format!("<h1>{heading}</h1>"), "name=\"language\" value=\"en\""] {
            assert!(html.contains(part), "{page} lacks {part}: {html}");
        }
    }

    let start = browser.text("/admin/import").await;
    let preview = send(&api, &browser, &start, &[("file", "extension,name\n203,Di\n")]).await;
    let refused = send(&api, &browser, &start, &[]).await;

    for part in [
        "<strong>Gespeichert</strong><dl><dt>Name</dt>",
        "noch nicht abgegeben hat. Es sind zwei Personen.",
        "\"replace:2\">Ja, Durchwahl übergeben: Cy löschen",
    ] {
        assert!(preview.contains(part), "{part}: {preview}");
    }
    assert!(!preview.contains("name=\"language\""), "a choice of the language would lose the preview");
    assert!(refused.contains(">Es ist keine Datei ausgewählt, oder die Datei ist leer: wählen"), "{refused}");
}

#[tokio::test]
async fn the_everyday_refusals_and_warnings_of_an_administrator_are_german() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    import(&api, "", "extension,name\n203,Cy\n204,Di\n").await;
    let mut browser = Browser::new(&api);
    until("the log-in", async || browser.log_in_with(TENANT).await.status() == 303).await;
    browser.cookie += "; vedette_language=de";
    let reversed =
        [("who", "everybody"), ("effect", "block"), ("from", "2091-01-01"), ("until", "2090-01-01")];
    let ended = [("who", "everybody"), ("effect", "block"), ("until", "2020-01-01")];
    let cases: [(_, &[_], _); 8] = [
        (
            "/person",
            &[("address", "203")],
            "Eine Person hat die Adresse 203@vedette.test bereits: bearbeiten",
        ),
        ("/person", &[("address", "Karl Berg")], "Das ist keine einzelne Durchwahl oder Adresse"),
        (
            "/person",
            &[("address", "205"), ("email", "karl at firma")],
            "keine einzelne E-Mail-Adresse: schreiben",
        ),
        ("/pairs", &[("do", "save")], "Es ist kein Paar ausgewählt: wählen"),
        (
            "/tokens?for=screen",
            &[("role", "screen"), ("name", "Flur"), ("ends", "2020-01-01")],
            "Das Ende liegt in der Vergangenheit: wählen",
        ),
        ("/rules", &reversed, "Die Regel endet vor ihrem Beginn: tauschen"),
        ("/rules", &ended, "Die Regel ist bereits abgelaufen"),
        (
            "/lists",
            &[("address", "team"), ("entries", "999")],
            "Das Konto sip:999@vedette.test gibt es nicht",
        ),
    ];

    for (page, fields, words) in cases {
        let answer = browser.send("/admin/person", &format!("/admin{page}"), fields).await;

        let html = answer.text().await.unwrap();
        assert!(html.contains(words), "{page} lacks {words}: {html}");
    }

    let merge = browser.text("/admin/person?of=203&merge=204").await;
    let start = browser.text("/admin/import").await;
    let preview = send(&api, &browser, &start, &[("file", "extension,name,room\n205,Ed,12\n")]).await;

    assert!(
        merge.contains("<li>204@vedette.test wird frei") && !merge.contains("Das Telefon von"),
        "{merge}"
    );
    assert!(preview.contains("<li>Diese Spalten werden nicht gelesen: room.</li>"), "{preview}");
    assert!(preview.contains("<li>Neue Personen ohne SIP-Passwort: 1;"), "{preview}");
}

#[tokio::test]
async fn the_file_of_a_provider_adds_a_language_and_no_markup() {
    let (manager, _api) = Api::with_manager().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("fr.ftl");
    std::fs::write(&file, "language-name = <x>Français\nscript-since = \"><x>").unwrap();
    let api = Api::start_with(ApiConfig { languages: vec![file], ..config(&[&manager.address]) }).await;

    let answer = Client::new().get(api.url("/login")).header("accept-language", "fr-CH, de").send().await;

    let page = answer.unwrap().text().await.unwrap();
    assert!(page.contains("<html lang=\"fr\"") && page.contains("&#60;x&#62;Français"), "{page}");
    assert!(!page.contains("<x>"), "{page}");
}

#[tokio::test]
async fn my_status_begins_with_what_happens_to_a_call() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let closed = [("office-hours", "2090-12-24"), ("office-to", "600"), ("time_zone", "UTC")];
    browser.send("/me", "/me/forwards", &closed).await;

    for (path, field, sentence) in [
        ("/me/status", ("status", "away"), "outside the office hours, calls go straight to 600."),
        ("/me/forwards", ("default-always", "+43 1 23456"), "calls go straight to +43123456."),
        ("/me/forwards", ("ring_through", "100"), "calls go straight to +43123456, except"),
        ("/me/status", ("status", "donotdisturb"), "calls are refused."),
        ("/me/forwards", ("donotdisturb-always", "*97#"), "calls go straight to *97#."),
    ] {
        assert_eq!(browser.send("/me", path, &[field]).await.status(), 303);

        let page = browser.text("/me").await;
        assert!(page.contains(sentence), "{sentence}: {page}");
    }
}

#[tokio::test]
async fn an_untouched_form_with_or_without_a_grid_keeps_newer_hours() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let newer = [("office-hours", "Tue 9-15"), ("office-to", "600"), ("time_zone", "UTC")];
    browser.send("/me", "/me/forwards", &newer).await;

    for (field, stored) in [
        (("office-hours", "Mon 08:00-17:00"), "Tue 09:00-15:00"),
        (("office-hours.Mon", "08:00-17:00"), "Tue 09:00-15:00"),
        (("office-hours.Fri", "8-12"), "Fri 08:00-12:00"),
    ] {
        let answer =
            browser.send("/me", "/me/forwards", &[field, ("was-office-hours", "Mon 08:00-17:00")]).await;

        assert_eq!(answer.status(), 303);
        let rules = manager.document("alice", "call-rules").await;
        assert!(rules.contains(&format!("[\"{stored}\"]")), "{rules}");
    }
}

#[tokio::test]
async fn a_mistyped_address_gives_a_browser_a_page_and_a_program_json() {
    let (_manager, api) = Api::with_manager().await;

    for (path, accepted, part) in [
        ("/recepton?lang=de", "text/html,*/*", "<h1>Nicht gefunden"),
        ("/recepton", "*/*", "unknown_route"),
        ("/v1/peple", "text/html,*/*", "unknown_route"),
    ] {
        let answer = Client::new().get(api.url(path)).header("accept", accepted).send().await.unwrap();

        assert_eq!(answer.status(), 404);
        assert!(answer.text().await.unwrap().contains(part), "{path} {accepted}");
    }
}
