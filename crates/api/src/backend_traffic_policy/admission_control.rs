//! Admission control: client-side throttling by a backend's success rate.

use crate::{
    cel::backend_traffic as rules,
    duration::Duration,
    schema::{object, open_enum},
};

object! {
    /// Rejects a share of requests while the backend's success rate is low.
    #[derive(Eq)]
    pub struct AdmissionControl {
        /// The window over which the success rate is computed.
        pub sampling_window as "samplingWindow": Option<Duration>,
        /// The success rate, in percent, below which requests are rejected.
        pub min_success_rate as "minSuccessRate": Option<u32> [.range(1, 100)],
        /// How steeply rejections rise as the success rate falls; 1 is linear.
        pub rejection_aggression as "rejectionAggression": Option<u32> [.min(1)],
        /// The requests per second below which none is rejected.
        pub min_request_rate as "minRequestRate": Option<u32> [.min(0)],
        /// The maximum percentage of requests that are rejected.
        pub max_rejection_percent as "maxRejectionPercent": Option<u32> [.range(0, 100)],
        /// The responses that count as successes.
        pub success_criteria as "successCriteria": Option<SuccessCriteria>,
    }
    rules rules::ADMISSION_CONTROL
}

object! {
    /// The responses that count as successes.
    #[derive(Eq)]
    pub struct SuccessCriteria {
        /// For HTTP requests.
        pub http: Option<HttpSuccessCriteria>,
        /// For gRPC calls.
        pub grpc: Option<GrpcSuccessCriteria>,
    }
}

object! {
    /// The HTTP responses that count as successes.
    #[derive(Eq)]
    pub struct HttpSuccessCriteria {
        /// The statuses of successful responses.
        pub status_codes as "statusCodes": Vec<u16> [.range(100, 599).without_format()],
    }
}

object! {
    /// The gRPC responses that count as successes.
    #[derive(Eq)]
    pub struct GrpcSuccessCriteria {
        /// The statuses of successful calls.
        pub status_codes as "statusCodes": Vec<GrpcStatusName>,
    }
}

open_enum! {
    /// The gRPC statuses, in the order of their codes.
    pub enum GrpcStatusName {
        /// Code 0.
        Ok = "Ok",
        /// Code 1.
        Cancelled = "Cancelled",
        /// Code 2.
        Unknown = "Unknown",
        /// Code 3.
        InvalidArgument = "InvalidArgument",
        /// Code 4.
        DeadlineExceeded = "DeadlineExceeded",
        /// Code 5.
        NotFound = "NotFound",
        /// Code 6.
        AlreadyExists = "AlreadyExists",
        /// Code 7.
        PermissionDenied = "PermissionDenied",
        /// Code 8.
        ResourceExhausted = "ResourceExhausted",
        /// Code 9.
        FailedPrecondition = "FailedPrecondition",
        /// Code 10.
        Aborted = "Aborted",
        /// Code 11.
        OutOfRange = "OutOfRange",
        /// Code 12.
        Unimplemented = "Unimplemented",
        /// Code 13.
        Internal = "Internal",
        /// Code 14.
        Unavailable = "Unavailable",
        /// Code 15.
        DataLoss = "DataLoss",
        /// Code 16.
        Unauthenticated = "Unauthenticated",
    }
}

impl GrpcStatusName {
    /// The status code, or `None` for an unknown name.
    pub fn code(&self) -> Option<u8> {
        let index = Self::NAMES.iter().position(|name| *name == self.as_str())?;
        u8::try_from(index).ok()
    }
}
