//! Whether a figure keeps rising. A run has four quarters: the first is the warm-up, and the last is compared with the
//! second.

use crate::bench::statistics::Summary;

pub(super) const QUARTERS: [f64; 4] = [0.0, 1.0, 2.0, 3.0];

/// Allocators grow in steps of about this size.
pub(super) const MEMORY: GrowthLimit = GrowthLimit { absolute: 1.0, relative: 0.02, level: |it| it.median };
/// Pools and reconnecting clients vary by this much.
pub(super) const DESCRIPTORS: GrowthLimit =
    GrowthLimit { absolute: 10.0, relative: 0.05, level: |it| it.median };
/// Other work on the machine only adds latency, so a quarter's lowest sample counts. A build can raise even that by half.
pub(super) const LATENCY: GrowthLimit = GrowthLimit { absolute: 1.0, relative: 1.0, level: |it| it.low };

pub(super) struct Series {
    pub(super) title: &'static str,
    /// Seconds since the start, and values.
    pub(super) points: Vec<(f64, f64)>,
    pub(super) limit: Option<GrowthLimit>,
}

/// Growth counts as a trend if it exceeds both limits.
pub(super) struct GrowthLimit {
    absolute: f64,
    relative: f64,
    /// The figure that stands for a quarter.
    level: fn(Summary) -> f64,
}

impl Series {
    /// The figure of each quarter that has samples.
    pub(super) fn levels(&self, seconds: f64) -> [Option<f64>; 4] {
        QUARTERS.map(|quarter| {
            let points = self.points.iter().filter(|(second, _)| (second / seconds * 4.0).floor() == quarter);
            let summary = Summary::of(&points.map(|&(_, value)| value).collect::<Vec<_>>())?;
            Some(self.limit.as_ref().map_or(summary.median, |limit| (limit.level)(summary)))
        })
    }

    /// Describes an upward trend, or a lack of samples.
    pub(super) fn problem(&self, seconds: f64) -> Option<String> {
        let limit = self.limit.as_ref()?;
        let [_, Some(early), _, Some(late)] = self.levels(seconds) else {
            return Some(format!("{}: a quarter has no samples", self.title));
        };
        let allowed = limit.absolute.max(early * limit.relative);
        (late - early > allowed)
            .then(|| format!("{}: rose from {early:.1} to {late:.1}, by more than {allowed:.1}", self.title))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(limit: GrowthLimit, value: impl Fn(f64) -> f64) -> Option<String> {
        let points = (0..100).map(f64::from).map(|second| (second, value(second))).collect();
        Series { title: "figure", points, limit: Some(limit) }.problem(100.0)
    }

    #[test]
    fn only_growth_after_the_warm_up_is_a_trend() {
        assert_eq!(problem(MEMORY, |second| 10.0 + second.min(25.0)), None);
        assert_eq!(
            problem(MEMORY, |second| 10.0 + second / 10.0).unwrap(),
            "figure: rose from 13.7 to 18.7, by more than 1.0"
        );
    }

    #[test]
    fn a_trend_exceeds_both_limits() {
        let rises = |base, growth| {
            problem(MEMORY, |second| if second < 75.0 { base } else { base + growth }).is_some()
        };
        assert_eq!(
            [rises(10.0, 0.9), rises(10.0, 1.1), rises(100.0, 1.9), rises(100.0, 2.1)],
            [false, true, false, true]
        );
    }

    #[test]
    fn latency_rises_only_if_every_late_sample_is_high() {
        let rises = |from| problem(LATENCY, |second| if second < from { 1.0 } else { 20.0 }).is_some();
        assert_eq!([rises(76.0), rises(75.0)], [false, true]);
    }

    #[test]
    fn missing_samples_do_not_pass() {
        let series = Series { title: "figure", points: vec![(30.0, 1.0)], limit: Some(MEMORY) };
        assert_eq!(series.problem(100.0).unwrap(), "figure: a quarter has no samples");
    }
}
