//! The banner that `portcullis run` prints at startup.
//!
//! The banner lists *samples*: commands (mostly `curl`) that the user can paste into a shell to try the served route
//! rules. If there is no sample, the banner says why.

mod samples;

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use portcullis_controller_core::Startup;
use portcullis_model::Model;
use portcullis_telemetry::{Destination, escape};

use crate::render::Paint;
use samples::{Sample, has_routes, samples};

/// The most samples that are printed; more would scroll the first away.
const MAX_SAMPLES: usize = 20;

/// The message for a port that is not bound. It points to the log, because only the log has the reason: `portcullis
/// check` and `portcullis status` assume that every port can be bound.
const PORT_UNBOUND: &str = "Not serving yet: see the log for ports that cannot be bound, and `portcullis check` for other problems.\n";

/// There is no port to bind: no Gateway, or none with an accepted listener.
const NO_LISTENER: &str =
    "Not serving yet: no Gateway has an accepted listener. Run `portcullis check` for details.\n";

/// Every port is bound, but no HTTP or gRPC route is attached.
const NO_ROUTE: &str = "Not serving yet: no route is served. Run `portcullis check` for details.\n";

/// How close the configuration is to serving requests. If there is no sample to print, this selects the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    NoListener,
    PortUnbound,
    NoRoute,
    Routes,
}

/// The message for routes that are served but have no sample, such as gRPC routes and rules with regular expressions.
const NO_SAMPLE: &str = "Serving. No sample curl command is available for these routes.\n";

/// Whether a listener's access log goes to standard output. If so, the caller must not print the banner there, because
/// it would confuse a program that parses the log.
pub fn logs_to_stdout(model: &Model) -> bool {
    let listeners = model.ports.values().flat_map(|port| port.listeners.iter());
    let mut files = listeners.flat_map(|listener| &*listener.access_logs).flat_map(|log| &log.files);
    files.any(|path| Destination::of(Some(Path::new(&**path))) == Destination::Stdout)
}

/// The text that `run` prints at startup. `is_native` is true for the built-in proxy, and false for Envoy.
pub fn banner(startup: &Startup, is_native: bool, paint: Paint) -> String {
    let model = &*startup.model;
    let is_bound = |address| startup.bound.contains(&address);
    let progress = if has_routes(model, is_bound) {
        Progress::Routes
    } else if model.ports.is_empty() {
        Progress::NoListener
    } else if model.ports.keys().copied().all(is_bound) {
        Progress::NoRoute
    } else {
        Progress::PortUnbound
    };

    let admin_lines =
        startup.admin.map(|admin| format!("{}\n{}", dashboard_url(admin), admin_urls(admin, is_native)));
    announcement(
        samples(model, startup.port_offset, is_bound),
        progress,
        startup.echo_backends,
        admin_lines,
        paint,
    )
}

/// The line with the dashboard's URL. Browsers refuse to open `0.0.0.0` and `[::]`, so `localhost` replaces those.
fn dashboard_url(admin: SocketAddr) -> String {
    if admin.ip().is_unspecified() {
        format!("Dashboard: http://localhost:{}/ui/", admin.port())
    } else {
        format!("Dashboard: http://{admin}/ui/")
    }
}

/// The line with the admin URLs. Only the native proxy serves `/endpoints`.
fn admin_urls(admin: SocketAddr, is_native: bool) -> String {
    if is_native {
        format!("Metrics, health, endpoints: http://{admin}/metrics /readyz /livez /endpoints")
    } else {
        format!("Metrics, health: http://{admin}/metrics /readyz /livez")
    }
}

/// Formats the whole banner: a headline, the samples, the number of echo backends, and the admin URLs.
fn announcement(
    samples: impl IntoIterator<Item = Sample>,
    progress: Progress,
    echo_backends: usize,
    admin_lines: Option<String>,
    paint: Paint,
) -> String {
    let mut samples = samples.into_iter();
    let shown: Vec<Sample> = samples.by_ref().take(MAX_SAMPLES).collect();
    let mut text = match progress {
        _ if !shown.is_empty() => format!("{}\n", paint.strong("Serving. Try:")),
        Progress::NoListener => NO_LISTENER.to_owned(),
        Progress::PortUnbound => PORT_UNBOUND.to_owned(),
        Progress::NoRoute => NO_ROUTE.to_owned(),
        Progress::Routes => NO_SAMPLE.to_owned(),
    };

    let width =
        shown.iter().map(|sample| escape::line(&sample.command).chars().count()).max().unwrap_or_default();
    for sample in shown {
        let destination = paint.faint(format!("# {}", sample.destination));
        let _ = writeln!(text, "  {:<width$}  {destination}", escape::line(&sample.command));
    }
    let more = samples.count();
    if more > 0 {
        let _ = writeln!(text, "  and {more} more rules");
    }

    if echo_backends > 0 {
        let plural = if echo_backends == 1 { "" } else { "s" };
        let _ =
            writeln!(text, "{echo_backends} echo backend{plural} for Services without endpoints (--echo)");
    }
    if let Some(lines) = admin_lines {
        text.push_str(&lines);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dashboard_has_a_url_that_a_browser_opens() {
        for (admin, host) in
            [("127.0.0.1:9975", "127.0.0.1"), ("[::1]:9975", "[::1]"), ("[::]:9975", "localhost")]
        {
            assert_eq!(dashboard_url(admin.parse().unwrap()), format!("Dashboard: http://{host}:9975/ui/"));
        }
    }

    #[test]
    fn the_banner_of_envoy_does_not_list_endpoints() {
        assert_eq!(
            admin_urls("127.0.0.1:9975".parse().unwrap(), false),
            "Metrics, health: http://127.0.0.1:9975/metrics /readyz /livez"
        );
    }

    #[test]
    fn without_samples_the_banner_says_where_to_look() {
        let admin = Some(admin_urls("127.0.0.1:9975".parse().unwrap(), true));
        assert_eq!(
            announcement([], Progress::PortUnbound, 0, admin, Paint::PLAIN),
            format!(
                "{PORT_UNBOUND}Metrics, health, endpoints: http://127.0.0.1:9975/metrics /readyz /livez /endpoints\n"
            )
        );
        assert!(announcement([], Progress::PortUnbound, 2, None, Paint::PLAIN).contains("2 echo backends"));
        assert_eq!(announcement([], Progress::Routes, 0, None, Paint::PLAIN), NO_SAMPLE);
        assert_eq!(announcement([], Progress::NoListener, 0, None, Paint::PLAIN), NO_LISTENER);
        assert_eq!(announcement([], Progress::NoRoute, 0, None, Paint::PLAIN), NO_ROUTE);
    }
}
