//! The examples of the standards, every refusal with its conflict report, and properties of all changes.

mod properties;
mod refusals;
mod rfc4825;
mod usages;

use xcap::{Written, XcapRefusal, XcapTarget};

fn target(uri: &str) -> XcapTarget {
    let (path, query) = uri.split_once('?').map_or((uri, None), |(path, query)| (path, Some(query)));
    XcapTarget::parse(path, query).unwrap_or_else(|refusal| panic!("{uri}: {refusal}"))
}

fn get(document: &str, uri: &str) -> Result<String, XcapRefusal> {
    let found = xcap::read(document.as_bytes(), &target(uri))?;
    Ok(String::from_utf8(found.body).unwrap())
}

/// PUTs with the content type that the URI demands.
fn put(document: Option<&str>, uri: &str, body: &str) -> Result<Written, XcapRefusal> {
    let target = target(uri);
    let content_type = match &target.node {
        None => target.usage.content_type(),
        Some(_) if uri.contains("/@") => "application/xcap-att+xml",
        Some(_) => "application/xcap-el+xml",
    };
    xcap::write(document.map(str::as_bytes), &target, content_type, body.as_bytes())
}

#[track_caller]
fn changed(document: &str, uri: &str, body: &str) -> String {
    let written = put(Some(document), uri, body).unwrap_or_else(|refusal| panic!("{uri}: {refusal}"));
    String::from_utf8(written.document).unwrap()
}

#[track_caller]
fn without(document: &str, uri: &str) -> String {
    let left = xcap::remove(document.as_bytes(), &target(uri));
    let left = left.unwrap_or_else(|refusal| panic!("{uri}: {refusal}"));
    String::from_utf8(left.expect("a part of the document is removed")).unwrap()
}
