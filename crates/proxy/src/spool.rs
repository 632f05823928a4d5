//! The *spool*: keeps a large request body in an unlinked temporary file. Some backends need a `Content-Length`, so a chunked
//! upload to them must be received completely before it is forwarded. A large one would not fit in memory.
//!
//! The disk belongs to the whole process, and so do the settings and the [`budget`]. Disk I/O runs on blocking threads,
//! never on a worker.

mod budget;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portcullis_filters::{BodySpool, Stop};
use portcullis_io::{Operation, Retry};
use portcullis_telemetry::MetricFamily;
use tokio::sync::Semaphore;

use self::budget::{DiskBudget, DiskReservation};
use crate::overload::{Account, Amount, CountedSocket, Permit, Priority};
use crate::reason::Reason;

/// The most bytes of one read.
const READ_BYTES: usize = 256 << 10;
/// The most blocking threads that do disk I/O for one worker at a time.
const THREADS_PER_WORKER: usize = 2;
/// The spool leaves a fifth of a file system free for others, but never needs to leave more than this many bytes.
const ENOUGH_FREE_BYTES: u64 = 2 << 30;
/// After an upload could not be spooled, the process reports a problem for this long.
const PROBLEM_TIME: Duration = Duration::from_secs(60);

static OPTIONS: OnceLock<SpoolOptions> = OnceLock::new();
static BUDGET: DiskBudget = DiskBudget::new();
static FAILURES: AtomicU64 = AtomicU64::new(0);
/// The reported problem of uploads that could not be spooled, with the time of the last failure.
static PROBLEM: Mutex<Option<(Retry, Instant)>> = Mutex::new(None);

thread_local! {
    /// Limits the threads that read and write for one worker. A busy worker thus holds up no other's uploads.
    static THREADS: Arc<Semaphore> = Arc::new(Semaphore::new(THREADS_PER_WORKER));
}

/// Where uploads of unknown length wait, and how much room they get.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SpoolOptions {
    /// The directory of the spool files. By default `/var/tmp`, which unlike `/tmp` is usually on a disk.
    pub directory: PathBuf,
    /// The bytes that one namespace may use if it is alone. Half of what other namespaces use is subtracted from that, so all
    /// namespaces together stay below twice this amount.
    pub bytes: u64,
}

impl Default for SpoolOptions {
    fn default() -> SpoolOptions {
        SpoolOptions { directory: "/var/tmp".into(), bytes: 2 << 30 }
    }
}

impl SpoolOptions {
    /// Makes these the options of all proxies of the process, unless others are in use already.
    pub fn install(self) {
        OPTIONS.get_or_init(|| self);
    }

    fn current() -> &'static SpoolOptions {
        OPTIONS.get_or_init(SpoolOptions::default)
    }
}

#[derive(Debug, thiserror::Error)]
enum SpoolError {
    #[error("it does not fit into the namespace's share of --spool-bytes")]
    Budget,
    #[error("the disk is nearly full")]
    DiskFull,
    #[error(transparent)]
    Io(#[from] io::Error),
}

type DiskOperation<T> = Pin<Box<dyn Future<Output = Result<T, SpoolError>>>>;

/// The spool of one request.
pub(crate) struct Spool {
    namespace: Arc<str>,
    /// The file. It is shared with the disk operation in progress, which goes on even if the request is cancelled. `None`
    /// only during the drop.
    file: Option<Arc<Mutex<SpoolFile>>>,
    writing: Option<DiskOperation<()>>,
    reading: Option<DiskOperation<Bytes>>,
    /// The permit for the file's descriptor, and for the buffer of one read.
    _permit: Permit,
}

struct SpoolFile {
    /// Created by the first write.
    file: Option<(File, CountedSocket)>,
    reservation: DiskReservation<'static>,
    /// The bytes written so far.
    written: u64,
    /// The bytes read back so far.
    read: u64,
}

impl Spool {
    /// An empty spool. `None` if the route may not have another file.
    pub(crate) fn new(namespace: Arc<str>, account: &Rc<Account>) -> Option<Spool> {
        let mut permit = Permit::new(account, Priority::Optional);
        permit.resize(Amount { bytes: READ_BYTES, descriptors: 1 }).ok()?;
        let file = SpoolFile { file: None, reservation: BUDGET.reservation(&namespace), written: 0, read: 0 };
        Some(Spool {
            namespace,
            file: Some(Arc::new(Mutex::new(file))),
            writing: None,
            reading: None,
            _permit: permit,
        })
    }

    /// Counts an upload that could not be spooled, and reports it as a problem of the process.
    fn report(&self, error: &SpoolError) {
        FAILURES.fetch_add(1, Ordering::Relaxed);

        let mut problem = PROBLEM.lock().unwrap_or_else(PoisonError::into_inner);
        let mut retry = match problem.take() {
            Some((retry, _)) => retry,
            None => Retry::new(Operation::SpoolUpload, SpoolOptions::current().directory.display()),
        };

        // The report first names the operation, "spool uploads", so "one" means one upload.
        retry.failed(format_args!("one to namespace {} was sent without a length: {error}", self.namespace));
        *problem = Some((retry, Instant::now()));
    }
}

impl BodySpool for Spool {
    fn poll_append(&mut self, cx: &mut Context<'_>, data: &Bytes) -> Poll<bool> {
        let data = data.clone();
        let writing = self
            .writing
            .get_or_insert_with(|| start_disk_operation(self.file.clone(), move |file| file.append(&data)));
        let written = ready!(writing.as_mut().poll(cx));
        self.writing = None;

        if let Err(error) = &written {
            self.report(error);
        }
        Poll::Ready(written.is_ok())
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Stop>> {
        let reading =
            self.reading.get_or_insert_with(|| start_disk_operation(self.file.clone(), SpoolFile::read));
        let read = ready!(reading.as_mut().poll(cx));
        self.reading = None;

        Poll::Ready(match read {
            Ok(data) if data.is_empty() => Ok(None),
            Ok(data) => Ok(Some(data)),
            Err(error) => {
                tracing::warn!(%error, "cannot read a spooled upload");
                Err(Stop::Error { status: 500, reason: Reason::Internal })
            }
        })
    }
}

/// Closes the file on a blocking thread, because closing a large file takes a while too.
impl Drop for Spool {
    fn drop(&mut self) {
        self.writing = None;
        self.reading = None;
        let file = self.file.take();
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn_blocking(|| drop(file));
        }
    }
}

/// Starts an operation on the file, on a blocking thread.
fn start_disk_operation<T: Send + 'static>(
    file: Option<Arc<Mutex<SpoolFile>>>,
    operation: impl FnOnce(&mut SpoolFile) -> Result<T, SpoolError> + Send + 'static,
) -> DiskOperation<T> {
    // Wait for the semaphore in a separate task. If the request's own future waited, it could be granted a thread while the
    // request is not being polled, and would block other requests meanwhile.
    let threads = THREADS.with(Arc::clone);
    let task = tokio::spawn(async move {
        let file = file.ok_or(io::Error::from(io::ErrorKind::NotFound))?;
        let _thread = threads.acquire().await;
        let run = move || operation(&mut file.lock().unwrap_or_else(PoisonError::into_inner));
        tokio::task::spawn_blocking(run).await.map_err(io::Error::from)?
    });
    Box::pin(async { task.await.map_err(io::Error::from)? })
}

impl SpoolFile {
    /// Appends data, if the namespace's budget and the disk have room for it.
    fn append(&mut self, data: &[u8]) -> Result<(), SpoolError> {
        let options = SpoolOptions::current();
        let bytes = data.len() as u64;
        if !self.reservation.grow(bytes, options.bytes) {
            return Err(SpoolError::Budget);
        }

        let (file, _) = match &mut self.file {
            Some(open) => open,
            no_file => no_file.insert((tempfile::tempfile_in(&options.directory)?, CountedSocket::new())),
        };

        let disk = rustix::fs::fstatvfs(&*file).map_err(io::Error::from)?;
        let disk_bytes = disk.f_blocks.saturating_mul(disk.f_frsize);
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        let kept_free = (disk_bytes / 5).min(ENOUGH_FREE_BYTES);
        if free_bytes < kept_free + bytes {
            return Err(SpoolError::DiskFull);
        }

        file.write_all_at(data, self.written)?;
        self.written += bytes;
        Ok(())
    }

    /// Reads the next part of the body. The result is empty at the end.
    fn read(&mut self) -> Result<Bytes, SpoolError> {
        let Some((file, _)) = &self.file else { return Ok(Bytes::new()) };
        let left = usize::try_from(self.written - self.read).unwrap_or(usize::MAX);
        let mut data = vec![0; left.min(READ_BYTES)];
        file.read_exact_at(&mut data, self.read)?;
        self.read += data.len() as u64;
        Ok(data.into())
    }
}

/// Withdraws the problem of uploads that could not be spooled, once the last failure is old enough.
pub(crate) fn expire_problem() {
    let mut problem = PROBLEM.lock().unwrap_or_else(PoisonError::into_inner);
    if problem.as_ref().is_some_and(|(_, failed_at)| failed_at.elapsed() >= PROBLEM_TIME) {
        *problem = None;
    }
}

pub(crate) fn metrics() -> [MetricFamily; 2] {
    MetricFamily::spool(BUDGET.used(), FAILURES.load(Ordering::Relaxed))
}
