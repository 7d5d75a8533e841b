//! The headers in which reverse proxies name the client of a request: X-Forwarded-For and Forwarded (RFC 7239).
//!
//! Each proxy appends the address of its client, so the lists are read from the end. The API and the WebSockets of phones use them.

use std::net::{IpAddr, SocketAddr};

use hyper::HeaderMap;

pub const FORWARDED: &str = "forwarded";
pub const FORWARDED_FOR: &str = "x-forwarded-for";

/// Returns the last address on the way of a request that is no trusted proxy. `peer` is the other end of the connection.
pub fn client_address(
    peer: SocketAddr,
    headers: &HeaderMap,
    is_proxy: &dyn Fn(IpAddr) -> bool,
) -> SocketAddr {
    if !is_proxy(peer.ip()) {
        return peer;
    }
    let mut last = peer;
    let standard = forwarded_for(headers).filter(|_| !headers.contains_key(FORWARDED_FOR));
    for address in x_forwarded_for(headers).chain(standard) {
        // A configured proxy writes only addresses, so the rest was written by a client.
        let Some(address) = address else { break };
        last = address;
        if !is_proxy(address.ip()) {
            break;
        }
    }
    last
}

/// Returns the entries of X-Forwarded-For, the last one first; `None` for an entry that is no address.
pub fn x_forwarded_for(headers: &HeaderMap) -> impl Iterator<Item = Option<SocketAddr>> {
    let lists = headers.get_all(FORWARDED_FOR).iter().rev();
    lists.flat_map(|list| list.to_str().unwrap_or_default().rsplit(',')).map(|entry| node(entry.trim()))
}

/// Returns the same for Forwarded.
pub fn forwarded_for(headers: &HeaderMap) -> impl Iterator<Item = Option<SocketAddr>> {
    forwarded_values(headers, "for").map(|value| node(value?))
}

/// Returns the value of a parameter in each element of Forwarded, the last element first.
pub fn forwarded_values<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = Option<&'a str>> {
    let lists = headers.get_all(FORWARDED).iter().rev();
    lists.flat_map(|list| rsplit_unquoted(list.to_str().unwrap_or_default(), b',')).map(move |element| {
        let mut pairs = rsplit_unquoted(element, b';').filter_map(|pair| pair.trim().split_once('='));
        pairs.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim_matches('"'))
    })
}

/// Splits at separators outside quotes. Begins at the end, so that an open quote of a client cannot hide what a proxy has appended.
fn rsplit_unquoted(text: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let (text, mut is_quoted) = (rest.take()?, false);
        for (at, byte) in text.bytes().enumerate().rev() {
            if byte == b'"' {
                let backslashes = text[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
                is_quoted ^= backslashes % 2 == 0;
            } else if byte == separator && !is_quoted {
                rest = Some(&text[..at]);
                return Some(&text[at + 1..]);
            }
        }
        Some(text)
    })
}

/// Parses an address, which may have brackets, a port, or an obfuscated port such as `:_a1` (RFC 7239 section 6).
fn node(text: &str) -> Option<SocketAddr> {
    let host = text.split_once(":_").map_or(text, |(host, _)| host).trim_matches(['[', ']']);
    text.parse().ok().or_else(|| Some(SocketAddr::new(host.parse().ok()?, 0)))
}
