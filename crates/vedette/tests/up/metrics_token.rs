//! `http.metrics_token_file` protects /metrics, and nothing else.

use test_kit::http;

use crate::VEDETTE;

const SCRAPER: &str = "the-token-of-a-scraper";
const OPERATOR: &str = "the-token-of-the-operator";

#[test]
fn metrics_need_their_own_token_which_grants_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let (file, settings) = (folder.path().join("metrics-token"), folder.path().join("vedette.toml"));
    std::fs::write(&file, format!("{SCRAPER}\n")).unwrap();
    let text =
        format!("[http]\nmetrics_token_file = {file:?}\ntoken = {OPERATOR:?}\nbase_path = \"/presence\"\n");
    std::fs::write(&settings, text).unwrap();

    let server = VEDETTE.up(&["--managers", "1", "--config", settings.to_str().unwrap()]);

    let get = |path, headers: &str| http::send(server.http, "GET", path, headers, "");
    for path in ["/metrics", "/presence/metrics", "/metrics?all"] {
        assert_eq!(get(path, "").status(), 401, "{path}");
        assert_eq!(get(path, &http::bearer(OPERATOR)).status(), 401, "{path}");
        assert!(get(path, &http::bearer(SCRAPER)).body.contains("vedette_build_info"), "{path}");
    }
    assert_eq!([get("/healthz", "").status(), get("/readyz", "").status()], [200, 200]);
    assert_eq!(get("/v1/members", &http::bearer(SCRAPER)).status(), 401);
}
