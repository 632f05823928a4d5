//! Estimates the cost of decoding an external processor's protobuf message, before decoding it, so that a message cannot blow up
//! into huge amounts of memory.
//!
//! The estimate is the message's size without the HTTP body that it carries. A body is only copied. But two bytes of any other
//! field can decode to a whole struct.

use prost::decode_length_delimiter as read_varint;

/// The bytes of memory that one encoded byte outside the body may take once it is decoded.
pub(super) const DECODED_FACTOR: usize = 64;

/// If a message has at most this many bytes outside its body, it is decoded without accounting for the memory and time.
pub(super) const FREE_FIELD_BYTES: usize = 4 << 10;

/// The bytes of an encoded `ProcessingResponse` that are not a body.
pub(crate) fn field_bytes(message: &[u8]) -> usize {
    // The field numbers of `envoy.service.ext_proc.v3`.
    /// In `ProcessingResponse`: the replies to the headers and the body of a request and of a response.
    const REPLIES: &[usize] = &[1, 2, 3, 4];
    /// In `ProcessingResponse`: `immediate_response`.
    const IMMEDIATE_RESPONSE: &[usize] = &[7];
    /// In a reply: `response`.
    const COMMON_RESPONSE: &[usize] = &[1];
    /// `body_mutation` in a `CommonResponse`, and `body` in an `ImmediateResponse`.
    const BODY: &[usize] = &[3];

    let common_response = field(message, REPLIES).and_then(|reply| field(reply, COMMON_RESPONSE));
    let response = common_response.or_else(|| field(message, IMMEDIATE_RESPONSE));
    let body = response.and_then(|response| field(response, BODY));
    message.len() - body.map_or(0, <[u8]>::len)
}

/// The first length-delimited field with one of these numbers.
fn field<'m>(mut message: &'m [u8], numbers: &[usize]) -> Option<&'m [u8]> {
    /// The most fields that are looked at. It is more than any of these messages defines.
    const MAX_FIELDS: usize = 16;
    const VARINT: usize = 0;
    const LENGTH_DELIMITED: usize = 2;

    for _ in 0..MAX_FIELDS {
        let key = read_varint(&mut message).ok()?;
        let field_number = key >> 3;
        let wire_type = key & 7;
        // For a length-delimited field, this varint is the length. For a varint field it is the value, which is thereby skipped.
        let length = read_varint(&mut message).ok()?;
        match wire_type {
            VARINT => {}
            LENGTH_DELIMITED if numbers.contains(&field_number) => return message.get(..length),
            LENGTH_DELIMITED => message = message.get(length..)?,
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
