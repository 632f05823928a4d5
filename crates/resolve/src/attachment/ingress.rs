//! Translates Ingresses to routes of the model, with the meaning that ingress-nginx gives them.
//!
//! Read in this order: [`class`] (which Ingresses are ours), [`Annotation`] (the table of annotations), [`reader`] and
//! [`settings`] (their values), [`hosts`] (what a namespace's Ingresses of a host share), [`host_users`] (what even
//! different namespaces must share), [`paths`] and [`rules`] (the result).
//!
//! An error *closes* an Ingress: it still yields routes, but all its paths respond with an error. The setting in error
//! may have been meant to protect the paths, so it is not safe to serve them without it.

mod access;
mod affinity;
mod backend_tls;
mod backends;
mod bindings;
mod canary;
mod catch_all;
mod class;
mod client_certificates;
mod client_header;
mod compression;
mod config;
mod error_pages;
mod exempt_paths;
mod forward_auth;
mod forwarding;
mod gateway_defaults;
mod gateway_owner;
mod geo_ip;
mod headers;
mod host_aliases;
mod host_certificates;
mod host_claims;
mod host_users;
mod hosts;
mod http_snippet;
mod log_format;
mod log_paths;
mod maps;
mod metric_labels;
mod other_controllers;
mod passthrough;
mod paths;
mod proxying;
mod reader;
mod reference;
mod request_limits;
mod response_rewrites;
mod responses;
mod rules;
mod schemes;
mod server_names;
mod settings;
mod snippets;
mod tracing;
mod variables;

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::Annotation;

use crate::attachment::routes::{IngressRoutes, ResolvedRoute, ServedRoute};
use crate::base::origin::origin;
use crate::base::view::View;
use reader::AnnotationReader;

pub(crate) use class::{ClassOf, class_keys, ingress_class};
pub(crate) use gateway_defaults::{default_tracing, gateway_defaults};
pub(crate) use host_certificates::is_valid_for;
pub(crate) use paths::is_challenge_path;
pub use reference::ingress_reference;

/// Resolves an Ingress. `None` if it does not exist or is not ours.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey) -> Option<ResolvedRoute> {
    let ingress = view.ingress(key)?;
    let class = ingress_class(view, &ingress)?;

    let mut reader = AnnotationReader::new(view, key, &ingress, &class);
    reader.report_problems();
    reader.report_forbidden();

    let hosts = hosts::attached(&mut reader);
    let routes = if reader.is_on(Annotation::Canary, false) {
        // A canary Ingress takes a share of the requests of another, *main* Ingress with the same host and path. It has no
        // routes of its own: its backends become part of the main Ingress's rules.
        canary::check(&mut reader, &hosts);
        IngressRoutes { origin: origin(key), hosts: Vec::new(), passthrough: None, clusters: Vec::new() }
    } else {
        rules::translate(&mut reader, &hosts)
    };

    // An Ingress has no ResolvedRefs condition. All its problems, including unresolved backends, are among the findings.
    let unresolved = Vec::new();
    Some(ResolvedRoute::accepted(
        ServedRoute::Ingress(Arc::new(routes)),
        unresolved,
        reader.validator.finish(),
    ))
}
