//! Summary statistics over runs.

use serde::{Deserialize, Serialize};

/// The probability with which a confidence interval may miss the true median.
const ERROR_RATE: f64 = 0.05;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) median: f64,
    pub(super) low: f64,
    pub(super) high: f64,
    /// The 95 % confidence interval of the median. Fewer than six values have none, nor have older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    interval: Option<[f64; 2]>,
}

impl Summary {
    /// Returns `None` for no values or a non-finite one. Rounds to four decimals, which survive a JSON round trip.
    pub(super) fn of(values: &[f64]) -> Option<Summary> {
        let mut sorted = values.to_vec();
        sorted.sort_by(f64::total_cmp);
        let (low, high) = (*sorted.first()?, *sorted.last()?);
        let median = sorted.get((sorted.len() - 1) / 2)?.midpoint(*sorted.get(sorted.len() / 2)?);
        let round = |value: f64| (value * 1e4).round() / 1e4;
        let [median, low, high] = [median, low, high].map(round);
        let interval = median_interval(&sorted).map(|ends| ends.map(round));
        (low.is_finite() && high.is_finite()).then_some(Summary { median, low, high, interval })
    }

    /// Summarises the ratios of the rounds in which both proxies ran.
    pub(super) fn of_ratios(subject: &[f64], peer: &[f64]) -> Option<Summary> {
        Summary::of(&subject.iter().zip(peer).map(|(subject, peer)| subject / peer).collect::<Vec<_>>())
    }

    /// The summary of the inverse ratios.
    pub(super) fn reciprocal(self) -> Summary {
        let interval = self.interval.map(|[low, high]| [high.recip(), low.recip()]);
        Summary { median: self.median.recip(), low: self.high.recip(), high: self.low.recip(), interval }
    }

    /// The confidence interval, or the whole range if there is none.
    pub(super) fn bounds(self) -> [f64; 2] {
        self.interval.unwrap_or([self.low, self.high])
    }

    /// Half the range, as a share of the median.
    pub(super) fn spread(self) -> f64 {
        if self.median == 0.0 { 0.0 } else { (self.high - self.low) / 2.0 / self.median.abs() }
    }
}

/// The sign test's confidence interval, which assumes nothing about the distribution: the number of values below the
/// true median is binomial, so as many are left out at each end as [`ERROR_RATE`] allows.
fn median_interval(sorted: &[f64]) -> Option<[f64; 2]> {
    let count = sorted.len() as f64;
    let (mut exactly, mut at_most, mut interval) = (0.5_f64.powf(count), 0.0, None);
    for (left_out, (&low, &high)) in sorted.iter().zip(sorted.iter().rev()).enumerate() {
        at_most += exactly;
        if 2.0 * at_most > ERROR_RATE {
            break;
        }
        interval = Some([low, high]);
        exactly *= (count - left_out as f64) / (left_out as f64 + 1.0);
    }
    interval
}

/// Relative growth over the second half: from the tenth before the middle to the last tenth. Uses medians, because
/// allocators grow and shrink in steps.
pub(super) fn late_growth(readings: &[f64]) -> Option<f64> {
    let tenth_before = |end: usize| Summary::of(readings.get(end - readings.len() / 10..end)?);
    Some(tenth_before(readings.len())?.median / tenth_before(readings.len() / 2)?.median - 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_in_the_middle() {
        assert_eq!(
            Summary::of(&[9.0, 1.0, 2.0]),
            Some(Summary { median: 2.0, low: 1.0, high: 9.0, interval: None })
        );
        assert_eq!(Summary::of(&[4.0, 1.0, 2.0, 9.0]).unwrap().median, 3.0);
        assert_eq!(Summary::of(&[9.0, 10.0, 11.0]).unwrap().spread(), 0.1);
        assert_eq!(Summary::of(&[]), None);
    }

    /// The ranks are those of the sign test's tables.
    #[test]
    fn the_interval_narrows_with_more_runs() {
        let interval =
            |count: u8| Summary::of(&(1..=count).map(f64::from).collect::<Vec<_>>()).unwrap().interval;
        let ranks =
            [(6, [1.0, 6.0]), (8, [1.0, 8.0]), (9, [2.0, 8.0]), (12, [3.0, 10.0]), (100, [40.0, 61.0])];
        for (count, ranks) in ranks {
            assert_eq!(interval(count), Some(ranks), "{count} runs");
        }
        assert_eq!(interval(5), None);
    }

    /// The ratio of the medians would be 1.75 or so.
    #[test]
    fn ratios_are_taken_pair_by_pair() {
        assert_eq!(Summary::of_ratios(&[1.0, 4.0, 3.0, 7.0], &[2.0, 8.0, 2.0]).unwrap().median, 0.5);
        assert_eq!(Summary::of_ratios(&[1.0, 0.0], &[1.0, 0.0]), None);
    }

    #[test]
    fn a_reciprocal_swaps_the_ends() {
        let ratios = [0.125, 0.25, 0.5, 0.5, 0.5, 0.5, 0.5, 1.0, 2.0];
        assert_eq!(Summary::of(&ratios).map(Summary::reciprocal), Summary::of(&ratios.map(f64::recip)));
    }

    #[test]
    fn only_continuing_growth_counts() {
        let readings = |until: u8| (0..100).map(|n| f64::from(100 + n.min(until))).collect::<Vec<_>>();
        assert_eq!(late_growth(&readings(30)), Some(0.0));
        assert!(late_growth(&readings(100)).unwrap() > 0.3);
        assert_eq!(late_growth(&[1.0]), None);
    }
}
