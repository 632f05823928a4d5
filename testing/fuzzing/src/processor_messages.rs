//! The size of an external processor's message, which is read before the message is decoded.

pub(crate) fn run(input: &[u8]) {
    assert!(portcullis_filters::processor_message_is_counted(input));
}
