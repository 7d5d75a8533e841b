//! Lists the people without a number beside the numbers without a person, and suggests pairs.
//!
//! Two sources may spell a name so differently that an import adds two entries. A suggestion is only a guess, so it changes nothing: an
//! administrator confirms it, and [`catalogue::Editor::merge_pairs`] makes the command.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::{has_left, has_role_or_login, is_name_of_person, is_unpaired_person, name_words};
use catalogue::{PeopleQuery, Tenancy, domain_of, person_card};
use proto::v1::{PersonCard, UnpairedPeople, UnpairedPerson};

/// The items of each list.
const MAX_LISTED: usize = 1_000;
/// A word or a mail address of more entries finds no candidates, so that the work grows only in proportion to the people.
const MAX_ENTRIES_OF_KEY: usize = 50;

/// Reads all people of these domains, and so blocks for a large tenant.
pub fn unpaired_people(tenancy: &Tenancy, domains: &[String]) -> UnpairedPeople {
    let mut people = Vec::new();
    let mut entries = Vec::new();
    let mut by_mail = BTreeMap::<_, Vec<_>>::new();
    for found in tenancy.catalogue.find(PeopleQuery { domains, has_hidden: true, ..PeopleQuery::default() }) {
        let person = found.person();
        if is_unpaired_person(&person) {
            people.push(person_card(&person));
        } else if tenancy.catalogue.is_unpaired_entry(&person) {
            entries.push(person_card(&person));
        }
        if !person.email.is_empty() && !has_left(&person) && person.erasure == 0 {
            let tenant = tenancy.tenant_of(domain_of(&person.address));
            by_mail.entry((tenant, person.email)).or_default().push(person.address);
        }
    }
    let sharing = by_mail.values().filter(|addresses| addresses.len() > 1).flatten().take(MAX_LISTED);
    let sharing = sharing.filter_map(|address| tenancy.catalogue.person(address));
    let sharing_mail = sharing.map(|person| person_card(&person)).collect();

    let people_count = people.len() as u32;
    let entries_count = entries.len() as u32;
    let suggestions = suggestions(&people, &entries);
    let mut suggested = Vec::new();
    let mut others = Vec::new();
    for (person, place) in people.into_iter().zip(suggestions) {
        let place = place.filter(|place| !is_login_of_other(tenancy, &entries[*place], &person));
        let list = if place.is_some() { &mut suggested } else { &mut others };
        list.push(UnpairedPerson {
            person: Some(person),
            suggestion: place.map(|place| entries[place].clone()),
        });
    }
    suggested.append(&mut others);
    suggested.truncate(MAX_LISTED);
    entries.truncate(MAX_LISTED);
    UnpairedPeople { people: suggested, entries, people_count, entries_count, sharing_mail }
}

/// Returns for each person the place of the only entry that fits, unless that entry fits another person too.
fn suggestions(people: &[PersonCard], entries: &[PersonCard]) -> Vec<Option<usize>> {
    let entry_words: Vec<_> = entries.iter().map(words_of).collect();
    // A merge stays within one domain.
    let mut by_key = BTreeMap::<(&str, String), Vec<usize>>::new();
    for (place, entry) in entries.iter().enumerate() {
        for key in keys(entry, &entry_words[place]) {
            by_key.entry((domain_of(&entry.address), key)).or_default().push(place);
        }
    }
    let mut people_of_entry = vec![0_usize; entries.len()];
    let mut fitting = Vec::new();
    for person in people {
        let words = words_of(person);
        let mut places = BTreeSet::<usize>::new();
        for key in keys(person, &words) {
            let candidates = by_key.get(&(domain_of(&person.address), key));
            places
                .extend(candidates.filter(|places| places.len() <= MAX_ENTRIES_OF_KEY).into_iter().flatten());
        }
        // A mailbox may be that of a colleague, so the mail address counts only for an entry without a name.
        places.retain(|&place| {
            let other = &entry_words[place];
            other.is_empty() || are_spellings(other, &words)
        });
        for &place in &places {
            people_of_entry[place] += 1;
        }
        fitting.push(places.first().copied().filter(|_| places.len() == 1));
    }
    let is_suggested = |person, place: usize| {
        people_of_entry[place] == 1 && is_ordinary(person) && is_ordinary(&entries[place])
    };
    let fitting = people.iter().zip(fitting);
    fitting.map(|(person, place)| place.filter(|place| is_suggested(person, *place))).collect()
}

/// Suggestions are accepted many at a time, and a wrong one would pass a role or a block to a colleague.
fn is_ordinary(card: &PersonCard) -> bool {
    card.role.is_empty() && !card.has_left
}

/// Returns whether a colleague logs in to the entry under another mail address. After a wrong pair that log-in would open the person's pages.
fn is_login_of_other(tenancy: &Tenancy, entry: &PersonCard, person: &PersonCard) -> bool {
    let has_other_mail = !["", &person.email].contains(&entry.email.as_str());
    has_other_mail && tenancy.catalogue.person(&entry.address).is_some_and(|entry| has_role_or_login(&entry))
}

fn words_of(card: &PersonCard) -> Vec<String> {
    if is_name_of_person(&card.name) { name_words(&card.name) } else { Vec::new() }
}

/// Returns the mail address, and the words that are no initials.
fn keys(card: &PersonCard, words: &[String]) -> Vec<String> {
    words.iter().chain([&card.email]).filter(|key| key.chars().count() > 1).cloned().collect()
}

/// Returns whether the words of one name abbreviate those of the other.
pub(crate) fn are_spellings(one: &[String], other: &[String]) -> bool {
    is_part_of(one, other) || is_part_of(other, one)
}

/// Returns whether each word of `short` is a word of `long` or its initial. A word of `long` counts once, or `B. Berg` would fit
/// `Anna Berg`.
fn is_part_of(short: &[String], long: &[String]) -> bool {
    let mut unused: Vec<_> = long.iter().filter(|word| !short.contains(word)).collect();
    for initial in short.iter().filter(|word| !long.contains(word)) {
        let is_initial = initial.chars().count() == 1;
        match unused.iter().position(|word| is_initial && word.starts_with(initial.as_str())) {
            Some(place) => _ = unused.swap_remove(place),
            None => return false,
        }
    }
    !short.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_spelling_is_suggested_and_a_shared_word_is_not() {
        for (person, entry, is_suggested) in [
            ("Anna Berg", "A. Berg", true),
            ("Ben Roth", "Roth", true),
            ("Cleo M. Ott", "Cleo Ott", true),
            ("Ebner, Di (Sales)", "Di Ebner", true),
            ("Anna Berg", "Anna Kovacs", false),
            ("Anna Berg", "B. Berg", false),
            ("Jan Berg", "Jana Berg", false),
            ("Anna Berg", "Vacant", false),
        ] {
            assert_eq!(
                suggestions(&cards(&[person]), &cards(&[entry])),
                [is_suggested.then_some(0)],
                "{entry}"
            );
        }
    }

    #[test]
    fn nothing_is_suggested_between_namesakes() {
        assert_eq!(suggestions(&cards(&["Anna Berg", "Arno Berg"]), &cards(&["A. Berg"])), [None, None]);
        assert_eq!(suggestions(&cards(&["Anna Berg"]), &cards(&["A. Berg", "Berg"])), [None]);
    }

    #[test]
    fn a_role_or_a_block_is_never_passed_on_by_a_suggestion() {
        let [person, entry] = ["Anna Berg", "A. Berg"].map(|name| cards(&[name]));
        let with_role = |cards: &[PersonCard]| [PersonCard { role: "reception".into(), ..cards[0].clone() }];
        let leaver = PersonCard { has_left: true, ..person[0].clone() };

        assert_eq!(suggestions(&with_role(&person), &entry), [None]);
        assert_eq!(suggestions(&person, &with_role(&entry)), [None]);
        assert_eq!(suggestions(&[leaver], &entry), [None]);
    }

    fn cards(names: &[&str]) -> Vec<PersonCard> {
        let card = |name: &&str| PersonCard {
            address: "x@lab.test".into(),
            name: (*name).into(),
            ..Default::default()
        };
        names.iter().map(card).collect()
    }
}
