//! SIP requests that reach a manager as those of a trusted peer do through a dispatcher.

use sip::{Message, MessageLimits};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::manager::TestManager;

impl TestManager {
    /// Subscribes bob to alice for 600 s.
    pub async fn subscribe_bob(&self) {
        self.send_sip("SUBSCRIBE", "bob", "Event: presence\r\nExpires: 600\r\n", b"").await;
    }

    /// Sends a request of a user about alice, and waits until it is accepted. The phone then accepts every NOTIFY.
    pub async fn send_sip(&self, method: &str, user: &str, headers: &str, body: &[u8]) {
        let mut stream = BufReader::new(TcpStream::connect(self.sip).await.unwrap());
        let own = stream.get_ref().local_addr().unwrap();
        let id = own.port();
        let head = format!(
            "{method} sip:alice@vedette.test SIP/2.0\r\nVia: SIP/2.0/TCP {own};branch=z9hG4bK{id}\r\nMax-Forwards: 69\r\n\
             Record-Route: <sip:{own};transport=tcp;lr>\r\nContact: <sip:{user}@{own};transport=tcp>\r\n\
             From: <sip:{user}@vedette.test>;tag={id}\r\nP-Asserted-Identity: <sip:{user}@vedette.test>\r\n\
             To: <sip:alice@vedette.test>\r\nCall-ID: {method}-of-{user}\r\nCSeq: 1 {method}\r\n\
             {headers}Content-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
        let response = next_response(&mut stream).await.expect("the manager answers");
        assert!(matches!(response.status(), Some(200..300)), "{method}: {}", response.reason());
        tokio::spawn(async move { next_response(&mut stream).await });
    }
}

/// Accepts NOTIFYs until a response arrives; `None` at the end of the connection.
async fn next_response(stream: &mut BufReader<TcpStream>) -> Option<Message> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|length| *length > 0)?;
        }
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "))?;
        let mut body = vec![0; length.trim().parse().unwrap()];
        stream.read_exact(&mut body).await.ok()?;
        if head.starts_with("SIP/2.0") {
            return Message::parse([head.as_bytes(), &body].concat().into(), &MessageLimits::default()).ok();
        }
        if head.starts_with("NOTIFY") {
            let is_copied = |line: &&str| {
                ["Via:", "From:", "To:", "Call-ID:", "CSeq:"].iter().any(|name| line.starts_with(name))
            };
            let copied: String = head.split_inclusive('\n').filter(is_copied).collect();
            stream
                .write_all(format!("SIP/2.0 200 OK\r\n{copied}Content-Length: 0\r\n\r\n").as_bytes())
                .await
                .ok()?;
        }
    }
}
