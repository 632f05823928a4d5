//! `auth-snippet`: nginx directives for the *check request*, which is sent to the authentication service of `auth-url`.
//!
//! Besides `proxy_set_header`, we accept `auth_request_set` here, although it never runs. nginx runs it only in the
//! location of the client's request, and ingress-nginx puts this snippet into the location of the check request. But it
//! still declares its variable, which then stays empty. The usual annotations for Vouch Proxy rely on that: their
//! `auth-signin` uses such variables.

use std::sync::Arc;

use portcullis_api::ingress::{Annotation, ConfigKey, Ingress, snippet};

use super::rewrite_module::variable_name;
use super::{SnippetSource, declared_variables, parse, report_unsupported, words};
use crate::attachment::ingress::config::NginxConfig;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};
use crate::base::causes::INGRESS_SETTING_UNKNOWN;

/// The headers that the snippet in `setting` sets on the check request. `None` after reporting an error. `is_global` is
/// whether it is the ConfigMap's `global-auth-snippet`.
pub(in crate::attachment::ingress) fn auth_headers(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    is_global: bool,
) -> Option<Vec<(String, String)>> {
    let source = if is_global { SnippetSource::ConfigMap } else { SnippetSource::Annotation };
    let mut headers = Vec::new();
    let mut variables = Vec::new();
    for directive in parse(reader, setting, source)? {
        match (&*words(&directive), &directive.block) {
            (&["proxy_set_header", name, value], None) => headers.push((name.to_owned(), value.to_owned())),
            (&["auth_request_set", name, _], None) if variable_name(name).is_some() => {
                variables.push(name.to_owned());
            }
            _ => report_unsupported(&mut reader.validator, &setting.path, &directive)?,
        }
    }

    if !variables.is_empty() {
        let problem = format_args!(
            "as in ingress-nginx, auth_request_set gives no value to {} here: it works only in configuration-snippet",
            variables.join(", ")
        );
        reader.validator.report(&INGRESS_SETTING_UNKNOWN, &setting.path, problem);
    }
    Some(headers)
}

/// The variables that are always empty: an `auth-snippet` declares them, and no other snippet sets them.
pub(in crate::attachment::ingress) fn empty_variables(
    ingress: &Ingress,
    config: &NginxConfig,
) -> Vec<Arc<str>> {
    let mut empty =
        declared_in([ingress.value_of(Annotation::AuthSnippet), config.get(ConfigKey::GlobalAuthSnippet)]);
    if empty.is_empty() {
        return empty;
    }
    let set_elsewhere = declared_in([
        ingress.value_of(Annotation::ConfigurationSnippet),
        ingress.value_of(Annotation::ServerSnippet),
        config.get(ConfigKey::LocationSnippet),
        config.get(ConfigKey::ServerSnippet),
    ]);
    empty.retain(|name| !set_elsewhere.contains(name));
    empty
}

/// The variables that these snippets set. A snippet that cannot be parsed is skipped: it is reported where it is read.
fn declared_in<'t>(snippets: impl IntoIterator<Item = Option<&'t str>>) -> Vec<Arc<str>> {
    let blocks = snippets.into_iter().flatten().filter_map(|text| snippet::parse(text).ok());
    blocks.flat_map(|block| declared_variables(&block)).collect()
}
