//! Sends single DNS queries and updates with a timeout, for finding and checking the TXT records of DNS-01 challenges.

use std::io;
use std::net::SocketAddr;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use portcullis_dns::{CnameChain, Response, exchange};
use tokio::time::timeout;

use crate::error::DnsError;
use crate::limits::DNS_TIMEOUT;

pub(super) fn parse_name(text: &str) -> Result<Name, DnsError> {
    Name::from_ascii(text).map_err(|_| DnsError::InvalidName(text.to_owned()))
}

/// Asks `servers` in turn for the records of one type that `name` has, or that its CNAME records lead to.
///
/// The first server that responds without a failure decides. The list is empty if the name does not exist. If all
/// servers fail, the last server's error is returned.
pub(super) async fn query(servers: &[SocketAddr], name: &Name, kind: RecordType) -> io::Result<Vec<Record>> {
    let request = exchange::request(name, kind);
    let mut last_error = io::Error::other("there is no server to ask");
    for server in servers {
        match send(*server, &request).await {
            Ok(response) => match response.code {
                ResponseCode::NoError | ResponseCode::NXDomain => {
                    return Ok(CnameChain::new(name, &response.answers).records(kind).cloned().collect());
                }
                code => last_error = io::Error::other(format!("{server}: {code}")),
            },
            Err(error) => last_error = io::Error::other(format!("{server}: {error}")),
        }
    }
    Err(last_error)
}

/// Sends a query by UDP, and then by TCP if that fails: a firewall may let only TCP through.
async fn send(server: SocketAddr, request: &Message) -> io::Result<Response> {
    if let Ok(Ok(response)) = timeout(DNS_TIMEOUT, exchange::query(server, request)).await {
        return Ok(response);
    }
    timeout(DNS_TIMEOUT, exchange::query_over_tcp(server, request)).await?
}

/// Sends a message by TCP to a server with these addresses. Returns the response still encoded, because its signature is
/// verified over the raw bytes.
pub(super) async fn send_over_tcp_with_timeout(
    addresses: &[SocketAddr],
    request: &Message,
) -> io::Result<Vec<u8>> {
    timeout(DNS_TIMEOUT, exchange::send_over_tcp(addresses, request)).await?
}
