//! Evaluates the conditions of authorization rules on the client's location, such as its country, from MaxMind GeoIP databases.

use std::collections::BTreeMap;

use maxminddb::PathElement::{self, Index, Key};
use portcullis_model::{
    AuthorizationRules, GeoCondition, GeoDatabase, GeoField, GeoIpDatabases, GeoLocation,
};
use serde::Deserialize;

use crate::filter::Stop;
use crate::geo_ip::{ClientRecord, FAILED, GeoIpDatabase};
use crate::host::Host;
use crate::state::StateRegistry;

/// The databases that a filter's rules need.
#[derive(Debug)]
pub(super) struct GeoIp {
    configured: GeoIpDatabases,
    files: BTreeMap<GeoDatabase, GeoIpDatabase>,
}

/// The client's records in the databases that a filter's rules need.
pub(super) struct GeoRecords<'g> {
    configured: &'g GeoIpDatabases,
    records: Vec<(GeoDatabase, ClientRecord)>,
}

impl GeoIp {
    pub(super) fn new(config: &AuthorizationRules, registry: &StateRegistry) -> GeoIp {
        let conditions = config.rules.iter().flat_map(|rule| &rule.locations).flatten();
        let files = conditions.filter_map(|condition| {
            let database = condition.field().source(&config.geo_ip)?;
            Some((database, GeoIpDatabase::new(config.geo_ip.get(&database)?, registry)))
        });
        GeoIp { configured: config.geo_ip.clone(), files: files.collect() }
    }

    /// Looks the client up in each database.
    pub(super) async fn records(&self, host: &mut impl Host) -> Result<GeoRecords<'_>, Stop> {
        let mut records = Vec::with_capacity(self.files.len());
        for (database, file) in &self.files {
            records.push((*database, file.record(host).await?));
        }
        Ok(GeoRecords { configured: &self.configured, records })
    }
}

impl GeoRecords<'_> {
    /// Whether the client is in a location, which means that all of its conditions hold. Fails if a record is corrupt.
    pub(super) fn is_in(&self, location: &GeoLocation) -> Result<bool, Stop> {
        for condition in location {
            if !self.holds(condition)? {
                return Ok(false);
            }
        }
        Ok(true)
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

    /// Reads a field from the database that has it. `None` if the client has no record, or its record lacks the field.
    fn read<'r, T: Deserialize<'r>>(&'r self, field: GeoField) -> Result<Option<T>, Stop> {
        let source = field.source(self.configured);
        let (_, record) =
            self.records.iter().find(|(database, _)| Some(*database) == source).ok_or(FAILED)?;
        record.read(path_in_record(field))
    }
}

/// Where a field is in a record.
///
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
