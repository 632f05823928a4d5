//! Delays a DNS-01 validation until the CA's cache of the TXT records from an earlier validation has expired.
//!
//! Two validations can use the same record name: those of a domain and its wildcard, of a failed order and its retry,
//! or of domains whose CNAMEs lead to the same name. If the second came too soon, the CA would see its cached records,
//! without the new value, and fail the validation. So the time of a name's last validation is kept in a file, which
//! other processes read too.

use std::time::Duration;

use jiff::Timestamp;

use crate::error::AcmeError;
use crate::limits::CA_CACHE_TIME;
use crate::schedule::{after, until};
use crate::storage::{LockedFile, StateFile};

/// A guard for the period during which the CA may query a record name. The period ends when this is dropped, which
/// includes the cancellation of the order.
///
/// It holds the lock on the file with the time of the name's last validation.
pub(crate) struct Validation(LockedFile);

impl Validation {
    /// Waits until any response that the CA has cached without the new record has expired, and then begins the
    /// validation.
    ///
    /// Call it when the record of `name` has just reached all nameservers.
    pub(super) async fn begin(time_file: &StateFile, name: &str) -> Result<Validation, AcmeError> {
        let published = Timestamp::now();
        let locked = time_file.lock().await?;

        // A damaged file must not keep a certificate from being renewed.
        let last_validation = time_file.read().ok().flatten().and_then(|text| text.parse().ok());
        if let Some(last_validation) = last_validation {
            let wait = cache_wait(last_validation, published, Timestamp::now());
            if !wait.is_zero() {
                tracing::info!(
                    name,
                    seconds = wait.as_secs(),
                    "waiting for the CA's cache of the last TXT record to expire"
                );
                tokio::time::sleep(wait).await;
            }
        }

        // `drop` will store the time at which the validation ends. Store the start too, in case the process crashes
        // before that.
        let validation = Validation(locked);
        validation.store_time();
        Ok(validation)
    }

    /// Records the present as the time of the name's last validation. A failure is only logged.
    fn store_time(&self) {
        if let Err(error) = self.0.write(&Timestamp::now().to_string()) {
            tracing::warn!(error = %error.to_line(), "cannot store the time of a DNS-01 validation");
        }
    }
}

impl Drop for Validation {
    fn drop(&mut self) {
        self.store_time();
    }
}

/// How much longer the CA may have a cached response that lacks the new record. `published` is when that record became
/// visible.
fn cache_wait(last_validation: Timestamp, published: Timestamp, now: Timestamp) -> Duration {
    // The CA last queried the name at `last_validation`. But a response from after `published` already has the new
    // record.
    let last_outdated_response = last_validation.min(published);
    // If the clock has been set back, the stored time may be far in the future. So never wait longer than the cache time.
    until(now, after(last_outdated_response, CA_CACHE_TIME)).min(CA_CACHE_TIME)
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[test]
    fn the_wait_ends_a_minute_after_the_last_response_without_the_record() {
        let at = |second| Timestamp::from_second(second).unwrap();
        for (last_validation, published, now, expected) in [
            (100, 110, 110, 50),
            (100, 160, 160, 0),
            (150, 110, 150, 20),
            (900, 110, 110, 60),
            (900, 900, 110, 60),
        ] {
            assert_eq!(cache_wait(at(last_validation), at(published), at(now)).as_secs(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_name_that_was_validated_just_before_waits() {
        let folder = tempfile::tempdir().unwrap();
        let waits = async |name| {
            let start = Instant::now();
            drop(Validation::begin(&StateFile::dns_validation(folder.path(), name), name).await.unwrap());
            !start.elapsed().is_zero()
        };
        assert_eq!(
            [waits("a.test").await, waits("b.test").await, waits("a.test").await],
            [false, false, true]
        );

        StateFile::dns_validation(folder.path(), "a.test").lock().await.unwrap().write("damaged").unwrap();
        assert!(!waits("a.test").await);
    }
}
