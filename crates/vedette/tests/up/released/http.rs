//! A client of the API, and the web server that the stored connectors and calendars name.

use std::io::{BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use test_kit::http::{self, HttpMessage};
use test_kit::{MAX_WAIT, Server};

pub const TOKEN: &str = "the-token-of-the-operator";
const CALENDAR: &str = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20250201T090000Z\r\n\
    DTEND:21050201T090000Z\r\nSUMMARY:Workshop\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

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
        let response = http::send(server.http, method, path, headers, body);
        let may_repeat = matches!((method, response.status()), (_, 503) | ("GET", 504));
        if !may_repeat || Instant::now() >= deadline {
            return response;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Returns the 200 to a GET.
pub fn get(server: &Server, path: &str) -> HttpMessage {
    let response = request(server, "GET", path, "", "");
    assert_eq!(response.status(), 200, "{path}: {response:?}");
    response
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
            |request: &HttpMessage| request.head.starts_with(&start) && request.body.contains(text);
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
    stream.set_read_timeout(Some(MAX_WAIT)).ok()?;
    let request = HttpMessage::read(&mut BufReader::new(&stream)).ok()?;
    let body = if request.head.starts_with("GET ") { CALENDAR } else { "" };
    let response =
        format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).ok()?;
    requests.send(request).ok()
}
