//! A line of progress on standard error while a command works. It appears only on a terminal, and only if the work is
//! slow.

use std::io::IsTerminal;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use portcullis_files::{LoadProgress, LoadStage};

/// Work that is quicker than this shows nothing.
const DELAY: Duration = Duration::from_secs(1);
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Shows `message` while `work` runs. `work` must print nothing, or its output would mix with the line of progress.
pub(crate) fn show<T>(message: &str, work: impl FnOnce() -> T) -> T {
    show_with(|| Some(message.to_owned()), work)
}

/// Like [`show`], for work that loads manifests and then resolves them.
pub(crate) fn show_load<T>(work: impl FnOnce() -> T) -> T {
    let progress = LoadProgress::of_this_thread();
    show_with(|| describe(progress.stage()), work)
}

/// The message for a stage of loading, or `None` if no line may be drawn.
fn describe(stage: LoadStage) -> Option<String> {
    match stage {
        LoadStage::Listing => Some("Looking for manifests".to_owned()),
        LoadStage::Reading { done, total } => Some(format!("Reading file {} of {total}", done + 1)),
        // The load is waiting for standard input. The user may be typing there, or the program that feeds the pipe may be
        // asking for a password, and our line would overwrite that text.
        LoadStage::AwaitingInput => None,
        LoadStage::Finished => Some("Resolving".to_owned()),
    }
}

/// Runs `work` while another thread shows the current result of `message`. `None` hides the line.
fn show_with<T>(message: impl Fn() -> Option<String> + Send, work: impl FnOnce() -> T) -> T {
    if !std::io::stderr().is_terminal() {
        return work();
    }

    thread::scope(|scope| {
        // Nothing is ever sent on this channel. `_working` is dropped when the work returns, and that tells `draw` to
        // stop.
        let (_working, finished) = mpsc::channel();

        // If the thread cannot be started, the work is done without a line of progress.
        let _ = thread::Builder::new().spawn_scoped(scope, move || draw(&finished, message));
        work()
    })
}

/// Redraws the line until the sender of `finished` is dropped, then erases it.
fn draw(finished: &Receiver<()>, message: impl Fn() -> Option<String>) {
    let started = Instant::now();
    let mut line = None;

    while finished.recv_timeout(REDRAW_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        match message() {
            Some(message) if started.elapsed() >= DELAY => {
                line.get_or_insert_with(|| spinner(started)).set_message(message);
            }
            // There is no message, or it is too early to show one. Dropping the line erases it.
            _ => line = None,
        }
        if let Some(line) = &line {
            line.tick();
        }
    }
}

/// A line that erases itself when it is dropped.
fn spinner(started: Instant) -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {msg} ({elapsed})");
    let style = style.unwrap_or_else(|_| ProgressStyle::default_spinner());
    ProgressBar::new_spinner().with_style(style.tick_chars(r"-\|/ ")).with_elapsed(started.elapsed())
}
