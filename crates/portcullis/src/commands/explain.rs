//! `portcullis explain`: shows how a request or a connection would be routed.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use portcullis_controller::FatalError;
use portcullis_inspect::RunningView;
use portcullis_inspect::explain::{ConnectionQuery, Query, RequestQuery};
use portcullis_inspect::render::Paint;

use crate::exit::{self, Outcome};
use crate::options::{AccessOptions, LoadingOptions, LocalityOptions, ResolutionOptions};
use crate::output::{self, Output};
use crate::progress;

/// Show the listener, route, rule, filters and endpoints that a request would reach, and why other rules lose
#[derive(Args, Debug)]
#[command(override_usage = "portcullis explain [OPTIONS] [METHOD] URL {PATH...|--context NAME|--admin ADDR}")]
#[command(after_help = "Examples:
  portcullis explain http://shop.localhost/ --from examples/quickstart
  portcullis explain POST https://shop.localhost/ -H 'x-version: 2' --from gateway.yaml -o json
  portcullis explain tls://db.example:5432 --from gateway.yaml
  portcullis explain http://cart.shop/ --client web --from cart.yaml

tls://HOST:PORT explains a TLS connection to a TLSRoute, by its SNI; tcp://HOST:PORT and
udp://HOST:PORT explain traffic to TCP and UDP listeners.

As with curl, -H 'Host: NAME' sets the request's host, and the URL's host is still used as the SNI.")]
pub(crate) struct Explain {
    /// The request: an optional method (default: GET) and a URL; or a tls://, tcp:// or udp:// address. Further
    /// arguments are paths, as for --from
    #[arg(value_name = "[METHOD] URL", required = true)]
    request: Vec<String>,
    /// A request header (repeatable)
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE")]
    headers: Vec<String>,
    /// A header that a protection would set, such as an ExternalAuth filter or a token's claim (repeatable)
    #[arg(long, value_name = "NAME: VALUE")]
    granted: Vec<String>,
    /// The IP address that the connection comes from, for address lists, authorization rules and snippets
    #[arg(long, value_name = "IP")]
    client_address: Option<IpAddr>,
    /// Explain a call from a pod in this namespace to the Service that the URL names (implies --mesh)
    #[arg(long, value_name = "NAMESPACE", value_parser = NonEmptyStringValueParser::new(), conflicts_with_all = ["port_offset", "granted", "envoy"])]
    client: Option<String>,
    /// Files and directories to read (*.yaml, *.yml, *.json, recursively); - reads standard input (repeatable)
    #[arg(long, value_name = "PATH", conflicts_with_all = ["kubeconfig", "context"])]
    from: Vec<PathBuf>,
    #[command(flatten)]
    loading: LoadingOptions,
    /// Assume the Envoy engine for files, or for a cluster that is read with --own-controller-name (implied for files
    /// if a GatewayClass uses portcullis.dev/envoy-gateway-controller)
    #[arg(long)]
    envoy: bool,
    #[command(flatten)]
    access: AccessOptions,
    /// The --port-offset that `run` was started with; with --admin, the running proxy supplies the offset
    #[arg(long, value_name = "N", default_value_t = 0)]
    port_offset: u16,
    #[command(flatten)]
    locality: LocalityOptions,
    /// Admin address of a running proxy, to use its port offset and show its live endpoint states and ACME
    /// certificates; without files, the configuration of that proxy is used
    #[arg(long, value_name = "ADDR")]
    admin: Option<SocketAddr>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
    #[command(flatten)]
    resolution: ResolutionOptions,
}

/// The positional arguments of `explain`.
struct Positionals<'a> {
    method: Option<&'a str>,
    url: &'a str,
    /// Further paths, which count like those of `--from`.
    extra_paths: &'a [String],
}

impl Positionals<'_> {
    /// Whether a path was taken for the method or for the URL, because it stands before the real URL.
    fn has_path_before_url(&self) -> bool {
        // A folder such as `gateway` looks like a method. A word in upper case stays a method even if a file has its name.
        if let Some(method) = self.method
            && method.contains(char::is_lowercase)
            && Path::new(method).exists()
        {
            return true;
        }
        !self.url.contains("://") && self.extra_paths.iter().any(|path| path.contains("://"))
    }
}

impl Explain {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let Positionals { method, url, extra_paths } = self.positionals()?;
        let mut query = self.query(method, url)?;
        let mut settings = self.resolution.settings();
        if let Some(namespace) = &self.client {
            query = query.with_client(namespace);

            // A call from a pod is routed by the mesh, so `--client` implies `--mesh`.
            settings.mesh.get_or_insert_default();
        }
        if let Some(address) = self.client_address {
            query = query.with_client_address(address);
        }

        let paths: Vec<PathBuf> =
            self.from.iter().cloned().chain(extra_paths.iter().map(PathBuf::from)).collect();
        let names_cluster = self.access.names_cluster();
        let names_files = !paths.is_empty();
        if names_cluster && names_files {
            return Err(FatalError::usage("name either files or a cluster"));
        }
        if !names_cluster && !names_files {
            return match self.admin {
                Some(admin) => self.ask_running_proxy(admin, method, url),
                None => Err(FatalError::usage("the configuration is missing")
                    .hint("add a PATH, --context NAME or --admin ADDR")),
            };
        }

        let mut offline = self.access.read_cluster_or(&paths, &self.loading, self.envoy, settings)?;
        if let Some(admin) = self.admin {
            offline.read_acme_states(admin)?;
        }

        let report = progress::show("Explaining", || query.explain(&offline, self.admin))?;
        match self.output {
            Output::Text => output::print(&report.text(Paint::stdout()))?,
            Output::Json => output::print_json(
                &serde_json::to_value(&report)
                    .map_err(|error| FatalError::new(format!("cannot write JSON: {error}")))?,
            )?,
        }

        if !self.granted.is_empty() && !report.uses_granted() {
            output::print_error(
                "note: no protection of the request sets these headers, so --granted has no effect\n",
            );
        }

        // Invalid objects in the input may have changed the result, so they are reported too.
        Ok(exit::report_rejected(offline))
    }

    /// Asks the proxy at `admin` to explain the request with the configuration that it serves, and prints the response.
    fn ask_running_proxy(
        &self,
        admin: SocketAddr,
        method: Option<&str>,
        url: &str,
    ) -> Result<Outcome, FatalError> {
        // The proxy has loaded and resolved its configuration already, so options for those steps would be ignored. They
        // are rejected instead.
        let sets_offset_or_locality =
            self.port_offset > 0 || self.locality.node.is_some() || self.locality.zone.is_some();
        self.loading.forbid_namespace_option()?;

        // The argument says whether one of this command's own options would be ignored too.
        self.resolution.forbid_with_running_process(self.envoy || sets_offset_or_locality)?;

        let headers = self.headers.join("\n");
        let granted = self.granted.join("\n");
        let client_address = self.client_address.map_or_default(|address| address.to_string());
        let request = [
            ("method", method.unwrap_or_default()),
            ("url", url),
            ("headers", &headers),
            ("granted", &granted),
            ("clientAddress", &client_address),
            ("client", self.client.as_deref().unwrap_or_default()),
        ];

        let fetch =
            |format| RunningView::Explain.fetch(admin, &[&request[..], &[("format", format)]].concat());
        match self.output {
            Output::Text => output::print(fetch("text")?.as_str().unwrap_or_default())?,
            Output::Json => output::print_json(&fetch("json")?)?,
        }
        Ok(Outcome::Clean)
    }

    /// Builds the query from the command line: for a connection if the URL is a `tls://`, `tcp://` or `udp://`
    /// address, and otherwise for an HTTP request.
    fn query(&self, method: Option<&str>, url: &str) -> Result<Query, FatalError> {
        let locality = self.locality.locality();
        let query = match ConnectionQuery::parse(url) {
            Some(_) if method.is_some() || !self.headers.is_empty() || !self.granted.is_empty() => {
                return Err(FatalError::usage("a connection has no method or headers"));
            }
            Some(parsed) => parsed.map(|parsed| Query::Connection(parsed.at(self.port_offset, locality))),
            None => RequestQuery::new(method.unwrap_or("GET"), url, &self.headers)
                .and_then(|parsed| parsed.granted(&self.granted))
                .map(|parsed| Query::Request(parsed.with_port_offset(self.port_offset).at(locality))),
        };

        query.map_err(|error| {
            let failure = FatalError::usage(error.to_string());
            if error.is_in_url() {
                failure
                    .hint("write explain [METHOD] URL, such as http://a.example/path or tls://a.example:443")
            } else {
                failure
            }
        })
    }

    /// Splits the positional arguments into the optional method, the URL, and further paths for `--from`.
    fn positionals(&self) -> Result<Positionals<'_>, FatalError> {
        // A URL or address has at least one of these characters, and a method has none.
        let is_method = |word: &str| !word.contains(['/', ':', '.']);
        let positionals = match self.request.as_slice() {
            [method, url, extra_paths @ ..] if is_method(method) => {
                Positionals { method: Some(method), url, extra_paths }
            }
            [url, extra_paths @ ..] => Positionals { method: None, url, extra_paths },
            [] => return Err(FatalError::usage("a URL is missing")),
        };

        if positionals.has_path_before_url() {
            return Err(FatalError::usage("the URL comes first, before any file or folder")
                .hint("write explain [METHOD] URL PATH, such as explain http://a.example/ gateway"));
        }
        Ok(positionals)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        explain: Explain,
    }

    fn parsed(words: &[&str]) -> (Option<String>, String, Vec<String>) {
        let line = Line::try_parse_from([&["explain"], words].concat()).unwrap();
        let Positionals { method, url, extra_paths } = line.explain.positionals().unwrap();
        (method.map(str::to_owned), url.to_owned(), extra_paths.to_vec())
    }

    #[test]
    fn the_method_is_optional_and_paths_may_follow() {
        let expected = |method: Option<&str>, extra_paths: &[&str]| {
            let method = method.map(str::to_owned);
            (method, "http://a/".to_owned(), extra_paths.iter().map(|one| (*one).to_owned()).collect())
        };
        assert_eq!(parsed(&["http://a/", "--from", "x"]), expected(None, &[]));
        assert_eq!(parsed(&["PUT", "http://a/", "--from", "x", "y"]), expected(Some("PUT"), &["y"]));
        assert_eq!(parsed(&["--from", "x", "http://a/", "y.yaml"]), expected(None, &["y.yaml"]));
    }

    #[test]
    fn a_path_before_the_url_is_reported_as_such() {
        // Tests run in the crate's folder, which has `src`.
        for arguments in
            ["src http://a/", "src a.test", "./x http://a/", "x.yaml GET http://a/", "GET x tls://a:1"]
        {
            let line = Line::try_parse_from(["explain"].into_iter().chain(arguments.split(' '))).unwrap();
            let message = line.explain.positionals().err().map(|error| error.to_string());
            assert_eq!(
                message.as_deref(),
                Some("the URL comes first, before any file or folder"),
                "{arguments}"
            );
        }
    }
}
