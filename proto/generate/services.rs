//! Writes the servers of the services that consist of operations, and the `OperationCodec` of each operation.
//!
//! tonic's generator would give each rpc a copy of the server's code, in every crate that serves the rpc. These servers only choose a
//! method by its path, and leave the rest to `rpc::server`.
//!
//! The traits do without `async_trait`. Under the lifetime bounds that it adds, rustc does not cache which types are `Send`, and
//! checks all types of a manager again for each method, which takes minutes.

use protox::prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor};

use crate::markers;

pub fn of_operations(pool: &DescriptorPool) -> String {
    let mut code = String::new();
    for service in pool.services().filter(|service| markers::has_operations(service.name())) {
        code += &server(&service);
        code.extend(service.methods().filter_map(|method| call(&method)));
    }
    code
}

/// Rewrites the traits of tonic's servers, so that they are implemented by plain `async fn` too.
pub fn without_async_trait(servers: &str) -> String {
    let servers = servers.replace("#[async_trait]\n", "");
    let mut methods = servers.split("async fn ");
    let mut code = methods.next().unwrap_or_default().to_owned();
    for method in methods {
        let (declaration, rest) = method.split_once(';').expect("tonic's methods have no default body");
        let (head, output) = declaration.split_once("->").expect("each method has a result");
        code += &format!("fn {head} -> impl Future<Output = {output}> + Send;{rest}");
    }
    code
}

fn server(service: &ServiceDescriptor) -> String {
    let name = service.name();
    let full_name = service.full_name();
    let mut declarations = String::new();
    let mut boxed_declarations = String::new();
    let mut boxed_methods = String::new();
    let mut arms = String::new();
    for method in service.methods() {
        let function = snake_case(method.name());
        let request = format!("proto::v1::{}", method.input().name());
        let mut reply = format!("proto::v1::{}", method.output().name());
        let mut answer = "answer_once";
        if method.is_server_streaming() {
            reply = format!("crate::ReplyStream<{reply}>");
            answer = "answer_with_stream";
        }
        let head = format!("fn {function}(&self, request: Request<{request}>)");
        declarations +=
            &format!("{head} -> impl Future<Output = Result<Response<{reply}>, Status>> + Send;\n");
        boxed_declarations += &format!("{head} -> PendingReply<'_, {reply}>;\n");
        boxed_methods += &format!(
            "{head} -> PendingReply<'_, {reply}> {{ Box::pin({name}::{function}(self, request)) }}\n"
        );
        arms += &format!(
            "\"/{full_name}/{rpc}\" => |service, request| Ok({answer}(service.{function}(decoded(request)?))),\n",
            rpc = method.name(),
        );
    }
    format!(
        r#"pub mod {module}_server {{
            use tonic::{{Request, Response, Status}};

            use crate::server::*;

            /// The methods of `{full_name}`.
            pub trait {name}: Send + Sync + 'static {{
                {declarations}
            }}

            /// The same methods with boxed futures, as a trait object needs them.
            pub trait Boxed: Send + Sync + 'static {{
                {boxed_declarations}
            }}

            impl<T: {name}> Boxed for T {{
                {boxed_methods}
            }}

            pub type {name}Server = OperationServer<dyn Boxed>;

            impl {name}Server {{
                pub fn new(service: impl {name}) -> Self {{
                    OperationServer::of(std::sync::Arc::new(service))
                }}
            }}

            impl Methods for dyn Boxed {{
                const SERVICE: &'static str = "{full_name}";

                fn find(path: &str) -> Option<Method<Self>> {{
                    let method: Method<Self> = match path {{
                        {arms}
                        _ => return None,
                    }};
                    Some(method)
                }}
            }}
        }}
        "#,
        module = snake_case(name),
    )
}

/// Returns `None` for an rpc without its line, which the build of `proto` reports.
fn call(method: &MethodDescriptor) -> Option<String> {
    let name = markers::read(method)?.remove("name")?;
    let (reply, read) = if method.is_server_streaming() {
        ("crate::ReceivedStream<Self::Message>", "into_stream")
    } else {
        ("Self::Message", "into_message")
    };
    Some(format!(
        "impl crate::OperationCodec for proto::op::{name} {{
            type Reply = {reply};

            fn encode(request: &Self::Request) -> bytes::Bytes {{
                crate::codec::encode(request)
            }}

            fn decode(reply: crate::EncodedReply) -> Result<Self::Reply, tonic::Status> {{
                reply.{read}()
            }}
        }}
        "
    ))
}

fn snake_case(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push('_');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}
