//! Single SIP requests to a PBX, for its check and for the detection of its kind.
//!
//! They pass a dispatcher as subscriptions do ([`sip::remote`]), so they meet the same firewall and the same rule of trust.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use catalogue::succession::is_extension;
use catalogue::{Catalogue, PeopleQuery};
use pbx::CheckedPbx;
use pbx::check::PbxResponse;
use proto::v1::{Person, SourceKind};
use ring::rand::{SecureRandom, SystemRandom};
use sip::digest::Challenge;
use sip::remote::{RemoteServer, SubscriberTag};
use sip::{Message, Name, RequestWriter, Secret};
use subscription_manager::office::Links;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

pub struct PbxClient {
    links: Links,
    sent_by: String,
    route_key: Secret,
}

/// A request, and its repetitions with credentials.
struct Exchange<'a> {
    client: &'a PbxClient,
    dispatcher: SocketAddr,
    server: &'a RemoteServer,
    from: &'a str,
    random: u128,
    cseq: u32,
}

/// T1 of RFC 3261. A request is given up after two of these intervals, because a client of the API waits.
const RETRANSMIT: Duration = Duration::from_millis(500);
/// The people among whom a sender is searched. The search is repeated for as long as a PBX of an unknown kind is silent.
const MAX_SEARCHED: usize = 500;
/// The status with which a dispatcher answers a request that it cannot send.
const FLOW_FAILED: u16 = 430;

impl PbxClient {
    pub fn new(links: Links, sent_by: String, secret: &Secret) -> PbxClient {
        PbxClient { links, sent_by, route_key: secret.derive(RemoteServer::KEY) }
    }

    /// Returns the connected dispatchers.
    pub fn dispatchers(&self) -> watch::Receiver<BTreeMap<SocketAddr, presence_agent::LinkId>> {
        self.links.reached()
    }

    /// Sends OPTIONS to one server after another. Returns the first server that answers.
    pub async fn options(
        &self,
        pbx: &CheckedPbx,
        from: &str,
        servers: &[RemoteServer],
    ) -> Result<(RemoteServer, PbxResponse), String> {
        let mut first_failure = None;
        for server in servers {
            match self.exchange(from, server)?.send("OPTIONS", &registrar(pbx), &[]).await {
                Ok(response) => return Ok((server.clone(), PbxResponse::of(&response))),
                Err(reason) => first_failure = first_failure.or(Some(reason)),
            }
        }
        Err(first_failure.unwrap_or_else(|| "the PBX has no address".to_owned()))
    }

    /// Sends a REGISTER without a Contact, which changes nothing, and does not answer its challenge.
    pub async fn query_bindings(
        &self,
        pbx: &CheckedPbx,
        from: &str,
        server: &RemoteServer,
    ) -> Result<PbxResponse, String> {
        let response = self.exchange(from, server)?.send("REGISTER", &registrar(pbx), &[]).await?;
        Ok(PbxResponse::of(&response))
    }

    /// Subscribes to the account's own lamp. The subscription ends when its first NOTIFY is refused; Asterisk rejects `Expires: 0`.
    pub async fn subscribe(&self, pbx: &CheckedPbx, server: &RemoteServer) -> Result<PbxResponse, String> {
        let uri = pbx.uri_in(&pbx.settings.domain);
        let mut exchange = self.exchange(&uri, server)?;
        let mut lines = vec![
            (Name::Event, "dialog".to_owned()),
            (Name::Accept, "application/dialog-info+xml".to_owned()),
            (Name::Expires, "120".to_owned()),
        ];
        if pbx.account.is_none() {
            lines.push((Name::PAssertedIdentity, format!("<{uri}>")));
        }
        // A proxy and the PBX may each challenge once (RFC 3261 section 22.3). A second challenge of either means a wrong password.
        let mut answered = Vec::new();
        loop {
            let response = exchange.send("SUBSCRIBE", &uri, &lines).await?;
            let challenge = Challenge::of(&response).filter(|_| !answered.contains(&response.status()));
            let Some((challenge, account)) = challenge.zip(pbx.account.as_ref()) else {
                return Ok(PbxResponse::of(&response));
            };
            lines.push(challenge.answer(account, "SUBSCRIBE", &uri, &format!("{:x}", exchange.random)));
            answered.push(response.status());
        }
    }

    fn exchange<'a>(&'a self, from: &'a str, server: &'a RemoteServer) -> Result<Exchange<'a>, String> {
        let mut bytes = [0; 16];
        SystemRandom::new().fill(&mut bytes).map_err(|_| "this system has no random numbers")?;
        let random = u128::from_be_bytes(bytes);
        let dispatchers: Vec<_> = self.dispatchers().borrow().keys().copied().collect();
        let dispatcher = dispatchers.get(random as usize % dispatchers.len().max(1));
        let dispatcher = *dispatcher.ok_or("no dispatcher is connected; start a dispatcher")?;
        Ok(Exchange { client: self, dispatcher, server, from, random, cseq: 0 })
    }
}

impl Exchange<'_> {
    /// Returns the final response.
    async fn send(&mut self, method: &str, uri: &str, lines: &[(Name, String)]) -> Result<Message, String> {
        self.cseq += 1;
        let PbxClient { links, sent_by, route_key } = self.client;
        let RemoteServer { transport, address, .. } = self.server;
        let branch = format!("z9hG4bKcheck{:x}x{}", self.random, self.cseq);
        // No subscriber has this tag.
        let tag = SubscriberTag { manager: 0, group: 0, number: u64::MAX, random: self.random };
        let request = RequestWriter::new(method, uri)
            .header(Name::Via, format_args!("SIP/2.0/TCP {sent_by};branch={branch}"))
            .header(Name::MaxForwards, 70)
            .header(Name::Route, self.server.route(route_key))
            .header(Name::From, format_args!("<{}>;tag={tag}", self.from))
            .header(Name::To, format_args!("<{}>", self.from))
            .header(Name::CallId, format_args!("{:x}", self.random))
            .header(Name::CSeq, format_args!("{} {method}", self.cseq))
            .header(Name::UserAgent, "Vedette");
        let request =
            lines.iter().fold(request, |request, (name, value)| request.header(name, value)).finish();

        let (sender, mut receiver) = oneshot::channel();
        let _awaited = links.awaited().insert(branch, sender);
        links.send(self.dispatcher, request.clone());
        let mut response = timeout(RETRANSMIT, &mut receiver).await;
        if response.is_err() {
            if !transport.reliable() {
                links.send(self.dispatcher, request);
            }
            response = timeout(RETRANSMIT, receiver).await;
        }
        match response {
            Ok(Ok(response)) if response.status() != Some(FLOW_FAILED) => Ok(response),
            Ok(_) => Err(format!(
                "a dispatcher cannot send to {address} over {transport}; check `server`, and see the dispatcher's log"
            )),
            Err(_) => Err(format!(
                "{address} does not answer {method} over {transport}; check `server`, and that its firewall admits the dispatchers"
            )),
        }
    }
}

/// Returns the sender of the requests without a password: the account, or else an extension that the PBX has named. Asterisk logs each
/// request of an unknown sender as a failed log-in, and fail2ban would ban the address of all phones after a few checks.
pub fn known_sender(pbx: &CheckedPbx, catalogue: &Catalogue) -> String {
    let domain = &pbx.settings.domain;
    let query = PeopleQuery { domains: std::slice::from_ref(domain), ..PeopleQuery::default() };
    if pbx.settings.user.is_none()
        && let Some(person) =
            catalogue.find(query).take(MAX_SEARCHED).map(|found| found.person()).find(is_known_at_pbx)
        && let Some((extension, _)) = person.address.split_once('@')
    {
        return format!("sip:{extension}@{}", pbx.host_in(domain));
    }
    pbx.uri_in(domain)
}

fn is_known_at_pbx(person: &Person) -> bool {
    let is_listed = person.provenance.as_ref().is_some_and(|origin| origin.numbered_by() == SourceKind::Pbx);
    is_extension(&person.address) && (is_listed || person.vouching.is_some())
}

fn registrar(pbx: &CheckedPbx) -> String {
    format!("sip:{}", pbx.host_in(&pbx.settings.domain))
}
