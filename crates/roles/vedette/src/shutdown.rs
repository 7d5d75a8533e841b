//! Ctrl-C and SIGTERM: the first signal stops the process cleanly, the second ends it at once.

use std::sync::LazyLock;

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::info;

static INTERRUPTED: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);

/// Cancelled if the first signal is Ctrl-C: at a terminal the dispatcher stops without draining.
pub fn interrupted() -> CancellationToken {
    INTERRUPTED.clone()
}

/// Cancelled by the first signal.
pub fn on_signal() -> std::io::Result<CancellationToken> {
    let shutdown = CancellationToken::new();
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let token = shutdown.clone();
    tokio::spawn(async move {
        loop {
            let by_terminal = tokio::select! {
                _ = interrupt.recv() => true,
                _ = terminate.recv() => false,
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
