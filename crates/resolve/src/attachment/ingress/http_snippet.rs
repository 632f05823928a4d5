//! The ConfigMap's `http-snippet`: the variables and zones that it defines, and the directives that every host inherits.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::ingress::ConfigKey;
use portcullis_api::ingress::snippet::{self, Directive as Source};

use super::config::NginxConfig;
use super::reader::config_field;
use super::snippets::{report_other, words};
use super::variables::template;
use crate::base::validator::Validator;

/// The directives that mean in `http` what they mean in `server`.
const INHERITED: &str = "add_header client_max_body_size gzip gzip_min_length gzip_types modsecurity \
    modsecurity_rules modsecurity_rules_file more_clear_headers more_set_headers proxy_hide_header";

/// What only another directive gives an effect, which is reported where it stands.
const DEFINITIONS: [&str; 4] = ["limit_conn_zone", "log_format", "lua_shared_dict", "proxy_cache_path"];

/// The variables by which ingress-nginx itself would obey a map.
const RESERVED: [&str; 4] = ["block_ref", "block_ua", "full_x_forwarded_for", "limit_rate"];

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HttpSnippet {
    /// Its `map`, `geo` and `split_clients` blocks, by their variables. One is judged only where it is used.
    maps: BTreeMap<Arc<str>, Source>,
    /// Its `limit_req_zone` directives, by their names. These too are judged only where they are used.
    zones: BTreeMap<String, Source>,
    pub(super) inherited: Vec<Source>,
    /// Its `limit_req` directives. They are apart from `inherited`, since a server's own replace them.
    pub(super) request_limits: Vec<Source>,
}

impl HttpSnippet {
    pub(super) fn read(validator: &mut Validator<'_>, config: &NginxConfig) -> HttpSnippet {
        let mut http = HttpSnippet::default();
        let Some(text) = config.get(ConfigKey::HttpSnippet) else { return http };
        let path = config_field(ConfigKey::HttpSnippet);
        let block = snippet::parse(text).map_or_else(|error| validator.invalid(&path, error), Some);
        for directive in block.iter().flatten() {
            match (&*words(directive), &directive.block) {
                (&(["map" | "split_clients", _, variable] | ["geo", .., variable]), Some(_)) => {
                    let name = new_variable(variable).filter(|name| !http.maps.contains_key(name));
                    if let Some(name) = name {
                        http.maps.insert(name, directive.clone());
                    } else {
                        validator.invalid::<()>(&path, format_args!("{variable:?} cannot be defined again"));
                    }
                }
                (&["limit_req_zone", ref parameters @ ..], None) => match zone_name(parameters) {
                    Some(name) if !http.zones.contains_key(name) => {
                        http.zones.insert(name.to_owned(), directive.clone());
                    }
                    _ => validator
                        .partly_ignored(&path, "a limit_req_zone without a name of its own has no effect"),
                },
                (&["limit_req", ..], None) => http.request_limits.push(directive.clone()),
                (&[name, ..], None) if INHERITED.split_whitespace().any(|known| known == name) => {
                    http.inherited.push(directive.clone());
                }
                (&[name, ..], None) if DEFINITIONS.contains(&name) => {
                    validator.partly_ignored(&path, format_args!("the directive {name} has no effect"));
                }
                _ => {
                    report_other(validator, &path, directive);
                }
            }
        }
        http
    }

    /// The block that defines a variable.
    pub(super) fn map(&self, name: &str) -> Option<&Source> {
        self.maps.get(name)
    }

    /// The `limit_req_zone` with this name.
    pub(super) fn zone(&self, name: &str) -> Option<&Source> {
        self.zones.get(name)
    }
}

/// The name in `zone=name:size`.
fn zone_name<'w>(parameters: &[&'w str]) -> Option<&'w str> {
    let zone = parameters.iter().find_map(|parameter| parameter.strip_prefix("zone="))?;
    zone.split(':').next()
}

/// The name in `$name`, unless it has a meaning already.
fn new_variable(word: &str) -> Option<Arc<str>> {
    let name = word.strip_prefix('$')?.to_ascii_lowercase();
    let is_new = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && template(word, &[]).is_err()
        && !RESERVED.contains(&name.as_str());
    is_new.then(|| name.into())
}
