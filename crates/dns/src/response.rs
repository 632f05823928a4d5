//! The parts of a DNS response that a stub resolver needs.

use hickory_proto::op::{Header, Message, MessageType, ResponseCode};
use hickory_proto::rr::{Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder, DecodeError};

/// A server's response to a query.
#[doc(hidden)]
#[derive(Debug)]
pub struct Response {
    /// The response code.
    pub code: ResponseCode,
    /// The answer section, which may also have records of unrelated names. Use [`CnameChain`](crate::CnameChain) to
    /// select the right ones.
    pub answers: Vec<Record>,
    /// Whether the authority section has an SOA record. In a response without addresses, that is the server's statement
    /// that the name at the end of the CNAME chain has none (RFC 2308 §2.2).
    pub(crate) has_soa: bool,
    /// Whether the response is empty because the server neither recurses nor has the zone.
    pub(crate) is_lame: bool,
}

/// Why a message is no usable response.
#[doc(hidden)]
#[derive(Debug, thiserror::Error)]
pub enum ResponseError {
    /// The message has another ID or question, or is no response at all.
    #[error("the response is for another query")]
    Unrelated,
    /// The response has the TC bit, so it is incomplete.
    #[error("the response is truncated")]
    Truncated,
    /// The answer section cannot be decoded.
    #[error("the response is malformed: {0}")]
    Malformed(#[from] DecodeError),
}

impl Response {
    /// Decodes a response to `request`. As in glibc, a defect after the answer section does not matter.
    ///
    /// # Errors
    /// When the message is not a response to `request`, or its answer section is incomplete.
    pub fn decode(request: &Message, message: &[u8]) -> Result<Response, ResponseError> {
        let mut decoder = BinDecoder::new(message);
        let Header { metadata, counts } = Header::read(&mut decoder).map_err(|_| ResponseError::Unrelated)?;
        if metadata.id != request.metadata.id || metadata.message_type != MessageType::Response {
            return Err(ResponseError::Unrelated);
        }

        // A server that rejects a query may leave the question out of its response, so there is no question to compare.
        let code = metadata.response_code;
        let is_rejection = !matches!(code, ResponseCode::NoError | ResponseCode::NXDomain);
        if is_rejection && counts.queries == 0 {
            return Ok(Response { code, answers: Vec::new(), has_soa: false, is_lame: false });
        }

        let questions = Message::read_queries(&mut decoder, counts.queries.into());
        if !questions.is_ok_and(|questions| questions == request.queries) {
            return Err(ResponseError::Unrelated);
        }
        if metadata.truncation {
            return Err(ResponseError::Truncated);
        }

        let mut answers = Vec::new();
        for _ in 0..counts.answers {
            answers.push(Record::read(&mut decoder)?);
        }
        let mut authorities = (0..counts.authorities).map_while(|_| Record::read(&mut decoder).ok());
        let has_soa = authorities.any(|record| record.record_type() == RecordType::SOA);

        let can_know_name = metadata.authoritative || metadata.recursion_available || has_soa;
        let is_lame = code == ResponseCode::NoError && answers.is_empty() && !can_know_name;
        Ok(Response { code, answers, has_soa, is_lame })
    }
}
