//! The pages of an administrator: their words, and the actions that they offer.

use http_client::Method;
use presence::format::resource_lists;
use serde_json::json;

use crate::connectors::allow_loopback;
use crate::manager::Setup;
use crate::pages::Browser;
use crate::server::{Api, TENANT, TOKEN, nowhere, until};

/// Beginnings of the words that only the code and the API use.
const DATA_MODEL: &str = "alias catalogue credential digest donotdisturb handling presentit publish roster scope sphere supplier tenant vouch watcher";
const PAGES: [&str; 19] = [
    "",
    "/person",
    "/person?of=101",
    "/person?of=101&erase=ask",
    "/import",
    "/invitations",
    "/chart",
    "/pbx",
    "/rules",
    "/lists",
    "/connectors?kind=webhook",
    "/connectors?kind=graph",
    "/connectors?kind=http",
    "/scim",
    "/login",
    "/tokens?for=screen",
    "/tokens?for=user",
    "/tenant",
    "/audit",
];

#[tokio::test]
async fn the_forms_have_no_word_of_the_data_model_and_no_action_that_would_be_refused() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.add_person("101", "Anna").await;
    api.operate(Method::POST, "/v1/people", json!({ "address": "102@vedette.test", "blocked": true })).await;
    api.operate(Method::POST, "/v1/people/101@vedette.test/invitation", json!({})).await;
    let mut browser = Browser::new(&api);
    until("the log-in", async || browser.log_in_with(TENANT).await.status() == 303).await;

    let mut found = Vec::new();
    for page in PAGES {
        let text = text_of_forms(&mut browser, page).await.to_lowercase();
        found.extend(DATA_MODEL.split(' ').filter(|word| text.contains(word)).map(|word| (page, word)));
    }
    let active = text_of_forms(&mut browser, "/person?of=101").await;
    let blocked = text_of_forms(&mut browser, "/person?of=102").await;
    let new = html_of(&mut browser, "/person").await;

    assert!(!new.contains("name=\"revision\""), "the form of a new person has the revision of 101");
    assert!(html_of(&mut browser, "").await.contains(">Invited<"));
    assert!(found.is_empty(), "{found:?}");
    assert!(active.contains("Make an invitation link") && !active.contains("Reset the log-in"), "{active}");
    assert!(!blocked.contains("Make an invitation link"), "{blocked}");

    api.operate(Method::PATCH, "/v1/people/101@vedette.test", json!({ "role": "administrator" })).await;

    assert!(html_of(&mut browser, "/person?of=101").await.contains("ends the open invitations"));
}

#[tokio::test]
async fn an_operator_keeps_the_list_of_extensions_by_links() {
    for token in [TOKEN, TENANT] {
        let (_manager, api) = Api::with_manager().await;
        let mut browser = Browser::new(&api);
        browser.log_in_with(token).await;

        let lists = link(&mut browser, "/reception", "Open or add a list").await;
        browser.send(&lists, &lists, &[("address", "extensions"), ("entries", "bob\nalice")]).await;
        let statuses = link(&mut browser, &lists, "Statuses").await;
        let editor = link(&mut browser, &statuses, "Change the list").await;
        let saved = browser.send(&editor, &editor, &[("entries", "bob\n101..102")]).await;
        let refused = browser.send(&editor, &editor, &[("entries", "partner.test")]).await;

        assert_eq!([saved, refused].map(|answer| answer.status().is_client_error()), [false, true]);
        let page = browser.text(&statuses).await;
        let shown = page.split("data-who=\"").skip(1).filter_map(|rest| rest.split('@').next());
        assert_eq!(Vec::from_iter(shown), ["bob", "101", "102"]);
    }
}

#[tokio::test]
async fn a_person_is_added_in_the_domain_of_the_page_and_listed_by_name() {
    let (manager, api) = Api::with_setup(Setup::without_billing()).await;
    let tenant = json!({ "domains": ["a.test", "b.test"] });
    api.operate(Method::PATCH, "/v1/tenants/acme", tenant).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let person = "/admin/person?domain=b.test";
    let lists = "/admin/lists?domain=b.test";

    browser.send(person, person, &[("address", "201"), ("name", "Anna Berg"), ("role", "user")]).await;
    let refused = browser.send(lists, lists, &[("address", "team"), ("entries", "Anna Burg")]).await;
    browser.send(lists, lists, &[("address", "team"), ("entries", "Anna Berg")]).await;

    assert!(refused.text().await.unwrap().contains("not the name of exactly one person"));
    let list = manager.document("sip:team@b.test", "list").await;
    assert!(list.contains("201@b.test"), "{list}");

    let rules = "/admin/rules?domain=b.test";
    browser.send(rules, rules, &[("watchers", "202, Anna Berg"), ("effect", "block")]).await;

    let page = browser.text(rules).await;
    assert!(page.contains("201@b.test") && page.contains("rule=rule-"), "{page}");
    assert!(browser.text("/operator/customers?name=acme").await.contains("#mail-domains"));
}

#[tokio::test]
async fn the_forms_of_the_table_of_extensions_change_a_list_and_keep_its_order_and_names() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    for change in [
        [("do", "add"), ("address", "Bob B. <bob@vedette.test>")],
        [("do", "add"), ("address", "carol alice bob")],
        [("do", "remove"), ("who", "carol@vedette.test")],
    ] {
        let fields = [change[0], change[1], ("list", "team")];
        let answer = browser.send("/reception", "/operator/extensions", &fields).await;
        assert_eq!(answer.status(), 303, "{change:?}");
    }
    let forged = [("do", "add"), ("address", "carol"), ("list", "team")];
    assert_eq!(browser.send_as("/operator/extensions", "forged", &forged).await.status(), 403);

    let stored = resource_lists::parse(manager.document("team", "list").await.as_bytes()).unwrap();
    let entries = Vec::from_iter(stored.iter().map(|entry| (&*entry.uri, &*entry.name)));
    assert_eq!(entries, [("sip:bob@vedette.test", "Bob B."), ("sip:alice@vedette.test", "")]);
}

#[tokio::test]
async fn the_editor_of_lists_keeps_the_names_of_entries() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    let editor = "/admin/lists?list=team";
    assert!(browser.text(editor).await.contains("name=\"address\" value=\"team\""));
    browser.send(editor, editor, &[("address", "team"), ("entries", "Bob B. <bob@vedette.test>")]).await;
    assert!(browser.text(editor).await.contains("&#34;Bob B.&#34; &#60;bob@vedette.test&#62;"));
    browser.send(editor, editor, &[("entries", "\"Bob B.\" <bob@vedette.test>\nalice")]).await;

    let stored = resource_lists::parse(manager.document("team", "list").await.as_bytes()).unwrap();
    let entries = Vec::from_iter(stored.iter().map(|entry| (&*entry.uri, &*entry.name)));
    assert_eq!(entries, [("sip:bob@vedette.test", "Bob B."), ("sip:alice@vedette.test", "")]);
}

#[tokio::test]
async fn parking_slots_get_no_warning_about_their_missing_accounts() {
    let (_manager, api) = Api::with_manager().await;
    let slots = json!({ "entries": ["71..73"] });

    for (list, warns) in [("keys", true), ("parking", false)] {
        let path = format!("/v1/lists/{list}@vedette.test?warning=true");
        until(list, async || {
            let (status, stored) = api.ask(Method::PUT, &path, TENANT, &slots).await;
            status == 200 && stored.to_string().contains("no account") == warns
        })
        .await;
    }
}

#[tokio::test]
async fn an_outdated_form_neither_replaces_nor_removes_a_list_a_pbx_or_a_connector() {
    let (_manager, api) = Api::with_setup(Setup { adjust_office: allow_loopback, ..Setup::default() }).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let server = nowhere().await;
    let url = format!("http://{server}/");
    let lists = ["alice", "bob"].map(|user| json!({ "entries": [user] }));
    let pbxs = ["asterisk", "other"].map(|kind| json!({ "server": server, "kind": kind }));
    let connectors = ["a", "b"].map(|path| json!({ "kind": "http", "url": format!("{url}{path}") }));

    for (page, route, [first, second], typed) in [
        ("/lists?list=team", "/v1/lists/team@vedette.test", lists, ("entries", "carol")),
        ("/pbx?domain=vedette.test", "/v1/pbxs/vedette.test", pbxs, ("set.server", server.as_str())),
        ("/connectors?name=doors", "/v1/connectors/doors", connectors, ("set.url", url.as_str())),
    ] {
        let path = format!("/admin{page}");
        api.operate(Method::PUT, route, first).await;
        let outdated = next_revision(&mut browser, page, "").await;
        api.operate(Method::PUT, route, second).await;
        let present = next_revision(&mut browser, page, &outdated).await;

        for action in ["save", "remove"] {
            let fields = [typed, ("revision", outdated.as_str()), ("do", action)];
            let refused = browser.send(&path, &path, &fields).await;

            assert_eq!(refused.status(), 412, "{page} {action}");
            let html = refused.text().await.unwrap();
            assert!(html.contains("since the page was opened") && html.contains(typed.1), "{html}");
        }
        let saved = browser.send(&path, &path, &[typed, ("revision", present.as_str())]).await;
        assert!(saved.status().as_u16() < 400, "{page}: {:?}", saved.text().await);
    }
}

#[tokio::test]
async fn an_outdated_form_keeps_the_newer_limits_of_forwards() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let page = "/tenant?name=vedette.test";
    let path = format!("/admin{page}");
    let revision = next_revision(&mut browser, page, "").await;

    for (target, status) in [("0137*", 303), ("0180*", 412)] {
        let answer =
            browser.send(&path, &path, &[("forbidden", target), ("revision", revision.as_str())]).await;

        assert_eq!(answer.status(), status, "{target}");
    }
}

#[tokio::test]
async fn a_connector_on_the_page_of_a_customer_needs_no_domains() {
    let (_manager, api) = Api::with_setup(Setup { adjust_office: allow_loopback, ..Setup::default() }).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let path = "/admin/connectors?kind=http&domain=vedette.test";
    let url = format!("http://{}/", nowhere().await);

    let answer = browser.send(path, path, &[("name", "doors"), ("set.url", url.as_str())]).await;

    assert_eq!(answer.status(), 303);
}

#[tokio::test]
async fn a_rule_for_all_colleagues_covers_each_domain_and_is_explained_for_the_chosen_customer() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.operate(Method::PATCH, "/v1/tenants/acme", json!({ "domains": ["a.test", "b.test"] })).await;
    for address in ["10@b.test", "20@a.test"] {
        api.operate(
            Method::POST,
            "/v1/people",
            json!({ "address": address, "sip_password": "a long secret" }),
        )
        .await;
    }
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let rules = "/admin/rules?domain=b.test";

    browser.send(rules, rules, &[("who", "colleagues"), ("effect", "polite-block")]).await;

    assert!(browser.text(rules).await.contains(">All colleagues</a>"));
    let why = "/operator/why?domain=b.test&watcher=20@a.test&presentity=10";
    until("the rule decides", async || browser.text(why).await.contains("sees 10@b.test as unavailable"))
        .await;
    for path in [why, "/operator/subscriptions?domain=b.test"] {
        assert!(browser.text(path).await.contains("name=\"domain\" value=\"b.test\""), "{path}");
    }
    for path in ["/wall", "/reception"] {
        let page = browser.text(&format!("{path}?domain=b.test&of=10..11,20@a.test")).await;
        for address in ["10@b.test", "20@a.test"] {
            assert!(page.contains(&format!("data-who=\"{address}\"")), "{page}");
        }
    }
}

#[tokio::test]
async fn the_generated_forms_and_the_refusals_of_the_pages_are_in_german() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;

    for (path, words) in [
        ("/admin/pbx?lang=de", "Authentifizierungsname"),
        ("/admin/connectors?kind=graph&lang=de", "standardmäßig {user}@{domain}"),
        ("/admin/rules?lang=de", ">Bestimmte Personen</option>"),
        ("/admin/tokens?for=screen&lang=de", "Neues Token: Wandanzeige"),
        ("/admin/tenant?lang=de", "<code>00*, +*</code> außer <code>0049*, +49*</code>"),
        ("/admin/audit?from=2027-02-01&to=2027-01-01&lang=de", "Der Zeitraum endet vor seinem Beginn"),
    ] {
        let page = browser.get(path).await.text().await.unwrap();

        assert!(page.contains(words), "{path}: {page}");
    }
}

#[tokio::test]
async fn the_page_of_the_pbx_leads_to_the_form_of_the_parking_slots() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;

    let editor = link(&mut browser, "/admin/pbx", "Name the parking slots").await;
    let form = browser.text(&editor).await;
    browser.send(&editor, &editor, &[("address", "parking"), ("entries", "711..712\npark+*5901")]).await;

    assert!(form.contains("type=\"hidden\" name=\"address\" value=\"parking\""), "{form}");
    assert!(browser.text("/reception/events?once=yes").await.contains("712@vedette.test"));
    assert!(browser.text("/wall?of=parking+alice").await.contains("data-found>1<"), "slots are no people");
}

#[tokio::test]
async fn the_explanation_warns_of_an_address_of_no_person() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    let page = browser.text("/operator/why?watcher=bob&presentity=Anna").await;

    assert!(page.contains("has the address Anna@") && !page.contains("has the address bob@"), "{page}");
}

#[tokio::test]
async fn invitations_cover_all_domains_of_one_customer() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.operate(Method::PATCH, "/v1/tenants/acme", json!({ "domains": ["a.test", "b.test"] })).await;
    let addresses = ["10@a.test", "20@b.test", "30@vedette.test"];
    for address in addresses {
        api.operate(Method::POST, "/v1/people", json!({ "address": address })).await;
    }
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let path = "/admin/invitations?domain=a.test";

    let file = browser.send(path, path, &[]).await.text().await.unwrap();

    assert_eq!(addresses.map(|address| file.contains(address)), [true, true, false]);
    assert!(browser.text(path).await.contains("<dt>Invited</dt><dd>2<"));
}

#[tokio::test]
async fn the_name_of_a_list_becomes_an_address_without_spaces() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TENANT).await;

    browser.send("/admin/lists", "/admin/lists", &[("address", "Sales Team"), ("entries", "bob")]).await;

    assert!(manager.document("sales-team", "list").await.contains("bob"));
}

#[tokio::test]
async fn a_new_webhook_gets_a_secret_and_its_failure_marks_the_customer() {
    let (manager, api) = Api::with_setup(Setup { adjust_office: allow_loopback, ..Setup::default() }).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let path = "/admin/connectors?kind=webhook&domain=vedette.test";
    let url = format!("http://{}/", nowhere().await);

    let answer = browser.send(path, path, &[("name", "crm"), ("set.url", url.as_str())]).await;
    manager.show("alice", "away", "").await;

    assert!(answer.text().await.unwrap().contains(">whsec_"));
    until("the mark", async || browser.text("/operator/customers").await.contains("Connector fails")).await;
    let list = browser.text("/admin/connectors").await;
    assert!(list.contains("webhook for vedette.test") && !list.contains("whsec_"), "{list}");
}

#[tokio::test]
async fn with_many_customers_the_list_begins_with_a_problem_and_no_page_lists_all() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    for number in 100..=200 {
        let tenant = json!({ "domains": [format!("c{number}.test")], "max_people": 1 });
        api.operate(Method::PATCH, &format!("/v1/tenants/c{number}"), tenant).await;
    }
    api.operate(Method::POST, "/v1/people", json!({ "address": "10@c200.test" })).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    let customers = |html: &str| {
        let rows = html.split("href=\"?name=").skip(1);
        Vec::from_iter(rows.filter_map(|row| row.split('&').next()).map(str::to_owned))
    };
    let page = "/operator/customers";

    let first = customers(&browser.text(page).await);
    let next = link(&mut browser, page, "Next").await;
    let marked = link(&mut browser, page, "At the limit of people: 1").await;

    assert_eq!((first.len(), &*first[0], &*first[1]), (100, "c200", "c100"));
    assert_eq!(customers(&browser.text(&format!("{page}{next}")).await)[0], "c199");
    assert_eq!(customers(&browser.text(&format!("{page}{marked}")).await), ["c200"]);
    assert_eq!(customers(&browser.text(&format!("{page}?search=C199")).await), ["c199"]);
    for page in ["/rules?domain=c100.test", "/import?domain=c100.test", "/tokens?for=screen"] {
        assert!(!html_of(&mut browser, page).await.contains("c150"), "{page}");
    }
}

#[tokio::test]
async fn the_wallboard_of_an_operator_stays_with_its_customer() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.operate(Method::PATCH, "/v1/tenants/acme", json!({ "domains": ["a.test"] })).await;
    api.operate(Method::POST, "/v1/people", json!({ "address": "10@a.test" })).await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    let form = link(&mut browser, "/wall?of=10@a.test", "Other people").await;
    let board = link(&mut browser, &form, "Show everybody").await;

    assert!(browser.text(&board).await.contains("data-who=\"10@a.test\""));
}

#[tokio::test]
async fn a_department_in_two_domains_has_one_heading() {
    let (_manager, api) = Api::with_setup(Setup::without_billing()).await;
    api.operate(Method::PATCH, "/v1/tenants/acme", json!({ "domains": ["a.test", "b.test"] })).await;
    for (address, department) in [("10@a.test", "Sales"), ("11@a.test", "Support"), ("20@b.test", "Sales")] {
        api.operate(Method::POST, "/v1/people", json!({ "address": address, "department": department }))
            .await;
    }
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    let page = browser.text("/reception").await;

    assert!(page.contains("data-who=\"20@b.test\""), "{page}");
    assert_eq!(page.matches("<h2>Sales</h2>").count(), 1);
}

/// Waits until the form of a page has another revision than `known`, and returns that revision.
async fn next_revision(browser: &mut Browser, page: &str, known: &str) -> String {
    let mut revision = String::new();
    until(page, async || {
        let html = browser.get(&format!("/admin{page}")).await.text().await.unwrap();
        let rest = html.split("name=\"revision\" value=\"").nth(1).unwrap_or_default();
        revision = rest.chars().take_while(|letter| *letter != '"').collect();
        !revision.is_empty() && revision != known
    })
    .await;
    revision
}

/// Returns the target of the link whose text begins with `label`.
async fn link(browser: &mut Browser, page: &str, label: &str) -> String {
    let html = browser.text(page).await;
    let (before, _) = html.split_once(&format!("\">{label}")).expect(&html);
    before.rsplit("href=\"").next().unwrap().split('"').next().unwrap().replace("&amp;", "&")
}

/// Returns a page below `/admin`.
async fn html_of(browser: &mut Browser, page: &str) -> String {
    let mut html = String::new();
    until(page, async || {
        let response = browser.get(&format!("/admin{page}")).await;
        let status = response.status();
        html = response.text().await.unwrap();
        assert!(status == 200 || status.is_server_error(), "{page}: {status}");
        status == 200
    })
    .await;
    html
}

async fn text_of_forms(browser: &mut Browser, page: &str) -> String {
    let html = html_of(browser, page).await;
    let forms = html.split("<form").skip(1).filter_map(|rest| rest.split("</form>").next());
    let texts = forms.flat_map(|form| form.split('<')).filter_map(|tag| Some(tag.split_once('>')?.1));
    texts.collect::<Vec<_>>().join(" ")
}
