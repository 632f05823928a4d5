//! The changes that `portcullis site` can make to a site (a Gateway with its routes and policies), besides those in
//! [`Settings`](super::Settings). Every removal of a setting is one of these.

use std::path::PathBuf;
use std::str::FromStr;

use ipnet::IpNet;

use super::oidc_users::OidcUsers;
use super::redirect::RedirectTarget;
use super::settings::SitePath;
use crate::init::{BackendAddress, CertificateSource, SiteHost};

/// One change to a site.
///
/// Pass an edit that removes a protection, such as a password, to [`SiteChange::unset`](super::SiteChange::unset). Such a change
/// writes the files in an order that is safe for a removal while a gateway is running.
#[derive(Clone)]
#[non_exhaustive]
pub enum Edit {
    /// Sets or removes single sign-on.
    Oidc(Option<Oidc>),
    /// Sets or removes forward authentication.
    ForwardAuth(Option<ForwardAuth>),
    /// Whether applications get the `Authorization` header of the site's passwords.
    ForwardPassword(bool),
    /// Sets a header of responses, by its name and value. An empty value removes the header from responses.
    Header(String, String),
    /// Undoes `Header`, so that responses keep this header as the application sent it.
    NoHeader(String),
    /// Whether responses get the usual security headers.
    SecurityHeaders(bool),
    /// Makes the application of a path get requests without that prefix.
    StripPrefix(SitePath),
    /// Makes the application of a path get the whole path again.
    KeepPrefix(SitePath),
    /// Checks the health of every endpoint with a request for this path. With `None`, the check only opens a connection.
    HealthCheck(Option<String>),
    /// Removes the health check.
    NoHealthCheck,
    /// Starts maintenance mode: every request gets 503 with this HTML. With `None`, a built-in page is used.
    Maintenance(Option<String>),
    /// Ends maintenance mode.
    NoMaintenance,
    /// Adds the settings of the policies in a file to the site's own policies. The fields are the file's path and its
    /// text.
    Policy(PathBuf, String),
    /// Removes the settings of the policies in a file from the site's own policies.
    NoPolicy(PathBuf, String),
    /// Changes where the certificate comes from.
    Certificate(CertificateEdit),
    /// Orders a certificate of the site's own, in place of the shared wildcard.
    NoWildcard,
    /// Replaces the users whom single sign-on lets in. Without any, it lets in everyone who can log in.
    OidcUsers(Vec<OidcUsers>),
    /// Replaces the allow list of a path. An empty list removes it.
    PathAllowList(SitePath, Vec<IpNet>),
    /// Exempts a path from the login that it would otherwise inherit from the site or from a parent path.
    NoLogin(SitePath),
    /// Undoes `NoLogin`, so that the path asks for the login again.
    Login(SitePath),
    /// Replaces the networks that skip the site's login.
    NoLoginFrom(Vec<IpNet>),
    /// Serves the site under another hostname too.
    Alias(SiteHost),
    /// Removes a hostname that `Alias` added.
    NoAlias(SiteHost),
    /// With `Some`, the site redirects the requests that its application for `/` would get. The only way to end the
    /// redirect is to set an application, so `None` changes nothing, and just tells the user how to do that.
    Redirect(Option<RedirectTarget>),
    /// Removes the password of a path, with all its users.
    NoPassword(SitePath),
    /// Removes one user from the password of a path.
    NoUser(SitePath, String),
    /// Removes the allow list of the whole site.
    NoAllowList,
    /// Removes the redirect from `www.HOST`.
    NoWww,
    /// Turns off compression.
    NoCompression,
    /// Removes the rate limit.
    NoRateLimit,
    /// Removes the timeout.
    NoTimeout,
    /// Removes the upload limit.
    NoUploadLimit,
    /// Turns off the error pages.
    NoErrorPages,
    /// Removes the application of a path.
    NoApplication(SitePath),
}

/// A client of an OpenID provider.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Oidc {
    /// The provider's URL.
    pub issuer: String,
    /// The client's ID.
    pub client_id: String,
    /// The client's secret.
    pub client_secret: String,
}

/// An authorization service, parsed from its URL.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ForwardAuth {
    /// Where the service listens.
    pub address: BackendAddress,
    /// The headers of the service's response that applications get, in addition to those that are listed already.
    pub identity_headers: Vec<String>,
    /// The path and query of the request to the service. A final `*` is replaced with the path and query of the client's
    /// request.
    pub(super) target: String,
}

impl FromStr for ForwardAuth {
    type Err = &'static str;

    fn from_str(url: &str) -> Result<Self, Self::Err> {
        // Split the URL at the first slash after the scheme's `://`, into the service's address and the path.
        let authority_start = url.find("://").map_or(0, |index| index + "://".len());
        let path_start =
            url.match_indices('/').map(|(index, _)| index).find(|index| *index >= authority_start);
        let (address, target) = match path_start {
            Some(index) => url.split_at(index),
            None => (url, "/"),
        };
        let address = address.parse().map_err(|_| "expected a URL such as http://localhost:9091/verify")?;
        Ok(ForwardAuth { address, identity_headers: Vec::new(), target: target.to_owned() })
    }
}

/// Where a site's certificate comes from. With the default value, a new site uses a wildcard certificate that other sites
/// of the folder share, if there is one that covers its host.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct CertificateEdit {
    /// The new source. `None` keeps a shared wildcard, and otherwise means ACME. ACME settings that are not given stay as
    /// they are.
    pub source: Option<CertificateSource>,
    /// With ACME: the `acmeDNSProvider`, which turns on DNS-01.
    pub dns_provider: Option<String>,
    /// The entries of that provider's Secret.
    pub dns_credentials: Vec<(String, String)>,
    /// The listener's `acmeDNSResolvers` option.
    pub dns_resolvers: Option<String>,
    /// Whether the certificate is a wildcard, which the sites of its domain share.
    pub is_wildcard: bool,
}
