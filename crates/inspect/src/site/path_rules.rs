//! The rules to which the settings of a path attach.
//!
//! Only a regular expression ignores case, and it outranks every prefix. So each rule that serves the path, or a prefix below
//! it, gets a copy that matches by an expression. A longer expression comes first, which keeps the order of the prefixes. An
//! exact path outranks them all, so its rule is targeted itself. The copies are in the route of their originals, whose
//! hostnames, annotations and other policies therefore apply.
//!
//! The copies for a path without the login do not ignore case. Their flag is one character longer, so they come before a
//! copy for the same path that ignores case, and after one for a longer path.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::folder::free_name;
use super::manifest::{Manifest, ObjectId, RULES, SECURITY_POLICY};
use super::password_header::clear_removal;
use super::passwords::path_of;
use super::path_settings::{Case, PathAccess, PathSettings};
use super::rules::{PathMatch, matches, plain_prefix};
use super::scope::Scope;
use super::settings::SitePath;
use crate::samples::Paths;

/// What the names that are given here begin with.
const PASSWORD_PREFIX: &str = "password-";
const ALLOW_LIST_PREFIX: &str = "allow-list-";
const NO_LOGIN_PREFIX: &str = "no-login-";

const AND_BELOW: &str = "(/.*)?";

/// A rule that the settings of a path need.
pub(super) struct RuleCopy {
    route: ObjectId,
    path: SitePath,
    case: Case,
    original_name: Option<String>,
    /// Without a name.
    rule: Value,
}

/// A rule that the policy of a path must target.
pub(super) struct TargetedRule {
    pub(super) access: PathAccess,
    pub(super) route: ObjectId,
    pub(super) name: String,
}

pub(super) fn is_own_name(name: &str) -> bool {
    [PASSWORD_PREFIX, ALLOW_LIST_PREFIX, NO_LOGIN_PREFIX].iter().any(|prefix| name.starts_with(prefix))
}

/// How the name of a new rule or policy with these settings begins.
pub(super) fn name_prefix(access: &PathAccess) -> &'static str {
    if access.no_login.is_some() {
        NO_LOGIN_PREFIX
    } else if access.password.is_some() {
        PASSWORD_PREFIX
    } else {
        ALLOW_LIST_PREFIX
    }
}

fn flag(case: Case) -> &'static str {
    match case {
        Case::Ignored => "(?i)",
        Case::Exact => "(?-i)",
    }
}

/// The expression for a path and everything below it.
pub(super) fn pattern(path: &SitePath, case: Case) -> String {
    let mut pattern = flag(case).to_owned();
    for char in path.to_string().chars() {
        if r"\.+*?()|[]{}^$".contains(char) {
            pattern.push('\\');
        }
        pattern.push(char);
    }
    pattern + AND_BELOW
}

/// The path of a rule that is a copy, and how the rule compares it.
fn copied_path(rule: &Value) -> Option<(SitePath, Case)> {
    let [one] = rule.items("/matches") else { return None };
    let PathMatch::Regex(found) = PathMatch::read(one) else { return None };
    if !rule.text("/name").is_some_and(is_own_name) {
        return None;
    }

    let case = [Case::Ignored, Case::Exact].into_iter().find(|case| found.starts_with(flag(*case)))?;
    let escaped = found.strip_prefix(flag(case))?.strip_suffix(AND_BELOW)?;
    let path = SitePath::from_match(&escaped.replace('\\', ""));
    (pattern(&path, case) == found).then_some((path, case))
}

/// The rules of a route that are no copies.
pub(super) fn originals(route: &Manifest) -> impl Iterator<Item = &Value> {
    route.value.items(RULES).iter().filter(|rule| copied_path(rule).is_none())
}

fn with_name(rule: &Value, name: &str) -> Value {
    let mut rule = rule.clone();
    rule.set("/name", name.into());
    rule
}

/// What a rule and its copy have in common, apart from their matches.
fn common_part(rule: &Value) -> Value {
    let mut rule = rule.clone();
    clear_removal(&mut rule);
    rule.unset("/name");
    rule
}

/// A route that only redirects a whole host, as that of `www` does, has nothing to protect.
fn protectable_routes(site: &Scope<'_>) -> Vec<Manifest> {
    let mut routes = site.serving_routes();
    routes.retain(|route| route.serves() || !route.value.has("/spec/hostnames"));
    routes
}

/// The copies that these settings need.
pub(super) fn copies(site: &Scope<'_>, settings: &PathSettings) -> Vec<RuleCopy> {
    let routes = protectable_routes(site);
    let protected = copies_for(&routes, &Vec::from_iter(settings.protected_paths()), Case::Ignored);

    // Below a path without the login, a longer protected path outranks that path's copy. So it needs one of its own.
    let mut open = Vec::new();
    for copy in &protected {
        for path in settings.no_login.iter().filter_map(|open| copy.path.respelt_below(open)) {
            open.push(copy.for_path(&path, Case::Exact));
        }
    }
    open.extend(copies_for(&routes, &Vec::from_iter(&settings.no_login), Case::Exact));
    open.retain(|copy| settings.access(&copy.path, Case::Exact).no_login.is_some());

    let mut copies: Vec<RuleCopy> = Vec::new();
    for copy in protected.into_iter().chain(open) {
        if !copies.iter().any(|other| other.is_for(&copy.route, &copy.rule)) {
            copies.push(copy);
        }
    }
    copies
}

/// A copy of each rule that serves one of these paths, or a prefix below one.
fn copies_for(routes: &[Manifest], paths: &[&SitePath], case: Case) -> Vec<RuleCopy> {
    let mut copies = Vec::new();
    for route in routes {
        for rule in originals(route) {
            for one in matches(rule) {
                let PathMatch::Prefix(prefix) = PathMatch::read(&one) else { continue };
                let prefix = compared(&prefix, case);

                for path in paths {
                    if path.is_within(&prefix) && !is_outranked(route, &prefix, path, case, routes) {
                        copies.push(RuleCopy::new(route, rule, &one).for_path(path, case));
                    }
                }
                if paths.iter().any(|path| prefix.is_within(path)) {
                    copies.push(RuleCopy::new(route, rule, &one).for_path(&prefix, case));
                }
            }
        }
    }
    copies
}

/// A path in the form in which rules of this kind compare it.
fn compared(path: &SitePath, case: Case) -> SitePath {
    match case {
        Case::Ignored => path.to_lowercase(),
        Case::Exact => path.clone(),
    }
}

/// Whether a longer prefix takes all the requests for `path` from `prefix`.
fn is_outranked(
    route: &Manifest,
    prefix: &SitePath,
    path: &SitePath,
    case: Case,
    routes: &[Manifest],
) -> bool {
    let rivals =
        routes.iter().filter(|it| it.value.at("/spec/hostnames") == route.value.at("/spec/hostnames"));
    let prefixes = rivals.flat_map(originals).flat_map(matches).filter_map(|one| plain_prefix(&one));
    prefixes
        .map(|it| compared(&it, case))
        .any(|it| it != *prefix && it.is_within(prefix) && path.is_within(&it))
}

impl RuleCopy {
    /// One match of a rule, before [`Self::for_path`] gives it its path.
    fn new(route: &Manifest, original: &Value, one: &Value) -> RuleCopy {
        let mut rule = common_part(original);
        rule.set("/matches", json!([one]));
        let original_name = original.text("/name").map(str::to_owned);
        RuleCopy { route: route.id.clone(), path: SitePath::ROOT, case: Case::Ignored, original_name, rule }
    }

    fn for_path(&self, path: &SitePath, case: Case) -> RuleCopy {
        let mut rule = self.rule.clone();
        rule.set("/matches/0/path", json!({"type": "RegularExpression", "value": pattern(path, case)}));
        let original_name = self.original_name.clone();
        RuleCopy { route: self.route.clone(), path: path.clone(), case, original_name, rule }
    }

    /// Whether it matches the same requests as a rule of this route.
    fn is_for(&self, route: &ObjectId, rule: &Value) -> bool {
        self.route == *route && self.rule.at("/matches") == rule.at("/matches")
    }
}

/// Gives each route the rules that the settings need. `before` has the copies that were needed before the change.
pub(super) fn update(
    site: &mut Scope<'_>,
    settings: &PathSettings,
    before: &[RuleCopy],
) -> Result<Vec<TargetedRule>, FatalError> {
    let after = copies(site, settings);
    let mut targeted = Vec::new();
    for route in protectable_routes(site) {
        let mut rules = Vec::new();
        for rule in route.value.items(RULES) {
            if copied_path(rule).is_some() {
                rules.extend(updated_copy(site, &route, rule, before, &after)?);
            } else {
                rules.push(rule.clone());
            }
        }
        for copy in after.iter().filter(|copy| copy.route == route.id) {
            check_copy(site, &route, copy)?;
            if !rules.iter().any(|rule| copy.is_for(&route.id, rule)) {
                let access = settings.access(&copy.path, copy.case);
                let name = rule_name(&rules, &access, &copy.path);
                rules.push(with_name(&copy.rule, &name));
            }
        }
        targeted.extend(targeted_rules(site, &route, &mut rules, settings)?);
        if rules != route.value.items(RULES) {
            site.update(&route.id, |route| route.set(RULES, rules.into()))?;
        }
    }
    Ok(targeted)
}

fn rule_name(rules: &[Value], access: &PathAccess, path: &SitePath) -> String {
    let is_taken = |name: &str| rules.iter().any(|rule| rule.text("/name") == Some(name));
    // The word `path` keeps the prefix whole if the path has only punctuation.
    let has_word = path.to_string().contains(|char: char| char.is_ascii_alphanumeric());
    free_name(&format!("{}{path}{}", name_prefix(access), if has_word { "" } else { "path" }), is_taken)
}

/// What becomes of a copy. One that differs from its original has the user's edits, or the original has, and so it stays.
fn updated_copy(
    site: &mut Scope<'_>,
    route: &Manifest,
    rule: &Value,
    before: &[RuleCopy],
    after: &[RuleCopy],
) -> Result<Option<Value>, FatalError> {
    let [old, new] =
        [before, after].map(|all| all.iter().find(|it| it.is_for(&route.id, rule)).map(|it| &it.rule));
    let name = rule.text("/name").unwrap_or_default();
    let current = common_part(rule);
    if new == Some(&current) {
        return Ok(Some(rule.clone()));
    }
    if old == Some(&current) {
        return Ok(new.map(|rule| with_name(rule, name)));
    }
    if old.is_some() && new.is_some() && old != new {
        return Err(route
            .obstacle(format!("has a rule {name} that differs from the rule that it copies"))
            .hint("make the two alike first"));
    }
    site.notes.push(format!("{}, and stays as it is", differs(route, rule)));
    Ok(Some(rule.clone()))
}

fn differs(route: &Manifest, rule: &Value) -> String {
    format!(
        "the rule {} of {route} differs from the rule that it copied",
        rule.text("/name").unwrap_or_default()
    )
}

/// A sentence for each copy that is not what it would be now.
pub(super) fn differing_copies(site: &Scope<'_>, settings: &PathSettings) -> Vec<String> {
    let wanted = copies(site, settings);
    let mut sentences = Vec::new();
    for route in protectable_routes(site) {
        let is_current =
            |rule: &Value| wanted.iter().any(|it| it.route == route.id && it.rule == common_part(rule));
        let found =
            route.value.items(RULES).iter().filter(|rule| copied_path(rule).is_some() && !is_current(rule));
        sentences.extend(found.map(|rule| differs(&route, rule)));
    }
    sentences
}

/// A copy must do all that its original does.
fn check_copy(site: &Scope<'_>, route: &Manifest, copy: &RuleCopy) -> Result<(), FatalError> {
    if copy.rule.to_string().contains("\"ReplacePrefixMatch\"") {
        return Err(route
            .obstacle(format!(
                "rewrites a prefix of {}, which a rule that matches by an expression cannot",
                copy.path
            ))
            .hint(
                "rewrite it with an HTTPRouteFilter's ReplaceRegexMatch, or attach a SecurityPolicy by hand",
            ));
    }
    let Some(name) = copy.original_name.as_deref() else { return Ok(()) };
    let is_of_original = |policy: &&Manifest| policy.targets().any(|it| it == (route.id.clone(), Some(name)));
    match site.folder.manifests().find(is_of_original) {
        Some(policy) => Err(would_be_replaced(site, policy, &copy.path)),
        None => Ok(()),
    }
}

fn would_be_replaced(site: &Scope<'_>, policy: &Manifest, path: &SitePath) -> FatalError {
    policy
        .obstacle(format!(
            "would no longer apply to {path}, since a rule's policy merges only with the Gateway's"
        ))
        .hint(format!(
            "target the Gateway {} with it, so that it covers the whole site, or remove it",
            site.id.name
        ))
}

/// The rules of a route that need the policy of a path. Those for exact paths get a name, or lose the one that they got.
fn targeted_rules(
    site: &Scope<'_>,
    route: &Manifest,
    rules: &mut [Value],
    settings: &PathSettings,
) -> Result<Vec<TargetedRule>, FatalError> {
    let mut targeted = Vec::new();
    for index in 0..rules.len() {
        let Some(mut rule) = rules.get(index).cloned() else { continue };
        let is_exact = matches(&rule).iter().all(|one| matches!(PathMatch::read(one), PathMatch::Exact(_)));
        let access = access_of_rule(route, &rule, settings)?;

        if !access.is_empty() {
            let path = access.path();
            let name = rule.text("/name").map_or_else(|| rule_name(rules, &access, &path), str::to_owned);
            refuse_other_policy(site, route, &name, &path)?;
            rule.set("/name", name.as_str().into());
            targeted.push(TargetedRule { access, route: route.id.clone(), name });
        } else if is_exact && rule.text("/name").is_some_and(is_own_name) {
            rule.unset("/name");
        }

        if let Some(slot) = rules.get_mut(index) {
            *slot = rule;
        }
    }
    Ok(targeted)
}

fn refuse_other_policy(
    site: &Scope<'_>,
    route: &Manifest,
    rule: &str,
    path: &SitePath,
) -> Result<(), FatalError> {
    let is_handwritten = |policy: &&Manifest| path_of(policy).is_none() && PathAccess::read(policy).is_none();
    let covers = |policy: &&Manifest| {
        policy.targets().any(|(target, section)| target == route.id && section.is_none_or(|it| it == rule))
    };
    match site.folder.manifests_of_kind(SECURITY_POLICY).filter(is_handwritten).find(covers) {
        Some(policy) => Err(would_be_replaced(site, policy, path)),
        None => Ok(()),
    }
}

/// The settings that a rule itself must have.
fn access_of_rule(route: &Manifest, rule: &Value, settings: &PathSettings) -> Result<PathAccess, FatalError> {
    if let Some((path, case)) = copied_path(rule) {
        return Ok(settings.access(&path, case));
    }

    let mut needed = Vec::new();
    for one in matches(rule) {
        needed.push(match PathMatch::read(&one) {
            PathMatch::Prefix(_) => PathAccess::default(),
            PathMatch::Exact(path) => settings.access(&path, Case::Exact),
            PathMatch::Regex(own) => {
                refuse_overlap(route, own, settings)?;
                PathAccess::default()
            }
        });
    }

    let Some(access) = needed.iter().find(|access| !access.is_empty()) else {
        return Ok(PathAccess::default());
    };
    if needed.iter().any(|other| other != access) {
        return Err(route
            .obstacle(format!(
                "has a rule that matches an exact path below {}, and other paths too",
                access.path()
            ))
            .hint("give that match a rule of its own"));
    }
    Ok(access.clone())
}

/// Of two expressions the longer one wins, so the user's would either bypass a path's settings or lose its requests.
fn refuse_overlap(route: &Manifest, own: &str, settings: &PathSettings) -> Result<(), FatalError> {
    let passwords = settings.passwords.keys().map(|path| ("a password on", path, Case::Ignored));
    let allow_lists = settings.allow_lists.keys().map(|path| ("an allow list on", path, Case::Ignored));
    let without_login = settings.no_login.iter().map(|path| ("--no-login", path, Case::Exact));

    let own_paths = Paths::Regex(own.to_owned());
    for (setting, path, case) in passwords.chain(allow_lists).chain(without_login) {
        if own_paths.may_overlap(&Paths::Regex(pattern(path, case))) {
            return Err(route
                .obstacle(format!("has the regular expression {own}, which competes with {setting} {path}"))
                .hint(format!(
                    "change it so that it matches nothing below {path}, or attach a SecurityPolicy by hand"
                )));
        }
    }
    Ok(())
}
