//! Random commands in a row give what a table of the settings says.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;

const PASSWORD_PATHS: [&str; 5] = ["/", "/admin", "/ADMIN/api", "/admin/api/v1.0", "/shop"];
const APPLICATION_PATHS: [&str; 4] = ["/admin", "/admin/api", "/shop/cart", "/"];
const REQUESTS: [&str; 10] = [
    "/",
    "/admin",
    "/Admin/x",
    "/admins",
    "/admin/api/",
    "/admin/API/x",
    "/admin/api/V1.0/x",
    "/admin/api/v1x0",
    "/shop",
    "/SHOP/cart/1",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Switch {
    AllowList,
    Www,
    Compression,
    RateLimit,
    UploadLimit,
}

#[derive(Clone, Debug)]
enum Command {
    Password(&'static str, &'static str),
    NoPassword(&'static str),
    Application(&'static str, u16),
    NoApplication(&'static str),
    On(Switch),
    Off(Switch),
}

#[derive(Default)]
struct Oracle {
    passwords: BTreeMap<String, BTreeSet<&'static str>>,
    ports: BTreeMap<String, u16>,
    switches: BTreeSet<Switch>,
}

fn command() -> impl Strategy<Value = Command> {
    let switches =
        [Switch::AllowList, Switch::Www, Switch::Compression, Switch::RateLimit, Switch::UploadLimit];
    prop_oneof![
        3 => (select(&PASSWORD_PATHS[..]), select(&["ann", "bob"][..])).prop_map(|(path, user)| Command::Password(path, user)),
        2 => select(&PASSWORD_PATHS[..]).prop_map(Command::NoPassword),
        3 => (select(&APPLICATION_PATHS[..]), 4000..4003_u16).prop_map(|(path, port)| Command::Application(path, port)),
        1 => select(&APPLICATION_PATHS[..3]).prop_map(Command::NoApplication),
        3 => select(switches.to_vec()).prop_map(Command::On),
        1 => select(switches.to_vec()).prop_map(Command::Off),
    ]
}

impl Switch {
    fn both_ways(self) -> (Settings, Edit) {
        let none = Settings::default();
        match self {
            Switch::AllowList => (allow("10.0.0.0/8"), Edit::NoAllowList),
            Switch::Www => (www(), Edit::NoWww),
            Switch::Compression => (Settings { compression: true, ..none }, Edit::NoCompression),
            Switch::RateLimit => (Settings { rate_limit: "9/s".parse().ok(), ..none }, Edit::NoRateLimit),
            Switch::UploadLimit => {
                (Settings { upload_limit: "1MB".parse().ok(), ..none }, Edit::NoUploadLimit)
            }
        }
    }
}

/// The value of the longest prefix of a path.
fn longest<'m, T>(map: &'m BTreeMap<String, T>, path: &str) -> Option<&'m T> {
    let covers = |prefix: &str| format!("{path}/").starts_with(&format!("{}/", prefix.trim_end_matches('/')));
    map.iter().filter(|(prefix, _)| covers(prefix)).max_by_key(|(prefix, _)| prefix.len()).map(|(_, it)| it)
}

impl Oracle {
    fn run(&mut self, sites: &Sites, command: &Command) {
        let result = match *command {
            Command::Password(path, user) => {
                self.passwords.entry(path.to_lowercase()).or_default().insert(user);
                sites.set(&password(path, user))
            }
            Command::NoPassword(path) => {
                let result = sites.unset(Edit::NoPassword(path.parse().unwrap()));
                if self.passwords.remove(&path.to_lowercase()).is_none() && !self.passwords.is_empty() {
                    let expected =
                        format!("{HOST} has no password on {}; nothing was written", path.to_lowercase());
                    return assert_eq!(result, Err(expected));
                }
                result
            }
            Command::Application(path, port) => {
                self.ports.insert(path.to_owned(), port);
                sites.set(&application(&format!("{path}={port}")))
            }
            Command::NoApplication(path) => {
                self.ports.remove(path);
                sites.unset(Edit::NoApplication(path.parse().unwrap()))
            }
            Command::On(switch) => {
                self.switches.insert(switch);
                sites.set(&switch.both_ways().0)
            }
            Command::Off(switch) => {
                self.switches.remove(&switch);
                sites.unset(switch.both_ways().1)
            }
        };
        result.unwrap();
    }

    fn fate(&self, path: &str) -> String {
        let lower = path.to_lowercase();
        let is_guarded =
            self.passwords.keys().any(|it| it != "/" && format!("{lower}/").starts_with(&format!("{it}/")));
        let port = longest(&self.ports, if is_guarded { &lower } else { path }).unwrap_or(&3000);
        let users = longest(&self.passwords, &lower).into_iter().flatten();
        users.fold(port.to_string(), |text, user| format!("{text} {user}"))
    }

    fn check(&self, gateway: &Gateway) {
        let has = |switch| self.switches.contains(&switch);
        for path in REQUESTS {
            assert_eq!(gateway.fate(path, INSIDE), self.fate(path), "{path}");
            let outside = if has(Switch::AllowList) { "403".to_owned() } else { self.fate(path) };
            assert_eq!(gateway.fate(path, OUTSIDE), outside, "{path}");
            let explained = gateway.explain(&format!("https://{HOST}{path}"), INSIDE);
            let filters = [
                ("Compression", Switch::Compression),
                ("LocalRateLimit", Switch::RateLimit),
                ("BodyLimit", Switch::UploadLimit),
            ];
            for (kind, switch) in filters {
                let is_there = explained.items("/filters").iter().any(|filter| filter["type"] == kind);
                assert_eq!(is_there, has(switch), "{path}: {kind} in {}", explained["filters"]);
            }
        }
        let www = gateway.explain(&format!("https://www.{HOST}/admin"), INSIDE);
        assert_eq!(www["status"] == 301, has(Switch::Www));
    }

    /// The commands that remove every setting.
    fn undoing(&self) -> Vec<Command> {
        let passwords =
            PASSWORD_PATHS.into_iter().filter(|path| self.passwords.contains_key(&path.to_lowercase()));
        let paths =
            APPLICATION_PATHS.into_iter().filter(|path| *path != "/" && self.ports.contains_key(*path));
        let switches = self.switches.iter().copied().map(Command::Off);
        switches.chain(passwords.map(Command::NoPassword)).chain(paths.map(Command::NoApplication)).collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 10, rng_seed: RngSeed::Fixed(57), failure_persistence: None, max_shrink_iters: 30, ..ProptestConfig::default()
    })]

    #[test]
    fn settings_combine_in_any_order_and_removing_them_restores_the_files(commands in prop::collection::vec(command(), 6..14)) {
        let sites = Sites::new();
        let original = sites.files();
        let mut oracle = Oracle::default();
        for command in &commands {
            oracle.run(&sites, command);
            oracle.check(&sites.gateway());
        }
        for command in oracle.undoing() {
            oracle.run(&sites, &command);
        }
        oracle.check(&sites.gateway());
        if !oracle.ports.contains_key("/") {
            prop_assert_eq!(sites.files(), original);
        }
    }
}
