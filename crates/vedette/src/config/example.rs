//! Prints the table as the file of all settings, `vedette.toml`.

use super::table::{Preset, SECTIONS, Section, Setting};

const INTRODUCTION: &str = r#"# Every setting of the roles that run as processes of their own, with its default or an example. YAML and JSON files use the same
# keys. Each role reads its own part:
#
#   vedette dispatcher --config vedette.toml
#   vedette manager    --config vedette.toml --set manager.name=manager-2 --set manager.data=/var/lib/vedette-2 \
#                      --set manager.sip=127.0.0.1:7102 --set manager.grpc=127.0.0.1:7202 --set http.listen=127.0.0.1:8082
#   vedette auth       --config vedette.toml --set http.listen=127.0.0.1:8084
#   vedette http       --config vedette.toml --set http.listen=127.0.0.1:8085
#
# `vedette check` takes the same flags and lists the problems of a file without starting anything.
#
# Set a `secret` before the first start. On one machine each process also needs its own ports; scripts/cluster/local.sh assigns them.
# Every key can also be an environment variable: manager.name is VEDETTE_MANAGER__NAME. In variables and after --set, only values
# that contain one of ,[]{} need quotes, and a list is written a,b. In paths ~ is the home folder. VEDETTE_CONFIG can name the file;
# without a file, variables and --set are enough. A duration is a number in the unit of its key, or a text such as "1h 30min".
# A size is a number of bytes, or a text such as "20GB" or "512MiB".
#
# This file is the output of `vedette settings --example`."#;

pub fn text() -> String {
    let mut lines = vec![INTRODUCTION.to_owned()];
    for section in SECTIONS {
        lines.push(String::new());
        lines.extend(commented(section.help));
        if !section.name.is_empty() {
            lines.push(format!("[{}]", section.name));
        }
        for setting in section.settings {
            lines.extend(commented(&setting.description()));
            lines.extend(assignment(section, setting));
        }
    }
    lines.join("\n") + "\n"
}

fn assignment(section: &Section, setting: &Setting) -> Vec<String> {
    let key = setting.key.strip_prefix(&format!("{}.", section.name)).unwrap_or(setting.key);
    match setting.preset {
        Preset::Default(value) | Preset::Needed(value) => vec![format!("{key} = {value}")],
        Preset::Example(value) => commented(&format!("{key} = {value}")),
        Preset::Block(text) => commented(text.trim_start()),
        Preset::Absent => Vec::new(),
    }
}

fn commented(text: &str) -> Vec<String> {
    text.lines().map(|line| format!("# {line}")).collect()
}
