//! A flag for each text that describes a person, such as `--name`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use catalogue::{PERSON_TEXTS, PersonTextKind};
use clap::{Arg, ArgMatches, Command};
use http_api::json::SetPerson;

/// The values that were typed, by the key of the text.
#[derive(Debug, Default)]
pub struct TextFlags(BTreeMap<&'static str, String>);

impl TextFlags {
    pub fn change(&self) -> SetPerson {
        SetPerson::of_texts(|field| self.0.get(field.key).cloned())
    }
}

impl clap::Args for TextFlags {
    fn augment_args(command: Command) -> Command {
        static FLAGS: LazyLock<Vec<String>> =
            LazyLock::new(|| PERSON_TEXTS.iter().map(|field| field.key.replace('_', "-")).collect());
        command.args(PERSON_TEXTS.iter().zip(&*FLAGS).map(|(field, flag)| {
            let value = if field.kind == PersonTextKind::MailAddress { "ADDRESS" } else { "NAME" };
            Arg::new(field.key).long(flag.as_str()).value_name(value).help(field.help)
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        TextFlags::augment_args(command)
    }
}

impl clap::FromArgMatches for TextFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<TextFlags, clap::Error> {
        let mut flags = TextFlags::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for field in PERSON_TEXTS {
            if let Some(value) = matches.get_one::<String>(field.key) {
                self.0.insert(field.key, value.clone());
            }
        }
        Ok(())
    }
}
