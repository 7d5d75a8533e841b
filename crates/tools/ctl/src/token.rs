//! The token for the API: from the environment, or from the file that `vedette up` writes for its user.

use std::env;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use url::Url;

const VARIABLE: &str = "VEDETTE_TOKEN";
/// The home folder of the user of the packaged service.
const SERVICE_HOME: &str = "/var/lib/vedette";

pub enum TokenSource {
    Fixed(Token),
    /// Read for each request, because `vedette up` writes another token at each start.
    File(PathBuf),
    Missing,
}

#[derive(Clone)]
pub struct Token {
    pub text: String,
    /// The variable or the file, for the message when the server refuses the token.
    pub origin: String,
}

/// Returns the token file of the server at `api`, in a folder that only this user can read. `None` without such a folder, or if
/// `api` is no URL.
pub fn token_file(api: &str) -> Option<PathBuf> {
    file_of(&Url::parse(api).ok()?)
}

impl TokenSource {
    pub fn of(api: &Url) -> TokenSource {
        match env::var(VARIABLE).ok().filter(|text| !text.trim().is_empty()) {
            Some(text) => {
                TokenSource::Fixed(Token { text: text.trim().to_owned(), origin: VARIABLE.to_owned() })
            }
            None => file_of(api).map_or(TokenSource::Missing, TokenSource::File),
        }
    }

    /// Returns the token, or a message how to provide one.
    pub fn read(&self) -> Result<Token, String> {
        match self {
            TokenSource::Fixed(token) => Ok(token.clone()),
            TokenSource::File(file) => match std::fs::read_to_string(file) {
                Ok(text) => Ok(Token { text: text.trim().to_owned(), origin: file.display().to_string() }),
                Err(error) => Err(missing(file, &error, Path::new(SERVICE_HOME).is_dir())),
            },
            TokenSource::Missing => Err(format!("the server requires a token: set {VARIABLE}")),
        }
    }
}

/// Returns how to provide a token. The command does not read the service's token itself: the user `vedette` could replace that file by a
/// link, and root would then send another file to the service.
fn missing(file: &Path, error: &io::Error, has_service: bool) -> String {
    let remedy = if has_service {
        "for the packaged service run `sudo -u vedette vedette ctl ...`, also as root"
    } else {
        "run this as the user of `vedette up`"
    };
    format!("the server requires a token: {remedy}, or set {VARIABLE} ({}: {error})", file.display())
}

fn file_of(api: &Url) -> Option<PathBuf> {
    let folder = folder(env::var_os("XDG_RUNTIME_DIR"), env::var_os("HOME"))?;
    Some(folder.join(file_name(api)?))
}

fn folder(runtime: Option<OsString>, home: Option<OsString>) -> Option<PathBuf> {
    let absolute = |folder: &PathBuf| folder.is_absolute();
    let runtime = runtime.map(PathBuf::from).filter(absolute);
    let cache = || home.map(PathBuf::from).filter(absolute).map(|home| home.join(".cache"));
    Some(runtime.or_else(cache)?.join(Path::new("vedette")))
}

fn file_name(api: &Url) -> Option<String> {
    // All names of this machine are the same server.
    let host = match api.host_str()? {
        "localhost" | "0.0.0.0" | "[::]" => "127.0.0.1",
        host => host.trim_matches(['[', ']']),
    };
    Some(format!("token-{host}-{}", api.port_or_known_default()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beside_the_packaged_service_a_missing_token_names_the_command_that_works() {
        let text =
            |has_service| missing(Path::new("/root/token"), &io::ErrorKind::NotFound.into(), has_service);

        assert!(text(true).contains("`sudo -u vedette vedette ctl ...`"), "{}", text(true));
        assert!(text(false).contains("the user of `vedette up`") && !text(false).contains("sudo"));
    }

    #[test]
    fn equivalent_urls_have_the_same_token_file() {
        let name = |api| file_name(&Url::parse(api).unwrap()).unwrap();

        assert_eq!(name("http://127.0.0.1:8080"), "token-127.0.0.1-8080");
        assert_eq!(name("http://localhost:8080/"), "token-127.0.0.1-8080");
        assert_eq!(name("http://0.0.0.0:8080"), "token-127.0.0.1-8080");
        assert_eq!(name("http://vedette.test"), "token-vedette.test-80");
        assert_eq!(name("http://[::1]:8080"), "token-::1-8080");
    }

    #[test]
    fn the_folder_is_the_users_runtime_folder_or_else_the_cache() {
        let at =
            |runtime: Option<&str>, home: Option<&str>| folder(runtime.map(Into::into), home.map(Into::into));

        assert_eq!(at(Some("/run/user/7"), Some("/home/a")), Some("/run/user/7/vedette".into()));
        assert_eq!(at(Some(""), Some("/home/a")), Some("/home/a/.cache/vedette".into()));
        assert_eq!(at(None, None), None);
    }
}
