//! Tracks how many steps, how much time and how much stack one call of a script may still use.
//!
//! Steps are counted by a debug hook, which LuaJIT calls every few instructions. There are two places where LuaJIT
//! would not call the hook, so that a script could run unchecked:
//!
//! - In compiled code. So the JIT compiler is never started.
//! - Inside library functions. Most of them cannot run for long, because the memory limit bounds their input.
//!   `lua/library.lua` replaces the others.
//!
//! A script cannot catch the error that an exceeded limit raises: see `lua/sandbox.lua`.

use std::time::{Duration, Instant};

use mlua::Lua;

use crate::limits::{MAX_STACK_BYTES, TIME_SLICE};
use crate::{Limits, ScriptError, preemption};

/// The budget of one call. Its clock runs between [`start`](Budget::start) and [`pause`](Budget::pause).
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    limits: Limits,
    steps_left: u64,
    /// The time that was left at `started`.
    time_left: Duration,
    /// The start of the current time slice.
    started: Instant,
    /// The stack position when the clock was started. The use of stack is measured from there.
    stack_base: usize,
}

impl Budget {
    pub(crate) fn new(limits: Limits) -> Budget {
        Budget {
            limits,
            steps_left: limits.steps,
            time_left: limits.time,
            started: Instant::now(),
            stack_base: stack_position(),
        }
    }

    pub(crate) fn start(self) -> Budget {
        Budget { started: Instant::now(), stack_base: stack_position(), ..self }
    }

    pub(crate) fn pause(self) -> Budget {
        Budget { time_left: self.time_left.saturating_sub(self.started.elapsed()), ..self }
    }

    pub(crate) fn steps_left(&self) -> u64 {
        self.steps_left
    }

    /// Takes steps from the budget, and checks all its limits.
    ///
    /// If the call has used up its time slice, it is also suspended here so that the thread can do other work. This
    /// function then returns only when the call gets its next slice.
    pub(crate) fn charge(&mut self, lua: &Lua, steps: u64) -> mlua::Result<()> {
        self.steps_left = self.steps_left.saturating_sub(steps);
        let elapsed = self.started.elapsed();
        self.check(elapsed).map_err(mlua::Error::external)?;
        if elapsed >= TIME_SLICE {
            // The time spent suspended must not count against the call. So book the time used so far, and restart the
            // clock afterwards.
            self.time_left -= elapsed;
            preemption::interrupt(lua)?;
            self.started = Instant::now();
        }
        Ok(())
    }

    fn check(&self, elapsed: Duration) -> Result<(), ScriptError> {
        if self.steps_left == 0 {
            Err(ScriptError::Steps(self.limits.steps))
        } else if elapsed > self.time_left {
            Err(ScriptError::Time(self.limits.time))
        } else if self.stack_base.abs_diff(stack_position()) > MAX_STACK_BYTES {
            Err(ScriptError::Stack)
        } else {
            Ok(())
        }
    }
}

/// Returns an address near the top of the native stack. The distance between two such addresses is the stack used.
fn stack_position() -> usize {
    let marker = 0u8;
    std::ptr::from_ref(std::hint::black_box(&marker)).addr()
}
