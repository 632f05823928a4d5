//! Charges routes for the connections that their requests use. A route's `Account` takes a *permit* for a connection's
//! memory and descriptor. The hard case is a connection that carries the requests of several routes at once.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use portcullis_filters::budget::Priority;
use portcullis_telemetry::Resource;

use super::accounts::Account;
use super::costs;
use super::pools::Amount;
use super::port_slots::LimitedPort;
use crate::error::ProxyError;

/// The permits of an HTTP/2 or HTTP/3 connection.
pub(crate) struct SharedConnection {
    /// The permit for the connection's state and descriptor. All requests need it.
    state: SharedPermit,
    /// `None` for QUIC, whose connections share one socket.
    socket: Option<SocketPermits>,
    /// Whether a request of this HTTP/2 client was rejected or ended for overload, and that overload may still last.
    pub(crate) has_shed_request: Cell<bool>,
}

/// The permits for the kernel's buffers of an HTTP/2 connection. Only the requests that can fill a buffer need its permit.
struct SocketPermits {
    receive: SharedPermit,
    send: SharedPermit,
}

/// One of the kernel's two buffers for a socket.
#[derive(Clone, Copy)]
pub(super) enum SocketBuffer {
    Receive,
    Send,
}

/// One request's use of a [`SharedConnection`]. The request must end it with [`leave`](Self::leave).
pub(super) struct ConnectionUse {
    connection: Rc<SharedConnection>,
    has_receive_buffer: bool,
    has_send_buffer: bool,
}

impl SharedConnection {
    pub(crate) fn http2(is_tls: bool) -> Rc<SharedConnection> {
        let state = SharedPermit::new(costs::http2_connection(is_tls));
        let socket = SocketPermits {
            receive: SharedPermit::new(Amount::memory(costs::HTTP2_RECEIVE_BYTES)),
            send: SharedPermit::new(Amount::memory(costs::HTTP2_SEND_BYTES)),
        };
        Rc::new(SharedConnection { state, socket: Some(socket), has_shed_request: Cell::new(false) })
    }

    pub(crate) fn quic() -> Rc<SharedConnection> {
        let state = SharedPermit::new(costs::QUIC_CONNECTION);
        Rc::new(SharedConnection { state, socket: None, has_shed_request: Cell::new(false) })
    }

    /// Whether a request holds the permit for the socket's receive buffer.
    pub(crate) fn has_receive_permit(&self) -> bool {
        self.socket.as_ref().is_some_and(|socket| !socket.receive.users.borrow().is_empty())
    }

    /// Adds a request. Fails if it is its route's first request on this connection, and the route may not have another
    /// connection.
    #[inline]
    pub(super) fn enter(
        self: &Rc<Self>,
        account: &Rc<Account>,
        priority: Priority,
        port: Option<&LimitedPort>,
    ) -> Result<ConnectionUse, ProxyError> {
        self.state.enter(account, priority, port)?;
        Ok(ConnectionUse { connection: Rc::clone(self), has_receive_buffer: false, has_send_buffer: false })
    }
}

impl ConnectionUse {
    /// Takes the permit for one of the socket's buffers, if socket buffers count against the memory limit. Call it at most
    /// once for each buffer.
    #[inline]
    pub(super) fn reserve(
        &mut self,
        buffer: SocketBuffer,
        account: &Rc<Account>,
        priority: Priority,
    ) -> Result<(), ProxyError> {
        if !account.batch.shared.reserves_socket_buffers() {
            return Ok(());
        }
        let Some(socket) = &self.connection.socket else { return Ok(()) };

        let (permit, is_reserved) = match buffer {
            SocketBuffer::Receive => (&socket.receive, &mut self.has_receive_buffer),
            SocketBuffer::Send => (&socket.send, &mut self.has_send_buffer),
        };
        permit.enter(account, priority, None)?;
        *is_reserved = true;
        Ok(())
    }

    /// Removes the request from the connection.
    #[inline]
    pub(super) fn leave(self, account: &Rc<Account>) {
        self.connection.state.leave(account);

        let Some(socket) = &self.connection.socket else { return };
        if self.has_receive_buffer {
            socket.receive.leave(account);
        }
        if self.has_send_buffer {
            socket.send.leave(account);
        }
    }
}

/// A permit that the requests of a connection share. Of the routes that have a request on the connection, only the earliest
/// pays for it. When that route's last request ends, the permit passes to the next route.
///
/// That handover cannot be refused, because any one request keeps the connection open. So a route may join only if it could
/// afford the permit at that time.
struct SharedPermit {
    cost: Amount,
    /// The routes that have a request on the connection, earliest first.
    users: RefCell<Vec<User>>,
    /// The port with a connection limit, while the earliest route holds one of its slots.
    port: Cell<Option<Box<LimitedPort>>>,
}

/// A route with open requests on a connection.
struct User {
    account: Rc<Account>,
    requests: usize,
}

impl SharedPermit {
    fn new(cost: Amount) -> SharedPermit {
        SharedPermit { cost, users: RefCell::default(), port: Cell::new(None) }
    }

    /// Adds a request, which must later [`leave`](Self::leave). Fails if it is its route's first request on this
    /// connection, and the route may not have the permit.
    #[inline]
    fn enter(
        &self,
        account: &Rc<Account>,
        priority: Priority,
        port: Option<&LimitedPort>,
    ) -> Result<(), ProxyError> {
        let mut users = self.users.borrow_mut();
        if users.is_empty() {
            self.port.set(account.take_connection(self.cost, priority, port)?);
        } else if let Some(user) = users.iter_mut().find(|user| Rc::ptr_eq(&user.account, account)) {
            user.requests += 1;
            return Ok(());
        } else {
            // Another route is paying, so this route takes nothing yet. But it must be able to take over the permit later.
            account.check(self.cost, priority).map_err(|resource| account.refusal(resource, priority))?;
            account.check_port(port, priority)?;
        }

        // Grow by exactly one: most connections have one route at a time, and an idle connection keeps this allocation.
        users.reserve_exact(1);
        users.push(User { account: Rc::clone(account), requests: 1 });
        Ok(())
    }

    /// Removes a request. When the route that holds the permit has none left, the permit passes to the next route.
    fn leave(&self, account: &Rc<Account>) {
        let mut users = self.users.borrow_mut();
        let Some(index) = users.iter().position(|user| Rc::ptr_eq(&user.account, account)) else { return };
        let Some(user) = users.get_mut(index) else { return };
        user.requests -= 1;
        if user.requests > 0 {
            return;
        }

        users.remove(index);
        let held_the_permit = index == 0;
        if !held_the_permit {
            return;
        }

        let port = self.port.take();
        account.put_back_connection(self.cost, port.as_deref());
        if let Some(User { account: next, .. }) = users.first() {
            next.take_allowed(self.cost, Priority::Required);
            if let Some(port) = &port {
                next.batch.shared.ports.acquire(port, &next.route);
            }
            self.port.set(port);
        }
    }
}

impl Account {
    /// Takes the permit for a connection, and a slot if its port has a limit. Returns that port, to give the slot back.
    #[inline]
    pub(super) fn take_connection(
        &self,
        cost: Amount,
        priority: Priority,
        port: Option<&LimitedPort>,
    ) -> Result<Option<Box<LimitedPort>>, ProxyError> {
        self.check_port(port, priority)?;
        self.take(cost, priority).map_err(|resource| self.refusal(resource, priority))?;

        let Some(port) = port else { return Ok(None) };
        self.batch.shared.ports.acquire(port, &self.route);
        Ok(Some(Box::new(*port)))
    }

    /// Fails if the port has a limit, and the route may not have another of its connections. Metrics count such a
    /// refusal as a lack of descriptors.
    #[inline]
    fn check_port(&self, port: Option<&LimitedPort>, priority: Priority) -> Result<(), ProxyError> {
        match port {
            Some(port) if !self.batch.shared.ports.may_acquire(port, &self.route) => {
                Err(self.refusal(Resource::Descriptors, priority))
            }
            _ => Ok(()),
        }
    }

    /// Undoes [`Self::take_connection`].
    #[inline]
    pub(super) fn put_back_connection(&self, cost: Amount, port: Option<&LimitedPort>) {
        // The permit may have been taken as `Optional`. That makes no difference: only `Buffered` is counted apart.
        self.put_back(cost, Priority::Required);
        if let Some(port) = port {
            self.batch.shared.ports.release(&port.address, &self.route);
        }
    }
}
