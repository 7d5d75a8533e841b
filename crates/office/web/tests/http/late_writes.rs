//! Delays every write in the list of operations on its way to the manager, and lets a later write or an erasure overtake it.

use http_client::Method;
use proto::v1::{PublishRequest, StatusRequest};
use proto::{OperationInfo, Right, op};
use rpc::v1::admin_client::AdminClient;
use rpc::v1::presence_client::PresenceClient;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tonic::Code;

use crate::client::{Request, Response};
use crate::connectors::allow_loopback;
use crate::link::{DelayedCall, Fault};
use crate::manager::{Setup, TestManager};
use crate::pages::Browser;
use crate::server::{Api, TOKEN, nowhere, until};

/// The writes without a case, each with the reason.
const WITHOUT_CASE: [(&str, &str); 2] = [
    ("StartCall", "it stores nothing, and needs a PBX"),
    ("FinishLogin", "it needs an OpenID provider, and stores by the same function as SetPassword"),
];
const AUDIT: &str = "/v1/audit";

struct Case {
    /// Sent before the write, and again to overtake it.
    other: Step,
    write: Step,
    /// The path that shows the effect of the write.
    read: String,
}

enum Step {
    Http(Method, String, Value),
    /// Sets the password of the person with this path.
    AcceptInvitation(String),
    LogOut,
}

#[tokio::test]
async fn no_write_is_stored_after_its_deadline() {
    let (manager, api) =
        Api::with_setup(Setup { adjust_office: allow_loopback, ..Setup::with_globex() }).await;
    api.operate(Method::POST, "/v1/tokens", json!({"name": "own", "role": "operator"})).await;
    api.add_person("double", "First").await;
    let mut waiting = Vec::new();
    for operation in writes() {
        // A password needs an account.
        let user =
            if operation.name == "SetPassword" { "carol".to_owned() } else { operation.name.to_lowercase() };
        api.add_person(&user, "First").await;
        let case = case(operation, &user).await;
        case.other.perform(&api).await;
        let (delayed, _) = hold(&manager, &api, operation, &case.write, TOKEN).await;
        let sent = manager.link.calls(method(operation)).pop().unwrap();
        let deadline: u64 = sent.header("vedette-deadline").parse().expect(operation.name);
        waiting.push((operation.name, case, delayed, deadline));
    }

    for (name, case, delayed, deadline) in waiting {
        until("the deadline has passed", async || log_time(&manager).await > deadline).await;
        case.other.perform(&api).await;
        let before = stored(&api, &case.read).await;

        let code = delayed.release().await;

        assert_eq!(code, Code::Unavailable, "{name}");
        assert_eq!(stored(&api, &case.read).await, before, "{name}");
    }
}

#[tokio::test]
async fn no_write_that_an_erasure_overtakes_leaves_anything_of_the_person() {
    const BOB: &str = "/v1/people/bob@vedette.test";
    let (manager, api) =
        Api::with_setup(Setup { adjust_office: allow_loopback, ..Setup::with_globex() }).await;
    api.add_person("double", "Bob").await;
    for operation in writes() {
        let name = operation.name;
        until(name, async || api.ask(Method::GET, BOB, TOKEN, &Value::Null).await.0 == 404).await;
        api.add_person("bob", "Bob").await;
        let case = case(operation, "bob").await;
        case.other.perform(&api).await;
        let own = json!({"name": "own", "role": "user", "scope": "bob@vedette.test"});
        let own = api.operate(Method::POST, "/v1/tokens", own).await;
        // An operator may also store state under an address without a person.
        let is_own = matches!(operation.right, Right::SetStatus | Right::Change);
        let token = if is_own { own["token"].as_str().unwrap() } else { TOKEN };
        let (delayed, request) = hold(&manager, &api, operation, &case.write, token).await;
        api.operate(Method::DELETE, BOB, Value::Null).await;
        until(name, async || api.ask(Method::GET, BOB, TOKEN, &Value::Null).await.0 == 404).await;

        let code = delayed.release().await;
        // A later call of this request must not meet the fault of the next write.
        request.await.unwrap();

        let needs_person = is_own || ["SetPerson", "MergePeople", "AddPass", "SetPassword"].contains(&name);
        assert!(!needs_person || code != Code::Ok, "{name}");
        until(name, async || api.ask(Method::GET, BOB, TOKEN, &Value::Null).await.0 == 404).await;
        assert_eq!(manager.document("bob", "call-rules").await, "", "{name}");
        assert_eq!(manager.sources("bob").await, [], "{name}");
    }
}

#[tokio::test]
async fn the_write_of_a_person_is_stored_although_the_erasure_of_another_person_overtakes_it() {
    const ALICE: &str = "/v1/people/alice@vedette.test";
    let (manager, api) = Api::with_manager().await;
    api.add_person("alice", "Alice").await;
    api.add_person("bob", "Bob").await;
    // Only after a deletion of the history does the group suspect that an erasure concerned bob.
    api.operate(Method::DELETE, "/v1/history/bob@vedette.test", Value::Null).await;
    let own = json!({"name": "own", "role": "user", "scope": "bob@vedette.test"});
    let own = api.operate(Method::POST, "/v1/tokens", own).await;
    manager.link.fail("Presence/Publish", Fault::Refuse(tonic::Status::invalid_argument("not delivered")));
    let portal = "/v1/presence/bob@vedette.test/sources/portal";
    api.ask(Method::PUT, portal, own["token"].as_str(), &json!({"status": "away"})).await;
    // A copy without the deadline may wait for an erasure of any duration.
    let call = manager.link.calls("Presence/Publish").remove(0);
    let mut late = tonic::Request::new(call.message::<PublishRequest>());
    *late.metadata_mut() = tonic::metadata::MetadataMap::from_headers(call.headers);
    late.metadata_mut().remove("vedette-deadline");
    api.operate(Method::DELETE, ALICE, Value::Null).await;
    until("alice is erased", async || api.ask(Method::GET, ALICE, TOKEN, &Value::Null).await.0 == 404).await;

    PresenceClient::new(manager.channel.clone()).publish(late).await.unwrap();

    assert_eq!(manager.sources("bob").await.len(), 1);
}

#[tokio::test]
async fn a_write_is_refused_if_its_token_is_revoked_on_the_way() {
    let (manager, api) = Api::with_manager().await;
    api.add_person("bob", "Bob").await;
    let own = json!({"name": "own", "role": "user", "scope": "bob@vedette.test"});
    let own = api.operate(Method::POST, "/v1/tokens", own).await;
    let publish = writes().find(|operation| operation.name == "Publish").unwrap();
    let write = case(publish, "bob").await.write;
    let (delayed, _) = hold(&manager, &api, publish, &write, own["token"].as_str().unwrap()).await;

    api.operate(Method::DELETE, "/v1/tokens/own", Value::Null).await;

    assert_eq!(delayed.release().await, Code::PermissionDenied);
    assert_eq!(manager.sources("bob").await, []);
}

fn writes() -> impl Iterator<Item = &'static OperationInfo> {
    let has_case = |name| WITHOUT_CASE.iter().all(|(excepted, _)| *excepted != name);
    op::ALL.iter().filter(move |operation| operation.kind.is_write() && has_case(operation.name))
}

async fn case(operation: &OperationInfo, user: &str) -> Case {
    let [put, post, patch] = [Method::PUT, Method::POST, Method::PATCH]
        .map(|method| move |path: &str, body: Value| Step::Http(method.clone(), path.to_owned(), body));
    let delete = |path: &str| Step::Http(Method::DELETE, path.to_owned(), Value::Null);
    let address = format!("{user}@vedette.test");
    let person = &*format!("/v1/people/{address}");
    let sources = &*format!("/v1/presence/{address}/sources");
    let portal = &*format!("{sources}/portal");
    let history = &*format!("/v1/history/{address}");
    let calls = &*format!("/v1/call-rules/{address}");
    let connector = &*format!("/v1/connectors/{user}");
    let [pbx, other_pbx] = ["/v1/pbxs/vedette.test", "/v1/pbxs/globex.test"];
    let tenant = "/v1/tenants/acme";
    let [server, other_server] = [nowhere().await, nowhere().await];
    let webhook = |server: &str| json!({"kind": "webhook", "url": format!("https://{server}/"), "secret": "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5"});
    let set_status = put(portal, json!({"status": "away"}));
    let rename = patch(person, json!({"name": "Other"}));

    let (other, write, read) = match operation.name {
        "Publish" => (set_status, put(portal, json!({"status": "chat"})), sources),
        "Remove" => (set_status, delete(portal), sources),
        "Dial" => (set_status, post("/v1/feature-codes/*485", json!({"account": address})), sources),
        "DeleteHistory" => (set_status, delete(history), history),
        // Without a stored document the revision of the write stays valid.
        "SetDocument" => {
            (delete(calls), put(calls, json!({"forward": {"default": {"always": "201"}}})), calls)
        }
        "SetConnector" => {
            (put(connector, webhook(&other_server)), put(connector, webhook(&server)), connector)
        }
        "RemoveConnector" => (put(connector, webhook(&server)), delete(connector), connector),
        "SetPbx" => (put(pbx, json!({"server": other_server})), put(pbx, json!({"server": server})), pbx),
        "RemovePbx" => (put(other_pbx, json!({"server": server})), delete(other_pbx), other_pbx),
        "SetPerson" => (rename, patch(person, json!({"name": "Late", "role": "administrator"})), person),
        "RenumberPerson" => (rename, post(&format!("{person}/extension"), json!({"to": "905"})), person),
        "MergePeople" => (rename, post(&format!("{person}/merge"), json!({"with": "double"})), "/v1/people"),
        "ErasePerson" => (rename, delete(person), person),
        "Import" => {
            (rename, post("/v1/people/import", json!("address,name\nnew@vedette.test,Late\n")), "/v1/people")
        }
        "SetTenant" => (
            patch(tenant, json!({"domains": ["acme.test"], "forbidden_targets": ["00*"]})),
            patch(tenant, json!({"forbidden_targets": []})),
            "/v1/tenants",
        ),
        "AddInvitations" => (
            patch(person, json!({"department": "Invited"})),
            post(
                "/v1/invitations",
                json!({"domain": "vedette.test", "department": "Invited", "again": true}),
            ),
            AUDIT,
        ),
        "AddPass" => (rename, post(&format!("{person}/invitation"), Value::Null), AUDIT),
        "RemovePass" => (rename, delete("/v1/tokens/own"), "/v1/tokens"),
        "Note" => (rename, Step::Http(Method::GET, "/v1/people?format=csv".to_owned(), Value::Null), AUDIT),
        "SetPassword" => (rename, Step::AcceptInvitation(person.to_owned()), person),
        "EndSession" => (rename, Step::LogOut, AUDIT),
        name => panic!("the write {name} has no case; add one here"),
    };
    Case { other, write, read: read.to_owned() }
}

/// Sends a write, and returns when the link holds its call. Also returns the task of the request.
async fn hold(
    manager: &TestManager,
    api: &Api,
    operation: &OperationInfo,
    write: &Step,
    token: &str,
) -> (DelayedCall, JoinHandle<Response>) {
    let delayed = manager.link.hold(method(operation));
    let mut browser = Browser::new(api);
    let mut sent = match write {
        Step::Http(..) => {
            let request = write.request(api, token);
            tokio::spawn(async move { request.send().await.unwrap() })
        }
        Step::AcceptInvitation(person) => {
            let invited = api.operate(Method::POST, &format!("{person}/invitation"), Value::Null).await;
            let code = invited["code"].as_str().unwrap().to_owned();
            tokio::spawn(async move {
                let password = "seven green herons fly";
                let fields = [("code", &*code), ("password", password), ("again", password)];
                browser.send(&format!("/invitation?code={code}"), "/invitation", &fields).await
            })
        }
        Step::LogOut => {
            browser.log_in_with(TOKEN).await;
            tokio::spawn(async move { browser.send("/operator/cluster", "/logout", &[]).await })
        }
    };
    // An export is answered before its note is written.
    tokio::select! {
        biased;
        () = delayed.arrived() => {}
        answer = &mut sent, if operation.name != "Note" => {
            panic!("{} was not called: {:?}", operation.name, answer.unwrap().text().await)
        }
    }
    (delayed, sent)
}

impl Step {
    async fn perform(&self, api: &Api) {
        let response = self.request(api, TOKEN).send().await.unwrap();
        assert!(response.status().is_success(), "{:?}", response.text().await);
    }

    fn request(&self, api: &Api, token: &str) -> Request {
        let Step::Http(method, path, body) = self else { panic!("a form needs a browser") };
        api.http.request(method.clone(), api.url(path)).bearer_auth(token).json_or_file(body)
    }
}

/// Returns the answer to a read without `state`, which changes by itself.
async fn stored(api: &Api, path: &str) -> Value {
    let mut answer = api.operate(Method::GET, path, Value::Null).await;
    answer.as_object_mut().expect(path).remove("state");
    answer
}

async fn log_time(manager: &TestManager) -> u64 {
    let status = AdminClient::new(manager.channel.clone()).status(StatusRequest::default()).await.unwrap();
    status.into_inner().groups[0].log_time
}

fn method(operation: &OperationInfo) -> &'static str {
    operation.path.trim_start_matches("/vedette.v1.")
}
