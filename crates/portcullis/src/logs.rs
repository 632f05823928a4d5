//! The process log, on standard error.

mod streams;

use clap::{Args, ValueEnum};
use portcullis_controller::FatalError;
use portcullis_inspect::render::Paint;
use portcullis_telemetry::escape;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

use self::streams::EventWriter;
pub(crate) use self::streams::{flush, print, print_error};

/// The logging options.
#[derive(Args, Debug)]
pub(crate) struct LogOptions {
    /// Log level: error, warn, info, debug or trace, optionally per component, as in info,portcullis_proxy=debug
    /// (default: info)
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// Log format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
}

/// The log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum LogFormat {
    // One line of text per event.
    Text,
    // One JSON object per event.
    Json,
}

/// A handle with which the configuration can change the log level. It is empty if `--log` was given, since that option
/// takes precedence.
pub(crate) struct Level(Option<reload::Handle<EnvFilter, Registry>>);

impl LogOptions {
    /// Initializes logging, and returns the handle with which the configuration may change the level. Call it once.
    pub(crate) fn start(&self) -> Result<Level, FatalError> {
        let directives_text = self.log.as_deref().unwrap_or("info");
        let filter = filter(directives_text).map_err(|error| {
            FatalError::usage(format!("--log {directives_text}: {error}"))
                .hint("for example --log info,portcullis_proxy=debug")
        })?;
        let (filter, level_handle) = reload::Layer::new(filter);
        let subscriber = Registry::default().with(filter);

        streams::start().map_err(|error| FatalError::new(format!("cannot start the log: {error}")))?;
        let format_layer = fmt::layer().with_target(false);
        match self.log_format {
            LogFormat::Text => {
                let format_layer = format_layer.with_writer(|| EventWriter::Text).fmt_fields(EscapedFields);
                subscriber.with(format_layer.with_ansi(Paint::stderr() != Paint::PLAIN)).init();
            }
            LogFormat::Json => {
                subscriber
                    .with(format_layer.with_writer(|| EventWriter::Json).json().flatten_event(true))
                    .init();
            }
        }

        let is_level_fixed = self.log.is_some();
        Ok(Level(if is_level_fixed { None } else { Some(level_handle) }))
    }

    /// Writes text for people, such as the startup banner, to standard error. If the log is JSON, each line becomes a
    /// log event, so that the stream stays parseable.
    pub(crate) fn announce(&self, text: impl FnOnce(Paint) -> String) {
        match self.log_format {
            LogFormat::Text => print_error(&text(Paint::stderr())),
            LogFormat::Json => {
                for line in text(Paint::PLAIN).lines() {
                    tracing::info!("{}", line.trim_start());
                }
            }
        }
    }
}

/// Formats an event's message and fields with control characters escaped, so that it stays on one line.
struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::line(&text))
    }
}

impl Level {
    /// Sets the log level. Does nothing if `--log` was given, or if `level` is `None` or invalid.
    pub(crate) fn set(self, level: Option<&str>) {
        if let Some(handle) = self.0
            && let Some(level) = level
            && let Ok(filter) = filter(level)
        {
            let _ = handle.reload(filter); // fails only if the subscriber is gone
        }
    }
}

/// Parses the value of `--log`.
///
/// A word without `=` must be a level. [`EnvFilter`] would otherwise take it for the name of a module, so that a
/// misspelled level would silently turn the log off.
fn filter(text: &str) -> Result<EnvFilter, String> {
    let mut bare_words = text.split(',').map(str::trim).filter(|word| !word.contains('='));
    if let Some(word) = bare_words.find(|word| word.parse::<LevelFilter>().is_err()) {
        return Err(format!("{word:?} is not one of off, error, warn, info, debug or trace"));
    }

    // Of two directives for the same target the later one wins, so the user's come last.
    let mut directives = vec![QUIET_LIBRARIES.to_owned()];
    directives.extend(implied_directives(text));
    directives.push(text.to_owned());
    EnvFilter::try_new(directives.join(",")).map_err(|error| error.to_string())
}

/// Components that consist of several crates. Users name only the component, as in `portcullis_proxy=debug`, and that
/// also covers the crates listed with it.
///
/// The component `portcullis` needs no entry. Log targets match by prefix, so it already covers every `portcullis_*`
/// crate.
const COMPONENTS: [(&str, &[&str]); 2] = [
    ("portcullis_proxy", &["portcullis_filters", "portcullis_telemetry", "portcullis_http_server"]),
    ("portcullis_xds", &["portcullis_ads", "portcullis_wire"]),
];

/// Returns the directives that a filter implies through [`COMPONENTS`]: for `COMPONENT=LEVEL`, the same level for each
/// crate of the component.
fn implied_directives(filter: &str) -> Vec<String> {
    let mut directives = Vec::new();
    for (target, level) in filter.split(',').filter_map(|directive| directive.trim().split_once('=')) {
        if let Some((_, crates)) = COMPONENTS.iter().find(|(component, _)| *component == target) {
            directives.extend(crates.iter().map(|name| format!("{name}={level}")));
        }
    }
    directives
}

/// Silences the warnings of libraries:
///
/// - `notify` warns about deleted directories, which are normal.
/// - `kube_runtime` and `kube_client` warn about each failed request, whereas we report the failure once.
/// - `h2` and `rustls` warn about invalid input, so a peer could flood the log at will. Such input is counted in
///   metrics instead.
const QUIET_LIBRARIES: &str = "notify=error,kube_runtime=error,kube_client::client=off,kube_client::client::tls=warn,h2=error,rustls=error";

#[cfg(test)]
mod tests {
    use super::*;

    /// `h2` warns about every unsolicited PING acknowledgement from a client.
    #[test]
    fn library_warnings_about_peers_are_silenced() {
        let quiet = filter("info").unwrap().to_string();
        assert!(quiet.contains("h2=error") && quiet.contains("rustls=error"), "{quiet}");
        assert!(
            filter("info,h2=debug").unwrap().to_string().contains("h2=debug"),
            "an explicit directive wins"
        );
    }

    #[test]
    fn a_component_filter_covers_the_crates_it_is_built_from() {
        let debug_enabled = |text| {
            tracing::subscriber::with_default(Registry::default().with(filter(text).unwrap()), || {
                [
                    tracing::enabled!(target: "portcullis_controller::reconciler", tracing::Level::DEBUG),
                    tracing::enabled!(target: "portcullis_telemetry::otlp", tracing::Level::DEBUG),
                    tracing::enabled!(target: "portcullis_ads::client", tracing::Level::DEBUG),
                ]
            })
        };
        assert_eq!(debug_enabled("info"), [false, false, false]);
        assert_eq!(debug_enabled("portcullis=debug"), [true, true, true]);
        assert_eq!(debug_enabled("info,portcullis_proxy=debug"), [false, true, false]);
        assert_eq!(debug_enabled("info,portcullis_xds=debug"), [false, false, true]);
        assert_eq!(debug_enabled("portcullis_telemetry=off,portcullis_proxy=debug"), [false, false, false]);
    }

    #[test]
    fn a_bare_word_is_a_level() {
        assert_eq!(
            filter("inof").unwrap_err(),
            r#""inof" is not one of off, error, warn, info, debug or trace"#
        );
        assert!(filter("portcullis_proxy").is_err());
        assert!(filter("info,portcullis_proxy=loud").is_err());
        assert_eq!(filter("info,portcullis_proxy=debug").unwrap().max_level_hint(), Some(LevelFilter::DEBUG));
    }
}
