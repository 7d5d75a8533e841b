//! A client of the API, and the web server that the stored connectors and calendars name.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::server::Server;

pub const TOKEN: &str = "the-token-of-the-operator";
/// The longest time for a request or a response on a busy machine; after it a test fails.
pub const MAX_WAIT: Duration = Duration::from_secs(20);
const CALENDAR: &str = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20250201T090000Z\r\n\
    DTEND:21050201T090000Z\r\nSUMMARY:Workshop\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

/// A request or a response.
#[derive(Debug)]
pub struct HttpMessage {
    pub start_line: String,
    headers: Vec<(String, String)>,
    pub body: String,
}

/// Answers a GET with a calendar, and collects all other requests.
pub struct WebServer {
    pub address: SocketAddr,
    requests: mpsc::Receiver<HttpMessage>,
    received: Vec<HttpMessage>,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// Sends a request with the operator's token.
pub fn request(server: &Server, method: &str, path: &str, headers: &str, body: &str) -> HttpMessage {
    send(server, method, path, &format!("Authorization: Bearer {TOKEN}\r\n{headers}"), body)
}

/// Sends a request, and repeats it as a client may: after a 503, which has changed nothing, and a GET also after a 504.
pub fn send(server: &Server, method: &str, path: &str, headers: &str, body: &str) -> HttpMessage {
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        let response = send_once(server, method, path, headers, body);
        let may_repeat = matches!((method, response.status()), (_, "503") | ("GET", "504"));
        if !may_repeat || Instant::now() >= deadline {
            return response;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn send_once(server: &Server, method: &str, path: &str, headers: &str, body: &str) -> HttpMessage {
    let mut stream = TcpStream::connect(server.http).expect("the API listens");
    // With HTTP/1.0 no response has chunks.
    let head = format!("{method} {path} HTTP/1.0\r\nHost: api\r\n{headers}");
    let request = format!("{head}Content-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).expect("the API reads");
    HttpMessage::read(&stream).expect("the API responds")
}

/// Returns the 200 to a GET.
pub fn get(server: &Server, path: &str) -> HttpMessage {
    let response = request(server, "GET", path, "", "");
    assert_eq!(response.status(), "200", "{path}: {response:?}");
    response
}

impl HttpMessage {
    pub fn status(&self) -> &str {
        self.start_line.split(' ').nth(1).unwrap_or_default()
    }

    /// Returns an empty text for a missing header.
    pub fn header(&self, name: &str) -> &str {
        self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("the body is JSON")
    }

    fn read(stream: &TcpStream) -> Option<HttpMessage> {
        stream.set_read_timeout(Some(MAX_WAIT)).ok()?;
        let mut reader = BufReader::new(stream);
        let mut head = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let start_line = head.next()?;
        let header = |line: String| line.split_once(": ").map(|(name, value)| (name.into(), value.into()));
        let mut message =
            HttpMessage { start_line, headers: head.filter_map(header).collect(), body: String::new() };
        let without_length = if message.start_line.starts_with("HTTP/") { u64::MAX } else { 0 };
        let length = message.header("Content-Length").parse().unwrap_or(without_length);
        reader.take(length).read_to_string(&mut message.body).ok()?;
        Some(message)
    }
}

impl WebServer {
    pub fn start(address: SocketAddr) -> WebServer {
        let listener = TcpListener::bind(address).expect("no other program uses the address in the data");
        let ((sender, requests), is_stopped) = (mpsc::channel(), Arc::new(AtomicBool::new(false)));
        let stop = is_stopped.clone();
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming().take_while(|_| !stop.load(Ordering::SeqCst)).flatten() {
                let sender = sender.clone();
                std::thread::spawn(move || serve(stream, &sender));
            }
        });
        WebServer { address, requests, received: Vec::new(), is_stopped, thread: Some(thread) }
    }

    /// Waits for a request with this method and path whose body contains `text`.
    pub fn received(&mut self, method_and_path: &str, text: &str) -> HttpMessage {
        let (start, deadline) = (format!("{method_and_path} "), Instant::now() + MAX_WAIT);
        let is_wanted =
            |request: &HttpMessage| request.start_line.starts_with(&start) && request.body.contains(text);
        loop {
            if let Some(index) = self.received.iter().position(is_wanted) {
                return self.received.remove(index);
            }
            let request = self.requests.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            self.received.push(request.unwrap_or_else(|_| panic!("no {method_and_path} with {text:?}")));
        }
    }
}

impl Drop for WebServer {
    /// Frees the address for the next test.
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        if let (Ok(_wakes_it), Some(thread)) = (TcpStream::connect(self.address), self.thread.take()) {
            let _ = thread.join();
        }
    }
}

fn serve(mut stream: TcpStream, requests: &mpsc::Sender<HttpMessage>) -> Option<()> {
    let request = HttpMessage::read(&stream)?;
    let body = if request.start_line.starts_with("GET ") { CALENDAR } else { "" };
    let response =
        format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).ok()?;
    requests.send(request).ok()
}
