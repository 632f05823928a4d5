//! Fits the bootstrap of a fleet's Envoys to the memory limit of their container.

use serde_json::Value;

use super::{Envoy, Manifest, PodInputs, Program};
use crate::bootstrap::{ResourceLimits, apply_limits};
use crate::host::MAX_CONNECTIONS;

/// The inputs with a bootstrap for the limit in these manifests. `None` if it needs no change.
///
/// The limit is read from the finished workload, because defaults, settings and a patch can all set it.
pub(super) fn fitted_inputs(inputs: &PodInputs, manifests: &[Manifest]) -> Option<PodInputs> {
    let Program::Envoy(envoy) = &inputs.program else { return None };
    let original: Value = serde_json::from_str(&envoy.bootstrap).ok()?;
    let memory_bytes = container_limit(manifests, inputs.program.container());
    let mut bootstrap = original.clone();
    // A pod's descriptor limit is not in its spec. Container runtimes allow far more than the connections need.
    apply_limits(&mut bootstrap, MAX_CONNECTIONS, ResourceLimits { memory_bytes, descriptors: None });
    if bootstrap == original {
        return None;
    }
    let envoy = Envoy { bootstrap: bootstrap.to_string(), ..envoy.clone() };
    Some(PodInputs { program: Program::Envoy(envoy), ..inputs.clone() })
}

fn container_limit(manifests: &[Manifest], name: &str) -> Option<u64> {
    let containers =
        manifests.iter().find_map(|manifest| manifest.body.pointer("/spec/template/spec/containers"))?;
    let is_proxy = |container: &&Value| container.get("name").and_then(Value::as_str) == Some(name);
    let container = containers.as_array()?.iter().find(is_proxy)?;
    let bytes = match container.pointer("/resources/limits/memory")? {
        Value::String(quantity) => quantity_bytes(quantity),
        number => number.as_u64(),
    };
    // To the kubelet, zero means no limit.
    bytes.filter(|bytes| *bytes > 0)
}

/// The value of a Kubernetes quantity such as `1.5Gi` or `5e8`, rounded down. `None` if it is malformed or too large.
fn quantity_bytes(quantity: &str) -> Option<u64> {
    let quantity = quantity.strip_prefix('+').unwrap_or(quantity);
    let suffix = quantity.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = quantity.strip_suffix(suffix)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let (base, exponent) = unit(suffix)?;
    let factor = base.checked_pow(exponent.unsigned_abs())?;
    let scaled = if exponent < 0 { digits / factor } else { digits.checked_mul(factor)? };
    let fraction_divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(scaled / fraction_divisor).ok()
}

/// A quantity's suffix as a base and an exponent.
fn unit(suffix: &str) -> Option<(u128, i32)> {
    const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    const DECIMAL: [&str; 8] = ["m", "", "k", "M", "G", "T", "P", "E"];
    if let Some((_, exponent)) = BINARY.into_iter().zip(1..).find(|(name, _)| *name == suffix) {
        return Some((1024, exponent));
    }
    if let Some((_, exponent)) = DECIMAL.into_iter().zip(-1..).find(|(name, _)| *name == suffix) {
        return Some((1000, exponent));
    }
    let exponent = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
    Some((10, exponent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_quantity_is_read() {
        let cases = [
            ("4096", Some(4096)),
            ("512Mi", Some(512 << 20)),
            ("1.5Gi", Some(3 << 29)),
            ("+.5G", Some(500_000_000)),
            ("5e8", Some(500_000_000)),
            ("1288490188800m", Some(1_288_490_188)),
            ("16Ei", None),
            ("-1Gi", None),
            ("1GB", None),
            ("", None),
        ];
        for (quantity, expected) in cases {
            assert_eq!(quantity_bytes(quantity), expected, "{quantity}");
        }
    }
}
