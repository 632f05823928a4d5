//! Every policy on the manual's task pages, on top of a site with all options.

use std::collections::BTreeSet;
use std::fs;

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Engine, TestCa, manifests, program};
use serde_json::Value;

use super::files::OPTIONS;

const KINDS: [&str; 4] = [
    "kind: SecurityPolicy\n",
    "kind: BackendTrafficPolicy\n",
    "kind: ClientTrafficPolicy\n",
    "kind: EnvoyExtensionPolicy\n",
];

/// The options that set a field of a policy.
const OWN_FIELDS: [(&str, &str); 8] = [
    ("authorization", "--allow"),
    ("basicAuth", "--password"),
    ("compressor", "--compress"),
    ("extAuth", "--forward-auth"),
    ("healthCheck", "--health-check"),
    ("oidc", "--oidc"),
    ("rateLimit", "--rate-limit"),
    ("responseOverride", "--maintenance"),
];

/// The manifests with a policy for the Gateway `web` or the route `app`, but for those that need Envoy.
fn recipes() -> Vec<String> {
    let mut recipes = Vec::new();
    for page in fs::read_dir(program::root().join("docs/tasks")).unwrap().flatten() {
        for block in fs::read_to_string(page.path()).unwrap().split("```yaml\n").skip(1) {
            let (text, _) = block.split_once("```").unwrap();
            let indent = text.len() - text.trim_start().len();
            let text: String =
                text.lines().flat_map(|line| [line.get(indent..).unwrap_or_default(), "\n"]).collect();
            let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
            if has(&KINDS) && has(&["name: web", "name: app"]) && !has(&["wasm:", "dynamicModule:"]) {
                recipes.push(text);
            }
        }
    }
    assert!(recipes.len() >= 20, "{recipes:#?}");
    recipes
}

/// A site with all options, and what the recipes refer to. `original` has a copy.
fn site() -> Option<Sites> {
    let sites = Sites::new(Engine::Native)?;
    sites.ok("portcullis init --host a.localhost --to 3000");
    for (option, _) in OPTIONS {
        sites.ok(&format!("echo secret | site set a.localhost {option}"));
    }
    let objects = [
        manifests::secret("api-keys", &[("billing", "key")]),
        manifests::secret("users", &[(".htpasswd", "eve:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")]),
        manifests::secret("oidc-client", &[("client-secret", "secret")]),
        manifests::config_map("error-page", &[("page", "Sorry")]),
        manifests::config_map("clients-ca", &[("ca.crt", &TestCa::default().pem())]),
        manifests::service("oauth2-proxy", 1),
        manifests::service("waf", 2).replace("port: 80", "port: 8080"),
    ];
    sites.write("gateway/objects.yaml", &objects.concat());
    sites.ok("cp -r gateway original");
    Some(sites)
}

/// The fields of the policies in effect for a path, each with its value.
fn settings(sites: &Sites, path: &str) -> BTreeSet<String> {
    let output =
        sites.ok(&format!("portcullis explain https://a.localhost{path} gateway -o json 2>/dev/null"));
    let explained: Value = serde_json::from_str(&output).unwrap();
    let fields = explained["policies"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|policy| policy["fields"].as_array().unwrap());
    fields.map(|field| format!("{} {}", field["path"].as_str().unwrap(), field["value"])).collect()
}

/// The fields of a recipe's last `spec` that configure something.
fn fields(recipe: &str) -> Vec<&str> {
    let keys = recipe
        .rsplit("\nspec:")
        .next()
        .unwrap()
        .lines()
        .filter_map(|line| Some(line.strip_prefix("  ")?.split_once(':')?.0));
    keys.filter(|key| !key.starts_with(' ') && !["targetRefs", "mergeType"].contains(key)).collect()
}

#[test]
fn a_recipe_that_is_saved_in_the_folder_changes_only_its_own_fields() {
    let Some(sites) = site() else { return };
    let before = ["/", "/admin"].map(|path| (path, settings(&sites, path)));
    for recipe in recipes() {
        sites.write("gateway/recipe.yaml", &recipe);
        let report = sites.ok("portcullis check gateway");
        let is_own = |setting: &String| fields(&recipe).iter().any(|field| setting.starts_with(field));
        let mut has_effect = false;
        for (path, old) in &before {
            let new = settings(&sites, path);
            assert_eq!(old.difference(&new).find(|lost| !is_own(lost)), None, "{path}: {recipe}");
            has_effect |= new != *old;
        }
        assert!(has_effect || report.contains("warning["), "{recipe}");
    }
}

#[test]
fn a_recipe_as_an_option_covers_every_path_and_replaces_nothing() {
    let Some(sites) = site() else { return };
    for recipe in
        recipes().iter().filter(|it| KINDS[..2].iter().any(|kind| it.contains(kind)) && !it.contains("---"))
    {
        sites.ok("rm -r gateway; cp -r original gateway");
        sites.write("recipe.yaml", recipe);
        let command = "site set a.localhost --policy recipe.yaml";
        for (field, option) in OWN_FIELDS.iter().filter(|(field, _)| fields(recipe).contains(field)) {
            let (code, output) = sites.shell(command);
            assert_eq!(
                (code, output.contains(&format!("has another {field};"))),
                (1, true),
                "{recipe}: {output}"
            );
            sites.ok(&format!("site unset a.localhost {option}"));
        }

        let before = ["/", "/admin"].map(|path| (path, settings(&sites, path)));
        sites.ok(command);
        sites.ok("portcullis check --strict gateway");
        for (path, old) in &before {
            let new = settings(&sites, path);
            assert!(new.is_superset(old) && new != *old, "{path}: {recipe}: {new:#?}");
        }
        sites.ok(
            "site unset a.localhost --policy recipe.yaml; cmp gateway/objects.yaml original/objects.yaml",
        );
        assert_eq!(before, ["/", "/admin"].map(|path| (path, settings(&sites, path))), "{recipe}");
    }
}

#[test]
fn a_site_changes_and_removes_its_allow_list_beside_that_of_the_gateway() {
    let Some(sites) = Sites::new(Engine::Native) else { return };
    sites.ok("portcullis init --host a.localhost --to 3000 && site set a.localhost --allow 10.0.0.0/8");
    sites.write("gateway/recipe.yaml", recipes().iter().find(|it| it.contains("office-only")).unwrap());
    for (command, network) in [
        ("set a.localhost --allow 10.1.0.0/16", "10.1.0.0/16"),
        ("unset a.localhost --allow", "203.0.113.0/24"),
    ] {
        sites.ok(&format!("site {command}"));
        let enforced = settings(&sites, "/");
        assert!(enforced.iter().any(|setting| setting.contains(network)), "{enforced:?}");
    }
}
