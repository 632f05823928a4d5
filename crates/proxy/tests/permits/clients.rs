//! Clients that send a case's request, and stall as it describes.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use quinn::crypto::rustls::QuicClientConfig;
use rustls::ClientConfig;
use tokio::net::{TcpSocket, UdpSocket};
use tokio::sync::{Notify, OnceCell};
use tokio_rustls::TlsConnector;

use crate::case::{Body, Case, HOST, HeldAt, Protocol};
use crate::support::http2_backend::Io;
use crate::support::http3::{frame, section};
use crate::transfer::{
    PeerError, Progress, discard_http2_body, hold, read_http1_head, send_http1_body, send_http1_head,
    send_http2_body, tcp_socket,
};

/// HTTP/3 frame types (RFC 9114 §7.2).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
/// The type of an HTTP/3 control stream, and empty SETTINGS (RFC 9114 §6.2.1).
const CONTROL_STREAM: &[u8] = &[0, 4, 0];
/// `:status: 200` from QPACK's static table, after a section's prefix (RFC 9204 §4.5).
const STATUS_200: [u8; 3] = [0, 0, 0xd9];

/// What the clients of a case share.
pub(crate) struct Clients {
    case: Case,
    proxy: SocketAddr,
    tls: Arc<ClientConfig>,
    progress: Arc<Progress>,
    endpoint: quinn::Endpoint,
    shared_http2: OnceCell<SendRequest<Bytes>>,
    shared_http3: OnceCell<quinn::Connection>,
}

impl Clients {
    pub(crate) fn new(case: Case, proxy: SocketAddr, tls: &ClientConfig, progress: Arc<Progress>) -> Clients {
        let mut tls = tls.clone();
        let alpn: &[u8] = match case.client {
            Protocol::Http3 => b"h3",
            Protocol::Http2Tls => b"h2",
            _ => b"http/1.1",
        };
        tls.alpn_protocols = vec![alpn.to_vec()];

        Clients {
            case,
            proxy,
            tls: Arc::new(tls),
            progress,
            endpoint: quinn::Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).unwrap(),
            shared_http2: OnceCell::new(),
            shared_http3: OnceCell::new(),
        }
    }

    /// Sends one request and holds it. Completes only after a failure, which it records.
    pub(crate) async fn request(self: Arc<Clients>) {
        let result = match self.case.client {
            Protocol::Http1 | Protocol::Http1Tls => self.http1().await,
            Protocol::Http2 | Protocol::Http2Tls => self.http2().await,
            Protocol::Http3 => self.http3().await,
            Protocol::Udp => self.udp().await,
        };
        self.progress.fail(format!("a request was not held: {result:?}"));
    }

    /// Closes the QUIC connections, which unlike sockets do not tell the proxy when they are dropped.
    pub(crate) async fn close(&self) {
        self.endpoint.close(0x100_u32.into(), b"");
        self.endpoint.wait_idle().await;
    }

    fn method(&self) -> &'static str {
        if self.case.request.body == Body::None || self.case.is_websocket { "GET" } else { "POST" }
    }

    /// Whether a client with huge windows stops receiving packets after the response's head. Other HTTP/2 and HTTP/3
    /// clients stall responses by flow control, because they need their connection for more requests or for an upload.
    fn stalls_transport(&self) -> bool {
        let case = &self.case;
        case.held_at == HeldAt::UnreadResponse && !case.is_multiplexed && case.request.body == Body::None
    }

    /// Records a response's head. `is_expected` says whether it has the right status and headers.
    fn on_response(&self, is_expected: bool, head: &str) -> Result<(), PeerError> {
        if !is_expected || !self.case.held_at.has_response() {
            return Err(format!("unexpected response {head:.300}").into());
        }
        self.progress.reach(self.case.held_at);
        Ok(())
    }

    async fn connect(&self) -> Result<Box<dyn Io>, PeerError> {
        let socket = tcp_socket(self.proxy, self.case.held_at != HeldAt::UnreadResponse);
        // After a FIN the proxy would wait for `half-close-timeout`.
        socket.set_linger(Some(Duration::ZERO))?;
        let stream = TcpSocket::from_std_stream(socket.into()).connect(self.proxy).await?;
        if !self.case.client.is_tls() {
            return Ok(Box::new(stream));
        }
        Ok(Box::new(TlsConnector::from(Arc::clone(&self.tls)).connect(HOST.try_into()?, stream).await?))
    }

    async fn http1(&self) -> Result<(), PeerError> {
        let case = &self.case;
        let (mut reader, mut writer) = tokio::io::split(self.connect().await?);
        let mut request = case.request.clone().header("host", HOST);
        if case.is_websocket {
            request = request.header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
        }
        let start_line = format!("{} {} HTTP/1.1", self.method(), case.target);
        send_http1_head(&mut writer, &start_line, &request, case.is_websocket).await?;

        let upgraded = Notify::new();
        let send = async {
            if case.is_websocket {
                upgraded.notified().await;
            }
            send_http1_body(&mut writer, request.body, &self.progress).await?;
            self.progress.reach(HeldAt::Proxy);
            hold::<PeerError>().await
        };
        let receive = async {
            let head = read_http1_head(&mut reader).await?;
            let status = if case.is_websocket { "HTTP/1.1 101" } else { "HTTP/1.1 200" };
            let has_header = case.expected_header.iter().all(|line| head.to_lowercase().contains(line));
            self.on_response(head.starts_with(status) && has_header, &head)?;
            upgraded.notify_one();
            if case.held_at == HeldAt::ReadResponse {
                tokio::io::copy(&mut reader, &mut tokio::io::sink()).await?;
                return Err("the proxy closed the connection".into());
            }
            hold().await
        };
        tokio::try_join!(send, receive).map(drop)
    }

    /// The connection runs until `stalled` is notified, and then stays open without being read.
    async fn connect_http2(&self, stalled: Arc<Notify>) -> Result<SendRequest<Bytes>, PeerError> {
        let mut builder = h2::client::Builder::new();
        builder.initial_connection_window_size(1 << 30).max_header_list_size(1 << 20);
        if self.stalls_transport() {
            builder.initial_window_size(1 << 30);
        }
        let (requests, mut connection) = builder.handshake(self.connect().await?).await?;
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = stalled.notified() => hold().await,
                result = &mut connection => result,
            }
        });
        Ok(requests)
    }

    fn http2_head(&self) -> Result<http::Request<()>, PeerError> {
        let case = &self.case;
        let scheme = if case.client.is_tls() { "https" } else { "http" };
        let mut head = http::Request::builder().uri(format!("{scheme}://{HOST}{}", case.target));
        if case.is_websocket {
            head = head.method("CONNECT").extension(h2::ext::Protocol::from_static("websocket"));
        } else {
            head = head.method(self.method());
        }
        for (name, value) in self.stream_fields() {
            head = head.header(name, value);
        }
        Ok(head.body(())?)
    }

    /// The headers of an HTTP/2 or HTTP/3 request.
    fn stream_fields(&self) -> Vec<(String, String)> {
        if self.case.is_websocket { self.case.request.headers.clone() } else { self.case.request.fields() }
    }

    async fn http2(&self) -> Result<(), PeerError> {
        let case = &self.case;
        let stalled = Arc::new(Notify::new());
        let requests = if case.is_multiplexed {
            self.shared_http2.get_or_try_init(|| self.connect_http2(Arc::default())).await?.clone()
        } else {
            self.connect_http2(Arc::clone(&stalled)).await?
        };
        let mut requests = requests.ready().await?;
        let is_complete = case.request.body == Body::None && !case.is_websocket;
        let (response, mut stream) = requests.send_request(self.http2_head()?, is_complete)?;

        let send = async {
            send_http2_body(&mut stream, case.request.body, &self.progress).await?;
            self.progress.reach(HeldAt::Proxy);
            hold::<PeerError>().await
        };
        let receive = async {
            let mut response = response.await?;
            self.on_response(response.status() == 200, response.status().as_str())?;
            if case.held_at == HeldAt::ReadResponse {
                discard_http2_body(response.body_mut()).await?;
                return Err("the response ended".into());
            }
            if self.stalls_transport() {
                stalled.notify_one();
            }
            hold().await
        };
        tokio::try_join!(send, receive).map(drop)
    }

    /// Once `stalled` is notified, the proxy's packets are lost.
    async fn connect_http3(&self, stalled: Arc<Notify>) -> Result<quinn::Connection, PeerError> {
        let mut window: u32 = 64 << 10;
        let mut address = self.proxy;
        if self.stalls_transport() {
            window = 1 << 30;
            let relay = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            address = relay.local_addr()?;
            tokio::spawn(relay_datagrams(relay, self.proxy, stalled));
        }

        let mut transport = quinn::TransportConfig::default();
        transport.stream_receive_window(window.into()).max_idle_timeout(None);
        let mut config =
            quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(Arc::clone(&self.tls))?));
        config.transport_config(Arc::new(transport));
        let connection = self.endpoint.connect_with(config, address, HOST)?.await?;

        let mut control = connection.open_uni().await?;
        control.write_all(CONTROL_STREAM).await?;
        tokio::spawn(async move { control.stopped().await });
        Ok(connection)
    }

    fn http3_head(&self) -> Vec<u8> {
        let mut fields = vec![(":scheme", "https"), (":authority", HOST), (":path", &self.case.target)];
        if self.case.is_websocket {
            fields.extend([(":method", "CONNECT"), (":protocol", "websocket")]);
        } else {
            fields.push((":method", self.method()));
        }
        let headers = self.stream_fields();
        fields.extend(headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        frame(HEADERS, &section(&fields))
    }

    async fn http3(&self) -> Result<(), PeerError> {
        let case = &self.case;
        let stalled = Arc::new(Notify::new());
        let connection = if case.is_multiplexed {
            self.shared_http3.get_or_try_init(|| self.connect_http3(Arc::default())).await?.clone()
        } else {
            self.connect_http3(Arc::clone(&stalled)).await?
        };
        let (mut writer, mut reader) = connection.open_bi().await?;
        writer.write_all(&self.http3_head()).await?;

        let send = async {
            for part in self.progress.parts(case.request.body) {
                writer.write_all(&frame(DATA, part)).await?;
            }
            if !case.is_websocket && matches!(case.request.body, Body::None | Body::Whole(_)) {
                writer.finish()?;
            }
            self.progress.reach(HeldAt::Proxy);
            hold::<PeerError>().await
        };
        let receive = async {
            let section = read_section_start(&mut reader).await?;
            self.on_response(section == STATUS_200, &format!("{section:x?}"))?;
            if case.held_at == HeldAt::ReadResponse {
                while reader.read_chunk(usize::MAX, true).await?.is_some() {}
                return Err("the response ended".into());
            }
            stalled.notify_one();
            hold().await
        };
        tokio::try_join!(send, receive).map(drop)
    }

    /// Opens a flow with one large datagram, which the backend returns.
    async fn udp(&self) -> Result<(), PeerError> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut datagram = [0; 8192];
        socket.send_to(&datagram, self.proxy).await?;
        socket.recv(&mut datagram).await?;
        self.progress.reach(self.case.held_at);
        hold().await
    }
}

/// Relays between one client and the proxy. Once `stalled` is notified, it drops what the proxy sends.
async fn relay_datagrams(
    socket: UdpSocket,
    proxy: SocketAddr,
    stalled: Arc<Notify>,
) -> Result<(), PeerError> {
    let mut datagram = [0; 2048];
    let (_, client) = socket.peek_from(&mut datagram).await?;
    let mut is_stalled = false;
    loop {
        tokio::select! {
            biased;
            () = stalled.notified() => is_stalled = true,
            received = socket.recv_from(&mut datagram) => {
                let (length, sender) = received?;
                if sender == client {
                    socket.send_to(&datagram[..length], proxy).await?;
                } else if !is_stalled {
                    socket.send_to(&datagram[..length], client).await?;
                }
            }
        }
    }
}

/// Reads the first bytes of the field section in a response's HEADERS frame.
async fn read_section_start(stream: &mut quinn::RecvStream) -> Result<[u8; 3], PeerError> {
    let mut type_and_length = [0; 2];
    stream.read_exact(&mut type_and_length).await?;
    // The top two bits of a varint give its size (RFC 9000 §16).
    let mut rest_of_length = vec![0; (1 << (type_and_length[1] >> 6)) - 1];
    stream.read_exact(&mut rest_of_length).await?;

    let mut section = [0; 3];
    stream.read_exact(&mut section).await?;
    Ok(section)
}
