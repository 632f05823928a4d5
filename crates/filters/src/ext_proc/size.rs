//! The size of a processor's message besides its body, found without decoding it.
//!
//! A body is only copied, but two bytes of any other field can become a whole struct.

use prost::decode_length_delimiter as read_varint;

/// The bytes of memory that one encoded byte of those fields may take.
pub(super) const DECODED_FACTOR: usize = 64;

/// Fields of up to this many bytes are decoded without counting their memory and time.
pub(super) const FREE_FIELD_BYTES: usize = 4 << 10;

/// The bytes of an encoded `ProcessingResponse` that are not a body.
pub(crate) fn field_bytes(message: &[u8]) -> usize {
    // Fields 1 to 4 are the replies to headers and bodies, and 7 is `immediate_response`. Field 3 of the latter is `body`,
    // and that of the former's `response` is `body_mutation`.
    let common_response = field(message, &[1, 2, 3, 4]).and_then(|reply| field(reply, &[1]));
    let body = common_response.or_else(|| field(message, &[7])).and_then(|response| field(response, &[3]));
    message.len() - body.map_or(0, <[u8]>::len)
}

/// The first length-delimited field with one of these numbers.
fn field<'m>(mut message: &'m [u8], numbers: &[usize]) -> Option<&'m [u8]> {
    /// More than any of these messages defines.
    const MAX_FIELDS: usize = 16;
    const VARINT: usize = 0;
    const LENGTH_DELIMITED: usize = 2;
    for _ in 0..MAX_FIELDS {
        let (key, value) = (read_varint(&mut message).ok()?, read_varint(&mut message).ok()?);
        match key & 7 {
            VARINT => {}
            LENGTH_DELIMITED if numbers.contains(&(key >> 3)) => return message.get(..value),
            LENGTH_DELIMITED => message = message.get(value..)?,
            _ => return None,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::service::ext_proc::v3::body_mutation::Mutation;
    use envoy_types::pb::envoy::service::ext_proc::v3::processing_response::Response;
    use envoy_types::pb::envoy::service::ext_proc::v3::{
        BodyMutation, BodyResponse, CommonResponse, HeaderMutation, ImmediateResponse, ProcessingResponse,
    };
    use prost::Message;

    use super::*;

    #[test]
    fn everything_but_a_body_counts() {
        let headers =
            Some(HeaderMutation { remove_headers: vec![String::new(); 1000], ..Default::default() });
        let common = CommonResponse {
            status: 1,
            header_mutation: headers.clone(),
            body_mutation: Some(BodyMutation { mutation: Some(Mutation::Body(vec![0; 9000])) }),
            ..Default::default()
        };
        let responses = [
            Response::ResponseBody(BodyResponse { response: Some(common) }),
            Response::ImmediateResponse(ImmediateResponse {
                headers,
                body: vec![0; 9000],
                ..Default::default()
            }),
        ];
        let encode =
            |response| ProcessingResponse { response: Some(response), ..Default::default() }.encode_to_vec();
        assert_eq!(responses.map(|response| field_bytes(&encode(response))), [2014, 2009]);
        assert_eq!(field_bytes(&[0xff; 100]), 100);
    }
}
