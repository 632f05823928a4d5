//! One DNS message and its response.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use portcullis_dns::CnameChain;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::error::DnsError;
use crate::limits::DNS_TIMEOUT;

/// Without EDNS a response has at most 512 bytes, but some forwarders send more.
const MAX_DATAGRAM_BYTES: usize = 4096;

pub(super) fn parse_name(text: &str) -> Result<Name, DnsError> {
    Name::from_ascii(text).map_err(|_| DnsError::InvalidName(text.to_owned()))
}

/// A name's records of one type, or those of the names that its CNAME records lead to. The first server that knows
/// decides. The list is empty if the name does not exist.
pub(super) async fn query(servers: &[SocketAddr], name: &Name, kind: RecordType) -> io::Result<Vec<Record>> {
    let mut request = Message::query();
    request.metadata.recursion_desired = true;
    request.add_query(Query::query(name.clone(), kind));

    let mut failure = io::Error::other("there is no server to ask");
    for server in servers {
        match send(*server, &request).await {
            Ok(response) => match response.metadata.response_code {
                ResponseCode::NoError | ResponseCode::NXDomain => {
                    return Ok(CnameChain::new(name, &response.answers).records(kind).cloned().collect());
                }
                code => failure = io::Error::other(format!("{server}: {code}")),
            },
            Err(error) => failure = io::Error::other(format!("{server}: {error}")),
        }
    }
    Err(failure)
}

/// By UDP, and by TCP if the datagram is lost or truncated.
async fn send(server: SocketAddr, request: &Message) -> io::Result<Message> {
    match timeout(DNS_TIMEOUT, over_udp(server, request)).await {
        Ok(Ok(response)) if !response.metadata.truncation => Ok(response),
        _ => Message::from_vec(&over_tcp(&[server], request).await?).map_err(io::Error::other),
    }
}

async fn over_udp(server: SocketAddr, request: &Message) -> io::Result<Message> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await?;
    socket.connect(server).await?;
    socket.send(&request.to_vec().map_err(io::Error::other)?).await?;

    let mut datagram = Vec::with_capacity(MAX_DATAGRAM_BYTES);
    socket.recv_buf(&mut datagram).await?;
    let response = Message::from_vec(&datagram).map_err(io::Error::other)?;
    if response.metadata.id != request.metadata.id {
        return Err(io::Error::other("the response is for another query"));
    }
    Ok(response)
}

/// The encoded response of a server with these addresses (RFC 1035 §4.2.2).
pub(super) async fn over_tcp(addresses: &[SocketAddr], request: &Message) -> io::Result<Vec<u8>> {
    let encoded = request.to_vec().map_err(io::Error::other)?;
    let length = u16::try_from(encoded.len()).map_err(io::Error::other)?;
    let exchange = async {
        let mut stream = TcpStream::connect(addresses).await?;
        stream.write_all(&[length.to_be_bytes().as_slice(), &encoded].concat()).await?;
        let mut response = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut response).await?;
        Ok(response)
    };
    timeout(DNS_TIMEOUT, exchange).await?
}
