//! A TCP proxy that simulates network faults. It can keep one side open after the other has closed, as when a host
//! disappears. It can also limit bandwidth or pause all traffic.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::HOST;

/// A proxy to a local port. Dropping it closes all of its connections.
pub struct Proxy {
    port: u16,
    sockets: Arc<Mutex<Vec<TcpStream>>>,
    open: Arc<AtomicBool>,
}

/// The settings for relaying bytes.
#[derive(Clone)]
struct RelaySettings {
    /// The maximum number of bytes per second.
    rate: Option<u32>,
    /// Bytes are only relayed while this is set.
    open: Arc<AtomicBool>,
    /// Whether closing one side also closes the other.
    forward_close: bool,
}

impl Proxy {
    /// Starts a proxy that keeps each side open when the other closes.
    pub fn to(target: u16) -> Self {
        Self::start(HOST, target, None, false)
    }

    /// Starts a proxy that forwards closes, for use with [`Proxy::pause`].
    pub fn pausable(target: u16) -> Self {
        Self::start(HOST, target, None, true)
    }

    /// Starts a proxy that forwards closes and limits the bandwidth in each direction.
    pub fn slow(target: u16, bytes_per_second: u32) -> Self {
        Self::start(HOST, target, Some(bytes_per_second), true)
    }

    /// Starts a proxy on another address, through which the hosts of a test network reach a local server.
    pub fn on(address: &str, target: u16) -> Self {
        Self::start(address, target, None, true)
    }

    /// Holds back all traffic until [`Proxy::resume`] is called.
    pub fn pause(&self) {
        self.open.store(false, Ordering::Relaxed);
    }

    /// Resumes traffic after [`Proxy::pause`].
    pub fn resume(&self) {
        self.open.store(true, Ordering::Relaxed);
    }

    /// Returns the number of connections accepted so far.
    pub fn connection_count(&self) -> usize {
        // Each connection has two sockets.
        lock(&self.sockets).len() / 2
    }

    fn start(address: &str, target: u16, rate: Option<u32>, forward_close: bool) -> Self {
        let listener = TcpListener::bind((address, crate::free_port())).expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let sockets = Arc::new(Mutex::new(Vec::new()));
        let shared_sockets = Arc::clone(&sockets);
        let open = Arc::new(AtomicBool::new(true));
        let settings = RelaySettings { rate, open: Arc::clone(&open), forward_close };
        // This thread runs until the test process exits.
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let Ok(server) = TcpStream::connect((HOST, target)) else { continue };
                for socket in [&client, &server] {
                    let _ = socket.set_nodelay(true);
                    lock(&shared_sockets).push(socket.try_clone().expect("a descriptor"));
                }
                relay(
                    client.try_clone().expect("a descriptor"),
                    server.try_clone().expect("a descriptor"),
                    settings.clone(),
                );
                relay(server, client, settings.clone());
            }
        });
        Self { port, sockets, open }
    }

    /// Returns the port that the proxy listens on.
    pub fn port(&self) -> u16 {
        self.port
    }
}

/// Copies bytes in one direction.
fn relay(mut from: TcpStream, mut to: TcpStream, settings: RelaySettings) {
    std::thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count) = from.read(&mut buffer) {
            while !settings.open.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(1));
            }
            if count == 0 || to.write_all(&buffer[..count]).is_err() {
                break;
            }
            if let Some(rate) = settings.rate {
                std::thread::sleep(Duration::from_secs_f64(count as f64 / f64::from(rate)));
            }
        }
        if settings.forward_close {
            let _ = to.shutdown(Shutdown::Write);
        }
    });
}

fn lock(sockets: &Mutex<Vec<TcpStream>>) -> std::sync::MutexGuard<'_, Vec<TcpStream>> {
    sockets.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Proxy {
    fn drop(&mut self) {
        for socket in lock(&self.sockets).iter() {
            // The socket may be closed already.
            let _ = socket.shutdown(Shutdown::Both);
        }
        // Paused relays would go on polling, and slow down the later tests of this process.
        self.resume();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DEADLINE, wait_until};

    #[test]
    fn dropping_a_paused_proxy_ends_its_relays() {
        let server = TcpListener::bind((HOST, 0)).expect("a free port");
        let proxy = Proxy::pausable(server.local_addr().expect("an address").port());
        proxy.pause();
        let mut client = TcpStream::connect((HOST, proxy.port())).expect("a connection");
        client.write_all(b"held").expect("a write");
        let open = Arc::clone(&proxy.open);
        let threads = |count| if Arc::strong_count(&open) == count { Ok(()) } else { Err("other threads".to_owned()) };
        // The proxy, its listener and this test have the flag too.
        wait_until("both relays run", DEADLINE, || threads(5));
        drop(proxy);
        wait_until("the relays have ended", DEADLINE, || threads(2));
    }
}
