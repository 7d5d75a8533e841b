//! Boards and "My status". The tests with a browser are in
//! `crates/vedette/tests/pages/reception.rs`.

use http_client::Method;
use serde_json::json;

use crate::link::Fault;
use crate::manager::{PASSWORD, Setup};
use crate::pages::{Browser, next};
use crate::server::{Api, TENANT, nowhere, until};

#[tokio::test]
async fn every_open_wallboard_gets_a_change() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;
    let page = browser.text("/wall?of=alice+bob").await;
    assert!(
        page.contains("data-who=\"alice@vedette.test\"")
            && page.contains("data-events=\"/wall/events?of=alice")
    );
    let mut boards = Vec::new();
    for _ in 0..20 {
        let mut board = browser.get("/wall/events?of=alice&of=bob").await;
        let event = next(&mut board, "event: all").await;
        assert!(event.contains("alice@vedette.test") && event.contains("bob@vedette.test"), "{event}");
        boards.push(board);
    }

    manager.show("alice", "on-the-phone", "").await;

    for board in &mut boards {
        let event = next(board, "event: some").await;
        assert!(event.contains("\"label\":\"On the phone\"") && !event.contains("bob"), "{event}");
        assert!(!event.contains("\"since\":0"), "the board has seen the call begin: {event}");
    }
}

#[tokio::test]
async fn a_page_that_polls_gets_all_people_and_the_end_of_the_stream() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "away", "Lunch").await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let answer = browser.text("/wall/events?of=alice&once=yes").await;

    assert!(
        answer.contains("event: all\ndata: [{\"who\":\"alice@vedette.test\"") && answer.contains("Lunch"),
        "{answer}"
    );
}

#[tokio::test]
async fn tiles_show_ends_and_forwards_unless_a_setting_hides_them() {
    let turned_off =
        Setup { adjust: |config| config.agent.show_ends_and_forwards = Some(false), ..Setup::default() };
    for (setup, is_shown) in [(turned_off, false), (Setup::default(), true)] {
        let (manager, api) = Api::with_setup(setup).await;
        let away = json!({ "status": "away", "expires": 3600 });
        api.operate(Method::PUT, "/v1/presence/bob@vedette.test/sources/portal", away).await;
        let rules = json!({ "forward": { "default": { "always": [{ "to": "600" }] } } });
        manager.store("bob", "call-rules", rules.to_string()).await;
        let mut browser = Browser::new(&api);
        browser.log_in(PASSWORD).await;

        let page = browser.text("/reception?of=bob").await;

        assert!(page.contains("data-status=\"away\""), "{page}");
        assert_eq!(page.contains("class=\"forwarded\">"), is_shown, "{page}");
        assert_ne!(page.contains("data-until=\"0\""), is_shown, "{page}");
    }
}

#[tokio::test]
async fn behind_an_upstream_the_pages_promise_no_forward_that_needs_a_registered_phone() {
    const MARK: &str = "class=\"forwarded\">";
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    manager.show("bob", "away", "").await;
    for (user, cause) in [("bob", "always"), ("alice", "no_answer")] {
        let rules = json!({ "forward": { "default": { cause: [{ "to": "600" }] } } });
        api.operate(Method::PUT, &format!("/v1/call-rules/{user}@vedette.test"), rules).await;
    }
    let pbx = json!({ "server": nowhere().await, "upstream": true });

    api.operate(Method::PUT, "/v1/pbxs/vedette.test", pbx).await;
    until("the mark is gone", async || !browser.text("/reception?of=bob").await.contains(MARK)).await;
    api.add_person("bob", "Bob").await;
    let own = json!({ "name": "own", "role": "user", "scope": "bob@vedette.test" });
    let made = api.operate(Method::POST, "/v1/tokens", own).await;
    let trial = api.http.get(api.url("/v1/call-decision?called=bob@vedette.test"));
    assert_eq!(trial.bearer_auth(made["token"].as_str().unwrap()).send().await.unwrap().status(), 200);
    assert!(browser.text("/me").await.contains("the phone system alone decides"));
    api.operate(Method::GET, "/v1/call-decision?called=bob@vedette.test", json!(null)).await;

    until("the PBX has asked", async || browser.text("/reception?of=bob").await.contains(MARK)).await;
    assert!(browser.text("/me").await.contains("may ignore the forwards"));
}

#[tokio::test]
async fn a_refused_value_is_shown_at_its_field_with_the_rest_of_the_form() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let form = [("office-hours", "9-5"), ("office-to", "600"), ("time_zone", "Europe/Vienna")];
    let answer = browser.send("/me", "/me/forwards", &form).await;

    assert_eq!(answer.status(), 400);
    let page = answer.text().await.unwrap();
    let field = |name: &str| {
        page.split(&format!("<input name=\"{name}\"")).nth(1).unwrap().split('>').next().unwrap()
    };
    assert!(
        field("office-hours").contains("value=\"9-5\"") && field("office-hours").contains("aria-invalid"),
        "{page}"
    );
    assert!(
        field("office-to").contains("value=\"600\"") && !field("office-to").contains("aria-invalid"),
        "{page}"
    );
    assert_eq!(manager.document("alice", "call-rules").await, "");
}

#[tokio::test]
async fn the_pages_of_a_user_say_that_the_pbx_is_not_reached() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let pbx = json!({ "ami": { "server": nowhere().await, "user": "vedette", "password": "secret" } });

    api.operate(Method::PUT, "/v1/pbxs/vedette.test", pbx).await;
    until("the link has failed", async || {
        api.operate(Method::GET, "/v1/pbxs/vedette.test", json!(null)).await.to_string().contains("failing")
    })
    .await;

    for path in ["/me", "/reception"] {
        let page = browser.text(path).await;
        assert!(page.split_once("<main").unwrap().1.contains("no connection to the phone system"), "{path}");
    }
    let mut wall = browser.get("/wall/events?of=alice&pbx=yes").await;
    assert!(next(&mut wall, "event: beat").await.contains("pbx-down"));
}

#[tokio::test]
async fn an_open_board_shows_the_people_of_a_lost_pbx_as_unknown_until_the_outage_ends() {
    const PBX: &str = "/v1/pbxs/vedette.test";
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "away", "").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;
    let mut wall = browser.get("/wall/events?of=alice&pbx=yes").await;
    next(&mut wall, "event: all").await;
    let pbx = json!({ "ami": { "server": nowhere().await, "user": "vedette", "password": "secret" } });
    api.operate(Method::PUT, PBX, pbx).await;

    manager.show("alice", "unreachable", "").await;

    assert!(next(&mut wall, "\"status\":\"unknown\"").await.contains("\"label\":\"Unknown\""));
    let polled = browser.text("/wall/events?of=alice&pbx=yes&once=yes").await;
    assert!(polled.contains("\"status\":\"unknown\"") && polled.contains("data: pbx-down"), "{polled}");

    api.operate(Method::DELETE, PBX, json!(null)).await;

    assert!(next(&mut wall, "\"status\":\"unreachable\"").await.contains("\"label\":\"Unavailable\""));
    assert!(next(&mut wall, "event: beat").await.contains("current"));
}

#[tokio::test]
async fn a_note_alone_keeps_do_not_disturb_and_a_status_says_that_it_ends_it() {
    const DETAILS: &str = "/reception/person?of=bob";
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;

    for (former, note) in [("", "In a meeting"), ("", ""), ("Lunch", "Back at two")] {
        manager.show("bob", "donotdisturb", former).await;
        let form = [("who", "bob"), ("do", "note"), ("note", note)];

        assert_eq!(browser.send(DETAILS, "/reception/status", &form).await.status(), 303);

        let shown = format!("<span class=\"note\">{note}</span>");
        until("the page has the note", async || browser.text(DETAILS).await.contains(&shown)).await;
        assert!(browser.text(DETAILS).await.contains("<strong class=\"label\">Do not disturb<"), "{note}");
    }
    let answer = browser.send(DETAILS, "/reception/status", &[("who", "bob"), ("click", "away")]).await;
    let page = browser.text(answer.headers()["location"].to_str().unwrap()).await;
    assert!(page.contains("This status ends do not disturb"), "{page}");
}

#[tokio::test]
async fn all_wrong_fields_of_a_form_are_marked() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let form = [("office-hours.Mon", "soon"), ("default-busy", "Zoe"), ("time_zone", "Mars/Olympus")];
    let page = browser.send("/me", "/me/forwards", &form).await.text().await.unwrap();

    for (name, _) in form {
        assert!(page.contains(&format!("id=\"wrong-{name}\"")), "{name}: {page}");
    }
}

#[tokio::test]
async fn my_status_takes_callers_by_name_and_warns_of_doubtful_targets_and_of_quiet_hours() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("201", "Anna Berg").await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let form = [
        ("do_not_disturb.ring_through", "Anna Berg, _3XX"),
        ("do_not_disturb.hours.Mon", "22-23"),
        ("time_zone", "UTC"),
        ("default-always", "201"),
        ("default-busy", "2011"),
        ("default-no_answer", "101@globex.test"),
    ];

    browser.send("/me", "/me/forwards", &form).await;

    let rules = manager.document("alice", "call-rules").await;
    assert!(rules.contains(r#""ring_through":["201","_3XX"]"#), "{rules}");
    let page = browser.text("/me?done=forwards").await;
    for words in ["2011 is not in the list", "101@globex.test is in another", "only in the quiet hours"] {
        assert!(page.contains(words), "{words}: {page}");
    }
    assert_eq!(page.matches("class=\"caution\"").count(), 2, "{page}");
}

#[tokio::test]
async fn a_calendar_is_connected_shown_with_its_health_and_disconnected() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let name = document_kinds::DocumentKind::Calendar.name();
    let stored = async || manager.document("alice", name).await;

    let refused = browser.send("/me", "/me/calendar", &[("url", "file:///calendar.ics")]).await;
    assert_eq!((refused.status().as_u16(), &*stored().await), (400, ""));
    browser
        .send("/me", "/me/calendar", &[("url", "webcal://lab.test/a.ics"), ("do_not_disturb", "yes")])
        .await;
    assert!(
        stored().await.contains(r#""url":"https://lab.test/a.ics","do_not_disturb":true"#),
        "{}",
        stored().await
    );
    // The managers of these tests have no HTTP client.
    let failure = "The calendar cannot be read: this system trusts no CA";
    until("the page has the failure", async || browser.text("/me").await.contains(failure)).await;
    manager.link.fail("Presence/GetDocument", Fault::Replace("trusts no CA", "sends <404>!"));
    assert!(browser.text("/me").await.contains("this system sends &#60;404&#62;!"));
    browser.send("/me", "/me/calendar", &[("do", "remove")]).await;

    assert_eq!(stored().await, "");
}

#[tokio::test]
async fn a_wallboard_refuses_what_is_neither_a_person_nor_a_list() {
    let (manager, api) = Api::with_manager().await;
    manager.store("floor.one", "list", "bob@vedette.test".to_owned()).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;

    for typed in ["*", "*@lab.test", "lab.test", "101-110", "_1XX"] {
        assert_eq!(browser.get(&format!("/wall?of=alice+{typed}")).await.status(), 400, "{typed}");
    }

    let page = browser.text("/wall?of=%2B43+1+234,floor.one+201..202").await;
    assert!(
        page.contains("data-who=\"+431234@vedette.test\"") && page.matches("data-who=").count() == 4,
        "{page}"
    );
}

#[tokio::test]
async fn the_stream_of_a_search_has_the_parked_calls_in_the_language_of_its_page() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;
    browser.text("/reception/events?once=yes").await;
    manager.store("parking", "list", "701@vedette.test".into()).await;
    let mut events = browser.get("/reception/events?search=nobody&lang=de").await;
    next(&mut events, "event: all").await;

    manager.show("701", "on-the-phone", "").await;

    let event = next(&mut events, "\"label\":\"Geparkt\"").await;
    assert!(event.contains("\"is_parked\":true"), "{event}");
    let wall = browser.text("/wall?of=parking&lang=de").await;
    assert!(wall.contains("Parkplätze") && wall.contains("data-status=\"parked\""), "{wall}");
}

#[tokio::test]
async fn the_pages_have_the_name_the_logo_and_the_colour_of_the_provider() {
    let manager = crate::manager::TestManager::start().await;
    let logo = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&logo, b"\x89PNG").unwrap();
    let brand = web::BrandConfig {
        name: Some("<Acme>".into()),
        logo: Some(logo.path().into()),
        colour: Some("#0a7d6b".into()),
    };
    let api = Api::start_with(web::ApiConfig { brand, ..crate::server::config(&[&manager.address]) }).await;
    let mut browser = Browser::new(&api);

    let page = browser.text("/login").await;

    let link = |extension: &str| page.split('"').find(|part| part.ends_with(extension)).unwrap();
    assert!(page.contains("&#60;Acme&#62;</title>") && !page.contains("Vedette"), "{page}");
    assert_eq!(browser.get(link(".logo")).await.headers()["content-type"], "image/png");
    assert!(browser.text("/pages/en.ftl").await.contains("language-name = English"));
    assert!(browser.text(link(".brand")).await.contains("--brand: #0a7d6b"));
}
