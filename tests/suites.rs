//! Cargo compiles a library once more for its unit tests and once for its doc tests, also if it has none. The manifests turn the empty
//! suites off, and this test keeps them from turning off a suite that has a test.

use std::fs::read_to_string;

use crate::layers::{root, sources};

#[test]
fn a_library_has_a_suite_exactly_if_it_has_tests_of_that_kind() {
    let mut libraries = sources(&root());
    // The targets of the fuzzer are outside the workspace.
    libraries.retain(|file| file.ends_with("src/lib.rs") && !file.ends_with("fuzz/src/lib.rs"));
    assert!(!libraries.is_empty());

    for library in libraries {
        let folder = library.parent().unwrap();
        let code: String = sources(folder).iter().map(|file| read_to_string(file).unwrap()).collect();
        let path = folder.with_file_name("Cargo.toml");
        let manifest: toml::Table = read_to_string(&path).unwrap().parse().unwrap();

        for (key, has_tests) in [("test", has_unit_test(&code)), ("doctest", has_doc_test(&code))] {
            let is_on = manifest.get("lib").and_then(|lib| lib.get(key)?.as_bool()).unwrap_or(true);
            assert_eq!(is_on, has_tests, "{}: set `{key} = {has_tests}` in [lib]", path.display());
        }
    }
}

#[test]
fn fenced_and_indented_rust_is_a_doc_test_and_another_language_is_not() {
    assert!(has_doc_test("/// ```\n/// run();\n/// ```"));
    assert!(has_doc_test("    /// ```no_run\n    /// run();\n    /// ```"));
    assert!(has_doc_test("//! Example:\n//!\n//!     run();"));
    assert!(!has_doc_test("//! ```toml\n//!\n//!     key = 1\n//! ```"));
}

fn has_unit_test(code: &str) -> bool {
    ["#[cfg(test)]", "#[test]", "#[tokio::test"].iter().any(|attribute| code.contains(attribute))
}

fn has_doc_test(code: &str) -> bool {
    const OTHER_LANGUAGES: [&str; 7] = ["csv", "json", "sh", "text", "toml", "xml", "yaml"];
    let mut is_fenced = false;
    let mut begins_paragraph = false;
    for line in code.lines().map(str::trim_start) {
        let Some(text) = line.strip_prefix("///").or(line.strip_prefix("//!")) else { continue };
        if let Some(language) = text.trim().strip_prefix("```") {
            if !is_fenced && !OTHER_LANGUAGES.contains(&language) {
                return true;
            }
            is_fenced = !is_fenced;
        } else if !is_fenced && begins_paragraph && text.starts_with("     ") {
            return true;
        }
        begins_paragraph = text.is_empty();
    }
    false
}
