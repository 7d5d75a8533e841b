//! Writes the module `op` from the line above each rpc.

use protox::prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};

use crate::markers;

/// The rights that are decided for an address.
const ABOUT_ADDRESS: &[&str] = &["ReadState", "ReadPrivate", "SetStatus", "Change", "StartCall", "OwnRecord"];

pub fn module(pool: &DescriptorPool) -> Result<String, String> {
    let mut code = String::new();
    let mut rows = String::new();
    for service in pool.services().filter(|service| markers::has_operations(service.name())) {
        for method in service.methods() {
            let in_line =
                |error| format!("{}: the line `// +operation:` above the rpc {error}", method.full_name());
            let (name, definition) = operation(&method).map_err(in_line)?;
            code += &definition;
            rows += &format!("{name}::INFO, ");
        }
    }
    Ok(format!("{code}/// Every operation.\npub const ALL: &[OperationInfo] = &[{rows}];\n"))
}

/// Returns the name of the type and its definition.
fn operation(method: &MethodDescriptor) -> Result<(String, String), String> {
    let mut values = markers::read(method).ok_or("is missing or malformed; see proto/generate/markers.rs")?;
    let mut take = |key: &str| values.remove(key).ok_or(format!("lacks `{key}`"));
    let name = take("name")?;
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

    let mut definition = format!(
        r#"/// `{service}.{rpc}`
        pub struct {name};
        impl Operation for {name} {{
            type Request = v1::{request};
            type Message = v1::{message};
            const INFO: OperationInfo = OperationInfo {{
                name: "{name}", path: "/{service}/{rpc}", kind: OperationKind::{kind}, right: Right::{right}, level: {level},
                is_stream: {is_stream},
            }};
            {methods}
        }}
        "#,
        service = method.parent_service().full_name(),
        rpc = method.name(),
        request = method.input().name(),
        message = method.output().name(),
        is_stream = method.is_server_streaming(),
    );
    if !kind.starts_with("Write") {
        definition += &format!("impl Unstamped for {name} {{}}\n");
    }
    Ok((name, definition))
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
