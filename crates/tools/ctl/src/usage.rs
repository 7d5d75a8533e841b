//! Explains a wrong command line in one line, with the commands that the user may have meant.
//!
//! An unknown word is more often a good word in the wrong place than a misspelling: `vedette status`, `vedette ctl block`. So the word is
//! first looked up in the names, summaries and flags of the commands. Only a word that they lack counts as misspelt. Otherwise `block`
//! would lead to `clock`.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

use crate::table::printable;

/// Enough for a verb that many nouns have, such as `remove`.
const MAX_SUGGESTIONS: usize = 6;
/// For a word of the help texts, which is weaker evidence than a name.
const MAX_MENTIONS: usize = 3;
/// A longer list of subcommands is left to the help.
const MAX_LISTED: usize = 16;

/// A command, with the words that lead to it.
#[derive(Clone)]
struct Place<'c> {
    /// Such as `vedette ctl people`.
    path: String,
    /// 0 for the program.
    depth: usize,
    command: &'c Command,
    parent: Option<&'c Command>,
}

/// Returns the error of parsing `arguments` as one line. `arguments` lacks the name of the program.
pub fn usage_error(error: &clap::Error, mut program: Command, arguments: &[String]) -> String {
    program.build();
    let root = Place { path: program.get_name().to_owned(), depth: 0, command: &program, parent: None };
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let unknown = match error.kind() {
        ErrorKind::InvalidSubcommand => context(ContextKind::InvalidSubcommand),
        ErrorKind::UnknownArgument => context(ContextKind::InvalidArg),
        _ => None,
    };
    let here = root.reached_by(arguments, unknown);
    let meant = match (error.kind(), unknown) {
        (ErrorKind::InvalidSubcommand, Some(word)) => commands_for(word, &here, &root),
        (_, Some(word)) => word.strip_prefix("--").map(|name| flags_for(name, &here)).unwrap_or_default(),
        _ => Vec::from_iter(context(ContextKind::SuggestedValue).map(str::to_owned)),
    };
    let subcommands =
        Vec::from_iter(here.command.get_subcommands().map(|command| command.get_name().to_owned()));
    let remedy = if !meant.is_empty() {
        format!("; did you mean {}?", alternatives(&meant[..meant.len().min(MAX_SUGGESTIONS)]))
    } else if error.kind() == ErrorKind::InvalidSubcommand && (1..=MAX_LISTED).contains(&subcommands.len()) {
        format!("; write {}", alternatives(&subcommands))
    } else {
        String::new()
    };
    printable(&format!("{}{remedy} (see '{} --help')", first_paragraph(error), here.path))
}

/// Returns what an unknown subcommand may mean, by the first rule that finds something.
fn commands_for(word: &str, here: &Place<'_>, root: &Place<'_>) -> Vec<String> {
    let below = here.descendants();
    // Below a noun the user has named the subject, so `ctl calendar list` must not lead to `ctl list`.
    let beside = if here.depth == 1 { root.children() } else { Vec::new() };
    let rules: [&dyn Fn() -> Vec<String>; 5] = [
        &|| named(word, &below),
        &|| summarised(word, here),
        &|| named(word, &beside),
        &|| with_argument(word, here),
        &|| misspelt(word, here, &below),
    ];
    rules.iter().map(|rule| rule()).find(|found| !found.is_empty()).unwrap_or_default()
}

/// Returns the commands with this name that need the fewest words.
fn named(word: &str, places: &[Place<'_>]) -> Vec<String> {
    let found = places.iter().filter(|place| place.names().any(|name| is_same_word(name, word)));
    let depth = found.clone().map(|place| place.depth).min();
    found.filter(|place| Some(place.depth) == depth).map(|place| place.path.clone()).collect()
}

/// Returns the subcommands whose summary has the word. An early word is the subject of its summary, so that command comes first.
fn summarised(word: &str, here: &Place<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for place in here.children() {
        let summary = place.command.get_about().map(ToString::to_string).unwrap_or_default();
        found.extend(position_in(&summary, word).map(|position| (position, place.path)));
    }
    found.sort_by_key(|(position, _)| *position);
    found.into_iter().take(MAX_MENTIONS).map(|(_, path)| path).collect()
}

/// Returns the commands that have the word as a flag, and then those that have it as the value of an argument.
fn with_argument(word: &str, here: &Place<'_>) -> Vec<String> {
    let own = here.command.get_arguments().filter_map(Arg::get_long).find(|name| is_same_word(name, word));
    if let Some(name) = own {
        return vec![format!("{} --{name}", here.path)];
    }
    let mut found = with_flag(word, here);
    for place in here.descendants() {
        for argument in place.command.get_positionals() {
            let values = argument.get_possible_values();
            let value = values.iter().find(|value| is_same_word(value.get_name(), word));
            found.extend(value.map(|value| place.line_with(value.get_name())));
        }
    }
    found
}

/// Returns the commands below `here` that define the flag.
fn with_flag(word: &str, here: &Place<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for place in here.descendants() {
        let defined = place.command.get_arguments().filter(|flag| !place.inherits(flag));
        let name = defined.filter_map(Arg::get_long).find(|name| is_same_word(name, word));
        found.extend(name.map(|name| place.line_with(&format!("--{name}"))));
    }
    found
}

fn misspelt(word: &str, here: &Place<'_>, below: &[Place<'_>]) -> Vec<String> {
    let own = Vec::from_iter(here.command.get_subcommands().map(Command::get_name));
    if let Some(name) = settings::closest(word, &own) {
        return vec![name.to_owned()];
    }
    let all = Vec::from_iter(below.iter().flat_map(Place::names));
    settings::closest(word, &all).map(|name| named(name, below)).unwrap_or_default()
}

/// Returns what an unknown flag may mean: a misspelt flag, a flag whose help has the word, or else the flag of a subcommand.
fn flags_for(word: &str, here: &Place<'_>) -> Vec<String> {
    let names = Vec::from_iter(here.command.get_arguments().filter_map(Arg::get_long));
    if let Some(name) = settings::closest(word, &names) {
        return vec![format!("--{name}")];
    }
    let mentions = |flag: &&Arg| {
        let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
        position_in(&format!("{flag} {help}"), word).is_some()
    };
    let mentioning = here.command.get_arguments().filter(mentions).filter_map(Arg::get_long);
    let own = Vec::from_iter(mentioning.take(MAX_MENTIONS).map(|name| format!("--{name}")));
    if own.is_empty() { with_flag(word, here) } else { own }
}

impl<'c> Place<'c> {
    /// Returns the last command that the arguments name before the `unknown` word.
    fn reached_by(&self, arguments: &[String], unknown: Option<&str>) -> Place<'c> {
        let mut place = self.clone();
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            if let Some(command) = place.command.find_subcommand(argument) {
                place = place.child(command);
            } else if place.takes_value(argument) {
                // The value may be the name of a command, as in `--tenant support`.
                arguments.next();
            } else if argument.split('=').next() == unknown {
                break;
            }
        }
        place
    }

    fn takes_value(&self, argument: &str) -> bool {
        let Some(name) = argument.strip_prefix("--") else { return false };
        let flag = self.command.get_arguments().find(|flag| flag.get_long() == Some(name));
        flag.and_then(Arg::get_num_args).is_some_and(|values| values.min_values() > 0)
    }

    fn child(&self, command: &'c Command) -> Place<'c> {
        let path = format!("{} {}", self.path, command.get_name());
        Place { path, depth: self.depth + 1, command, parent: Some(self.command) }
    }

    fn children(&self) -> Vec<Place<'c>> {
        self.command.get_subcommands().map(|command| self.child(command)).collect()
    }

    /// Returns all commands below this one, those with fewer words first.
    fn descendants(&self) -> Vec<Place<'c>> {
        let mut all = self.children();
        let mut next = 0;
        while let Some(children) = all.get(next).map(Place::children) {
            all.extend(children);
            next += 1;
        }
        all
    }

    fn names(&self) -> impl Iterator<Item = &'c str> + use<'c> {
        self.command.get_all_aliases().chain([self.command.get_name()])
    }

    /// Returns whether the parent has the flag too, as it has `--json` and `--help`.
    fn inherits(&self, flag: &Arg) -> bool {
        self.parent.is_some_and(|parent| parent.get_arguments().any(|other| other.get_id() == flag.get_id()))
    }

    /// Returns the command with the names of its required arguments, and `last` after them.
    fn line_with(&self, last: &str) -> String {
        let required = self.command.get_positionals().filter(|argument| argument.is_required_set());
        let names = required.filter_map(|argument| argument.get_value_names()?.first());
        let mut words = vec![self.path.as_str()];
        words.extend(names.map(|name| name.as_str()));
        words.push(last);
        words.join(" ")
    }
}

fn position_in(text: &str, word: &str) -> Option<usize> {
    text.split(|char: char| !char.is_alphanumeric()).position(|other| is_same_word(other, word))
}

/// Returns whether two words differ only in their form: `block`, `blocks`, `blocked` and `unblock` lead to the same commands.
fn is_same_word(one: &str, other: &str) -> bool {
    !one.is_empty() && stem(&one.to_lowercase()) == stem(&other.to_lowercase())
}

fn stem(word: &str) -> &str {
    let word = word.trim_prefix("un");
    word.strip_suffix("ed").or(word.strip_suffix('s')).unwrap_or(word)
}

/// Returns `'a', 'b' or 'c'`.
fn alternatives(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [only] => format!("'{only}'"),
        [others @ .., last] => format!("'{}' or '{last}'", others.join("', '")),
    }
}

/// Returns clap's description of the error, without its tips and its usage line.
fn first_paragraph(error: &clap::Error) -> String {
    let text = error.to_string();
    let text = text.trim_prefix("error: ");
    Vec::from_iter(text.lines().take_while(|line| !line.is_empty()).map(str::trim)).join(" ")
}
