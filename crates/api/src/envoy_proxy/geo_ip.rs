//! GeoIP settings: the databases in which a client's location and network are looked up by its IP address.

use crate::{
    cel::envoy_proxies as rules,
    patterns::MMDB_FILE,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// GeoIP settings.
    #[derive(Eq)]
    pub struct GeoIp {
        /// The provider.
        pub provider: GeoIpProvider,
    }
}

object! {
    /// A GeoIP provider.
    #[derive(Eq)]
    pub struct GeoIpProvider {
        /// Which of the fields applies.
        pub provider_type as "type": GeoIpProviderType,
        /// MaxMind databases.
        pub max_mind as "maxMind": Option<MaxMindDatabases>,
    }
    rules rules::GEO_IP_PROVIDER
}

open_enum! {
    /// The types of GeoIP providers.
    pub enum GeoIpProviderType {
        /// MaxMind databases.
        MaxMind = "MaxMind",
    }
}

object! {
    /// MaxMind databases. At least one is required.
    #[derive(Eq)]
    pub struct MaxMindDatabases {
        /// Cities.
        pub city as "cityDbSource": Option<Database>,
        /// Countries.
        pub country as "countryDbSource": Option<Database>,
        /// Autonomous systems.
        pub asn as "asnDbSource": Option<Database>,
        /// Internet service providers.
        pub isp as "ispDbSource": Option<Database>,
        /// Anonymous proxies and the like.
        pub anonymous_ip as "anonymousIpDbSource": Option<Database>,
    }
    rules rules::MAX_MIND_DATABASES
}

object! {
    /// A database.
    #[derive(Eq)]
    pub struct Database {
        /// A file on the proxy's file system.
        pub local: LocalDatabase,
    }
}

text! {
    /// The path of a MaxMind database.
    pub struct DatabasePath { pattern: &MMDB_FILE }
}

object! {
    /// A file on the proxy's file system.
    #[derive(Eq)]
    pub struct LocalDatabase {
        /// The path of the file.
        pub path: DatabasePath,
    }
}
