//! The *permits* of one request: its right to use memory and file descriptors. Permits are taken from the *account* of the
//! request's route, which refuses them if the process is near its limits and the route already holds much.
//!
//! Tunnels, L4 connections, UDP flows and the calls of filters count as requests. A *transfer* is a request while it moves a
//! body.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use portcullis_filters::budget::Priority;
use tokio::net::TcpStream;
use tokio::time::Sleep;

use super::accounts::{Account, Grant};
use super::costs::{
    self, LARGE_BUFFERS_BYTES, READ_AHEAD_BYTES, SMALL_BUFFERS_BYTES, SMALL_SOCKET_BACKLOG_BYTES,
    SOCKET_BACKLOG_BYTES, TLS_INPUT_BYTES,
};
use super::pools::Amount;
use super::port_slots::LimitedPort;
use super::progress::{OpenRequest, RequestProgress};
use super::shared_connection::{ConnectionUse, SharedConnection, SocketBuffer};
use super::socket_buffers::{
    ReceiveBuffer, limit_socket_buffers, receive_buffer_bytes, receive_buffer_growth, shrink_receive_buffer,
};
use crate::error::ProxyError;

/// A route's new connections get the kernel's default receive buffer until the route holds this fraction (1/8) of the
/// memory pool. After that they get a small receive buffer.
const DEFAULT_BUFFERS_DIVISOR: usize = 8;

/// The first and the longest pause of a transfer that waits because its route cannot afford another buffer.
const MIN_READ_PAUSE: Duration = Duration::from_millis(10);
const MAX_READ_PAUSE: Duration = Duration::from_millis(500);

/// What a new request holds.
pub(crate) struct RequestCost<'c> {
    /// The memory of the request's state and head.
    pub(crate) bytes: usize,
    /// The length of the request's body, or `usize::MAX` if that is unknown.
    pub(crate) body_bytes: usize,
    /// Whether the client may send without end once it is connected to an endpoint, as in a WebSocket or a TCP connection.
    pub(crate) is_tunnel: bool,
    pub(crate) client: ClientConnection<'c>,
    /// The request's port, if that has a connection limit.
    pub(crate) port: Option<&'c LimitedPort>,
}

/// The connection that a request has arrived on.
#[derive(Clone, Copy)]
pub(crate) enum ClientConnection<'c> {
    /// A request that the proxy makes for a route has none.
    None,
    /// A connection that carries no other request meanwhile, as in HTTP/1.
    Own { is_tls: bool },
    /// A connection that carries several requests at once, as in HTTP/2 and HTTP/3.
    Shared(&'c Rc<SharedConnection>),
}

/// What a transfer holds while it waits.
#[derive(Clone, Copy)]
pub(crate) struct Backlog<'s> {
    /// The memory of the transfer's buffers.
    pub(crate) bytes: usize,
    /// Whether a peer can fill these buffers even if we stop reading, because HTTP/2 or HTTP/3 flow control has granted it
    /// a window.
    pub(crate) has_open_window: bool,
    /// The transfer's receiver does not keep up, so the kernel's buffers are full too.
    pub(crate) is_stalled: bool,
    /// The sockets that only this transfer uses.
    pub(crate) sockets: [Option<&'s TcpStream>; 2],
}

/// A request's permits, and its entry in its route's account. Both end on drop.
pub(crate) struct Admission {
    account: Rc<Account>,
    /// The index of the request's entry in `account.requests`.
    request_slot: usize,
    /// The priority with which the request's permits are taken. It is [`Priority::Optional`] for a mirrored request.
    priority: Priority,
    /// Whether the route could not afford large buffers when the request last asked.
    has_small_buffers: bool,
    /// Whether one of the request's own connections has TLS.
    uses_tls: bool,
    /// Set while the transfer waits because its route cannot afford another buffer.
    read_pause: Option<Box<ReadPause>>,
    /// The permit for the request itself, and for its client connection if it has that to itself.
    held: Amount,
    /// The part of `held` that is for the head and the usual state, in bytes.
    request_bytes: usize,
    /// The permit for the request's own connection to an endpoint, and for the start of the response in the client's socket.
    endpoint_permit: Amount,
    /// The permit for the data that waits for a slow receiver.
    buffered_bytes: usize,
    /// The port whose connection limit the request counts against, if any.
    port: Option<Box<LimitedPort>>,
    /// The client's connection, if the request shares it with others.
    shared_client: Option<ConnectionUse>,
    /// The connection to the endpoint, if the request shares it with others.
    shared_endpoint: Option<ConnectionUse>,
}

/// A wait before a transfer asks for a buffer again.
struct ReadPause {
    end: Pin<Box<Sleep>>,
    length: Duration,
}

impl Admission {
    /// Takes the permits for a new request. Fails if its route may not have them.
    #[inline]
    pub(crate) fn new(
        account: Rc<Account>,
        cost: &RequestCost<'_>,
        priority: Priority,
    ) -> Result<Admission, ProxyError> {
        let mut held = Amount::memory(cost.bytes);
        let mut own_port = None;

        // If the request has its connection to itself, it pays for that connection. It also pays for the start of its
        // body, which the client sends before anything asks for it. That includes the kernel's receive buffer if socket
        // buffers count against the memory limit (`reserves_socket_buffers`).
        if let ClientConnection::Own { is_tls } = cost.client {
            held = held + costs::tcp_connection(is_tls);
            own_port = cost.port;
            if cost.body_bytes > 0 {
                let reserves_kernel = account.batch.shared.reserves_socket_buffers();
                let kernel_bytes = if reserves_kernel { ReceiveBuffer::Default.bytes() } else { 0 };
                held.bytes += cost.body_bytes.min(READ_AHEAD_BYTES + kernel_bytes);
            }
            // `size_tunnel_buffer` takes the permit for a larger buffer later, if the route can afford one.
            if cost.is_tunnel && account.batch.shared.reserves_socket_buffers() {
                held.bytes += ReceiveBuffer::Small.bytes();
            }
        }
        let port = account.take_connection(held, priority, own_port)?;

        let request_slot = account.requests.borrow_mut().insert(OpenRequest::default());
        let mut admission = Admission {
            account,
            request_slot,
            priority,
            has_small_buffers: false,
            uses_tls: matches!(cost.client, ClientConnection::Own { is_tls: true }),
            read_pause: None,
            held,
            request_bytes: cost.bytes,
            endpoint_permit: Amount::ZERO,
            buffered_bytes: 0,
            port,
            shared_client: None,
            shared_endpoint: None,
        };

        // If this fails, dropping `admission` returns what has been taken so far.
        if let ClientConnection::Shared(connection) = cost.client {
            let connection_use = connection.enter(&admission.account, priority, cost.port)?;
            let connection_use = admission.shared_client.insert(connection_use);
            connection_use.reserve(SocketBuffer::Send, &admission.account, priority)?;
            if cost.body_bytes > 0 || cost.is_tunnel {
                connection_use.reserve(SocketBuffer::Receive, &admission.account, priority)?;
            }
        }
        Ok(admission)
    }

    pub(crate) fn account(&self) -> &Rc<Account> {
        &self.account
    }

    /// The memory that the request holds until it ends, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held.bytes
    }

    /// Takes the permit for `bytes` more of memory, which the request holds until it ends.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), ProxyError> {
        let more = Amount::memory(bytes);
        self.account
            .take(more, self.priority)
            .map_err(|resource| self.account.refusal(resource, self.priority))?;
        self.held = self.held + more;
        Ok(())
    }

    /// Takes the permit for what filters have added to the head, which now has this many bytes.
    #[inline]
    pub(crate) fn cover_head(&mut self, head_bytes: usize) -> Result<(), ProxyError> {
        let request_bytes = costs::request_bytes(head_bytes);
        if request_bytes > self.request_bytes {
            self.grow(request_bytes - self.request_bytes)?;
            self.request_bytes = request_bytes;
        }
        Ok(())
    }

    /// The size of socket receive buffer that the route can afford for a new connection. A small buffer limits throughput
    /// over long distances, so this is only for endpoints that are nearby, and for the clients of tunnels.
    pub(crate) fn affordable_receive_buffer(&self) -> ReceiveBuffer {
        if !self.account.batch.shared.reserves_socket_buffers() {
            return ReceiveBuffer::Default;
        }
        let is_affordable = self.account.holds_less_than(DEFAULT_BUFFERS_DIVISOR)
            && self.account.can_afford(ReceiveBuffer::Default.bytes(), Priority::Optional);
        if is_affordable { ReceiveBuffer::Default } else { ReceiveBuffer::Small }
    }

    /// Takes the permit for the request's own connection to an endpoint, in place of any earlier one.
    #[inline]
    pub(crate) fn use_own_endpoint(
        &mut self,
        is_tls: bool,
        receive_buffer: impl FnOnce() -> ReceiveBuffer,
    ) -> Result<(), ProxyError> {
        self.leave_shared_endpoint();
        self.uses_tls |= is_tls;

        let mut cost = costs::tcp_connection(is_tls);
        if self.account.batch.shared.reserves_socket_buffers() {
            cost.bytes += costs::kernel_bytes(receive_buffer());
        }

        let resized = self.account.resize(&mut self.endpoint_permit, cost, self.priority, Grant::ByRule);
        resized.map_err(|resource| self.account.refusal(resource, self.priority))
    }

    /// Takes the permit for an HTTP/2 connection to an endpoint, in place of any earlier one.
    pub(crate) fn use_shared_endpoint(
        &mut self,
        connection: &Rc<SharedConnection>,
    ) -> Result<(), ProxyError> {
        self.leave_shared_endpoint();

        // The endpoint sends within its window without being asked, and that data goes on into the client's socket. A shared
        // socket has its permit already.
        let mut cost = Amount::ZERO;
        if self.shared_client.is_none() && self.account.batch.shared.reserves_socket_buffers() {
            cost = Amount::memory(costs::HTTP1_SEND_BYTES);
        }
        if self.endpoint_permit != cost {
            let resized = self.account.resize(&mut self.endpoint_permit, cost, self.priority, Grant::ByRule);
            resized.map_err(|resource| self.account.refusal(resource, self.priority))?;
        }

        // `None`: only clients' connections count against a port's connection limit.
        let connection_use = connection.enter(&self.account, self.priority, None)?;
        let connection_use = self.shared_endpoint.insert(connection_use);
        connection_use.reserve(SocketBuffer::Receive, &self.account, self.priority)
    }

    #[inline]
    fn leave_shared_endpoint(&mut self) {
        if let Some(connection) = self.shared_endpoint.take() {
            connection.leave(&self.account);
        }
    }

    /// Gives back the permit for the request's head, which is no longer needed once the request has become a tunnel.
    pub(crate) fn become_tunnel(&mut self) {
        let freed = Amount::memory(self.request_bytes.saturating_sub(costs::request_bytes(0)));
        self.request_bytes -= freed.bytes;
        self.held = self.held - freed;
        self.account.put_back(freed, self.priority);
    }

    /// Decides on the receive buffer of a tunnel's client, which the kernel fills whether or not the tunnel reads. The socket
    /// keeps its buffer if the route can afford that. Otherwise it gets the small buffer that the tunnel was admitted with.
    pub(crate) fn size_tunnel_buffer(&mut self, client: &TcpStream) {
        if !self.account.batch.shared.reserves_socket_buffers() {
            return;
        }

        // The port may have configured another size than the default.
        let missing_bytes = receive_buffer_bytes(client).saturating_sub(ReceiveBuffer::Small.bytes());
        if missing_bytes == 0 {
            return;
        }

        let is_affordable = self.affordable_receive_buffer() == ReceiveBuffer::Default;
        if !is_affordable || self.grow(missing_bytes).is_err() {
            shrink_receive_buffer(client);
        }
    }

    /// Whether the next read of a body may use large buffers.
    ///
    /// When the route can no longer afford them, this also shrinks the kernel's buffers for the transfer's own `sockets`,
    /// provided that the data in those buffers is charged to the route (`counts_socket_backlog`).
    #[inline]
    pub(crate) fn allows_large_buffers<'s>(
        &mut self,
        sockets: impl FnOnce() -> [Option<&'s TcpStream>; 2],
    ) -> bool {
        if self.account.can_afford(LARGE_BUFFERS_BYTES, Priority::Optional) {
            self.has_small_buffers = false;
            return true;
        }
        self.use_small_buffers(sockets());
        false
    }

    #[cold]
    fn use_small_buffers(&mut self, sockets: [Option<&TcpStream>; 2]) {
        if !self.has_small_buffers && self.account.batch.shared.counts_socket_backlog {
            for socket in sockets.into_iter().flatten() {
                limit_socket_buffers(socket);
            }
        }
        self.has_small_buffers = true;
    }

    /// Ready when a body may be read from a socket. Call [`Self::allows_large_buffers`] first, which updates the state that
    /// this relies on.
    ///
    /// If a route has too much data waiting for slow receivers, its transfers read no more until some of that data has been
    /// sent. That slows the transfers down, but does not end any.
    #[inline]
    pub(crate) fn poll_read_allowed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.has_small_buffers { self.poll_small_buffers(cx) } else { Poll::Ready(()) }
    }

    /// Ready when the route can afford a transfer's small buffers. Until then it asks again after ever longer pauses.
    #[cold]
    fn poll_small_buffers(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let missing = SMALL_BUFFERS_BYTES.saturating_sub(self.buffered_bytes);
            if self.account.can_afford(missing, Priority::Buffered) {
                self.read_pause = None;
                return Poll::Ready(());
            }

            let mut length = MIN_READ_PAUSE;
            if let Some(pause) = &mut self.read_pause {
                ready!(pause.end.as_mut().poll(cx));
                length = (pause.length * 2).min(MAX_READ_PAUSE);
            }
            self.read_pause = Some(Box::new(ReadPause { end: Box::pin(tokio::time::sleep(length)), length }));
        }
    }

    /// Takes the permit for what a transfer holds while it waits.
    ///
    /// Data that the transfer has read itself was [allowed beforehand](Self::poll_read_allowed), so its permit is always
    /// granted. The permit can be refused only if a peer can send data unasked, within its flow-control window. The
    /// transfer must then end.
    #[inline]
    pub(crate) fn hold(&mut self, backlog: Backlog<'_>) -> Result<(), ProxyError> {
        let bytes =
            if backlog.is_stalled { backlog.bytes + self.stalled_bytes(backlog) } else { backlog.bytes };
        if bytes == self.buffered_bytes {
            return Ok(());
        }

        let grant = if backlog.has_open_window { Grant::ByRule } else { Grant::Always };
        let mut held = Amount::memory(self.buffered_bytes);
        let resized = self.account.resize(&mut held, Amount::memory(bytes), Priority::Buffered, grant);
        resized.map_err(|resource| self.account.refusal(resource, Priority::Buffered))?;
        self.buffered_bytes = bytes;
        Ok(())
    }

    /// The bytes that TLS and the kernel hold for a stalled transfer.
    fn stalled_bytes(&self, backlog: Backlog<'_>) -> usize {
        let tls_bytes = if self.uses_tls { TLS_INPUT_BYTES } else { 0 };
        if !self.account.batch.shared.counts_socket_backlog {
            return tls_bytes;
        }
        let send_buffer_bytes =
            if self.has_small_buffers { SMALL_SOCKET_BACKLOG_BYTES } else { SOCKET_BACKLOG_BYTES };
        let receive_buffer_bytes: usize =
            backlog.sockets.into_iter().flatten().map(receive_buffer_growth).sum();
        tls_bytes + send_buffer_bytes + receive_buffer_bytes
    }

    /// Changes what is known about the request's progress.
    #[inline]
    pub(crate) fn update_progress(&self, update: impl FnOnce(&mut RequestProgress)) {
        if let Some(request) = self.account.requests.borrow_mut().get_mut(self.request_slot) {
            update(&mut request.progress);
        }
    }

    /// Registers the request's task. The admin endpoint's list of waiting requests wakes the task, to have it fill in the
    /// request's details.
    #[inline]
    pub(crate) fn register_waker(&self, cx: &Context<'_>) {
        if let Some(request) = self.account.requests.borrow_mut().get_mut(self.request_slot) {
            request.register_waker(cx);
        }
    }
}

impl Drop for Admission {
    #[inline]
    fn drop(&mut self) {
        self.account.requests.borrow_mut().try_remove(self.request_slot);
        self.leave_shared_endpoint();
        if let Some(connection) = self.shared_client.take() {
            connection.leave(&self.account);
        }
        if self.buffered_bytes > 0 {
            self.account.put_back(Amount::memory(self.buffered_bytes), Priority::Buffered);
        }
        self.account.put_back_connection(self.held + self.endpoint_permit, self.port.as_deref());
    }
}

#[cfg(test)]
mod tests;
