//! Conditions on the client's location, and the MaxMind databases in which its address is looked up.
//!
//! Source: `clientIPGeoLocations` of an authorization rule, and `EnvoyProxy.spec.geoIP`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A location, described by conditions that must all hold.
pub type GeoLocation = Vec<GeoCondition>;

/// A condition on one field of an address's record.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum GeoCondition {
    /// The field has this value, ignoring ASCII case. A number is written in decimal.
    Equals(GeoField, Arc<str>),
    /// The flag has this value. A missing flag counts as false, because the databases store only flags that are true,
    /// and have no record at all for an address without such a flag.
    Flag(GeoField, bool),
}

impl GeoCondition {
    /// The field that the condition reads.
    #[must_use]
    pub const fn field(&self) -> GeoField {
        let (GeoCondition::Equals(field, _) | GeoCondition::Flag(field, _)) = self;
        *field
    }
}

/// A field of an address's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum GeoField {
    /// The country's ISO 3166-1 code.
    Country,
    /// The ISO 3166-2 code of the largest subdivision, without the country.
    Region,
    /// The city's English name.
    City,
    /// The autonomous system number.
    Asn,
    /// The name of the internet service provider.
    Isp,
    /// Whether the address belongs to any anonymizing network.
    Anonymous,
    /// Whether the address belongs to a VPN.
    Vpn,
    /// Whether the address belongs to a hosting provider.
    Hosting,
    /// Whether the address is a Tor exit node.
    Tor,
    /// Whether the address is a public proxy.
    Proxy,
}

impl GeoField {
    /// Every field.
    pub const ALL: [GeoField; 10] = [
        GeoField::Country,
        GeoField::Region,
        GeoField::City,
        GeoField::Asn,
        GeoField::Isp,
        GeoField::Anonymous,
        GeoField::Vpn,
        GeoField::Hosting,
        GeoField::Tor,
        GeoField::Proxy,
    ];

    /// The databases that have the field, in order of preference.
    #[must_use]
    pub const fn databases(self) -> &'static [GeoDatabase] {
        match self {
            GeoField::Country => &[GeoDatabase::Country, GeoDatabase::City],
            GeoField::Region | GeoField::City => &[GeoDatabase::City],
            GeoField::Asn => &[GeoDatabase::Asn],
            GeoField::Isp => &[GeoDatabase::Isp],
            GeoField::Anonymous | GeoField::Vpn | GeoField::Hosting | GeoField::Tor | GeoField::Proxy => {
                &[GeoDatabase::AnonymousIp]
            }
        }
    }

    /// Which of the configured databases the field is read from. `None` if none of them has the field.
    #[must_use]
    pub fn source(self, configured: &GeoIpDatabases) -> Option<GeoDatabase> {
        self.databases().iter().copied().find(|database| configured.contains_key(database))
    }
}

/// A kind of MaxMind database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are those of MaxMind's products")]
pub enum GeoDatabase {
    City,
    Country,
    Asn,
    Isp,
    AnonymousIp,
}

/// The path of each database on the proxy's file system.
pub type GeoIpDatabases = BTreeMap<GeoDatabase, Arc<str>>;
