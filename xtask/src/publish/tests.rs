//! Publishes with the real programs. The step `publish` of `cargo xtask test --all` installs them and runs these tests.

mod fixture;
mod mock_github;

use std::fs;

use serde_json::json;

use fixture::{Build, Fixture, TOKEN};

const IMAGE: &str = "owner/repository";
const CHART: &str = "owner/repository/charts/portcullis";

/// Runs both steps, and returns whether the release became the latest.
fn publish(fixture: &Fixture, build: &Build) -> bool {
    let publisher = fixture.publisher(build, TOKEN).unwrap();
    assert_eq!(publisher.draft().unwrap(), build.digest);
    publisher.finish().unwrap()
}

fn tag(name: &str, build: &Build) -> (String, String) {
    (name.to_owned(), build.digest.clone())
}

/// Each release's tag, and whether it is a draft, a prerelease and the latest.
fn releases(fixture: &Fixture) -> serde_json::Value {
    let repository = fixture.github.repository();
    let fields = repository.releases.values().map(|release| &release.fields);
    fields
        .map(|fields| {
            json!([fields["tag_name"], fields["draft"], fields["prerelease"], fields["make_latest"]])
        })
        .collect()
}

#[test]
#[ignore = "needs a registry"]
fn a_draft_has_no_tags_and_the_finished_release_is_complete_and_signed() {
    let fixture = Fixture::start();
    let build = fixture.build("1.0.0", "first");
    let publisher = fixture.publisher(&build, TOKEN).unwrap();
    assert_eq!(publisher.draft().unwrap(), build.digest);
    assert_eq!(releases(&fixture), json!([["v1.0.0", true, false, null]]));
    assert_eq!(fixture.tags(IMAGE), []);
    assert_eq!(fixture.tags(CHART), []);

    assert!(publisher.finish().unwrap());
    assert_eq!(releases(&fixture), json!([["v1.0.0", false, false, "true"]]));
    assert_eq!(fixture.tags(IMAGE), [tag("1.0.0", &build), tag("latest", &build)]);
    fixture.verify(&format!("verify {}/{IMAGE}:1.0.0", fixture.host));
    fixture.verify(&format!("verify {}/{CHART}:1.0.0", fixture.host));

    let published = fixture.github.repository().releases[&1].clone();
    assert_eq!(published.fields["body"], build.release.notes());
    let names = [
        "SHA256SUMS",
        "SHA256SUMS.sigstore.json",
        "install.sh",
        "portcullis-1.0.0-image.tar",
        "portcullis-1.0.0.tgz",
    ];
    let files = names.map(|name| (name.to_owned(), fs::read(build.directory.join(name)).unwrap()));
    assert_eq!(published.assets, files.into());
    fixture.verify(&format!(
        "verify-blob {0}/SHA256SUMS --bundle {0}/SHA256SUMS.sigstore.json",
        build.directory.display()
    ));
}

#[test]
#[ignore = "needs a registry"]
fn neither_a_prerelease_nor_an_older_version_becomes_the_latest() {
    let fixture = Fixture::start();
    let builds = ["1.1.0", "2.0.0-rc.1", "1.0.1"].map(|version| fixture.build(version, "first"));
    assert_eq!(builds.each_ref().map(|build| publish(&fixture, build)), [true, false, false]);
    let expected = json!([
        ["v1.1.0", false, false, "true"],
        ["v2.0.0-rc.1", false, true, "false"],
        ["v1.0.1", false, false, "false"]
    ]);
    assert_eq!(releases(&fixture), expected);
    let [latest, prerelease, fix] = &builds;
    let tags =
        [tag("1.0.1", fix), tag("1.1.0", latest), tag("2.0.0-rc.1", prerelease), tag("latest", latest)];
    assert_eq!(fixture.tags(IMAGE), tags);
}

#[test]
#[ignore = "needs a registry"]
fn an_interrupted_run_publishes_no_release_and_can_be_repeated_with_new_files() {
    let fixture = Fixture::start();
    let no_draft = "no draft has these files; run `cargo xtask publish draft` first";
    let first = fixture.build("1.0.0", "first");
    let publisher = fixture.publisher(&first, TOKEN).unwrap();
    fixture.github.repository().refused = Some("name=install.sh");
    assert!(publisher.draft().unwrap_err().to_string().contains("gh release create"));
    assert_eq!(publisher.finish().unwrap_err().to_string(), no_draft);
    assert_eq!(fixture.tags(IMAGE), []);

    fixture.github.repository().refused = Some("PATCH");
    publisher.draft().unwrap();
    assert!(publisher.finish().unwrap_err().to_string().contains("gh release edit"));
    assert_eq!(releases(&fixture), json!([["v1.0.0", true, false, null]]));

    fixture.github.repository().refused = None;
    let second = fixture.build("1.0.0", "second");
    assert_eq!(fixture.publisher(&second, TOKEN).unwrap().finish().unwrap_err().to_string(), no_draft);
    assert!(publish(&fixture, &second));
    assert_eq!(releases(&fixture), json!([["v1.0.0", false, false, "true"]]));
    assert_eq!(fixture.tags(IMAGE), [tag("1.0.0", &second), tag("latest", &second)]);
}

#[test]
#[ignore = "needs a registry"]
fn a_published_release_is_never_changed() {
    let fixture = Fixture::start();
    let state = || (fixture.github.repository().releases.clone(), fixture.tags(IMAGE), fixture.tags(CHART));
    let first = fixture.build("1.0.0", "first");
    assert!(publish(&fixture, &first));
    let published = state();

    assert!(publish(&fixture, &first));
    let second = fixture.build("1.0.0", "second");
    let publisher = fixture.publisher(&second, TOKEN).unwrap();
    let expected = "v1.0.0 is already published with other files; release a new version";
    assert_eq!(publisher.draft().unwrap_err().to_string(), expected);
    assert_eq!(publisher.finish().unwrap_err().to_string(), expected);
    // An error of the API must not be taken for a missing release.
    fixture.github.repository().refused = Some("graphql");
    assert!(publisher.draft().unwrap_err().to_string().contains("gh release list"));
    assert_eq!(state(), published);
}

#[test]
#[ignore = "needs a registry"]
fn a_wrong_token_or_a_damaged_file_is_refused_before_anything_is_pushed() {
    let fixture = Fixture::start();
    let build = fixture.build("1.0.0", "first");
    let failure = fixture.publisher(&build, "wrong-token").err().unwrap().to_string();
    assert!(failure.contains("skopeo login") && !failure.contains("wrong-token"), "{failure}");

    fs::write(build.directory.join("install.sh"), "damaged").unwrap();
    let failure = fixture.publisher(&build, TOKEN).err().unwrap().to_string();
    assert_eq!(failure, "`sha256sum --check --strict --quiet SHA256SUMS` failed");
}
