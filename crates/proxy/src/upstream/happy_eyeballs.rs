//! Happy Eyeballs (RFC 8305 §5): connects to a name that has several addresses. The attempts start one after another with a
//! short delay and then run in parallel, so that an address that does not respond costs only that delay.

use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;

/// How long an attempt runs before the next one starts beside it. The value that RFC 8305 recommends.
pub(crate) const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Starts an `attempt` for each address in turn, and returns the first connection that succeeds, or else every error,
/// in the order of the addresses.
///
/// `record` is called with each address and whether it was reachable. An address that is still silent when the next
/// attempt starts is recorded as unreachable. It is recorded again if its attempt finishes later.
pub(super) async fn connect<T, E, F: Future<Output = Result<T, E>>>(
    addresses: &[SocketAddr],
    attempt: impl Fn(SocketAddr) -> F,
    record: impl Fn(SocketAddr, bool),
) -> Result<T, Vec<E>> {
    let mut remaining = addresses.iter().copied().enumerate();
    let mut attempts = FuturesUnordered::new();
    let mut errors = Vec::new();
    loop {
        let started = remaining.next();
        if let Some((index, address)) = started {
            let connecting = attempt(address);
            attempts.push(async move { (index, address, connecting.await) });
        }

        // While addresses are left, the wait for a result is limited, so that the next attempt can start.
        let finished = match started {
            Some((_, address)) if remaining.len() > 0 => {
                let Ok(finished) = timeout(ATTEMPT_DELAY, attempts.next()).await else {
                    let is_reachable = false;
                    record(address, is_reachable);
                    continue;
                };
                finished
            }
            _ => attempts.next().await,
        };

        // No result means that all attempts have finished, and failed.
        let Some((index, address, result)) = finished else { break };
        record(address, result.is_ok());
        match result {
            Ok(connection) => return Ok(connection),
            Err(error) => errors.push((index, error)),
        }
    }

    errors.sort_by_key(|(index, _)| *index);
    Err(errors.into_iter().map(|(_, error)| error).collect())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::{Instant, sleep};

    use super::*;

    /// Races attempts that each end after so many milliseconds, in success or not. Returns the index of the winner or
    /// of all losers, the milliseconds taken, and the indexes last recorded as unreachable.
    async fn race(attempts: &[(u64, bool)]) -> (Result<u16, Vec<u16>>, u128, Vec<u16>) {
        let addresses: Vec<SocketAddr> =
            (0..).take(attempts.len()).map(|port| ([127, 0, 0, 1], port).into()).collect();
        let attempt = async |address: SocketAddr| {
            let (millis, succeeds) = attempts[usize::from(address.port())];
            sleep(Duration::from_millis(millis)).await;
            if succeeds { Ok(address.port()) } else { Err(address.port()) }
        };
        let (start, unreachable) = (Instant::now(), RefCell::new(Vec::new()));
        let record = |address: SocketAddr, is_reachable: bool| {
            unreachable.borrow_mut().retain(|port| *port != address.port());
            unreachable.borrow_mut().extend((!is_reachable).then_some(address.port()));
        };
        let result = connect(&addresses, attempt, record).await;
        (result, start.elapsed().as_millis(), unreachable.take())
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_attempt_starts_after_the_delay_or_a_failure() {
        assert_eq!(race(&[(10, true), (0, true)]).await, (Ok(0), 10, vec![]));
        assert_eq!(race(&[(9000, false), (10, true)]).await, (Ok(1), 260, vec![0]));
        assert_eq!(race(&[(10, false), (10, true)]).await, (Ok(1), 20, vec![0]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_attempt_continues_beside_later_ones() {
        assert_eq!(race(&[(900, true), (10, false)]).await, (Ok(0), 900, vec![1]));
        assert_eq!(race(&[(900, false), (10, false)]).await, (Err(vec![0, 1]), 900, vec![1, 0]));
    }
}
