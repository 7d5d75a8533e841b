//! Locations (PIDF-LO: RFC 4119, RFC 5139, RFC 5491): who may receive them, and until when.

use jiff::{SignedDuration, Timestamp as Moment};

use super::markup::Node;
use super::pidf;
use crate::time::Timestamp;

/// Parts of the namespaces of positions and addresses: PIDF-LO with its civic addresses, GML, and XMPP's.
const NAMESPACES: [&str; 3] = ["geopriv", "opengis.net", "/protocol/geoloc"];

pub fn is_namespace(uri: &str) -> bool {
    let uri = uri.to_ascii_lowercase();
    NAMESPACES.iter().any(|part| uri.contains(part))
}

/// Returns whether a recipient may still keep the location (RFC 4119 section 2.2.2): until its `retention-expiry`,
/// else for 24 hours from its `timestamp`. Without either, the 24 hours count from its receipt, and a publication is
/// refreshed within them. An invalid expiry counts as past.
pub fn may_be_kept(node: Node, now: Timestamp) -> bool {
    let now = now.date();
    let is_expiry = |inner: &Node| matches!(inner.local(), "retention-expiry" | "retention-expires");
    let mut expiries = node.subtree().filter(is_expiry).peekable();
    if expiries.peek().is_some() {
        let is_ahead = |expiry: Node| Some(now < expiry.text()?.trim().parse::<Moment>().ok()?);
        return expiries.all(|expiry| is_ahead(expiry) == Some(true));
    }
    let timestamp = node.ancestors().find_map(pidf::timestamp).and_then(|text| text.parse::<Moment>().ok());
    timestamp.is_none_or(|timestamp| now.duration_since(timestamp) < SignedDuration::from_hours(24))
}
