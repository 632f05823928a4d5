//! The limits of downloads. `docs/reference/downloads.md` lists them for users.

use std::time::Duration;

/// The size of a JSON document, such as a discovery document, a manifest or a token response, in bytes.
pub const MAX_DOCUMENT_BYTES: usize = 1 << 20;

/// The size of a module in bytes, both as downloaded and as unpacked.
pub const MAX_MODULE_BYTES: usize = 64 << 20;

/// How many bytes of an archive are decompressed in search of a module.
pub const MAX_ARCHIVE_BYTES: usize = 128 << 20;

/// The total size of the results that one namespace can keep in memory, in bytes.
pub const MAX_NAMESPACE_BYTES: usize = 256 << 20;

/// The most redirects that one request follows.
pub const MAX_REDIRECTS: usize = 5;

/// The most attempts that are in progress at once.
pub const MAX_CONCURRENT: usize = 16;

/// The most attempts of one namespace that are in progress at once, so that its slow servers do not delay other
/// namespaces.
pub const MAX_CONCURRENT_PER_NAMESPACE: usize = 4;

/// The time to connect to one address of a server.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The time for one attempt to download a document.
pub const DOCUMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The time for one attempt to download a module, with all its requests.
pub const MODULE_TIMEOUT: Duration = Duration::from_secs(120);

/// The delay after the first failure. It doubles with each further one, and jitter adds up to as much again.
pub const FIRST_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The longest delay after a transient error, before jitter.
pub const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The delay after a module's content was first found unusable, before jitter.
pub const FIRST_INVALID_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);

/// The factor by which the delay for unusable content grows, which leaves three pulls in the first hour.
pub const INVALID_RETRY_FACTOR: f32 = 4.0;

/// The longest delay after a module was refused or unusable, before jitter.
pub const MAX_PERMANENT_RETRY_DELAY: Duration = Duration::from_secs(4 * 60 * 60);

/// The longest `Retry-After` that is honoured.
pub const MAX_RETRY_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// How often a document is downloaded again.
pub const DOCUMENT_REFRESH: Duration = Duration::from_secs(3600);

/// How long a starting controller waits for first attempts, before it serves without their results.
pub const STARTUP_WAIT: Duration = Duration::from_secs(15);
