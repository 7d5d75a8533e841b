//! Replaces `~` in paths where the shell does not, as in `--data=~/vedette`.

use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

/// Returns `path` with `home`, the value of HOME, in place of a leading `~`. The error is a message for the user.
pub fn in_home(path: PathBuf, home: Option<&OsStr>) -> Result<PathBuf, String> {
    let mut parts = path.components();
    match parts.next() {
        Some(Component::Normal(first)) if first == "~" => {
            let home = home.map(Path::new).filter(|home| home.is_absolute());
            let home = home.ok_or_else(|| {
                format!("{} begins with ~ and HOME names no folder: write the whole path", path.display())
            })?;
            Ok(home.join(parts.as_path()))
        }
        Some(Component::Normal(first)) if first.as_encoded_bytes().starts_with(b"~") => {
            Err(format!("{} is in another home, or begins with ~: write the whole path", path.display()))
        }
        _ => Ok(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, home: Option<&str>) -> Result<PathBuf, String> {
        in_home(path.into(), home.map(OsStr::new))
    }

    #[test]
    fn a_path_in_the_home_folder_is_found_there() {
        let home = Some("/home/anna");

        assert_eq!(read("~/x/y", home), Ok("/home/anna/x/y".into()));
        assert_eq!(read("~", home), Ok("/home/anna".into()));
        for path in ["x/~/y", "/x", "./~x", "x~"] {
            assert_eq!(read(path, home), Ok(path.into()));
        }
    }

    #[test]
    fn no_folder_is_ever_named_by_a_tilde() {
        assert!(read("~/x", None).unwrap_err().contains("write the whole path"));
        assert!(read("~bob/x", Some("/home/anna")).unwrap_err().contains("write the whole path"));
    }
}
