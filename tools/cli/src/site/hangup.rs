//! Notices that the terminal has gone, as with a dropped SSH session.

use std::future::pending;

/// Completes on the next SIGHUP. It never does if the program was told to ignore that, as by `nohup`.
#[cfg(unix)]
pub(super) fn hangup() -> impl Future<Output = ()> + Send + 'static {
    use tokio::signal::unix::{SignalKind, signal};

    let listener = if is_ignored() { None } else { signal(SignalKind::hangup()).ok() };
    async move {
        if let Some(mut listener) = listener
            && listener.recv().await.is_some()
        {
            return;
        }
        pending().await
    }
}

#[cfg(not(unix))]
pub(super) async fn hangup() {
    pending().await
}

/// Linux has a mask of the ignored signals, whose lowest bit is SIGHUP. Elsewhere, redirected output suggests `nohup`.
#[cfg(unix)]
fn is_ignored() -> bool {
    use std::io::IsTerminal;

    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.map_or_else(|| !std::io::stdout().is_terminal(), |mask| mask & 1 == 1)
}
