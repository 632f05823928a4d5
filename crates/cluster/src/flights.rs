//! Writes that are tried until they succeed, or until something else is wanted.
//!
//! A request that has been sent is not cut off for a newer one: the API server may carry it out all the same, even after the
//! newer one, and records it as timed out. So a flight is called off only while it waits, and its successor begins after it.

use std::collections::HashMap;
use std::hash::Hash;

use tokio::sync::watch;
use tokio::task::JoinSet;

/// One flight at a time for each subject. All end with this.
pub(crate) struct Flights<K> {
    /// Whether the latest flight of a subject is still wanted. It has ended when nobody listens any more.
    latest: HashMap<K, watch::Sender<bool>>,
    tasks: JoinSet<()>,
}

/// That a flight is wanted. It is kept until the flight's end.
pub(crate) struct Clearance(watch::Receiver<bool>);

impl<K: Eq + Hash> Flights<K> {
    pub(crate) fn new() -> Self {
        Flights { latest: HashMap::new(), tasks: JoinSet::new() }
    }

    /// Starts a flight on the current runtime, in the place of the subject's former one.
    pub(crate) fn begin<F>(&mut self, subject: K, flight: impl FnOnce(Clearance) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (wanted, clearance) = watch::channel(true);
        let former = self.latest.insert(subject, wanted);
        let flight = flight(Clearance(clearance));
        self.tasks.spawn(async move {
            if let Some(former) = former {
                former.send_replace(false);
                former.closed().await;
            }
            flight.await;
        });
    }

    /// Calls off the flights of all other subjects.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&K) -> bool) {
        while self.tasks.try_join_next().is_some() {}
        self.latest.retain(|subject, wanted| {
            if !is_wanted(subject) {
                wanted.send_replace(false);
            }
            !wanted.is_closed()
        });
    }

    /// Ends all at once, wherever they are: who leads no more sends nothing further.
    pub(crate) fn abort(&mut self) {
        *self = Self::new();
    }
}

impl Clearance {
    /// What is waited for; nothing as soon as the flight is called off.
    pub(crate) async fn wait<T>(&mut self, awaited: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.0.wait_for(|wanted| !wanted) => None,
            outcome = awaited => Some(outcome),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    use tokio::time::{Instant, sleep};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Two requests of ten seconds each.
    async fn flight(name: &'static str, mut clearance: Clearance, answered: UnboundedSender<&'static str>) {
        for _ in 0..2 {
            let Some(()) = clearance.wait(async {}).await else { return };
            sleep(10 * SECOND).await;
            answered.send(name).unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_was_sent_is_answered_before_the_newest_flight_begins() {
        let (mut flights, start) = (Flights::new(), Instant::now());
        let (answered, mut answers) = unbounded_channel();
        for name in ["first", "overtaken", "newest"] {
            flights.begin((), |clearance| flight(name, clearance, answered.clone()));
            sleep(SECOND).await;
            flights.retain(|()| name != "first");
        }
        drop(answered);
        let mut seen = Vec::new();
        while let Some(name) = answers.recv().await {
            seen.push((name, start.elapsed().as_secs()));
        }
        assert_eq!(seen, [("first", 10), ("newest", 20), ("newest", 30)]);
    }
}
