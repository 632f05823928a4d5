//! Tests the log writer with a full disk, FIFOs, a stalled reader and a file that cannot be opened.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use rustix::fs::{CWD, Mode, OFlags, mkfifoat};
use tempfile::TempDir;

use super::*;

const CAPACITY: usize = 1 << 20;

fn writer(path: &Path) -> (LogWriter, Arc<AtomicU64>) {
    let lost = Arc::default();
    (LogWriter::access_log(Some(path), CAPACITY, &lost).unwrap(), lost)
}

fn flush(writer: &LogWriter) {
    writer.flush(Instant::now() + Duration::from_secs(60));
}

fn fifo() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("fifo");
    mkfifoat(CWD, &path, Mode::RWXU).unwrap();
    (folder, path)
}

/// Opens without waiting for a writer; reads wait.
fn reader(path: &Path) -> BufReader<File> {
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let file = File::options().read(true).custom_flags(flags).open(path).unwrap();
    rustix::fs::fcntl_setfl(&file, OFlags::empty()).unwrap();
    BufReader::new(file)
}

#[test]
fn a_full_disk_loses_every_line_and_each_is_counted() {
    let (writer, lost) = writer(Path::new("/dev/full"));
    (0..100).for_each(|_| writer.write(b"line\n".to_vec()));
    flush(&writer);
    assert_eq!(lost.load(Ordering::Relaxed), 100);
    assert_eq!(writer.shared.queue.cost(), 0);
}

#[test]
fn a_fifo_is_written_whenever_it_has_a_reader() {
    let (_folder, path) = fifo();
    let (writer, lost) = writer(&path);
    assert!(writer.reopen().unwrap(), "no reader is no error");
    for round in 1..=2 {
        writer.write(b"lost\n".to_vec());
        flush(&writer);
        assert_eq!(lost.load(Ordering::Relaxed), round);
        let reader = reader(&path);
        writer.write(b"read\n".to_vec());
        flush(&writer);
        assert_eq!(reader.lines().next().unwrap().unwrap(), "read");
    }
}

#[test]
fn an_unread_pipe_holds_no_more_than_the_capacity_and_every_line_is_whole_or_counted() {
    let (_folder, path) = fifo();
    let reader = reader(&path);
    let (writer, lost) = writer(&path);
    writer.reopen().unwrap();
    let line = "x".repeat(60_000);
    for _ in 0..1000 {
        writer.write(format!("{line}\n").into_bytes());
        assert!(writer.shared.queue.cost() <= CAPACITY);
    }
    let reading = std::thread::spawn(move || reader.lines().map(Result::unwrap).collect::<Vec<_>>());
    flush(&writer);
    drop(writer);
    let read = reading.join().unwrap();
    assert!(!read.is_empty() && read.iter().all(|read| *read == line));
    assert_eq!(read.len() as u64 + lost.load(Ordering::Relaxed), 1000);
}

/// Else every reload that replaces a stalled log would leave a thread and a full queue behind.
#[test]
fn the_thread_of_a_stalled_log_ends_when_its_writer_is_dropped() {
    let (_folder, path) = fifo();
    let _unread = reader(&path);
    let (writer, _) = writer(&path);
    (0..200).for_each(|_| writer.write([&[b'x'; 4000][..], b"\n"].concat()));
    let (done, is_done) = channel();
    writer.shared.queue.request_flush(done);
    drop(writer);
    // It is acknowledged, or dropped with the queue.
    assert_ne!(
        is_done.recv_timeout(Duration::from_secs(60)),
        Err(std::sync::mpsc::RecvTimeoutError::Timeout)
    );
}

#[test]
fn a_file_that_cannot_be_opened_is_tried_again_for_later_lines() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("later/log");
    let (writer, lost) = writer(&path);
    assert_eq!(writer.reopen().unwrap_err().kind(), io::ErrorKind::NotFound);
    writer.write(b"lost\n".to_vec());
    flush(&writer);
    fs::create_dir(folder.path().join("later")).unwrap();
    writer.write(b"kept\n".to_vec());
    flush(&writer);
    assert_eq!((fs::read_to_string(path).unwrap().as_str(), lost.load(Ordering::Relaxed)), ("kept\n", 1));
}

/// The labels of the operations that fail for a path.
fn failing(path: &Path) -> Vec<&'static str> {
    let failures =
        portcullis_io::failures().into_iter().filter(|failure| Path::new(&failure.subject) == path);
    failures.map(|failure| failure.operation.label()).collect()
}

#[test]
fn a_failed_reopen_is_retried_without_a_line_or_another_signal() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let rotated = folder.path().join("log.1");
    let (writer, _) = writer(&path);
    writer.reopen().unwrap();
    fs::rename(&path, &rotated).unwrap();
    fs::create_dir(&path).unwrap();
    assert_eq!(writer.reopen().unwrap_err().kind(), io::ErrorKind::IsADirectory);
    writer.write(b"old\n".to_vec());
    flush(&writer);
    assert_eq!(failing(&path), ["open_log"]);

    fs::remove_dir(&path).unwrap();
    portcullis_testkit::wait_for("the file is opened", || failing(&path).is_empty());
    writer.write(b"new\n".to_vec());
    flush(&writer);
    assert_eq!([rotated, path].map(|file| fs::read_to_string(file).unwrap()), ["old\n", "new\n"]);
}

#[test]
fn a_full_disk_is_a_failure_until_a_line_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    std::os::unix::fs::symlink("/dev/full", &path).unwrap();
    let (writer, _) = writer(&path);
    writer.write(b"lost\n".to_vec());
    flush(&writer);
    assert_eq!(failing(&path), ["write_log"]);

    fs::remove_file(&path).unwrap();
    writer.reopen().unwrap();
    writer.write(b"kept\n".to_vec());
    flush(&writer);
    assert_eq!(failing(&path), [""; 0]);
}

#[test]
fn lines_of_several_threads_arrive_whole_and_in_order_without_a_flush() {
    const LINES: usize = 5000;
    let (_folder, path) = fifo();
    let reader = reader(&path);
    let lost = Arc::default();
    let writer = LogWriter::access_log(Some(&path), 16 << 20, &lost).unwrap();
    writer.reopen().unwrap();
    let line = |thread: usize, number: usize| format!("{thread} {number} {}", "x".repeat(number % 300));
    std::thread::scope(|scope| {
        for thread in 0..2 {
            let writer = &writer;
            scope.spawn(move || {
                (0..LINES)
                    .for_each(|number| writer.write(format!("{}\n", line(thread, number)).into_bytes()));
            });
        }
    });
    let read: Vec<String> = reader.lines().take(2 * LINES).map(Result::unwrap).collect();
    for thread in 0..2 {
        let own = read.iter().filter(|read| read.starts_with(&format!("{thread} "))).cloned();
        assert!(own.eq((0..LINES).map(|number| line(thread, number))));
    }
}

/// The delay is an hour here, so only the other reasons to write can end these waits.
#[test]
fn collecting_ends_when_a_batch_is_full_the_queue_is_half_full_or_a_flush_waits() {
    let hour = Duration::from_secs(3600);
    for (capacity, lines, flushes) in [(16 << 20, 140, 0), (4000, 2, 0), (16 << 20, 1, 1)] {
        let queue = LineQueue::new(capacity);
        let work = std::thread::scope(|scope| {
            let taking = scope.spawn(|| queue.take(hour, None).unwrap());
            (0..lines).for_each(|_| assert!(queue.push(&[b'x'; 1000])));
            (0..flushes).for_each(|_| queue.request_flush(channel().0));
            taking.join().unwrap()
        });
        queue.close();
        let batches =
            work.batches.into_iter().chain(queue.take(hour, None).into_iter().flat_map(|it| it.batches));
        assert_eq!(
            (batches.map(|batch| batch.ends.len()).sum::<usize>(), work.flushes.len()),
            (lines, flushes)
        );
    }
}
