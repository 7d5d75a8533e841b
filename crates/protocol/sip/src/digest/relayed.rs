//! Reads the challenges and credentials that pass between a phone and another server, which alone can check the digest.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::Credentials;
use super::credentials::Parameters;
use crate::{Message, Name, lex};

/// Returns the realm and the nonce of each challenge in a 401 or 407.
pub fn issued_nonces(refusal: &Message) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    let names = [Name::WwwAuthenticate, Name::ProxyAuthenticate];
    names.into_iter().flat_map(|name| refusal.headers(name)).filter_map(|line| {
        let parameters = Parameters(without_scheme(line)?);
        parameters.text("realm").zip(parameters.text("nonce"))
    })
}

/// Returns the credentials that the server has certainly read too. With a second line, a repeated parameter or an escaped quote,
/// the server may have checked the password of another user than this parser finds.
pub fn sole_credentials(request: &Message) -> Option<Credentials<'_>> {
    let mut lines = request.headers(Name::Authorization).chain(request.headers(Name::ProxyAuthorization));
    let line = lines.next()?;
    if lines.next().is_some() {
        return None;
    }
    let mut names = BTreeSet::new();
    for pair in lex::split_text(without_scheme(line)?, b',') {
        let (name, value) = pair.split_once('=')?;
        let name = name.trim().to_ascii_lowercase();
        if !is_token(&name) || !is_plain(value.trim()) || !names.insert(name) {
            return None;
        }
    }
    Credentials::parse(line)
}

fn without_scheme(line: &[u8]) -> Option<&str> {
    let (_, parameters) = str::from_utf8(line).ok()?.split_once([' ', '\t'])?;
    Some(parameters)
}

fn is_plain(value: &str) -> bool {
    match value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(text) => !text.contains(['"', '\\']) && !text.contains(char::is_control),
        None => is_token(value),
    }
}

fn is_token(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}
