//! Recognises the placeholders of shells, Kubernetes, template engines and manuals, which should have been replaced by a value.

/// Brackets that mark a placeholder also within a longer text.
const EXPANSIONS: [(&str, &str); 3] = [("${", "}"), ("$(", ")"), ("{{ ", " }}")];
/// Marks around the name of a variable in capitals.
const MARKS: [(&str, &str); 4] = [("$", ""), ("%", "%"), ("@", "@"), ("__", "__")];

/// Returns whether the text is one placeholder and nothing else. The forms are narrow, so that no random token has one.
pub fn is_whole(text: &str) -> bool {
    let between = |(open, close): (&str, &str)| text.trim().strip_circumfix(open, close);
    EXPANSIONS.into_iter().chain([("{{", "}}"), ("${{", "}}")]).filter_map(between).any(is_expression)
        || MARKS.into_iter().filter_map(between).any(is_variable)
        || between(("<", ">")).is_some_and(is_phrase)
}

pub fn is_in(text: &str) -> bool {
    let has_expansion = |(open, close): (&str, &str)| {
        let mut enclosed = text.split(open).skip(1).filter_map(|rest| rest.split_once(close));
        enclosed.any(|(inner, _)| is_expression(inner))
    };
    is_whole(text) || EXPANSIONS.into_iter().any(has_expansion)
}

fn is_expression(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|char| char.is_ascii_alphanumeric() || "_-:?./| ".contains(char))
}

fn is_variable(text: &str) -> bool {
    let is_of_name = |char: char| char.is_ascii_uppercase() || char.is_ascii_digit() || char == '_';
    text.contains('_') && text.chars().all(is_of_name)
}

fn is_phrase(text: &str) -> bool {
    let words: Vec<_> = text.split([' ', '-', '_']).collect();
    words.len() > 1 && words.concat().chars().all(|char| char.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_placeholders_of_common_tools_are_found() {
        for text in [
            "${TOKEN}",
            "${TOKEN:-}",
            "$API_TOKEN",
            "$(openssl rand -hex 16)",
            "{{ .Values.token }}",
            "%API_TOKEN%",
            "<your token>",
        ] {
            assert!(is_whole(text), "{text}");
        }
        assert!(is_in("Bearer ${TOKEN}"));
        assert!(!is_whole("Bearer ${TOKEN}"));
    }

    #[test]
    fn passwords_and_the_templates_of_vedette_are_no_placeholders() {
        for text in [
            "",
            "$",
            "$ABCDEF0123456789",
            "pa$(word",
            "<x7Kq9>",
            "Bearer {token}",
            r#"{"a": {"id": "{user}"}}"#,
        ] {
            assert!(!is_in(text), "{text}");
        }
    }
}
