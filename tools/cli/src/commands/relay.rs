//! The hidden `beamline relay`: the far end of a `--docker` tunnel, for images without a shell.
//!
//! It prints `connected` or `refused` on a line, and then copies bytes until either side closes. Tools of other versions
//! rely on that.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};

use beamline_node::internal::lookup_service;
use clap::Args;

use crate::exit::Exit;

#[derive(Debug, Args)]
pub(super) struct RelayArguments {
    /// Host to connect to
    host: String,
    /// Port to connect to
    port: u16,
}

pub(super) async fn run(arguments: RelayArguments) -> Exit {
    let addresses = lookup_service(arguments.host, arguments.port).await;
    let Ok(socket) = addresses.and_then(|addresses| TcpStream::connect(addresses.as_slice())) else {
        let _ = writeln!(io::stdout(), "refused");
        return Exit::Unreachable;
    };
    if relay(&socket).is_ok() { Exit::Ok } else { Exit::Unreachable }
}

fn relay(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    writeln!(io::stdout(), "connected")?;
    let sender = socket.try_clone()?;
    std::thread::Builder::new().spawn(move || {
        let _ = forward(io::stdin(), &sender);
        sender.shutdown(Shutdown::Both)
    })?;
    forward(socket, io::stdout())
}

/// Like `io::copy`, but it flushes, because standard output would wait for a line's end.
fn forward(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut buffer = vec![0; 64 * 1024];
    while let length @ 1.. = from.read(&mut buffer)? {
        to.write_all(&buffer[..length])?;
        to.flush()?;
    }
    Ok(())
}
