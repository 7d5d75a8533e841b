//! Requests in few words, with the HTTP client of the product.

use std::fmt::Display;
use std::time::Duration;

use http_client::header::{AUTHORIZATION, CONTENT_TYPE};
use http_client::{
    Bytes, HeaderMap, HttpClient, HttpError, HttpResponse, Method, StatusCode, Timeouts, http,
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tls::InternalTls;

pub struct Client(HttpClient);

pub struct Request {
    client: HttpClient,
    head: http::request::Builder,
    body: Bytes,
}

#[derive(Debug)]
pub struct Response(HttpResponse);

impl Client {
    pub fn new() -> Client {
        Client(HttpClient::new(InternalTls::plain().connector()))
    }

    /// Escapes spaces and other characters of `url` as a browser does.
    pub fn request(&self, method: Method, url: impl AsRef<str>) -> Request {
        let url = url::Url::parse(url.as_ref()).unwrap();
        let head = http::Request::builder().method(method).uri(url.as_str());
        Request { client: self.0.clone(), head, body: Bytes::new() }
    }

    pub fn get(&self, url: impl AsRef<str>) -> Request {
        self.request(Method::GET, url)
    }

    pub fn put(&self, url: impl AsRef<str>) -> Request {
        self.request(Method::PUT, url)
    }

    pub fn post(&self, url: impl AsRef<str>) -> Request {
        self.request(Method::POST, url)
    }

    pub fn delete(&self, url: impl AsRef<str>) -> Request {
        self.request(Method::DELETE, url)
    }
}

impl Request {
    pub fn header(self, name: impl AsRef<str>, value: impl AsRef<[u8]>) -> Request {
        Request { head: self.head.header(name.as_ref(), value.as_ref()), ..self }
    }

    pub fn bearer_auth(self, token: impl Display) -> Request {
        self.header(AUTHORIZATION, format!("Bearer {token}"))
    }

    pub fn body(self, body: impl Into<Bytes>) -> Request {
        Request { body: body.into(), ..self }
    }

    pub fn json(self, body: &Value) -> Request {
        self.header(CONTENT_TYPE, "application/json").body(body.to_string())
    }

    /// Sends a JSON string as a file with that text.
    pub fn json_or_file(self, body: &Value) -> Request {
        match body {
            Value::String(file) => self.body(file.clone()),
            _ => self.json(body),
        }
    }

    pub async fn send(self) -> Result<Response, HttpError> {
        let request = self.head.body(self.body).unwrap();
        self.client.send(request, Timeouts::total(Duration::from_secs(60))).await.map(Response)
    }
}

impl Response {
    pub fn status(&self) -> StatusCode {
        self.0.status
    }

    pub fn headers(&self) -> &HeaderMap {
        &self.0.headers
    }

    pub async fn chunk(&mut self) -> Result<Option<Bytes>, HttpError> {
        self.0.chunk().await
    }

    pub async fn text(mut self) -> Result<String, HttpError> {
        Ok(String::from_utf8(self.0.read(usize::MAX).await?.into()).unwrap())
    }

    pub async fn json<T: DeserializeOwned>(self) -> serde_json::Result<T> {
        serde_json::from_str(&self.text().await.unwrap())
    }
}
