//! The ConfigMap's `http-snippet`, which holds directives for nginx's `http` block: the variables and rate limit zones
//! that it defines, and the directives that every host (`server` block) inherits.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::ConfigKey;
use portcullis_api::ingress::snippet::{self, Directive as SnippetDirective};

use super::config::NginxConfig;
use super::reader::config_field;
use super::snippets::{report_unsupported, words};
use super::variables::template;
use crate::base::validator::Validator;

/// The directives that mean the same in `http` as in `server`, and so can simply be copied to every host.
const INHERITED: &str = "add_header client_max_body_size gzip gzip_min_length gzip_types modsecurity \
    modsecurity_rules modsecurity_rules_file more_clear_headers more_set_headers proxy_hide_header";

/// Unsupported directives that only define something for another directive to use, as `proxy_cache_path` does for
/// `proxy_cache`. A definition alone protects nothing, so it is only a warning. Its use is reported separately.
const DEFINITIONS: [&str; 4] = ["limit_conn_zone", "log_format", "lua_shared_dict", "proxy_cache_path"];

/// Variables that a snippet may not define. ingress-nginx's own configuration reads them, so setting one there would have
/// side effects that we do not reproduce.
const RESERVED: [&str; 4] = ["block_ref", "block_ua", "full_x_forwarded_for", "limit_rate"];

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct HttpSnippet {
    /// The `map`, `geo` and `split_clients` blocks, by the variable that each sets. A block is validated only where it is
    /// used.
    maps: BTreeMap<Arc<str>, SnippetDirective>,
    /// The `limit_req_zone` directives, by the zone's name. A zone is validated only where it is used.
    zones: BTreeMap<String, SnippetDirective>,
    /// The directives that every server inherits.
    pub(super) inherited: Vec<SnippetDirective>,
    /// The `limit_req` directives. They are kept apart from `inherited`, because a server inherits them only if it has no
    /// `limit_req` of its own.
    pub(super) request_limits: Vec<SnippetDirective>,
}

impl HttpSnippet {
    pub(super) fn read(validator: &mut Validator<'_>, config: &NginxConfig) -> HttpSnippet {
        let mut http = HttpSnippet::default();
        let Some(text) = config.get(ConfigKey::HttpSnippet) else { return http };
        let path = config_field(ConfigKey::HttpSnippet);
        match snippet::parse(text) {
            Ok(directives) => {
                for directive in &directives {
                    http.add(validator, &path, directive);
                }
            }
            Err(error) => {
                validator.invalid::<()>(&path, error);
            }
        }
        http
    }

    /// Stores a directive by its kind, or reports at `path` why it has no effect.
    fn add(&mut self, validator: &mut Validator<'_>, path: &FieldPath, directive: &SnippetDirective) {
        match (&*words(directive), &directive.block) {
            (&(["map" | "split_clients", _, variable] | ["geo", .., variable]), Some(_)) => {
                if let Some(name) = definable_variable_name(variable)
                    && !self.maps.contains_key(&name)
                {
                    self.maps.insert(name, directive.clone());
                } else {
                    validator.invalid::<()>(path, format_args!("{variable:?} cannot be defined again"));
                }
            }
            (&["limit_req_zone", ref parameters @ ..], None) => {
                if let Some(name) = zone_name(parameters)
                    && !self.zones.contains_key(name)
                {
                    self.zones.insert(name.to_owned(), directive.clone());
                } else {
                    validator
                        .partly_ignored(path, "a limit_req_zone without a name of its own has no effect");
                }
            }
            (&["limit_req", ..], None) => self.request_limits.push(directive.clone()),
            (&[name, ..], None) if INHERITED.split_whitespace().any(|inherited| inherited == name) => {
                self.inherited.push(directive.clone());
            }
            (&[name, ..], None) if DEFINITIONS.contains(&name) => {
                validator.partly_ignored(path, format_args!("the directive {name} has no effect"));
            }
            _ => {
                report_unsupported(validator, path, directive);
            }
        }
    }

    /// The block that defines a variable.
    pub(super) fn map(&self, name: &str) -> Option<&SnippetDirective> {
        self.maps.get(name)
    }

    /// The `limit_req_zone` with this name.
    pub(super) fn zone(&self, name: &str) -> Option<&SnippetDirective> {
        self.zones.get(name)
    }
}

/// The name in `zone=name:size`.
fn zone_name<'w>(parameters: &[&'w str]) -> Option<&'w str> {
    let zone = parameters.iter().find_map(|parameter| parameter.strip_prefix("zone="))?;
    zone.split(':').next()
}

/// The name in `$name`, if a block may define it. `None` if it is malformed, or has a meaning already.
fn definable_variable_name(word: &str) -> Option<Arc<str>> {
    let name = word.strip_prefix('$')?.to_ascii_lowercase();
    if !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
        return None;
    }

    // A variable is built in if it parses in a template for which no variables have been defined.
    let is_built_in = template(word, &[]).is_ok();
    if is_built_in || RESERVED.contains(&name.as_str()) {
        return None;
    }
    Some(name.into())
}
