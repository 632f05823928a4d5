//! Serialization of durations as milliseconds, such as `1500ms`, which is how the Gateway API writes them. Fields use
//! this module with `#[serde(with = "crate::serial::time")]`.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A duration, serialized as `<n>ms`.
#[derive(Clone, Copy)]
struct Milliseconds(Duration);

pub(crate) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    Milliseconds(*duration).serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    Milliseconds::deserialize(deserializer).map(|Milliseconds(duration)| duration)
}

/// Serialization of an `Option<Duration>` as milliseconds or null.
pub(crate) mod optional {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(
        duration: &Option<Duration>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        duration.map(Milliseconds).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Duration>, D::Error> {
        let milliseconds = Option::<Milliseconds>::deserialize(deserializer)?;
        Ok(milliseconds.map(|Milliseconds(duration)| duration))
    }
}

impl fmt::Display for Milliseconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms", self.0.as_millis())
    }
}

impl Serialize for Milliseconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Milliseconds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Milliseconds, D::Error> {
        let text = String::deserialize(deserializer)?;
        match text.strip_suffix("ms").and_then(|number| number.parse().ok()) {
            Some(millis) => Ok(Milliseconds(Duration::from_millis(millis))),
            None => Err(de::Error::custom(format_args!("{text:?} is not a number of milliseconds"))),
        }
    }
}
