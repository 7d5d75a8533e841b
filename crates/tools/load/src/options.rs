//! The options of all modes, and the guard against loading another machine by mistake.

use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use anyhow::{Context, ensure};
use sip::Transport;

use crate::phones::Password;
use crate::usage::{Row, Rows};

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options of all modes")]
pub struct Options {
    /// A dispatcher's address for phones; may be repeated, and the sockets use the addresses in turns
    #[arg(long, global = true, value_name = "HOST:PORT")]
    pub target: Vec<String>,
    /// Allow addresses other than loopback. The load can take a service down: use it on your own cluster only
    #[arg(long, global = true)]
    pub allow_remote: bool,
    /// Use TCP instead of UDP
    #[arg(long, global = true)]
    pub tcp: bool,
    /// The sockets that the phones share [default: 1; in `calls`, `fleet`, `office` and `power` one for each phone, up to 16000]
    #[arg(long, global = true, value_name = "N", value_parser = count)]
    pub sockets: Option<usize>,
    /// In `fleet` and `office` each tenant sends from a loopback address of its own, so the server's limits for each address can stay on; UDP only
    #[arg(long, global = true, conflicts_with_all = ["tcp", "allow_remote"])]
    pub tenant_addresses: bool,
    /// The domain of the users; in `fleet` and `office` each tenant has a subdomain of it
    #[arg(long, global = true, value_name = "NAME", default_value = "vedette.test", value_parser = name)]
    pub domain: String,
    /// Text before each user name, which keeps runs on one server apart
    #[arg(long, global = true, value_name = "TEXT", default_value = "", hide_default_value = true, value_parser = name)]
    pub prefix: String,
    /// The password for digests; %u stands for the user name
    #[arg(long, global = true, value_name = "PATTERN", value_parser = password)]
    pub password: Option<Password>,
    /// Send credentials with each outgoing call, as after the challenge of a PBX
    #[arg(long, global = true, requires = "password")]
    pub call_credentials: bool,
    /// The lifetime of registrations, subscriptions and publications
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 3600, value_parser = whole_seconds)]
    pub expires: u32,
    /// A NOTIFY counts as missed if it has not arrived this long after the response. Above 20 also how long the server may be silent
    #[arg(long, global = true, value_name = "SECONDS", default_value = "5", value_parser = seconds)]
    pub patience: Duration,
    /// The server's processes on this machine, whose CPU time and memory are reported; their children count too. `office` prints a row for each, or for each name
    #[arg(long, global = true, value_name = "[NAME=]PID,...")]
    pub pids: Vec<Rows>,
    /// Measure this many times, and print the minimum, the median and the maximum
    #[arg(long, global = true, value_name = "N", default_value_t = 1, value_parser = count)]
    pub repeat: usize,
    /// Run the generator on this core only
    #[arg(long, global = true, value_name = "CORE")]
    pub cpu: Option<usize>,
    /// Leave subscriptions, publications and registrations on the server until they expire
    #[arg(long, global = true)]
    pub leave: bool,
    /// Print JSON instead of a table
    #[arg(long, global = true)]
    pub json: bool,
}

/// The largest number in an option. It keeps all times and products far from overflow.
const MAX_NUMBER: f64 = 1e8;
const MIN_NUMBER: f64 = 1e-3;

impl Options {
    pub fn transport(&self) -> Transport {
        if self.tcp { Transport::Tcp } else { Transport::Udp }
    }

    pub fn processes(&self) -> Vec<Row> {
        self.pids.iter().flat_map(|Rows(rows)| rows.clone()).collect()
    }

    pub fn targets(&self) -> anyhow::Result<Vec<SocketAddr>> {
        ensure!(
            !self.target.is_empty(),
            "no target is given; name a dispatcher, such as --target 127.0.0.1:5060"
        );
        self.target.iter().map(|target| self.resolve(target)).collect()
    }

    /// Returns the address of `[sip:]HOST[:PORT]`, if the options allow it. Of a name with addresses of both kinds, IPv4 is used.
    pub fn resolve(&self, text: &str) -> anyhow::Result<SocketAddr> {
        let unusable =
            || format!("{text:?} has no address; write HOST:PORT, such as 127.0.0.1:5060 or [::1]:5060");
        let addresses = with_port(text).to_socket_addrs().with_context(unusable)?;
        let address = addresses.min_by_key(SocketAddr::is_ipv6).with_context(unusable)?;
        check_address(address, self.allow_remote)?;
        Ok(address)
    }
}

fn with_port(text: &str) -> String {
    let text = text.trim();
    // `sip:5060` is a host and its port.
    let text = text.strip_prefix("sip:").filter(|rest| rest.parse::<u16>().is_err()).unwrap_or(text);
    let has_port = text.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    if has_port { text.to_owned() } else { format!("{text}:5060") }
}

fn check_address(address: SocketAddr, allow_remote: bool) -> anyhow::Result<()> {
    let ip = address.ip().to_canonical();
    ensure!(
        !ip.is_unspecified() && !ip.is_multicast() && address.port() != 0,
        "{address} does not name one socket; write the address and the port of one machine"
    );
    ensure!(
        allow_remote || ip.is_loopback(),
        "{address} is not a loopback address, and load can take a service down; if it is yours, add --allow-remote"
    );
    Ok(())
}

pub fn count(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| (1..=MAX_NUMBER as usize).contains(count));
    count.ok_or(format!("write a whole number from 1 to {MAX_NUMBER}"))
}

pub fn positive(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| (MIN_NUMBER..=MAX_NUMBER).contains(number));
    number.ok_or(format!("write a number from {MIN_NUMBER} to {MAX_NUMBER}"))
}

pub fn positive_or_zero(text: &str) -> Result<f64, String> {
    if text.parse() == Ok(0.0) { Ok(0.0) } else { positive(text).map_err(|remedy| remedy + ", or 0") }
}

/// Parses a number of seconds, or a number with the unit `s`, `m` or `h`.
pub fn seconds(text: &str) -> Result<Duration, String> {
    let in_unit = |(unit, seconds): (char, f64)| Some((text.strip_suffix(unit)?, seconds));
    let (number, unit) =
        [('s', 1.0), ('m', 60.0), ('h', 3600.0)].into_iter().find_map(in_unit).unwrap_or((text, 1.0));
    let seconds = positive(number).ok().map(|number| number * unit).filter(|seconds| *seconds <= MAX_NUMBER);
    seconds
        .map(Duration::from_secs_f64)
        .ok_or(format!("write seconds from {MIN_NUMBER} to {MAX_NUMBER}, or a time such as 90s, 30m or 1h"))
}

fn whole_seconds(text: &str) -> Result<u32, String> {
    let time = seconds(text)?;
    if time.subsec_nanos() == 0 { Ok(time.as_secs() as u32) } else { Err("write whole seconds".into()) }
}

pub fn percent(text: &str) -> Result<u8, String> {
    let percent = text.trim_suffix('%').parse().ok().filter(|percent| *percent <= 100);
    percent.ok_or("write a whole number from 0 to 100".into())
}

/// Accepts text that needs no escapes in URIs, XML and settings. In lower case, as servers write domains.
fn name(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
    is_plain.then(|| text.to_ascii_lowercase()).ok_or("write only letters, digits, hyphens and dots".into())
}

fn password(text: &str) -> Result<Password, String> {
    if text.is_empty() { Err("write at least one character".into()) } else { Ok(Password(text.into())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_allowed_without_the_flag() {
        for address in ["127.0.0.1:5060", "127.8.9.1:5060", "[::1]:5060", "[::ffff:127.0.0.1]:5060"] {
            assert!(check_address(address.parse().unwrap(), false).is_ok(), "{address}");
        }
        for address in ["192.0.2.1:5060", "[2001:db8::1]:5060", "[::ffff:192.0.2.1]:5060"] {
            let refusal = check_address(address.parse().unwrap(), false).unwrap_err().to_string();

            assert!(refusal.starts_with(address) && refusal.ends_with("--allow-remote"), "{refusal}");
            assert!(check_address(address.parse().unwrap(), true).is_ok(), "{address}");
        }
    }

    #[test]
    fn an_address_of_many_machines_is_never_allowed() {
        for address in ["0.0.0.0:5060", "[::]:5060", "233.252.0.1:5060", "127.0.0.1:0"] {
            assert!(check_address(address.parse().unwrap(), true).is_err(), "{address}");
        }
    }

    #[test]
    fn numbers_that_would_hang_or_overflow_are_refused() {
        for text in ["0", "-1", "nan", "inf", "1e30", "1e-30", ""] {
            assert!(seconds(text).is_err() && count(text).is_err(), "{text}");
        }
        assert_eq!(seconds("0.5"), Ok(Duration::from_millis(500)));
    }

    #[test]
    fn times_and_addresses_are_read_as_people_write_them() {
        assert_eq!(["90", "90s", "1.5m", "1h"].map(whole_seconds), [Ok(90), Ok(90), Ok(90), Ok(3600)]);
        assert!(seconds("5ms").is_err() && whole_seconds("0.5").is_err());
        for (text, address) in [
            ("sip:127.0.0.1:5070", "127.0.0.1:5070"),
            ("localhost", "localhost:5060"),
            ("[::1]", "[::1]:5060"),
            ("sip:5070", "sip:5070"),
        ] {
            assert_eq!(with_port(text), address);
        }
    }
}
