//! What is done to a contestant in its turn.

mod churn;
mod client;
mod cold;
mod datagrams;
mod h2load;
mod idle;
mod rest;
mod stand;
mod udp;
mod wrk;

pub(super) use client::Connections;
pub(super) use datagrams::Shape;

use super::case::Contestant;
use super::metric::{Metric, Sample};
use super::rig::Rig;
use super::runner::Effort;
use crate::process::Failure;
use stand::Stand;

#[derive(Clone, Copy)]
pub(super) enum Trial {
    /// Saturation by wrk.
    Wrk,
    /// Saturation by h2load.
    H2load,
    /// Saturation by our own client.
    Client(Connections),
    /// A fixed rate: this share of what wrk gets from the case's slowest contestant.
    Paced(f64),
    Datagrams(Shape),
    /// So many connections that say nothing after their first request.
    Idle(usize),
    /// The start of the process.
    Cold,
    /// Changes of one route, each timed until it is served.
    Changes,
    /// A route that changes every 5 ms at saturation.
    Churn,
    /// A minute of that at a fixed rate, with objects that come and go.
    Endurance,
    /// A cluster with so many routes, in which nothing happens.
    Rest(usize),
}

impl Trial {
    pub(super) fn changes_a_route(self) -> bool {
        matches!(self, Trial::Changes | Trial::Churn | Trial::Endurance)
    }
}

/// A contestant that is ready for its turns. Its servers end with this value.
pub(super) struct Ready<'a> {
    /// The most requests a second that it serves, where the trial needs to know.
    pub(super) saturation: f64,
    /// Takes a turn, given the least saturation of the case.
    pub(super) turn: Box<dyn FnMut(f64) -> Result<Sample, Failure> + 'a>,
}

impl<'a> Ready<'a> {
    fn to(mut turn: impl FnMut() -> Result<Sample, Failure> + 'a) -> Ready<'a> {
        Ready { saturation: f64::INFINITY, turn: Box::new(move |_| turn()) }
    }
}

/// Starts and warms up what lasts from turn to turn.
pub(super) fn prepare<'a>(rig: &'a Rig, who: &'a Contestant, effort: Effort) -> Result<Ready<'a>, Failure> {
    let time = effort.time();
    let warm = || Stand::warm(rig, who);
    match who.trial {
        Trial::Wrk => warm().map(|stand| Ready::to(move || wrk::turn(&stand, time))),
        Trial::H2load => warm().map(|stand| Ready::to(move || h2load::turn(&stand, time))),
        Trial::Client(how) => warm().map(|stand| Ready::to(move || client::saturate(&stand, how, time))),
        Trial::Changes => warm().map(|stand| Ready::to(move || churn::follow(&stand, time))),
        Trial::Churn => warm().map(|stand| Ready::to(move || churn::toggle(&stand, time))),
        Trial::Endurance => Ok(Ready::to(move || churn::endure(&Stand::warm(rig, who)?))),
        Trial::Idle(connections) => Ok(Ready::to(move || idle::turn(&Stand::warm(rig, who)?, connections))),
        Trial::Cold => Ok(Ready::to(move || cold::turn(rig, who))),
        Trial::Rest(routes) => Ok(Ready::to(move || rest::turn(who.build(rig), routes))),
        Trial::Datagrams(shape) => udp::prepare(rig, who, shape, time),
        Trial::Paced(share) => {
            let stand = warm()?;
            let saturation = wrk::turn(&stand, time)?.remove(&Metric::Rate).unwrap_or_default();
            Ok(Ready {
                saturation,
                turn: Box::new(move |slowest| client::pace(&stand, share * slowest, time)),
            })
        }
    }
}
