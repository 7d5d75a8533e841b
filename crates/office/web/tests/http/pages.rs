//! The web pages, as a browser uses them.

use std::assert_matches;

use tokio::time::timeout;
use web::{Rates, Rights};

use crate::client::{Client, Response};
use crate::link::Fault;
use crate::manager::{PASSWORD, TestManager};
use crate::server::{Api, MAX_WAIT, TENANT, TOKEN, config, token, until};

/// A browser with the cookie of one site.
pub struct Browser {
    http: Client,
    site: String,
    pub cookie: String,
}

impl Browser {
    pub fn new(api: &Api) -> Browser {
        Browser { http: Client::new(), site: api.url(""), cookie: String::new() }
    }

    pub async fn get(&mut self, path: &str) -> Response {
        let request = self.http.get(format!("{}{path}", self.site)).header("cookie", &self.cookie);
        self.keep(request.send().await.unwrap())
    }

    pub async fn text(&mut self, path: &str) -> String {
        let answer = self.get(path).await;
        assert_eq!(answer.status(), 200, "{path}");
        answer.text().await.unwrap()
    }

    /// Sends a form with the token of a page.
    pub async fn send(&mut self, page: &str, path: &str, fields: &[(&str, &str)]) -> Response {
        let token = self.form_token(page).await;
        self.send_as(path, &token, fields).await
    }

    pub async fn form_token(&mut self, page: &str) -> String {
        let page = self.text(page).await;
        page.split("name=\"form\" value=\"").nth(1).unwrap().split('"').next().unwrap().to_owned()
    }

    pub async fn send_as(&mut self, path: &str, token: &str, fields: &[(&str, &str)]) -> Response {
        let pairs = [("form", token)].into_iter().chain(fields.iter().copied());
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let request = self.http.post(format!("{}{path}", self.site)).header("cookie", &self.cookie);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        self.keep(request.body(body).send().await.unwrap())
    }

    pub async fn log_in(&mut self, password: &str) -> Response {
        self.send("/login", "/login", &[("account", "alice"), ("password", password)]).await
    }

    pub async fn log_in_with(&mut self, token: &str) -> Response {
        self.send("/login", "/login", &[("token", token)]).await
    }

    fn keep(&mut self, answer: Response) -> Response {
        if let Some(cookie) = answer.headers().get("set-cookie") {
            self.cookie = cookie.to_str().unwrap().split(';').next().unwrap().to_owned();
        }
        answer
    }
}

fn location(answer: &Response) -> &str {
    answer.headers()["location"].to_str().unwrap()
}

#[tokio::test]
async fn a_session_that_is_not_valid_leads_to_the_log_in_which_says_so() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    browser.cookie.pop();

    for page in ["me", "wall", "operator"] {
        let answer = browser.get(&format!("/{page}")).await;
        assert_eq!(answer.status(), 303);
        assert_eq!(location(&answer), format!("/login?next=%2F{page}"));
    }
    let page = browser.text("/login?next=%2Fme").await;

    assert!(page.contains("Your session has ended"), "{page}");
}

#[tokio::test]
async fn a_user_logs_in_with_the_password_of_the_phone_and_out_again() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "available", "Lunch").await;
    manager.subscribe_bob().await;
    let mut browser = Browser::new(&api);

    assert_eq!(location(&browser.get("/me").await), "/login?next=%2Fme");
    assert_eq!(location(&browser.get("/me?done=status").await), "/login?next=%2Fme");
    let answer = browser.log_in(PASSWORD).await;
    assert_eq!((answer.status().as_u16(), location(&answer)), (303, "/me"));
    let page = browser.text("/me").await;
    for part in ["My status", "alice@vedette.test", "Available", "bob@vedette.test", "Lunch"] {
        assert!(page.contains(part), "{part}: {page}");
    }

    let answer = browser.send("/me", "/logout", &[]).await;
    assert_eq!(location(&answer), "/login");
    assert_eq!(browser.get("/me").await.status(), 303);
}

#[tokio::test]
async fn a_log_in_form_of_another_tab_continues_the_session_and_that_of_another_site_is_refused() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    assert!(location(&browser.get("/wall?of=everybody").await).starts_with("/login?next=%2Fwall"));
    let form =
        format!("form={}&account=alice&password={PASSWORD}&next=/wall", browser.form_token("/login").await);
    browser.log_in(PASSWORD).await;
    let sent_from = async |origin: &str| {
        let request = browser.http.post(api.url("/login")).header("cookie", &browser.cookie);
        request.header("origin", origin).body(form.clone()).send().await.unwrap()
    };

    let (own, foreign) = (sent_from(&browser.site).await, sent_from("http://other.test").await);

    assert_eq!((location(&own), own.headers().get("set-cookie")), ("/wall", None));
    assert_eq!(foreign.status(), 403);
}

#[tokio::test]
async fn wrong_passwords_and_tokens_are_refused_and_limited() {
    let manager = TestManager::start().await;
    let few = Rates { failures: sip::Rate { per_second: 1e-3, burst: 2 }, ..Rates::default() };
    let api = Api::start_with(web::ApiConfig { rates: few, ..config(&[&manager.address]) }).await;
    let mut browser = Browser::new(&api);

    for (status, text) in
        [(403, "password is wrong"), (403, "password is wrong"), (429, "too many wrong attempts")]
    {
        let answer = browser.log_in("wrong").await;
        assert_eq!(answer.status(), status);
        let page = answer.text().await.unwrap();
        assert!(
            page.contains(text) && page.contains("value=\"alice\"") && !page.contains("\"wrong\""),
            "{page}"
        );
    }
    for status in [401, 401, 429] {
        assert_eq!(browser.log_in_with("a-wrong-token-of-somebody").await.status(), status);
    }
    assert_eq!(browser.get("/me").await.status(), 303);
}

#[tokio::test]
async fn forwards_set_in_the_page_are_stored_and_shown_again() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let fields = [("default-busy", "201"), ("away-always", "+43 1 23456")];
    let answer = browser.send("/me", "/me/forwards", &fields).await;
    assert_eq!(location(&answer), "/me?done=forwards");
    let stored = manager.document("alice", "call-rules").await;
    assert!(stored.contains(r#""busy":[{"to":"201"}]"#) && stored.contains("+43123456"), "{stored}");
    assert!(browser.text("/me").await.contains("value=\"+43123456\""));

    let answer = browser.send("/me", "/me/forwards", &[("default-always", "sip:alice@vedette.test")]).await;
    assert_eq!(answer.status(), 400, "a forward to oneself");
    browser
        .send("/me", "/me/forwards", &[("was-default-busy", "201"), ("was-away-always", "+43123456")])
        .await;
    assert_eq!(manager.document("alice", "call-rules").await, "");
}

#[tokio::test]
async fn a_status_set_in_the_page_leaves_no_earlier_choice_or_meeting_that_could_return() {
    let (manager, api) = Api::with_manager().await;
    for source in ["ctl", "icalendar", "crm"] {
        manager.set_source("alice", source, "busy", "").await;
    }
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    browser.send("/me", "/me/status", &[("status", "away"), ("for", "60")]).await;
    browser.send("/me", "/me/status", &[("status", "available")]).await;

    let expected = ["portal away", "ctl removed", "feature-code available", "portal removed"];
    assert_eq!(manager.changes().await[3..], expected.map(|change| format!("alice {change}")));
    assert_eq!(manager.lifetimes(), [60, 0]);
}

#[tokio::test]
async fn a_status_set_in_the_page_reaches_the_manager() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let away = [("status", "away"), ("note", "Lunch"), ("for", "1800")];
    assert_eq!(location(&browser.send("/me", "/me/status", &away).await), "/me?done=status");
    let available = [("status", "available"), ("note", ""), ("for", "0")];
    assert_eq!(location(&browser.send("/me", "/me/status", &available).await), "/me?done=available");

    assert_eq!(manager.changes().await, ["alice portal away Lunch", "alice portal removed"]);
    assert_eq!(manager.lifetimes(), [1_800]);
    let refused = browser.send("/me", "/me/status", &[("status", "custom"), ("note", " ")]).await;
    assert_eq!(refused.status(), 400);
    assert!(refused.text().await.unwrap().contains("A custom status needs a text"));
    assert_eq!(manager.changes().await.len(), 2, "nothing else was set");
}

#[tokio::test]
async fn the_own_form_without_a_status_saves_only_the_note() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;

    let saved = browser.send("/me", "/me/status", &[("status", ""), ("note", "Lunch"), ("for", "0")]).await;

    assert_eq!(location(&saved), "/me?done=note");
    let changes = manager.changes().await;
    assert_matches!(&changes[..], [only] if only.starts_with("alice portal:note"), "{changes:?}");
}

#[tokio::test]
async fn a_form_without_the_token_of_the_session_changes_nothing() {
    let (manager, api) = Api::with_manager().await;
    let (mut browser, mut other) = (Browser::new(&api), Browser::new(&api));
    browser.log_in(PASSWORD).await;
    let of_other = other.form_token("/login").await;

    for token in ["", &of_other] {
        for path in ["/me/status", "/me/watchers", "/reception/statuses", "/logout"] {
            let answer = browser
                .send_as(path, token, &[("status", "away"), ("watcher", "bob"), ("do", "allow")])
                .await;
            assert_eq!(answer.status(), 403, "{path}");
        }
        let answer = browser.send_as("/login", token, &[("account", "alice"), ("password", PASSWORD)]).await;
        assert_eq!(answer.status(), 403);
    }

    assert_eq!(manager.changes().await, [""; 0]);
    assert_eq!(browser.get("/me").await.status(), 200, "still logged in");
}

#[tokio::test]
async fn a_form_of_another_site_replaces_no_cookie() {
    let (_manager, api) = Api::with_manager().await;

    // The browser withholds its cookie.
    for path in ["/login", "/logout", "/me/status"] {
        let answer =
            Browser::new(&api).send_as(path, "", &[("account", "alice"), ("password", PASSWORD)]).await;

        assert!(!answer.headers().contains_key("set-cookie"), "{path}");
    }
}

#[tokio::test]
async fn short_names_and_examples_are_in_the_domain_of_the_reader() {
    let manager = TestManager::start().await;
    let domains = vec!["acme.test".into(), "vedette.test".into()];
    let api = Api::start_with(web::ApiConfig { domains, ..config(&[&manager.address]) }).await;
    let mut browser = Browser::new(&api);
    let mut texts =
        vec![browser.text("/login").await, api.get("/v1/presence/bob").await.text().await.unwrap()];
    browser.log_in_with(TENANT).await;

    assert!(browser.text("/wall?of=bob").await.contains("data-who=\"bob@vedette.test\""));
    for path in ["/wall", "/reception", "/operator/why", "/operator/subscriptions", "/operator/person?of="] {
        texts.push(browser.get(path).await.text().await.unwrap());
    }
    for text in texts {
        assert!(!text.contains("acme"), "{text}");
    }
}

#[tokio::test]
async fn a_page_of_many_people_reads_only_the_lists_in_the_index_if_the_managers_have_one() {
    for (has_index, reads) in [(true, 1..5), (false, 41..50)] {
        let (manager, api) = Api::with_manager().await;
        if !has_index {
            manager.link.fail("People/FindLists", Fault::Refuse(tonic::Status::unimplemented("")));
        }
        manager.store("team", "list", "bob@vedette.test".into()).await;
        manager.store("101", "list", "alice@vedette.test".into()).await;
        let mut browser = Browser::new(&api);
        browser.log_in_with(TOKEN).await;

        let page = browser.text("/wall?of=101..140+team").await;

        assert!(reads.contains(&manager.link.calls("Presence/GetDocument").len()));
        for shown in ["alice", "140", "bob"] {
            assert!(page.contains(&format!("data-who=\"{shown}@vedette.test\"")), "{shown}: {page}");
        }
    }
}

#[tokio::test]
async fn a_reloaded_page_has_the_people_of_a_new_list_at_any_depth_and_a_loop_ends() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    assert!(browser.text("/wall?of=house").await.contains("data-who=\"house@"));
    manager.store("house", "list", "floor@vedette.test alice@vedette.test".into()).await;
    manager.store("floor", "list", "team@vedette.test".into()).await;
    manager.store("team", "list", "bob@vedette.test house@vedette.test".into()).await;

    let page = browser.text("/wall?of=house").await;

    let shown: Vec<_> = page.split("data-who=\"").skip(1).filter_map(|rest| rest.split('@').next()).collect();
    assert_eq!(shown, ["bob", "alice"]);
}

#[tokio::test]
async fn a_name_on_a_board_is_resolved_or_refused() {
    let (_manager, api) = Api::with_manager().await;
    api.add_person("812", "Ada Arndt").await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;

    for (name, expected) in
        [("Ada+Arndt", &["812"][..]), ("Zoe+Zett", &[]), ("Zoe+Zett,Ada+Arndt,Slaes", &["812"])]
    {
        let page = browser.get(&format!("/wall?of={name}")).await.text().await.unwrap();

        let shown: Vec<_> =
            page.split("data-who=\"").skip(1).filter_map(|rest| rest.split('@').next()).collect();
        assert_eq!(shown, expected, "{name}");
    }
}

#[tokio::test]
async fn markup_in_a_note_stays_text() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let note = "</textarea><script>alert(\"1\")</script>";
    manager.show("alice", "away", note).await;

    let page = browser.text("/me").await;
    let refused = browser.send("/me", "/me/status", &[("status", "none"), ("note", note)]).await;

    for page in [page, refused.text().await.unwrap(), browser.text("/wall?of=alice").await] {
        assert!(page.contains("&#60;script&#62;") && !page.contains("<script>"), "{page}");
    }
}

#[tokio::test]
async fn my_status_says_whether_all_colleagues_can_read_it() {
    let (_manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    assert!(browser.text("/me").await.contains("Your colleagues can see the status"));

    api.block_watchers("alice").await;

    assert!(browser.text("/me").await.contains("Only the colleagues whom a rule allows"));
}

#[tokio::test]
async fn a_watcher_is_blocked_and_allowed_again() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    let rules = async || manager.document("alice", "pres-rules").await;

    browser.send("/me", "/me/watchers", &[("watcher", "bob@vedette.test"), ("do", "block")]).await;
    assert!(
        rules().await.contains("sip:bob@vedette.test") && rules().await.contains("block"),
        "{}",
        rules().await
    );
    assert!(browser.text("/me").await.contains("is refused"));

    browser.send("/me", "/me/watchers", &[("watcher", "bob"), ("do", "allow")]).await;
    assert!(rules().await.contains("allow") && !rules().await.contains("block"), "{}", rules().await);
}

#[tokio::test]
async fn every_page_has_the_headers_that_protect_it() {
    let manager = TestManager::start().await;
    let proxied = web::ApiConfig {
        trusted_proxies: vec!["127.0.0.1/32".parse().unwrap()],
        ..config(&[&manager.address])
    };
    let api = Api::start_with(proxied).await;
    let mut browser = Browser::new(&api);

    for path in ["/login", "/me", "/wall", "/operator"] {
        let answer = browser.get(path).await;
        let header = |name| answer.headers()[name].to_str().unwrap();
        assert!(header("content-security-policy").starts_with("default-src 'none'; script-src 'self'"));
        assert!(!header("content-security-policy").contains("unsafe"));
        assert_eq!(
            (header("cache-control"), header("x-content-type-options")),
            ("no-store", "nosniff"),
            "{path}"
        );
    }
    let cookie = async |scheme: &str| {
        let request = api.http.get(api.url("/login")).header("x-forwarded-proto", scheme);
        request.send().await.unwrap().headers()["set-cookie"].to_str().unwrap().to_owned()
    };
    assert!(cookie("https").await.ends_with("; HttpOnly; SameSite=Lax; Secure"));
    assert!(cookie("http").await.ends_with("; HttpOnly; SameSite=Lax"));
    let page = browser.text("/login").await;
    assert!(!page.contains("style=\"") && !page.contains(" onclick"));
    for file in page.split("\"/pages/").skip(1).map(|rest| rest.split('"').next().unwrap()) {
        let answer = browser.get(&format!("/pages/{file}")).await;
        assert!(answer.headers()["cache-control"].to_str().unwrap().contains("immutable"), "{file}");
    }
}

#[tokio::test]
async fn a_session_is_valid_at_every_instance_with_the_same_token_of_the_operator() {
    let manager = TestManager::start().await;
    let other = |secret| web::ApiConfig {
        tokens: vec![token(secret, Rights::Everything)],
        ..config(&[&manager.address])
    };
    let (first, second) = (Api::start(&[&manager.address]).await, Api::start_with(other(TOKEN)).await);
    let stranger = Api::start_with(other("the-token-of-another-cluster")).await;
    let mut browser = Browser::new(&first);

    for (has_account, path) in [(true, "/me"), (false, "/operator/overview")] {
        browser.site = first.url("");
        let answer =
            if has_account { browser.log_in(PASSWORD).await } else { browser.log_in_with(TOKEN).await };
        assert_eq!(location(&answer), path);
        for (api, status) in [(&second, 200), (&stranger, 303)] {
            browser.site = api.url("");
            assert_eq!(browser.get(path).await.status(), status);
        }
    }
}

#[tokio::test]
async fn a_user_sees_only_those_whom_a_subscription_would_show() {
    let manager = TestManager::start().await;
    let closed = web::ApiConfig { open_reads: Some(false), ..config(&[&manager.address]) };
    let api = Api::start_with(closed).await;
    api.block_watchers("carol").await;
    let mut browser = Browser::new(&api);
    assert_eq!(browser.get("/wall?of=bob").await.status(), 303);
    browser.log_in(PASSWORD).await;

    let page = browser.text("/wall?of=alice+bob+carol").await;

    assert!(
        page.contains("data-who=\"alice@vedette.test\"") && page.contains("data-who=\"bob@vedette.test\"")
    );
    assert!(page.contains("may not see them: carol@vedette.test"), "{page}");
    let page = browser.text("/reception?of=carol").await;
    assert!(
        page.contains("may not see them: carol@vedette.test") && !page.contains("/admin/lists"),
        "{page}"
    );
    for path in ["/operator/cluster", "/operator/cluster?part=picture", "/operator/person?of=bob"] {
        assert_eq!(browser.get(path).await.status(), 403, "{path}");
    }
}

#[tokio::test]
async fn an_operator_is_led_to_the_list_of_extensions_and_sets_the_status_of_several() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in_with(TOKEN).await;
    manager.store("extensions", "list", "bob@vedette.test 101@vedette.test".into()).await;

    assert_eq!(location(&browser.get("/operator?search=b").await), "/reception?of=extensions&search=b");
    let page = browser.text("/reception?of=extensions").await;
    let shown: Vec<_> = page.split("data-who=\"").skip(1).filter_map(|rest| rest.split('@').next()).collect();
    assert_eq!(shown, ["bob", "101"]);
    assert!(browser.text("/reception/person?of=101").await.contains("tel:101"));
    let form = [("who", "alice@vedette.test"), ("who", "bob@vedette.test"), ("status", "dnd")];
    browser.send("/reception", "/reception/statuses", &form).await;

    assert_eq!(
        manager.changes().await,
        ["alice portal donotdisturb Do not disturb", "bob portal donotdisturb Do not disturb"]
    );
    api.set_rule("alice", serde_json::json!({ "handling": "allow" })).await;
    manager.subscribe_bob().await;
    let why = browser.text("/operator/why?watcher=bob&presentity=alice").await;
    assert!(
        why.contains("bob@vedette.test sees alice@vedette.test: a rule of the user decides it."),
        "{why}"
    );
    assert!(browser.text("/operator/cluster").await.contains("fewer than three copies"));
    assert!(browser.text("/operator/subscriptions?of=alice").await.contains("m1"));
}

#[tokio::test]
async fn without_managers_the_page_names_the_problem() {
    let (manager, api) = Api::with_manager().await;
    let mut browser = Browser::new(&api);
    browser.log_in(PASSWORD).await;
    manager.link.cut().await;

    until("the page is refused", async || browser.get("/me").await.status() == 503).await;

    let answer = browser.get("/me").await;
    assert!(answer.text().await.unwrap().contains("The presence servers do not answer"));
    browser.log_in_with(TOKEN).await;
    assert!(browser.text("/operator/cluster").await.contains("No manager answers"));
}

/// Returns the next event of a stream with this beginning.
pub async fn next(stream: &mut Response, beginning: &str) -> String {
    let reading = async {
        let mut read = String::new();
        loop {
            read += std::str::from_utf8(&stream.chunk().await.unwrap().expect("the stream ended")).unwrap();
            let event = read.split_once(beginning).and_then(|(_, rest)| rest.split_once("\n\n"));
            if let Some((event, _)) = event {
                return event.to_owned();
            }
        }
    };
    timeout(MAX_WAIT, reading).await.expect("no event")
}
