//! The series of a run as line charts in SVG, one below the other.

use super::trend::{QUARTERS, Series};
use crate::bench::chart;
use crate::bench::table::number;

// The layout, in pixels.
const LEFT: f64 = 70.0;
const PLOT_WIDTH: f64 = 720.0;
const PLOT_HEIGHT: f64 = 100.0;
const FIRST_TOP: f64 = 66.0;
const PITCH: f64 = 160.0;

pub(super) fn render(title: &str, series: &[Series], seconds: f64) -> String {
    let top = |index: usize| FIRST_TOP + index as f64 * PITCH;
    let panels: String =
        series.iter().enumerate().map(|(index, it)| panel(it, seconds, top(index))).collect();
    let heading =
        format!("<text x='{LEFT}' y='22' font-weight='600'>{title}. The warm-up is shaded.</text>\n");
    chart::document(title, top(series.len()) - 24.0, &(heading + &panels))
}

fn panel(series: &Series, seconds: f64, top: f64) -> String {
    let (bottom, right) = (top + PLOT_HEIGHT, LEFT + PLOT_WIDTH);
    let highest = series.points.iter().map(|&(_, value)| value).fold(1.0, f64::max);
    let tick = |quarter: f64| {
        let (x, minutes) = (LEFT + quarter * PLOT_WIDTH / 4.0, quarter * seconds / 240.0);
        format!(
            "<path class='grid' d='M{x} {top}V{bottom}'/>\
             <text class='faint small' x='{x}' y='{}' text-anchor='middle'>{minutes} min</text>\n",
            bottom + 12.0
        )
    };
    let level = |y, value| {
        format!(
            "<path class='grid' d='M{LEFT} {y}H{right}'/>\
             <text class='faint small' x='{}' y='{y}' text-anchor='end'>{}</text>\n",
            LEFT - 6.0,
            number(value)
        )
    };
    format!(
        "<text x='{LEFT}' y='{}'>{}</text>\n\
         <rect class='faint' opacity='0.12' x='{LEFT}' y='{top}' width='{}' height='{PLOT_HEIGHT}'/>\n\
         {}{}{}<polyline class='line' fill='none' points='{}'/>\n",
        top - 14.0,
        series.title,
        PLOT_WIDTH / 4.0,
        QUARTERS.into_iter().chain([4.0]).map(tick).collect::<String>(),
        level(top, highest),
        level(bottom, 0.0),
        points(series, seconds, highest, bottom),
    )
}

fn points(series: &Series, seconds: f64, highest: f64, bottom: f64) -> String {
    let point = |(second, value): &(f64, f64)| {
        format!("{:.1},{:.1}", LEFT + second / seconds * PLOT_WIDTH, bottom - value / highest * PLOT_HEIGHT)
    };
    series.points.iter().filter(|(second, _)| *second <= seconds).map(point).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_spans_the_run_and_starts_its_scale_at_zero() {
        let series = Series {
            title: "",
            points: vec![(0.0, 0.0), (30.0, 5.0), (60.0, 20.0), (61.0, 1.0)],
            limit: None,
        };
        assert_eq!(points(&series, 60.0, 20.0, 200.0), "70.0,200.0 430.0,175.0 790.0,100.0");
    }
}
