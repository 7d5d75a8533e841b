//! Translates refusals and warnings, which arrive as English text from the managers of any release and from the parsers.
//!
//! A refusal consists of clauses with `: ` or `; ` between them. Each `refusal-` text of `en.ftl` is the pattern of a clause. If the
//! pages use plainer words than the API, the attribute `.original` has the pattern. Clauses without a pattern,
//! such as the words of another server, are quoted in `error-untranslated`.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::LazyLock;

use fluent_bundle::FluentArgs;
use fluent_syntax::ast::{Expression, InlineExpression, Message, PatternElement};

use super::texts::{ENGLISH_FILE, messages};
use super::{Language, t};

pub const PREFIX: &str = "refusal-";
/// The clauses that one pattern can span.
const MAX_CLAUSES: usize = 4;

/// The most specific pattern is the first.
pub static PATTERNS: LazyLock<Vec<RefusalPattern>> = LazyLock::new(|| {
    let refusals = messages(&ENGLISH_FILE).filter(|message| message.id.name.starts_with(PREFIX));
    let mut patterns: Vec<_> = refusals.filter_map(RefusalPattern::of).collect();
    patterns.sort_by_key(|pattern| Reverse(pattern.literals.iter().map(String::len).sum::<usize>()));
    patterns
});

pub struct RefusalPattern {
    pub id: &'static str,
    /// The text before, between and after the variables.
    pub literals: Vec<String>,
    pub variables: Vec<&'static str>,
}

/// Returns a refusal in the current language. The pages of administrators keep the words of the API and the manual.
pub fn translated(text: &str) -> String {
    let Language { texts, offered } = Language::current();
    if offered.0.is_empty() || text.is_empty() {
        return text.to_owned();
    }
    let translate = |part: &str| {
        PATTERNS
            .iter()
            .find_map(|pattern| Some(texts.format(pattern.id, &pattern.values_in(part)?, &mut Vec::new())))
    };
    // A refusal without a remedy ends with the separator.
    let clauses = clauses(text.trim_end_matches(": "));
    // Returns the last clause and the translation of the longest match that begins with the clause `first`.
    let match_at = |first: usize| {
        let mut lasts = (first..clauses.len().min(first + MAX_CLAUSES)).rev();
        lasts.find_map(|last| Some((last, translate(&text[clauses[first].start..clauses[last].end])?)))
    };
    let mut result = String::new();
    let mut first = 0;
    while first < clauses.len() {
        let start = clauses[first].start;
        let (last, part) = match_at(first).unwrap_or_else(|| {
            let known = (first + 1..clauses.len()).find(|next| match_at(*next).is_some());
            let last = known.unwrap_or(clauses.len()) - 1;
            (last, t("error-untranslated").with("text", &text[start..clauses[last].end]).to_string())
        });
        // An empty text drops a remedy that only a program can follow.
        if !result.is_empty() && !part.is_empty() {
            result.push_str(&text[clauses[first - 1].end..start]);
        }
        result.push_str(&part);
        first = last + 1;
    }
    result
}

/// Returns the places of the clauses. A value in quotes is the user's text, and is never split.
fn clauses(text: &str) -> Vec<Range<usize>> {
    let mut clauses = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (at, pair) in text.as_bytes().windows(2).enumerate() {
        match pair {
            _ if is_escaped => is_escaped = false,
            [b'\\', _] => is_escaped = true,
            [b'"', _] => is_quoted = !is_quoted,
            [b':' | b';', b' '] if !is_quoted => {
                clauses.push(start..at);
                start = at + pair.len();
            }
            _ => {}
        }
    }
    clauses.push(start..text.len());
    clauses
}

impl RefusalPattern {
    /// Returns `None` if the text has other expressions than variables.
    fn of(message: &Message<&'static str>) -> Option<RefusalPattern> {
        let original = message.attributes.first().map(|attribute| &attribute.value);
        let mut literals = vec![String::new()];
        let mut variables = Vec::new();
        for element in &original.or(message.value.as_ref())?.elements {
            match element {
                PatternElement::TextElement { value } => literals.last_mut()?.push_str(value),
                PatternElement::Placeable {
                    expression: Expression::Inline(InlineExpression::VariableReference { id }),
                } => {
                    variables.push(id.name);
                    literals.push(String::new());
                }
                PatternElement::Placeable { .. } => return None,
            }
        }
        Some(RefusalPattern { id: message.id.name, literals, variables })
    }

    /// Returns the values of the variables if the whole text matches. No value spans clauses.
    fn values_in<'t>(&self, text: &'t str) -> Option<FluentArgs<'t>> {
        let (first, following) = self.literals.split_first()?;
        let mut rest = text.strip_prefix(first.as_str())?;
        let mut values = FluentArgs::new();
        for (index, (name, literal)) in self.variables.iter().zip(following).enumerate() {
            let (value, after) = if index + 1 == following.len() {
                (rest.strip_suffix(literal.as_str())?, "")
            } else {
                rest.split_once(literal.as_str())?
            };
            if clauses(value).len() > 1 {
                return None;
            }
            values.set(*name, value);
            rest = after;
        }
        rest.is_empty().then_some(values)
    }
}
