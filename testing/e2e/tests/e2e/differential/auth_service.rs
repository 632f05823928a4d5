//! A mock authorization service, and ExternalAuth filters that use it.
//!
//! A filter calls it at `/OWNER/silent` or `/OWNER/verbose`. A denial names OWNER in `www-authenticate`.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::differential::resources::choose;

/// Usually no filter, sometimes one or two. A denial identifies the filter.
pub(crate) fn filters(random: &mut Rng, owner: &str) -> Vec<Value> {
    let count = if random.u8(..6) == 0 { random.usize(1..3) } else { 0 };
    (0..count).map(|_| filter(random, owner)).collect()
}

fn filter(random: &mut Rng, owner: &str) -> Value {
    let mut subset = |names: &[&str]| names.iter().copied().filter(|_| random.bool()).collect::<Value>();
    let (sent, copied) = (subset(&["x-in", "x-seen"]), subset(&["x-want", "x-seen", "authorization"]));
    let path = format!("/{owner}/{}", choose(random, &["silent", "verbose"]));
    json!({ "type": "ExternalAuth", "externalAuth": {
        "protocol": "HTTP",
        "backendRef": { "name": "auth", "port": 80 },
        "http": { "path": path, "allowedHeaders": sent, "allowedResponseHeaders": copied },
    }})
}

/// Starts the service; returns its port.
pub(crate) fn start() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || serve(&stream));
        }
    });
    port
}

fn serve(mut stream: &TcpStream) {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    while let Some(request_line) = lines.next() {
        let fields = lines.by_ref().take_while(|line| !line.is_empty());
        let response = respond(&request_line, fields.map(|field| field.to_ascii_lowercase()).collect());
        let _ = stream.write_all(format!("HTTP/1.1 {response}\r\ncontent-length: 0\r\n\r\n").as_bytes());
    }
}

/// Denies a bad token. Under `/verbose` it returns what it received, and headers that some rules match on.
fn respond(request_line: &str, mut fields: Vec<String>) -> String {
    fields.retain(|field| ["authorization:", "x-in:", "x-seen:"].iter().any(|name| field.starts_with(name)));
    fields.sort();
    if fields.iter().any(|field| field == "authorization: bad") {
        format!("401 Unauthorized\r\nwww-authenticate: {}", request_line.split('/').nth(1).unwrap())
    } else if request_line.contains("/verbose") {
        format!("200 OK\r\nserver: auth\r\nx-want: 1\r\nx-seen: {request_line} [{}]", fields.join("; "))
    } else {
        "200 OK".to_owned()
    }
}
