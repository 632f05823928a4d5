//! `portcullis tap`: shows the requests that a running proxy serves.

use std::net::SocketAddr;
use std::num::NonZeroU64;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use portcullis_controller::FatalError;
use portcullis_inspect::render::Paint;
use portcullis_inspect::tap::{TapClient, TapEvent, TapTable, WaitingRequests};
use portcullis_telemetry::escape;

use crate::exit::Outcome;
use crate::options::{DEFAULT_ADMIN, values};
use crate::output::{self, Output};

/// The reason codes that `--unmatched` selects.
const UNMATCHED_REASONS: &str = "no_rule,no_listener";

/// Stream live requests from a running native proxy, with the decisions made about each
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis tap
  portcullis tap --host shop.localhost --status 5xx
  portcullis tap --route shop/cart --count 10 -o json
  portcullis tap --waiting --backend cart

A request is shown when it ends, if it matches every kind of filter that is given. For requests
that hang, use --waiting. In a cluster, first run kubectl port-forward to the admin port of a
proxy's pod.")]
pub(crate) struct Tap {
    /// Admin address of the proxy
    #[arg(long, value_name = "HOST:PORT", default_value_t = DEFAULT_ADMIN, value_parser = values::resolved_address)]
    admin: SocketAddr,
    /// Only requests for this host, such as app.example.com or *.example.com (repeatable)
    #[arg(long, value_name = "HOST", value_parser = NonEmptyStringValueParser::new())]
    host: Vec<String>,
    /// Only requests that match this route (repeatable)
    #[arg(long, value_name = "[[KIND/]NAMESPACE/]NAME", value_parser = NonEmptyStringValueParser::new())]
    route: Vec<String>,
    /// Only requests that go to this backend (repeatable)
    #[arg(long, value_name = "[[KIND/]NAMESPACE/]NAME[:PORT]", value_parser = NonEmptyStringValueParser::new())]
    backend: Vec<String>,
    /// Only requests whose path starts with this (repeatable)
    #[arg(long, value_name = "PREFIX", value_parser = NonEmptyStringValueParser::new())]
    path: Vec<String>,
    /// Only responses with this status or class, such as 404 or 5xx; 0 is no response (comma-separated)
    #[arg(long, value_name = "STATUS", value_parser = NonEmptyStringValueParser::new())]
    status: Vec<String>,
    /// Only requests that end with this reason code, such as rate_limited (comma-separated)
    #[arg(long, value_name = "CODE", value_parser = NonEmptyStringValueParser::new())]
    reason: Vec<String>,
    /// Only requests that match no rule; short for --reason no_rule,no_listener
    #[arg(long, conflicts_with = "reason")]
    unmatched: bool,
    /// List the requests that are waiting for a response now, the oldest first, and exit
    #[arg(long, conflicts_with_all = ["status", "reason", "unmatched"])]
    waiting: bool,
    /// Exit after this many requests
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<NonZeroU64>,
    /// Output format; json is one object per line
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

impl Tap {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let unmatched = vec![UNMATCHED_REASONS.to_owned()];
        let filters = [
            ("host", &self.host),
            ("route", &self.route),
            ("backend", &self.backend),
            ("path", &self.path),
            ("status", &self.status),
            ("reason", if self.unmatched { &unmatched } else { &self.reason }),
        ];
        // A filter with several values is a repeated query parameter.
        let parameters =
            filters.into_iter().flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
        if self.waiting {
            let limit = self.count.and_then(|count| usize::try_from(count.get()).ok()).unwrap_or(usize::MAX);
            self.print_waiting(&WaitingRequests::read(self.admin, parameters, limit)?)
        } else {
            self.stream(TapClient::open(self.admin, parameters)?)
        }
    }

    fn print_waiting(&self, requests: &WaitingRequests) -> Result<Outcome, FatalError> {
        let text =
            if self.output == Output::Text { requests.table(Paint::stdout()) } else { requests.json() };
        output::print_if_open(&text)?;
        output::print_error(&requests.notes());
        Ok(Outcome::Clean)
    }

    /// Prints requests as they end, until `--count` is reached, standard output is closed, or the proxy ends the tap.
    fn stream(&self, mut tap: TapClient) -> Result<Outcome, FatalError> {
        output::print_error(&format!("Tapping {}. Press Ctrl-C to stop.\n", self.admin));

        // With `-o json` there is no table, and each request is printed as the JSON that the proxy sent.
        let mut table = (self.output == Output::Text).then(|| TapTable::new(Paint::stdout()));
        let mut is_stdout_open = match &mut table {
            Some(table) => output::print_if_open(&table.heading())?,
            None => true,
        };

        let mut shown = 0;
        while is_stdout_open && self.count.is_none_or(|count| shown < count.get()) {
            match tap.next_event()? {
                (TapEvent::Request(request), json) => {
                    let line = match &mut table {
                        Some(table) => table.row(&request),
                        None => escape::json(&json).into(),
                    };
                    is_stdout_open = output::print_if_open(&line)?;
                    shown += 1;
                }
                (TapEvent::Dropped { count }, _) => {
                    output::print_error(&format!("warning: output is too slow; lines dropped: {count}\n"));
                }
                (TapEvent::End { reason }, _) => return self.report_end(&reason, shown),
                (TapEvent::Unknown, _) => {}
            }
        }
        Ok(Outcome::Clean)
    }

    /// Reports that the proxy ended the tap after `shown` requests. With `--count` that is a failure, since the user
    /// did not get as many requests as asked for. Otherwise it is only a note.
    fn report_end(&self, reason: &str, shown: u64) -> Result<Outcome, FatalError> {
        let message = format!("the proxy ended the tap ({})", escape::line(reason));
        if let Some(count) = self.count {
            return Err(FatalError::new(format!("{message} after {shown} of {count} requests")));
        }
        output::print_error(&format!("note: {message}\n"));
        Ok(Outcome::Clean)
    }
}
