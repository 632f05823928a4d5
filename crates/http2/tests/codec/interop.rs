//! Valid traffic with `h2` at the other end, under any settings. Both must deliver exactly what the other has sent.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Request, Response};
use portcullis_http1::Known;
use portcullis_http2::{Body, Config, Connection, Field, HeaderBlock, Role, Stream};
use proptest::prelude::*;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::task::spawn_local;

use crate::peer::LINE;

#[derive(Clone, Debug, PartialEq)]
struct Message {
    headers: HeaderMap,
    body: Vec<u8>,
    trailers: HeaderMap,
}

#[derive(Clone, Copy, Debug)]
struct Settings {
    /// Of the codec, and of `h2`.
    stream_windows: [u32; 2],
    connection_windows: [u32; 2],
    table_size: u32,
    send_buffer: usize,
    /// The bytes that the transport holds.
    pipe: usize,
}

fn headers(max: usize) -> impl Strategy<Value = HeaderMap> {
    let name = prop::sample::select(vec!["accept", "cookie", "etag", "user-agent", "x-a", "x_b"]);
    let length = prop_oneof![20 => 0..4usize, 4 => Just(1000), 1 => Just(9000)];
    let value = (length, "[a-c~]").prop_map(|(length, letter)| letter.repeat(length).try_into().unwrap());
    prop::collection::vec((name.prop_map(HeaderName::from_static), value), 0..max)
        .prop_map(HeaderMap::from_iter)
}

fn messages() -> impl Strategy<Value = Vec<Message>> {
    let body = prop_oneof![Just(0), 1..100usize, 60_000..90_000usize]
        .prop_map(|length| (0..length).map(|at| (at % 251) as u8).collect());
    let message = (headers(7), body, headers(3));
    prop::collection::vec(
        message.prop_map(|(headers, body, trailers)| Message { headers, body, trailers }),
        1..8,
    )
}

fn settings() -> impl Strategy<Value = Settings> {
    let window = || prop::sample::select(vec![2000, 65_535, 1 << 20]);
    let table_size = prop::sample::select(vec![0, 100, 4096, 65_536]);
    ([window(), window()], [window(), window()], table_size, 1..100_000usize, 500..50_000usize).prop_map(
        |(stream_windows, connection_windows, table_size, send_buffer, pipe)| Settings {
            stream_windows,
            connection_windows,
            table_size,
            send_buffer,
            pipe,
        },
    )
}

/// Starts a connection of the codec, and returns it with the other end of its transport.
fn connect(role: Role, settings: Settings) -> (Connection, DuplexStream) {
    let config = Config {
        stream_window: settings.stream_windows[0] as usize,
        connection_window: settings.connection_windows[0] as usize,
        send_buffer: settings.send_buffer,
        ..Config::default()
    };
    let (connection, (mut io, other)) =
        (Connection::new(role, &config, Instant::now()), tokio::io::duplex(settings.pipe));
    let driven = connection.clone();
    spawn_local(poll_fn(move |cx| {
        driven.resume();
        let mut buffer = [0; 5000];
        while let mut input = ReadBuf::new(&mut buffer)
            && Pin::new(&mut io).poll_read(cx, &mut input).is_ready()
            && !input.filled().is_empty()
        {
            driven.receive(input.filled(), Instant::now());
        }
        while let Some(request) = driven.accept() {
            spawn_local(echo(request.stream, request.head));
        }
        let written = driven.poll_write(|output| Pin::new(&mut io).poll_write(cx, output));
        driven.suspend(cx);
        ready!(written).map_or(Poll::Ready(()), |()| Poll::Pending)
    }));
    (connection, other)
}

fn to_map(block: &HeaderBlock) -> HeaderMap {
    block
        .fields()
        .iter()
        .map(|(name, value, _)| (name.try_into().unwrap(), value.try_into().unwrap()))
        .collect()
}

fn fields(headers: &HeaderMap) -> impl Iterator<Item = Field<'_>> {
    headers.iter().map(|(name, value)| (name.as_ref(), value.as_bytes(), Known::from_name(name.as_ref())))
}

async fn receive(stream: &mut Stream, head: &HeaderBlock) -> Message {
    let mut body = Vec::new();
    loop {
        match poll_fn(|cx| stream.poll_body(cx, 7000)).await.unwrap() {
            Body::Data(data) => body.extend_from_slice(&data),
            Body::End(trailers) => {
                return Message {
                    headers: to_map(head),
                    body,
                    trailers: trailers.as_ref().map_or_default(to_map),
                };
            }
        }
    }
}

async fn send_body(stream: &mut Stream, message: &Message) {
    let mut rest = &message.body[..];
    while !rest.is_empty() {
        let capacity = poll_fn(|cx| stream.poll_capacity(cx)).await.unwrap().min(rest.len());
        assert_eq!(stream.send_data(rest.split_off(..capacity).unwrap()), Ok(capacity));
    }
    if message.trailers.is_empty() {
        stream.send_end()
    } else {
        stream.send_trailers(fields(&message.trailers))
    }
    .unwrap();
}

async fn echo(mut stream: Stream, head: HeaderBlock) {
    let message = receive(&mut stream, &head).await;
    stream.send_response(201, fields(&message.headers), false).unwrap();
    send_body(&mut stream, &message).await;
}

async fn receive_with_h2(headers: HeaderMap, mut stream: h2::RecvStream) -> Message {
    let mut body = Vec::new();
    while let Some(data) = stream.data().await.transpose().unwrap() {
        stream.flow_control().release_capacity(data.len()).unwrap();
        body.extend_from_slice(&data);
    }
    Message { headers, body, trailers: stream.trailers().await.unwrap().unwrap_or_default() }
}

fn send_body_with_h2(stream: &mut h2::SendStream<Bytes>, message: Message) {
    stream.send_data(message.body.into(), message.trailers.is_empty()).unwrap();
    if !message.trailers.is_empty() {
        stream.send_trailers(message.trailers).unwrap();
    }
}

/// Runs the tasks that `start` spawns, and returns their messages. The clock is paused, so a deadlock fails at once.
fn run(start: impl AsyncFnOnce() -> Vec<tokio::task::JoinHandle<Message>>) -> Vec<Message> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let all = async {
        let mut messages = Vec::new();
        for task in start().await {
            messages.push(task.await.unwrap());
        }
        messages
    };
    let runtime = runtime.enable_time().start_paused(true).build_local(Default::default()).unwrap();
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(1), all).await.expect("no deadlock") })
}

async fn request_with_h2(
    messages: Vec<Message>,
    settings: Settings,
) -> Vec<tokio::task::JoinHandle<Message>> {
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(settings.stream_windows[1]).header_table_size(settings.table_size);
    builder.initial_connection_window_size(settings.connection_windows[1]);
    let (mut client, connection) = builder.handshake(connect(Role::Server, settings).1).await.unwrap();
    spawn_local(connection);
    let send = |message: Message| {
        let mut request = Request::post("http://a/").body(()).unwrap();
        request.headers_mut().clone_from(&message.headers);
        let (response, mut stream) = client.send_request(request, false).unwrap();
        send_body_with_h2(&mut stream, message);
        spawn_local(async {
            let (head, body) = response.await.unwrap().into_parts();
            assert_eq!(head.status, 201);
            receive_with_h2(head.headers, body).await
        })
    };
    messages.into_iter().map(send).collect()
}

async fn serve_with_h2(io: DuplexStream, settings: Settings) {
    let mut builder = h2::server::Builder::new();
    builder.initial_window_size(settings.stream_windows[1]).header_table_size(settings.table_size);
    let mut server =
        builder.initial_connection_window_size(settings.connection_windows[1]).handshake(io).await.unwrap();
    while let Some(Ok((request, mut respond))) = server.accept().await {
        spawn_local(async move {
            let (head, body) = request.into_parts();
            let (message, mut response) = (receive_with_h2(head.headers, body).await, Response::new(()));
            response.headers_mut().clone_from(&message.headers);
            send_body_with_h2(&mut respond.send_response(response, false).unwrap(), message);
        });
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_server_echoes_what_an_h2_client_sends(messages in messages(), settings in settings()) {
        prop_assert!(run(async || request_with_h2(messages.clone(), settings).await) == messages);
    }

    #[test]
    fn a_client_receives_what_an_h2_server_echoes(messages in messages(), settings in settings()) {
        let echoed = run(async || {
            let (client, io) = connect(Role::Client, settings);
            spawn_local(serve_with_h2(io, settings));
            // When `h2` shrinks a window, it never returns the credit for what it has read until then.
            while settings.stream_windows[1] < 65_535 && !client.has_settings() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let send = |message: Message| {
                let mut stream = client.send_request(&LINE, fields(&message.headers), false).unwrap();
                spawn_local(async move {
                    send_body(&mut stream, &message).await;
                    let head = poll_fn(|cx| stream.poll_response(cx)).await.unwrap();
                    receive(&mut stream, &head).await
                })
            };
            messages.iter().cloned().map(send).collect()
        });
        prop_assert!(echoed == messages);
    }
}
