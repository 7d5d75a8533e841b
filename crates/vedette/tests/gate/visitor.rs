//! A reader with its phone, its session, its token and its gRPC client, who tries doors.

use std::collections::BTreeSet;

use serde_json::Value;
use test_kit::http::HttpMessage;

use crate::doors::{self, DELIVERY, Door, LOG_IN, LOG_OUT, Way};
use crate::http::Recordable;
use crate::office::Office;
use crate::phone::{self, RecordedPhone, Subscription};
use crate::readers::Reader;
use crate::record::Sink;
use crate::{between, grpc, http};

/// The lifetime of a subscription, in seconds.
const EXPIRES: u32 = 3_600;

pub struct Visitor<'o> {
    pub reader: Reader,
    office: &'o Office,
    /// A reader with a token has no phone.
    phone: Option<RecordedPhone>,
    grpc: grpc::Client,
    cookie: String,
    form_token: String,
    /// By the name of the door.
    dialogs: Vec<(String, Subscription)>,
    /// The names of the doors that the reader has tried.
    tried: BTreeSet<String>,
}

impl<'o> Visitor<'o> {
    /// Connects and logs in. Asserts that the credentials work, so that a later refusal is a refusal of the right.
    pub fn arrive(office: &'o Office, reader: Reader) -> Visitor<'o> {
        let account = reader.account();
        let has_phone = account.is_some() || reader == Reader::Anonymous;
        let other = office.record.sink(reader, DELIVERY);
        let phone = has_phone.then(|| RecordedPhone::connect(office.sip, account.clone(), other));
        let (grpc, (cookie, form_token, dialogs, tried)) =
            (grpc::Client::connect(office.http, reader, office.token(reader)), Default::default());
        let mut visitor = Visitor { reader, office, phone, grpc, cookie, form_token, dialogs, tried };
        visitor.log_in();
        if let Some(account) = account {
            let (me, sink) = (account.address(), office.record.sink(reader, LOG_IN));
            let lists = [(doors::MY_LIST, &[crate::readers::OWNER, doors::TEAM][..])];
            for way in [
                Way::Fetch(doors::subscribe("presence", &me, "", "")),
                Way::Http(http::Request::new("GET", &format!("/v1/rules/{me}"), "")),
                Way::Digest(crate::office::put_lists(&me, &lists)),
            ] {
                assert!(visitor.go(&way, false, &sink), "the credentials of {reader:?} do not work");
            }
        }
        visitor
    }

    /// Returns whether the reader was served.
    pub fn try_door(&mut self, door: &Door) -> bool {
        // One subscription or stream at each door gets the changes. Further ones end after the first state.
        let is_first = self.tried.insert(door.name.clone());
        self.go(&door.way, is_first, &self.office.record.sink(self.reader, &door.name))
    }

    pub fn phone(&self) -> &RecordedPhone {
        self.phone.as_ref().expect("the reader has a phone")
    }

    pub fn refresh_subscriptions(&self) {
        self.dialogs.iter().for_each(|(_, dialog)| self.phone().refresh(dialog, EXPIRES));
    }

    /// Ends all subscriptions. The last NOTIFY of each follows all others.
    pub fn end_subscriptions(&self) {
        self.dialogs.iter().for_each(|(_, dialog)| self.phone().refresh(dialog, 0));
    }

    /// Returns the doors at which a NOTIFY arrived that no SUBSCRIBE caused.
    pub fn notified_doors(&self) -> Vec<&str> {
        let notified = self.dialogs.iter().filter(|(_, dialog)| self.phone().changes_in(dialog) > 0);
        notified.map(|(door, _)| &**door).collect()
    }

    pub fn log_out(&self) {
        let response = self.as_form(&http::Request::new("POST", "/logout", "")).send(self.office.http);
        let sink = self.office.record.sink(self.reader, LOG_OUT);
        response.record(&sink);
        sink.answered(response.status() == 303, &response.body);
    }

    fn log_in(&mut self) {
        self.open_page(&http::Request::new("GET", "/login", ""));
        let fields = match (self.reader.account(), self.office.token(self.reader)) {
            (Some(account), _) => format!("account={}&password={}", account.address(), account.password),
            (None, Some(token)) => format!("token={token}"),
            (None, None) => return,
        };
        let response = self.open_page(&self.as_form(&http::Request::new("POST", "/login", &fields)));
        if crate::readers::WITHOUT_PAGES.contains(&self.reader) {
            assert_ne!(response.status(), 303, "{:?} can log in", self.reader);
            return;
        }
        assert_eq!(response.status(), 303, "{:?} cannot log in: {response:?}", self.reader);
        self.office.record.sink(self.reader, LOG_IN).answered(true, "");
        self.open_page(&self.with_session(&http::Request::new("GET", "/wall", "")));
        assert!(!self.form_token.is_empty(), "{:?} gets no form", self.reader);
    }

    /// Keeps the cookie and the token of the forms, as a browser does.
    fn open_page(&mut self, request: &http::Request) -> HttpMessage {
        let response = request.send(self.office.http);
        response.record(&self.office.record.sink(self.reader, "GET /login"));
        if let Some((cookie, _)) = response.header("set-cookie").split_once(';') {
            cookie.clone_into(&mut self.cookie);
        }
        between(&response.body, "name=\"form\" value=\"", "\"").clone_into(&mut self.form_token);
        response
    }

    fn go(&mut self, way: &Way, lasts: bool, sink: &Sink) -> bool {
        let server = self.office.http;
        match way {
            Way::Subscription(_) | Way::Fetch(_) | Way::Sip(_) if self.phone.is_none() => false,
            Way::Subscription(request) => {
                let dialog = self.phone().subscribe(&self.fill_sip(request), EXPIRES, sink);
                let Some(dialog) = dialog else { return false };
                match lasts {
                    true => self.dialogs.push((sink.door().to_owned(), dialog)),
                    false => self.phone().refresh(&dialog, 0),
                }
                true
            }
            Way::Fetch(request) => self.phone().subscribe(&self.fill_sip(request), 0, sink).is_some(),
            Way::Sip(request) => self.phone().send(&self.fill_sip(request), sink),
            Way::Http(request) => self.with_token(request).send(server).record(sink),
            Way::FixedText(request) => {
                let response = self.with_token(request).send(server);
                HttpMessage { body: crate::things::without_words(&response.body), ..response }.record(sink)
            }
            Way::Stream(request) => self.with_token(request).follow(server, lasts, sink),
            Way::Form(request) => self.as_form(request).send(server).record(sink),
            Way::Upload(request) => self.as_upload(request).send(server).record(sink),
            Way::Digest(request) => self.send_with_digest(request, sink),
            Way::Grpc(call, about) => self.grpc.call(call, about, &self.office.grpc, sink),
            Way::Call(_) if self.phone.is_none() => false,
            Way::Call(called) => {
                let path = format!("/v1/call-decision?called={called}&caller=sip:{}", self.reader.address());
                let decision: Value =
                    serde_json::from_str(&self.office.get(&path)).expect("a decision is JSON");
                sink.add(decision["reason"].to_string().as_bytes());
                sink.answered(true, "")
            }
            Way::Elsewhere => false,
        }
    }

    fn send_with_digest(&self, request: &http::Request, sink: &Sink) -> bool {
        let request = self.with_session(request);
        let response = request.send(self.office.http);
        let is_served = response.record(sink);
        let challenge =
            response.head.lines().find(|line| line.starts_with("www-authenticate") && line.contains("MD5"));
        let Some((account, challenge)) = self.reader.account().zip(challenge) else { return is_served };
        let authorization = account.authorization(challenge, request.method, &request.path);
        request.with(&authorization).send(self.office.http).record(sink)
    }

    fn as_form(&self, request: &http::Request) -> http::Request {
        let request =
            http::Request { body: format!("form={}&{}", self.form_token, request.body), ..request.clone() };
        self.with_session(&request).with("Content-Type: application/x-www-form-urlencoded\r\n")
    }

    fn as_upload(&self, request: &http::Request) -> http::Request {
        let part = |name, value| {
            format!("--part\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
        };
        let body = part("form", &self.form_token) + &part("file", &request.body) + "--part--\r\n";
        self.with_session(&http::Request { body, ..request.clone() })
            .with("Content-Type: multipart/form-data; boundary=part\r\n")
    }

    fn with_token(&self, request: &http::Request) -> http::Request {
        let token = self.office.token(self.reader).map(|token| format!("Authorization: Bearer {token}\r\n"));
        self.with_session(request).with(&token.unwrap_or_default())
    }

    fn with_session(&self, request: &http::Request) -> http::Request {
        let proxy = self.reader.forwarded_for().map(|client| format!("X-Forwarded-For: {client}\r\n"));
        let request = http::Request {
            path: self.fill(&request.path),
            body: self.fill(&request.body),
            ..request.clone()
        };
        request.with(&format!("Cookie: {}\r\n{}", self.cookie, proxy.unwrap_or_default()))
    }

    fn fill_sip(&self, request: &phone::Request) -> phone::Request {
        let [to, from, body] = [&request.to, &request.from, &request.body].map(|text| self.fill(text));
        phone::Request { to, from, body, ..request.clone() }
    }

    fn fill(&self, text: &str) -> String {
        let password = self.reader.account().map_or("none".into(), |account| account.password);
        let text = text.replace("{me}", &self.reader.address()).replace("{password}", &password);
        text.replace("{web}", &self.office.web.to_string())
            .replace("{pbx}", &self.office.pbx_port().to_string())
            .replace("SESSION", self.office.session())
            .replace("DESK_ID", self.office.desk())
            .replace("SCIM_USER", self.office.scim_user())
    }
}
