//! Implements `--redirect-to`, which makes a site (a Gateway with its routes) redirect to another URL instead of
//! serving an application. The route rule for `/` then has a RequestRedirect filter in place of its backend.

use std::str::FromStr;

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::applications::find_rule;
use super::fields::Fields;
use super::manifest::RULES;
use super::path_policies::keeping_paths_protected;
use super::removal::Usage;
use super::require_annotation::has_disposable_name;
use super::rules::{BACKENDS, FILTERS};
use super::scope::{Scope, hosts};
use super::settings::SitePath;
use crate::init::SiteHost;
use crate::init::manifests::APP_COMMENT;

/// The name of the rule with the redirect. This name distinguishes it from other redirects, so that the site's
/// passwords and headers apply to it as they would to an application.
pub(super) const RULE_NAME: &str = "site-redirect";
const REDIRECT_COMMENT: &str = "Redirects HTTPS requests. Add rules to send some paths to an application.";
const REDIRECT: &str = "/requestRedirect";
const PATH_PREFIX: &str = "/path/replacePrefixMatch";

/// Where a site redirects to, parsed from a URL such as `https://example.com/blog`, or from a hostname.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedirectTarget {
    is_https: bool,
    host: SiteHost,
    port: Option<u16>,
    /// The path that is put in front of the request's path in the redirect.
    prefix: SitePath,
}

impl FromStr for RedirectTarget {
    type Err = &'static str;

    fn from_str(url: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "expected a URL such as https://example.com; the request's path and query are appended";
        let (scheme, rest) = url.split_once("://").unwrap_or(("https", url));
        if !["http", "https"].contains(&scheme) || rest.contains(['?', '#', '@']) {
            return Err(EXPECTED);
        }

        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) => (host, Some(port.parse().map_err(|_| EXPECTED)?)),
            None => (authority, None),
        };
        Ok(RedirectTarget {
            is_https: scheme == "https",
            host: host.parse().map_err(|_| EXPECTED)?,
            port,
            prefix: format!("/{path}").parse()?,
        })
    }
}

impl RedirectTarget {
    /// The RequestRedirect filter that sends requests to this target.
    fn filter(&self) -> Value {
        let scheme = if self.is_https { "https" } else { "http" };
        let mut redirect = json!({"scheme": scheme, "hostname": self.host.as_str(), "statusCode": 301});
        if let Some(port) = self.port {
            redirect.set("/port", port.into());
        }
        if !self.prefix.is_root() {
            redirect.set("/path/type", "ReplacePrefixMatch".into());
            redirect.set(PATH_PREFIX, self.prefix.to_string().into());
        }
        json!({"type": "RequestRedirect", "requestRedirect": redirect})
    }
}

/// Whether `rule` is the redirect that stands in place of a site's application.
pub(super) fn is_site_redirect(rule: &Value) -> bool {
    rule.text("/name") == Some(RULE_NAME)
}

/// The filter with which the site redirects. `None` if the site does not redirect.
pub(super) fn filter(site: &Scope<'_>) -> Option<Value> {
    let (route, index) = find_rule(site, &SitePath::ROOT)?;
    let rule = route.value.items(RULES).get(index).filter(|rule| is_site_redirect(rule))?;
    rule.items(FILTERS).iter().find(|filter| filter.has(REDIRECT)).cloned()
}

/// The URL that the site redirects to. `None` if the site does not redirect.
pub(super) fn url(site: &Scope<'_>) -> Option<String> {
    let filter = filter(site)?;
    let redirect = filter.at(REDIRECT);
    let mut url =
        format!("{}://{}", redirect.text("/scheme").unwrap_or("https"), redirect.text("/hostname")?);
    if redirect.has("/port") {
        url = format!("{url}:{}", redirect.at("/port"));
    }
    Some(url + redirect.text(PATH_PREFIX).unwrap_or_default())
}

/// Turns the site's rule for `/` into a redirect to `target`, and removes the application that the rule had.
pub(super) fn set(site: &mut Scope<'_>, target: &RedirectTarget) -> Result<(), FatalError> {
    let Some((route, index)) = find_rule(site, &SitePath::ROOT) else {
        return Err(site
            .gateway()
            .obstacle("has no rule for /")
            .hint("write the redirect in its route by hand"));
    };
    let pointer = format!("{RULES}/{index}");
    let mut rule = route.value.at(&pointer).clone();
    // The rule is about to be renamed, and something may refer to a name that the user gave it.
    let is_named_by_hand =
        rule.has("/name") && !is_site_redirect(&rule) && !has_disposable_name(site, &route, &rule);
    if is_named_by_hand {
        return Err(route.obstacle("has a rule for / that was named by hand").hint("remove the name first"));
    }

    rule.set("/name", RULE_NAME.into());
    rule.unset(BACKENDS);
    rule.remove_items(FILTERS, |filter| filter.has(REDIRECT));
    rule.push(FILTERS, target.filter());

    // The backend that the rule had must be deleted. The command's final cleanup, in `Plan::build`, deletes only what
    // was in use when the command began. If the same command has added the site, with a placeholder for the application,
    // it would miss that placeholder. So record here what is in use now, and delete what the redirect leaves unused.
    let usage = Usage::new(site.folder, &[]);
    keeping_paths_protected(site, |site, _| site.update(&route.id, |route| route.set(&pointer, rule)))?;
    usage.remove_unused(site.folder)?;
    site.folder.replace_comment(&route.file, APP_COMMENT, REDIRECT_COMMENT)
}

/// Ends the site's redirect, by turning its rule into one that forwards to `backend`.
pub(super) fn end(site: &mut Scope<'_>, backend: Value) -> Result<(), FatalError> {
    let Some((route, index)) = find_rule(site, &SitePath::ROOT) else { return Ok(()) };
    let pointer = format!("{RULES}/{index}");
    let mut rule = route.value.at(&pointer).clone();
    rule.unset("/name");
    rule.remove_items(FILTERS, |filter| filter.has(REDIRECT));
    rule.push(BACKENDS, backend);

    site.update(&route.id, |route| route.set(&pointer, rule))?;
    site.folder.replace_comment(&route.file, REDIRECT_COMMENT, APP_COMMENT)
}

/// Handles `unset --redirect-to`, which never changes anything. If the site has a redirect, this fails with a hint,
/// because the redirect can only be replaced by an application. Otherwise it notes that there is none.
pub(super) fn unset(site: &mut Scope<'_>) -> Result<(), FatalError> {
    if filter(site).is_none() {
        site.note_absent("--redirect-to");
        return Ok(());
    }
    let command = site.command("set", "--to PORT");
    Err(FatalError::usage(format!("without the redirect, {} needs an application", site.host))
        .hint(format!("name one, which replaces the redirect: {command}")))
}

/// Fails if browsers would be redirected in a loop.
pub(super) fn refuse_loop(site: &Scope<'_>) -> Result<(), FatalError> {
    let Some(filter) = filter(site) else { return Ok(()) };
    let host = filter.at(REDIRECT).text("/hostname").unwrap_or_default();
    let prefix = SitePath::from_match(filter.at(REDIRECT).text(PATH_PREFIX).unwrap_or("/"));

    // A redirect to the site's own host is fine if it leads to a path that has an application.
    let is_own_host = hosts(site.gateway()).contains(&host);
    let leads_to_application = !prefix.is_root() && find_rule(site, &prefix).is_some();
    if is_own_host && !leads_to_application {
        return Err(FatalError::usage(format!("{} would redirect to itself, as {host}", site.host))
            .hint("give --redirect-to the address of another site"));
    }
    Ok(())
}
