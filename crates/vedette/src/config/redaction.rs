//! Prints the value of a setting as TOML, without secrets and addresses of users. A field without a row is not printed.

use serde_json::Value as Json;

use super::table::{Privacy, Setting, SettingKind, size_with_unit};

const HIDDEN: &str = "***";
const SCHEMES: [&str; 6] = ["http://", "https://", "tls://", "tcp://", "sip:", "sips:"];
/// What may follow the host of a URL without being hidden.
const PLAIN_ENDINGS: [&str; 5] = ["", "/", ";transport=udp", ";transport=tcp", ";transport=tls"];

pub fn shown(setting: &Setting, value: &Json) -> String {
    match setting.privacy {
        Privacy::Public => public(setting.kind, value),
        Privacy::Personal | Privacy::Secret | Privacy::Token => quoted(HIDDEN),
    }
}

fn public(kind: SettingKind, value: &Json) -> String {
    match (kind, value) {
        (SettingKind::List(&kind), Json::Array(items)) => {
            let items: Vec<_> = items.iter().map(|item| public(kind, item)).collect();
            format!("[{}]", items.join(", "))
        }
        (SettingKind::List(&kind), single) => public(kind, single),
        (SettingKind::Table(fields), table) => {
            let pair = |field: &Setting| {
                let value = table.get(field.key).filter(|value| !value.is_null())?;
                Some(format!("{} = {}", field.key, shown(field, value)))
            };
            format!("{{ {} }}", fields.iter().filter_map(pair).collect::<Vec<_>>().join(", "))
        }
        (SettingKind::Bytes, size) => match size.as_u64().and_then(size_with_unit) {
            Some(size) => quoted(&size),
            None => size.to_string(),
        },
        (SettingKind::Url, Json::String(url)) => quoted(&server_of(url)),
        (_, Json::String(text)) if text.contains("://") => quoted(&server_of(text)),
        (_, Json::Object(entries)) => {
            let pairs =
                entries.iter().map(|(key, value)| format!("{} = {}", quoted(key), public(kind, value)));
            format!("{{ {} }}", pairs.collect::<Vec<_>>().join(", "))
        }
        _ => value.to_string(),
    }
}

/// Keeps the scheme, the host and the port. The path is hidden too, because it is the secret of many webhooks. The text need not be a
/// valid URL: it may be a template, or have a password that is not escaped.
fn server_of(url: &str) -> String {
    let url = url.trim();
    let lower_case = url.to_ascii_lowercase();
    let scheme = SCHEMES.into_iter().find(|scheme| lower_case.starts_with(scheme)).unwrap_or_default();
    let rest = &url[scheme.len()..];
    let (authority, ending) = rest.split_at(rest.find(['/', '\\', '?', '#', ';']).unwrap_or(rest.len()));
    // The `@` may end a password with a slash, so that `authority` is a part of the password.
    if ending.contains('@') {
        return format!("{scheme}{HIDDEN}");
    }
    let server = match authority.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}{HIDDEN}@{host}"),
        None => format!("{scheme}{authority}"),
    };
    if PLAIN_ENDINGS.contains(&ending) {
        server + ending
    } else {
        format!("{server}{}{HIDDEN}", &ending[..1])
    }
}

fn quoted(text: &str) -> String {
    Json::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_server_of_a_url_is_shown() {
        for (url, expected) in [
            ("http://me:hunter2@proxy.test:3128", "http://***@proxy.test:3128"),
            ("me:hun@ter2@proxy.test", "***@proxy.test"),
            ("http://me:hun/ter2@proxy.test", "http://***"),
            ("https://chat.test/hooks/hunter2", "https://chat.test/***"),
            ("HTTPS://billing.test?key=hunter2", "https://billing.test?***"),
            ("https://billing.test/?id={user}@{host}&key=hunter2", "https://***"),
            ("sip:me:hunter2@pbx.test;transport=tcp", "sip:***@pbx.test;transport=tcp"),
            ("[::1]:5060", "[::1]:5060"),
        ] {
            assert_eq!(server_of(url), expected);
        }
    }
}
