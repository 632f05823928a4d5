//! A child process that holds client connections, so that this process has only the proxy's ends.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::{env, process, thread};

use portcullis_model::{BindAddress, Model, Port};
use portcullis_testkit::model::{ListenerBuilder, origin};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The environment variable that marks the child process.
const HOLD: &str = "PORTCULLIS_TEST_HOLD";

/// The child process.
pub(crate) struct Holder(Child);

impl Holder {
    /// A test calls this first. The child runs the same test, and becomes the holder in this call.
    pub(crate) fn start() -> Holder {
        if env::var_os(HOLD).is_some() {
            hold();
            process::exit(0);
        }

        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", thread::current().name().unwrap(), "--nocapture"]).env(HOLD, "1");
        Holder(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    }

    /// Opens connections and waits until all are open. With `mode` `asking` each completes one request first; with
    /// `silent` it sends nothing.
    pub(crate) fn open(&mut self, address: SocketAddr, count: usize, mode: &str) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{address} {count} {mode}").unwrap();
        let mut output = String::new();
        while !output.contains("all are held") {
            let mut buffer = [0; 256];
            let read = self.0.stdout.as_mut().unwrap().read(&mut buffer).unwrap();
            assert_ne!(read, 0, "{output}");
            output.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
        }
    }

    /// Closes the connections and waits for the child to exit.
    pub(crate) fn close(mut self) {
        writeln!(self.0.stdin.take().unwrap()).unwrap();
        self.0.wait().unwrap();
    }
}

/// The child's main loop: runs the parent's commands.
fn hold() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).unwrap();
    let words: Vec<&str> = line.split_whitespace().collect();
    let (address, count): (SocketAddr, usize) = (words[0].parse().unwrap(), words[1].parse().unwrap());
    let connection = |_| {
        let mut connection = TcpStream::connect(address).unwrap();
        if words[2] == "asking" {
            connection.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
            let mut response = Vec::new();
            while !response.ends_with(b"\r\n\r\n") {
                let mut buffer = [0; 1024];
                let read = connection.read(&mut buffer).unwrap();
                assert_ne!(read, 0);
                response.extend_from_slice(&buffer[..read]);
            }
        }
        connection
    };
    let held: Vec<TcpStream> = (0..count).map(connection).collect();
    println!("all are held");
    std::io::stdin().read_line(&mut line).unwrap();
    drop(held);
}

/// One HTTP listener without routes, which responds with 404.
pub(crate) fn model() -> Arc<Model> {
    let listener = ListenerBuilder::new(origin("Gateway", "gateway"), "http").build();
    let mut model = Model::default();
    let address = BindAddress::tcp(Ipv4Addr::LOCALHOST.into(), 0);
    model.ports.insert(address, Arc::new(Port { listeners: vec![listener].into() }));
    Arc::new(model)
}
