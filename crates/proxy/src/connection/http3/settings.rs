//! The SETTINGS frame (RFC 9114 §7.2.4).

use super::frame::{Code, varint, write_varint};
use super::section;
use crate::limits::Limits;

/// How large a field section may be (RFC 9114 §7.2.4.1).
const MAX_FIELD_SECTION_SIZE: u64 = 0x6;
/// Whether streams may become tunnels (RFC 9220 §5).
const ENABLE_CONNECT_PROTOCOL: u64 = 0x8;
/// Settings of HTTP/2, which are an error here.
const RESERVED_FROM_HTTP2: [u64; 5] = [0x0, 0x2, 0x3, 0x4, 0x5];

/// Our settings, as identifier and value pairs.
pub(super) fn encode(limits: &Limits) -> Vec<u8> {
    let mut settings = Vec::new();
    write_varint(&mut settings, MAX_FIELD_SECTION_SIZE);
    // Clients count 32 more bytes per field (RFC 9114 §4.2.2) than our head limit does. If we advertised the head limit,
    // they would hold back requests that we would serve. So we advertise the larger limit up to which we decode.
    write_varint(&mut settings, section::max_decoded_bytes(limits) as u64);
    write_varint(&mut settings, ENABLE_CONNECT_PROTOCOL);
    write_varint(&mut settings, 1);
    settings
}

/// Validates the client's settings, which must not repeat. Returns its maximum field section size, the only one
/// that affects us.
pub(super) fn read(mut payload: &[u8]) -> Result<Option<u64>, Code> {
    let mut max_section_size = None;
    let mut seen = Vec::new();
    while !payload.is_empty() {
        let setting = take_varint(&mut payload)?;
        let value = take_varint(&mut payload)?;

        let is_invalid_value = setting == ENABLE_CONNECT_PROTOCOL && value > 1; // RFC 9220 §5
        if is_invalid_value || RESERVED_FROM_HTTP2.contains(&setting) || seen.contains(&setting) {
            return Err(Code::Settings);
        }
        seen.push(setting);
        if setting == MAX_FIELD_SECTION_SIZE {
            max_section_size = Some(value);
        }
    }
    Ok(max_section_size)
}

/// Reads the variable-length integer at the start of `payload`, and advances past it.
fn take_varint(payload: &mut &[u8]) -> Result<u64, Code> {
    let (value, length) = varint(payload).ok_or(Code::Frame)?;
    *payload = payload.get(length..).unwrap_or_default();
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(u64, u64)]) -> Vec<u8> {
        let mut payload = Vec::new();
        for (setting, value) in pairs {
            write_varint(&mut payload, *setting);
            write_varint(&mut payload, *value);
        }
        payload
    }

    #[test]
    fn duplicate_reserved_and_invalid_settings_are_rejected() {
        // 6 and 8 are the two settings above; `0x1f * N + 0x21` is reserved, and ignored (RFC 9114 §7.2.4.1).
        assert_eq!(read(&pairs(&[(6, 4096), (0x1f * 3 + 0x21, 9), (8, 1)])), Ok(Some(4096)));
        assert_eq!(read(b""), Ok(None));
        for invalid in
            [&[(6, 1), (6, 1)][..], &[(0, 1)], &[(2, 1)], &[(3, 1)], &[(4, 1)], &[(5, 1)], &[(8, 2)]]
        {
            assert_eq!(read(&pairs(invalid)), Err(Code::Settings), "{invalid:?}");
        }
        assert_eq!(read(&[6]), Err(Code::Frame));
    }
}
