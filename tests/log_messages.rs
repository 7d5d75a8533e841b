//! The format string of a log statement has no arguments, because a support archive shows it unmasked.

use crate::imports::production_code;
use crate::layers::{root, sources};

/// `trace!` is missing, because the archive has no lines of that level.
const MACROS: [&str; 4] = ["error!(", "warn!(", "info!(", "debug!("];

#[test]
fn no_log_statement_formats_a_value_into_its_message() {
    let mut statements = 0;
    let mut faults = Vec::new();
    for file in ["cluster", "crates", "proto"].iter().flat_map(|folder| sources(&root().join(folder))) {
        let code = production_code(&std::fs::read_to_string(&file).unwrap());
        for arguments in MACROS.iter().flat_map(|name| code.split(name).skip(1)) {
            statements += 1;
            if has_placeholder(arguments) {
                faults.push(format!("{}: {}", file.display(), arguments.trim().lines().next().unwrap()));
            }
        }
    }

    assert!(statements > 300, "only {statements} statements are found");
    assert!(faults.is_empty(), "make the value a field, or write `message = format!(...)`: {faults:#?}");
}

#[test]
fn a_placeholder_counts_only_in_the_format_string_of_the_statement() {
    assert!(has_placeholder(r#"status, "Refused \"{user}\" (twice)");"#));
    assert!(!has_placeholder(r#"reason = format!("{reason:#}"), "Refused"); other("{user}");"#));
}

/// `arguments`: the code after the opening bracket of the statement.
fn has_placeholder(arguments: &str) -> bool {
    let mut depth = 1;
    let mut is_in_string = false;
    let mut characters = arguments.chars();
    while let Some(character) = characters.next().filter(|_| depth > 0) {
        match character {
            '"' => is_in_string = !is_in_string,
            '\\' if is_in_string => drop(characters.next()),
            '{' if is_in_string && depth == 1 => return true,
            '(' if !is_in_string => depth += 1,
            ')' if !is_in_string => depth -= 1,
            _ => {}
        }
    }
    false
}
