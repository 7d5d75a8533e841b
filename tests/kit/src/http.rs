//! An HTTP client with one connection for each request. It uses HTTP/1.0, so that no response has chunks.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::Value;

use crate::wait::MAX_WAIT;

/// A request or a response. It is displayed as it was on the wire.
#[derive(Debug)]
pub struct HttpMessage {
    /// The first line and the header lines, with the empty line.
    pub head: String,
    pub body: String,
}

/// Sends a request and returns its response. Each line of `headers` ends with CRLF.
#[track_caller]
pub fn send(server: SocketAddr, method: &str, path: &str, headers: &str, body: &str) -> HttpMessage {
    match try_send(server, method, path, headers, body) {
        Ok(response) => response,
        Err(error) => panic!("{method} {path} gets no response: {error}"),
    }
}

/// Like [`send`], for a server that may not run.
pub fn try_send(
    server: SocketAddr,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
) -> io::Result<HttpMessage> {
    HttpMessage::read(&mut open(server, method, path, headers, body)?)
}

/// Sends a request and returns the connection, for a response that is a stream.
pub fn open(
    server: SocketAddr,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
) -> io::Result<BufReader<TcpStream>> {
    let mut stream = TcpStream::connect(server)?;
    stream.set_read_timeout(Some(MAX_WAIT))?;
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.0\r\nHost: {server}\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes())?;
    Ok(BufReader::new(stream))
}

/// Returns the header line with this token.
pub fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}\r\n")
}

impl HttpMessage {
    /// Reads a whole message.
    pub fn read(input: &mut impl BufRead) -> io::Result<HttpMessage> {
        let mut message = HttpMessage::read_head(input)?;
        message.read_body(input)?;
        Ok(message)
    }

    /// Reads a message up to its body.
    pub fn read_head(input: &mut impl BufRead) -> io::Result<HttpMessage> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if input.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(HttpMessage { head, body: String::new() })
    }

    /// Reads the body of a request by its Content-Length, and the body of a response to the end of the connection.
    pub fn read_body(&mut self, input: &mut impl BufRead) -> io::Result<()> {
        let is_response = self.head.starts_with("HTTP/");
        let length = if is_response { u64::MAX } else { self.header("Content-Length").parse().unwrap_or(0) };
        let mut body = Vec::new();
        input.take(length).read_to_end(&mut body)?;
        self.body = String::from_utf8_lossy(&body).into_owned();
        Ok(())
    }

    /// Returns the status code of a response.
    pub fn status(&self) -> u16 {
        self.head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a response has a status code")
    }

    /// Returns the value of the first header with this name; an empty text if there is none.
    pub fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(known, _)| known.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
    }

    /// Returns the body, which must be JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error} in {self}"))
    }
}

impl fmt::Display for HttpMessage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", self.head, self.body)
    }
}
