//! The two roles of an external processor. Both speak the same protocol, but they differ in what they may change and in how their
//! failures are reported.

use envoy_types::pb::envoy::service::ext_proc::v3::HeaderMutation;
use portcullis_model::Reason;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// An EnvoyExtensionPolicy's `extProc`.
    Extension,
    /// An InferencePool's endpoint picker.
    Picker,
}

impl Role {
    /// This role's reason code for an outcome of external processing.
    pub(super) fn reason(self, reason: Reason) -> Reason {
        match (self, reason) {
            (Role::Picker, Reason::ExtProcResponse) => Reason::PickerResponse,
            (Role::Picker, Reason::ExtProcFailed) => Reason::PickerFailed,
            (Role::Picker, Reason::ExtProcTimeout) => Reason::PickerTimeout,
            _ => reason,
        }
    }

    /// Drops the changes that this role may not make. A picker may not change the path, because it runs after
    /// authorization, which has judged that path.
    pub(super) fn restrict(self, mutation: &mut HeaderMutation) {
        if self == Role::Picker {
            let headers = &mut mutation.set_headers;
            headers.retain(|option| option.header.as_ref().is_none_or(|header| header.key != ":path"));
        }
    }
}
