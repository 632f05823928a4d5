//! `Setting` and `Request::Unset` of release 0.4.0 do what the edits that replace them do.
#![allow(deprecated, reason = "these tests are about the deprecated items")]

use super::*;

/// A site that has everything that a `Setting` can remove.
fn with_all_settings() -> Sites {
    let sites = Sites::new();
    let settings = Settings {
        allow_list: allow("10.0.0.0/8").allow_list,
        www: true,
        compression: true,
        rate_limit: "9/s".parse().ok(),
        timeout: "5s".parse().ok(),
        upload_limit: "1MB".parse().ok(),
        error_pages: true,
        applications: application("/a=4000").applications,
        ..password("/admin", "ann")
    };
    sites.set(&settings).unwrap();
    sites.set(&password("/admin", "bob")).unwrap();
    sites
}

/// Asserts that two plans change something, and would write the same files in the same order, with the same preview.
fn assert_same(old: &Plan<'_>, new: &Plan<'_>) {
    let files = |plan: &Plan<'_>| -> Vec<_> {
        plan.files.iter().map(|file| (file.path.clone(), file.new.clone())).collect()
    };
    assert!(!new.files.is_empty());
    assert_eq!(files(old), files(new));
    assert_eq!(old.preview(Paint::PLAIN), new.preview(Paint::PLAIN));
}

#[test]
fn each_setting_is_removed_as_by_its_edit() {
    let sites = with_all_settings();
    let host = HOST.parse().unwrap();
    let path = |text: &str| text.parse::<SitePath>().unwrap();

    for (setting, edit) in [
        (Setting::Password(path("/admin")), Edit::NoPassword(path("/admin"))),
        (Setting::User(path("/admin"), "bob".to_owned()), Edit::NoUser(path("/admin"), "bob".to_owned())),
        (Setting::AllowList, Edit::NoAllowList),
        (Setting::Www, Edit::NoWww),
        (Setting::Compression, Edit::NoCompression),
        (Setting::RateLimit, Edit::NoRateLimit),
        (Setting::Timeout, Edit::NoTimeout),
        (Setting::UploadLimit, Edit::NoUploadLimit),
        (Setting::ErrorPages, Edit::NoErrorPages),
        (Setting::Application(path("/a")), Edit::NoApplication(path("/a"))),
    ] {
        let settings = [setting];
        let old = Plan::for_site(sites.root(), SiteChange::new(Request::Unset(&host, &settings))).unwrap();
        assert_same(&old, &Plan::for_site(sites.root(), SiteChange::unset(&host).edits(&[edit])).unwrap());
    }
}

#[test]
fn settings_are_removed_before_the_edits_are_applied() {
    let sites = with_all_settings();
    let host = HOST.parse().unwrap();
    // The edit needs a password, so it fails only if the site's last one has been removed first.
    let settings = [Setting::Password("/admin".parse().unwrap())];

    let plan = Plan::for_site(
        sites.root(),
        SiteChange::new(Request::Unset(&host, &settings)).edits(&[Edit::ForwardPassword(true)]),
    );
    assert_eq!(plan.err().unwrap().to_string(), format!("{HOST} has no password"));
}
