//! A load generator: connections that act at a fixed rate.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The interval at which due actions are sent.
const TICK: Duration = Duration::from_millis(10);

/// The behaviour of one connection.
pub(crate) struct Client {
    /// Sent first.
    pub(crate) opening: Vec<u8>,
    /// Returns the bytes of the connection's nth action.
    pub(crate) action: Box<dyn FnMut(u32) -> Vec<u8> + Send>,
    /// Whether it reads the server's output.
    pub(crate) reads: bool,
}

/// A number of connections, and their total actions per second.
pub(crate) struct Load {
    pub(crate) client: fn() -> Client,
    pub(crate) connections: usize,
    pub(crate) rate: usize,
}

/// A load under way.
pub(crate) struct Running {
    stopped: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Load {
    /// Drives all connections from one thread, so that the generator uses little CPU.
    pub(crate) fn start(&self, address: SocketAddr) -> Running {
        let stopped = Arc::new(AtomicBool::new(false));
        let mut clients: Vec<LoadConnection> =
            (0..self.connections).map(|_| LoadConnection::new((self.client)())).collect();
        let rate = self.rate;
        let thread_stopped = Arc::clone(&stopped);
        let thread = thread::spawn(move || {
            let (start, mut done) = (Instant::now(), 0);
            while !thread_stopped.load(Ordering::Relaxed) {
                let due = usize::try_from(start.elapsed().as_millis()).unwrap() * rate / 1000;
                while done < due {
                    let index = done % clients.len();
                    // Batch each connection's actions for the tick, to limit system calls.
                    let batch = ((due - done) / clients.len()).max(1);
                    clients[index].act(address, batch);
                    done += batch;
                }
                clients.iter_mut().for_each(LoadConnection::read);
                thread::sleep(TICK);
            }
        });
        Running { stopped, thread }
    }
}

impl Running {
    pub(crate) fn end(self) {
        self.stopped.store(true, Ordering::Relaxed);
        self.thread.join().unwrap();
    }
}

/// A connection that is opened on demand, and reopened after the server closes it.
struct LoadConnection {
    client: Client,
    stream: Option<TcpStream>,
    /// The number of the next action, which restarts at 0 on each new connection.
    number: u32,
    /// The bytes not yet written.
    unsent: Vec<u8>,
}

impl LoadConnection {
    fn new(client: Client) -> LoadConnection {
        LoadConnection { client, stream: None, number: 0, unsent: Vec::new() }
    }

    fn act(&mut self, address: SocketAddr, actions: usize) {
        if self.stream.is_none() {
            let Ok(stream) = TcpStream::connect(address) else { return };
            stream.set_nonblocking(true).unwrap();
            (self.stream, self.number, self.unsent) = (Some(stream), 0, self.client.opening.clone());
        }
        // Stop generating while the server is not reading, so that this buffer stays bounded.
        if self.unsent.len() < 1 << 16 {
            for _ in 0..actions {
                self.unsent.extend((self.client.action)(self.number));
                self.number += 1;
            }
        }
        let stream = self.stream.as_mut().unwrap();
        match stream.write(&self.unsent) {
            Ok(length) => drop(self.unsent.drain(..length)),
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
            Err(_) => self.stream = None,
        }
    }

    fn read(&mut self) {
        if !self.client.reads {
            return;
        }
        let mut part = [0; 64 << 10];
        while let Some(stream) = &mut self.stream {
            match stream.read(&mut part) {
                Ok(1..) => {}
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return,
                _ => {
                    let _ = stream.shutdown(Shutdown::Both);
                    self.stream = None;
                }
            }
        }
    }
}
