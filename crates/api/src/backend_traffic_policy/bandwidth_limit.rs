//! Limits on the transfer rate of bodies.

use crate::{
    cel::backend_traffic as rules,
    patterns::SINGLE_LINE,
    quantity::ByteQuantity,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// Limits the transfer rate of bodies.
    #[derive(Eq)]
    pub struct BandwidthLimit {
        /// The limit of request bodies.
        pub request: Option<RequestBandwidth>,
        /// The limit of response bodies.
        pub response: Option<ResponseBandwidth>,
    }
    rules &[&rules::SOME_BANDWIDTH_LIMIT]
}

object! {
    /// The limit of request bodies.
    #[derive(Eq)]
    pub struct RequestBandwidth {
        /// The rate.
        pub limit: BandwidthRate,
    }
}

object! {
    /// The limit of response bodies.
    #[derive(Eq)]
    pub struct ResponseBandwidth {
        /// The rate.
        pub limit: BandwidthRate,
        /// Adds trailers that report the delays.
        pub response_trailers as "responseTrailers": Option<BandwidthTrailers>,
    }
}

object! {
    /// Bytes per unit of time.
    #[derive(Eq)]
    pub struct BandwidthRate {
        /// The number of bytes.
        pub value: ByteQuantity,
        /// The unit of time.
        pub unit: BandwidthUnit,
    }
}

open_enum! {
    /// The units of time of a bandwidth limit.
    pub enum BandwidthUnit {
        /// A second.
        Second = "Second",
        /// A minute.
        Minute = "Minute",
        /// An hour.
        Hour = "Hour",
    }
}

text! {
    /// The prefix of trailer names.
    pub struct TrailerPrefix { pattern: &SINGLE_LINE }
}

object! {
    /// Trailers that report the delays of a bandwidth limit.
    #[derive(Eq)]
    pub struct BandwidthTrailers {
        /// The prefix of their names.
        pub prefix: Option<TrailerPrefix>,
    }
}
