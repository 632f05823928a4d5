//! The limits that keep a faulty or hostile script from using up a proxy's or the controller's time and memory.

use std::time::Duration;

/// What a script may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Steps for each call, and for the script's top level. A step is an instruction, or a byte that a pattern tries.
    pub steps: u64,
    /// The time for each call, and for the top level. It leaves out the time that the script is interrupted or waits
    /// for a body. It stops scripts whose instructions are few but slow, such as comparisons of long strings.
    pub time: Duration,
    /// Bytes for each interpreter, including garbage and the calls that wait for a body.
    pub memory_bytes: usize,
}

impl Limits {
    /// The steps suffice for a few passes over a body of 1 MiB. The time is far above what they take, so that a proxy
    /// that is short of CPU does not fail requests.
    pub const DEFAULT: Limits =
        Limits { steps: 10_000_000, time: Duration::from_secs(1), memory_bytes: 32 << 20 };
}

/// The limits of each call during validation. They are tight, because all other changes of the configuration wait while
/// a script is validated.
///
/// There is no time limit, so that the result does not depend on the machine or its load. Instead, slow instructions
/// cost more steps: see [`VALIDATION_STEP_BYTES`].
pub(crate) const VALIDATION_LIMITS: Limits =
    Limits { steps: 100_000, time: Duration::MAX, ..Limits::DEFAULT };

/// During validation, an instruction costs one extra step for every this many bytes of memory that the script uses.
/// That bounds the work of comparisons, `string.rep` and the like, which grows with the size of their values.
pub(crate) const VALIDATION_STEP_BYTES: usize = 2 << 10;

/// Instructions between two checks of the limits in a proxy.
pub(crate) const HOOK_INTERVAL: u32 = 100;

/// Replaces `HOOK_INTERVAL` once a script has used [`LARGE_SCRIPT_BYTES`] of memory. With values that large, a single
/// instruction may take a millisecond, so the limits must be checked more often.
pub(crate) const LARGE_SCRIPT_HOOK_INTERVAL: u32 = 8;

/// A script counts as large once it uses this many bytes of memory.
pub(crate) const LARGE_SCRIPT_BYTES: usize = 1 << 20;

/// The steps that the pattern matcher takes between two checks of the limits.
pub(crate) const PATTERN_CHECK_STEPS: u64 = 1 << 15;

/// How long a script runs before it is interrupted at the next check.
pub(crate) const TIME_SLICE: Duration = Duration::from_millis(1);

/// The bytes of stack that a call may use. LuaJIT does not limit recursion through its C functions, such
/// as a `__tostring` that calls `string.format`.
pub(crate) const MAX_STACK_BYTES: usize = 256 << 10;

/// The size of the native stack on which an interpreter runs. It exceeds `MAX_STACK_BYTES`, because a script can recurse
/// further between two checks of that limit. Unused pages cost no memory.
pub(crate) const STACK_SIZE_BYTES: usize = 1 << 20;

/// The bytes that a call may write to one set of headers, and to the dynamic metadata.
pub(crate) const MAX_WRITTEN_BYTES: usize = 128 << 10;

/// The bytes that each header line and each metadata value adds to the count for `MAX_WRITTEN_BYTES`, besides its text.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 32;

/// The deepest nesting of tables in the dynamic metadata that a script sets.
pub(crate) const MAX_METADATA_DEPTH: usize = 32;

/// The longest body that a script may set, in bytes.
pub(crate) const MAX_BODY_BYTES: usize = 8 << 20;

/// Log messages and errors are cut to this many bytes.
pub(crate) const MAX_MESSAGE_BYTES: usize = 4 << 10;

/// The steps that a log message costs, so that one call cannot flood the log.
pub(crate) const LOG_STEPS: u64 = 10_000;
