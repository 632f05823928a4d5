//! Judges a change by what would be served, whatever the manifests were meant to say.

use std::cell::OnceCell;

use portcullis_api::{Diagnostic, Kind, ObjectKey, Severity};
use portcullis_controller_core::FatalError;
use portcullis_files::LoadResult;
use portcullis_model::ProtectionCategory;
use portcullis_resolve::Capability;

use super::applications::find_rule;
use super::fields::Fields;
use super::folder::Folder;
use super::manifest::RULES;
use super::path_settings::PathSettings;
use super::requirement::Requirement;
use super::scope::Scope;
use super::settings::SitePath;
use crate::diff::{Configuration, Diff};
use crate::init::SiteHost;
use crate::lint::path_aliases::{self, Aliases, Bypass};
use crate::lint::{distinct_ports, lint_open_listeners};
use crate::offline::Offline;
use crate::trace::{Detail, Explainer, RequestQuery};

const BYPASS_HINT: &str = "both lead to the same path of an application: give both the same --password, --allow and --no-login in one command, or do without --strip-prefix";

/// What a path without the login lacks: the login itself, the rules about users, and the requirement to have them.
const LOGIN_CATEGORIES: [ProtectionCategory; 4] = [
    ProtectionCategory::Authentication,
    ProtectionCategory::Authorization,
    ProtectionCategory::DenialByDefault,
    ProtectionCategory::Requirement,
];

/// A request that a protection does not cover, and the route that serves it.
pub(super) struct Gap {
    pub(super) url: String,
    pub(super) route: String,
}

/// A folder as it would be served.
pub(super) struct Served {
    pub(super) configuration: Configuration,
    pub(super) verifies_bcrypt: bool,
    loaded: LoadResult,
    diagnostics: Vec<Diagnostic>,
    /// Searched at first use.
    aliases: OnceCell<path_aliases::Findings>,
}

impl Served {
    pub(super) fn resolve(folder: &Folder) -> Served {
        let loaded = folder.load();
        let offline = Offline::of_files(loaded.clone());
        let mut diagnostics = offline.diagnostics();
        diagnostics.extend(lint_open_listeners(&distinct_ports(&offline.resolver.resolved().model)));
        Served {
            diagnostics,
            aliases: OnceCell::new(),
            verifies_bcrypt: offline.resolver.engine().has(Capability::SlowPasswordHashes),
            configuration: Configuration::of_files(offline),
            loaded,
        }
    }

    /// The messages of the warnings about a site's Gateway.
    pub(super) fn gateway_warnings(&self, site: &Scope<'_>) -> impl Iterator<Item = String> {
        let gateway = ObjectKey::new(Kind::Gateway, site.id.namespace.as_str(), site.id.name.as_str());
        let own = self.diagnostics.iter().filter(move |found| found.object.as_ref() == Some(&gateway));
        let warnings = own.filter(|found| found.severity() == Severity::Warning);
        warnings
            .filter(|found| !self.configuration.offline().acknowledges(found))
            .map(|found| found.message.clone())
    }

    fn aliases(&self) -> &path_aliases::Findings {
        self.aliases.get_or_init(|| path_aliases::find(self.configuration.model(), Aliases::All))
    }

    /// A sentence for each backend that has too many rules to search for bypasses.
    fn unsearched(&self) -> impl Iterator<Item = String> {
        self.aliases().unsearched.iter().map(path_aliases::unsearched_message)
    }

    /// A sentence for each URL that bypasses a protection of this site, and for what could not be searched.
    pub(super) fn bypasses_of(&self, site: &Scope<'_>) -> impl Iterator<Item = String> {
        let is_own = |bypass: &&Bypass| {
            let gateway = &bypass.protected.gateway;
            *gateway.namespace == site.id.namespace && *gateway.name == site.id.name
        };
        let is_open = |bypass: &&Bypass| !self.configuration.offline().acknowledges(&bypass.warning());
        let bypasses = self.aliases().bypasses.iter().filter(is_own).filter(is_open);
        bypasses.map(Bypass::to_string).chain(self.unsearched())
    }

    /// A sentence for each bypass that `before` does not have. One by a rewrite within a site fails the change. One between
    /// two sites cannot: a command protects only one of them, so neither could be the first.
    pub(super) fn new_bypasses(&self, before: &Served, diff: &Diff) -> Result<Vec<String>, FatalError> {
        let new: Vec<&Bypass> = self.aliases().bypasses.difference(&before.aliases().bypasses).collect();
        // Two passwords can bypass each other. That of the deeper path, which comes last, is the one meant to be stricter.
        let within_site = new.iter().rfind(|it| it.is_rewritten && it.alias.gateway == it.protected.gateway);
        if let Some(bypass) = within_site {
            return Err(FatalError::new(format!("{bypass}; nothing was written")).hint(BYPASS_HINT));
        }

        // `diff` also knows denials and mirrors, but does not name the protected URL.
        let is_named = |url: &str| new.iter().any(|bypass| bypass.alias.is(url));
        let exposures = diff.exposures().filter(|url| !is_named(url)).map(exposure);
        Ok(new.iter().map(ToString::to_string).chain(exposures).chain(self.unsearched()).collect())
    }

    /// Fails if a further name serves a request without a protection that the site has for it.
    pub(super) fn check_alias(&self, site: &Scope<'_>, alias: &SiteHost) -> Result<(), FatalError> {
        let is_gap =
            |bypass: &&Bypass| bypass.alias.host == alias.as_str() && bypass.protected.host == site.host;
        let Some(bypass) = self.aliases().bypasses.iter().find(is_gap) else { return Ok(()) };
        Err(FatalError::new(format!("{bypass}; nothing was written"))
            .hint(format!("add {alias} to the hostnames of {}", bypass.protected.route)))
    }

    /// The warnings that `before` does not have. Such an error fails the change.
    pub(super) fn new_warnings(&self, before: &Served) -> Result<Vec<Diagnostic>, FatalError> {
        let is_known = |found: &Diagnostic| {
            before.diagnostics.iter().any(|old| (old.rule, &old.object) == (found.rule, &found.object))
        };
        let mut found: Vec<Diagnostic> =
            self.diagnostics.iter().filter(|it| !is_known(it)).cloned().collect();
        if let Some(error) = found.iter().find(|found| found.is_error()) {
            let object = error.object.as_ref().map_or_else(|| "the result".to_owned(), ToString::to_string);
            let Diagnostic { path, message, .. } = error;
            let message = message.strip_prefix(&format!("{path}: ")).unwrap_or(message);
            let failure =
                FatalError::new(format!("{object} would be invalid: {path}: {message}; nothing was written"));
            let hint =
                error.hint.as_deref().unwrap_or("correct the value of the option that sets this field");
            return Err(failure.hint(hint));
        }
        found.retain(|found| found.severity() == Severity::Warning);
        Ok(found)
    }

    /// A request that loses its protection between the requirement's configuration and the real one.
    pub(super) fn gap(&self, site: &Scope<'_>, requirement: &Requirement) -> Option<Gap> {
        let mut loaded = portcullis_files::read("-".as_ref(), requirement.manifests(site).as_bytes());
        // ClientTrafficPolicies stay, since the trusted proxies would otherwise count as a weaker allow list.
        let is_kept = |kind: Kind| {
            !kind.has_rules() && !matches!(kind, Kind::SecurityPolicy | Kind::BackendTrafficPolicy)
        };
        loaded.objects.extend(self.loaded.objects.iter().filter(|it| is_kept(it.kind())).cloned());
        let diff = Diff::between(&Configuration::of_files(Offline::of_files(loaded)), &self.configuration);
        let only_responds =
            |name: &str| site.routes().any(|route| route.id.name == name && !route.forwards());
        let settings = PathSettings::read(site);
        let is_exempt = |url: &str| requirement.needs_login() && settings.is_open(url);
        let mut losses =
            diff.losses().filter(|loss| requirement.is_broken_by(loss.category) && !is_exempt(loss.url));
        let loss = losses.find(|loss| loss.new_route.is_some_and(|route| !only_responds(&route.name)))?;
        Some(Gap { url: loss.url.to_owned(), route: loss.new_route?.to_string() })
    }

    pub(super) fn check(&self, site: &Scope<'_>, requirement: &Requirement) -> Result<(), FatalError> {
        let Some(Gap { url, route }) = self.gap(site, requirement) else { return Ok(()) };
        let message = format!("{} would not cover {url}, which {route} serves", requirement.name);
        Err(FatalError::new(format!("{message}; nothing was written")).hint(explain_hint(site.folder, &url)))
    }

    /// Requests for a path must reach the application that the command has set for it.
    pub(super) fn check_application(&self, site: &Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
        let Some((route, index)) = find_rule(site, path) else { return Ok(()) };
        let wanted = route.value.text(&format!("{RULES}/{index}/backendRefs/0/name"));
        let Some(listener) = site.serving_listeners().next() else { return Ok(()) };
        let scheme = listener.text("/protocol").unwrap_or_default().to_ascii_lowercase();
        let url = format!("{scheme}://{}:{}{path}", site.host, listener.at("/port"));
        let Ok(query) = RequestQuery::new("GET", &url, &[]) else { return Ok(()) };
        let explained = Explainer::new(self.configuration.model()).explain_in(&query, Detail::Outcome);
        if explained.backends.first().map(|backend| backend.object.name.as_str()) == wanted {
            return Ok(());
        }
        Err(FatalError::new(format!("{url} would not reach the application; nothing was written"))
            .hint(explain_hint(site.folder, &url)))
    }
}

/// Fails if a request loses a protection that the command was not asked to change. `intended` has the categories that the
/// user has asked to replace or remove.
pub(super) fn refuse_losses(
    site: &Scope<'_>,
    diff: &Diff,
    intended: &[ProtectionCategory],
) -> Result<(), FatalError> {
    let is_among =
        |categories: &[ProtectionCategory], name: &str| categories.iter().any(|it| it.as_str() == name);
    let settings = PathSettings::read(site);
    let is_intended = |category: &str, url: &str| {
        is_among(intended, category) || (is_among(&LOGIN_CATEGORIES, category) && settings.is_open(url))
    };

    match diff.losses().find(|loss| !is_intended(loss.category, loss.url)) {
        Some(loss) => Err(FatalError::new(format!(
            "{} would lose its {}; nothing was written",
            loss.url, loss.category
        ))
        .hint(explain_hint(site.folder, loss.url))),
        None => Ok(()),
    }
}

fn exposure(url: &str) -> String {
    format!("{url} bypasses a password or other protection that its application has at another URL")
}

fn explain_hint(folder: &Folder, url: &str) -> String {
    let url = crate::render::shell_word(url);
    format!("edit the rule or policy that this names: portcullis explain {url} {}", folder.root_word())
}
