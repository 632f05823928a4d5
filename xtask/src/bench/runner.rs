//! The order of a case: all contestants start and warm up, then take turns, A B C A B C, so that what disturbs the machine
//! meets both sides of a ratio.

use std::time::Duration;

use super::case::{Case, Contestant};
use super::metric::Sample;
use super::rig::{Core, Rig};
use super::trial::{self, Trial};
use crate::process::Failure;

/// How long and how often.
#[derive(Clone, Copy, clap::Args)]
pub(super) struct Effort {
    /// Only the main cases, with a third of the turns; without names, of every scenario: about 4 minutes.
    #[arg(long)]
    pub(super) quick: bool,
    /// Seconds of load in a turn.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Turns of every contestant (default: 9 where a target hangs on them, else 3).
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    turns: Option<u32>,
}

impl Effort {
    pub(super) fn time(self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    fn turns(self, case: &Case, contestant: &Contestant) -> u32 {
        let full: u32 = match contestant.trial {
            // Memory does not move with what else the machine does, and these turns are long.
            Trial::Idle(_) | Trial::Endurance | Trial::Rest(_) => 1,
            _ if case.judges(contestant) => 9,
            _ => 3,
        };
        self.turns.unwrap_or(if self.quick { full.div_ceil(3) } else { full })
    }
}

/// The turns of each contestant, in the case's order.
pub(super) fn run(rig: &Rig, case: &Case, effort: Effort) -> Result<Vec<Vec<Sample>>, Failure> {
    match case.subject.trial {
        // A cluster needs all cores.
        Trial::Rest(_) => alternate(rig, case, effort),
        _ => Core::Load.run(|| alternate(rig, case, effort)),
    }
}

fn alternate(rig: &Rig, case: &Case, effort: Effort) -> Result<Vec<Vec<Sample>>, Failure> {
    let blame = |who: &Contestant, failure| Failure::Other(format!("{}: {failure}", who.label));
    let mut field = Vec::new();
    for who in case.contestants() {
        let ready = trial::prepare(rig, who, effort).map_err(|failure| blame(who, failure))?;
        field.push((who, ready, Vec::new()));
    }
    let slowest = field.iter().map(|(_, ready, _)| ready.saturation).fold(f64::INFINITY, f64::min);
    let rounds = case.contestants().map(|who| effort.turns(case, who)).max().unwrap_or_default();
    for round in 0..rounds {
        for (who, ready, samples) in field.iter_mut().filter(|(who, ..)| round < effort.turns(case, who)) {
            samples.push((ready.turn)(slowest).map_err(|failure| blame(who, failure))?);
        }
    }
    Ok(field.into_iter().map(|(.., samples)| samples).collect())
}
