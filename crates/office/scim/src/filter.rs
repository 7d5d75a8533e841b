//! Filters (RFC 7644 section 3.4.2.2) and attribute paths (section 3.10), which contain each other.
//!
//! Beyond the RFC, a filter may compare a sub-attribute after brackets, and a value may lack its quotes. Entra sends both.

use api::rest::input::time;
use http_api::json::date;
use notation::DayEdge;
use serde_json::Value;

use super::schema::{Attribute, AttributeKind, ENTERPRISE_SCHEMA, USER, USER_SCHEMA};
use super::{ScimError, ScimType};

/// The longest filter or path, in bytes.
const MAX_FILTER: usize = 1_024;
/// The comparisons and parentheses of a filter. Limits the depth of the parser, and the work for each user.
const MAX_TERMS: usize = 16;

pub enum Filter {
    And(Vec<Filter>),
    Or(Vec<Filter>),
    Not(Box<Filter>),
    Present(AttributePath),
    Compare(AttributePath, Comparison, Value),
}

/// A path such as `emails[type eq "work"].value`.
pub struct AttributePath {
    pub attribute: &'static Attribute,
    pub filter: Option<Box<Filter>>,
    pub sub_attribute: Option<&'static Attribute>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Comparison {
    Equal,
    NotEqual,
    Contains,
    StartsWith,
    EndsWith,
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

struct FilterParser<'a> {
    rest: &'a str,
    terms: usize,
}

#[derive(Debug, thiserror::Error)]
enum BadFilter {
    #[error("names {0:?}, which is not stored")]
    UnknownAttribute(String),
    #[error("lacks {0}")]
    Expected(&'static str),
    #[error("has more than {MAX_FILTER} bytes or {MAX_TERMS} comparisons and parentheses")]
    TooLarge,
}

impl Filter {
    pub fn parse(text: &str) -> Result<Filter, ScimError> {
        FilterParser::whole(text, |parser| parser.disjunction(USER)).map_err(|bad| {
            bad.refusal(ScimType::InvalidFilter, "filter", r#"write it like userName eq "anna""#)
        })
    }

    pub fn matches(&self, object: &Value) -> bool {
        match self {
            Filter::And(filters) => filters.iter().all(|filter| filter.matches(object)),
            Filter::Or(filters) => filters.iter().any(|filter| filter.matches(object)),
            Filter::Not(filter) => !filter.matches(object),
            Filter::Present(path) => path.values(object).iter().any(|value| !value.is_null()),
            Filter::Compare(path, comparison, wanted) => {
                path.values(object).iter().any(|value| comparison.holds(path.kind(), value, wanted))
            }
        }
    }

    /// Returns the comparisons with `eq` that every match fulfils.
    pub fn equalities(&self) -> Vec<(&AttributePath, &Value)> {
        match self {
            Filter::And(filters) => filters.iter().flat_map(Filter::equalities).collect(),
            Filter::Or(filters) if filters.len() == 1 => filters[0].equalities(),
            Filter::Compare(path, Comparison::Equal, value) => vec![(path, value)],
            _ => Vec::new(),
        }
    }
}

impl AttributePath {
    /// Returns `None` for an attribute that is not stored.
    pub fn parse(text: &str) -> Result<Option<AttributePath>, ScimError> {
        match FilterParser::whole(text, |parser| parser.path(USER)) {
            Ok(path) => Ok(Some(path)),
            Err(BadFilter::UnknownAttribute(_)) => Ok(None),
            Err(bad) => Err(bad.refusal(
                ScimType::InvalidPath,
                "path",
                r#"write it like emails[type eq "work"].value"#,
            )),
        }
    }

    /// Returns whether the path leads into this value of a multi-valued attribute.
    pub fn selects(&self, entry: &Value) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.matches(entry))
    }

    fn kind(&self) -> AttributeKind {
        self.sub_attribute.unwrap_or(self.attribute).kind
    }

    fn values<'v>(&self, object: &'v Value) -> Vec<&'v Value> {
        let sub_name = self.sub_attribute.map(|sub_attribute| sub_attribute.name);
        match &object[self.attribute.name] {
            Value::Array(entries) => {
                let selected = entries.iter().filter(|entry| self.selects(entry));
                selected.map(|entry| &entry[sub_name.unwrap_or("value")]).collect()
            }
            value => vec![sub_name.map_or(value, |name| &value[name])],
        }
    }
}

impl Comparison {
    fn named(word: &str) -> Option<Comparison> {
        Some(match &*word.to_ascii_lowercase() {
            "eq" => Comparison::Equal,
            "ne" => Comparison::NotEqual,
            "co" => Comparison::Contains,
            "sw" => Comparison::StartsWith,
            "ew" => Comparison::EndsWith,
            "gt" => Comparison::Greater,
            "ge" => Comparison::GreaterOrEqual,
            "lt" => Comparison::Less,
            "le" => Comparison::LessOrEqual,
            _ => return None,
        })
    }

    fn holds(self, kind: AttributeKind, value: &Value, wanted: &Value) -> bool {
        match (value.as_str().zip(wanted.as_str()), kind) {
            (Some((value, wanted)), AttributeKind::ExactText) => self.holds_for_texts(value, wanted),
            (Some((value, wanted)), _) => self.holds_for_texts(&value.to_lowercase(), &wanted.to_lowercase()),
            (None, _) if value == wanted => self == Comparison::Equal,
            (None, _) => self == Comparison::NotEqual,
        }
    }

    fn holds_for_texts(self, value: &str, wanted: &str) -> bool {
        match self {
            Comparison::Equal => value == wanted,
            Comparison::NotEqual => value != wanted,
            Comparison::Contains => value.contains(wanted),
            Comparison::StartsWith => value.starts_with(wanted),
            Comparison::EndsWith => value.ends_with(wanted),
            Comparison::Greater => value > wanted,
            Comparison::GreaterOrEqual => value >= wanted,
            Comparison::Less => value < wanted,
            Comparison::LessOrEqual => value <= wanted,
        }
    }
}

impl<'a> FilterParser<'a> {
    fn whole<T>(text: &'a str, rule: impl FnOnce(&mut Self) -> Result<T, BadFilter>) -> Result<T, BadFilter> {
        if text.len() > MAX_FILTER {
            return Err(BadFilter::TooLarge);
        }
        let mut parser = FilterParser { rest: text, terms: 0 };
        let parsed = rule(&mut parser)?;
        if !parser.rest.trim().is_empty() {
            return Err(BadFilter::Expected("an operator before its last part"));
        }
        Ok(parsed)
    }

    fn disjunction(&mut self, table: &'static [Attribute]) -> Result<Filter, BadFilter> {
        let mut filters = vec![self.conjunction(table)?];
        while self.take_keyword("or") {
            filters.push(self.conjunction(table)?);
        }
        Ok(Filter::Or(filters))
    }

    fn conjunction(&mut self, table: &'static [Attribute]) -> Result<Filter, BadFilter> {
        let mut filters = vec![self.term(table)?];
        while self.take_keyword("and") {
            filters.push(self.term(table)?);
        }
        Ok(Filter::And(filters))
    }

    fn term(&mut self, table: &'static [Attribute]) -> Result<Filter, BadFilter> {
        self.terms += 1;
        if self.terms > MAX_TERMS {
            return Err(BadFilter::TooLarge);
        }
        if self.take_keyword("not") {
            if !self.take('(') {
                return Err(BadFilter::Expected("a parenthesis after `not`"));
            }
            return Ok(Filter::Not(Box::new(self.nested(table, ')')?)));
        }
        if self.take('(') {
            return self.nested(table, ')');
        }
        let path = self.path(table)?;
        let Some(comparison) = Comparison::named(self.next_word()) else {
            if self.take_keyword("pr") || path.filter.is_some() {
                return Ok(Filter::Present(path));
            }
            return Err(BadFilter::Expected("an operator such as `eq`"));
        };
        self.take_word();
        let mut value = self.value()?;
        if matches!(path.kind(), AttributeKind::Boolean) && !value.is_null() {
            let flag =
                boolean(&value).filter(|_| matches!(comparison, Comparison::Equal | Comparison::NotEqual));
            value = Value::Bool(flag.ok_or(BadFilter::Expected("`eq true` or `eq false`"))?);
        }
        if matches!(path.kind(), AttributeKind::DateTime) {
            let at = time("filter", value.as_str().unwrap_or_default(), DayEdge::End);
            value = date(at.map_err(|_| BadFilter::Expected("a time such as 2027-03-01T08:00:00Z"))?).into();
        }
        Ok(Filter::Compare(path, comparison, value))
    }

    fn nested(&mut self, table: &'static [Attribute], closing: char) -> Result<Filter, BadFilter> {
        let filter = self.disjunction(table)?;
        if !self.take(closing) {
            return Err(BadFilter::Expected("a closing bracket"));
        }
        Ok(filter)
    }

    fn path(&mut self, table: &'static [Attribute]) -> Result<AttributePath, BadFilter> {
        let word = self.take_word();
        if word.is_empty() {
            return Err(BadFilter::Expected("an attribute"));
        }
        let (name, mut sub_name) = split_path(word);
        let attribute =
            Attribute::named(table, name).ok_or_else(|| BadFilter::UnknownAttribute(word.to_owned()))?;
        let mut path = AttributePath { attribute, filter: None, sub_attribute: None };
        if matches!(attribute.kind, AttributeKind::MultiValued(_)) && sub_name.is_none() && self.take('[') {
            path.filter = Some(Box::new(self.nested(attribute.sub_attributes(), ']')?));
            if self.take('.') {
                sub_name = Some(self.take_word());
            }
        }
        if let Some(name) = sub_name {
            let known = Attribute::named(attribute.sub_attributes(), name);
            path.sub_attribute = Some(known.ok_or_else(|| BadFilter::UnknownAttribute(name.to_owned()))?);
        }
        Ok(path)
    }

    fn value(&mut self) -> Result<Value, BadFilter> {
        match self.take_word() {
            "" => {}
            "null" => return Ok(Value::Null),
            word => return Ok(word.into()),
        }
        let mut texts = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let text = texts.next().and_then(Result::ok).ok_or(BadFilter::Expected("a value in quotes"))?;
        self.rest = self.rest.get(texts.byte_offset()..).unwrap_or_default();
        Ok(text.into())
    }

    fn take(&mut self, sign: char) -> bool {
        let Some(rest) = self.rest.trim_start().strip_prefix(sign) else { return false };
        self.rest = rest;
        true
    }

    fn take_keyword(&mut self, keyword: &str) -> bool {
        let is_next = self.next_word().eq_ignore_ascii_case(keyword);
        if is_next {
            self.take_word();
        }
        is_next
    }

    fn take_word(&mut self) -> &'a str {
        let word = self.next_word();
        self.rest = &self.rest.trim_start()[word.len()..];
        word
    }

    fn next_word(&self) -> &'a str {
        let ends_word = |letter: char| letter.is_whitespace() || "()[]\"".contains(letter);
        self.rest.trim_start().split(ends_word).next().unwrap_or_default()
    }
}

impl BadFilter {
    fn refusal(self, scim_type: ScimType, what: &str, remedy: &str) -> ScimError {
        let reason = format!("the {what} {self}");
        match self {
            BadFilter::TooLarge => scim_type.above_limit(reason, "shorten it"),
            _ => scim_type.because(reason, remedy),
        }
    }
}

/// Reads a boolean. Entra sends the texts "True" and "False".
pub fn boolean(value: &Value) -> Option<bool> {
    value.as_bool().or_else(|| value.as_str()?.to_ascii_lowercase().parse().ok())
}

/// Returns the names of the attribute and of the sub-attribute in a path without brackets.
fn split_path(path: &str) -> (&str, Option<&str>) {
    let path = match path.rsplit_once(':') {
        Some((schema, name)) if schema.eq_ignore_ascii_case(USER_SCHEMA) => name,
        Some((schema, name)) if schema.eq_ignore_ascii_case(ENTERPRISE_SCHEMA) => {
            return (schema, Some(name));
        }
        Some(_) => return (path, None),
        None if path.eq_ignore_ascii_case("department") => return (ENTERPRISE_SCHEMA, Some(path)),
        None => path,
    };
    path.split_once('.').map_or((path, None), |(name, sub_name)| (name, Some(sub_name)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_filter_compares_as_the_schema_says() {
        let user = json!({
            "userName": "Änna@Acme.test",
            "externalId": "A7",
            "active": false,
            "meta": { "created": "2027-03-01T08:00:00.000Z" },
            "name": { "familyName": "O\"Neil (Jr)" },
            "emails": [{ "type": "work", "value": "a@acme.test" }, { "type": "home", "value": "a@home.test" }],
            ENTERPRISE_SCHEMA: { "department": "Sales" },
        });

        for (filter, expected) in [
            (r#"USERNAME Eq "änna@acme.test""#, true),
            (r#"externalId eq "a7""#, false),
            ("externalId eq A7", true),
            (r#"meta.created gt "2027-03-01T08:30:00+01:00""#, true),
            (r#"name.familyName ew "\"neil (jr)""#, true),
            (r#"emails[type eq "work"].value eq "a@acme.test""#, true),
            (r#"emails[type eq "work"].value eq "a@home.test""#, false),
            (r#"emails[type eq "home" and value co "home"] and active eq false"#, true),
            (r#"emails sw "a@h""#, true),
            ("userName pr or displayName pr and active eq true", true),
            ("(userName pr or displayName pr) and active eq true", false),
            (r#"not (phoneNumbers pr) and displayName ne "Anna""#, true),
            (r#"urn:ietf:params:scim:schemas:extension:enterprise:2.0:User:department gt "R""#, true),
            ("urn:ietf:params:scim:schemas:core:2.0:User:name.givenName pr", false),
        ] {
            assert_eq!(Filter::parse(filter).unwrap().matches(&user), expected, "{filter}");
        }
    }

    #[test]
    fn a_filter_that_is_not_understood_is_refused() {
        let deep = format!("{}id pr{}", "(".repeat(MAX_TERMS), ")".repeat(MAX_TERMS));
        let long = format!("id eq {}", "a".repeat(MAX_FILTER));

        for filter in
            ["", "id", "id eq", "id eq \"a", "(id pr", "id pr id", "title pr", "active gt true", &deep, &long]
        {
            assert_eq!(
                Filter::parse(filter).err().unwrap().scim_type,
                Some(ScimType::InvalidFilter),
                "{filter}"
            );
        }
    }

    #[test]
    fn an_alternative_or_a_negation_is_no_equality() {
        let count = |filter| Filter::parse(filter).unwrap().equalities().len();

        assert_eq!(
            ["(id eq a) and userName pr", "id eq a or id eq b", "not (id eq a)"].map(count),
            [1, 0, 0]
        );
    }
}
