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

/// Marks a helper process, and holds its parent's ID.
const PARENT_PID_VAR: &str = "PORTCULLIS_TEST_STARTER";

/// Runs this test binary in a helper role.
fn helper(name: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command
        .args(["--exact", &format!("tied::{name}"), "--ignored", "--nocapture"])
        .env(PARENT_PID_VAR, id().to_string());
    command
}

/// The parent is killed, so it cannot clean up itself.
#[test]
fn the_program_exits_when_its_parent_is_killed() {
    let mut starter = helper("starter").stdout(Stdio::piped()).spawn().unwrap();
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

/// The parent, which the test kills.
#[test]
#[ignore = "a helper process of the test above"]
fn starter() {
    if env::var_os(PARENT_PID_VAR).is_some() {
        helper("tied").status().unwrap();
    }
}

/// Its child, which execs `sleep` with a parent death signal.
#[test]
#[ignore = "a helper process of the test above"]
fn tied() {
    let Ok(starter) = env::var(PARENT_PID_VAR) else { return };
    let error = exec_with_parent_death_signal(
        starter.parse().unwrap(),
        "sh".as_ref(),
        ["-c", "echo sleeping; exec sleep 1000"],
    );
    unreachable!("{error}");
}

/// No process is its own parent, so passing this one's ID looks like a parent that has exited.
#[test]
fn the_program_does_not_start_if_its_parent_is_gone() {
    let error = exec_with_parent_death_signal(id(), "true".as_ref(), [""; 0]);
    assert_eq!(error.to_string(), "the parent process has exited");
}
