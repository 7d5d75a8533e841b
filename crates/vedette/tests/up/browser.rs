//! A visitor of the pages who keeps cookies and sends forms, without scripts.

use std::collections::BTreeMap;

use test_kit::{Server, http};

pub struct Browser<'a> {
    server: &'a Server,
    cookies: BTreeMap<String, String>,
}

impl Browser<'_> {
    pub fn of(server: &Server) -> Browser<'_> {
        Browser { server, cookies: BTreeMap::new() }
    }

    /// Opens a page, and sends its form with these fields.
    pub fn submit(&mut self, path: &str, fields: &str) -> String {
        let page = self.send("GET", path, "");
        self.keep_cookies(&page);
        let hidden = |name: &str| {
            let (_, rest) = page.split_once(&format!(r#"name="{name}" value=""#)).unwrap_or_default();
            rest.split('"').next().unwrap_or_default()
        };
        let answer =
            self.send("POST", path, &format!("{fields}&form={}&id={}", hidden("form"), hidden("id")));
        self.keep_cookies(&answer);
        answer
    }

    pub fn send(&self, method: &str, path: &str, body: &str) -> String {
        let cookies: Vec<_> = self.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let headers =
            format!("Cookie: {}\r\nContent-Type: application/x-www-form-urlencoded\r\n", cookies.join("; "));
        http::send(self.server.http, method, path, &headers, body).to_string()
    }

    fn keep_cookies(&mut self, response: &str) {
        let cookies = response
            .lines()
            .filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next()?.split_once('='));
        self.cookies.extend(cookies.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
}
