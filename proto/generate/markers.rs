//! Reads the line above each rpc of the API:
//!
//! ```text
//! // +operation: kind=Write, right=Change, level=2, about=presentity
//! ```
//!
//! `kind` is an `OperationKind` and `right` a `Right`. `about` is the field with the address that the right must cover. `name` names
//! the type if the name of the rpc is not unique. The line is a comment and no option, so that a public file compiles without imports.

use std::collections::BTreeMap;

use protox::prost_reflect::MethodDescriptor;

/// The services that no client of the API reaches. Every rpc of every other service must be an operation.
const BETWEEN_SERVERS: &[&str] = &[
    "AccountList",
    "Auth",
    "AuthStream",
    "BackupHealth",
    "BillingHealth",
    "Directory",
    "Membership",
    "PbxLinks",
    "Raft",
    "Routing",
    "SupportLinks",
    "TraceService",
];
const MARKER: &str = "+operation:";

pub fn has_operations(service: &str) -> bool {
    !BETWEEN_SERVERS.contains(&service)
}

/// Returns the values in the line of an rpc. They always have `name`.
pub fn read(method: &MethodDescriptor) -> Option<BTreeMap<String, String>> {
    let file = method.parent_file();
    let source = file.file_descriptor_proto().source_code_info.as_ref()?;
    let location = source.location.iter().find(|location| location.path == method.path())?;
    let (_, line) = location.leading_comments().split_once(MARKER)?;
    let pair = |text: &str| {
        let (key, value) = text.trim().split_once('=')?;
        Some((key.to_owned(), value.to_owned()))
    };
    let mut values: BTreeMap<_, _> = line.split(',').map(pair).collect::<Option<_>>()?;
    values.entry("name".to_owned()).or_insert_with(|| method.name().to_owned());
    Some(values)
}
