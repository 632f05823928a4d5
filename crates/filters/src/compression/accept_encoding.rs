//! Content negotiation by Accept-Encoding (RFC 9110 §12.5.3).

use portcullis_http1::{Fields, Known};
use portcullis_model::ContentCoding;

/// The offered coding with the highest q-value; the earlier offer wins a tie. `None` if the client accepts none of them, prefers
/// `identity`, or sends no Accept-Encoding.
pub(super) fn negotiate(headers: &Fields, offered: &[ContentCoding]) -> Option<ContentCoding> {
    let wildcard = weight_of(headers, "*");

    let mut best: Option<(ContentCoding, f32)> = None;
    for coding in offered {
        let Some(weight) = weight_of(headers, coding.token()).or(wildcard) else { continue };
        if best.is_none_or(|(_, best_weight)| weight > best_weight) {
            best = Some((*coding, weight));
        }
    }

    let (coding, weight) = best?;
    if weight <= 0.0 || weight_of(headers, "identity").is_some_and(|identity| identity > weight) {
        return None;
    }
    Some(coding)
}

/// The q-value that Accept-Encoding first gives a coding. `None` if it does not list the coding.
fn weight_of(headers: &Fields, token: &str) -> Option<f32> {
    let elements =
        headers.known_values(Known::AcceptEncoding).flat_map(|value| value.split(|byte| *byte == b','));
    let (_, weight) = elements.filter_map(parse).find(|(name, _)| name.eq_ignore_ascii_case(token))?;
    Some(weight)
}

/// The name and q-value of a list element. `None` if it is malformed.
fn parse(element: &[u8]) -> Option<(&str, f32)> {
    let element = str::from_utf8(element).ok()?;
    let Some((name, parameter)) = element.split_once(';') else { return Some((element.trim(), 1.0)) };
    let (key, value) = parameter.split_once('=')?;
    let weight: f32 = value.trim().parse().ok()?;
    let is_valid = key.trim().eq_ignore_ascii_case("q") && (0.0..=1.0).contains(&weight);
    if is_valid { Some((name.trim(), weight)) } else { None }
}

#[cfg(test)]
mod tests {
    use portcullis_model::ContentCoding::{Brotli, Gzip, Zstd};

    use super::*;

    #[test]
    fn the_highest_q_value_wins_and_the_first_offer_breaks_ties() {
        for (lines, expected) in [
            (&[][..], None),
            (&[""], None),
            (&["deflate"], None),
            (&["GZIP"], Some(Gzip)),
            (&["gzip, zstd, br"], Some(Brotli)),
            (&["zstd", "gzip"], Some(Gzip)),
            (&["br;q=0.5, zstd ; Q=0.501"], Some(Zstd)),
            (&["gzip;q=0"], None),
            (&["*"], Some(Brotli)),
            (&["*;q=0"], None),
            (&["br;q=0, *"], Some(Gzip)),
            (&["identity, gzip;q=0.9"], None),
            (&["identity, gzip"], Some(Gzip)),
            (&["br;q=high, gzip;q=NaN, zstd;q=0.1"], Some(Zstd)),
        ] {
            let mut headers = Fields::new();
            for line in lines {
                headers.push_known(Known::AcceptEncoding, line.as_bytes());
            }
            assert_eq!(negotiate(&headers, &[Brotli, Gzip, Zstd]), expected, "{lines:?}");
        }
    }
}
