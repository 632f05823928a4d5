//! A program with a parent death signal exits with its parent, however the parent ends.

use std::env;
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio, id};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use portcullis_fleet::host::exec_with_parent_death_signal;

/// Longer than any successful step takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Marks the process that starts the program, and that the test kills.
const STARTER_VARIABLE: &str = "PORTCULLIS_TEST_STARTER";
/// Marks the starter's child, and holds the starter's ID.
const PARENT_VARIABLE: &str = "PORTCULLIS_TEST_PARENT";

/// A process that runs the calling test again, with this variable set to the caller's process ID.
fn rerun_with(variable: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(variable, id().to_string());
    command
}

/// In the starter and in its child, does that process's work and never returns. In the test's own process it does nothing.
fn run_if_child() {
    // First, because the starter's child inherits the other variable.
    if let Ok(parent) = env::var(PARENT_VARIABLE) {
        let arguments = ["-c", "echo sleeping; exec sleep 1000"];
        let error = exec_with_parent_death_signal(parent.parse().unwrap(), "sh".as_ref(), arguments);
        unreachable!("{error}");
    }
    if env::var_os(STARTER_VARIABLE).is_some() {
        let status = rerun_with(PARENT_VARIABLE).status().unwrap();
        unreachable!("the program ended before its parent: {status}");
    }
}

/// The parent is killed, so it cannot clean up itself.
#[test]
fn the_program_exits_when_its_parent_is_killed() {
    run_if_child();

    let mut starter = rerun_with(STARTER_VARIABLE).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(starter.stdout.take().unwrap());
    let mut line = String::new();
    while !line.contains("sleeping") {
        line.clear();
        assert_ne!(output.read_line(&mut line).unwrap(), 0, "the program exited before it started sleeping");
    }
    starter.kill().unwrap();
    starter.wait().unwrap();
    // The sleeping process holds the other end of this pipe.
    let (eof_sender, eof) = channel();
    thread::spawn(move || eof_sender.send(output.read_to_end(&mut Vec::new()).is_ok()));
    assert_eq!(eof.recv_timeout(TIMEOUT), Ok(true));
}

/// No process is its own parent, so passing this one's ID looks like a parent that has exited.
#[test]
fn the_program_does_not_start_if_its_parent_is_gone() {
    let error = exec_with_parent_death_signal(id(), "true".as_ref(), [""; 0]);
    assert_eq!(error.to_string(), "the parent process has exited");
}
