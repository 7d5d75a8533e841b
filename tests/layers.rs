//! The allowed dependencies between the crates of the workspace, and the crates without I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::exports::exported_types;
use crate::imports::{Imports, production_code};

/// The layers from the lowest to the highest, each with its folders. A crate depends only on its own layer and on lower ones.
const LAYERS: [&[&str]; 5] = [
    &["proto", "crates/protocol", "crates/support"],
    &["cluster", "crates/core"],
    &ROLES,
    &["crates/office"],
    &["crates/tools", "crates/vedette"],
];

const ROLES: [&str; 3] = ["crates/dispatcher", "crates/subscription-manager", "crates/auth-adapter"];

/// Crates that depend on no other crates of the workspace than these.
const MAY_IMPORT_ONLY: [(&str, &[&str]); 4] = [
    // It replicates commands, and knows nothing of presence.
    ("cluster", &["limits", "placement", "proto", "rpc", "runtime", "tls"]),
    // A dispatcher has no shared state.
    ("crates/core/proxy", &["limits", "mutants", "placement", "presence", "sip"]),
    (
        "crates/dispatcher",
        &[
            "dns",
            "http-client",
            "limits",
            "placement",
            "proto",
            "proxy",
            "rpc",
            "runtime",
            "sip",
            "tls",
            "traces",
            "verdict",
        ],
    ),
    // It measures other servers too.
    ("crates/tools/load", &["sip"]),
];

/// Crates without I/O, clocks and randomness.
const PURE: &[&str] = &[
    "crates/protocol/address",
    "crates/core/placement",
    "crates/protocol/sip",
    "crates/support/notation",
    "crates/support/reasons",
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
    "crates/office/provisioning",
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
    ("rsip::", "tests/differential/ crates/tools/tour/src/phone crates/protocol/sip/src/status.rs"),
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
    (
        "nix::sys::socket",
        "crates/dispatcher/src/transport/datagrams.rs crates/dispatcher/src/transport/retransmission.rs crates/tools/load/",
    ),
    ("nix::sys::statvfs", "cluster/src/disk_space.rs"),
    ("nix::sys::resource", "crates/vedette/src/descriptors.rs crates/vedette/src/metrics.rs"),
    ("hickory_resolver::", "crates/core/dns/src/client.rs"),
];

#[test]
fn a_crate_imports_only_its_own_layer_and_lower_ones() {
    let crates = crates();
    let layers: BTreeMap<_, _> = crates.iter().map(|folder| (name_of(folder), layer_of(folder))).collect();

    for folder in &crates {
        let is_higher =
            |name: &String| layers.get(name.as_str()).is_some_and(|layer| *layer > layer_of(folder));
        let forbidden: Vec<_> = dependencies(folder).into_iter().filter(is_higher).collect();
        assert!(forbidden.is_empty(), "{folder} may not import {forbidden:?}");
    }
    for (folder, allowed) in MAY_IMPORT_ONLY {
        let is_forbidden =
            |name: &String| layers.contains_key(name.as_str()) && !allowed.contains(&name.as_str());
        let forbidden: Vec<_> = dependencies(folder).into_iter().filter(is_forbidden).collect();
        assert!(forbidden.is_empty(), "{folder} may not import {forbidden:?}");
    }
}

#[test]
fn the_three_roles_and_the_cluster_build_nothing_of_the_office_even_for_their_tests() {
    let built = all_dependencies(&[&ROLES[..], &["cluster"]].concat(), "normal,build,dev");

    let crates = crates();
    let office: Vec<_> = crates.iter().filter(|folder| folder.starts_with("crates/office/")).collect();
    let forbidden: Vec<_> = office.iter().filter(|folder| built.contains(name_of(folder))).collect();
    assert!(built.contains("shard") && !office.is_empty(), "the crates are found");
    assert!(forbidden.is_empty(), "{forbidden:?}; `cargo tree --workspace -i NAME` shows the way");
}

#[test]
fn the_files_of_raft_import_each_other_in_no_circle() {
    let files = texts(&root().join("cluster/src"));

    let in_circles = Imports::read_folder(&files, "raft").in_circles();

    assert!(in_circles.is_empty(), "keep the order in raft/mod.rs:\n{}", in_circles.join("\n"));
}

#[test]
fn no_build_of_the_server_can_contain_a_mutant() {
    let manifest = |folder| std::fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap();

    assert!(!manifest("crates/support/mutants").contains("[features]"), "only its twin has the feature");
    for folder in crates().iter().map(String::as_str).chain(["."]) {
        let names_twin = |line: &str| line.contains("path") && line.contains("twins/");
        assert!(!manifest(folder).lines().any(names_twin), "{folder} depends on a twin of the simulation");
    }
}

#[test]
fn the_top_level_modules_of_a_crate_import_each_other_in_no_circle() {
    let mut in_circles = Vec::new();
    for folder in crates() {
        let imports = Imports::read(&texts(&root().join(&folder).join("src")));
        in_circles.extend(imports.in_circles().iter().map(|import| format!("{folder}: {import}")));
    }

    assert!(in_circles.is_empty(), "move what both need to a lower module:\n{}", in_circles.join("\n"));
}

#[test]
fn the_name_of_an_exported_type_is_used_once() {
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for folder in crates().iter().filter(|folder| *folder != "crates/vedette") {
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
    let below = all_dependencies(PURE, "normal,no-proc-macro");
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
    for folder in crates().iter().map(String::as_str).chain(["tests"]) {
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

#[test]
fn no_pause_is_doubled_by_hand() {
    let doublings = [
        "pause * 2",
        "pause *= 2",
        "wait * 2",
        "retry * 2",
        "2 * pause",
        "2 * self.pause",
        "2_u32.pow(",
        "2u32.saturating_pow(",
        "* (1 << ",
    ];

    for folder in crates() {
        for (file, text) in texts(&root().join(&folder).join("src")) {
            let code = production_code(&text);
            let found = doublings.iter().find(|doubling| code.contains(**doubling));
            assert_eq!(found, None, "{folder}/src/{file}: use limits::GrowingPause");
        }
    }
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("this crate is a folder of the workspace")
        .to_owned()
}

/// Returns the folders of the crates in all layers.
fn crates() -> Vec<String> {
    let mut folders = Vec::new();
    for top in LAYERS.concat() {
        let inner = std::fs::read_dir(root().join(top)).unwrap().flatten();
        folders.extend(inner.map(|entry| format!("{top}/{}", entry.file_name().display())));
        folders.push(top.to_owned());
    }
    folders.retain(|folder| root().join(folder).join("Cargo.toml").is_file());
    folders
}

fn name_of(folder: &str) -> &str {
    folder.rsplit('/').next().unwrap_or(folder)
}

fn layer_of(folder: &str) -> usize {
    LAYERS.iter().position(|layer| layer.iter().any(|top| folder.starts_with(top))).unwrap()
}

fn dependencies(folder: &str) -> Vec<String> {
    entries(folder, "dependencies")
}

/// Returns the packages on which any of these crates depends by such edges, also through other crates.
fn all_dependencies(folders: &[&str], edges: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.current_dir(root());
    tree.args(["tree", "--offline", "--locked", "--edges", edges, "--prefix", "none"]);
    for folder in folders {
        tree.arg("--package").arg(name_of(folder));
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
    // A missing folder must fail. Otherwise the rules of a crate that has moved would pass without reading it.
    let entries = std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    entries
        .flat_map(|entry| {
            let entry = entry.unwrap();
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
