//! Durations in milliseconds, as the Gateway API writes them.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A duration, serialized as `<n>ms`.
#[derive(Clone, Copy)]
struct Milliseconds(Duration);

pub(crate) fn serialize<S: Serializer>(duration: &Duration, to: S) -> Result<S::Ok, S::Error> {
    Milliseconds(*duration).serialize(to)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    Milliseconds::deserialize(from).map(|Milliseconds(duration)| duration)
}

/// The same for an optional duration.
pub(crate) mod optional {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(duration: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
        duration.map(Milliseconds).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
        let read = Option::<Milliseconds>::deserialize(from)?;
        Ok(read.map(|Milliseconds(duration)| duration))
    }
}

impl fmt::Display for Milliseconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms", self.0.as_millis())
    }
}

impl Serialize for Milliseconds {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Milliseconds {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Milliseconds, D::Error> {
        let text = String::deserialize(from)?;
        let number = text.strip_suffix("ms").and_then(|number| number.parse().ok());
        let duration = number.map(|number| Milliseconds(Duration::from_millis(number)));
        duration.ok_or_else(|| de::Error::custom(format_args!("{text:?} is not a number of milliseconds")))
    }
}
