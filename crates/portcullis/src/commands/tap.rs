//! `portcullis tap`.

use std::net::SocketAddr;
use std::num::NonZeroU64;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use portcullis_controller::FatalError;
use portcullis_inspect::render::Paint;
use portcullis_inspect::tap::{TapClient, TapEvent, TapTable};
use portcullis_telemetry::escape;

use crate::exit::Outcome;
use crate::options::{DEFAULT_ADMIN, values};
use crate::output::{self, Output};

/// Stream live requests from a running native proxy, with the decisions made about each
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis tap
  portcullis tap --host shop.localhost --status 5xx
  portcullis tap --route shop/cart --count 10 -o json

A request is shown when it ends, if it matches every kind of filter that is given. In a cluster,
first run kubectl port-forward to the admin port of a proxy's pod.")]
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
    /// Only requests whose path starts with this (repeatable)
    #[arg(long, value_name = "PREFIX", value_parser = NonEmptyStringValueParser::new())]
    path: Vec<String>,
    /// Only responses with this status or class, such as 404 or 5xx; 0 is no response (comma-separated)
    #[arg(long, value_name = "STATUS", value_parser = NonEmptyStringValueParser::new())]
    status: Vec<String>,
    /// Exit after this many requests
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<NonZeroU64>,
    /// Output format; json is one object per line
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

impl Tap {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let filters =
            [("host", &self.host), ("route", &self.route), ("path", &self.path), ("status", &self.status)];
        let parameters =
            filters.into_iter().flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
        let mut tap = TapClient::open(self.admin, parameters)?;
        output::print_error(&format!("Tapping {}. Press Ctrl-C to stop.\n", self.admin));
        let mut table = (self.output == Output::Text).then(|| TapTable::new(Paint::stdout()));
        let mut is_open = table.as_mut().map_or(Ok(true), |table| output::print_if_open(&table.heading()))?;
        let mut shown = 0;
        while is_open && self.count.is_none_or(|count| shown < count.get()) {
            match tap.next_event()? {
                (TapEvent::Request(request), json) => {
                    let line = table
                        .as_mut()
                        .map_or_else(|| escape::json(&json).into(), |table| table.row(&request));
                    is_open = output::print_if_open(&line)?;
                    shown += 1;
                }
                (TapEvent::Dropped { count }, _) => {
                    output::print_error(&format!("warning: output is too slow; lines dropped: {count}\n"));
                }
                (TapEvent::End { reason }, _) => return self.ended(&reason, shown),
                (TapEvent::Unknown, _) => {}
            }
        }
        Ok(Outcome::Clean)
    }

    /// The proxy's end is a failure only if `--count` has not been reached.
    fn ended(&self, reason: &str, shown: u64) -> Result<Outcome, FatalError> {
        let message = format!("the proxy ended the tap ({})", escape::line(reason));
        if let Some(count) = self.count {
            return Err(FatalError::new(format!("{message} after {shown} of {count} requests")));
        }
        output::print_error(&format!("note: {message}\n"));
        Ok(Outcome::Clean)
    }
}
