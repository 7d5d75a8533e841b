//! An HTTP client that passes every response to the record, and the web server that has the calendar and receives the webhooks.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use test_kit::http::{self, HttpMessage};

use crate::between;
use crate::doors::WEBHOOK;
use crate::readers::Reader;
use crate::record::{MAX_WAIT, Record, Sink};

#[derive(Clone, Debug, Default)]
pub struct Request {
    pub method: &'static str,
    pub path: String,
    pub headers: String,
    pub body: String,
}

/// A response that can be passed to the record.
pub trait Recordable {
    /// Returns whether the request was accepted. An accepted form leads to a page that says what is done.
    fn record(&self, sink: &Sink) -> bool;
}

/// The parts of pages that name all statuses for every visitor.
const FIXED_PARTS: [(&str, &str); 8] = [
    ("donotdisturb-always", "\""),
    ("<h2 id=\"quiet\">", "</h2>"),
    (">With quiet hours,", "those hours.</p>"),
    ("> Meetings mean", "</label>"),
    ("<div class=\"clicks\"", "</div>"),
    ("<fieldset class=\"choices\">", "</fieldset>"),
    ("<option", "</option>"),
    ("<symbol", "</symbol>"),
];

const BUSY_REASONS: [&str; 2] = ["no manager answers", "after its deadline"];
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The path of the webhook that reports the other tenant's users.
pub const OTHER_TENANTS_PATH: &str = "/globex";

/// A meeting that lasts, and a private meeting at the same time.
const CALENDAR: &str = "BEGIN:VCALENDAR\r\n\
    BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20241201T090000Z\r\nDTEND:21050201T090000Z\r\nSUMMARY:marker-meeting\r\nEND:VEVENT\r\n\
    BEGIN:VEVENT\r\nUID:2\r\nDTSTART:20250101T090000Z\r\nDTEND:21050101T090000Z\r\nCLASS:PRIVATE\r\n\
    SUMMARY:marker-private-meeting\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

impl Request {
    pub fn new(method: &'static str, path: &str, body: &str) -> Request {
        Request { method, path: path.into(), headers: String::new(), body: body.into() }
    }

    pub fn with(&self, headers: &str) -> Request {
        Request { headers: format!("{}{headers}", self.headers), ..self.clone() }
    }

    /// Repeats the request while the manager is too busy to answer, as a client does. That 503 must not pass for a refusal of the right.
    pub fn send(&self, server: SocketAddr) -> HttpMessage {
        let deadline = Instant::now() + MAX_WAIT;
        loop {
            let response = http::send(server, self.method, &self.path, &self.headers, &self.body);
            if response.status() != 503 || !BUSY_REASONS.iter().any(|reason| response.body.contains(reason)) {
                return response;
            }
            assert!(Instant::now() < deadline, "{self:?}: {response:?}");
            std::thread::sleep(RETRY_AFTER);
        }
    }

    /// Opens an event stream, and waits for its first event. If the stream `lasts`, a thread records the later events.
    pub fn follow(&self, server: SocketAddr, lasts: bool, sink: &Sink) -> bool {
        let mut input =
            http::open(server, self.method, &self.path, &self.headers, &self.body).expect("the API listens");
        let mut response =
            HttpMessage::read_head(&mut input).unwrap_or_else(|error| panic!("{self:?}: {error}"));
        if response.status() != 200 {
            response.read_body(&mut input).expect("the response ends");
            return response.record(sink);
        }
        input.get_ref().set_read_timeout(None).expect("a socket has time-outs");
        let (events, (sender, first)) = (sink.clone(), std::sync::mpsc::channel());
        sink.opened();
        std::thread::spawn(move || {
            for line in input.lines().map_while(Result::ok) {
                events.add(line.as_bytes());
                if line.starts_with("data:") {
                    let _ = sender.send(());
                    if !lasts {
                        break;
                    }
                }
            }
            events.ended();
        });
        assert!(first.recv_timeout(MAX_WAIT).is_ok(), "{sink} waits for the first event");
        response.record(sink)
    }
}

impl Recordable for HttpMessage {
    fn record(&self, sink: &Sink) -> bool {
        let mut body = self.body.clone();
        for (begin, end) in FIXED_PARTS.into_iter().filter(|_| self.header("content-type").contains("html")) {
            let mut parts = body.split(begin);
            let first = parts.next().unwrap_or_default();
            body = parts.fold(first.to_owned(), |kept, part| {
                kept + part.split_once(end).map_or(part, |(_, rest)| rest)
            });
        }
        sink.add(format!("{}{body}", self.head).as_bytes());
        let is_served = (200..300).contains(&self.status()) || self.header("location").contains("done=");
        sink.answered(is_served, &format!("{} {body}", self.status()))
    }
}

/// Starts the web server, which runs until the end of the process.
pub fn serve(record: Record) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has free ports");
    let address = listener.local_addr().expect("a bound socket has an address");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let record = record.clone();
            std::thread::spawn(move || answer(BufReader::new(stream), &record));
        }
    });
    address
}

fn answer(mut input: BufReader<TcpStream>, record: &Record) -> Option<()> {
    let request = HttpMessage::read(&mut input).ok()?.to_string();
    let body = if request.starts_with("GET ") { CALENDAR } else { "" };
    if body.is_empty() {
        let is_other = between(&request, " ", " ") == OTHER_TENANTS_PATH;
        let reader = if is_other { Reader::OtherTenantsWebhook } else { Reader::TenantsWebhook };
        let sink = record.sink(reader, WEBHOOK);
        sink.add(request.as_bytes());
        sink.answered(true, "");
    }
    let response =
        format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    input.get_mut().write_all(response.as_bytes()).ok()
}
