//! Tests the permits for the kernel's socket buffers. `cargo xtask bench cgroup-v2` compares them with a real kernel.

use std::sync::Arc;

use portcullis_telemetry::Resource;

use super::*;
use crate::overload::accounts::Batch;
use crate::overload::allocator::tests::route;
use crate::overload::pools::SharedPools;

const KIB: usize = 1 << 10;
const POOL_BYTES: usize = 16 << 20;
const OWN: ClientConnection<'_> = ClientConnection::Own { is_tls: false };

fn account(reserves_socket_buffers: bool) -> Rc<Account> {
    let pools = Arc::new(SharedPools::new(1, true));
    pools.resize(Resource::Memory, POOL_BYTES, 0);
    pools.resize(Resource::Descriptors, 1000, 0);
    pools.set_reserves_socket_buffers(reserves_socket_buffers);
    Account::new(&route("shop/web"), &Batch::new(&pools))
}

fn admit(
    account: &Rc<Account>,
    client: ClientConnection<'_>,
    body_bytes: usize,
    is_tunnel: bool,
) -> Admission {
    let cost = RequestCost { bytes: 0, body_bytes, is_tunnel, client, port: None };
    Admission::new(Rc::clone(account), &cost, Priority::Required).unwrap()
}

/// How many KiB more the requests hold if socket buffers count against the memory limit. Also checks that they return it all.
fn kernel_kib(requests: impl Fn(&Rc<Account>) -> Vec<Admission>) -> usize {
    let [with_buffers, without_buffers] = [true, false].map(|reserves_socket_buffers| {
        let account = account(reserves_socket_buffers);
        let admissions = requests(&account);
        let held_bytes = account.held.get().bytes;
        drop(admissions);
        assert_eq!(account.held.get(), Amount::ZERO);
        held_bytes
    });
    (with_buffers - without_buffers) / KIB
}

#[test]
fn the_requests_of_an_http2_connection_share_the_permits_for_the_buffers_that_they_can_fill() {
    for (body_bytes, is_tunnel, expected_kib) in
        [(0, false, 195), (1, false, 195 + 256), (0, true, 195 + 256)]
    {
        let reserved_kib = kernel_kib(|account| {
            let connection = SharedConnection::http2(false);
            let client = ClientConnection::Shared(&connection);
            vec![admit(account, client, body_bytes, is_tunnel), admit(account, client, body_bytes, is_tunnel)]
        });
        assert_eq!(reserved_kib, expected_kib, "a body of {body_bytes} bytes, tunnel: {is_tunnel}");
    }
}

#[test]
fn an_http3_upload_reserves_no_receive_buffer() {
    let connection = SharedConnection::quic();
    let client = ClientConnection::Shared(&connection);
    assert_eq!(kernel_kib(|account| vec![admit(account, client, usize::MAX, false)]), 0);
}

#[test]
fn http1_clients_of_an_http2_endpoint_reserve_their_own_sockets_and_its_receive_buffer_once() {
    let reserved_kib = kernel_kib(|account| {
        let endpoint = SharedConnection::http2(false);
        let mut admissions = vec![admit(account, OWN, 0, false), admit(account, OWN, 0, false)];
        for admission in &mut admissions {
            admission.use_shared_endpoint(&endpoint).unwrap();
        }
        admissions
    });
    assert_eq!(reserved_kib, 2 * 51 + 256);
}

#[test]
fn an_http2_client_of_an_http2_endpoint_reserves_no_more_for_a_retry() {
    let reserved_kib = kernel_kib(|account| {
        let connection = SharedConnection::http2(false);
        let client = ClientConnection::Shared(&connection);
        let endpoint = SharedConnection::http2(false);
        let mut admissions = vec![admit(account, client, 0, false), admit(account, client, 0, false)];
        for admission in &mut admissions {
            admission.use_shared_endpoint(&endpoint).unwrap();
            admission.use_shared_endpoint(&endpoint).unwrap();
        }
        admissions
    });
    assert_eq!(reserved_kib, 195 + 256);
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn a_tunnel_gets_a_small_receive_buffer_once_its_route_holds_an_eighth_of_the_pool() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connection_bytes = costs::tcp_connection(false).bytes;

    // The bytes that the route holds, the buffer's KiB before, and the expected KiB of the permit and of the buffer.
    for (route_bytes, initial_kib, permit_kib, buffer_kib) in
        [(0, 128, 128, 128), (0, 256, 256, 256), (POOL_BYTES / 8, 128, 32, 32), (POOL_BYTES / 8, 16, 32, 16)]
    {
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        // Linux doubles the size that is set.
        socket2::SockRef::from(&socket).set_recv_buffer_size(initial_kib * KIB / 2).unwrap();
        let account = account(true);
        let mut other_request = admit(&account, OWN, 0, false);
        other_request.grow(route_bytes).unwrap();

        let mut tunnel = admit(&account, OWN, 0, true);
        tunnel.size_tunnel_buffer(&socket);

        assert_eq!(tunnel.held_bytes() - connection_bytes, permit_kib * KIB, "{route_bytes}, {initial_kib}");
        assert_eq!(receive_buffer_bytes(&socket), buffer_kib * KIB, "{route_bytes}, {initial_kib}");
    }
}

#[test]
fn another_namespace_is_admitted_after_all_responses_of_a_full_route_have_stalled() {
    let noisy = account(true);
    let cost = RequestCost { bytes: 64 * KIB, body_bytes: 0, is_tunnel: false, client: OWN, port: None };
    let admit_noisy = || Admission::new(Rc::clone(&noisy), &cost, Priority::Required).ok();
    let mut admissions: Vec<Admission> = std::iter::from_fn(admit_noisy).collect();
    for admission in &mut admissions {
        let backlog =
            Backlog { bytes: 16 * KIB, has_open_window: false, is_stalled: true, sockets: [None; 2] };
        admission.hold(backlog).unwrap();
    }
    assert!(noisy.held.get().bytes > POOL_BYTES);

    let quiet = Account::new(&route("blog/web"), &noisy.batch);
    assert!(Admission::new(quiet, &cost, Priority::Required).is_ok());
    assert!(admit_noisy().is_none());
}
