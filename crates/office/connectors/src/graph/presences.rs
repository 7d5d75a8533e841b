//! The answer to `getPresencesByUserId`.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::echoes::Activity;
use super::readings::MAX_IDS;

/// The activity of each user whose presence Graph knows, by object id in lower case.
pub type Presences = BTreeMap<String, Option<Activity>>;

#[derive(Deserialize)]
struct Answer {
    #[serde(deserialize_with = "limited")]
    value: Presences,
}

/// The other fields, with texts that users have written, are skipped.
#[derive(Deserialize)]
struct Presence {
    id: String,
    availability: Option<String>,
    activity: Option<String>,
}

/// Returns `None` if the body is no list of presences, or has more than a request can ask for.
pub fn parse(body: &[u8]) -> Option<Presences> {
    serde_json::from_slice::<Answer>(body).ok().map(|answer| answer.value)
}

fn limited<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Presences, D::Error> {
    deserializer.deserialize_seq(Limited)
}

struct Limited;

impl<'de> Visitor<'de> for Limited {
    type Value = Presences;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at most {MAX_IDS} presences")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Presences, A::Error> {
        let mut presences = Presences::new();
        for _ in 0..=MAX_IDS {
            let Some(Presence { mut id, availability, activity }) = list.next_element()? else {
                return Ok(presences);
            };
            if availability.as_deref().is_some_and(|word| word.eq_ignore_ascii_case("PresenceUnknown")) {
                continue;
            }
            id.make_ascii_lowercase();
            presences.insert(id, activity.iter().chain(&availability).find_map(|word| Activity::parse(word)));
        }
        Err(A::Error::invalid_length(MAX_IDS + 1, &self))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_activity_is_found_in_either_field_and_in_any_case() {
        let answer = json!({ "value": [
            { "id": "A", "availability": "Busy", "activity": "InACall", "statusMessage": { "message": {} } },
            { "id": "b", "availability": "presenting", "activity": "doNotDisturb" },
            { "id": "c", "availability": "Busy", "activity": "Busy" },
            { "id": "d", "availability": "SomethingNew", "activity": null },
            { "id": "e", "availability": "PresenceUnknown", "activity": "PresenceUnknown" },
        ] });

        let presences = parse(answer.to_string().as_bytes()).unwrap();

        let expected =
            [("a", Some(Activity::Call)), ("b", Some(Activity::Presentation)), ("c", None), ("d", None)];
        assert_eq!(presences, expected.map(|(id, activity)| (id.to_owned(), activity)).into());
    }

    #[test]
    fn anything_but_a_list_of_limited_length_is_refused() {
        let list = |count| json!({ "value": vec![json!({ "id": "a" }); count] }).to_string();
        let nested = format!("{{\"value\": [{{\"x\": {}", "[".repeat(1_000_000));

        assert!(parse(list(MAX_IDS).as_bytes()).is_some());
        for body in ["", "<html>", "{}", "{\"value\": 1}", "{\"value\": [{}]}", &list(MAX_IDS + 1), &nested] {
            assert_eq!(parse(body.as_bytes()), None);
        }
    }
}
