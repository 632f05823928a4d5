//! The router's step: filters that apply after all others, when a request is forwarded or redirected.
//!
//! They never wait and keep no state, so they are plain calls instead of hooks.

mod headers;
mod redirect;
mod rewrite;

use portcullis_http1::{Known, RequestHead, ResponseHead};
use portcullis_model::{Filter, MirrorShare, RewriteUrl};

use self::headers::HeaderOps;
pub use self::redirect::CompiledRedirect;
pub use self::rewrite::rewritten;
use crate::chain::Services;
use crate::host::ServiceId;

/// The header modifiers, URL rewrite and mirrors of a rule or of a backend.
#[derive(Debug, Default)]
pub struct RouterStep {
    request: HeaderOps,
    response: HeaderOps,
    rewrite: RewriteUrl,
    mirrors: Vec<(ServiceId, MirrorShare)>,
}

impl RouterStep {
    /// Adds a filter that the registry left to the router.
    pub(crate) fn add(&mut self, filter: &Filter, services: &mut Services) {
        if let Filter::RequestHeaders(modifier) = filter {
            self.request.extend(modifier);
        } else if let Filter::ResponseHeaders(modifier) = filter {
            self.response.extend(modifier);
        } else if let Filter::Rewrite(rewrite) = filter {
            self.rewrite = rewrite.clone();
        } else if let Filter::Mirror(mirror) = filter {
            self.mirrors.push((services.add(&mirror.cluster), mirror.share));
        }
    }

    /// Modifies a request for its backend, with the rule's step before the backend's. `prefix_len` is the length in bytes of
    /// the matched path prefix. If both rewrite the path, the backend's wins: both refer to the path that the rule matched.
    pub fn on_request(steps: [Option<&RouterStep>; 2], head: &mut RequestHead, prefix_len: Option<usize>) {
        if let Some(change) = steps.iter().rev().flatten().find_map(|step| step.rewrite.path.as_ref()) {
            let path = std::str::from_utf8(head.path()).unwrap_or("/");
            let path = rewritten(change, path, prefix_len).into_owned();
            head.set_path(path.as_bytes());
        }
        for step in steps.into_iter().flatten() {
            if let Some(hostname) = &step.rewrite.hostname {
                // A hostname is a valid authority, so this cannot fail.
                let _ = head.set_authority(hostname.as_str().as_bytes());
            }
            step.request.apply(&mut head.fields);
        }
    }

    /// Modifies a backend's response, or a redirect.
    pub fn on_response(&self, head: &mut ResponseHead) {
        self.response.apply(&mut head.fields);
    }

    /// The services that get a copy of this request. `random` is called once per mirror.
    pub fn sample_mirrors<R: FnMut() -> u64>(
        &self,
        request: &RequestHead,
        mut random: R,
    ) -> impl Iterator<Item = ServiceId> + use<'_, R> {
        let mirrors = match self.mirrors.as_slice() {
            [_, ..] if request.upgrade().is_some() => &[], // a tunnel cannot be mirrored
            mirrors => mirrors,
        };
        mirrors.iter().filter(move |(_, share)| share.samples(random())).map(|(service, _)| *service)
    }

    /// The head of a mirrored request: the client's, as modified by this step.
    #[must_use]
    pub fn mirrored_head(&self, request: &RequestHead, prefix_len: Option<usize>) -> RequestHead {
        let mut head = request.clone();
        head.fields.remove_known(Known::Expect); // the body is sent without waiting for 100 Continue
        RouterStep::on_request([Some(self), None], &mut head, prefix_len);
        head
    }
}
