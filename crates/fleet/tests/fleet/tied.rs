//! A program that is tied to its starter ends with it, however that ends.

use std::env;
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio, id};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use portcullis_fleet::host::exec_tied;

/// Longer than anything takes that works.
const PATIENCE: Duration = Duration::from_secs(20);

/// Says which process is to play a part, and who started it.
const STARTER: &str = "PORTCULLIS_TEST_STARTER";

/// This program in another part.
fn part(name: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command
        .args(["--exact", &format!("tied::{name}"), "--ignored", "--nocapture"])
        .env(STARTER, id().to_string());
    command
}

/// The starter is killed, and can do nothing about it any more.
#[test]
fn a_tied_program_ends_with_its_starter() {
    let mut starter = part("starter").stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(starter.stdout.take().unwrap());
    let mut line = String::new();
    while !line.contains("sleeping") {
        line.clear();
        assert_ne!(output.read_line(&mut line).unwrap(), 0, "it never sleeps");
    }
    starter.kill().unwrap();
    starter.wait().unwrap();
    // Whoever sleeps holds the other end of this.
    let (ended, end) = channel();
    thread::spawn(move || ended.send(output.read_to_end(&mut Vec::new()).is_ok()));
    assert_eq!(end.recv_timeout(PATIENCE), Ok(true));
}

#[test]
#[ignore = "a part of the test above"]
fn starter() {
    if env::var_os(STARTER).is_some() {
        part("tied").status().unwrap();
    }
}

#[test]
#[ignore = "a part of the test above"]
fn tied() {
    let Ok(starter) = env::var(STARTER) else { return };
    let error = exec_tied(starter.parse().unwrap(), "sh".as_ref(), ["-c", "echo sleeping; exec sleep 1000"]);
    unreachable!("{error}");
}

/// Whose starter has gone before does not start.
#[test]
fn an_orphan_does_not_start() {
    let error = exec_tied(id(), "true".as_ref(), [""; 0]);
    assert_eq!(error.to_string(), "the process that started this has ended");
}
