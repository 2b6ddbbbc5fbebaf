//! Measures a plain `sendfile` loop over the brokers' links, as a bound for Fetch throughput.
//!
//! Each broker's network namespace gets one connection to the driver, as in `fetch`. One thread
//! sends a cached file repeatedly, and another reads it into a buffer.

use std::fs::File;
use std::io::{self, Read as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::Result;
use cluster::{Cluster, NodeSpec};
use nix::sys::sendfile::sendfile64;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

const DURATION: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(10);
/// Larger than the CPU caches, as a topic is.
const FILE_BYTES: u64 = 64 << 20;
/// Kafka's default `max.partition.fetch.bytes`.
const CHUNK_BYTES: usize = 1 << 20;

struct Link {
    file: File,
    sender: TcpStream,
    receiver: TcpStream,
}

/// Returns the total throughput of all links in MB/s.
pub(super) async fn mb_per_s(cluster: &Cluster) -> Result<f64> {
    let mut links = Vec::new();
    for node in cluster.nodes().iter().filter(|node| node.role.is_broker()) {
        links.push(timeout(TIMEOUT, open(cluster, node)).await??);
    }
    let started = Instant::now();
    let mut threads = JoinSet::new();
    for Link { file, sender, receiver } in links {
        threads.spawn_blocking(move || send(&file, &sender, started + DURATION).map(|()| 0));
        threads.spawn_blocking(move || receive(receiver));
    }
    let bytes = threads.join_all().await.into_iter().sum::<io::Result<usize>>()?;
    Ok(bytes as f64 / 1e6 / started.elapsed().as_secs_f64())
}

async fn open(cluster: &Cluster, node: &NodeSpec) -> Result<Link> {
    let mut file = tempfile::tempfile_in(&node.dir)?;
    let write = move || io::copy(&mut io::repeat(1).take(FILE_BYTES), &mut file).map(|_| file);
    let file = spawn_blocking(write).await??;
    let socket = cluster.backend().open_tcp(node.name).await?;
    socket.bind(SocketAddr::from((node.address, 0)))?;
    let listener = socket.listen(1)?;
    let receiver = tokio::net::TcpStream::connect(listener.local_addr()?).await?;
    let (sender, _) = listener.accept().await?;
    Ok(Link { file, sender: blocking(sender)?, receiver: blocking(receiver)? })
}

fn blocking(stream: tokio::net::TcpStream) -> io::Result<TcpStream> {
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn send(file: &File, stream: &TcpStream, deadline: Instant) -> io::Result<()> {
    let mut position = 0;
    while Instant::now() < deadline {
        if sendfile64(stream, file, Some(&mut position), CHUNK_BYTES)? == 0 {
            position = 0;
        }
    }
    Ok(())
}

/// Returns the number of bytes received before the sender closed the connection.
fn receive(mut stream: TcpStream) -> io::Result<usize> {
    let (mut buffer, mut total) = (vec![0; CHUNK_BYTES], 0);
    loop {
        match stream.read(&mut buffer)? {
            0 => return Ok(total),
            bytes => total += bytes,
        }
    }
}
