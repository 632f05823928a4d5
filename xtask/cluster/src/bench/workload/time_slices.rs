//! Runs load generators in rotation, by stopping and continuing their processes.
//!
//! The speed of a shared machine changes within a second. Slices that are much shorter expose all proxies of a round
//! to the same changes.

use std::io::{self, BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use xtask::process::{self, Failure};

/// Long enough for about a thousand small requests, so that a slice's start and end hardly count.
const SLICE: Duration = Duration::from_millis(50);
/// Lets a proxy finish the requests in progress before the next one gets load.
const PAUSE: Duration = Duration::from_millis(5);
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A load generator that runs only in its slices. It is killed on drop.
pub(super) struct Generator {
    child: Child,
    output: BufReader<ChildStdout>,
    /// The time that it has run since it was ready.
    running_time: Duration,
}

impl Generator {
    /// Starts a program, and stops it once it has printed a line to say that it is ready.
    pub(super) fn start(command: &Command) -> Result<Generator, Failure> {
        // A stopped process would outlive a harness that is killed.
        let mut guarded = process::command("setpriv", &["--pdeathsig", "KILL"]);
        guarded.arg(command.get_program()).args(command.get_args());
        let mut child = process::spawn(guarded.stdin(Stdio::null()).stdout(Stdio::piped()))?;
        let output = BufReader::new(child.stdout.take().ok_or_else(|| Failure::other("no pipe"))?);
        let mut generator = Generator { child, output, running_time: Duration::ZERO };
        if generator.output.read_line(&mut String::new()).map_err(Failure::other)? == 0 {
            return Err(Failure::Other(format!("`{}` has ended early", process::describe(command))));
        }
        generator.signal(Signal::STOP).map(|()| generator)
    }

    /// Interrupts it. Returns the rest of its output, which must fit a pipe, and how long it has run.
    pub(super) fn finish(mut self) -> Result<(String, Duration), Failure> {
        let began = Instant::now();
        self.signal(Signal::CONT)?;
        // Any thread may get the signal, and wrk only ends once its main thread has.
        while self.child.try_wait().map_err(Failure::other)?.is_none() {
            if began.elapsed() > EXIT_TIMEOUT {
                return Err(Failure::other("a load generator has ignored SIGINT"));
            }
            self.signal(Signal::INT)?;
            std::thread::sleep(Duration::from_millis(1));
        }
        let printed = io::read_to_string(&mut self.output).map_err(Failure::other)?;
        Ok((printed, self.running_time + began.elapsed()))
    }

    fn run_slice(&mut self) -> Result<(), Failure> {
        let began = Instant::now();
        self.signal(Signal::CONT)?;
        std::thread::sleep(SLICE);
        self.signal(Signal::STOP)?;
        self.running_time += began.elapsed();
        std::thread::sleep(PAUSE);
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        kill_process(Pid::from_child(&self.child), signal).map_err(Failure::other)
    }
}

impl Drop for Generator {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs one generator at a time, until each has had `time`.
pub(super) fn rotate(generators: &mut [Generator], time: Duration) -> Result<(), Failure> {
    (0..time.as_millis().div_ceil(SLICE.as_millis()))
        .try_for_each(|_| generators.iter_mut().try_for_each(Generator::run_slice))
}

#[cfg(test)]
mod tests {
    use rustix::process::{WaitOptions, waitpid};

    use super::*;

    fn start(script: &str) -> Result<Generator, Failure> {
        // A background job inherits SIGINT as ignored, and a shell cannot trap such a signal.
        Generator::start(Command::new("env").args(["--default-signal=INT", "sh", "-c", script]))
    }

    #[test]
    fn a_generator_is_stopped_outside_its_slices_and_reports_when_interrupted() {
        let mut generators = ["a", "b"].map(|name| {
            start(&format!("trap 'end=1' INT; echo ready; until [ $end ]; do :; done; echo {name}")).unwrap()
        });
        rotate(&mut generators, SLICE * 2).unwrap();
        for (generator, expected) in generators.into_iter().zip(["a\n", "b\n"]) {
            let (_, status) =
                waitpid(Some(Pid::from_child(&generator.child)), WaitOptions::UNTRACED).unwrap().unwrap();
            assert_eq!(status.stopping_signal(), Some(Signal::STOP.as_raw()));
            let (printed, running_time) = generator.finish().unwrap();
            assert_eq!((printed.as_str(), running_time >= SLICE * 2), (expected, true));
        }
    }

    #[test]
    fn a_generator_that_ends_before_it_is_ready_is_an_error() {
        let error = start("true").err().unwrap();
        assert_eq!(error.to_string(), "`env --default-signal=INT sh -c true` has ended early");
    }
}
