//! Writes the types of the messages and of the operations.

#[path = "generate/files.rs"]
mod files;
#[path = "generate/markers.rs"]
mod markers;
#[path = "generate/operations.rs"]
mod operations;

use protox::prost_reflect::prost_types::FileDescriptorSet;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let pool = files::read(".")?;
    let all = FileDescriptorSet { file: pool.file_descriptor_protos().cloned().collect() };
    let mut messages = prost_build::Config::new();
    messages.bytes(["."]).btree_map([".vedette.v1.Clause"]);
    // prost's own `Debug` defines a type for each field, and is compiled even for the messages that are never printed.
    messages.skip_debug(["."]).type_attribute(".", "#[derive(Debug)]");
    messages.compile_fds(all)?;
    let folder = std::path::PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(folder.join("operations.rs"), operations::module(&pool)?)?;
    Ok(())
}
