//! Telling callgrind what counts, without unsafe code: it knows two of these functions by their names.

use std::hint::black_box;
use std::process::{Command, Stdio};

use crate::Outcome;

/// Has callgrind begin to look. Until then the program runs many times faster, which setting up needs.
pub(crate) fn begin() -> Outcome {
    let mut vgdb = Command::new("vgdb");
    vgdb.arg(format!("--pid={}", std::process::id())).args(["--max-invoke-ms=0", "instrumentation", "on"]);
    let mut vgdb = vgdb.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    // Valgrind hears commands only while the program runs; waking it would need the right to trace.
    loop {
        if let Some(status) = vgdb.try_wait()? {
            return ensure(status.success(), "callgrind cannot be reached");
        }
    }
}

/// Does work that counts; in a scenario where all threads count from the start, work that does not.
#[inline(never)]
pub(crate) fn toggled(work: &mut dyn FnMut() -> Outcome) -> Outcome {
    black_box(black_box(work)())
}

/// Callgrind writes a file with what has counted since the last call; the line says what that was, and how many of it.
#[inline(never)]
pub(crate) fn report(name: &str, times: usize) {
    println!("{times} {name}");
}

/// Counts work that is done many times.
pub(crate) fn repeat(name: &str, times: usize, mut work: impl FnMut() -> Outcome) -> Outcome {
    toggled(&mut || (0..times).try_for_each(|_| work()))?;
    report(name, times);
    Ok(())
}

/// Work that went wrong is no result, however cheap it was.
pub(crate) fn ensure(holds: bool, otherwise: &str) -> Outcome {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}
