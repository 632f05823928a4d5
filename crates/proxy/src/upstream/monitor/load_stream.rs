//! Receives an endpoint's load reports *out of band*: on a gRPC stream of their own, and not in the headers of its
//! responses. The service is `xds.service.orca.v3.OpenRcaService` (gRFC A51). The reports set the endpoint's weight.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use portcullis_filters::grpc;
use portcullis_model::{BackendUtilization, OutOfBandReports};
use prost::Message;
use tokio::time::{sleep, timeout};

use super::client::{self, MAX_RESPONSE_BYTES, ProbeClient, ProbeError};
use crate::clock::Clock;
use crate::upstream::cluster::Target;
use crate::upstream::load_report::LoadReport;
use crate::upstream::pool::ProtocolRequirement;

const PATH: &str = "/xds.service.orca.v3.OpenRcaService/StreamCoreMetrics";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest pause before a stream that has ended is opened again.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// `xds.service.orca.v3.OrcaLoadReportRequest`.
#[derive(Message)]
struct LoadReportRequest {
    #[prost(message, optional, tag = "1")]
    report_interval: Option<ProtoDuration>,
}

/// `google.protobuf.Duration`.
#[derive(Message)]
struct ProtoDuration {
    #[prost(uint64, tag = "1")]
    seconds: u64,
    #[prost(uint32, tag = "2")]
    nanos: u32,
}

/// Receives an endpoint's reports for ever.
pub(super) async fn run(
    client: Rc<ProbeClient>,
    target: Arc<Target>,
    config: Arc<BackendUtilization>,
    clock: Clock,
) {
    let Some(reports) = &config.out_of_band else { return };
    let target = target.at_port(reports.port);
    let record = |report: &LoadReport| target.health.load.record(report, &config, clock.now());

    // An endpoint can vanish without closing the connection. So if no report arrives for so long that the last one has
    // expired, we give up on the stream and open a new one.
    let max_silence = config.expiration_period.saturating_add(reports.period);
    loop {
        if let Err(error) = receive(&client, &target, reports, max_silence, record).await {
            tracing::debug!(endpoint = target.label, %error, "cannot receive load reports");
        }
        sleep(reports.period.max(MIN_PAUSE)).await;
    }
}

/// Opens one stream of reports, and passes each to `record` until the stream ends or is silent for `max_silence`.
async fn receive(
    client: &ProbeClient,
    target: &Target,
    reports: &OutOfBandReports,
    max_silence: Duration,
    record: impl Fn(&LoadReport),
) -> Result<(), ProbeError> {
    let connected = timeout(CONNECT_TIMEOUT, client.connect(target, ProtocolRequirement::Any)).await;
    let stream = connected.map_err(|_| ProbeError::Timeout)??;

    let interval = ProtoDuration { seconds: reports.period.as_secs(), nanos: reports.period.subsec_nanos() };
    let message = LoadReportRequest { report_interval: Some(interval) };
    let request = client::grpc_call(target, reports.authority.as_deref(), PATH, &message)?;

    client::send_http2(stream, request, async |mut response| {
        let mut input = Vec::new();
        loop {
            let read = timeout(max_silence, response.read_data(&mut input)).await;
            let has_more = read.map_err(|_| ProbeError::Timeout)??;
            if !has_more {
                return Ok(());
            }
            while let Some(report) = take_report(&mut input)? {
                record(&report);
            }
        }
    })
    .await
}

/// Removes the first message from the input, if it is complete.
fn take_report(input: &mut Vec<u8>) -> Result<Option<LoadReport>, ProbeError> {
    let message = grpc::next_message(input, MAX_RESPONSE_BYTES).map_err(|_| ProbeError::Malformed)?;
    let Some((report, length)) = message else { return Ok(None) };
    input.drain(..length);
    Ok(Some(report))
}
