//! The permits for a connection that carries several requests at once.

use std::cell::RefCell;
use std::rc::Rc;

use portcullis_filters::budget::Priority;

use super::accounts::Account;
use super::pools::Amount;
use super::port_slots::LimitedPort;
use crate::error::ProxyError;

/// An HTTP/2 or HTTP/3 connection. Each route that has a request on it pays for all of it, because any one request keeps
/// it open.
pub(crate) struct SharedConnection {
    cost: Amount,
    users: RefCell<Vec<User>>,
}

struct User {
    account: Rc<Account>,
    requests: usize,
    /// Set if the route holds a slot of that port.
    port: Option<Box<LimitedPort>>,
}

impl SharedConnection {
    pub(crate) fn new(cost: Amount) -> Rc<SharedConnection> {
        Rc::new(SharedConnection { cost, users: RefCell::default() })
    }

    /// Adds a request, which must [`leave`](Self::leave). Fails if it is its route's first, and that may have no further
    /// connection.
    pub(super) fn enter(
        &self,
        account: &Rc<Account>,
        priority: Priority,
        port: Option<&LimitedPort>,
    ) -> Result<(), ProxyError> {
        let mut users = self.users.borrow_mut();
        if let Some(user) = users.iter_mut().find(|user| Rc::ptr_eq(&user.account, account)) {
            user.requests += 1;
            return Ok(());
        }

        let port = account.take_connection(self.cost, priority, port)?;
        // Most connections have one route at a time, and idle ones keep this memory.
        users.reserve_exact(1);
        users.push(User { account: Rc::clone(account), requests: 1, port });
        Ok(())
    }

    pub(super) fn leave(&self, account: &Rc<Account>) {
        let mut users = self.users.borrow_mut();
        let Some(index) = users.iter().position(|user| Rc::ptr_eq(&user.account, account)) else { return };
        let Some(user) = users.get_mut(index) else { return };
        user.requests -= 1;
        if user.requests == 0 {
            account.put_back_connection(self.cost, users.swap_remove(index).port);
        }
    }
}

impl Account {
    /// Takes a permit, and a slot if the connection's port has a limit. Returns that port.
    #[inline]
    pub(super) fn take_connection(
        &self,
        cost: Amount,
        priority: Priority,
        port: Option<&LimitedPort>,
    ) -> Result<Option<Box<LimitedPort>>, ProxyError> {
        self.take(cost, priority).map_err(|resource| self.refusal(resource, priority))?;
        match port {
            None => Ok(None),
            Some(port) => self.take_port_slot(*port, cost, priority).map(Some),
        }
    }

    /// If there is no slot, this also returns the connection's permit for `cost`.
    #[cold]
    fn take_port_slot(
        &self,
        port: LimitedPort,
        cost: Amount,
        priority: Priority,
    ) -> Result<Box<LimitedPort>, ProxyError> {
        if self.batch.shared.ports.try_acquire(port, &self.route) {
            return Ok(Box::new(port));
        }
        self.put_back(cost, priority);
        Err(self.refusal(portcullis_telemetry::Resource::Descriptors, priority))
    }

    /// Undoes [`Self::take_connection`].
    #[inline]
    pub(super) fn put_back_connection(&self, cost: Amount, port: Option<Box<LimitedPort>>) {
        self.put_back(cost, Priority::Required);
        if let Some(port) = port {
            self.batch.shared.ports.release(&port.address, &self.route);
        }
    }
}
