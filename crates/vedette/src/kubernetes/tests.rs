//! Tests with an API server on loopback that has one StatefulSet, and a service account in a folder.

use placement::NodeId;
use tempfile::TempDir;
use test_authority::Authority;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

const TOKEN: &str = "the-token-of-this-pod";
const OF_THREE: &str = r#"{"kind": "StatefulSet", "metadata": {"name": "m"}, "spec": {"replicas": 3}}"#;

/// Starts an API server that returns this StatefulSet to requests with the token. Returns the client of the manager `name` and
/// the folder of its service account.
async fn server(set: &'static str, name: &str) -> (anyhow::Result<Kubernetes>, TempDir) {
    let (account, front) = Authority::new().phone_tls(&["127.0.0.1"]);
    std::fs::write(account.path().join("token"), format!("{TOKEN}\n")).unwrap();
    std::fs::write(account.path().join("namespace"), "presence").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            let Ok(mut stream) = front.accept(socket).await else { continue };
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n")
                && stream.read_buf(&mut request).await.is_ok_and(|read| read > 0)
            {}
            let request = String::from_utf8(request).unwrap().to_lowercase();
            let is_asked =
                request.starts_with("get /apis/apps/v1/namespaces/presence/statefulsets/m http/1.1");
            let is_allowed = request.contains(&format!("authorization: bearer {TOKEN}\r\n"));
            let (status, body) = match (is_asked, is_allowed) {
                (true, true) => ("200 OK", set),
                (true, false) => ("403 Forbidden", ""),
                _ => ("404 Not Found", ""),
            };
            let length = body.len();
            let answer =
                format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}");
            let _ = stream.write_all(answer.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    (Kubernetes::new(&address, account.path(), "m", name), account)
}

#[tokio::test]
async fn the_number_of_replicas_is_read_with_the_token_of_the_service_account() {
    let (kubernetes, account) = server(OF_THREE, "m-3").await;
    let kubernetes = kubernetes.unwrap();

    let scale = kubernetes.api.scale().await.unwrap();
    std::fs::write(account.path().join("token"), "another one").unwrap();
    let refused = kubernetes.api.scale().await.unwrap_err().to_string();

    assert!(scale.is_beyond(kubernetes.number) && !scale.is_beyond(2), "{scale:?}");
    assert!(refused.contains("it needs a Role with the verb `get`"), "{refused}");
}

#[tokio::test]
async fn a_ca_that_is_replaced_while_the_pod_runs_is_used_at_once() {
    let (kubernetes, account) = server(OF_THREE, "m-0").await;
    let (api, file) = (kubernetes.unwrap().api, account.path().join("ca.crt"));
    let of_server = std::fs::read(&file).unwrap();

    std::fs::write(&file, Authority::new().pem).unwrap();
    let with_another = api.scale().await;
    std::fs::write(&file, of_server).unwrap();

    assert!(with_another.unwrap_err().to_string().contains("not signed by the trusted CA"));
    assert!(api.scale().await.is_ok());
}

#[tokio::test]
async fn a_manager_whose_name_is_no_pod_of_the_set_is_refused_with_the_remedy() {
    let refused = server(OF_THREE, "manager-1").await.0.err().unwrap().to_string();

    assert!(refused.contains("set it to the name of the pod"), "{refused}");
}

#[test]
fn only_unreachable_members_beyond_the_replicas_are_removed() {
    let scale = Scale { replicas: 3, first: 0, is_deleted: false };
    let member = |name: &str, silent: bool| MemberStatus {
        node: NodeId(1),
        name: name.to_owned(),
        grpc: String::new(),
        sip: String::new(),
        state: cluster::MemberState::Voter,
        error: silent.then(|| "does not answer".to_owned()),
    };
    let members =
        [member("m-1", true), member("m-3", false), member("m-4", true), member("elsewhere-9", true)];

    assert_eq!(not_wanted(scale, "m", &members), ["m-4"]);
    assert!(not_wanted(Scale { replicas: 0, ..scale }, "m", &members).is_empty());
}
