//! Portcullis's own log, on standard error.

mod streams;

use clap::{Args, ValueEnum};
use portcullis_controller::Failure;
use portcullis_inspect::render::Paint;
use portcullis_proxy::escape;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

use self::streams::EventWriter;
pub(crate) use self::streams::{flush, print, print_error};

/// What is logged and how.
#[derive(Args, Debug)]
pub(crate) struct LogOptions {
    /// What to log: error, warn, info, debug or trace, also per part (info,portcullis_proxy=debug; default: info)
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// How to write the log
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
}

/// How the log is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum LogFormat {
    // One readable line an event.
    Text,
    // One JSON object an event.
    Json,
}

/// The level of the log, while no option names one.
pub(crate) struct Level(Option<reload::Handle<EnvFilter, Registry>>);

impl LogOptions {
    /// Begins logging. To be called once.
    pub(crate) fn start(&self) -> Result<Level, Failure> {
        let wanted = self.log.as_deref().unwrap_or("info");
        let filter = filter(wanted).map_err(|error| {
            Failure::usage(format!("--log {wanted}: {error}"))
                .hint("for example --log info,portcullis_proxy=debug")
        })?;
        let (filter, level) = reload::Layer::new(filter);
        let log = Registry::default().with(filter);
        streams::start().map_err(|error| Failure::new(format!("cannot start the log: {error}")))?;
        let lines = fmt::layer().with_target(false);
        match self.log_format {
            LogFormat::Text => {
                let lines = lines.with_writer(|| EventWriter::Text).fmt_fields(EscapedFields);
                log.with(lines.with_ansi(Paint::stderr() != Paint::PLAIN)).init();
            }
            LogFormat::Json => {
                log.with(lines.with_writer(|| EventWriter::Json).json().flatten_event(true)).init();
            }
        }
        Ok(Level(self.log.is_none().then_some(level)))
    }

    /// Writes lines for people to standard error: as they are, or as events where the log is JSON.
    pub(crate) fn announce(&self, text: impl FnOnce(Paint) -> String) {
        match self.log_format {
            LogFormat::Text => print_error(&text(Paint::stderr())),
            LogFormat::Json => {
                text(Paint::PLAIN).lines().for_each(|line| tracing::info!("{}", line.trim_start()));
            }
        }
    }
}

/// The message and fields of an event as text, in one line whatever they hold.
struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::line(&text))
    }
}

impl Level {
    /// Logs from this level on, if it is one.
    pub(crate) fn set(self, level: Option<&str>) {
        if let (Some(handle), Some(Ok(filter))) = (self.0, level.map(filter)) {
            let _ = handle.reload(filter); // fails only when the log is no more
        }
    }
}

/// A filter as documented: a bare word is a level. To [`EnvFilter`] it may also be a part, and a misspelt level would
/// silence everything else.
fn filter(text: &str) -> Result<EnvFilter, String> {
    let words = text.split(',').map(str::trim);
    if let Some(word) =
        words.filter(|word| !word.contains('=')).find(|word| word.parse::<LevelFilter>().is_err())
    {
        return Err(format!("{word:?} is none of off, error, warn, info, debug and trace"));
    }
    // Of two directives for the same target the later one wins.
    let directives: Vec<String> =
        [QUIET.to_owned()].into_iter().chain(implied(text)).chain([text.to_owned()]).collect();
    EnvFilter::try_new(directives.join(",")).map_err(|error| error.to_string())
}

/// Targets that also cover the crates they are built from. `portcullis` needs no entry: targets match by prefix.
const COMPONENTS: [(&str, &[&str]); 2] = [
    ("portcullis_proxy", &["portcullis_filters", "portcullis_telemetry", "portcullis_http_server"]),
    ("portcullis_xds", &["portcullis_ads", "portcullis_wire"]),
];

/// The directives that a filter implies through [`COMPONENTS`].
fn implied(filter: &str) -> impl Iterator<Item = String> {
    filter.split(',').filter_map(|directive| directive.trim().split_once('=')).flat_map(|(target, level)| {
        let crates = COMPONENTS
            .iter()
            .filter(move |(component, _)| *component == target)
            .flat_map(|(_, crates)| *crates);
        crates.map(move |name| format!("{name}={level}"))
    })
}

/// Libraries that warn of what is no news here, or of what any peer may do as often as it likes: the log must not be
/// a client's to fill. `notify` tells of folders that are gone, `kube_runtime` of each try of a watch that we tell of
/// once, the others of faults in what they receive, which are counted by reason.
const QUIET: &str = "notify=error,kube_runtime=error,h2=error,rustls=error";

#[cfg(test)]
mod tests {
    use super::*;

    /// A client that sends a PING acknowledgement unasked makes `h2` warn, each time.
    #[test]
    fn what_a_peer_sends_is_not_logged_by_libraries() {
        let quiet = filter("info").unwrap().to_string();
        assert!(quiet.contains("h2=error") && quiet.contains("rustls=error"), "{quiet}");
        assert!(filter("info,h2=debug").unwrap().to_string().contains("h2=debug"), "who asks for it gets it");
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
            r#""inof" is none of off, error, warn, info, debug and trace"#
        );
        assert!(filter("portcullis_proxy").is_err());
        assert!(filter("info,portcullis_proxy=loud").is_err());
        assert_eq!(filter("info,portcullis_proxy=debug").unwrap().max_level_hint(), Some(LevelFilter::DEBUG));
    }
}
