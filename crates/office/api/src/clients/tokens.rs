//! The configured bearer tokens (RFC 6750 section 2.1), each with its rights.
//!
//! Only hashes are stored, so that a core dump or a debugger shows no token. A token in a request is hashed and
//! compared with all of them, in constant time.

use sha2::{Digest, Sha256};

use crate::clients::rights::Rights;

/// The beginning of a stored token and of the code of an invitation, by which scanners of secrets recognise them.
pub const TOKEN_PREFIX: &str = "vdt_";

/// The maximum number of tokens, because a request is compared with each of them.
pub const MAX_TOKENS: usize = 4096;
/// The minimum length, in characters; shorter tokens could be guessed.
const SHORTEST: usize = 16;

/// One configured token.
#[derive(Clone)]
pub struct Token {
    pub secret: TokenSecret,
    pub rights: Rights,
}

#[derive(Clone)]
pub enum TokenSecret {
    Plain(String),
    /// The SHA-256 of the token in hex, so that the configuration need not contain the token.
    Sha256(String),
}

/// Why the tokens are refused. No message contains a token.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum BadToken {
    #[error(
        "an HTTP token has fewer than {SHORTEST} characters: take a random one, as from `openssl rand -hex 16`"
    )]
    TooShort,
    #[error("an HTTP token contains a space or another character that is invalid in a header")]
    Unspeakable,
    #[error("an HTTP token's `sha256` is not 64 hexadecimal digits, as from `printf %s TOKEN | sha256sum`")]
    BadHash,
    #[error("an HTTP token is configured twice: use different ones")]
    Twice,
    #[error("there are more than {MAX_TOKENS} HTTP tokens")]
    TooMany,
}

/// Names a token without its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenId {
    /// The index in the settings.
    Configured(usize),
    /// The SHA-256, which is the key in the catalogue.
    Stored([u8; 32]),
}

pub struct Tokens {
    known: Vec<([u8; 32], Rights)>,
}

impl Tokens {
    pub fn new(tokens: Vec<Token>) -> Result<Tokens, BadToken> {
        if tokens.len() > MAX_TOKENS {
            return Err(BadToken::TooMany);
        }
        let mut known: Vec<([u8; 32], Rights)> = Vec::with_capacity(tokens.len());
        for Token { secret, rights } in tokens {
            let hash = secret.hash()?;
            if known.iter().any(|(other, _)| *other == hash) {
                return Err(BadToken::Twice);
            }
            known.push((hash, rights));
        }
        Ok(Tokens { known })
    }

    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// Finds the token whose SHA-256 fulfils a condition.
    pub fn find_hash(&self, is_it: impl Fn(&[u8; 32]) -> bool) -> Option<(TokenId, &Rights)> {
        let place = self.known.iter().position(|(hash, _)| is_it(hash))?;
        Some((TokenId::Configured(place), &self.known[place].1))
    }

    pub fn find(&self, presented: &str) -> Option<(TokenId, &Rights)> {
        let hash = hash(presented);
        let mut found = None;
        for (place, (known, rights)) in self.known.iter().enumerate() {
            if sip::equal_in_constant_time(known, &hash) {
                found = Some((TokenId::Configured(place), rights));
            }
        }
        found
    }
}

impl TokenSecret {
    fn hash(&self) -> Result<[u8; 32], BadToken> {
        match self {
            TokenSecret::Plain(token) if token.len() < SHORTEST => Err(BadToken::TooShort),
            TokenSecret::Plain(token) if !token.bytes().all(|byte| byte.is_ascii_graphic()) => {
                Err(BadToken::Unspeakable)
            }
            TokenSecret::Plain(token) => Ok(hash(token)),
            TokenSecret::Sha256(hex) => {
                from_hex(hex).and_then(|hash| hash.try_into().ok()).ok_or(BadToken::BadHash)
            }
        }
    }
}

pub fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}

pub fn from_hex(hex: &str) -> Option<Vec<u8>> {
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    let byte = |digits: &[u8]| u8::try_from(digit(&digits[0])? * 16 + digit(digits.get(1)?)?).ok();
    hex.as_bytes().chunks(2).map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "a-token-of-the-operator";

    fn plain(token: &str) -> Token {
        Token { secret: TokenSecret::Plain(token.into()), rights: Rights::Everything }
    }

    fn hashed(hex: &str) -> Token {
        Token { secret: TokenSecret::Sha256(hex.into()), rights: Rights::Everything }
    }

    #[test]
    fn only_the_complete_token_is_accepted() {
        let tokens = Tokens::new(vec![plain("another-token-of-ours"), plain(TOKEN)]).unwrap();

        assert_eq!(tokens.find(TOKEN), Some((TokenId::Configured(1), &Rights::Everything)));
        for wrong in ["", "a-token-of-the-operato", "a-token-of-the-operatorx", "A-token-of-the-operator"] {
            assert_eq!(tokens.find(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_token_may_be_configured_by_its_hash() {
        // printf %s a-token-of-the-operator | sha256sum
        let hex: String = hash(TOKEN).iter().map(|byte| format!("{byte:02X}")).collect();
        let tokens = Tokens::new(vec![hashed(&hex)]).unwrap();

        assert!(tokens.find(TOKEN).is_some());
        assert!(tokens.find(&hex).is_none(), "the hash itself opens nothing");
    }

    #[test]
    fn a_weak_token_is_refused_at_the_start() {
        let refused = |token| Tokens::new(vec![token]).err();

        assert_eq!(refused(plain("")), Some(BadToken::TooShort));
        assert_eq!(refused(plain("fifteen-letters")), Some(BadToken::TooShort));
        assert_eq!(refused(plain("sixteen letters and blanks")), Some(BadToken::Unspeakable));
        assert_eq!(refused(hashed("abc")), Some(BadToken::BadHash));
        assert_eq!(refused(hashed(&"é".repeat(32))), Some(BadToken::BadHash));
        assert_eq!(Tokens::new(vec![plain(TOKEN), plain(TOKEN)]).err(), Some(BadToken::Twice));
        assert_eq!(Tokens::new(vec![plain(TOKEN); MAX_TOKENS + 1]).err(), Some(BadToken::TooMany));
    }

    #[test]
    fn no_error_contains_the_token() {
        let message = Tokens::new(vec![plain("secret words")]).err().unwrap().to_string();

        assert!(!message.contains("secret"), "{message}");
    }
}
