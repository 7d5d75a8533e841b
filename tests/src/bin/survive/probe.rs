//! Checks that every manager accepts every entity-tag: refreshes each at each manager over the TCP port that dispatchers use,
//! so that no dispatcher chooses another manager.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::Bytes;
use sip::{Frame, Message, MessageLimits, Name, StreamFramer};

use crate::cluster::Number;
use crate::request::{Identity, Via, retry_after};

/// The current entity-tag of a presentity; it changes with each refresh.
#[derive(Clone, Debug)]
pub struct Publication {
    pub uri: String,
    pub tag: String,
}

/// A refresh that was not answered 200.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refused {
    pub manager: Number,
    pub status: u16,
}

/// Timer F, as for a phone.
const TIMER_F: Duration = Duration::from_secs(32);
/// The most 503 answers to one refresh.
const TRIES: u32 = 10;

/// Refreshes all entity-tags at all managers. A refused refresh keeps the old tag.
pub fn refresh_everywhere(
    managers: &BTreeMap<Number, SocketAddr>,
    publications: &mut [Publication],
) -> anyhow::Result<Vec<Refused>> {
    let mut refused = Vec::new();
    for (&manager, address) in managers {
        let mut connection = Connection::open(*address)?;
        for publication in &mut *publications {
            match connection.refresh(publication)? {
                Ok(tag) => publication.tag = tag,
                Err(status) => refused.push(Refused { manager, status }),
            }
        }
    }
    Ok(refused)
}

/// A connection to a manager.
struct Connection {
    stream: TcpStream,
    framer: StreamFramer,
    me: SocketAddr,
    sent: u32,
}

impl Connection {
    fn open(manager: SocketAddr) -> anyhow::Result<Connection> {
        let stream = TcpStream::connect(manager)
            .with_context(|| format!("cannot connect to the manager at {manager}"))?;
        stream.set_read_timeout(Some(TIMER_F))?;
        stream.set_nodelay(true)?;
        let me = stream.local_addr()?;
        Ok(Connection { stream, framer: StreamFramer::new(MessageLimits::default()), me, sent: 0 })
    }

    /// Returns the new entity-tag, or the status of the refusal.
    fn refresh(&mut self, publication: &Publication) -> anyhow::Result<Result<String, u16>> {
        for _ in 0..TRIES {
            let answer = self.ask(publication)?;
            match answer.status().unwrap_or_default() {
                200 => {
                    let tag = answer.text(Name::SipEtag).context("a 200 to PUBLISH has no SIP-ETag")?;
                    return Ok(Ok(tag.to_owned()));
                }
                503 => std::thread::sleep(retry_after(&answer).unwrap_or(Duration::from_secs(1))),
                status => return Ok(Err(status)),
            }
        }
        Ok(Err(503))
    }

    fn ask(&mut self, publication: &Publication) -> anyhow::Result<Message> {
        self.sent += 1;
        // Entity-tags are unique, so this branch is too, even if the system reuses the port.
        let name = format!("probe-{}-{}", publication.tag, self.sent);
        let via = Via { transport: "TCP", me: self.me, branch: format!("z9hG4bK{name}") };
        let mut identity = Identity {
            from: publication.uri.clone(),
            from_tag: "probe".to_owned(),
            to: format!("<{}>", publication.uri),
            call_id: name,
            cseq: 0,
        };
        let request =
            identity.next("PUBLISH", &publication.uri, &via).header(Name::SipIfMatch, &publication.tag);
        self.stream.write_all(&request.finish())?;
        loop {
            let message = Message::parse(self.read()?, &MessageLimits::default())?;
            let ours = message.via().is_ok_and(|top| top.branch == Some(&via.branch));
            if ours && message.status().is_some_and(|status| status >= 200) {
                return Ok(message);
            }
        }
    }

    fn read(&mut self) -> anyhow::Result<Bytes> {
        let mut buffer = [0; 16 * 1024];
        loop {
            match self.framer.next().transpose()? {
                Some(Frame::Message(framed)) => return Ok(framed.bytes().clone()),
                Some(Frame::KeepAlive) => continue,
                None => {}
            }
            match self.stream.read(&mut buffer).context("a manager did not answer a refresh")? {
                0 => bail!("a manager closed the connection"),
                length => self.framer.push(&buffer[..length]),
            }
        }
    }
}
