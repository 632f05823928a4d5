//! Notes below the dashboard's charts that say what the traffic figures include and leave out, so that incomplete
//! figures are not taken for the whole.

use portcullis_inspect::overview::{Mode, Overview};
use portcullis_telemetry::{MissingFigure, TrafficCoverage, Unobserved, UnreadProxy};

use crate::format::{count, plural};
use crate::limits::CELL_ITEMS;

/// The notes below the charts: a sentence for the proxies that are counted, one for each that is not, and one for the
/// figures that are missing.
pub(crate) fn notes(overview: &Overview) -> Vec<String> {
    let Some(TrafficCoverage { proxies, unread, missing }) = overview.traffic_coverage() else {
        return Vec::new();
    };

    let mut notes = Vec::new();

    // In this mode, the process is a controller that collects the figures from separate proxy pods.
    if overview.mode == Mode::Fleets {
        notes.push(format!("The figures are the sums of {}.", plural(*proxies, "proxy pod")));
    }

    notes.extend(unread.iter().take(CELL_ITEMS).map(unread_note));

    // This sentence continues the last one above: "The traffic of ... is not included".
    if unread.len() > CELL_ITEMS {
        notes.push(format!("Neither is that of {} more.", count(unread.len() - CELL_ITEMS)));
    }

    // These requests may be stuck, or may be meant to wait. For a new route, there is no history yet to tell which.
    if overview.undecided_requests() > 0 {
        notes.push("Requests of a new route have waited for over 5 s. They may be long polls.".to_owned());
    }

    let mut figures: Vec<&str> = missing.iter().map(|figure| figure_name(*figure)).collect();
    figures.extend(overview.unobserved().map(Unobserved::words));
    if !figures.is_empty() {
        notes.push(format!("Not available here: {}.", figures.join("; ")));
    }
    notes
}

/// The sentence for a proxy whose figures could not be read.
fn unread_note(UnreadProxy { gateway, name, reason }: &UnreadProxy) -> String {
    let gateway = gateway.as_ref().map_or_default(|gateway| format!(" of {gateway}"));
    format!("The traffic of {name}{gateway} is not included: {reason}.")
}

fn figure_name(figure: MissingFigure) -> &'static str {
    match figure {
        MissingFigure::Routes => "figures by route",
        MissingFigure::Latency => "latency",
        MissingFigure::Reasons => "some reason codes",
        MissingFigure::Waits => "the age of waiting requests, which is estimated",
        MissingFigure::UnmatchedHosts => "the hosts of unmatched requests",
    }
}
