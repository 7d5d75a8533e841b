//! Lists of parties in one text, as people type them and as they come from mail programs and from cells of spreadsheets.
//!
//! Commas, semicolons, tabs and line ends separate parties. A space does only between words that are each a whole party, because
//! numbers and names have spaces too.

use address::PresentityKey;

use crate::digits::is_blank;
use crate::party::{SIP_SCHEMES, user_in, without_scheme};
use crate::{BadInput, Party};

/// The users that one range may stand for.
const MAX_RANGE: u64 = 2_000;
/// The last labels of domains that are no usual last names. A label of two letters counts too.
const TOP_LEVEL: [&str; 16] = [
    "com", "net", "org", "edu", "gov", "int", "info", "biz", "cloud", "tel", "local", "lan", "internal",
    "test", "example", "invalid",
];
const WORDS_FOR_EVERYBODY: [&str; 6] = ["all", "any", "anybody", "anyone", "everybody", "everyone"];

/// A party of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedParty<'t> {
    /// The display name; empty if there is none.
    pub name: &'t str,
    /// The party as it was written.
    pub text: &'t str,
    pub party: Party,
}

/// A text that is a valid user, and may mean something else. Only the accounts can tell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Doubt {
    pub user: PresentityKey,
    /// The refusal if the user has no account.
    pub refusal: BadInput,
    /// The other meaning is the more likely one, so the text is refused also if the accounts are not known.
    pub is_likely: bool,
}

/// Reads all parties of a text. A blank text has none.
pub fn parties(text: &str) -> Result<Vec<ListedParty<'_>>, BadInput> {
    let mut found: Vec<ListedParty<'_>> = Vec::new();
    let (mut rest, mut follows_word) = (text, false);
    while !rest.is_empty() {
        let (item, separator, behind) = next_item(rest.trim_start_matches(is_blank));
        let (item, count) = (item.trim_matches(is_blank), found.len());
        match unquoted(item) {
            // Quotes do not nest, so this is one level deep.
            Some(cell) => found.extend(parties(cell)?),
            None => read_item(item, &mut found)?,
        }
        let new = &found[count..];
        if follows_word
            && !item.starts_with(['"', '“'])
            && new.first().is_some_and(|one| !one.name.is_empty())
        {
            let reason =
                reasons::ambiguous().because("the word before its comma may be a user or a part of its name");
            return Err(BadInput::new(
                item,
                reason,
                "write a name with a comma in quotes, and a user with its domain",
            ));
        }
        follows_word =
            separator == Some(',') && matches!(new, [ListedParty { party: Party::Name(_), name: "", .. }]);
        rest = behind;
    }
    Ok(found)
}

/// Returns the URI or number of `"Bob" <sip:bob@example.com>;tag=1` (RFC 3261 section 20.10). Another text is unchanged.
pub fn without_display_name(text: &str) -> &str {
    named(text).map_or(text, |(_, address)| address)
}

impl ListedParty<'_> {
    /// Returns the addresses of a party that names single users. A name or a number is a user of `domain`.
    pub fn users(&self, domain: &str) -> Result<Vec<PresentityKey>, BadInput> {
        let refuse = |reason, remedy| Err(BadInput::new(self.text, reason, remedy));
        match &self.party {
            Party::Address(address) => Ok(vec![address.clone()]),
            Party::Range(range) if range.count() > MAX_RANGE => {
                refuse(reasons::long_range(&MAX_RANGE), reasons::shorter_range())
            }
            Party::Range(range) => range.numbers().map(|number| user_in(&number, domain)).collect(),
            Party::Number(number) if number.starts_with('+') && number.len() <= "+999".len() => {
                refuse(reasons::only_country(), reasons::no_spaces())
            }
            Party::Number(number) if !self.is_numbered_name() => Ok(vec![user_in(number, domain)?]),
            Party::Pattern(pattern) if pattern.is_of_digits() => {
                refuse(reasons::pattern_here(), reasons::range_like())
            }
            Party::Number(_) | Party::Name(_) | Party::Pattern(_) => Ok(vec![user_in(self.text, domain)?]),
            Party::Everybody | Party::Domain(_) => {
                refuse(reasons::wildcard_here(), reasons::their_addresses())
            }
        }
    }

    /// Returns what else the user that [`Self::users`] returns may mean.
    pub fn doubt(&self, domain: &str) -> Option<Doubt> {
        let text = self.text;
        let (meaning, spelling, is_likely) = match &self.party {
            Party::Number(number) if self.is_numbered_name() => ("a number", number.clone(), false),
            Party::Address(_) if without_scheme(text, SIP_SCHEMES).is_some() => return None,
            Party::Address(_) | Party::Name(_) if text.contains([' ', '/', '|', '&']) => {
                let is_name = matches!(self.party, Party::Name(_)) && text.contains(' ');
                ("several, or a display name", "commas between users, and Name <address>".to_owned(), is_name)
            }
            Party::Name(_) if WORDS_FOR_EVERYBODY.iter().any(|word| text.eq_ignore_ascii_case(word)) => {
                ("everybody", "*".to_owned(), true)
            }
            Party::Name(_) => {
                let last = text.trim_end_matches('.').rsplit_once('.')?.1.to_ascii_lowercase();
                ("a domain", format!("*@{text}"), last.len() == 2 || TOP_LEVEL.contains(&last.as_str()))
            }
            _ => return None,
        };
        let user = self.users(domain).ok()?.pop()?;
        let reason = reasons::ambiguous().because(reasons::doubt(&meaning));
        let remedy = reasons::write_doubted(&spelling, &user.uri());
        Some(Doubt { refusal: BadInput::new(text, reason, remedy), user, is_likely })
    }

    /// Recognises `101-2` and `1001.1`, which PBXs use for further phones of an extension.
    fn is_numbered_name(&self) -> bool {
        let is_part = |character: char| character.is_ascii_digit() || matches!(character, '-' | '.');
        self.text.chars().all(is_part) && self.text.contains(['-', '.']) && !self.text.ends_with(".0")
    }
}

fn read_item<'t>(item: &'t str, found: &mut Vec<ListedParty<'t>>) -> Result<(), BadInput> {
    let (name, text) = named(item).unwrap_or(("", item));
    // Mail programs repeat the address as the name.
    if name.contains('@') && !item.starts_with(['"', '“']) && !text.ends_with(name) {
        let reason = reasons::ambiguous().because("it may be two addresses, or a display name with an @");
        return Err(BadInput::new(item, reason, "write a comma between addresses, or the name in quotes"));
    }
    let words = || text.split(is_blank).filter(|word| !word.is_empty());
    let is_whole = |word: &str| word.contains('@') || word.len() > 1 && word.starts_with(['_', '+']);
    if name.is_empty() && words().all(is_whole) {
        for text in words() {
            found.push(ListedParty { name, text, party: Party::read(text)? });
        }
    } else {
        found.push(ListedParty { name, text, party: Party::read(text)? });
    }
    Ok(())
}

/// Returns the first item, the separator after it, and the rest.
fn next_item(text: &str) -> (&str, Option<char>, &str) {
    // The user of a URI may have commas and semicolons (RFC 3261 section 25.1).
    let user =
        without_scheme(text, SIP_SCHEMES).and_then(|_| text.find(|next| next == '@' || is_blank(next)));
    let start = user.filter(|&end| text[end..].starts_with('@')).unwrap_or(0);
    let (mut closing, mut has_uri) = (None, without_scheme(text, &["tel"]).is_some());
    for (at, character) in text[start..].char_indices().map(|(at, character)| (start + at, character)) {
        let behind = &text[at + character.len_utf8()..];
        has_uri |= matches!(character, '@' | '<');
        match (closing, character) {
            (_, '\n' | '\r') | (None, ',' | '\t' | '，' | '；') => {
                return (&text[..at], Some(character), behind);
            }
            (None, ';') if !has_uri || !is_parameter(behind) => {
                return (&text[..at], Some(character), behind);
            }
            (None, '"') => closing = Some('"'),
            (None, '“') => closing = Some('”'),
            (None, '<') => closing = Some('>'),
            (None, '[') => closing = Some(']'),
            (Some('>'), '>') if !behind.starts_with(';') => return (&text[..=at], None, behind),
            (Some(end), _) if end == character => closing = None,
            _ => {}
        }
    }
    (text, None, "")
}

/// Returns whether the text after a semicolon begins with a parameter of a URI.
fn is_parameter(text: &str) -> bool {
    let parameter = text.split(|next| matches!(next, ',' | ';') || is_blank(next)).next().unwrap_or_default();
    parameter.contains('=') && !parameter.contains('@') || ["lr", "ob", "gr"].contains(&parameter)
}

/// Splits `Name <address>`. A `<` in a quoted name is a part of the name.
fn named(text: &str) -> Option<(&str, &str)> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let (at, _) = text.char_indices().find(|&(_, character)| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = is_quoted && character == '\\' && !is_escaped;
        character == '<' && !is_quoted
    })?;
    let (address, _) = text[at + 1..].split_once('>')?;
    let name = text[..at].trim_matches(is_blank);
    Some((unquoted(name).unwrap_or(name), address.trim_matches(is_blank)))
}

/// Returns the text between a pair of quotation marks, if it has no further ones.
fn unquoted(text: &str) -> Option<&str> {
    [('"', '"'), ('“', '”'), ('\'', '\'')].into_iter().find_map(|(open, close)| {
        text.strip_circumfix(open, close).filter(|inner| !inner.contains([open, close]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_never_read_as_one_number_or_one_user() {
        for text in
            ["+431234500..599", "+43 1 234 500-599", "+43 1 234-0..99", "101..105@x", "100-199@x", "1XX@x"]
        {
            assert!(parties(text).unwrap_err().fault_of("").to_string().contains("range"), "{text}");
        }
        for (text, read) in
            [("+43 1 500 .. +43 1 599", "+431500..+431599"), ("sip:100-199@x", "sip:100-199@x")]
        {
            assert_eq!(parties(text).unwrap()[0].party.to_string(), read);
        }
    }

    #[test]
    fn a_list_is_split_at_every_separator_and_never_inside_a_party() {
        for (text, read) in [
            ("bob,carol; dave\terin\r\n\r\n", "bob|carol|dave|erin"),
            ("\u{feff}*@a.test *@b.test,", "*@a.test|*@b.test"),
            ("100, _2[0,1]X;+43 1 234", "100|_2[0,1]X|+431234"),
            ("+4312 +4334 _1XX", "+4312|+4334|_1XX"),
            ("sip:a@x;transport=tcp;lr;b@x;tel:7;phone-context=x", "sip:a@x|sip:b@x|7"),
            ("sip:a,b@x", "sip:a,b@x"),
            ("\"bob,carol\", '101', “102”", "bob|carol|101|102"),
            (
                "\"Miller, Bob\" <sip:b@x>;tag=1; Ann O'Neil <a@x> <101>",
                "Miller, Bob=sip:b@x|Ann O'Neil=sip:a@x|101",
            ),
            (" ,;", ""),
        ] {
            let shown = |one: &ListedParty<'_>| match one.name {
                "" => one.party.to_string(),
                name => format!("{name}={}", one.party),
            };

            assert_eq!(
                parties(text).unwrap().iter().map(shown).collect::<Vec<_>>().join("|"),
                read,
                "{text}"
            );
        }
        for text in ["Miller, Bob <b@x>", "a@x Bob <b@x>"] {
            assert!(parties(text).unwrap_err().fault_of("").to_string().contains("ambiguous"), "{text}");
        }
    }

    #[test]
    fn a_display_name_cannot_pass_for_the_address() {
        for text in [
            r#""<sip:boss@x>" <sip:eve@x>"#,
            r#""a\" <sip:boss@x>" <sip:eve@x>;p="<sip:boss@x>""#,
            "sip:eve@x",
        ] {
            assert_eq!(without_display_name(text), "sip:eve@x");
        }
    }

    #[test]
    fn names_numbers_and_ranges_are_users_of_the_domain() {
        let users = |text| parties(text).unwrap()[0].users("x");
        let joined =
            |text| users(text).unwrap().iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");

        assert_eq!(
            ["bob", "_svc", "101.0", "101-2", "+43 1 2"].map(joined),
            ["bob@x", "_svc@x", "101@x", "101-2@x", "+4312@x"]
        );
        assert_eq!(joined("098..100"), "098@x 099@x 100@x");
        for text in ["_1XX", "1*", "*", "*@x", "10000..99999", "+43"] {
            assert!(users(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_name_that_may_mean_something_else_is_in_doubt() {
        for (text, is_likely) in [
            ("partner.test", Some(true)),
            ("bob carol", Some(true)),
            ("everyone", Some(true)),
            ("john.doe", Some(false)),
            ("555-1212", Some(false)),
            ("Bob bob@x", Some(false)),
            ("bob", None),
            ("partner.test@x", None),
            ("sip:anna%20maria@x", None),
        ] {
            assert_eq!(
                parties(text).unwrap()[0].doubt("x").map(|doubt| doubt.is_likely),
                is_likely,
                "{text}"
            );
        }
    }
}
