//! Finds the routes, gRPC methods, event packages and kinds of documents that the product has and the lists lack.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use document_kinds::DocumentKind;
use serde_json::Value;

use crate::doors::{self, USAGES};
use crate::http::Request;
use crate::office::Office;
use crate::phone::RecordedPhone;
use crate::readers::{OWNER, Reader};
use crate::things::{FACTS, RIGHTS};
use crate::{between, phone};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const METHODS: [&str; 5] = ["get", "put", "post", "delete", "patch"];
/// The files of the HTTP role that add routes whose path is no literal. `rest/mod.rs` and `health.rs` add those of the OpenAPI
/// document, web's `lib.rs`, `health.rs` and `reflection.rs` the gRPC services, `xcap.rs` the XCAP root, SCIM its 404, and `login.rs` the
/// callback of OpenID Connect.
const OTHER_ROUTERS: [(&str, usize); 7] = [
    ("api/src/rest/mod.rs", 1),
    ("api/src/server/health.rs", 4),
    ("web/src/lib.rs", 4),
    ("api/src/grpc/reflection.rs", 2),
    ("api/src/xcap.rs", 1),
    ("scim/src/lib.rs", 1),
    ("pages/src/login.rs", 1),
];

#[test]
fn every_route_grpc_method_and_event_package_is_a_door() {
    let office = Office::start(1);
    let covered: BTreeSet<_> = doors::all().into_iter().map(|door| door.covers).collect();

    let found = [routes_of_api(&office), routes_in_sources(), grpc_methods(&office), event_packages(&office)];

    for offered in found {
        assert!(offered.len() > 5, "the search is broken: {offered:?}");
        let missing: Vec<_> = offered.difference(&covered).collect();
        assert!(missing.is_empty(), "add {missing:?} to doors.rs");
    }
    let capabilities = office.get("/xcap-root/xcap-caps/global/index");
    let usages = capabilities.split("<auid>").skip(1).map(|rest| between(rest, "", "<"));
    let usages: BTreeSet<_> = usages.filter(|usage| *usage != "xcap-caps").collect();
    assert_eq!(usages, USAGES.map(|(usage, _)| usage).into(), "add the XCAP usage to doors.rs");
}

#[test]
fn every_kind_of_stored_document_is_a_thing() {
    for kind in DocumentKind::all() {
        let row = FACTS.iter().find(|(listed, _)| *listed == kind);

        match row.unwrap_or_else(|| panic!("add {kind:?} to things.rs")) {
            (_, Ok(thing)) => {
                assert!(RIGHTS.iter().any(|row| row.thing == *thing), "{thing:?} has no rights")
            }
            (_, Err(reason)) => {
                assert!(!kind.is_public(), "clients store {kind:?}, so it is not true that it {reason}")
            }
        }
    }
}

#[test]
fn the_doors_have_different_names() {
    let mut names = BTreeSet::new();

    for door in doors::all() {
        assert!(names.insert(door.name.clone()), "{} exists twice", door.name);
    }
}

fn routes_of_api(office: &Office) -> BTreeSet<String> {
    let document: Value =
        serde_json::from_str(&office.get("/v1/openapi.json")).expect("the document is JSON");
    let paths = document["paths"].as_object().expect("the document has paths");
    let routes = paths.iter().flat_map(|(path, item)| {
        let methods = METHODS.iter().filter(|method| item.get(method).is_some());
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    routes.collect()
}

/// Returns the routes that the HTTP role adds with a literal path, which are those of the pages.
fn routes_in_sources() -> BTreeSet<String> {
    let (mut routes, folder) = (BTreeSet::new(), Path::new(ROOT).join("crates/office"));
    let sources =
        ["api/src", "pages/src", "scim/src", "web/src"].map(|name| files_in(&folder.join(name), "rs"));
    for file in sources.into_iter().flatten() {
        let text = std::fs::read_to_string(&file).expect("a source is UTF-8");
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let calls =
            [".route(", ".route_service(", ".nest(", ".nest_service("].map(|call| code.split(call).skip(1));
        let (literal, other): (Vec<_>, Vec<_>) =
            calls.into_iter().flatten().partition(|call| call.trim_start().starts_with('"'));
        for call in literal {
            let (path, handlers) =
                (between(call, "\"", "\""), call.split(['\n', ';']).next().unwrap_or_default());
            // An editor of the administrator's pages shows its form and takes it.
            let handlers = handlers.replace("editor::<", "get( post(");
            let methods: Vec<_> =
                METHODS.into_iter().filter(|method| handlers.contains(&format!("{method}("))).collect();
            assert!(!methods.is_empty(), "{file:?}: the methods of {path} are not on its line");
            routes.extend(methods.into_iter().map(|method| format!("{} {path}", method.to_uppercase())));
        }
        let known =
            OTHER_ROUTERS.iter().find(|(name, _)| file == folder.join(name)).map_or(0, |(_, count)| *count);
        assert!(other.len() <= known, "{file:?} has a new route: add it to doors.rs and to OTHER_ROUTERS");
    }
    routes
}

/// Returns the methods of the protobuf files that the public port knows.
fn grpc_methods(office: &Office) -> BTreeSet<String> {
    let mut methods = BTreeSet::new();
    for file in files_in(&Path::new(ROOT).join("proto/vedette"), "proto") {
        let text = std::fs::read_to_string(file).expect("a source is UTF-8");
        for service in text.split("\nservice ").skip(1) {
            let names = service.split("\n  rpc ").skip(1).map(|method| between(method, "", "("));
            methods.extend(names.map(|name| format!("{}/{name}", between(service, "", " "))));
        }
    }
    methods.retain(|method| {
        let call = Request::new("POST", &format!("/vedette.v1.{method}"), "")
            .with("Content-Type: application/grpc\r\n");
        let response = call.send(office.http);
        let is_unimplemented =
            response.header("grpc-status") == (tonic::Code::Unimplemented as i32).to_string();
        response.status() != 404 && !is_unimplemented
    });
    methods
}

fn event_packages(office: &Office) -> BTreeSet<String> {
    let sink = office.record.sink(Reader::Owner, "");
    let request = phone::Request { from: OWNER.into(), ..doors::subscribe("unknown", OWNER, "", "") };
    let refusal =
        RecordedPhone::connect(office.sip, Reader::Owner.account(), sink.clone()).begin(&request, &sink);
    refusal.values(sip::Name::AllowEvents).map(|name| String::from_utf8_lossy(name).into()).collect()
}

fn files_in(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries =
        std::fs::read_dir(folder).expect("the folder exists").map(|entry| entry.expect("an entry").path());
    let files = entries.flat_map(|path| if path.is_dir() { files_in(&path, extension) } else { vec![path] });
    files.filter(|file| file.extension().is_some_and(|found| found == extension)).collect()
}
