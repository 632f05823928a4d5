use std::net::{IpAddr, Ipv4Addr};

use super::*;

/// Connections that are alike.
#[derive(Clone, Copy)]
struct Group {
    count: u8,
    /// Otherwise each connection has an address of its own.
    has_shared_address: bool,
    port: u16,
    wait: ClientWait,
    waited_ms: u64,
}

const DISTANT_HANDSHAKE: Group =
    Group { count: 1, has_shared_address: false, port: 443, wait: ClientWait::Head, waited_ms: 300 };
const IDLE: Group = Group { wait: ClientWait::NextRequest, waited_ms: 150, ..DISTANT_HANDSHAKE };
const ONE_ADDRESS: Group = Group { count: 8, has_shared_address: true, waited_ms: 20, ..DISTANT_HANDSHAKE };
const MANY_ADDRESSES: Group = Group { count: 8, waited_ms: 100, ..DISTANT_HANDSHAKE };

fn address(port: u16) -> BindAddress {
    BindAddress { ip: IpAddr::V4(Ipv4Addr::UNSPECIFIED), port, transport: Transport::Tcp }
}

fn waiting(groups: &[Group]) -> WaitingConnections {
    let mut connections = Vec::new();
    let mut addresses = 1..;
    for group in groups {
        for _ in 0..group.count {
            let number = if group.has_shared_address { 0 } else { addresses.next().unwrap() };
            let wheel = Wheel::new();
            let timer = wheel.timer();
            timer.identify_client(IpAddr::V4(Ipv4Addr::LOCALHOST), &address(group.port));
            timer.set_for_client(group.wait, Duration::from_secs(10));

            let mut connection = wheel.waiting_clients().remove(0);
            connection.client = ClientHash::numbered(number);
            connection.waited = Duration::from_millis(group.waited_ms);
            connections.push(connection);
        }
    }
    WaitingConnections { connections, ..WaitingConnections::all(&Wheel::new()) }
}

/// How many connections of each group may be evicted. The groups must differ in how long they have waited.
fn evictable(groups: &[Group], connections: WaitingConnections, level: Level) -> Vec<usize> {
    let chosen = connections.oldest(usize::MAX, level);
    let count = |group: &Group| {
        chosen.iter().filter(|connection| connection.waited == Duration::from_millis(group.waited_ms)).count()
    };
    groups.iter().map(count).collect()
}

#[test]
fn an_unfinished_connection_keeps_its_second_unless_its_port_is_attacked() {
    let cases: [(&str, &[Group], &[usize]); 12] = [
        ("a lone handshake", &[DISTANT_HANDSHAKE], &[0]),
        ("a handshake of a second", &[Group { waited_ms: 1000, ..DISTANT_HANDSHAKE }], &[1]),
        ("idle connections", &[IDLE, Group { waited_ms: 99, ..IDLE }, DISTANT_HANDSHAKE], &[1, 0, 0]),
        (
            "a minority of handshakes",
            &[Group { count: 8, ..IDLE }, Group { count: 8, ..DISTANT_HANDSHAKE }],
            &[8, 0],
        ),
        (
            "a burst of fast clients",
            &[Group { count: 50, waited_ms: 99, ..MANY_ADDRESSES }, DISTANT_HANDSHAKE],
            &[0, 0],
        ),
        ("an attack from many addresses", &[MANY_ADDRESSES, IDLE, DISTANT_HANDSHAKE], &[8, 1, 1]),
        ("that attack on another port", &[Group { port: 80, ..MANY_ADDRESSES }, DISTANT_HANDSHAKE], &[8, 0]),
        ("an attack from one address", &[ONE_ADDRESS, IDLE, DISTANT_HANDSHAKE], &[8, 0, 0]),
        (
            "that attack on two ports",
            &[Group { count: 4, ..ONE_ADDRESS }, Group { count: 4, port: 80, waited_ms: 21, ..ONE_ADDRESS }],
            &[4, 4],
        ),
        ("seven from one address", &[Group { count: 7, ..ONE_ADDRESS }, IDLE], &[0, 1]),
        ("one address with only half", &[ONE_ADDRESS, Group { count: 8, ..IDLE }], &[0, 8]),
        (
            "a burst behind a load balancer",
            &[
                Group { count: 50, waited_ms: 19, ..ONE_ADDRESS },
                Group { count: 7, waited_ms: 300, ..ONE_ADDRESS },
            ],
            &[0, 0],
        ),
    ];
    for (name, groups, expected) in cases {
        assert_eq!(evictable(groups, waiting(groups), Level::High), expected, "{name}");
    }
}

#[test]
fn before_room_is_urgent_every_connection_keeps_its_second() {
    let groups = [Group { waited_ms: 999, ..MANY_ADDRESSES }, IDLE, Group { waited_ms: 1000, ..IDLE }];
    assert_eq!(evictable(&groups, waiting(&groups), Level::Elevated), [0, 0, 1]);
}

#[test]
fn at_the_limit_of_a_port_a_lone_handshake_has_100_ms() {
    let groups = [DISTANT_HANDSHAKE, Group { waited_ms: 99, ..DISTANT_HANDSHAKE }];
    assert_eq!(evictable(&groups, waiting(&groups).on_port(&address(443)), Level::High), [1, 0]);
}
