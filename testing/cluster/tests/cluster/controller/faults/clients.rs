//! The clients, which send requests throughout a schedule.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use portcullis_cluster_testing::relay::XdsRelay;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

use super::{
    judge::Judge,
    world::{CREDENTIALS, Outcome, Place, REQUIRING, Target},
};

/// The kernel accepts a connection, however busy the machine is.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Long, because a slow response is not a lost one.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Requests the targets of a place in turn, for ever.
pub(super) async fn run(place: Place, address: IpAddr, judge: Arc<Mutex<Judge>>, xds: Arc<XdsRelay>) {
    let targets = place.targets();
    // Each target is requested about twice a second.
    let pause = Duration::from_millis(500) / u32::try_from(targets.len()).unwrap();
    for &target in targets.iter().cycle() {
        if judge.lock().unwrap().has_existed(target) {
            let outcome = observe(address, target).await;
            judge.lock().unwrap().observe(target, outcome, xds.replica_of(address));
        }
        sleep(pause).await;
    }
}

/// Sends a request, and repeats it with credentials if they are demanded.
pub(super) async fn observe(address: IpAddr, target: Target) -> Outcome {
    let address = SocketAddr::new(address, target.port);
    let host = format!("{}.example", target.route);
    let mut served: fn(usize) -> Outcome = Outcome::Open;
    let mut response = get(address, &host, "/", "").await;
    if matches!(response, Ok((401, _))) {
        served = Outcome::Protected;
        response = get(address, &host, "/", CREDENTIALS).await;
    }
    match response {
        Ok((200, body)) => body.parse().map_or(Outcome::Failed(body), served),
        Ok((500, _)) if target.route == REQUIRING => Outcome::Blocked,
        Ok((404, _)) => Outcome::NotFound,
        Ok((status, body)) => Outcome::Failed(format!("{status} {}", body.trim())),
        Err(outcome) => outcome,
    }
}

/// The status and the body of a response, from a new connection.
pub(super) async fn get(
    address: SocketAddr,
    host: &str,
    path: &str,
    headers: &str,
) -> Result<(u16, String), Outcome> {
    let Ok(Ok(mut stream)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await else {
        return Err(Outcome::NoConnection);
    };
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{headers}\r\n");
    let mut response = String::new();
    let exchange = async {
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await
    };
    let result = timeout(RESPONSE_TIMEOUT, exchange).await;
    let status = response.split(' ').nth(1).and_then(|status| status.parse().ok());
    match (status, response.split_once("\r\n\r\n")) {
        (Some(status), Some((_, body))) => Ok((status, body.to_owned())),
        _ => Err(Outcome::Failed(format!("no response: {result:?}"))),
    }
}
