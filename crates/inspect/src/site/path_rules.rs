//! Maintains the route rules that the policy of a path attaches to. `portcullis site` can give a path a password or an
//! allow list, which makes it *protected*, or exempt it from the site's login with `--no-login`, which makes it *open*.
//!
//! A password on `/admin` must cover `/ADMIN` too, but only a regular expression can ignore case. So each rule that
//! serves the path, or a prefix below it, gets a *copy* that matches by a regular expression, and the path's policy
//! targets the copies.
//!
//! This relies on the precedence of matches. An expression wins over every prefix, so a copy gets the requests instead
//! of its original. A longer expression wins over a shorter one, so the copies keep the order that their prefixes had.
//! An exact match wins over every expression, so a rule with an exact path is not copied, but targeted itself.
//!
//! A copy is added to the route of its original, so that route's hostnames, annotations and other policies apply to it.
//!
//! The copies for an open path do not ignore case, so that no more is opened than the user named. They start with the
//! flag `(?-i)`, which is one character longer than `(?i)`. So they win over a protected copy for the same path, but
//! still lose to a protected copy for a longer path.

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

/// The prefixes of the names of generated rules.
const PASSWORD_PREFIX: &str = "password-";
const ALLOW_LIST_PREFIX: &str = "allow-list-";
const NO_LOGIN_PREFIX: &str = "no-login-";

/// The end of an expression, which makes it match a path and everything below it.
const AND_BELOW: &str = "(/.*)?";

/// A copy of a rule that the settings of a path need.
pub(super) struct RuleCopy {
    route: ObjectId,
    path: SitePath,
    case: Case,
    original_name: Option<String>,
    /// The copied rule, without a name.
    rule: Value,
}

/// A rule that the policy of a path must target.
pub(super) struct TargetedRule {
    pub(super) access: PathAccess,
    pub(super) route: ObjectId,
    pub(super) name: String,
}

/// Whether this is a generated name, and not one that the user chose.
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

/// The flag with which an expression begins.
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

/// The path that a copy matches, and how it compares case. `None` if `rule` is not a copy.
fn copied_path(rule: &Value) -> Option<(SitePath, Case)> {
    let [only_match] = rule.items("/matches") else { return None };
    let PathMatch::Regex(expression) = PathMatch::read(only_match) else { return None };
    if !rule.text("/name").is_some_and(is_own_name) {
        return None;
    }

    let case = [Case::Ignored, Case::Exact].into_iter().find(|case| expression.starts_with(flag(*case)))?;
    let escaped = expression.strip_prefix(flag(case))?.strip_suffix(AND_BELOW)?;
    let path = SitePath::from_match(&escaped.replace('\\', ""));

    // Build the expression again from the path. If that gives something else, the user has edited the expression, and
    // it may match other paths.
    if pattern(&path, case) == expression { Some((path, case)) } else { None }
}

/// The rules of a route that are not copies.
pub(super) fn originals(route: &Manifest) -> impl Iterator<Item = &Value> {
    route.value.items(RULES).iter().filter(|rule| copied_path(rule).is_none())
}

fn with_name(rule: &Value, name: &str) -> Value {
    let mut rule = rule.clone();
    rule.set("/name", name.into());
    rule
}

/// A rule without the parts in which a copy may differ from its original: its name, and the generated header modifier
/// that keeps the password from the application.
fn comparable_part(rule: &Value) -> Value {
    let mut rule = rule.clone();
    clear_removal(&mut rule);
    rule.unset("/name");
    rule
}

/// The routes that need copies. A route that has `hostnames` and serves no content, such as the redirect from `www`, has
/// nothing to protect.
fn protectable_routes(site: &Scope<'_>) -> Vec<Manifest> {
    let mut routes = site.serving_routes();
    routes.retain(|route| route.serves() || !route.value.has("/spec/hostnames"));
    routes
}

/// The copies that these settings need.
pub(super) fn copies(site: &Scope<'_>, settings: &PathSettings) -> Vec<RuleCopy> {
    let routes = protectable_routes(site);
    let protected = copies_for(&routes, &Vec::from_iter(settings.protected_paths()), Case::Ignored);

    // Suppose that `/api` is open, and `/api/v1` has a protected copy, for example for an allow list. That copy is
    // longer, so it would win over the open copy of `/api`, and ask for the login again. So `/api/v1` needs an open
    // copy too.
    let mut open = Vec::new();
    for copy in &protected {
        for path in settings.no_login.iter().filter_map(|open| copy.path.respelt_below(open)) {
            open.push(copy.for_path(&path, Case::Exact));
        }
    }
    open.extend(copies_for(&routes, &Vec::from_iter(&settings.no_login), Case::Exact));

    // Drop the open copies for which a password on a longer path overrides the `--no-login`.
    open.retain(|copy| settings.access(&copy.path, Case::Exact).no_login.is_some());

    // Of several copies with the same match in one route, keep the first.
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
            for route_match in matches(rule) {
                let PathMatch::Prefix(prefix) = PathMatch::read(&route_match) else { continue };
                let prefix = case_folded(&prefix, case);

                // The rule serves the path itself, unless a longer prefix takes it.
                for path in paths {
                    if path.is_within(&prefix) && !is_outranked(route, &prefix, path, case, routes) {
                        copies.push(RuleCopy::new(route, rule, &route_match).for_path(path, case));
                    }
                }

                // The rule serves a prefix below one of the paths.
                if paths.iter().any(|path| prefix.is_within(path)) {
                    copies.push(RuleCopy::new(route, rule, &route_match).for_path(&prefix, case));
                }
            }
        }
    }
    copies
}

/// A path in the form in which a copy with this `case` compares it.
fn case_folded(path: &SitePath, case: Case) -> SitePath {
    match case {
        Case::Ignored => path.to_lowercase(),
        Case::Exact => path.clone(),
    }
}

/// Whether the rule for `prefix` gets no request for `path`, because a route for the same hostnames has a longer prefix
/// that also matches `path`.
fn is_outranked(
    route: &Manifest,
    prefix: &SitePath,
    path: &SitePath,
    case: Case,
    routes: &[Manifest],
) -> bool {
    let rivals =
        routes.iter().filter(|rival| rival.value.at("/spec/hostnames") == route.value.at("/spec/hostnames"));
    for rival_match in rivals.flat_map(originals).flat_map(matches) {
        let Some(rival_prefix) = plain_prefix(&rival_match) else { continue };
        let rival_prefix = case_folded(&rival_prefix, case);

        let is_longer = rival_prefix != *prefix && rival_prefix.is_within(prefix);
        if is_longer && path.is_within(&rival_prefix) {
            return true;
        }
    }
    false
}

impl RuleCopy {
    /// A copy of `original` with only one of its matches. [`Self::for_path`] must still give it its path.
    fn new(route: &Manifest, original: &Value, route_match: &Value) -> RuleCopy {
        let mut rule = comparable_part(original);
        rule.set("/matches", json!([route_match]));
        let original_name = original.text("/name").map(str::to_owned);
        RuleCopy { route: route.id.clone(), path: SitePath::ROOT, case: Case::Ignored, original_name, rule }
    }

    /// This copy, changed to match `path` and everything below it by an expression.
    fn for_path(&self, path: &SitePath, case: Case) -> RuleCopy {
        let mut rule = self.rule.clone();
        rule.set("/matches/0/path", json!({"type": "RegularExpression", "value": pattern(path, case)}));
        let original_name = self.original_name.clone();
        RuleCopy { route: self.route.clone(), path: path.clone(), case, original_name, rule }
    }

    /// Whether this copy is in `route`, and matches the same requests as `rule`.
    fn is_for(&self, route: &ObjectId, rule: &Value) -> bool {
        self.route == *route && self.rule.at("/matches") == rule.at("/matches")
    }
}

/// Gives each route the copies that the settings need, and returns the rules that policies must target.
///
/// `before` has the copies that were needed before the change.
pub(super) fn update(
    site: &mut Scope<'_>,
    settings: &PathSettings,
    before: &[RuleCopy],
) -> Result<Vec<TargetedRule>, FatalError> {
    let after = copies(site, settings);
    let mut targeted = Vec::new();
    for route in protectable_routes(site) {
        // Keep the originals, and update or drop each existing copy.
        let mut rules = Vec::new();
        for rule in route.value.items(RULES) {
            if copied_path(rule).is_some() {
                rules.extend(updated_copy(site, &route, rule, before, &after)?);
            } else {
                rules.push(rule.clone());
            }
        }

        // Add the missing copies.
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

/// A name for the rule that gives `path` the settings in `access`, which none of `rules` has.
fn rule_name(rules: &[Value], access: &PathAccess, path: &SitePath) -> String {
    // Punctuation is dropped from names. If the path has nothing else, the prefix would lose its final hyphen.
    let has_routing_word = path.to_string().contains(|char: char| char.is_ascii_alphanumeric());
    let filler = if has_routing_word { "" } else { "path" };

    let preferred_name = format!("{}{path}{filler}", name_prefix(access));
    free_name(&preferred_name, |name| rules.iter().any(|rule| rule.text("/name") == Some(name)))
}

/// What the existing copy `rule` becomes. `None` if it is no longer needed.
///
/// `before` and `after` have the copies that are needed before and after the change. If `rule` equals neither version,
/// the user has edited it or its original. That is an error if both versions exist and differ, since the change would
/// have to overwrite the edit. Otherwise the copy is kept as it is, with a note.
fn updated_copy(
    site: &mut Scope<'_>,
    route: &Manifest,
    rule: &Value,
    before: &[RuleCopy],
    after: &[RuleCopy],
) -> Result<Option<Value>, FatalError> {
    let old = before.iter().find(|copy| copy.is_for(&route.id, rule)).map(|copy| &copy.rule);
    let new = after.iter().find(|copy| copy.is_for(&route.id, rule)).map(|copy| &copy.rule);
    let name = rule.text("/name").unwrap_or_default();
    let current = comparable_part(rule);

    // The copy is already what is needed.
    if new == Some(&current) {
        return Ok(Some(rule.clone()));
    }

    // The copy is as it was generated, so it is safe to replace or drop.
    if old == Some(&current) {
        return Ok(new.map(|rule| with_name(rule, name)));
    }

    if old.is_some() && new.is_some() && old != new {
        return Err(route
            .obstacle(format!("has a rule {name} that differs from the rule that it copies"))
            .hint("make the two alike first"));
    }
    site.notes.push(format!("{}, and stays as it is", difference_note(route, rule)));
    Ok(Some(rule.clone()))
}

/// The sentence that says that the copy `rule` differs from its original.
fn difference_note(route: &Manifest, rule: &Value) -> String {
    format!(
        "the rule {} of {route} differs from the rule that it copied",
        rule.text("/name").unwrap_or_default()
    )
}

/// A sentence for each existing copy that differs from what would be generated now.
pub(super) fn differing_copies(site: &Scope<'_>, settings: &PathSettings) -> Vec<String> {
    let expected_copies = copies(site, settings);
    let mut sentences = Vec::new();
    for route in protectable_routes(site) {
        for rule in route.value.items(RULES).iter().filter(|rule| copied_path(rule).is_some()) {
            let current = comparable_part(rule);
            if !expected_copies.iter().any(|copy| copy.route == route.id && copy.rule == current) {
                sentences.push(difference_note(&route, rule));
            }
        }
    }
    sentences
}

/// Fails if a copy could not behave like its original. There are two cases. `ReplacePrefixMatch` does not work with a
/// regular expression. And a policy that targets the original rule by name would not apply to the copy.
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
    match site.folder.manifests().find(|policy| policy.has_exact_target(&route.id, Some(name))) {
        Some(policy) => Err(replaced_policy_error(site, policy, &copy.path)),
        None => Ok(()),
    }
}

/// The error for a handwritten `policy` that would stop applying to `path` once the path gets a generated policy.
fn replaced_policy_error(site: &Scope<'_>, policy: &Manifest, path: &SitePath) -> FatalError {
    policy
        .obstacle(format!(
            "would no longer apply to {path}, since a rule's policy merges only with the Gateway's"
        ))
        .hint(format!(
            "target the Gateway {} with it, so that it covers the whole site, or remove it",
            site.id.name
        ))
}

/// Selects the `rules` of a route that need the policy of a path.
///
/// A policy targets a rule by name. So a rule for exact paths gets a name if it has none, and loses that name again
/// when it needs no policy any more.
fn targeted_rules(
    site: &Scope<'_>,
    route: &Manifest,
    rules: &mut [Value],
    settings: &PathSettings,
) -> Result<Vec<TargetedRule>, FatalError> {
    let mut targeted = Vec::new();

    // Work on a clone of each rule, because `rule_name` has to look at all `rules`.
    for index in 0..rules.len() {
        let Some(mut rule) = rules.get(index).cloned() else { continue };
        let is_exact = matches(&rule)
            .iter()
            .all(|route_match| matches!(PathMatch::read(route_match), PathMatch::Exact(_)));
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

/// Fails if a SecurityPolicy that the user wrote applies to the rule named `rule_name`, or to its whole route.
fn refuse_other_policy(
    site: &Scope<'_>,
    route: &Manifest,
    rule_name: &str,
    path: &SitePath,
) -> Result<(), FatalError> {
    for policy in site.folder.manifests_of_kind(SECURITY_POLICY) {
        let is_handwritten = path_of(policy).is_none() && PathAccess::read(policy).is_none();
        let covers_rule =
            policy.has_exact_target(&route.id, None) || policy.has_exact_target(&route.id, Some(rule_name));
        if is_handwritten && covers_rule {
            return Err(replaced_policy_error(site, policy, path));
        }
    }
    Ok(())
}

/// The settings that a rule itself must get from a policy. A rule for a prefix needs none, since its copies get them.
///
/// Fails if the rule's matches need different settings.
fn access_of_rule(route: &Manifest, rule: &Value, settings: &PathSettings) -> Result<PathAccess, FatalError> {
    if let Some((path, case)) = copied_path(rule) {
        return Ok(settings.access(&path, case));
    }

    let mut needed_by_match = Vec::new();
    for route_match in matches(rule) {
        needed_by_match.push(match PathMatch::read(&route_match) {
            PathMatch::Prefix(_) => PathAccess::default(),
            PathMatch::Exact(path) => settings.access(&path, Case::Exact),
            PathMatch::Regex(expression) => {
                refuse_overlap(route, expression, settings)?;
                PathAccess::default()
            }
        });
    }

    let Some(access) = needed_by_match.iter().find(|access| !access.is_empty()) else {
        return Ok(PathAccess::default());
    };
    if needed_by_match.iter().any(|other| other != access) {
        return Err(route
            .obstacle(format!(
                "has a rule that matches an exact path below {}, and other paths too",
                access.path()
            ))
            .hint("give that match a rule of its own"));
    }
    Ok(access.clone())
}

/// Fails if the user's regular `expression` may match a path that has settings.
///
/// Of two expressions, the longer one wins. If the user's expression won, its requests would bypass the path's
/// settings. If the copy won, the user's rule would lose those requests.
fn refuse_overlap(route: &Manifest, expression: &str, settings: &PathSettings) -> Result<(), FatalError> {
    let passwords = settings.passwords.keys().map(|path| ("a password on", path, Case::Ignored));
    let allow_lists = settings.allow_lists.keys().map(|path| ("an allow list on", path, Case::Ignored));
    let without_login = settings.no_login.iter().map(|path| ("--no-login", path, Case::Exact));

    let matched_paths = Paths::Regex(expression.to_owned());
    for (setting, path, case) in passwords.chain(allow_lists).chain(without_login) {
        if matched_paths.may_overlap(&Paths::Regex(pattern(path, case))) {
            return Err(route
                .obstacle(format!(
                    "has the regular expression {expression}, which competes with {setting} {path}"
                ))
                .hint(format!(
                    "change it so that it matches nothing below {path}, or attach a SecurityPolicy by hand"
                )));
        }
    }
    Ok(())
}
