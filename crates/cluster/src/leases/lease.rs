//! [`LeaseLock`]: single attempts to acquire, renew or release a Lease.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Client;
use tokio::time::{Instant, timeout};

use super::{Candidate, LEASE_DURATION};
use crate::freshness::Freshness;
use crate::limits::CONFIRM_TIMEOUT;
use crate::requests::{self, ApiError};
use crate::writer::FIELD_MANAGER;

/// One candidate's view of a Lease.
pub(super) struct LeaseLock {
    client: Client,
    candidate: Candidate,
    /// The Lease as last read or written, and the local time at which we saw its spec change.
    observed: Option<(Lease, Instant)>,
}

impl fmt::Display for LeaseLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.candidate.namespace, self.candidate.name)
    }
}

impl LeaseLock {
    pub(super) fn new(client: Client, candidate: Candidate) -> LeaseLock {
        LeaseLock { client, candidate, observed: None }
    }

    /// Makes one attempt to acquire or renew the Lease. Returns whether we now hold it.
    ///
    /// A Lease that we hold is renewed without reading it first. It is read only if that renewal meets a conflict.
    ///
    /// If `freshness` is given, each write first waits until our watches are confirmed to be up to date. That keeps a controller
    /// with outdated objects from becoming the leader.
    pub(super) async fn acquire_or_renew(&mut self, freshness: Option<&Freshness>) -> Result<bool, ApiError> {
        if let Some(lease) = self.held_lease() {
            confirm_watches(freshness).await?;
            match self.replace(&lease, self.our_spec(&lease)).await {
                // Someone has changed or deleted the Lease. Read it below to find out who holds it.
                Err(ApiError::Conflict | ApiError::NotFound) => {}
                other => return other.map(|()| true),
            }
        }

        let lease = match requests::get::<Lease>(&self.client, &self.path()).await {
            Ok(lease) => lease,
            Err(ApiError::NotFound) => {
                confirm_watches(freshness).await?;
                return self.create().await;
            }
            Err(error) => return Err(error),
        };

        self.observe(lease.clone());
        let is_held_by_another = !self.is_ours(&lease) && self.is_held_and_unexpired();
        if is_held_by_another {
            return Ok(false);
        }

        confirm_watches(freshness).await?;
        match self.replace(&lease, self.our_spec(&lease)).await {
            // Another candidate has written the Lease since we read it.
            Err(ApiError::Conflict | ApiError::NotFound) => Ok(false),
            other => other.map(|()| true),
        }
    }

    /// Releases the Lease if we hold it. As in client-go, the Lease is not deleted: it gets an empty holder and a duration of one second.
    pub(super) async fn release(&mut self) -> Result<(), ApiError> {
        let Some(lease) = self.held_lease() else { return Ok(()) };
        let spec = LeaseSpec {
            holder_identity: Some(String::new()),
            lease_duration_seconds: Some(1),
            ..self.our_spec(&lease)
        };
        self.replace(&lease, spec).await
    }

    /// Reads the Lease again. After a renewal was cancelled, we do not know whether the API server carried it out.
    pub(super) async fn refresh(&mut self) -> Result<(), ApiError> {
        let lease = requests::get(&self.client, &self.path()).await?;
        self.observe(lease);
        Ok(())
    }

    fn path(&self) -> String {
        format!("{}/{}", self.collection_path(), self.candidate.name)
    }

    fn collection_path(&self) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases", self.candidate.namespace)
    }

    /// The Lease as last read, if it names us as its holder.
    fn held_lease(&self) -> Option<Lease> {
        let (lease, _) = self.observed.as_ref()?;
        self.is_ours(lease).then(|| lease.clone())
    }

    fn is_ours(&self, lease: &Lease) -> bool {
        holder(lease) == Some(&self.candidate.identity)
    }

    /// Whether the observed Lease has a holder and has not expired.
    fn is_held_and_unexpired(&self) -> bool {
        let Some((lease, changed_at)) = &self.observed else { return false };
        let seconds = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or_default();
        let duration = Duration::from_secs(u64::try_from(seconds).unwrap_or_default());
        let has_holder = holder(lease).is_some_and(|holder| !holder.is_empty());
        has_holder && Instant::now() < *changed_at + duration
    }

    /// Records the Lease. Its expiry timer restarts only if its spec changed.
    fn observe(&mut self, lease: Lease) {
        let changed_at = match &self.observed {
            Some((previous, changed_at)) if previous.spec == lease.spec => *changed_at,
            _ => Instant::now(),
        };
        self.observed = Some((lease, changed_at));
    }

    /// The spec that acquires or renews the Lease for us.
    fn our_spec(&self, current: &Lease) -> LeaseSpec {
        let spec = current.spec.clone().unwrap_or_default();
        let now = MicroTime(Timestamp::now());

        // A renewal keeps the time of the acquisition. A takeover sets it, and counts as a transition.
        let mut acquire_time = now.clone();
        let mut transitions = spec.lease_transitions.unwrap_or_default();
        if !self.is_ours(current) {
            transitions = transitions.saturating_add(1);
        } else if let Some(acquired_at) = &spec.acquire_time {
            acquire_time = acquired_at.clone();
        }

        LeaseSpec {
            holder_identity: Some(self.candidate.identity.clone()),
            lease_duration_seconds: i32::try_from(LEASE_DURATION.as_secs()).ok(),
            renew_time: Some(now),
            acquire_time: Some(acquire_time),
            lease_transitions: Some(transitions),
            ..spec
        }
    }

    /// Writes a new spec. Fails with a conflict if the Lease has changed since `lease` was read.
    async fn replace(&mut self, lease: &Lease, spec: LeaseSpec) -> Result<(), ApiError> {
        let updated = Lease { metadata: lease.metadata.clone(), spec: Some(spec) };
        let path = format!("{}?fieldManager={FIELD_MANAGER}", self.path());
        let stored = requests::put(&self.client, &path, &requests::to_json(&updated)?).await?;
        self.observe(stored);
        Ok(())
    }

    /// Creates the Lease with us as its holder. Returns `false` if another candidate was faster.
    async fn create(&mut self) -> Result<bool, ApiError> {
        let metadata = ObjectMeta {
            namespace: Some(self.candidate.namespace.clone()),
            name: Some(self.candidate.name.clone()),
            ..ObjectMeta::default()
        };

        // `our_spec` counts a takeover as a transition, but a new Lease has had no earlier holder.
        let spec = LeaseSpec { lease_transitions: Some(0), ..self.our_spec(&Lease::default()) };
        let lease = requests::to_json(&Lease { metadata, spec: Some(spec) })?;

        let path = format!("{}?fieldManager={FIELD_MANAGER}", self.collection_path());
        match requests::post(&self.client, &path, &lease).await {
            Ok(lease) => {
                self.observe(lease);
                Ok(true)
            }
            Err(ApiError::Conflict) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

fn holder(lease: &Lease) -> Option<&String> {
    lease.spec.as_ref()?.holder_identity.as_ref()
}

/// Waits until the watches are confirmed to be up to date, if `freshness` is given. Fails if that takes too long.
async fn confirm_watches(freshness: Option<&Freshness>) -> Result<(), ApiError> {
    let Some(freshness) = freshness else { return Ok(()) };
    let confirmed = timeout(CONFIRM_TIMEOUT, freshness.confirm()).await;
    confirmed.map_err(|_| ApiError::NoResponse("the watches are not up to date".to_owned()))
}
