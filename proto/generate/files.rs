//! Reads the .proto files with a compiler written in Rust, so that the build needs no protoc.

use protox::prost_reflect::DescriptorPool;

const FILES: &[&str] = &[
    "auth",
    "auth_stream",
    "presence",
    "call_policy",
    "states",
    "readers",
    "record",
    "connectors",
    "pbxs",
    "pbx_links",
    "usage",
    "catalogue_records",
    "catalogue",
    "people",
    "admin",
    "health",
    "clauses",
    "clock",
    "replica",
    "raft",
    "directory",
    "membership",
    "backup",
    "groups",
    "routing",
    "support",
];

/// Returns the descriptors of all files in the folder `root`, with their comments.
pub fn read(root: &str) -> Result<DescriptorPool, Box<dyn std::error::Error>> {
    let files = FILES.iter().map(|name| format!("vedette/v1/{name}.proto"));
    let files: Vec<_> = files.chain(["opentelemetry/trace.proto".to_owned()]).collect();
    for file in &files {
        println!("cargo:rerun-if-changed={root}/{file}");
    }
    Ok(DescriptorPool::from_file_descriptor_set(protox::compile(&files, [root])?)?)
}
