//! The requests about people, tenants, tokens, calendars and the audit log.

use std::io::Write;
use std::time::Duration;

use http_client::{Method, Timeouts};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use web::json;

use super::{Body, Client, MAX_ANSWER, STREAM};
use crate::failure::Failure;

/// For requests that the server answers after long work: an import, an erasure, a calendar file.
const PATIENT: Timeouts = Timeouts { total: None, silence: Some(Duration::from_secs(180)) };

type Query<'a> = &'a [(&'a str, &'a str)];

impl Client {
    pub async fn named(&self, name: &str) -> Result<json::NamedAddress, Failure> {
        self.get(&["v1", "names", name], &[]).await
    }

    pub async fn people(&self, query: Query<'_>) -> Result<json::People, Failure> {
        let response = self.open(&["v1", "people"], query, super::ANSWER).await?;
        super::show_warning(&response);
        self.decoded(response).await
    }

    pub async fn person(&self, address: &str) -> Result<json::Person, Failure> {
        self.get(&["v1", "people", address], &[]).await
    }

    pub async fn add_person(&self, person: &json::SetPerson) -> Result<json::Person, Failure> {
        self.change(Method::POST, &["v1", "people"], person).await
    }

    pub async fn set_person(&self, address: &str, person: &json::SetPerson) -> Result<json::Person, Failure> {
        self.change(Method::PATCH, &["v1", "people", address], person).await
    }

    pub async fn erase_person(&self, address: &str) -> Result<json::Erased, Failure> {
        self.require_token()?;
        let url = self.url(&["v1", "people", address])?;
        self.decoded(self.send(Method::DELETE, url, Body::default(), PATIENT).await?).await
    }

    pub async fn export_people(&self, query: Query<'_>, out: &mut impl Write) -> Result<(), Failure> {
        self.copy(self.open(&["v1", "people"], &[query, &[("format", "csv")]].concat(), STREAM).await?, out)
            .await
    }

    pub async fn export_person(&self, address: &str, out: &mut impl Write) -> Result<(), Failure> {
        self.copy(self.open(&["v1", "people", address, "export"], &[], STREAM).await?, out).await
    }

    /// Calls `progress` with the people stored so far and their total. A refused import is a result too, with its rows.
    pub async fn import(
        &self,
        query: Query<'_>,
        file: Vec<u8>,
        mut progress: impl FnMut(u32, usize),
    ) -> Result<json::Imported, Failure> {
        self.require_token()?;
        let body = Body {
            bytes: file.into(),
            kind: "application/octet-stream",
            accept: Some("application/x-ndjson"),
        };
        let url = self.url_with(&["v1", "people", "import"], query)?;
        let (mut response, mut pending) = (self.send(Method::POST, url, body, PATIENT).await?, Vec::new());
        let broken = |reason: String| {
            Failure::NotDone(format!(
                "the import broke off ({reason}): run it again to store the other people"
            ))
        };
        while let Some(bytes) = response.chunk().await.map_err(|error| broken(error.to_string()))? {
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                pending.extend(part);
                if pending.len() > MAX_ANSWER {
                    return Err(broken("a line of the answer is too long".into()));
                }
                if !part.ends_with(b"\n") || pending.trim_ascii().is_empty() {
                    continue;
                }
                match serde_json::from_slice(&std::mem::take(&mut pending))
                    .map_err(|error| broken(error.to_string()))?
                {
                    json::ImportLine::Progress { stored, total } => progress(stored, total),
                    json::ImportLine::Done(imported) => return Ok(imported),
                    json::ImportLine::Failed(json::Refusal { error, hint }) => {
                        return Err(Failure::NotDone(format!("{error}; {hint}")));
                    }
                }
            }
        }
        Err(broken("the answer ended early".into()))
    }

    pub async fn invite(&self, address: &str) -> Result<json::PersonInvited, Failure> {
        self.command(Method::POST, &["v1", "people", address, "invitation"]).await
    }

    pub async fn sessions(&self, address: &str) -> Result<json::PersonSessions, Failure> {
        self.get(&["v1", "people", address, "sessions"], &[]).await
    }

    /// Ends one session, or all sessions of the person.
    pub async fn end_sessions(
        &self,
        address: &str,
        id: Option<&str>,
    ) -> Result<json::PersonSessions, Failure> {
        self.command(
            Method::DELETE,
            &["v1", "people", address, "sessions"].into_iter().chain(id).collect::<Vec<_>>(),
        )
        .await
    }

    pub async fn tenants(&self) -> Result<json::Tenants, Failure> {
        self.get(&["v1", "tenants"], &[]).await
    }

    pub async fn set_tenant(&self, name: &str, tenant: &json::SetTenant) -> Result<json::Tenant, Failure> {
        self.change(Method::PATCH, &["v1", "tenants", name], tenant).await
    }

    pub async fn remove_tenant(&self, name: &str) -> Result<(), Failure> {
        self.delete(&["v1", "tenants", name]).await
    }

    pub async fn tokens(&self) -> Result<json::StoredTokens, Failure> {
        self.get(&["v1", "tokens"], &[]).await
    }

    pub async fn add_token(&self, token: &json::NewToken) -> Result<json::StoredToken, Failure> {
        self.change(Method::POST, &["v1", "tokens"], token).await
    }

    pub async fn revoke_token(&self, id: &str) -> Result<json::StoredToken, Failure> {
        self.command(Method::DELETE, &["v1", "tokens", id]).await
    }

    pub async fn audit(&self, query: Query<'_>) -> Result<json::Audit, Failure> {
        let response = self.open(&["v1", "audit"], query, STREAM).await?;
        super::show_warning(&response);
        self.decoded(response).await
    }

    pub async fn export_audit(&self, query: Query<'_>, out: &mut impl Write) -> Result<(), Failure> {
        self.copy(self.open(&["v1", "audit"], &[query, &[("format", "csv")]].concat(), STREAM).await?, out)
            .await
    }

    pub async fn calendar(&self, address: &str) -> Result<Value, Failure> {
        self.get(&["v1", "calendars", address], &[]).await
    }

    /// `content` is an iCalendar file, or JSON with a URL.
    pub async fn set_calendar(
        &self,
        address: &str,
        query: Query<'_>,
        content: Vec<u8>,
    ) -> Result<Value, Failure> {
        self.require_token()?;
        let body = Body { bytes: content.into(), kind: "application/octet-stream", accept: None };
        let url = self.url_with(&["v1", "calendars", address], query)?;
        self.decoded(self.send(Method::PUT, url, body, PATIENT).await?).await
    }

    pub async fn remove_calendar(&self, address: &str) -> Result<(), Failure> {
        self.delete(&["v1", "calendars", address]).await
    }

    async fn change<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        body: &impl Serialize,
    ) -> Result<T, Failure> {
        self.decoded(self.write(method, path, serde_json::to_string(body)?).await?).await
    }
}
