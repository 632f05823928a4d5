//! Controls callgrind without unsafe code: it is configured with the names of two of these functions.
//!
//! `toggled` is its `--toggle-collect` function, and `report` its `--dump-before` function.

use std::hint::black_box;
use std::process::{Command, Stdio};

use crate::Outcome;

/// Turns on instrumentation. Setup runs before this, because the program is many times faster without it.
pub(crate) fn begin() -> Outcome {
    let mut vgdb = Command::new("vgdb");
    vgdb.arg(format!("--pid={}", std::process::id())).args(["--max-invoke-ms=0", "instrumentation", "on"]);
    let mut vgdb = vgdb.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    // Valgrind only processes commands while the program runs, so spin. Waking it would need ptrace permission.
    loop {
        if let Some(status) = vgdb.try_wait()? {
            return ensure(status.success(), "callgrind cannot be reached");
        }
    }
}

/// Runs `work` with counting toggled: on, or off in a scenario that counts all threads from the start.
#[inline(never)]
pub(crate) fn toggled(work: &mut dyn FnMut() -> Outcome) -> Outcome {
    black_box(black_box(work)())
}

/// Makes callgrind dump the counts since the last call, and prints their name and the number of repetitions.
#[inline(never)]
pub(crate) fn report(name: &str, times: usize) {
    println!("{times} {name}");
}

/// Counts `times` repetitions of `work`.
pub(crate) fn repeat(name: &str, times: usize, mut work: impl FnMut() -> Outcome) -> Outcome {
    toggled(&mut || (0..times).try_for_each(|_| work()))?;
    report(name, times);
    Ok(())
}

/// Fails the measurement if the work did not have the expected result.
pub(crate) fn ensure(holds: bool, message: &str) -> Outcome {
    if holds { Ok(()) } else { Err(message.into()) }
}
