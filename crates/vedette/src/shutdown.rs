//! Ctrl-C and SIGTERM: the first signal stops the process cleanly, the second ends it at once. SIGHUP reloads the settings, and
//! stops the process only if its terminal has closed.
//!
//! Load balancers and DNS caches send requests to a process for some seconds after its SIGTERM. So a process drains: it is not ready,
//! and continues to serve. It has one drain, the longest that any of its ports needs: a port that closed earlier would be out of service
//! while the next process cannot start yet.

use std::io::IsTerminal;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::info;
use web::health::Ready;

/// Longer than the 5 s between two DNS lookups of a manager, and shorter than the 10 s after which Docker kills a container.
const DRAIN_SECONDS: u64 = 8;

/// Cancelled if the first signal is Ctrl-C: at a terminal a process stops without draining.
static INTERRUPTED: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);

/// Cancelled by the first signal.
pub fn on_signal() -> std::io::Result<CancellationToken> {
    let shutdown = CancellationToken::new();
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let mut hangup = signal(SignalKind::hangup())?;
    let had_terminal = has_terminal();
    let token = shutdown.clone();
    runtime::spawn(async move {
        loop {
            let by_terminal = tokio::select! {
                _ = interrupt.recv() => true,
                _ = terminate.recv() => false,
                _ = hangup.recv(), if had_terminal => {
                    if has_terminal() || token.is_cancelled() {
                        continue;
                    }
                    true
                }
            };
            if token.is_cancelled() {
                std::process::exit(130);
            }
            if by_terminal {
                INTERRUPTED.cancel();
            }
            token.cancel();
            info!("Stopping");
        }
    });
    Ok(shutdown)
}

/// A closed terminal is no terminal, and `nohup` redirects both streams.
fn has_terminal() -> bool {
    std::io::stdout().is_terminal() || std::io::stderr().is_terminal()
}

/// Returns how long a port serves after SIGTERM. By default a port on loopback closes at once, because it has no load balancer.
pub fn drain_time(configured_seconds: Option<u64>, listen: SocketAddr) -> Duration {
    let default = if listen.ip().is_loopback() { 0 } else { DRAIN_SECONDS };
    Duration::from_secs(configured_seconds.unwrap_or(default))
}

/// Returns a token that is cancelled `time` after `signal`, or by Ctrl-C.
pub fn after_drain(signal: &CancellationToken, time: Duration) -> CancellationToken {
    if time.is_zero() {
        return signal.child_token();
    }
    after_work(signal, async move {
        info!(message = format_args!("Draining: not ready, but serving for another {time:?}"));
        tokio::time::sleep(time).await;
    })
}

/// Begins `work` at `signal`. Returns a token that is cancelled at the end of that work, or by Ctrl-C.
pub fn after_work(
    signal: &CancellationToken,
    work: impl Future<Output = ()> + Send + 'static,
) -> CancellationToken {
    let signal = signal.clone();
    let done = INTERRUPTED.child_token();
    let token = done.clone();
    runtime::spawn(async move {
        signal.cancelled().await;
        if !token.is_cancelled() {
            work.await;
            token.cancel();
        }
    });
    done
}

/// Returns the readiness of a process that is not ready after `signal`.
pub fn ready_until(signal: &CancellationToken, ready: Ready) -> Ready {
    let signal = signal.clone();
    Arc::new(move || {
        let warning = ready()?;
        if signal.is_cancelled() { Err("the process is draining".to_owned()) } else { Ok(warning) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_other_hosts_reach_drains_by_default() {
        let seconds = |configured, listen: &str| drain_time(configured, listen.parse().unwrap()).as_secs();

        assert_eq!([seconds(None, "0.0.0.0:80"), seconds(None, "[2001:db8::1]:80")], [DRAIN_SECONDS; 2]);
        assert_eq!([seconds(None, "127.0.0.1:80"), seconds(Some(0), "0.0.0.0:80")], [0; 2]);
        assert_eq!(seconds(Some(40), "127.0.0.1:80"), 40);
    }
}
