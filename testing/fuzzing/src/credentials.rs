//! The credentials and origin of a request: parsing them never panics, and removing a cookie or query parameter removes all of
//! that name and no other.

use portcullis_filters::credentials_are_consistent;
use portcullis_http1::{RequestHead, RequestParser};

pub(crate) fn run(input: &[u8]) {
    let mut head = RequestHead::new();
    if let Ok(Some(_)) = RequestParser::default().parse(input, &mut head) {
        assert!(credentials_are_consistent(&mut head));
    }
}
