//! Text with `{placeholders}`. A brace that does not begin a placeholder is copied, so JSON can be written unchanged.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

#[derive(Clone, Debug, PartialEq)]
pub struct Template(Vec<Part>);

#[derive(Clone, Debug, PartialEq)]
enum Part {
    Text(String),
    /// The name of a placeholder.
    Value(&'static str),
}

impl Template {
    /// `names` are the placeholders that exist. The error is the name of an unknown one.
    pub fn parse(text: &str, names: &[&'static str]) -> Result<Template, String> {
        let mut parts = Vec::new();
        let mut plain = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            plain.push_str(before);
            let Some(name) = name(after) else {
                plain.push('{');
                rest = after;
                continue;
            };
            let known = names.iter().find(|known| **known == name).ok_or_else(|| name.to_owned())?;
            parts.push(Part::Text(std::mem::take(&mut plain)));
            parts.push(Part::Value(known));
            rest = &after[name.len() + 1..];
        }
        parts.push(Part::Text(plain + rest));
        Ok(Template(parts))
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Value(known) if *known == name))
    }

    /// Returns the text with values: `write` appends the one of a placeholder.
    pub fn filled(&self, write: impl Fn(&'static str, &mut String)) -> String {
        self.0.iter().fold(String::new(), |mut text, part| {
            match part {
                Part::Text(plain) => text.push_str(plain),
                Part::Value(name) => write(name, &mut text),
            }
            text
        })
    }

    /// Returns the text with `x` for each value, to check the rest.
    pub fn sample(&self) -> String {
        self.filled(|_, text| text.push('x'))
    }
}

/// All characters but the unreserved ones (RFC 3986 section 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Appends a value for a component of a URL or a form.
pub fn percent_encode(value: &str, text: &mut String) {
    text.extend(utf8_percent_encode(value, RESERVED));
}

/// Returns the text before the closing brace if it is a name.
fn name(after: &str) -> Option<&str> {
    let (name, _) = after.split_once('}')?;
    (!name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_placeholder_is_refused_and_other_braces_are_copied() {
        let sample = |text| Template::parse(text, &["user"]).map(|template| template.sample());

        assert_eq!(sample("{pass_word}"), Err("pass_word".to_owned()));
        for text in ["{", "}", "{}", "{\"a\": 1}", "{{", "{ user }"] {
            assert_eq!(sample(text).unwrap(), text);
        }
        assert_eq!(sample("{{user}}").unwrap(), "{x}");
    }
}
