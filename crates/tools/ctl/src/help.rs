//! The help of `vedette ctl`, with the commands in groups. clap has only one heading for all commands.

/// The heading of the flags that every command has.
pub const COMMON_FLAGS: &str = "Connection and output";

const GROUPS: [(&str, &[&str]); 7] = [
    ("People and customers", &["people", "tenant", "token", "audit"]),
    ("Presence", &["presence", "publish", "sources", "watchers", "phones", "watch", "history", "calendar"]),
    ("Rules and lists", &["policy", "list", "calls", "explain"]),
    ("Other systems", &["pbx", "connectors", "auth"]),
    ("Health", &["status", "probe", "clock", "support"]),
    ("Cluster", &["member", "group", "upgrade"]),
    ("Recovery", &["backup", "site", "hold"]),
];

/// Returns clap's template for the help, with the description that each command has in `Commands`.
pub fn template<Commands: clap::Subcommand>() -> String {
    let all = Commands::augment_subcommands(clap::Command::new("ctl"));
    let width = all.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let style = all.get_styles().get_header();
    let mut lines = vec!["{about-with-newline}\n{usage-heading} {usage}".to_owned()];
    for (heading, names) in GROUPS {
        lines.push(format!("\n{style}{heading}:{style:#}"));
        for command in names.iter().filter_map(|name| all.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            lines.push(format!("  {:width$}  {about}", command.get_name()));
        }
    }
    lines.push(format!("\n{style}{COMMON_FLAGS}:{style:#}\n{{options}}{{after-help}}"));
    lines.join("\n")
}
