//! Writes the module `op` from the line above each rpc:
//!
//! ```text
//! // +operation: kind=Write, right=Change, level=2, about=presentity
//! ```
//!
//! `kind` is an `OperationKind` and `right` a `Right`. `about` is the field with the address that the right must cover. `name` names
//! the type if the name of the rpc is not unique. The line is a comment and no option, so that a public file compiles without imports.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};

/// The services that no client of the API reaches. Every rpc of every other service must be an operation.
const BETWEEN_SERVERS: &[&str] = &[
    "AccountList",
    "Auth",
    "AuthStream",
    "BackupHealth",
    "BillingHealth",
    "Directory",
    "Groups",
    "Membership",
    "PbxLinks",
    "Raft",
    "Routing",
    "SupportLinks",
    "TraceService",
];
/// The rights that are decided for an address.
const ABOUT_ADDRESS: &[&str] = &["ReadState", "ReadPrivate", "SetStatus", "Change", "StartCall", "OwnRecord"];
const MARKER: &str = "+operation:";

pub fn module(pool: &DescriptorPool) -> Result<String, String> {
    let mut code = String::new();
    let mut rows = String::new();
    for service in pool.services().filter(|service| !BETWEEN_SERVERS.contains(&service.name())) {
        for method in service.methods() {
            let in_line =
                |error| format!("{}: the line `// {MARKER}` above the rpc {error}", method.full_name());
            let (name, definition) = operation(&method).map_err(in_line)?;
            code += &definition;
            rows += &format!("{name}::INFO, ");
        }
    }
    Ok(format!("{code}/// Every operation.\npub const ALL: &[OperationInfo] = &[{rows}];\n"))
}

/// Returns the name of the type and its definition.
fn operation(method: &MethodDescriptor) -> Result<(String, String), String> {
    let mut values = marker(method).ok_or("is missing or malformed; see proto/generate/operations.rs")?;
    let mut take = |key: &str| values.remove(key).ok_or(format!("lacks `{key}`"));
    let name = take("name").unwrap_or_else(|_| method.name().to_owned());
    let kind = take("kind")?;
    let right = take("right")?;
    let level = take("level")?;

    let mut methods = String::new();
    if ABOUT_ADDRESS.contains(&&*right) {
        let field = take("about")?.replace('.', ".get_or_insert_default().");
        methods += &format!(
            "fn address(request: &mut Self::Request) -> Option<&mut String> {{ Some(&mut request.{field}) }}\n"
        );
    }
    if let Some(field) = scope(&method.input(), 2) {
        methods += &format!(
            "fn scope(request: &mut Self::Request) -> Option<&mut v1::ConnectorRights> {{ Some(request{field}) }}\n"
        );
    }
    if right == "SetStatus" {
        methods += "fn right(request: &Self::Request) -> Right {
            if request.is_chosen_status() { Right::SetStatus } else { Right::Change }
        }\n";
    }
    if let Some(key) = values.keys().next() {
        return Err(format!("has `{key}`, which has no meaning there"));
    }

    let (reply, receive) = if method.is_server_streaming() {
        ("Streaming<Self::Message>", "Ok(response)")
    } else {
        ("Self::Message", "only_message(response).await")
    };
    let mut definition = format!(
        r#"/// `{service}.{rpc}`
        pub struct {name};
        impl Operation for {name} {{
            type Request = v1::{request};
            type Message = v1::{message};
            type Reply = {reply};
            const INFO: OperationInfo = OperationInfo {{
                name: "{name}", path: "/{service}/{rpc}", kind: OperationKind::{kind}, right: Right::{right}, level: {level},
            }};
            {methods}
            async fn receive(response: Streaming<Self::Message>) -> Result<Self::Reply, tonic::Status> {{ {receive} }}
        }}
        "#,
        service = method.parent_service().full_name(),
        rpc = method.name(),
        request = method.input().name(),
        message = method.output().name(),
    );
    if !kind.starts_with("Write") {
        definition += &format!("impl Unstamped for {name} {{}}\n");
    }
    Ok((name, definition))
}

fn marker(method: &MethodDescriptor) -> Option<BTreeMap<String, String>> {
    let file = method.parent_file();
    let source = file.file_descriptor_proto().source_code_info.as_ref()?;
    let location = source.location.iter().find(|location| location.path == method.path())?;
    let (_, line) = location.leading_comments().split_once(MARKER)?;
    let pair = |text: &str| {
        let (key, value) = text.trim().split_once('=')?;
        Some((key.to_owned(), value.to_owned()))
    };
    line.split(',').map(pair).collect()
}

/// Returns the way from a request to its `ConnectorRights`, through at most `depth` fields.
fn scope(message: &MessageDescriptor, depth: u32) -> Option<String> {
    if message.name() == "ConnectorRights" {
        return Some(String::new());
    }
    message.fields().find_map(|field| {
        let rest = scope(field.kind().as_message()?, depth.checked_sub(1)?)?;
        Some(format!(".{}.get_or_insert_default(){rest}", field.name()))
    })
}
