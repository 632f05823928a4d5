//! ClientHello parsing: segmentation does not change the result, and the SNI equals the one that rustls reads, so
//! that a connection is never routed by one name and terminated under another. Every complete message has fingerprints.
//!
//! The first two bytes of the input give the split positions.

use portcullis_model::{ClientTlsOptions, Transport};
use portcullis_proxy::{ClientHello, ClientHelloReader, NoClientHello};
use rustls::server::Acceptor;

type ReadResult = Result<ClientHello, NoClientHello>;

/// The largest handshake message that rustls accepts.
const MAX_MESSAGE_BYTES: usize = 0xffff;

pub(crate) fn run(input: &[u8]) {
    let [a, b, input @ ..] = input else { return };
    let mut reader = ClientHelloReader::default();
    let whole = reader.read(input);
    let options = ClientTlsOptions { ja3: true, ja4: true, ..ClientTlsOptions::default() };
    let fingerprints = reader.fingerprints(&options, Transport::Tcp);
    if matches!(whole, Ok(ClientHello::Whole(_))) {
        let lengths =
            fingerprints.map(|found| [found.ja3, found.ja4].map(|text| text.map(|text| text.len())));
        // A JA3 fingerprint has 32 characters, and a JA4 fingerprint has 36.
        assert_eq!(lengths, Some([Some(32), Some(36)]));
    }
    let cuts = [usize::from(*a), usize::from(*a) + usize::from(*b) * 8];
    assert_eq!(read_in_pieces(input, cuts), whole);
    if let Some(name) = name_for_rustls(input) {
        assert_eq!(whole, Ok(ClientHello::Whole(name)));
    }
}

/// The result when the input arrives in pieces that end at `cuts`.
fn read_in_pieces(input: &[u8], cuts: [usize; 2]) -> ReadResult {
    let mut reader = ClientHelloReader::default();
    for cut in cuts {
        match reader.read(input.get(..cut).unwrap_or(input)) {
            Ok(ClientHello::Part) => {}
            result => return result,
        }
    }
    reader.read(input)
}

/// The SNI, if rustls accepts the ClientHello.
fn name_for_rustls(input: &[u8]) -> Option<Option<String>> {
    let mut acceptor = Acceptor::default();
    let mut remaining = input.get(..MAX_MESSAGE_BYTES).unwrap_or(input);
    while !remaining.is_empty() {
        acceptor.read_tls(&mut remaining).ok()?;
        if let Some(accepted) = acceptor.accept().ok()? {
            return Some(accepted.client_hello().server_name().map(str::to_owned));
        }
    }
    None
}
