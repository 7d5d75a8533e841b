//! Documents about users, through the HTTP API in front of three managers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::VEDETTE;

const TOKEN: &str = "the-token-of-vedette.test";
/// One of them would reach a manager that is behind.
const CHANGES: usize = 100;

#[test]
fn a_changed_list_is_read_at_once_through_every_manager() {
    let folder = tempfile::tempdir().unwrap();
    let settings = folder.path().join("vedette.toml");
    let tokens = format!("[http]\ntokens = [{{ token = \"{TOKEN}\", domain = \"vedette.test\" }}]\n");
    std::fs::write(&settings, tokens).unwrap();
    let server = VEDETTE.up(&["--config", settings.to_str().expect("a plain path")]);
    let mut api = BufReader::new(TcpStream::connect(server.http).unwrap());

    for number in 0..CHANGES {
        let entry = format!("user{number}@vedette.test");
        let put = until_answered(&mut api, "PUT", &format!("{{\"entries\": [\"{entry}\"]}}"));
        assert!(put.contains(&entry), "{put}");

        let read = until_answered(&mut api, "GET", "");

        assert!(read.contains(&entry), "{entry}: {read}");
    }
}

/// Repeats a request while no manager answers in time. An outdated list is an answer.
fn until_answered(api: &mut BufReader<TcpStream>, method: &str, body: &str) -> String {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let answer = request(api, method, body);
        if !answer.contains(r#""code":"timed_out""#) && !answer.contains(r#""code":"unavailable""#) {
            return answer;
        }
        assert!(Instant::now() < deadline, "{answer}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Sends a request about a list over this connection. Returns the body of the response.
fn request(api: &mut BufReader<TcpStream>, method: &str, body: &str) -> String {
    let length = body.len();
    let head = format!(
        "{method} /v1/lists/team@vedette.test HTTP/1.1\r\nHost: api\r\nAuthorization: Bearer {TOKEN}\r\n"
    );
    let request = format!("{head}Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}");
    api.get_mut().write_all(request.as_bytes()).unwrap();
    let head = api.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
    let lengths =
        head.filter_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut answer = vec![0; lengths.last().unwrap_or(0)];
    api.read_exact(&mut answer).unwrap();
    String::from_utf8(answer).unwrap()
}
