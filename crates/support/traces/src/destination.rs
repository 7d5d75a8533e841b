//! The address of the collector: from the settings, or from the variables of OpenTelemetry's exporter specification.

use tonic::transport::Endpoint;

pub struct CollectorUrl {
    pub(crate) url: String,
    pub(crate) endpoint: Endpoint,
}

#[derive(Debug, thiserror::Error)]
pub enum BadCollector {
    #[error("{0:?} is not the URL of a collector: write it as http://collector:4317")]
    Url(String),
    #[error("{0} is {1:?}, but only grpc is supported: set `log.otlp` to the collector's port for gRPC")]
    Protocol(String, String),
    #[error("TLS to the collector: {0}")]
    Tls(#[from] tls::BadFiles),
}

/// Returns the value of a variable; an empty text if it is not set.
type Variables<'a> = &'a dyn Fn(&str) -> String;

impl CollectorUrl {
    /// `url`: http://HOST:4317, or https://.
    pub fn of_setting(url: &str) -> Result<CollectorUrl, BadCollector> {
        let has_port = |destination: &CollectorUrl| destination.endpoint.uri().port().is_some();
        CollectorUrl::of(url).filter(has_port).ok_or_else(|| BadCollector::Url(url.to_owned()))
    }

    /// Returns `None` if the variables name no collector, or turn traces off.
    pub fn of_variables(variable: Variables<'_>) -> Option<Result<CollectorUrl, BadCollector>> {
        let is = |value: &str, word| value.trim().eq_ignore_ascii_case(word);
        let exporters = variable("OTEL_TRACES_EXPORTER");
        let is_otlp = exporters.split(',').any(|exporter| is(exporter, "otlp")) || is(&exporters, "");
        if is(&variable("OTEL_SDK_DISABLED"), "true") || !is_otlp {
            return None;
        }
        let (_, target) = option(variable, "ENDPOINT")?;
        if let Some((name, protocol)) =
            option(variable, "PROTOCOL").filter(|(_, protocol)| !is(protocol, "grpc"))
        {
            return Some(Err(BadCollector::Protocol(name, protocol)));
        }
        let url = match option(variable, "INSECURE") {
            _ if target.contains("://") => target.clone(),
            Some((_, insecure)) if is(&insecure, "true") => format!("http://{target}"),
            _ => format!("https://{target}"),
        };
        Some(CollectorUrl::of(&url).ok_or(BadCollector::Url(target)))
    }

    fn of(url: &str) -> Option<CollectorUrl> {
        tls::grpc_endpoint(url).map(|endpoint| CollectorUrl { url: url.to_owned(), endpoint })
    }
}

/// Returns the name and the value of the variable that sets an option. That for traces overrides that for all signals.
pub fn option(variable: Variables<'_>, option: &str) -> Option<(String, String)> {
    let names =
        ["OTEL_EXPORTER_OTLP_TRACES_", "OTEL_EXPORTER_OTLP_"].map(|prefix| format!("{prefix}{option}"));
    names.into_iter().find_map(|name| {
        let value = variable(&name).trim().to_owned();
        (!value.is_empty()).then_some((name, value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_is_named_by_a_url_with_its_port() {
        for url in ["http://collector:4317", "https://[::1]:4317/"] {
            assert!(CollectorUrl::of_setting(url).is_ok(), "{url}");
        }
        for url in ["collector:4317", "http://collector", "", "grpc://collector:4317", "http://"] {
            assert!(
                CollectorUrl::of_setting(url).err().unwrap().to_string().contains("write it as"),
                "{url}"
            );
        }
    }

    #[test]
    fn the_variables_of_opentelemetry_name_the_collector() {
        for (variables, expected) in [
            ("", None),
            ("*ENDPOINT=http://a:4317", Some("http://a:4317")),
            ("*ENDPOINT=https://a *PROTOCOL=GRPC *TRACES_ENDPOINT=", Some("https://a")),
            ("*ENDPOINT=http://a:4317 *TRACES_ENDPOINT=http://b:4317", Some("http://b:4317")),
            ("*ENDPOINT=a:4317", Some("https://a:4317")),
            ("*ENDPOINT=a:4317 *INSECURE=True", Some("http://a:4317")),
            ("*ENDPOINT=https://a:4317 *INSECURE=true", Some("https://a:4317")),
            ("*ENDPOINT=http://a:4317 OTEL_SDK_DISABLED=true", None),
            ("*ENDPOINT=http://a:4317 OTEL_TRACES_EXPORTER=none", None),
            ("*ENDPOINT=http://a:4317 OTEL_TRACES_EXPORTER=console,otlp", Some("http://a:4317")),
            ("*ENDPOINT=http://a:4318 *PROTOCOL=http/protobuf", Some("refused")),
            ("*ENDPOINT=unix:///run/otel", Some("refused")),
        ] {
            let all = variables.replace('*', "OTEL_EXPORTER_OTLP_");
            let variable = |name: &str| {
                let value = all.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
                value.unwrap_or_default().to_owned()
            };

            let found = CollectorUrl::of_variables(&variable);

            let url = found.map(|found| found.map_or("refused".to_owned(), |found| found.url));
            assert_eq!(url.as_deref(), expected, "{variables}");
        }
    }
}
