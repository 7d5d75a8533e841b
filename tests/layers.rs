//! The allowed dependencies between the crates of the workspace, and the crates without I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::exports::exported_types;
use crate::imports::Imports;

/// Crate folder, and the crates of the workspace that it may depend on outside its tests.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("proto", &[]),
    ("proto/rpc", &["proto"]),
    ("cluster", &["placement", "proto", "rpc", "runtime", "tls"]),
    ("crates/protocol/address", &[]),
    ("crates/core/placement", &["address"]),
    ("crates/protocol/sip", &["limits"]),
    ("crates/support/runtime", &[]),
    ("crates/support/notation", &["address"]),
    ("crates/support/settings", &["notation"]),
    ("crates/support/tls", &["settings"]),
    ("crates/support/http-client", &["tls"]),
    ("crates/support/traces", &["address", "proto", "rpc", "sip", "tls"]),
    ("crates/protocol/presence", &["sip"]),
    (
        "crates/core/presence-agent",
        &[
            "calendar",
            "call-rules",
            "document-kinds",
            "limits",
            "mutants",
            "notation",
            "catalogue",
            "shard",
            "presence",
            "sip",
            "placement",
            "proto",
        ],
    ),
    (
        "crates/core/shard",
        &["document-kinds", "mutants", "catalogue", "placement", "presence", "proto", "sip"],
    ),
    ("crates/support/mutants", &[]),
    ("crates/core/document-kinds", &["calendar", "call-rules", "placement", "presence", "xcap"]),
    (
        "crates/core/catalogue",
        &["call-rules", "document-kinds", "notation", "placement", "presence", "proto", "sip"],
    ),
    (
        "crates/office/http-api",
        &[
            "calendar",
            "call-rules",
            "document-kinds",
            "notation",
            "catalogue",
            "placement",
            "presence",
            "proto",
            "verdict",
        ],
    ),
    ("crates/core/verdict", &[]),
    ("crates/support/limits", &[]),
    ("crates/support/sheets", &["notation", "address", "proto", "settings"]),
    ("crates/core/router", &["limits", "catalogue", "placement", "presence-agent", "proto", "sip"]),
    ("crates/core/proxy", &["limits", "presence", "sip", "placement"]),
    (
        "crates/dispatcher",
        &[
            "dns",
            "http-client",
            "proxy",
            "sip",
            "placement",
            "proto",
            "rpc",
            "runtime",
            "tls",
            "traces",
            "verdict",
        ],
    ),
    (
        "crates/subscription-manager",
        &[
            "runtime",
            "presence-agent",
            "router",
            "calendar",
            "call-rules",
            "connectors",
            "control-link",
            "pbx",
            "document-kinds",
            "limits",
            "presence",
            "sip",
            "placement",
            "cluster",
            "proto",
            "rpc",
            "history",
            "logins",
            "catalogue",
            "tls",
            "traces",
            "http-api",
            "verdict",
        ],
    ),
    (
        "crates/auth-adapter",
        &[
            "http-client",
            "limits",
            "notation",
            "sip",
            "placement",
            "proto",
            "rpc",
            "settings",
            "sheets",
            "runtime",
            "tls",
        ],
    ),
    (
        "crates/office/web",
        &[
            "calendar",
            "call-rules",
            "control-link",
            "document-kinds",
            "limits",
            "notation",
            "presence",
            "sip",
            "placement",
            "proto",
            "rpc",
            "runtime",
            "tls",
            "xcap",
            "http-api",
            "http-client",
            "catalogue",
            "sheets",
            "verdict",
        ],
    ),
    ("crates/protocol/xcap", &[]),
    ("crates/protocol/call-rules", &["notation", "presence", "sip", "address"]),
    ("crates/protocol/calendar", &["presence"]),
    ("crates/office/connectors", &["http-client", "presence", "sip", "placement", "settings", "tls"]),
    ("crates/protocol/control-link", &["notation", "address", "presence", "sip"]),
    (
        "crates/office/pbx",
        &["control-link", "connectors", "dns", "placement", "presence", "proxy", "settings", "sip", "tls"],
    ),
    ("crates/core/dns", &["proxy", "sip"]),
    ("crates/core/history", &[]),
    ("crates/office/logins", &["connectors", "http-client", "limits", "catalogue", "placement", "proto"]),
    (
        "crates/tools/ctl",
        &[
            "auth-adapter",
            "cluster",
            "http-client",
            "notation",
            "placement",
            "proto",
            "rpc",
            "sip",
            "settings",
            "sheets",
            "tls",
            "http-api",
            "catalogue",
            "verdict",
        ],
    ),
    ("crates/tools/load", &["sip"]),
];

/// Crates without I/O, clocks and randomness.
const PURE: &[&str] = &[
    "crates/protocol/address",
    "crates/core/placement",
    "crates/protocol/sip",
    "crates/support/notation",
    "crates/support/settings",
    "crates/protocol/presence",
    "crates/core/presence-agent",
    "crates/core/router",
    "crates/core/proxy",
    "crates/core/document-kinds",
    "crates/core/shard",
    "crates/core/verdict",
    "crates/support/mutants",
    "crates/office/http-api",
    "crates/core/catalogue",
    "crates/support/limits",
    "crates/protocol/xcap",
    "crates/protocol/call-rules",
    "crates/protocol/calendar",
    "crates/protocol/control-link",
];

/// Dependencies that a pure crate must not have, directly or through another crate.
const IMPURE: &[&str] =
    &["tokio", "tokio-util", "tonic", "axum", "rand", "socket2", "hyper", "sled", "openraft"];

/// The files that may use each external library, separated by spaces; a folder ends with a slash.
const USERS: &[(&str, &str)] = &[
    ("rsip::", "crates/protocol/sip/src/status.rs"),
    ("quick_xml::", "crates/protocol/presence/src/format/xml.rs"),
    ("roxmltree::", "crates/protocol/xcap/src/document.rs"),
    (
        "miniz_oxide::",
        "crates/protocol/presence/src/format/resource_lists.rs crates/core/history/src/sealed.rs",
    ),
    (
        "encoding_rs::",
        "crates/support/settings/src/encoding.rs crates/support/sheets/src/content.rs crates/protocol/presence/src/format/encoding.rs crates/protocol/calendar/src/component.rs",
    ),
    ("rrule::", "crates/protocol/calendar/src/rule/tests.rs"),
    ("saphyr_parser::", "crates/support/settings/src/yaml.rs"),
    (
        "use csv::",
        "crates/support/sheets/src/csv_file.rs crates/office/api/src/rest/csv.rs crates/tools/ctl/src/list_file.rs",
    ),
    ("calamine::", "crates/support/sheets/src/workbook.rs"),
    ("use age::", "crates/tools/ctl/src/backup_encryption.rs"),
    ("argon2::", "crates/office/logins/src/passwords.rs"),
    ("jsonwebtoken::", "crates/office/logins/src/id_token.rs crates/office/logins/src/signatures.rs"),
    ("oauth2::", "crates/office/logins/src/providers.rs"),
    ("sled::", "cluster/src/raft/"),
    ("openraft::", "cluster/src/raft/"),
    ("rustls::", "crates/support/tls/src/ tests/authority/"),
    ("x509_parser::", "crates/support/tls/src/certificate.rs crates/support/tls/src/pbx_verifier.rs"),
    ("multer::", "crates/office/pages/src/admin/upload.rs"),
    ("rpassword::", "crates/tools/ctl/src/secret.rs"),
    ("hyper_util::client", "crates/support/http-client/ crates/support/tls/src/stream.rs"),
    ("nix::sys::socket", "crates/dispatcher/src/transport/datagrams.rs crates/tools/load/"),
    ("nix::sys::prctl", "crates/support/runtime/src/allocator.rs"),
    ("nix::sys::statvfs", "cluster/src/disk_space.rs"),
    ("nix::sys::resource", "crates/vedette/src/descriptors.rs crates/vedette/src/metrics.rs"),
    ("hickory_resolver::", "crates/core/dns/src/client.rs"),
];

#[test]
fn a_crate_imports_only_the_layers_below_it() {
    let allowed: BTreeMap<_, BTreeSet<_>> =
        MAY_IMPORT.iter().map(|(folder, below)| (*folder, below.iter().copied().collect())).collect();
    let ours: BTreeSet<_> =
        allowed.keys().map(|folder| folder.rsplit('/').next().unwrap_or(folder)).collect();

    for (folder, below) in &allowed {
        let imported: BTreeSet<_> =
            dependencies(folder).into_iter().filter(|name| ours.contains(name.as_str())).collect();
        let forbidden: Vec<_> =
            imported.iter().filter(|name| *name != "runtime" && !below.contains(name.as_str())).collect();
        assert!(forbidden.is_empty(), "{folder} may not import {forbidden:?}");
    }
}

#[test]
fn no_build_of_the_server_can_contain_a_mutant() {
    let manifest = |folder| std::fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap();

    assert!(!manifest("crates/support/mutants").contains("[features]"), "only its twin has the feature");
    for folder in MAY_IMPORT.iter().map(|(folder, _)| *folder).chain(["crates/vedette", "."]) {
        let names_twin = |line: &str| line.contains("path") && line.contains("twins/");
        assert!(!manifest(folder).lines().any(names_twin), "{folder} depends on a twin of the simulation");
    }
}

#[test]
fn the_top_level_modules_of_a_crate_import_each_other_in_no_circle() {
    let mut in_circles = Vec::new();
    for folder in MAY_IMPORT.iter().map(|(folder, _)| *folder).chain(["crates/vedette"]) {
        let imports = Imports::read(&texts(&root().join(folder).join("src")));
        in_circles.extend(imports.in_circles().iter().map(|import| format!("{folder}: {import}")));
    }

    assert!(in_circles.is_empty(), "move what both need to a lower module:\n{}", in_circles.join("\n"));
}

#[test]
fn the_name_of_an_exported_type_is_used_once() {
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (folder, _) in MAY_IMPORT {
        let files = texts(&root().join(folder).join("src"));
        for (name, file) in exported_types(&files) {
            let place = format!("{folder}/src/{file}");
            // Clients see the names of these types in the OpenAPI description.
            if !place.starts_with("crates/office/http-api/src/json") {
                places.entry(name).or_default().push(place);
            }
        }
    }

    places.retain(|_, files| files.len() > 1);
    assert!(places.is_empty(), "give each type a name of its own: {places:#?}");
}

#[test]
fn a_pure_crate_has_no_lock() {
    for folder in PURE {
        for (file, text) in texts(&root().join(folder).join("src")) {
            for lock in ["Mutex", "RwLock"] {
                assert!(!text.contains(lock), "{folder}/src/{file} uses {lock}");
            }
        }
    }
}

#[test]
fn a_pure_crate_depends_on_nothing_that_does_io_and_bans_clocks_by_lint() {
    let below = all_dependencies(PURE);
    let impure: Vec<_> = IMPURE.iter().filter(|name| below.contains(**name)).collect();
    assert!(
        impure.is_empty(),
        "a pure crate depends on {impure:?}; `cargo tree --workspace -i NAME` shows the way"
    );

    for folder in PURE {
        // Only directly, because rsip brings libc for identifiers that `sip` does not use.
        assert!(
            !dependencies(folder).contains(&"libc".to_owned()),
            "{folder} is pure and may not depend on libc"
        );

        let bans = std::fs::read_to_string(root().join(folder).join("clippy.toml"))
            .expect("a pure crate has a clippy.toml");
        assert!(bans.contains("std::time::Instant::now"), "{folder}/clippy.toml does not ban the clock");
    }
}

#[test]
fn every_dependency_of_a_crate_is_named_in_its_code() {
    for folder in MAY_IMPORT.iter().map(|(folder, _)| *folder).chain(["crates/vedette", "tests"]) {
        let files = sources(&root().join(folder)).into_iter();
        let code: String = files.map(|file| std::fs::read_to_string(file).unwrap()).collect();
        for table in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let unused = entries(folder, table).into_iter().filter(|name| {
                // Libraries whose package has another name, those of generated code, and that of this file.
                let name = match name.as_str() {
                    "md-5" => "md5",
                    "rustls-webpki" => "webpki",
                    "tonic-prost" if folder == "proto/rpc" => return false,
                    "toml" if folder == "tests" => return false,
                    name => name,
                };
                !code.contains(&name.replace('-', "_"))
            });
            assert_eq!(unused.collect::<Vec<_>>(), [""; 0], "{folder}/Cargo.toml, [{table}]");
        }
    }
}

#[test]
fn each_external_library_is_used_in_one_place() {
    for (path, text) in texts(&root()) {
        let lines: Vec<_> = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        let code = lines.join(
            "
",
        );
        for (library, places) in USERS {
            let is_used = code.contains(library);
            assert!(
                !is_used
                    || places.split(' ').any(|place| path.starts_with(place))
                    || path.contains("/tests/"),
                "{path} uses {library}; only {places} may"
            );
        }
    }
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("this crate is a folder of the workspace")
        .to_owned()
}

fn dependencies(folder: &str) -> Vec<String> {
    entries(folder, "dependencies")
}

/// Returns the packages that are linked with any of these crates, also through other crates.
fn all_dependencies(folders: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.current_dir(root());
    tree.args(["tree", "--offline", "--locked", "--edges", "normal,no-proc-macro", "--prefix", "none"]);
    for folder in folders {
        tree.arg("--package").arg(Path::new(folder).file_name().expect("a crate is named after its folder"));
    }
    let output = tree.output().expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).expect("the names of packages are UTF-8");
    lines.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

fn entries(folder: &str, table: &str) -> Vec<String> {
    let manifest =
        std::fs::read_to_string(root().join(folder).join("Cargo.toml")).expect("every layer has a manifest");
    let manifest: toml::Table = manifest.parse().expect("a manifest is TOML");
    let entries = manifest.get(table).and_then(toml::Value::as_table);
    entries.into_iter().flat_map(|table| table.keys().cloned()).collect()
}

/// Returns the Rust files by their paths below the folder.
fn texts(folder: &Path) -> BTreeMap<String, String> {
    let read = |file: PathBuf| {
        let path = file.strip_prefix(folder).unwrap().display().to_string();
        (path, std::fs::read_to_string(&file).unwrap())
    };
    sources(folder).into_iter().map(read).collect()
}

pub fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .flat_map(|entry| {
            let path = entry.path();
            let name = entry.file_name();
            if path.is_dir() && name != "target" && name != ".git" {
                sources(&path)
            } else {
                Vec::from_iter(path.extension().is_some_and(|extension| extension == "rs").then_some(path))
            }
        })
        .filter(|path| !path.ends_with("tests/layers.rs"))
        .collect()
}
