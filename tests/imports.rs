//! Reads which modules of a crate, or of one folder, import each other, for the test of layers. Code of tests does not count.
//!
//! The sources are read as text, which is enough because rustfmt fixes their layout.

use std::collections::{BTreeMap, BTreeSet};

/// Only the twins in `tests/sim` have the feature.
const NOT_IN_A_SERVER: [&str; 3] =
    ["#[cfg(test)]", r#"#[cfg(feature = "mutants")]"#, r#"#[cfg(any(test, feature = "mutants"))]"#];

/// For each importing and imported module, the places of the imports.
pub struct Imports(BTreeMap<(String, String), BTreeSet<String>>);

impl Imports {
    /// Reads the imports between the top-level modules. `files`: the text of each file, by its path below `src`.
    pub fn read(files: &BTreeMap<String, String>) -> Imports {
        let root = files.get("lib.rs").or(files.get("main.rs")).expect("a crate has a root");
        let modules = modules_by_name(&production_code(root));
        let mut imports: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (file, text) in files {
            let path: Vec<_> = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
            if !is_production_module(&path, root, files) {
                continue;
            }
            let code = production_code(text).replace(&"super::".repeat(path.len()), "crate::");
            for name in code.split("crate::").skip(1).flat_map(first_segments) {
                if let Some(imported) = modules.get(name).filter(|imported| *imported != path[0]) {
                    imports.entry((path[0].to_owned(), imported.clone())).or_default().insert(file.clone());
                }
            }
        }
        Imports(imports)
    }

    /// Reads the imports between the modules in the folder of a top-level module, such as `raft`. `files` is as for [`Self::read`].
    pub fn read_folder(files: &BTreeMap<String, String>, folder: &str) -> Imports {
        // The folder is rewritten as a crate of its own.
        let mut as_crate = BTreeMap::new();
        for (file, text) in files {
            let name = match file.strip_prefix(folder) {
                Some(".rs" | "/mod.rs") => "lib.rs",
                Some(rest) if rest.starts_with('/') => &rest[1..],
                _ => continue,
            };
            let depth = file.trim_end_matches("/mod.rs").split('/').count();
            let text = text.replace(&"super::".repeat(depth), "crate::");
            let text = text.replace("crate::", "outside::");
            let text = text.replace(&format!("outside::{folder}::"), "crate::");
            as_crate.insert(name.to_owned(), text);
        }
        Imports::read(&as_crate)
    }

    /// Describes each import that is part of a circle.
    pub fn in_circles(&self) -> Vec<String> {
        let in_circles = self.0.iter().filter(|((from, to), _)| self.reaches(to, from));
        in_circles.map(|((from, to), files)| format!("{from} imports {to} in {files:?}")).collect()
    }

    fn reaches(&self, start: &str, goal: &str) -> bool {
        let mut reached = BTreeSet::new();
        let mut open = vec![start];
        while let Some(module) = open.pop() {
            if reached.insert(module) {
                open.extend(self.0.keys().filter(|(from, _)| from == module).map(|(_, to)| to.as_str()));
            }
        }
        reached.contains(goal)
    }
}

/// Returns the module behind each name of the crate's root: the modules themselves, and what the root imports from them.
fn modules_by_name(root: &str) -> BTreeMap<String, String> {
    let mut modules: BTreeMap<_, _> =
        declared_modules(root).map(|name| (name.to_owned(), name.to_owned())).collect();
    for statement in root.split(';') {
        let Some((_, path)) = statement.split_once("use ") else { continue };
        let mut names = words(path).filter(|name| !["crate", "self"].contains(name));
        let Some(module) = names.next().filter(|name| modules.contains_key(*name)) else { continue };
        for name in names {
            modules.entry(name.to_owned()).or_insert_with(|| module.to_owned());
        }
    }
    modules
}

fn is_production_module(path: &[&str], root: &str, files: &BTreeMap<String, String>) -> bool {
    (0..path.len()).all(|depth| {
        let folder = path[..depth].join("/");
        let parent = files.get(&format!("{folder}.rs")).or(files.get(&format!("{folder}/mod.rs")));
        let parent = production_code(parent.map_or(root, String::as_str));
        declared_modules(&parent).any(|name| name == path[depth])
    })
}

fn declared_modules(code: &str) -> impl Iterator<Item = &str> {
    code.lines().filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';'))
}

/// Removes the comments, and the items that no server contains.
pub fn production_code(text: &str) -> String {
    let mut code = String::new();
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    while let Some(line) = lines.next() {
        if let Some(indentation) = NOT_IN_A_SERVER.iter().find_map(|mark| line.strip_suffix(mark)) {
            let ends_item = |line: &str| !line.starts_with(' ') && line.ends_with([';', '}', ',']);
            lines.find(|line| line.strip_prefix(indentation).is_some_and(ends_item));
        } else {
            code.push_str(line);
            code.push('\n');
        }
    }
    code
}

/// Returns `a` for a text that begins with `a::b`, and `a` and `d` for `{a::{b, c}, d}`.
fn first_segments(text: &str) -> Vec<&str> {
    if !text.starts_with('{') {
        return words(text).take(1).collect();
    }
    let mut segments = Vec::new();
    let mut depth = 0;
    for piece in text.split_inclusive(['{', '}', ',']) {
        if depth == 1 {
            segments.extend(words(piece).next());
        }
        depth += i32::from(piece.ends_with('{')) - i32::from(piece.ends_with('}'));
        if depth == 0 {
            break;
        }
    }
    segments
}

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

#[test]
fn a_circle_is_found_through_each_form_of_import_but_not_through_tests() {
    let imports_in_circles = |code_of_low: &str| {
        let files = [
            ("lib.rs", "mod high;\nmod low;\npub use high::{Other, Top};"),
            ("high.rs", "use crate::low::Bottom;"),
            ("low.rs", "mod inner;\n#[cfg(test)]\nmod tests;"),
            ("low/inner.rs", code_of_low),
            ("low/tests.rs", "use crate::Top;"),
        ];
        let files = files.map(|(path, text)| (path.to_owned(), text.to_owned()));
        Imports::read(&files.into()).in_circles().len()
    };

    for code in ["use crate::high::Top;", "use crate::{low::{A, B}, Top};", "super::super::high::run();"] {
        assert_eq!(imports_in_circles(code), 2, "{code}");
    }
    for code in ["", "// crate::Top", "#[cfg(test)]\nmod tests {\n    use a;\n    use crate::Top;\n}"] {
        assert_eq!(imports_in_circles(code), 0, "{code}");
    }
}

#[test]
fn a_circle_in_a_folder_is_found_but_not_through_a_module_of_the_same_name_outside() {
    let imports_in_circles = |code_of_low: &str| {
        let files = [
            ("lib.rs", "mod folder;\nmod high;"),
            ("high.rs", ""),
            ("folder/mod.rs", "mod high;\nmod low;"),
            ("folder/high.rs", "use super::low::Bottom;"),
            ("folder/low.rs", code_of_low),
        ];
        let files = files.map(|(path, text)| (path.to_owned(), text.to_owned()));
        Imports::read_folder(&files.into(), "folder").in_circles().len()
    };

    for code in ["use super::high::Top;", "use crate::folder::{Other, high};"] {
        assert_eq!(imports_in_circles(code), 2, "{code}");
    }
    for code in ["", "use crate::high::Top;", "use super::super::high::Top;"] {
        assert_eq!(imports_in_circles(code), 0, "{code}");
    }
}
