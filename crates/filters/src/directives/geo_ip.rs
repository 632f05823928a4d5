//! Sets the nginx variables, such as the client's country code, that come from looking the client up in MaxMind GeoIP databases.

use maxminddb::PathElement::{Index, Key};
use portcullis_model::{Directive, Directives, GeoIpVariable, Reason};
use serde_json::Value;

use crate::filter::Stop;
use crate::geo_ip::GeoIpDatabase;
use crate::host::Host;
use crate::state::StateRegistry;
use crate::variables::Variables;

#[derive(Debug)]
pub(super) struct GeoIpVariables {
    variables: Vec<(GeoIpVariable, GeoIpDatabase)>,
    /// Whether a directive may deny requests by these variables.
    may_deny: bool,
}

impl GeoIpVariables {
    pub(super) fn new(config: &Directives, registry: &StateRegistry) -> GeoIpVariables {
        let mut variables = Vec::new();
        for directive in config.server.iter().chain(&config.location) {
            if let Directive::GeoIp(variable) = directive {
                variables.push((variable.clone(), GeoIpDatabase::new(&variable.database, registry)));
            }
        }
        GeoIpVariables { variables, may_deny: config.may_protect() }
    }

    /// Sets the variables from the client's records.
    ///
    /// If the client's address is unknown, the client could be anywhere. So if a directive may deny requests by these
    /// variables, the request gets 403. Otherwise the variables are just left unset.
    pub(super) async fn set(&self, variables: &Variables, host: &mut impl Host) -> Result<(), Stop> {
        for (GeoIpVariable { name, field, .. }, database) in &self.variables {
            if host.is_client_unknown() {
                let denied = Stop::Error { status: 403, reason: Reason::ClientIpUnknown };
                return if self.may_deny { Err(denied) } else { Ok(()) };
            }

            // A field such as `subdivisions.0.iso_code` is a path of keys and array indexes.
            let path: Vec<_> = field.split('.').map(|step| step.parse().map_or(Key(step), Index)).collect();
            let text = match database.record(host).await?.read(&path)? {
                Some(Value::String(text)) => text,
                Some(Value::Number(number)) => number.to_string(),
                Some(Value::Bool(flag)) => u8::from(flag).to_string(),
                _ => String::new(),
            };
            variables.set(name, text.as_bytes())?;
        }
        Ok(())
    }
}
