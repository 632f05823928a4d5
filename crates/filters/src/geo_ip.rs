//! MaxMind databases for GeoIP lookups.
//!
//! A database is read into memory by the first request that needs it, on a blocking thread. From then on, one request in each
//! interval *checks* whether the file has changed, and reads it again if so. While the file is unreadable, the last good version
//! stays in use. If there is no such version, requests get 500.

use std::fs::File;
use std::io::{self, Read};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use maxminddb::{MaxMindDbError, PathElement};
use portcullis_io::{Operation, Retry};
use portcullis_model::Reason;
use serde::Deserialize;

use crate::filter::Stop;
use crate::host::Host;
use crate::limits::{GEO_IP_CHECK_INTERVAL, MAX_GEO_IP_BYTES};
use crate::state::{SharedState, StateKey, StateRegistry, lock};

pub(crate) const FAILED: Stop = Stop::Error { status: 500, reason: Reason::GeoIpFailed };
/// While one request reads a file for the first time, the other requests poll at this interval to see whether it is done.
const FIRST_CHECK_POLL: Duration = Duration::from_millis(5);

type Reader = maxminddb::Reader<Vec<u8>>;

/// A database that a filter uses.
#[derive(Debug)]
pub(crate) struct GeoIpDatabase(Arc<SharedState<DatabasePath>>);

/// The client's record in the version of a database that its request uses.
pub(crate) struct ClientRecord {
    reader: Arc<Reader>,
    client: IpAddr,
}

/// The key under which the state registry keeps a database, so that all rules that name a file share one copy of it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct DatabasePath(Arc<str>);

impl StateKey for DatabasePath {
    type State = DatabaseFile;
}

#[derive(Default)]
struct DatabaseFile {
    cached: Mutex<CachedDatabase>,
    /// The version of the file that was last read. It is locked while the file is being read.
    version: Mutex<Option<FileVersion>>,
    /// Reports failures to read the file as a problem of the process. Its retry schedule is not used, because the next
    /// periodic check tries again anyway.
    read_failures: Mutex<Option<Retry>>,
}

#[derive(Default)]
struct CachedDatabase {
    reader: Option<Arc<Reader>>,
    /// When the last check began.
    check_started_at: Option<Instant>,
    /// Whether any check has ended.
    has_finished_check: bool,
}

/// A file's time of modification and size.
type FileVersion = (SystemTime, u64);

impl GeoIpDatabase {
    pub(crate) fn new(path: &Arc<str>, registry: &StateRegistry) -> GeoIpDatabase {
        GeoIpDatabase(registry.get_or_insert(DatabasePath(Arc::clone(path)), DatabaseFile::default))
    }

    /// The client's record in the current version of the database. This waits only if this request has to check the
    /// file, or if the first check has not ended yet.
    pub(crate) async fn record(&self, host: &mut impl Host) -> Result<ClientRecord, Stop> {
        if self.0.claim_check() {
            let file = Arc::clone(&self.0);
            host.run_blocking(move || file.check(&file.key().0)).await?;
        }
        while !self.0.has_finished_check() {
            host.sleep(FIRST_CHECK_POLL).await?;
        }

        let reader = lock(&self.0.cached).reader.clone().ok_or(FAILED)?;
        Ok(ClientRecord { reader, client: host.client_address().ip().to_canonical() })
    }
}

impl ClientRecord {
    /// Reads a field of the record. `None` if the client has no record, or the record lacks the field. Fails if the record is
    /// corrupt.
    pub(crate) fn read<'r, T: Deserialize<'r>>(
        &'r self,
        field: &[PathElement<'_>],
    ) -> Result<Option<T>, Stop> {
        // A database of IPv4 addresses has no record for an IPv6 client.
        if self.client.is_ipv6() && self.reader.metadata().ip_version == 4 {
            return Ok(None);
        }
        let value = self.reader.lookup(self.client).and_then(|record| record.decode_path(field));
        value.map_err(|_: MaxMindDbError| FAILED)
    }
}

impl DatabaseFile {
    /// Whether the caller has to [`check`](Self::check) the file. Only the first caller in each interval gets true.
    fn claim_check(&self) -> bool {
        let mut cached = lock(&self.cached);
        let is_due = cached.check_started_at.is_none_or(|at| at.elapsed() >= GEO_IP_CHECK_INTERVAL);
        if is_due {
            cached.check_started_at = Some(Instant::now());
        }
        is_due
    }

    fn has_finished_check(&self) -> bool {
        lock(&self.cached).has_finished_check
    }

    /// Reads the file if it has changed. If that fails, the previous version stays in use.
    fn check(&self, path: &str) {
        let mut version = lock(&self.version);
        let content = read_if_changed(path, &mut version);
        lock(&self.read_failures)
            .get_or_insert_with(|| Retry::new(Operation::ReadGeoIp, path))
            .record(&content);

        let new_reader = match content {
            Ok(Some(content)) => parse(path, content),
            Ok(None) | Err(_) => None,
        };

        let mut cached = lock(&self.cached);
        if let Some(reader) = new_reader {
            cached.reader = Some(Arc::new(reader));
        }
        cached.has_finished_check = true;
    }
}

/// Parses a database. `None` if it is invalid, which is logged.
fn parse(path: &str, content: Vec<u8>) -> Option<Reader> {
    match Reader::from_source(content) {
        Ok(reader) => Some(reader),
        Err(error) => {
            tracing::warn!(path, %error, "cannot read a GeoIP database");
            None
        }
    }
}

/// Reads a file, and updates `last_read`. `Ok(None)` if the file still has that version.
fn read_if_changed(path: &str, last_read: &mut Option<FileVersion>) -> io::Result<Option<Vec<u8>>> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > MAX_GEO_IP_BYTES {
        return Err(io::Error::other(format!(
            "it is not a regular file of at most {MAX_GEO_IP_BYTES} bytes"
        )));
    }
    let version = Some((metadata.modified()?, metadata.len()));
    if *last_read == version {
        return Ok(None);
    }

    let mut content = Vec::with_capacity(metadata.len().try_into().unwrap_or_default());
    File::open(path)?.take(metadata.len()).read_to_end(&mut content)?;
    *last_read = version;
    Ok(Some(content))
}

#[cfg(test)]
mod tests {
    use maxminddb::PathElement::Key;
    use portcullis_testkit::geo_ip::database;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_changed_file_is_read_again_and_an_unreadable_one_keeps_the_last_version() {
        let (folder, file) = (tempfile::tempdir().unwrap(), DatabaseFile::default());
        let path = folder.path().join("isp.mmdb");
        let isp_after_check = || {
            file.check(path.to_str().unwrap());
            let reader = lock(&file.cached).reader.clone()?;
            reader.lookup([192, 0, 2, 1].into()).unwrap().decode_path::<String>(&[Key("isp")]).unwrap()
        };
        assert!(file.claim_check());
        assert!(!file.claim_check() && !file.has_finished_check());
        assert_eq!(isp_after_check(), None);
        assert!(file.has_finished_check());
        let is_failing =
            || portcullis_io::failures().iter().any(|failure| path.to_str() == Some(&failure.subject));
        assert!(is_failing());
        for isp in ["first", "second"] {
            std::fs::write(&path, database(&[("192.0.2.1", json!({"isp": isp}))])).unwrap();
            assert_eq!(isp_after_check().as_deref(), Some(isp));
            assert!(!is_failing());
        }
        std::fs::write(&path, "not a database").unwrap();
        assert_eq!(isp_after_check().as_deref(), Some("second"));
    }
}
