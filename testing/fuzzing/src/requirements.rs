//! The values of `portcullis.dev/require` and `portcullis.dev/require-except`: what is read is written back without loss, and no text
//! requires nothing or exempts every host.

use portcullis_model::{Exemptions, HostPattern, RequirementError, Requirements};

pub(crate) fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    if let Ok(required) = text.parse::<Requirements>() {
        assert!(!required.is_empty());
        // Each section is written with its own copy of the list.
        let again = required.to_string().parse();
        assert!(again == Ok(required) || again == Err(RequirementError::TooLong), "{again:?}");
    }
    let (exemptions, _) = Exemptions::parse(&text);
    assert!(!exemptions.has_hosts(&HostPattern::Any));
    assert_eq!(Exemptions::parse(&exemptions.to_string()).0, exemptions);
}
