//! Shared parts of these tests: captured bodies, irregular documents, the schema validator.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use presence::compositor::{Composed, Contribution, SourceOrigin, compose};
use test_inputs::{Sample, client_messages, outside, skip};

pub const ENTITY: &str = "sip:alice@lab.test";

/// Returns the bodies of the clients' PUBLISH requests, each with the name of its message.
pub fn captured() -> Vec<(String, Vec<u8>)> {
    let requests = client_messages().into_iter().filter(|sample| sample.bytes.starts_with(b"PUBLISH "));
    let bodies = requests.filter_map(|Sample { name, bytes }| {
        let head = bytes.windows(4).position(|end| end == b"\r\n\r\n")? + 4;
        (head < bytes.len()).then(|| (name, bytes[head..].to_vec()))
    });
    bodies.collect()
}

pub fn composed(documents: &[&[u8]]) -> Composed {
    let of_devices: Vec<_> = documents.iter().map(|document| (SourceOrigin::Device, *document)).collect();
    composed_of(&of_devices, false)
}

/// Composes the documents of several sources, each newer than the previous one.
pub fn composed_of(documents: &[(SourceOrigin, &[u8])], reachable: bool) -> Composed {
    let scopes: Vec<String> = (0..documents.len()).map(|at| format!("scope{at}")).collect();
    let numbered = (1..).zip(documents).zip(&scopes);
    let contributions: Vec<_> = numbered
        .map(|((newest, &(origin, document)), scope)| Contribution { scope, newest, document, origin })
        .collect();
    compose(ENTITY, &contributions, reachable)
}

#[track_caller]
pub fn assert_valid(documents: &[(String, Vec<u8>)]) {
    if let Some(mistakes) = mistakes(documents) {
        assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
    }
}

/// Validates documents with the project's schema, and with those of the RFCs if they are present. Returns a text for each document that
/// a schema refuses, or `None` if the check is skipped.
pub fn mistakes(documents: &[(String, Vec<u8>)]) -> Option<Vec<String>> {
    assert!(!documents.is_empty());
    let folder = tempfile::tempdir().unwrap();
    let files: Vec<_> = (0..documents.len()).map(|at| format!("{at}.xml")).collect();
    for (file, (_, document)) in files.iter().zip(documents) {
        std::fs::write(folder.path().join(file), document).unwrap();
    }
    let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/documents/schema/presence.xsd");
    let mut mistakes = Vec::new();
    for schema in [Some(own), outside("data/xsd/all.xsd")].into_iter().flatten() {
        let mut xmllint = Command::new("xmllint");
        xmllint.current_dir(&folder).args(["--nonet", "--noout", "--schema"]).arg(&schema).args(&files);
        let Ok(output) = xmllint.output() else {
            skip("no xmllint in PATH (Debian: libxml2-utils); documents are not validated");
            return None;
        };
        let verdicts = String::from_utf8_lossy(&output.stderr);
        let valid: BTreeSet<_> =
            verdicts.lines().filter_map(|line| line.strip_suffix(" validates")).collect();
        for (file, (name, document)) in
            files.iter().zip(documents).filter(|(file, _)| !valid.contains(file.as_str()))
        {
            let reason = verdicts.lines().find(|line| line.starts_with(file)).unwrap_or(&verdicts);
            mistakes.push(format!(
                "{name}, by {}: {reason}\n{}",
                schema.display(),
                String::from_utf8_lossy(document)
            ));
        }
    }
    Some(mistakes)
}
