//! Compares the words of a search with names and numbers.

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

/// The fewest digits by which two numbers with different prefixes count as the same number.
const MIN_SIGNIFICANT_DIGITS: usize = 6;

/// A search. A text matches if it has each word, or the whole search as a telephone number.
pub struct Words {
    words: Vec<Word>,
    number: Option<String>,
}

struct Word {
    folded: String,
    /// As [`transcribe`] returns it, if that differs.
    transcribed: Option<String>,
}

/// The folded texts in which a search looks.
#[derive(Clone, Copy, Default)]
pub(crate) struct Searched<'a> {
    /// The name, the numbers and the department.
    pub text: &'a str,
    /// As [`spellings`] returns the name.
    pub name: &'a str,
    pub addresses: &'a str,
}

/// How well a search matches; the best rank is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// A whole number or address.
    Exact,
    WordOfName,
    BeginningOfName,
    /// The beginning of a number, an address, or a word of the department.
    Beginning,
    Inside,
}

impl Words {
    pub fn of(search: &str) -> Words {
        let words = search
            .split(|letter: char| letter.is_whitespace() || letter == ',')
            .filter(|word| !word.is_empty());
        let words = words.map(|word| Word::of(word.trim_prefix("sip:"))).collect();
        Words { words, number: notation::normalise_number(search) }
    }

    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    pub fn match_text(&self, text: &str) -> bool {
        let folded = spellings(text);
        self.rank(Searched { text: &folded, addresses: &folded, ..Searched::default() }).is_some()
    }

    /// Returns whether each word is a whole word of a name.
    pub fn match_whole_words(&self, name: &str) -> bool {
        self.rank(Searched { name: &spellings(name), ..Searched::default() }) == Some(Rank::WordOfName)
    }

    pub(crate) fn is_number(&self) -> bool {
        self.number.is_some()
    }

    /// Replaces each word that is an address by what `main` returns for it.
    pub(crate) fn with_main_addresses(mut self, main: impl Fn(&str) -> Option<String>) -> Words {
        for word in self.words.iter_mut().filter(|word| word.folded.contains('@')) {
            if let Some(address) = main(&word.folded) {
                word.folded = address;
            }
        }
        self
    }

    /// Returns the rank of the word that matches worst, or the rank of the number if that is better. `None` if neither matches.
    pub(crate) fn rank(&self, searched: Searched<'_>) -> Option<Rank> {
        let by_words =
            self.words.iter().try_fold(Rank::Exact, |worst, word| Some(worst.max(word.rank(searched)?)));
        let by_number = self.number.as_ref().and_then(|number| rank_of_number(number, searched.text));
        by_words.into_iter().chain(by_number).min()
    }
}

impl Word {
    fn of(typed: &str) -> Word {
        let folded = fold(typed);
        let transcribed = Some(transcribe(typed)).filter(|other| !other.is_empty() && *other != folded);
        Word { folded, transcribed }
    }

    fn rank(&self, searched: Searched<'_>) -> Option<Rank> {
        let word = self.folded.as_str();
        match word.find('@') {
            Some(0) => searched.addresses.contains(word).then_some(Rank::Inside),
            Some(_) if word == searched.addresses => Some(Rank::Exact),
            Some(_) => {
                let mut addresses = searched.addresses.split_whitespace();
                addresses
                    .any(|address| address.trim_start_matches("sip:").starts_with(word))
                    .then_some(Rank::Beginning)
            }
            None => {
                let forms = [word].into_iter().chain(self.transcribed.as_deref());
                forms.filter_map(|form| rank_of_word(form, searched)).min()
            }
        }
    }
}

fn rank_of_word(word: &str, Searched { text, name, .. }: Searched<'_>) -> Option<Rank> {
    if !text.contains(word) && !name.contains(word) {
        return None;
    }
    let is_whole = |at: usize| !name[at + word.len()..].starts_with(char::is_alphanumeric);
    let in_name =
        beginnings(name, word).map(|at| if is_whole(at) { Rank::WordOfName } else { Rank::BeginningOfName });
    let elsewhere = || beginnings(text, word).next().map_or(Rank::Inside, |_| Rank::Beginning);
    Some(in_name.min().unwrap_or_else(elsewhere))
}

/// Returns the offsets of the words of a text that begin with `word`.
fn beginnings(text: &str, word: &str) -> impl Iterator<Item = usize> {
    let offsets = text.match_indices(word).map(|(at, _)| at);
    offsets.filter(move |at| !text[..*at].ends_with(|letter: char| letter.is_alphanumeric() || letter == '+'))
}

/// Compares a number with the words of a text. `030 2201102` is `+49302201102` without the country.
fn rank_of_number(number: &str, text: &str) -> Option<Rank> {
    let wanted = significant(number);
    let rank = |word: &str| match wanted.zip(significant(word)) {
        _ if word == number => Some(Rank::Exact),
        Some((wanted, own)) if own.ends_with(wanted) || wanted.ends_with(own) => Some(Rank::Exact),
        _ if word.starts_with(number) => Some(Rank::Beginning),
        _ => word.contains(wanted.unwrap_or(number)).then_some(Rank::Inside),
    };
    text.split(' ').filter_map(rank).min()
}

/// Returns a long number without its prefix for national or international calls; `None` if it has no such prefix.
fn significant(number: &str) -> Option<&str> {
    let digits = number.strip_prefix(['+', '0'])?.trim_start_matches('0');
    (digits.len() >= MIN_SIGNIFICANT_DIGITS).then_some(digits)
}

/// Returns a folded text, followed by its transcription if that differs.
pub(crate) fn spellings(text: &str) -> String {
    let folded = fold(text);
    let transcribed = transcribe(text);
    if transcribed == folded { folded } else { format!("{folded} {transcribed}") }
}

/// Folds a text as mail addresses spell names: `Müller` is `mueller`, and `O'Brien` is `obrien`.
fn transcribe(text: &str) -> String {
    if text.is_ascii() {
        return fold(text).replace('\'', "");
    }
    let composed = ComposingNormalizerBorrowed::new_nfc().normalize(text).to_lowercase();
    let plain = composed.replace('ä', "ae").replace(['ö', 'ø'], "oe").replace('ü', "ue").replace('å', "aa");
    fold(&plain).replace('\'', "")
}

/// Removes case, accents and the differences between keyboards, so that `muller` finds `Müller`.
pub fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let is_ideograph = |letter: char| matches!(letter, '\u{3040}'..='\u{9fff}');
    let mut folded = String::with_capacity(text.len());
    for letter in
        DecomposingNormalizerBorrowed::new_nfkd().normalize(text).chars().flat_map(char::to_lowercase)
    {
        // Chinese and Japanese names are written with or without a space.
        if is_ideograph(letter)
            && folded.strip_suffix(' ').is_some_and(|before| before.ends_with(is_ideograph))
        {
            folded.pop();
        }
        match letter {
            // Accents, and the marks of Hebrew and Arabic.
            '\u{300}'..='\u{36f}' | '\u{591}'..='\u{5c7}' | '\u{64b}'..='\u{65f}' | '\u{670}' => {}
            'ß' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'ø' => folded.push('o'),
            'ł' => folded.push('l'),
            'đ' => folded.push('d'),
            'ı' => folded.push('i'),
            'ς' => folded.push('σ'),
            '’' | '‘' | 'ʼ' => folded.push('\''),
            // The Persian forms of yeh and kaf.
            '\u{6cc}' => folded.push('\u{64a}'),
            '\u{6a9}' => folded.push('\u{643}'),
            letter => folded.push(letter),
        }
    }
    ComposingNormalizerBorrowed::new_nfc().normalize(&folded).into_owned()
}

/// Returns the name of a department as it stands in an address: `Research & Development` is `research-development`.
pub fn slug(department: &str) -> String {
    let folded = fold(department).replace('+', " plus ").replace('#', " sharp ");
    folded
        .split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_finds_what_another_keyboard_has_written() {
        for (search, text) in [
            ("o'brien", "Pat O’Brien"),
            ("ΓΙΩΡΓΟΣ", "Γιώργος"),
            ("Berg, Anna", "Anna-Lena Berg"),
            ("+43 (1) 234-5678", "Anna +4312345678"),
            ("sip:101@lab.test", "101@lab.test"),
            ("山田太郎", "山田 太郎"),
            ("احمد", "أحمد"),
            ("Mueller", "Müller"),
            ("Müller", "Mueller"),
            ("obrien", "Pat O’Brien"),
            ("030 2201102", "+49302201102"),
            ("+49 30 2201102", "0302201102"),
            ("oeuvre", "Œuvre"),
        ] {
            assert!(Words::of(search).match_text(text), "{search}");
            assert!(!Words::of(search).match_text("Zoe 101@other.test 1101@lab.test"), "{search}");
        }
    }
}
