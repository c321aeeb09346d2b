//! The tokio baseline: many callers send numbered 20-byte requests over one connection, and both ends batch their
//! writes. It has no names, terms, timeouts or processes, so it does the minimum possible work.

#[path = "../terms/allocations.rs"]
mod allocations;
mod tasks;

use std::collections::HashMap;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

use beamline_bench::asynchronous::{self, Commands};
use beamline_bench::protocol::{Command, Error, Limit, Report, print_line, print_result};
use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};

/// The size of a frame: length, request number and payload.
const FRAME: usize = 20;

fn main() -> ExitCode {
    asynchronous::main_with(serve, client, |arguments| async move {
        match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
            ["idle", count] => tasks::idle(count.parse()?).await,
            ["ring", count] => tasks::ring(count.parse()?).await,
            ["costs", _, count] => costs(count.parse()?),
            _ => Err("expected `serve`, `client`, `idle`, `ring` or `costs`, with arguments".into()),
        }
    })
}

/// Runs a server and 64 callers on one thread, and prints `ready ALLOCATIONS`.
fn costs(count: u64) -> Result<(), Error> {
    tokio::task::block_in_place(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mux = runtime.block_on(async { connect(&serve().await?.0).await })?;
        let (run, mut result) = (calls(mux, 64, Limit::Count(count)), Ok(()));
        print_line(format_args!("ready {}", allocations::count(|| result = runtime.block_on(run).map(drop))));
        result
    })
}

async fn serve() -> Result<(String, ()), Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle_connection(stream));
        }
    });
    Ok((address, ()))
}

async fn handle_connection(mut stream: TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut buffer = BytesMut::with_capacity(64 << 10);
    loop {
        if stream.read_buf(&mut buffer).await? == 0 {
            return Ok(());
        }
        let whole = buffer.len() - buffer.len() % FRAME;
        stream.write_all(&buffer[..whole]).await?;
        buffer.advance(whole);
        buffer.reserve(64 << 10);
    }
}

/// The state shared by the callers, the writer and the reader.
#[derive(Default)]
struct Mux {
    state: Mutex<State>,
    wake: Notify,
}

#[derive(Default)]
struct State {
    out: Vec<u8>,
    next: u64,
    pending: HashMap<u64, oneshot::Sender<u64>>,
}

impl Mux {
    async fn call(&self, value: u64) -> Result<(), Error> {
        let receiver = {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            let (sender, receiver) = oneshot::channel();
            let number = state.next;
            state.next += 1;
            state.pending.insert(number, sender);
            state.out.extend_from_slice(&16_u32.to_be_bytes());
            state.out.extend_from_slice(&number.to_be_bytes());
            state.out.extend_from_slice(&value.to_be_bytes());
            receiver
        };
        self.wake.notify_one();
        if receiver.await? == value { Ok(()) } else { Err("the reply does not match the request".into()) }
    }
}

async fn connect(address: &str) -> Result<Arc<Mux>, Error> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (mut reader, mut writer) = stream.into_split();
    let mux = Arc::new(Mux::default());
    let writing = Arc::clone(&mux);
    tokio::spawn(async move {
        let mut batch = Vec::new();
        loop {
            writing.wake.notified().await;
            // Let every ready caller queue its request, so that they share one write.
            tokio::task::yield_now().await;
            std::mem::swap(&mut batch, &mut writing.state.lock().unwrap_or_else(PoisonError::into_inner).out);
            if !batch.is_empty() && writer.write_all(&batch).await.is_err() {
                return;
            }
            batch.clear();
        }
    });
    let reading = Arc::clone(&mux);
    tokio::spawn(async move {
        let mut buffer = BytesMut::with_capacity(64 << 10);
        while reader.read_buf(&mut buffer).await.is_ok_and(|count| count > 0) {
            let mut state = reading.state.lock().unwrap_or_else(PoisonError::into_inner);
            while buffer.len() >= FRAME {
                buffer.advance(4);
                let (number, value) = (buffer.get_u64(), buffer.get_u64());
                if let Some(pending) = state.pending.remove(&number) {
                    _ = pending.send(value);
                }
            }
            drop(state);
            buffer.reserve(64 << 10);
        }
    });
    Ok(mux)
}

async fn calls(mux: Arc<Mux>, callers: usize, limit: Limit) -> Result<Report, Error> {
    let call = move || {
        let mux = Arc::clone(&mux);
        async move { mux.call(42).await }
    };
    asynchronous::calls(callers, limit, call).await
}

async fn client(address: String, mut commands: Commands) -> Result<(), Error> {
    let mux = connect(&address).await?;
    print_line("ready");
    while let Some(command) = commands.next().await {
        print_result(match command {
            Command::Calls { callers, limit, .. } => calls(Arc::clone(&mux), callers, limit).await,
            Command::OneWay { .. } | Command::Connect { .. } => Err("see rival_std".into()),
        });
    }
    Ok(())
}
