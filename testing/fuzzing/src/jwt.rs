//! JSON Web Tokens and key sets: parsing never panics, and a key set is the same after it is written and read again, as
//! it is for Envoy and for remote proxies.

use portcullis_model::KeySet;

pub(crate) fn run(input: &[u8]) {
    portcullis_filters::fuzz_token(input);
    if let Ok(keys) = KeySet::parse(input) {
        assert_eq!(KeySet::parse(keys.expose().as_bytes()), Ok(keys));
    }
}
