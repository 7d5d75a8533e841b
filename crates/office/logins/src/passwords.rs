//! The passwords of the pages, stored as Argon2id with 19 MiB and two passes. Hashing blocks; see [`crate::Workers`].

use std::collections::BTreeSet;

use argon2::{Argon2, PasswordHasher, PasswordVerifier};
use icu_normalizer::ComposingNormalizerBorrowed;
use proto::v1::Person;

use crate::LoginRefusal;

/// In characters.
const MIN_LENGTH: usize = 12;
const MAX_LENGTH: usize = 256;
const MIN_DIFFERENT: usize = 5;

/// Refuses a password that is short, repeats a few characters, or is a name of the person.
pub fn check_new_password(password: &str, person: &Person) -> Result<(), LoginRefusal> {
    let length = password.chars().count();
    let is_name = |name: &&String| name.to_lowercase() == password.to_lowercase();
    let fault = if !(MIN_LENGTH..=MAX_LENGTH).contains(&length) {
        reasons::login_length(&length).and(reasons::login_needed_length(&MIN_LENGTH, &MAX_LENGTH))
    } else if password.chars().collect::<BTreeSet<_>>().len() < MIN_DIFFERENT {
        reasons::login_monotonous(&MIN_DIFFERENT)
    } else if [&person.address, &person.email, &person.name].iter().any(is_name) {
        reasons::login_is_name()
    } else {
        return Ok(());
    };
    Err(LoginRefusal::WeakPassword(fault))
}

/// Returns a PHC string with a random salt.
pub fn hash_password(password: &str) -> String {
    let hash = Argon2::default().hash_password_with_salt(&normalized(password), &rand::random::<[u8; 16]>());
    hash.expect("the salt and the parameters are valid, and no message has 4 GiB").to_string()
}

/// Returns whether a password has this hash. An empty hash takes as long, so the time does not show which accounts have a password.
pub fn verify_password(password: &str, hash: &str) -> bool {
    if password.chars().count() > MAX_LENGTH {
        return false;
    }
    if hash.is_empty() {
        std::hint::black_box(hash_password(password));
        return false;
    }
    Argon2::default().verify_password(&normalized(password), hash).is_ok()
}

/// Keyboards send "ö" as one character or as two.
fn normalized(password: &str) -> Vec<u8> {
    ComposingNormalizerBorrowed::new_nfkc().normalize(password).as_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_password_matches_a_hash_in_any_normal_form() {
        let hash = hash_password("sch\u{f6}nes Wetter");

        assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
        assert!(verify_password("scho\u{308}nes Wetter", &hash));
        assert!(!verify_password("schones Wetter", &hash));
        assert!(!verify_password("", "") && !verify_password("x", "no hash"));
    }

    #[test]
    fn a_short_or_obvious_password_is_refused() {
        let person = Person { email: "anna@example.com".into(), ..Person::default() };

        for weak in ["elevenchars", "abababababab", "Anna@example.com", &"long ".repeat(52)] {
            assert!(check_new_password(weak, &person).is_err(), "{weak}");
        }
        assert_eq!(check_new_password("twelve chars", &person), Ok(()));
    }
}
