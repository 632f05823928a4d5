//! The *router's step*: header modifiers, URL rewrites, mirrors and backend credentials. These filters apply after all
//! others, when a request is forwarded or redirected.
//!
//! They never wait and keep no state, so they are plain calls instead of hooks.

mod dynamic_rewrite;
mod headers;
mod redirect;
mod rewrite;

use portcullis_http1::{Known, Method, RequestHead, ResponseHead};
use portcullis_model::{
    CpuLimit, CredentialInjection, DynamicRewrite, Filter, HostSource, Hostname, MirrorShare, RewriteUrl,
};

pub use self::dynamic_rewrite::{InvalidRewrite, replace_host};
use self::dynamic_rewrite::{rewrite_host, rewrite_path};
use self::headers::HeaderOps;
pub use self::redirect::CompiledRedirect;
pub use self::rewrite::rewritten;
use crate::chain::CompileError;
use crate::context::Services;
use crate::credential;
use crate::host::{Formatter, ServiceId};

/// The header modifiers, URL rewrites and mirrors of a rule or of a backend, and a backend's credentials.
#[derive(Debug, Default)]
pub struct RouterStep {
    request: HeaderOps,
    response: HeaderOps,
    rewrite: RewriteUrl,
    dynamic_rewrites: Vec<DynamicRewrite>,
    credentials: Vec<CredentialInjection>,
    mirrors: Vec<(ServiceId, MirrorShare)>,
    /// The Host of the copies, for the mirrors that have their own.
    mirror_hosts: Vec<(ServiceId, Hostname)>,
}

impl RouterStep {
    /// Adds a filter of a backend, or one of a rule's filters that `CompiledFilter::compile` has left for this step.
    pub(crate) fn add(&mut self, filter: &Filter, services: &mut Services) -> Result<(), CompileError> {
        match filter {
            Filter::RequestHeaders(modifier) => self.request.extend(modifier),
            Filter::ResponseHeaders(modifier) => self.response.extend(modifier),
            Filter::Rewrite(rewrite) => self.rewrite = rewrite.clone(),
            Filter::DynamicRewrite(rewrite) => self.dynamic_rewrites.push(DynamicRewrite::clone(rewrite)),
            Filter::Mirror(mirror) => {
                let service = services.add(&mirror.cluster);
                self.mirrors.push((service, mirror.share));
                if let Some(host) = &mirror.host {
                    self.mirror_hosts.push((service, host.clone()));
                }
            }
            Filter::Credential(injection) => self.credentials.push(injection.clone()),
            Filter::Session(_) => {} // the proxy applies it when it selects an endpoint
            _ => return Err(CompileError::NotForBackends(filter.kind())),
        }
        Ok(())
    }

    /// Whether the step rewrites the host or the path.
    #[inline]
    #[must_use]
    pub fn rewrites_url(&self) -> bool {
        self.rewrite.hostname.is_some() || self.rewrite.path.is_some() || !self.dynamic_rewrites.is_empty()
    }

    /// Whether the step rewrites requests with regular expressions, and so needs a [`CpuLimit`].
    #[inline]
    #[must_use]
    pub fn has_substitutions(&self) -> bool {
        self.dynamic_rewrites
            .iter()
            .any(|rewrite| rewrite.path.is_some() || matches!(rewrite.host, Some(HostSource::Path(_))))
    }

    /// Modifies a request for its backend. `steps` has the rule's step, then the backend's, and they apply in that
    /// order. `prefix_len` is the length in bytes of the matched path prefix.
    ///
    /// If both steps rewrite the path, only the backend's does, because both refer to the path that the rule matched.
    ///
    /// # Errors
    /// When a regular expression rewrites the path to one that must not be forwarded.
    pub fn on_request(
        steps: [Option<&RouterStep>; 2],
        head: &mut RequestHead,
        prefix_len: Option<usize>,
    ) -> Result<(), InvalidRewrite> {
        for step in steps.into_iter().flatten() {
            if let Some(hostname) = &step.rewrite.hostname {
                // A hostname is a valid authority, so this cannot fail.
                let _ = head.set_authority(hostname.as_str().as_bytes());
            }
            step.request.apply(&mut head.fields);
            // As in Envoy, the Host may come from a header that a modifier has set.
            for rewrite in &step.dynamic_rewrites {
                rewrite_host(rewrite, head);
            }
            for injection in &step.credentials {
                credential::inject(injection, &mut head.fields);
            }
        }

        // Only one path rewrite applies. The steps are searched in reverse, so that the backend's wins over the rule's.
        for step in steps.into_iter().rev().flatten() {
            if let Some(change) = &step.rewrite.path {
                let path = std::str::from_utf8(head.path()).unwrap_or("/");
                let path = rewritten(change, path, prefix_len).into_owned();
                head.set_path(path.as_bytes());
                break;
            }
            if let Some(substitution) = step.dynamic_rewrites.iter().find_map(|rewrite| rewrite.path.as_ref())
            {
                return rewrite_path(substitution, head);
            }
        }
        Ok(())
    }

    /// Modifies a backend's response, a redirect or a direct response.
    pub fn on_response(&self, head: &mut ResponseHead) {
        self.response.apply(&mut head.fields);
    }

    /// As [`on_response`](RouterStep::on_response), with the command operators (Envoy's `%NAME%` placeholders) of its
    /// header modifiers expanded.
    pub fn on_response_with(&self, formatter: &dyn Formatter, head: &mut ResponseHead) {
        self.response.expand(formatter, Some(head)).apply(&mut head.fields);
    }

    /// The part of this step that modifies a request, with the command operators of its header modifiers expanded.
    #[must_use]
    pub fn for_request(&self, formatter: &dyn Formatter) -> RouterStep {
        RouterStep {
            request: self.request.expand(formatter, None),
            rewrite: self.rewrite.clone(),
            dynamic_rewrites: self.dynamic_rewrites.clone(),
            credentials: self.credentials.clone(),
            ..RouterStep::default()
        }
    }

    /// The services that get a copy of this request. `random` is called once per mirror.
    pub fn sample_mirrors<R: FnMut() -> u64>(
        &self,
        request: &RequestHead,
        mut random: R,
    ) -> impl Iterator<Item = ServiceId> + use<'_, R> {
        // A tunnel cannot be mirrored.
        let is_tunnel = || request.upgrade().is_some() || request.method() == Method::Connect;
        let mirrors = if !self.mirrors.is_empty() && is_tunnel() { &[] } else { self.mirrors.as_slice() };
        mirrors.iter().filter(move |(_, share)| share.samples(random())).map(|(service, _)| *service)
    }

    /// The Host of the copies for a mirror, if it is not the request's.
    #[must_use]
    pub fn mirror_host(&self, mirror: ServiceId) -> Option<&Hostname> {
        self.mirror_hosts.iter().find(|(service, _)| *service == mirror).map(|(_, host)| host)
    }

    /// The head of a mirrored request: the client's, as modified by this step.
    ///
    /// # Errors
    /// As [`on_request`](RouterStep::on_request).
    pub fn mirrored_head(
        &self,
        request: &RequestHead,
        prefix_len: Option<usize>,
    ) -> Result<RequestHead, InvalidRewrite> {
        let mut head = request.clone();
        head.fields.remove_known(Known::Expect); // the body is sent without waiting for 100 Continue
        RouterStep::on_request([Some(self), None], &mut head, prefix_len)?;

        // A regular expression gives up once the CPU limit is exceeded, which may have left the Host unrewritten. Such a
        // copy must not be sent. Charging no steps just asks whether the limit still holds.
        let is_within_limit = CpuLimit::charge(0);
        if is_within_limit { Ok(head) } else { Err(InvalidRewrite) }
    }
}
