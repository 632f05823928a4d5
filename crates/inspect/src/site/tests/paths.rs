//! Allow lists of paths, paths and addresses without the login, and the users of single sign-on.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;

/// Within `10.0.0.0/8`, but not within the allow list of any path.
const ELSEWHERE_INSIDE: &str = "10.9.0.1";

fn path_list(path: &str, network: &str) -> Edit {
    Edit::PathAllowList(path.parse().unwrap(), vec![network.parse().unwrap()])
}

fn no_login(path: &str) -> Edit {
    Edit::NoLogin(path.parse().unwrap())
}

fn no_login_from(network: &str) -> Edit {
    Edit::NoLoginFrom(vec![network.parse().unwrap()])
}

fn oidc(issuer: &str) -> Edit {
    Edit::Oidc(Some(Oidc { issuer: issuer.into(), client_id: "wiki".into(), client_secret: "s".into() }))
}

fn users(list: &[&str]) -> Edit {
    Edit::OidcUsers(list.iter().map(|users| users.parse().unwrap()).collect())
}

impl Gateway {
    /// The kinds of authentication that a request must pass, or the status of the gateway's own response.
    fn logins(&self, path: &str, client: &str) -> String {
        let explained = self.explain(&format!("https://{HOST}{path}"), client);
        if explained.has("/status") {
            return explained["status"].to_string();
        }
        let kinds = explained.items("/filters").iter().filter_map(|filter| filter.text("/type"));
        kinds.filter(|kind| ["BasicAuth", "Oidc", "Jwt"].contains(kind)).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn a_path_without_the_login_is_open_only_as_it_is_spelt_and_keeps_the_allow_list() {
    let sites = Sites::new();
    sites.set(&Settings { allow_list: allow("10.0.0.0/8").allow_list, ..password("/", "ann") }).unwrap();
    sites.change(&[no_login("/api")]).unwrap();

    let gateway = sites.gateway();
    for (path, expected) in [
        ("/api", ""),
        ("/api/v1/a%2Fb", ""),
        ("/apis", "BasicAuth"),
        ("/API", "BasicAuth"),
        ("/api/../admin", "BasicAuth"),
        ("/api/..;/admin", "400"),
        ("/api/..%2Fadmin", "400"),
    ] {
        assert_eq!(gateway.logins(path, INSIDE), expected, "{path}");
    }
    assert_eq!(gateway.logins("/api", OUTSIDE), "403");
}

#[test]
fn beside_a_path_without_the_login_the_other_paths_are_blocked_if_the_login_goes_missing() {
    let sites = Sites::new();
    sites
        .set(&Settings { applications: application("/blog=4000").applications, ..password("/", "ann") })
        .unwrap();
    sites.change(&[no_login("/api")]).unwrap();

    sites.edit("gateway.yaml", |text| {
        text.replace("kind: Gateway\n      name: web", "kind: Gateway\n      name: renamed")
    });
    let offline = Offline::read(&[sites.root().to_owned()], false, ServingOptions::default());
    let explainer = Explainer::new(&offline.resolver.resolved().model);
    let gateway = Gateway { explainer, folder: Folder::read(sites.root()).unwrap() };
    assert_eq!(["/", "/blog"].map(|path| gateway.logins(path, INSIDE)), ["500", "500"]);
}

#[test]
fn the_exceptions_from_a_login_go_with_the_last_login() {
    let sites = Sites::new();
    let original = sites.files();
    sites.set(&password("/", "ann")).unwrap();
    sites.change(&[no_login("/api"), no_login_from("10.0.0.0/24")]).unwrap();

    sites.unset(Edit::NoPassword(SitePath::ROOT)).unwrap();
    assert_eq!(sites.files(), original);
}

#[test]
fn the_rules_for_users_follow_every_other_setting_in_any_order() {
    let settings = [
        vec![users(&["group:staff", "ann@example.com", "@example.org"])],
        vec![path_list("/admin", "10.0.0.0/24"), no_login("/api")],
        vec![no_login_from("10.0.0.0/16")],
    ];
    let rules_after = |order: [usize; 3]| {
        let sites = Sites::new();
        sites.change(&[oidc("https://id.example.com")]).unwrap();
        for index in order {
            sites.change(&settings[index]).unwrap();
        }
        sites.set(&allow("10.0.0.0/8")).unwrap();
        sites.change(&[oidc("https://id.example.com/realms/main")]).unwrap();
        assert!(!list(sites.root(), Paint::PLAIN).unwrap().contains("warning"));

        let mut rules = BTreeMap::new();
        for policy in sites.gateway().folder.manifests_of_kind("SecurityPolicy") {
            let summary = policy.value.items("/spec/authorization/rules").iter().map(|rule| {
                let values = rule.at("/principal/jwt/claims/0/values");
                format!("{} {values} {}", rule.at("/principal/clientCIDRs"), rule.has("/cel"))
            });
            rules.insert(policy.id.name.clone(), summary.collect::<Vec<_>>().join("; ").replace('"', ""));
        }
        rules
    };

    let with_users = |without_login: &str, allowed: &str| {
        format!(
            "[{without_login}] null false; [{allowed}] [staff,/staff] false; [{allowed}] [ann@example.com] true; \
             [{allowed}] null true"
        )
    };
    let expected = BTreeMap::from([
        ("web-access".to_owned(), with_users("10.0.0.0/16", "10.0.0.0/8")),
        ("app-allow-list-admin".to_owned(), with_users("10.0.0.0/24", "10.0.0.0/24")),
        ("app-no-login-api".to_owned(), "[10.0.0.0/8] null false".to_owned()),
    ]);
    for order in [[0, 1, 2], [2, 1, 0], [1, 0, 2]] {
        assert_eq!(rules_after(order), expected, "{order:?}");
    }
}

#[test]
fn removing_single_sign_on_removes_its_users_and_keeps_the_allow_lists() {
    let sites = Sites::new();
    sites.change(&[path_list("/admin", "10.0.0.0/24")]).unwrap();
    let before = sites.files();
    sites.change(&[oidc("https://id.example.com"), users(&["group:staff"]), no_login("/api")]).unwrap();
    assert_eq!(["/", "/api"].map(|path| sites.gateway().logins(path, OUTSIDE)), ["Oidc Jwt", ""]);

    sites.change(&[Edit::Oidc(None)]).unwrap();
    assert_eq!(sites.files(), before);
}

#[test]
fn what_would_open_more_than_it_says_is_refused_with_a_hint() {
    let sites = Sites::new();
    sites.set(&Settings { allow_list: allow("10.0.0.0/8").allow_list, ..password("/admin", "ann") }).unwrap();
    sites.change(&[path_list("/admin", "10.0.0.0/24")]).unwrap();
    let before = sites.files();

    let sign_on = || oidc("https://id.example.com");
    for (edits, expected) in [
        (vec![path_list("/hook", "192.0.2.0/24")], "has 192.0.2.0/24, which that of / does not allow"),
        (vec![path_list("/Admin/x", "10.1.0.0/24")], "has 10.1.0.0/24, which that of /admin does not allow"),
        (vec![no_login("/api")], "no login covers /api"),
        (vec![no_login("/admin")], "/admin cannot have both a password and --no-login"),
        (vec![no_login_from("10.0.0.0/8")], "has no login for the whole site"),
        (vec![users(&["group:staff"])], "has no single sign-on"),
        (vec![sign_on(), no_login("/")], "--no-login needs a path below /"),
        (vec![sign_on(), no_login("/oauth2")], "covers /oauth2/callback"),
        (vec![sign_on(), no_login_from("0.0.0.0/0")], "would let everyone skip the login"),
        (vec![Edit::PathAllowList("/other".parse().unwrap(), Vec::new())], "has no allow list on /other"),
    ] {
        let error = sites.change(&edits).expect_err(expected);
        assert!(error.contains(expected), "{expected}: {error}");
    }
    assert!(sites.set(&allow("10.1.0.0/16")).unwrap_err().contains("which that of / does not allow"));
    assert_eq!(sites.files(), before);
}

#[test]
fn a_paths_rules_that_the_user_has_changed_are_not_overwritten() {
    let sites = Sites::new();
    sites.change(&[path_list("/admin", "10.0.0.0/24")]).unwrap();
    let rule = "      - name: site-allow-list\n";
    let denial = "      - {action: Deny, principal: {clientCIDRs: [10.0.0.1/32]}}\n";
    sites.edit("app.yaml", |text| text.replace(rule, &format!("{denial}{rule}")));

    for settings in [allow("10.0.0.0/8"), application("/admin/api=4000")] {
        assert!(sites.set(&settings).unwrap_err().contains("no longer follow from the site's settings"));
    }
    assert_eq!(sites.gateway().fate("/admin", INSIDE), "403");
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PathSetting {
    Password(&'static str),
    AllowList(&'static str),
    NoLogin(&'static str),
    Application(&'static str),
}

const PATH_SETTINGS: [PathSetting; 10] = [
    PathSetting::Password("/a"),
    PathSetting::Password("/a/b/c"),
    PathSetting::AllowList("/a"),
    PathSetting::AllowList("/a/b/c/d"),
    PathSetting::AllowList("/x/y"),
    PathSetting::NoLogin("/a/b"),
    PathSetting::NoLogin("/x"),
    PathSetting::NoLogin("/X"),
    PathSetting::Application("/a/b/e"),
    PathSetting::Application("/x"),
];

impl PathSetting {
    fn turn(self, sites: &Sites, is_on: bool) {
        let parsed = |path: &str| path.parse::<SitePath>().unwrap();
        let result = match (self, is_on) {
            (PathSetting::Password(path), true) => sites.set(&password(path, "bob")),
            (PathSetting::Password(path), false) => sites.unset(Edit::NoPassword(parsed(path))),
            (PathSetting::AllowList(path), true) => sites.change(&[path_list(path, "10.0.0.0/24")]),
            (PathSetting::AllowList(path), false) => {
                sites.change(&[Edit::PathAllowList(parsed(path), Vec::new())])
            }
            (PathSetting::NoLogin(path), true) => sites.change(&[no_login(path)]),
            (PathSetting::NoLogin(path), false) => sites.change(&[Edit::Login(parsed(path))]),
            (PathSetting::Application(path), true) => sites.set(&application(&format!("{path}=4000"))),
            (PathSetting::Application(path), false) => sites.unset(Edit::NoApplication(parsed(path))),
        };
        result.unwrap();
    }
}

/// What the manual says of a request to a site with a password on `/`.
fn expected_logins(settings: &BTreeSet<PathSetting>, path: &str, client: &str) -> &'static str {
    let is_within = |path: &str, prefix: &str| format!("{path}/").starts_with(&format!("{prefix}/"));
    let lowercase = path.to_lowercase();

    let mut longest = (0, "BasicAuth");
    for setting in settings {
        match *setting {
            PathSetting::AllowList(own) if is_within(&lowercase, own) && client != INSIDE => return "403",
            PathSetting::Password(own) if is_within(&lowercase, own) => {
                longest = longest.max((own.len(), "BasicAuth"));
            }
            PathSetting::NoLogin(own) if is_within(path, own) => longest = longest.max((own.len(), "")),
            _ => {}
        }
    }
    longest.1
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 6, rng_seed: RngSeed::Fixed(97), failure_persistence: None, max_shrink_iters: 30, ..ProptestConfig::default()
    })]

    #[test]
    fn settings_of_paths_combine_in_any_order_and_removing_them_restores_the_files(
        toggled in prop::collection::vec(select(&PATH_SETTINGS[..]), 6..12)
    ) {
        let sites = Sites::new();
        sites.set(&password("/", "ann")).unwrap();
        let original = sites.files();

        let mut settings = BTreeSet::new();
        for setting in toggled {
            let is_on = settings.insert(setting) || !settings.remove(&setting);
            setting.turn(&sites, is_on);

            let gateway = sites.gateway();
            for path in ["/", "/a", "/A/b", "/a/b", "/a/b/e", "/a/b/C", "/a/b/c/d/1", "/x", "/X/1", "/x/y", "/X/y/1"] {
                for client in [INSIDE, ELSEWHERE_INSIDE] {
                    let expected = expected_logins(&settings, path, client);
                    prop_assert_eq!(gateway.logins(path, client), expected, "{} from {} with {:?}", path, client, settings);
                }
            }
        }

        for setting in settings {
            setting.turn(&sites, false);
        }
        prop_assert_eq!(sites.files(), original);
    }
}
