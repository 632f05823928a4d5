//! The rules to which the password of a path attaches.
//!
//! Only a regular expression ignores case, and it outranks every prefix. So each rule that serves the path, or a prefix below
//! it, gets a copy that matches by an expression. A longer expression comes first, which keeps the order of the prefixes. An
//! exact path outranks them all, so its rule is protected itself. The copies are in the route of their originals, whose
//! hostnames, annotations and other policies therefore apply.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::folder::free_name;
use super::manifest::{Manifest, ObjectId, RULES, SECURITY_POLICY};
use super::password_header::clear_removal;
use super::passwords::{PasswordSpecs, path_of};
use super::rules::{PathMatch, matches, plain_prefix};
use super::scope::Scope;
use super::settings::SitePath;
use crate::samples::Paths;

/// What the names that are given here begin with.
const NAME_PREFIX: &str = "password-";
const IGNORE_CASE: &str = "(?i)";
const AND_BELOW: &str = "(/.*)?";

/// A rule that a password needs.
pub(super) struct RuleCopy {
    route: ObjectId,
    path: SitePath,
    original_name: Option<String>,
    /// Without a name.
    rule: Value,
}

/// A rule that a password's policy must target.
pub(super) struct ProtectedRule {
    pub(super) password: SitePath,
    pub(super) route: ObjectId,
    pub(super) name: String,
}

pub(super) fn is_own_name(name: &str) -> bool {
    name.starts_with(NAME_PREFIX)
}

/// The expression for a path and everything below it, in any case.
pub(super) fn pattern(path: &SitePath) -> String {
    let mut pattern = IGNORE_CASE.to_owned();
    for char in path.to_string().chars() {
        if r"\.+*?()|[]{}^$".contains(char) {
            pattern.push('\\');
        }
        pattern.push(char);
    }
    pattern + AND_BELOW
}

/// The path of a rule that is a copy.
fn copied_path(rule: &Value) -> Option<SitePath> {
    let [one] = rule.items("/matches") else { return None };
    let PathMatch::Regex(found) = PathMatch::of(one) else { return None };
    let path =
        SitePath::of_match(&found.strip_prefix(IGNORE_CASE)?.strip_suffix(AND_BELOW)?.replace('\\', ""));
    (rule.text("/name").is_some_and(is_own_name) && pattern(&path) == found).then_some(path)
}

fn originals(route: &Manifest) -> impl Iterator<Item = &Value> {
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

/// The password that a path asks for: the one with the longest path.
fn password_for<'p>(path: &SitePath, passwords: &'p PasswordSpecs) -> Option<&'p SitePath> {
    passwords.keys().rfind(|password| path.to_lowercase().is_within(password))
}

/// A route that only redirects a whole host, as that of `www` does, has nothing to protect.
fn protectable_routes(site: &Scope<'_>) -> Vec<Manifest> {
    let mut routes = site.serving_routes();
    routes.retain(|route| route.forwards() || !route.value.has("/spec/hostnames"));
    routes
}

/// The copies that these passwords need.
pub(super) fn copies(site: &Scope<'_>, passwords: &PasswordSpecs) -> Vec<RuleCopy> {
    let routes = protectable_routes(site);
    let mut copies: Vec<RuleCopy> = Vec::new();
    for route in &routes {
        for (rule, one) in
            originals(route).flat_map(|rule| matches(rule).into_iter().map(move |it| (rule, it)))
        {
            let PathMatch::Prefix(prefix) = PathMatch::of(&one) else { continue };
            let prefix = prefix.to_lowercase();
            let is_served =
                |path: &&SitePath| path.is_within(&prefix) && !is_outranked(route, &prefix, path, &routes);
            let own_path = password_for(&prefix, passwords).map(|_| &prefix);
            for path in passwords.keys().filter(is_served).chain(own_path) {
                let copy = RuleCopy::new(route, rule, &one, path);
                if !copies.iter().any(|other| other.is_for(&route.id, &copy.rule)) {
                    copies.push(copy);
                }
            }
        }
    }
    copies
}

/// Whether a longer prefix takes all the requests for `path` from `prefix`.
fn is_outranked(route: &Manifest, prefix: &SitePath, path: &SitePath, routes: &[Manifest]) -> bool {
    let rivals =
        routes.iter().filter(|it| it.value.at("/spec/hostnames") == route.value.at("/spec/hostnames"));
    let prefixes = rivals.flat_map(originals).flat_map(matches).filter_map(|one| plain_prefix(&one));
    prefixes
        .map(|it| it.to_lowercase())
        .any(|it| it != *prefix && it.is_within(prefix) && path.is_within(&it))
}

impl RuleCopy {
    fn new(route: &Manifest, original: &Value, one: &Value, path: &SitePath) -> RuleCopy {
        let mut one = one.clone();
        one.set("/path", json!({"type": "RegularExpression", "value": pattern(path)}));
        let mut rule = common_part(original);
        rule.set("/matches", json!([one]));
        let original_name = original.text("/name").map(str::to_owned);
        RuleCopy { route: route.id.clone(), path: path.clone(), original_name, rule }
    }

    /// Whether it matches the same requests as a rule of this route.
    fn is_for(&self, route: &ObjectId, rule: &Value) -> bool {
        self.route == *route && self.rule.at("/matches") == rule.at("/matches")
    }
}

/// Gives each route the rules that the passwords need. `before` has the copies that were needed before the change.
pub(super) fn update(
    site: &mut Scope<'_>,
    passwords: &PasswordSpecs,
    before: &[RuleCopy],
) -> Result<Vec<ProtectedRule>, FatalError> {
    let after = copies(site, passwords);
    let mut protected = Vec::new();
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
                rules.push(with_name(&copy.rule, &rule_name(&rules, &copy.path)));
            }
        }
        protected.extend(protect_rules(site, &route, &mut rules, passwords)?);
        if rules != route.value.items(RULES) {
            site.update(&route.id, |route| route.set(RULES, rules.into()))?;
        }
    }
    Ok(protected)
}

fn rule_name(rules: &[Value], path: &SitePath) -> String {
    let is_taken = |name: &str| rules.iter().any(|rule| rule.text("/name") == Some(name));
    // The word `path` keeps the prefix whole if the path has only punctuation.
    let has_word = path.to_string().contains(|char: char| char.is_ascii_alphanumeric());
    free_name(&format!("{NAME_PREFIX}{path}{}", if has_word { "" } else { "path" }), is_taken)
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
pub(super) fn differing_copies(site: &Scope<'_>, passwords: &PasswordSpecs) -> Vec<String> {
    let wanted = copies(site, passwords);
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
            .obstacle(format!("rewrites a prefix of {}, which a rule that ignores case cannot", copy.path))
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

/// The rules of a route that need a password. Those for exact paths get a name, or lose the one that they got.
fn protect_rules(
    site: &Scope<'_>,
    route: &Manifest,
    rules: &mut [Value],
    passwords: &PasswordSpecs,
) -> Result<Vec<ProtectedRule>, FatalError> {
    let mut protected = Vec::new();
    for index in 0..rules.len() {
        let Some(mut rule) = rules.get(index).cloned() else { continue };
        let is_exact = matches(&rule).iter().all(|one| matches!(PathMatch::of(one), PathMatch::Exact(_)));
        if let Some(password) = password_of_rule(route, &rule, passwords)? {
            let name = rule.text("/name").map_or_else(|| rule_name(rules, password), str::to_owned);
            refuse_other_policy(site, route, &name, password)?;
            rule.set("/name", name.as_str().into());
            protected.push(ProtectedRule { password: password.clone(), route: route.id.clone(), name });
        } else if is_exact && rule.text("/name").is_some_and(is_own_name) {
            rule.unset("/name");
        }
        if let Some(slot) = rules.get_mut(index) {
            *slot = rule;
        }
    }
    Ok(protected)
}

fn refuse_other_policy(
    site: &Scope<'_>,
    route: &Manifest,
    rule: &str,
    path: &SitePath,
) -> Result<(), FatalError> {
    let covers = |policy: &&Manifest| {
        policy.targets().any(|(target, section)| target == route.id && section.is_none_or(|it| it == rule))
    };
    match site.folder.of_kind(SECURITY_POLICY).filter(|it| path_of(it).is_none()).find(covers) {
        Some(policy) => Err(would_be_replaced(site, policy, path)),
        None => Ok(()),
    }
}

/// The password that a rule itself must ask for.
fn password_of_rule<'p>(
    route: &Manifest,
    rule: &Value,
    passwords: &'p PasswordSpecs,
) -> Result<Option<&'p SitePath>, FatalError> {
    if let Some(path) = copied_path(rule) {
        return Ok(password_for(&path, passwords));
    }
    let mut needed = Vec::new();
    for one in matches(rule) {
        needed.push(match PathMatch::of(&one) {
            PathMatch::Prefix(_) => None,
            PathMatch::Exact(path) => password_for(&path, passwords),
            PathMatch::Regex(own) => {
                refuse_overlap(route, own, passwords)?;
                None
            }
        });
    }
    let Some(password) = needed.iter().flatten().next().copied() else { return Ok(None) };
    if needed.iter().any(|other| *other != Some(password)) {
        return Err(route
            .obstacle(format!("has a rule that matches an exact path below {password}, and other paths too"))
            .hint("give that match a rule of its own"));
    }
    Ok(Some(password))
}

/// Of two expressions the longer one wins, so the user's would either bypass the password or lose its requests.
fn refuse_overlap(route: &Manifest, own: &str, passwords: &PasswordSpecs) -> Result<(), FatalError> {
    let own_paths = Paths::Regex(own.to_owned());
    match passwords.keys().find(|path| own_paths.may_overlap(&Paths::Regex(pattern(path)))) {
        Some(path) => Err(route
            .obstacle(format!("has the regular expression {own}, which competes with a password on {path}"))
            .hint(format!(
                "change it so that it matches nothing below {path}, or attach a SecurityPolicy by hand"
            ))),
        None => Ok(()),
    }
}
