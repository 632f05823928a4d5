//! The headline ratios as a bar chart in SVG.

use super::headlines::{Headline, PEERS};
use super::statistics::Summary;
use super::table::number;

// The layout, in pixels.
const WIDTH: f64 = 820.0;
const MARGIN: f64 = 16.0;
const PLOT_TOP: f64 = 78.0;
const PLOT_LEFT: f64 = 350.0;
const PIXELS_PER_UNIT: f64 = 264.0;
const BAR_PITCH: f64 = 13.0;
const GROUP_GAP: f64 = 10.0;
/// Longer bars are cut off, and end in an arrow.
const LARGEST_RATIO: f64 = 1.5;

/// The chart has its own background, so it stays readable on a page whose theme is not the system's. The bars' colours
/// are from Okabe and Ito's palette for colour-blind readers.
const STYLE: &str = "<style>
svg { --paper: #fff; --ink: #1f2328; --faint: #59636e; --grid: #d1d9e0; font: 13px system-ui, sans-serif }
@media (prefers-color-scheme: dark) { svg { --paper: #0d1117; --ink: #f0f6fc; --faint: #9198a1; --grid: #3d444d } }
text { fill: var(--ink); dominant-baseline: central }
.paper { fill: var(--paper) } .faint { fill: var(--faint) } .small { font-size: 11px }
.value { stroke: var(--paper); stroke-width: 4; paint-order: stroke }
.grid { stroke: var(--grid) } .line { stroke: var(--ink) }
.nginx { fill: #009e73 } .HAProxy { fill: #56b4e9 } .Envoy { fill: #e69f00 } .Traefik { fill: #cc79a7 } .Caddy { fill: #0072b2 }
</style>
";

pub(super) fn render(headlines: &[Headline]) -> String {
    let (mut groups, mut top) = (String::new(), PLOT_TOP);
    for headline in headlines {
        groups += &group(headline, top);
        top += height(headline) + GROUP_GAP;
    }
    let title = "The cost of Portcullis relative to nginx, HAProxy, Envoy, Traefik and Caddy";
    document(title, top + MARGIN / 2.0, &[legend(), axis(top), groups].concat())
}

/// A whole image, with the style and the background.
pub(super) fn document(title: &str, height: f64, content: &str) -> String {
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{WIDTH}' height='{height}' viewBox='0 0 {WIDTH} {height}' role='img'>\n\
         <title>{title}</title>\n\
         {STYLE}<rect class='paper' width='100%' height='100%' rx='6'/>\n{content}</svg>\n"
    )
}

fn x(ratio: f64) -> f64 {
    (PLOT_LEFT + ratio.min(LARGEST_RATIO) * PIXELS_PER_UNIT).round()
}

fn height(headline: &Headline) -> f64 {
    headline.ratios.len() as f64 * BAR_PITCH
}

fn legend() -> String {
    let mut text = format!(
        "<text x='{MARGIN}' y='22' font-weight='600'>The cost of Portcullis divided by that of</text>\n\
         <text x='{MARGIN}' y='42' class='faint'>Shorter is better. Lines show the uncertainty.</text>\n"
    );
    for (column, peer) in [0.0, 75.0, 170.0, 250.0, 335.0].into_iter().zip(PEERS) {
        let left = PLOT_LEFT + column;
        text += &format!(
            "<rect class='{peer}' x='{left}' y='16' width='12' height='12'/><text x='{}' y='22'>{peer}</text>\n",
            left + 18.0
        );
    }
    text
}

fn axis(bottom: f64) -> String {
    let tick = |(ratio, label, class)| {
        let (x, top) = (x(ratio), PLOT_TOP - GROUP_GAP);
        format!(
            "<path class='{class}' d='M{x} {top}V{bottom}'/>\
             <text class='faint small' x='{x}' y='{}' text-anchor='middle'>{label}</text>\n",
            top - GROUP_GAP
        )
    };
    [(0.0, "0", "grid"), (0.5, "0.5", "grid"), (1.0, "1 = equal", "line"), (1.5, "1.5", "grid")]
        .map(tick)
        .concat()
}

fn group(headline: &Headline, top: f64) -> String {
    let mut text = format!(
        "<text x='{}' y='{}' text-anchor='end'>{} <tspan class='faint small'>{}</tspan></text>\n",
        PLOT_LEFT - GROUP_GAP,
        top + height(headline) / 2.0,
        headline.title,
        headline.cost.name(),
    );
    for (index, (peer, ratio)) in PEERS.into_iter().zip(&headline.ratios).enumerate() {
        text += &bar(peer, ratio.summary, top + (index as f64 + 0.5) * BAR_PITCH);
    }
    text
}

fn bar(peer: &str, ratio: Summary, middle: f64) -> String {
    let [low, high] = ratio.bounds().map(x);
    let (end, tip) = (x(ratio.median), if ratio.median > LARGEST_RATIO { 8.0 } else { 0.0 });
    format!(
        "<path class='{peer}' d='M{PLOT_LEFT} {}H{end}l{tip} 5.5l-{tip} 5.5H{PLOT_LEFT}z'/>\
         <path class='line' d='M{low} {middle}H{high}'/>\
         <text class='value small' x='{}' y='{middle}'>{}</text>\n",
        middle - 5.5,
        high + tip + 5.0,
        number(ratio.median),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_ends_at_its_median_and_a_long_one_is_cut_off() {
        let drawn = |values: &[f64]| bar("nginx", Summary::of(values).unwrap(), 100.0);
        assert_eq!(
            drawn(&[0.25, 0.5, 1.0]),
            "<path class='nginx' d='M350 94.5H482l0 5.5l-0 5.5H350z'/><path class='line' d='M416 100H614'/>\
             <text class='value small' x='619' y='100'>0.50</text>\n"
        );
        assert_eq!(
            drawn(&[7.43]),
            "<path class='nginx' d='M350 94.5H746l8 5.5l-8 5.5H350z'/><path class='line' d='M746 100H746'/>\
             <text class='value small' x='759' y='100'>7.43</text>\n"
        );
    }
}
