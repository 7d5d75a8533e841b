//! Parses YAML, and so JSON, which YAML includes, with the line of each value.
//!
//! A value without quotes stays a text until the type of its setting is known. So `no` is a word where a string is needed,
//! and `0123` keeps its zero. Anchors and merge keys (`<<`) are supported.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, Span, StrInput, Tag};

use crate::problem::{Problem, ValueOrigin, typing};
use crate::value::{Table, Value, ValueSyntax};

/// Parses a file in YAML or JSON.
pub fn yaml(text: &str) -> Result<Value, Problem> {
    let printable: String = text.chars().map(to_printable).collect();
    let events = Parser::new_from_str(&printable);
    Reader { text, events, anchors: BTreeMap::new(), copied: 0 }.stream()
}

/// Levels of nested tables; no setting has more than six.
const MAX_DEPTH: usize = 32;
/// Bytes that aliases may repeat. Without a limit a few lines expand to gigabytes.
const MAX_ALIAS_BYTES: usize = 1 << 20;
/// YAML forbids control characters, but released versions accept them, and a wrongly converted comment may have some. So the parser gets
/// characters for private use in their place, from this code point on.
const PRIVATE_USE: u32 = 0x10_0000;

struct Reader<'a> {
    text: &'a str,
    events: Parser<'a, StrInput<'a>>,
    /// The value of each anchor, with its size in bytes.
    anchors: BTreeMap<usize, (Value, usize)>,
    copied: usize,
}

impl<'a> Reader<'a> {
    /// Reads one document. Other documents must be empty; templates produce such ones.
    fn stream(&mut self) -> Result<Value, Problem> {
        let mut found = None;
        loop {
            let (event, line) = self.next()?;
            match event {
                Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
                Event::StreamEnd => return Ok(found.unwrap_or_default()),
                event => {
                    let value = self.value(event, line, MAX_DEPTH)?;
                    match value.kind {
                        ValueSyntax::Null => {}
                        ValueSyntax::Table(_) if found.is_some() => {
                            let reason = "a second document begins before this line: put all settings into one, without ---";
                            return Err(Problem::new(reason).on_line(line));
                        }
                        ValueSyntax::Table(_) => found = Some(value),
                        _ => {
                            let reason = "no settings stand here: write each as `key: value`, with a space after the colon";
                            return Err(Problem::new(reason).on_line(line));
                        }
                    }
                }
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, usize), Problem> {
        match self.events.next_event() {
            Some(Ok((event, Span { start, .. }))) => Ok((event, start.line())),
            Some(Err(error)) => Err(malformed(self.text, &error)),
            None => Ok((Event::StreamEnd, 1)),
        }
    }

    /// Reads the value that begins with `event`. `line` is where errors place it.
    fn value(&mut self, event: Event<'a>, line: usize, depth: usize) -> Result<Value, Problem> {
        let depth = depth.checked_sub(1).ok_or_else(|| {
            Problem::new("tables stand within tables here, more of them than any setting has").on_line(line)
        })?;
        let (kind, anchor) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let text: String = text.chars().map(from_printable).collect();
                let kind = scalar(&text, style, tag.as_deref()).map_err(|problem| problem.on_line(line))?;
                (kind, anchor)
            }
            Event::SequenceStart(anchor, _) => (self.list(depth)?, anchor),
            Event::MappingStart(anchor, _) => (self.table(depth)?, anchor),
            Event::Alias(anchor) => (self.copy(anchor, line)?, 0),
            _ => return Err(Problem::new("a value is missing here").on_line(line)),
        };
        let value = Value::new(kind, &ValueOrigin::Line(line));
        if anchor != 0 {
            let size = size(&value);
            self.anchors.insert(anchor, (value.clone(), size));
        }
        Ok(value)
    }

    fn list(&mut self, depth: usize) -> Result<ValueSyntax, Problem> {
        let mut values = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(ValueSyntax::List(values)),
                (event, line) => values.push(self.value(event, line, depth)?),
            }
        }
    }

    fn table(&mut self, depth: usize) -> Result<ValueSyntax, Problem> {
        let (mut entries, mut merged) = (Table::new(), Vec::new());
        loop {
            let (event, line) = self.next()?;
            if event == Event::MappingEnd {
                break;
            }
            let key = match self.value(event, line, depth)?.kind {
                ValueSyntax::Text(key) | ValueSyntax::Unquoted(key) => key,
                _ => {
                    let reason = self.typing(line).unwrap_or("a name is needed before the colon here");
                    return Err(Problem::new(reason).on_line(line));
                }
            };
            let (event, _) = self.next()?;
            let value = self.value(event, line, depth)?;
            if key == "<<" {
                merged.extend(tables(value)?);
            } else if let Some(first) = entries.insert(key.clone(), value) {
                let first = match first.origin {
                    ValueOrigin::Line(first) if first != line => format!(", first on line {first}"),
                    _ => String::new(),
                };
                let reason = format!("`{key}` is defined twice{first}: keep one");
                return Err(Problem::new(reason).on_line(line));
            }
        }
        // The table's own keys take precedence, then the first merged table.
        for (key, value) in merged.into_iter().flatten() {
            entries.entry(key).or_insert(value);
        }
        Ok(ValueSyntax::Table(entries))
    }

    fn typing(&self, line: usize) -> Option<&'static str> {
        typing(self.text.lines().nth(line.checked_sub(1)?)?)
    }

    /// Returns a copy of the value that an alias refers to.
    fn copy(&mut self, anchor: usize, line: usize) -> Result<ValueSyntax, Problem> {
        let Some((value, size)) = self.anchors.get(&anchor) else {
            return Err(Problem::new("an alias here stands within what it repeats").on_line(line));
        };
        self.copied += size;
        if self.copied > MAX_ALIAS_BYTES {
            return Err(Problem::new("aliases repeat more here than settings can be").on_line(line));
        }
        Ok(value.kind.clone())
    }
}

fn to_printable(written: char) -> char {
    let stand_in = char::from_u32(PRIVATE_USE + u32::from(written));
    stand_in.filter(|_| has_stand_in(written)).unwrap_or(written)
}

fn from_printable(parsed: char) -> char {
    let written = u32::from(parsed).checked_sub(PRIVATE_USE).and_then(char::from_u32);
    written.filter(|written| has_stand_in(*written)).unwrap_or(parsed)
}

fn has_stand_in(character: char) -> bool {
    character.is_control() && !matches!(character, '\t' | '\n' | '\r')
}

fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<ValueSyntax, Problem> {
    match tag {
        Some(tag) if tag.is_yaml_core_schema() && tag.suffix == "str" => {
            return Ok(ValueSyntax::Text(text.into()));
        }
        Some(tag)
            if !(tag.is_yaml_core_schema() && ["int", "float", "bool", "null"].contains(&&*tag.suffix)) =>
        {
            return Err(Problem::new("a tag (!) stands before this value: remove it"));
        }
        _ => {}
    }
    Ok(match style {
        ScalarStyle::Plain if ["", "~", "null", "Null", "NULL"].contains(&text) => ValueSyntax::Null,
        ScalarStyle::Plain => {
            match typing(text).filter(|_| text.starts_with(['“', '”', '„', '‘', '’', '«', '»'])) {
                Some(reason) => return Err(Problem::new(reason)),
                None => ValueSyntax::Unquoted(text.into()),
            }
        }
        // A block (`|`, `>`) ends with a line end unless it is written `|-`; no setting contains one.
        ScalarStyle::Literal | ScalarStyle::Folded => ValueSyntax::Text(text.trim_end_matches('\n').into()),
        ScalarStyle::SingleQuoted | ScalarStyle::DoubleQuoted => ValueSyntax::Text(text.into()),
    })
}

/// Returns the tables that a merge key refers to.
fn tables(value: Value) -> Result<Vec<Table>, Problem> {
    let origin = value.origin.clone();
    let table = |value: Value| match value.kind {
        ValueSyntax::Table(entries) => Ok(entries),
        _ => Err(Problem::new("`<<` takes a table, or a list of tables").at(&origin)),
    };
    match value.kind {
        ValueSyntax::List(values) => values.into_iter().map(table).collect(),
        _ => Ok(vec![table(value)?]),
    }
}

fn size(value: &Value) -> usize {
    let inner = match &value.kind {
        ValueSyntax::Text(text) | ValueSyntax::Unquoted(text) => text.len(),
        ValueSyntax::List(values) => values.iter().map(size).sum(),
        ValueSyntax::Table(entries) => entries.iter().map(|(key, value)| key.len() + size(value)).sum(),
        _ => 0,
    };
    size_of::<Value>() + inner
}

/// Replaces the parser's errors, which name what it expected and seldom the cause.
fn malformed(text: &str, error: &ScanError) -> Problem {
    let line = error.marker().line();
    let written = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let reason = match (typing(written), error.info()) {
        (Some(reason), _) => reason,
        (_, info) if info.contains("unprintable") => {
            "an invisible character stands here: type the line again"
        }
        (_, info) if info.contains("tab") => "a tab stands here: indent with spaces",
        (_, info) if info.contains("unknown anchor") => "a value begins with * here: put it in quotes",
        (_, info) if info.starts_with("unexpected character") => {
            "a value begins with a sign that has a meaning in YAML: put it in quotes"
        }
        (_, info) if info.contains("mapping values are not allowed") => {
            "a colon stands where none may be: put a value that holds one in quotes, and indent all keys of a table alike"
        }
        (_, info) if info.contains("Unicode character escape") => {
            "an escape here is half a character: write the character itself"
        }
        (_, info) => info,
    };
    Problem::new(reason).on_line(line)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;
    use crate::parse;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    struct Settings {
        token: Option<String>,
        code: String,
        names: Vec<String>,
        seconds: u32,
        rate: f64,
        open: Option<bool>,
        inner: BTreeMap<String, Settings>,
        members: Vec<Settings>,
    }

    fn read(name: &str, text: &str) -> Result<Settings, String> {
        parse(name, text).and_then(Settings::deserialize).map_err(|problem| problem.in_file(name))
    }

    fn yaml(text: &str) -> Settings {
        read("settings.yaml", text).unwrap()
    }

    #[test]
    fn the_same_settings_are_read_from_all_three_syntaxes_under_any_name() {
        let toml =
            "# a comment\nseconds = 60\nnames = ['a', 'b']\n[inner.x]\ntoken = '0123: x'\nopen = true\n";
        let yaml =
            "# a comment\nseconds: 60\nnames: [a, b]\ninner:\n  x:\n    token: '0123: x'\n    open: yes\n";
        let json = "{\n\t\"seconds\": 60.0,\n\t\"names\": [\"a\", \"b\"],\n\t\"inner\": {\"x\": {\"token\": \"0123: x\", \"open\": true}}\n}\n";

        let expected = read("settings.toml", toml).unwrap();
        assert_eq!((expected.seconds, expected.inner["x"].open), (60, Some(true)));
        for (name, text) in [
            ("settings", toml),
            ("settings.yaml", toml),
            ("settings.yaml", yaml),
            ("SETTINGS.YML", yaml),
            ("..data", yaml),
            ("settings", &*format!("---\n{yaml}---\n")),
            ("settings.json", json),
            ("settings.yaml", json),
            ("settings", json),
        ] {
            assert_eq!(read(name, text).as_ref(), Ok(&expected), "{name}: {text}");
        }
        assert_eq!(read("settings", "# nothing\n"), Ok(Settings::default()));
    }

    #[test]
    fn a_value_without_quotes_is_what_its_setting_needs() {
        let read =
            yaml("token: no\ncode: 12:30\nopen: off\nseconds: 1e+06\nrate: 3\nnames: [on, 0123, 1.10]\n");

        assert_eq!((read.token.as_deref(), &*read.code, read.open), (Some("no"), "12:30", Some(false)));
        assert_eq!((read.seconds, read.rate), (1_000_000, 3.0));
        assert_eq!(read.names, ["on", "0123", "1.10"]);
        assert_eq!(yaml("names: a, b").names, ["a", "b"]);
        assert_eq!(yaml("code: |\n  one\n").code, "one");
        assert_eq!(yaml("token: !!str 12").token.as_deref(), Some("12"));
    }

    #[test]
    fn control_characters_stay_in_their_values_and_do_no_harm_in_comments() {
        let read = yaml("# \u{1b}[1m\ncode: a\u{92}b # it\u{92}s\ntoken: \"c\u{7f}\"\n");

        assert_eq!((&*read.code, read.token.as_deref()), ("a\u{92}b", Some("c\u{7f}")));
    }

    #[test]
    fn a_key_without_a_value_is_not_set_and_still_must_be_one() {
        assert_eq!(yaml("token:\nseconds: ~\ninner:\n  # all commented out\n"), Settings::default());
        let json = "{\"token\": null, \"members\": [{\"code\": null}]}";
        assert_eq!(read("a.json", json).unwrap().members, [Settings::default()]);
        assert_eq!(
            read("a.yaml", "secnods:\n").unwrap_err(),
            "a.yaml:1: unknown field `secnods`: did you mean `seconds`?"
        );
    }

    #[test]
    fn anchors_and_merge_keys_repeat_what_they_name() {
        let read = yaml(
            "inner:\n  a: &a {seconds: 1, token: x}\n  b:\n    <<: *a\n    seconds: 2\n  c:\n    <<: [{rate: 1}, *a]\n",
        );

        let b = &read.inner["b"];
        assert_eq!((b.seconds, b.token.as_deref()), (2, Some("x")));
        assert_eq!((read.inner["c"].rate, read.inner["c"].seconds), (1.0, 1));
    }

    #[test]
    fn values_that_yaml_misinterprets_are_refused_with_the_cause() {
        for (text, expected) in [
            ("seconds: 010", "a.yaml:1: seconds: \"010\" is in octal for some programs"),
            ("seconds: 12:30", "a.yaml:1: seconds: \"12:30\" is not a whole number"),
            ("code: *48", "a.yaml:1: a value begins with * here: put it in quotes"),
            ("a: 1\ncode: @x", "a.yaml:2: a value begins with a sign that has a meaning in YAML"),
            ("inner:\n\tx: 1", "a.yaml:2: a tab stands here"),
            ("code: \"a\u{ffff}\"", "a.yaml:1: an invisible character stands here"),
            ("code: a: b", "a.yaml:1: a colon stands where none may be"),
            ("code:x", "a.yaml:1: no settings stand here: write each as `key: value`, with a space"),
            ("code: x\n---\nrate: 1", "a.yaml:3: a second document begins"),
            ("code: x\nrate: 1\ncode: y", "a.yaml:3: `code` is defined twice, first on line 1: keep one"),
            ("code: {{ .Values.code }}", "a.yaml:1: a template stands here that was not filled in"),
            ("code: “x”", "a.yaml:1: a typographic quote stands here"),
            ("code: !vault x", "a.yaml:1: a tag (!) stands before this value"),
            ("names: [a,\nb\n", "a.yaml:"),
            ("names:\n- a\n-\n", "a.yaml:3: names: nothing stands where text is needed"),
            ("inner: &x {a: *x}", "a.yaml:1: an alias here stands within what it repeats"),
            ("- code: x", "a.yaml:1: no settings stand here"),
            ("? [a]\n: b", "a.yaml:1: a name is needed before the colon here"),
        ] {
            let refusal = read("a.yaml", text).unwrap_err();
            assert!(refusal.starts_with(expected) && refusal.lines().count() == 1, "{text}: {refusal}");
        }
        let half = read("a.json", "{\"code\": \"\\ud83d\\ude00\"}").unwrap_err();
        assert!(half.contains("half a character"), "{half}");
    }

    #[test]
    fn a_file_cannot_fill_the_memory_or_the_stack() {
        let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for level in 1..12 {
            let before = vec![format!("*a{}", level - 1); 10].join(", ");
            bomb += &format!("a{level}: &a{level} [{before}]\n");
        }

        assert!(read("a.yaml", &bomb).unwrap_err().contains("aliases repeat more"));
        for open in ["[", "{a: ", "- "] {
            let deep = format!("names: {}", open.repeat(100_000));
            assert!(read("a.yaml", &deep).is_err());
        }
        assert!(read("a.yaml", &"a:\n ".repeat(10)).is_err());
    }

    #[test]
    fn errors_contain_no_secret() {
        for text in [
            "token: 'hunter2",
            "hunter2",
            "token: &hunter2",
            "token: hunter2: x",
            "seconds: hunter2-hunter2-hunter2",
        ] {
            let refusal = read("a.yaml", text).map(|_| String::new()).unwrap_or_else(|refusal| refusal);
            assert!(!refusal.contains("hunter2"), "{refusal}");
        }
    }
}
