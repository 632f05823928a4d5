//! The query of `/tap`: parsing never panics, an empty parameter changes nothing, and an error is one line, whatever
//! the query holds.

use portcullis_proxy::TapFilter;

pub(crate) fn run(input: &[u8]) {
    let query = String::from_utf8_lossy(input);
    let parsed = TapFilter::parse(&query);
    assert_eq!(TapFilter::parse(&format!("host=&{query}&status=")), parsed);
    if let Err(error) = parsed {
        assert!(!error.to_string().contains(char::is_control), "{error:?}");
    }
}
