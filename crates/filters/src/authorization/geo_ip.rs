//! Looks up the client's address in MaxMind databases.
//!
//! A database is read into memory by the first request that needs it, off the workers' threads, and again when its file
//! has changed. The last good version stays in use while the file is unreadable. Without one, requests get 500.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use maxminddb::PathElement::{Index, Key};
use maxminddb::{MaxMindDbError, PathElement};
use portcullis_model::{
    AuthorizationRules, GeoCondition, GeoDatabase, GeoField, GeoIpDatabases, GeoLocation, Reason,
};
use serde::Deserialize;

use crate::filter::Stop;
use crate::host::Host;
use crate::limits::{GEO_IP_CHECK_INTERVAL, MAX_GEO_IP_BYTES};
use crate::state::{SharedState, StateKey, StateRegistry, lock};

const FAILED: Stop = Stop::Error { status: 500, reason: Reason::GeoIpFailed };
/// How often a request looks whether the first check of a file, which another request started, has ended.
const FIRST_CHECK_POLL: Duration = Duration::from_millis(5);

type Reader = maxminddb::Reader<Vec<u8>>;

/// The databases that a filter's rules need.
#[derive(Debug)]
pub(super) struct GeoIp {
    configured: GeoIpDatabases,
    files: BTreeMap<GeoDatabase, Arc<SharedState<DatabasePath>>>,
}

/// The versions of those databases that one request uses.
pub(super) struct GeoRecords<'g> {
    configured: &'g GeoIpDatabases,
    readers: Vec<(GeoDatabase, Arc<Reader>)>,
    client: IpAddr,
}

/// All rules that name a file share one copy of it.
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
}

#[derive(Default)]
struct CachedDatabase {
    reader: Option<Arc<Reader>>,
    /// When the last check began.
    checked_at: Option<Instant>,
    /// Whether any check has ended.
    is_checked: bool,
}

/// A file's time of modification and size.
type FileVersion = (SystemTime, u64);

impl GeoIp {
    pub(super) fn new(config: &AuthorizationRules, registry: &StateRegistry) -> GeoIp {
        let conditions = config.rules.iter().flat_map(|rule| &rule.locations).flatten();
        let files = conditions.filter_map(|condition| {
            let database = condition.field().source(&config.geo_ip)?;
            let path = DatabasePath(Arc::clone(config.geo_ip.get(&database)?));
            Some((database, registry.get_or_insert(path, DatabaseFile::default)))
        });
        GeoIp { configured: config.geo_ip.clone(), files: files.collect() }
    }

    /// The databases for a request. Waits only if it has to check one of them, or for the first check.
    pub(super) async fn records(&self, host: &mut impl Host) -> Result<GeoRecords<'_>, Stop> {
        let mut readers = Vec::with_capacity(self.files.len());
        for (database, file) in &self.files {
            if file.claim_check() {
                let file = Arc::clone(file);
                host.run_blocking(move || file.check(&file.key().0)).await?;
            }
            while !file.is_checked() {
                host.sleep(FIRST_CHECK_POLL).await?;
            }
            readers.push((*database, lock(&file.cached).reader.clone().ok_or(FAILED)?));
        }
        Ok(GeoRecords {
            configured: &self.configured,
            readers,
            client: host.client_address().ip().to_canonical(),
        })
    }
}

impl DatabaseFile {
    /// Whether the caller has to [`check`](Self::check) the file. One request does in each interval.
    fn claim_check(&self) -> bool {
        let mut cached = lock(&self.cached);
        let is_due = cached.checked_at.is_none_or(|at| at.elapsed() >= GEO_IP_CHECK_INTERVAL);
        if is_due {
            cached.checked_at = Some(Instant::now());
        }
        is_due
    }

    fn is_checked(&self) -> bool {
        lock(&self.cached).is_checked
    }

    /// Reads the file if it has changed.
    fn check(&self, path: &str) {
        let mut version = lock(&self.version);
        let reader = read_if_changed(path, &mut version).unwrap_or_else(|error| {
            tracing::warn!(path, %error, "cannot read a GeoIP database");
            None
        });
        let mut cached = lock(&self.cached);
        cached.reader = reader.map(Arc::new).or(cached.reader.take());
        cached.is_checked = true;
    }
}

fn read_if_changed(path: &str, last_read: &mut Option<FileVersion>) -> io::Result<Option<Reader>> {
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
    Reader::from_source(content).map(Some).map_err(io::Error::other)
}

impl GeoRecords<'_> {
    /// Whether the client is in a location. Fails if a record is corrupt.
    pub(super) fn is_in(&self, location: &GeoLocation) -> Result<bool, Stop> {
        location.iter().try_fold(true, |all, condition| Ok(all && self.holds(condition)?))
    }

    fn holds(&self, condition: &GeoCondition) -> Result<bool, Stop> {
        Ok(match condition {
            GeoCondition::Equals(GeoField::Asn, expected) => {
                self.read::<u32>(GeoField::Asn)?.is_some_and(|number| expected.parse() == Ok(number))
            }
            GeoCondition::Equals(field, expected) => {
                self.read::<&str>(*field)?.is_some_and(|text| text.eq_ignore_ascii_case(expected))
            }
            GeoCondition::Flag(field, expected) => {
                self.read::<bool>(*field)?.unwrap_or_default() == *expected
            }
        })
    }

    /// `None` if the client has no record, or its record lacks the field.
    fn read<'r, T: Deserialize<'r>>(&'r self, field: GeoField) -> Result<Option<T>, Stop> {
        let source = field.source(self.configured);
        let (_, reader) =
            self.readers.iter().find(|(database, _)| Some(*database) == source).ok_or(FAILED)?;
        if self.client.is_ipv6() && reader.metadata().ip_version == 4 {
            return Ok(None);
        }
        let value = reader.lookup(self.client).and_then(|record| record.decode_path(path_in_record(field)));
        value.map_err(|_: MaxMindDbError| FAILED)
    }
}

/// Source: the record formats of MaxMind's GeoIP2 databases.
fn path_in_record(field: GeoField) -> &'static [PathElement<'static>] {
    match field {
        GeoField::Country => &[Key("country"), Key("iso_code")],
        GeoField::Region => &[Key("subdivisions"), Index(0), Key("iso_code")],
        GeoField::City => &[Key("city"), Key("names"), Key("en")],
        GeoField::Asn => &[Key("autonomous_system_number")],
        GeoField::Isp => &[Key("isp")],
        GeoField::Anonymous => &[Key("is_anonymous")],
        GeoField::Vpn => &[Key("is_anonymous_vpn")],
        GeoField::Hosting => &[Key("is_hosting_provider")],
        GeoField::Tor => &[Key("is_tor_exit_node")],
        GeoField::Proxy => &[Key("is_public_proxy")],
    }
}

#[cfg(test)]
mod tests {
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
        assert!(!file.claim_check() && !file.is_checked());
        assert_eq!(isp_after_check(), None);
        assert!(file.is_checked());
        for isp in ["first", "second"] {
            std::fs::write(&path, database(&[("192.0.2.1", json!({"isp": isp}))])).unwrap();
            assert_eq!(isp_after_check().as_deref(), Some(isp));
        }
        std::fs::write(&path, "not a database").unwrap();
        assert_eq!(isp_after_check().as_deref(), Some("second"));
    }
}
