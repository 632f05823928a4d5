//! Netlink framing, on a socket inside a pod.
//!
//! The kernel handles a request during `send` and continues a dump during `recv`, so nothing here waits.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use netlink_bindings::builtin::Nlmsghdr;
use netlink_bindings::consts::NLM_F_REQUEST;
use netlink_bindings::traits::{NetlinkRequest, Protocol};
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, recv, send};
use socket2::{Domain, Type};

use super::Namespace;

const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
/// The kernel's largest datagram in a dump.
const DATAGRAM_BYTES: usize = 32 << 10;

/// Messages that are sent together.
#[derive(Default)]
pub(super) struct Messages(Vec<u8>);

impl Messages {
    /// Appends a request. Only requests of raw netlink protocols are supported, and any other is left out.
    pub(super) fn push(&mut self, request: &impl NetlinkRequest) {
        if let Protocol::Raw { request_type, .. } = request.protocol() {
            self.push_raw(request_type, request.flags(), request.payload());
        }
    }

    /// Appends a request whose `payload` is already encoded.
    pub(super) fn push_raw(&mut self, message_type: u16, flags: u16, payload: &[u8]) {
        let len = (Nlmsghdr::len() + payload.len()) as u32;
        let header =
            Nlmsghdr { len, r#type: message_type, flags: flags | NLM_F_REQUEST as u16, seq: 0, pid: 0 };
        self.0.extend(header.as_slice());
        self.0.extend(payload);
        netlink_bindings::utils::align(&mut self.0);
    }
}

/// A netlink socket in a pod's network namespace.
pub(super) struct Netlink(pub(super) OwnedFd);

impl Netlink {
    pub(super) fn open(namespace: &Namespace, protocol: i32) -> io::Result<Self> {
        let domain = Domain::from(i32::from(AddressFamily::NETLINK.as_raw()));
        Ok(Self(namespace.socket(domain, Type::RAW, protocol)?.into()))
    }

    /// Sends the messages and passes the payload of each reply to `on_reply`. Returns the first error that the kernel
    /// reports.
    ///
    /// All replies are read even after an error, so that none is taken for a reply to the next request.
    pub(super) fn request(&self, messages: &Messages, mut on_reply: impl FnMut(&[u8])) -> io::Result<()> {
        send(&self.0, &messages.0, SendFlags::empty())?;

        let mut datagram = vec![0; DATAGRAM_BYTES];
        let mut result = Ok(());
        loop {
            let length = match recv(&self.0, &mut datagram[..], RecvFlags::DONTWAIT) {
                Ok((length, _)) => length,
                // All replies have been read.
                Err(Errno::AGAIN) => return result,
                // The receive buffer overflowed, so some replies are lost. Others may still be waiting.
                Err(Errno::NOBUFS) => {
                    result = result.and(Err(Errno::NOBUFS.into()));
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            for (message_type, payload) in replies(datagram.get(..length).unwrap_or_default()) {
                match message_type {
                    NLMSG_ERROR | NLMSG_DONE => result = result.and(parse_outcome(payload)),
                    _ => on_reply(payload),
                }
            }
        }
    }
}

impl AsFd for Netlink {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The type and payload of each message in a datagram. An error message repeats its request, and so may be truncated.
fn replies(mut datagram: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let header = Nlmsghdr::new_from_slice(datagram.get(..Nlmsghdr::len())?)?;
        let length = datagram.len().min(header.len as usize);
        let payload = datagram.get(Nlmsghdr::len()..length)?;

        // Messages are aligned to four bytes.
        datagram = datagram.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((header.r#type, payload))
    })
}

/// The outcome that an `NLMSG_ERROR` or `NLMSG_DONE` reports. Its payload starts with zero or a negated error number.
fn parse_outcome(payload: &[u8]) -> io::Result<()> {
    match payload.first_chunk().map(|code| i32::from_ne_bytes(*code)) {
        Some(code) if code < 0 => Err(io::Error::from_raw_os_error(code.saturating_neg())),
        _ => Ok(()),
    }
}
