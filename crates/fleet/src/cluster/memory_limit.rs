//! Tells the Envoys in a Gateway's pods how much memory they have.
//!
//! Envoy can shed load before it runs out of memory, but only if its bootstrap names the limit. So once the pods' objects are generated, the container's
//! memory limit is written into the bootstrap.

use serde_json::Value;

use super::pods::{BOOTSTRAP_ANNOTATION, bootstrap_digest};
use super::program::BOOTSTRAP_FILE;
use super::{Manifest, Program};
use crate::bootstrap::{ResourceLimits, apply_limits};
use crate::host::MAX_CONNECTIONS;

/// Replaces the bootstrap in these manifests with one that has the container's memory limit. Also updates the bootstrap's digest in the pod template, which
/// makes the pods restart when the bootstrap changes.
///
/// The limit is read from the finished Deployment or DaemonSet, because the defaults, the settings and a patch can each set it.
pub(super) fn fit_bootstrap(program: &Program, manifests: &mut [Manifest]) {
    let Program::Envoy(envoy) = program else { return };
    let memory_bytes = memory_limit(manifests, program.container());
    let Some(fitted) = fitted_bootstrap(&envoy.bootstrap, memory_bytes) else { return };

    for Manifest { body, .. } in manifests {
        if let Some(file) = map_entry(body, "/data", BOOTSTRAP_FILE) {
            *file = fitted.as_str().into();
        }

        // A patch may have replaced the digest. The user's value then stays.
        if let Some(digest) = map_entry(body, "/spec/template/metadata/annotations", BOOTSTRAP_ANNOTATION)
            && *digest == bootstrap_digest(&envoy.bootstrap)
        {
            *digest = bootstrap_digest(&fitted).into();
        }
    }
}

/// The value of `key` in the map at the JSON pointer `map_pointer`.
fn map_entry<'v>(body: &'v mut Value, map_pointer: &str, key: &str) -> Option<&'v mut Value> {
    body.pointer_mut(map_pointer)?.get_mut(key)
}

/// The bootstrap `text` with the limits for a container of `memory_bytes`. `None` if it needs no change or is not JSON.
fn fitted_bootstrap(text: &str, memory_bytes: Option<u64>) -> Option<String> {
    let original: Value = serde_json::from_str(text).ok()?;
    let mut bootstrap = original.clone();
    // The limit on file descriptors is not in a pod's spec. It can be ignored, because container runtimes allow far more than Envoy's connections need.
    apply_limits(&mut bootstrap, MAX_CONNECTIONS, ResourceLimits { memory_bytes, descriptors: None });
    (bootstrap != original).then(|| bootstrap.to_string())
}

/// The memory limit in bytes of the workload's container with this name. `None` if it has no valid limit.
fn memory_limit(manifests: &[Manifest], name: &str) -> Option<u64> {
    let containers =
        manifests.iter().find_map(|manifest| manifest.body.pointer("/spec/template/spec/containers"))?;
    let containers = containers.as_array()?;
    let container =
        containers.iter().find(|container| container.get("name").and_then(Value::as_str) == Some(name))?;
    let bytes = match container.pointer("/resources/limits/memory")? {
        Value::String(quantity) => quantity_bytes(quantity),
        number => number.as_u64(),
    };
    // To the kubelet, zero means no limit.
    bytes.filter(|bytes| *bytes > 0)
}

/// The value of a Kubernetes quantity such as `1.5Gi` or `5e8`, rounded down. `None` if it is malformed or too large.
///
/// `portcullis_api`'s `ByteQuantity` cannot be used for this, because it accepts no fraction, sign, exponent or `m`.
fn quantity_bytes(quantity: &str) -> Option<u64> {
    let quantity = quantity.strip_prefix('+').unwrap_or(quantity);
    let suffix = quantity.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = quantity.strip_suffix(suffix)?;

    // To stay with integers, read the number without its decimal point, and divide by the fraction's scale at the end.
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;

    let (base, exponent) = multiplier(suffix)?;
    let factor = base.checked_pow(exponent.unsigned_abs())?;
    let scaled = if exponent < 0 { digits / factor } else { digits.checked_mul(factor)? };

    let fraction_divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(scaled / fraction_divisor).ok()
}

/// The multiplier that a quantity's suffix stands for, as a base and an exponent: `Mi` is 1024 to the power of 2.
/// `None` for an unknown suffix.
fn multiplier(suffix: &str) -> Option<(u128, i32)> {
    const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    const DECIMAL: [&str; 8] = ["m", "", "k", "M", "G", "T", "P", "E"];

    if let Some((_, exponent)) = BINARY.into_iter().zip(1..).find(|(name, _)| *name == suffix) {
        return Some((1024, exponent));
    }

    // The decimal suffixes start with `m`, a thousandth.
    if let Some((_, exponent)) = DECIMAL.into_iter().zip(-1..).find(|(name, _)| *name == suffix) {
        return Some((1000, exponent));
    }

    let exponent = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
    Some((10, exponent))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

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

    proptest! {
        #[test]
        fn the_forms_of_one_number_agree(whole in 0..1u64 << 32, thousandths in 0..1000u64) {
            let bytes = whole * 1000 + thousandths;
            for quantity in [
                format!("{whole}.{thousandths:03}k"),
                format!("+{whole}.{thousandths:03}e3"),
                format!("{bytes}999m"),
                format!("{bytes}9E-1"),
            ] {
                prop_assert_eq!(quantity_bytes(&quantity), Some(bytes), "{}", quantity);
            }
            prop_assert_eq!(quantity_bytes(&format!("{whole}.5Mi")), Some((whole << 20) + (1 << 19)));
        }

        #[test]
        fn no_text_overflows(quantity in "[+-]?[0-9]{0,45}(\\.[0-9]{0,45})?([eE][+-]?[0-9]{0,11}|[KMGTPE]i?|.{0,2})") {
            let bytes = quantity_bytes(&quantity);
            prop_assert!(bytes.is_none() || !quantity.starts_with('-'));
        }
    }
}
