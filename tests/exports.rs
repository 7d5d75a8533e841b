//! Reads which types a crate exports, for the test of layers. Generated types are not in the sources, so they do not count.

use std::collections::BTreeMap;

use crate::imports::{production_code, words};

const DECLARATIONS: [&str; 4] = ["pub struct ", "pub enum ", "pub trait ", "pub type "];

/// Returns the name and the file of each `pub` type that is in a public module, or in a `pub use` of a public module.
///
/// `files`: the text of each file, by its path below `src`.
pub fn exported_types(files: &BTreeMap<String, String>) -> Vec<(String, &str)> {
    let public_files = files.iter().filter(|(file, _)| is_public(&module_path(file), files));
    let public_code: String = public_files.map(|(_, text)| production_code(text)).collect();
    let statements = public_code.split("pub use ").skip(1).filter_map(|rest| rest.split(';').next());
    let reexports: Vec<&str> = statements.collect();

    let mut types = Vec::new();
    for (file, text) in files {
        let path = module_path(file);
        for name in production_code(text).lines().filter_map(declared_type) {
            let is_reexported = reexports.iter().any(|statement| exports(statement, &path, name));
            if is_reexported || is_public(&path, files) {
                types.push((name.to_owned(), file.as_str()));
            }
        }
    }
    types
}

fn module_path(file: &str) -> Vec<&str> {
    file.trim_end_matches(".rs").split('/').filter(|name| !["lib", "mod"].contains(name)).collect()
}

fn is_public(path: &[&str], files: &BTreeMap<String, String>) -> bool {
    let Some((name, parent)) = path.split_last() else { return true };
    let declaration = format!("pub mod {name};");
    files.iter().any(|(file, text)| module_path(file) == parent && text.contains(&declaration))
        && is_public(parent, files)
}

/// Returns whether a `pub use` exports the type of this module under its own name.
fn exports(statement: &str, path: &[&str], name: &str) -> bool {
    let has_word = |wanted: &str| words(statement).any(|word| word == wanted);
    let has_type = has_word(name) || statement.ends_with('*');
    has_type && path.iter().copied().any(has_word) && !statement.contains(&format!("{name} as "))
}

fn declared_type(line: &str) -> Option<&str> {
    let rest = DECLARATIONS.into_iter().find_map(|start| line.strip_prefix(start))?;
    words(rest).next()
}

#[test]
fn a_type_is_exported_by_a_public_module_or_by_a_pub_use() {
    let files = [
        ("lib.rs", "mod closed;\npub mod open;\npub use closed::Named;"),
        ("closed.rs", "pub mod inner;\npub enum Named {}\npub struct Unnamed;"),
        ("closed/inner.rs", "pub struct Inner;"),
        ("open/mod.rs", "pub trait Open {}\npub(crate) struct Internal;"),
    ];
    let files = BTreeMap::from(files.map(|(path, text)| (path.to_owned(), text.to_owned())));

    let types = exported_types(&files);

    assert_eq!(types, [("Named".to_owned(), "closed.rs"), ("Open".to_owned(), "open/mod.rs")]);
}
