//! TLS options in a form that proxies of the first release can read.
//!
//! Those proxies do not know the curve P-521, and reject a resource that names it. So P-521 is left out of `curves` and
//! `signature_schemes`. Two additional fields, which those proxies ignore, tell a newer proxy where in each list to put
//! it back.

use portcullis_model::{
    Alpn, BackendTlsDefaults, CipherSuite, Curve, SignatureScheme, TlsOptions, TlsVersion,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TlsOptionsBody {
    alpn: Vec<Alpn>,
    min_version: TlsVersion,
    max_version: TlsVersion,
    cipher_suites: Vec<CipherSuite>,
    curves: Vec<Curve>,
    signature_schemes: Vec<SignatureScheme>,
    /// The index of P-521 among the curves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    p521_curve: Option<usize>,
    /// The index of `ecdsa_secp521r1_sha512` among the signature schemes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    p521_scheme: Option<usize>,
}

/// A Gateway's default TLS settings for backends.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackendTlsDefaultsBody {
    options: TlsOptionsBody,
    alpn: Option<Vec<Alpn>>,
}

impl TlsOptionsBody {
    pub(crate) fn from_model(options: &TlsOptions) -> TlsOptionsBody {
        let (curves, p521_curve) = remove(&options.curves, Curve::P521);
        let (signature_schemes, p521_scheme) =
            remove(&options.signature_schemes, SignatureScheme::EcdsaSecp521r1Sha512);
        TlsOptionsBody {
            alpn: options.alpn.clone(),
            min_version: options.min_version,
            max_version: options.max_version,
            cipher_suites: options.cipher_suites.clone(),
            curves,
            signature_schemes,
            p521_curve,
            p521_scheme,
        }
    }

    pub(crate) fn to_model(&self) -> TlsOptions {
        TlsOptions {
            alpn: self.alpn.clone(),
            min_version: self.min_version,
            max_version: self.max_version,
            cipher_suites: self.cipher_suites.clone(),
            curves: insert(&self.curves, self.p521_curve, Curve::P521),
            signature_schemes: insert(
                &self.signature_schemes,
                self.p521_scheme,
                SignatureScheme::EcdsaSecp521r1Sha512,
            ),
        }
    }
}

impl BackendTlsDefaultsBody {
    pub(crate) fn from_model(defaults: &BackendTlsDefaults) -> BackendTlsDefaultsBody {
        BackendTlsDefaultsBody {
            options: TlsOptionsBody::from_model(&defaults.options),
            alpn: defaults.alpn.clone(),
        }
    }

    pub(crate) fn to_model(&self) -> BackendTlsDefaults {
        BackendTlsDefaults { options: self.options.to_model(), alpn: self.alpn.clone() }
    }
}

/// Returns a copy of the list without `value`, and the index that the value had, if it was there.
fn remove<T: Copy + PartialEq>(list: &[T], value: T) -> (Vec<T>, Option<usize>) {
    let others = list.iter().copied().filter(|item| *item != value).collect();
    let index = list.iter().position(|item| *item == value);
    (others, index)
}

/// The inverse of [`remove`]: returns a copy of the list with `value` at `index`, if there is an index.
fn insert<T: Copy>(list: &[T], index: Option<usize>, value: T) -> Vec<T> {
    let Some(index) = index else { return list.to_vec() };
    // The index came from the network, so it may be out of range.
    let (before, after) = list.split_at(index.min(list.len()));
    [before, &[value], after].concat()
}

#[cfg(test)]
mod tests {
    use SignatureScheme::{EcdsaSecp521r1Sha512, Ed25519};

    use super::*;
    use crate::cbor;

    #[test]
    fn p521_reaches_current_proxies_and_is_hidden_from_those_of_the_first_release() {
        let with_schemes = |signature_schemes| TlsOptions { signature_schemes, ..TlsOptions::default() };
        // The first nine default schemes are those of the first release, which lacks P-521.
        let first_default = with_schemes(TlsOptions::default().signature_schemes[..9].to_vec());
        let with_curves = |curves| TlsOptions { curves, ..first_default.clone() };
        for (options, first_release) in [
            (TlsOptions::default(), first_default.clone()),
            (first_default.clone(), first_default.clone()),
            (with_schemes(vec![EcdsaSecp521r1Sha512, Ed25519]), with_schemes(vec![Ed25519])),
            (with_curves(vec![Curve::P521, Curve::P256]), with_curves(vec![Curve::P256])),
        ] {
            let mut bytes = Vec::new();
            ciborium::into_writer(&TlsOptionsBody::from_model(&options), &mut bytes).unwrap();
            assert_eq!(cbor::read::<TlsOptions>(&bytes), Ok(first_release));
            assert_eq!(cbor::read::<TlsOptionsBody>(&bytes).map(|body| body.to_model()), Ok(options));
        }
    }
}
