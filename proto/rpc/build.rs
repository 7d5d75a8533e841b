//! Writes the clients and servers of the services.

#[path = "../generate/files.rs"]
mod files;
#[path = "../generate/markers.rs"]
mod markers;
#[path = "../generate/services.rs"]
mod services;

use std::path::{Path, PathBuf};

use protox::prost_reflect::prost_types::FileDescriptorSet;

const ROOT: &str = "..";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let pool = files::read(ROOT)?;
    let folder = PathBuf::from(std::env::var("OUT_DIR")?);
    let mut all = FileDescriptorSet { file: pool.file_descriptor_protos().cloned().collect() };
    stubs(&folder.join("clients"))?.build_server(false).compile_fds(all.clone())?;

    for file in &mut all.file {
        file.service.retain(|service| !markers::has_operations(service.name()));
    }
    stubs(&folder.join("servers"))?.build_client(false).compile_fds(all)?;
    for file in std::fs::read_dir(folder.join("servers"))? {
        let path = file?.path();
        std::fs::write(&path, services::without_async_trait(&std::fs::read_to_string(&path)?))?;
    }
    std::fs::write(folder.join("operations.rs"), services::of_operations(&pool))?;

    let mut api = protox::Compiler::new([ROOT])?;
    api.include_imports(true).include_source_info(true);
    api.open_files(
        ["presence", "call_policy", "states", "usage"].map(|name| format!("vedette/v1/{name}.proto")),
    )?;
    std::fs::write(folder.join("api.descriptors"), api.encode_file_descriptor_set())?;
    Ok(())
}

/// Returns tonic's generator for a folder. The code that it writes takes its messages from the crate `proto`.
fn stubs(folder: &Path) -> std::io::Result<tonic_prost_build::Builder> {
    std::fs::create_dir_all(folder)?;
    Ok(tonic_prost_build::configure()
        .out_dir(folder)
        .extern_path(".vedette.v1", "::proto::v1")
        .extern_path(".opentelemetry.proto.collector.trace.v1", "::proto::otlp"))
}
