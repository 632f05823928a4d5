//! The ConfigMap's `http-snippet`: the variables that it defines, and the directives that every host inherits.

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
const DEFINITIONS: [&str; 5] =
    ["limit_conn_zone", "limit_req_zone", "log_format", "lua_shared_dict", "proxy_cache_path"];

/// The variables by which ingress-nginx itself would obey a map.
const RESERVED: [&str; 4] = ["block_ref", "block_ua", "full_x_forwarded_for", "limit_rate"];

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HttpSnippet {
    /// Its `map`, `geo` and `split_clients` blocks, by their variables. One is judged only where it is used.
    maps: BTreeMap<Arc<str>, Source>,
    pub(super) inherited: Vec<Source>,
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
}

/// The name in `$name`, unless it has a meaning already.
fn new_variable(word: &str) -> Option<Arc<str>> {
    let name = word.strip_prefix('$')?.to_ascii_lowercase();
    let is_new = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && template(word, &[]).is_err()
        && !RESERVED.contains(&name.as_str());
    is_new.then(|| name.into())
}
