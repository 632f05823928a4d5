//! Delays a validation until the CA's cache of the TXT records from an earlier validation has expired.
//!
//! A domain and its wildcard have one record name. So do a failed order and its retry, and domains that are delegated to
//! the same name. The time of a name's last validation is stored, so that it counts for other processes too.

use std::time::Duration;

use jiff::Timestamp;

use crate::error::AcmeError;
use crate::limits::CA_CACHE_TIME;
use crate::schedule::{after, until};
use crate::storage::{LockedFile, StateFile};

/// The time during which the CA may query a record name. It ends when this is dropped, also by a cancellation.
///
/// It holds the lock on the file with the time of the name's last validation.
pub(crate) struct Validation(LockedFile);

impl Validation {
    /// Waits until the CA's cache can have no response without the record, and then begins the validation.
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

        // The time is stored now too, because after a crash the start is all that is known.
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

/// How much longer the CA may have a cached response that lacks the record which was `published`.
fn cache_wait(last_validation: Timestamp, published: Timestamp, now: Timestamp) -> Duration {
    // What the CA has cached since the record was published includes the record.
    let last_outdated_response = last_validation.min(published);
    // The limit matters if the clock has been set back.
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
