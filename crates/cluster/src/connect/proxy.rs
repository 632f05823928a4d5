//! Selects the HTTP or SOCKS proxy through which we connect to the API server.
//!
//! It follows the rules of Go's `httpproxy` package, which client-go uses, so that we choose the same proxy as kubectl.

use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;

use super::ConnectError;

/// The proxy for `server`: the kubeconfig's `proxy-url` if it is set, or else the one that the environment names.
/// `read_env` reads an environment variable.
pub(super) fn select(
    server: &Uri,
    configured: Option<&str>,
    read_env: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, ConnectError> {
    if let Some(url) = configured.filter(|url| !url.is_empty()) {
        return parse(url, "proxy-url").map(Some);
    }

    let (setting, default_port) =
        if server.scheme_str() == Some("http") { ("HTTP_PROXY", 80) } else { ("HTTPS_PROXY", 443) };
    let host = unbracketed(server.host().unwrap_or_default()).to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);

    // As in Go, a server on this machine is never reached through a proxy.
    let is_local = host == "localhost" || parse_ip(&host).is_some_and(|ip| ip.is_loopback());
    let no_proxy = read_in_either_case("NO_PROXY", &read_env).unwrap_or_default().to_lowercase();
    if is_local || no_proxy.split(',').any(|entry| excludes(entry.trim(), &host, port)) {
        return Ok(None);
    }

    let Some(url) = read_in_either_case(setting, &read_env) else { return Ok(None) };
    parse(&url, setting).map(Some)
}

/// The value of the environment variable `name`, or else of the one with that name in lower case. An empty value counts
/// as unset.
fn read_in_either_case(name: &str, read_env: impl Fn(&str) -> Option<String>) -> Option<String> {
    let non_empty = |name: &str| read_env(name).filter(|value| !value.is_empty());
    non_empty(name).or_else(|| non_empty(&name.to_lowercase()))
}

/// Parses a proxy's URL, whose scheme defaults to `http`. The error omits the URL, which may hold a password.
fn parse(url: &str, setting: &'static str) -> Result<Uri, ConnectError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let authority = rest.split('/').next().unwrap_or_default();
    let (scheme, default_port) = match scheme.to_lowercase().as_str() {
        "http" => ("http", 80),
        "https" => ("https", 443),
        // `socks5h` only differs in letting the proxy resolve names. Go treats the two schemes alike.
        "socks5" | "socks5h" => ("socks5", 1080),
        _ => return Err(ConnectError::Proxy(setting)),
    };

    let to_uri = |authority: &str| {
        format!("{scheme}://{authority}").parse::<Uri>().map_err(|_| ConnectError::Proxy(setting))
    };
    let uri = to_uri(authority)?;
    if uri.port().is_some() { Ok(uri) } else { to_uri(&format!("{authority}:{default_port}")) }
}

/// Whether an entry of `NO_PROXY` covers a host. Names are never resolved, and invalid entries cover nothing.
fn excludes(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    if let Ok(network) = entry.parse::<IpNet>() {
        return parse_ip(host).is_some_and(|ip| network.contains(&ip));
    }

    // An entry may end in `:port`, and then covers only that port. A bare IPv6 address has colons too, but no port.
    let name = if parse_ip(entry).is_none()
        && let Some((name, entry_port)) = entry.rsplit_once(':')
    {
        if entry_port.parse() != Ok(port) {
            return false;
        }
        unbracketed(name)
    } else {
        entry
    };
    if let Some(address) = parse_ip(host) {
        return parse_ip(name) == Some(address);
    }

    // `*.example.com` and `.example.com` cover only subdomains, and `example.com` also covers itself.
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => is_subdomain(host, domain),
        None => host == name || is_subdomain(host, name),
    }
}

fn is_subdomain(host: &str, domain: &str) -> bool {
    !domain.is_empty() && host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'))
}

/// Parses an IP address. An IPv4-mapped IPv6 address becomes an IPv4 one.
fn parse_ip(text: &str) -> Option<IpAddr> {
    text.parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
}

fn unbracketed(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(server: &str, configured: Option<&str>, environment: &[(&str, &str)]) -> String {
        let variable = |name: &str| {
            environment.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned())
        };
        match select(&server.parse().unwrap(), configured, variable) {
            Ok(proxy) => proxy.map_or("direct".to_owned(), |proxy| proxy.to_string()),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn no_proxy_covers_networks_addresses_and_domains() {
        for (no_proxy, server, is_direct) in [
            ("", "api.corp.test", false),
            ("a.test,*", "10.96.0.1", true),
            ("a.test, 10.96.0.0/12,", "10.96.0.1:6443", true),
            ("10.96.0.0/12", "10.112.0.1", false),
            ("10.96.0.0/12", "api.corp.test", false),
            ("fd00::/8", "[fd00::1]:6443", true),
            ("fd00::1", "[fd00::1]:6443", true),
            ("[fd00::1]:6443", "[fd00::1]:6443", true),
            ("10.96.0.1:443", "10.96.0.1", true),
            ("10.96.0.1:443", "10.96.0.1:6443", false),
            ("0.1", "10.96.0.1", false),
            ("CORP.test", "API.corp.test:6443", true),
            ("corp.test", "corp.test", true),
            ("corp.test", "mycorp.test", false),
            (".corp.test", "corp.test", false),
            (".corp.test", "api.corp.test", true),
            ("*.corp.test:443", "api.corp.test", true),
            ("proxy.test", "api.corp.test", false),
            (",,:443,.,10.0.0.0/99,a b", "api.corp.test", false),
            ("", "localhost:6443", true),
            ("", "127.0.0.1:6443", true),
            ("", "[::1]:6443", true),
        ] {
            let environment = [("HTTPS_PROXY", "http://proxy.test:3128"), ("no_proxy", no_proxy)];
            let expected = if is_direct { "direct" } else { "http://proxy.test:3128/" };
            assert_eq!(
                selected(&format!("https://{server}"), None, &environment),
                expected,
                "{no_proxy} {server}"
            );
        }
    }

    #[test]
    fn the_kubeconfig_wins_and_the_scheme_selects_the_variable() {
        let environment =
            [("HTTPS_PROXY", ""), ("https_proxy", "u:p@secure.test"), ("HTTP_PROXY", "plain.test:8")];
        assert_eq!(selected("https://api.test", None, &environment), "http://u:p@secure.test:80/");
        assert_eq!(selected("http://api.test", None, &environment), "http://plain.test:8/");
        let configured = Some("socks5h://bastion.test");
        assert_eq!(
            selected("https://localhost", configured, &[("NO_PROXY", "*")]),
            "socks5://bastion.test:1080/"
        );
    }

    #[test]
    fn an_invalid_proxy_is_an_error_that_shows_no_password() {
        let error = selected("https://api.test", None, &[("HTTPS_PROXY", "ftp://u:secret@proxy.test")]);
        assert_eq!(error, "HTTPS_PROXY is not an http, https or socks5 URL");
    }
}
