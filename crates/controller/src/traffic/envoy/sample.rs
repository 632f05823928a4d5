//! Parses a *sample*: one line of the Prometheus text format, as Envoy writes it.

/// One line of the form `NAME{LABELS} VALUE`.
#[derive(Debug)]
pub(super) struct Sample<'t> {
    /// The metric's name without the prefix `envoy_`.
    pub(super) name: &'t str,
    labels: &'t str,
    value: &'t str,
}

impl<'t> Sample<'t> {
    /// Splits a line. `None` for a comment, or any other line that is not one of Envoy's samples.
    pub(super) fn parse(line: &'t str) -> Option<Self> {
        let (name, rest) = line.strip_prefix("envoy_")?.split_once('{')?;
        let (labels, value) = rest.rsplit_once("} ")?;
        Some(Self { name, labels, value })
    }

    /// The value of a label, or an empty string if there is no such label. Escapes are not decoded, because no name that we generate needs any.
    pub(super) fn label(&self, name: &str) -> &'t str {
        let mut labels = self.labels.strip_suffix('"').unwrap_or_default().split("\",");
        labels.find_map(|label| label.strip_prefix(name)?.strip_prefix("=\"")).unwrap_or_default()
    }

    /// The value without its fraction.
    pub(super) fn whole_value(&self) -> Option<u64> {
        self.value.split('.').next()?.parse().ok()
    }
}
