//! Names this API server in its probes, so that the verdict lists it and notices its failure.

use std::net::SocketAddr;

use tonic::metadata::MetadataMap;
use verdict::ProcessContact;

/// Returns the name of an API server. A server on a free port, as that of `ctl --config`, is no lasting part of the service and has no name.
pub fn server_name(listen: SocketAddr) -> Option<String> {
    if listen.port() == 0 {
        return None;
    }
    let is_unique = !listen.ip().is_unspecified() && !listen.ip().is_loopback();
    match host_name() {
        Some(host) if !is_unique => Some(format!("{host}:{}", listen.port())),
        _ => Some(listen.to_string()),
    }
}

pub(super) fn metadata(name: &str, is_leaving: bool, has_refused_settings: bool) -> MetadataMap {
    let mut metadata = MetadataMap::new();
    let uptime = runtime::started().elapsed();
    if let Ok(value) = ProcessContact::announcement(name, uptime, is_leaving, has_refused_settings).parse() {
        metadata.insert(ProcessContact::HEADER, value);
    }
    metadata
}

/// A service may be unable to read /proc/sys.
fn host_name() -> Option<String> {
    let text = ["/proc/sys/kernel/hostname", "/etc/hostname"]
        .into_iter()
        .find_map(|path| std::fs::read_to_string(path).ok())?;
    text.split_whitespace().next().map(str::to_owned)
}
