//! The port under a path of a reverse proxy, and for scripts of other sites.

use http_client::Method;
use web::ApiConfig;

use crate::client::Client;
use crate::manager::{PASSWORD, TestManager};
use crate::pages::Browser;
use crate::server::{Api, TOKEN, config};

#[tokio::test]
async fn every_link_redirect_and_cookie_of_the_pages_has_the_base_path() {
    let manager = TestManager::start().await;
    let base_path = "/presence".to_owned().try_into().unwrap();
    let api = Api::start_with(ApiConfig { base_path, ..config(&[&manager.address]) }).await;
    let (mut user, mut operator) = (Browser::new(&api), Browser::new(&api));

    assert_eq!(user.get("/presence/me").await.headers()["location"], "/presence/login?next=%2Fme");
    let mut pages = vec![user.text("/presence/login").await];
    let logged_in = user.log_in(PASSWORD).await;
    operator.log_in_with(TOKEN).await;
    pages.push(user.text("/presence/me").await);
    pages.push(user.send_as("/presence/me/status", "forged", &[]).await.text().await.unwrap());
    for page in ["/wall?of=alice", "/reception?of=alice", "/operator/person?of=alice", "/operator/why"] {
        pages.push(operator.text(&format!("/presence{page}")).await);
    }

    assert_eq!(logged_in.headers()["location"], "/presence/me");
    assert!(logged_in.headers()["set-cookie"].to_str().unwrap().contains("; Path=/presence;"));
    for page in pages {
        // These two are no links. The redirect after the choice of a language adds the base path.
        let page = page.replace("name=\"back\" value=", "").replace("aria-keyshortcuts=", "");
        let links: Vec<_> = page.split("=\"/").skip(1).collect();
        assert!(links.len() > 3 && links.iter().all(|link| link.starts_with("presence/")), "{page}");
    }
    for path in ["/presence/v1/presence/alice@vedette.test", "/v1/presence/alice@vedette.test", "/healthz"] {
        assert_eq!(api.get(path).await.status(), 200, "{path}");
    }
}

#[tokio::test]
async fn only_a_trusted_proxy_names_the_base_path() {
    let manager = TestManager::start().await;
    for (proxy, expected) in
        [("127.0.0.1/32", "/sip/login?next=%2Fme"), ("192.0.2.1/32", "/login?next=%2Fme")]
    {
        let trusted_proxies = vec![proxy.parse().unwrap()];
        let api = Api::start_with(ApiConfig { trusted_proxies, ..config(&[&manager.address]) }).await;

        let response = Client::new().get(api.url("/me")).header("x-forwarded-prefix", "/sip/").send().await;

        assert_eq!(response.unwrap().headers()["location"], expected);
    }
}

#[tokio::test]
async fn only_listed_sites_get_responses_of_the_api_and_no_site_gets_pages() {
    const CRM: &str = "https://crm.test";
    const ALICE: &str = "/v1/presence/alice@vedette.test";
    let manager = TestManager::start().await;
    let cors_origins = vec![CRM.to_owned().try_into().unwrap()];
    let api = Api::start_with(ApiConfig { cors_origins, ..config(&[&manager.address]) }).await;
    let without = Api::start(&[&manager.address]).await;

    for (api, method, path, origin, is_shared) in [
        (&api, Method::OPTIONS, "/v1/presence/alice@vedette.test/sources/crm", CRM, true),
        (&api, Method::GET, ALICE, CRM, true),
        (&api, Method::GET, "/v1/backup", CRM, true),
        (&api, Method::GET, "/v1/unknown", CRM, true),
        (&api, Method::GET, ALICE, "https://other.test", false),
        (&api, Method::GET, "/login", CRM, false),
        (&without, Method::GET, ALICE, CRM, false),
    ] {
        let request = Client::new().request(method.clone(), api.url(path)).header("origin", origin);
        let response =
            request.header("access-control-request-headers", "authorization").send().await.unwrap();

        let headers = response.headers();
        assert_eq!(
            headers.contains_key("access-control-allow-origin"),
            is_shared,
            "{method} {path} {origin}"
        );
        assert!(!headers.contains_key("access-control-allow-credentials"));
        if method == Method::OPTIONS {
            assert!(response.status() == 200 && headers["access-control-allow-headers"] == "authorization");
        }
    }
    let preflight = Client::new().request(Method::OPTIONS, without.url(ALICE)).header("origin", CRM);
    let refusal = preflight.header("access-control-request-method", "GET").send().await.unwrap();
    assert!(refusal.text().await.unwrap().contains("http.cors_origins"));
}
