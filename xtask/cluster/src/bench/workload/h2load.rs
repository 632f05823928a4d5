//! Load from h2load.

use std::time::Duration;

use xtask::process::Failure;

use super::testbed::{Testbed, Work};
use crate::bench::harness::{Core, write};
use crate::bench::metric::Sample;
use crate::bench::site::{BODY, HOST, Protocol};

pub(super) fn run_once(
    testbed: &Testbed<'_>,
    connections: u32,
    streams: u32,
    time: Duration,
) -> Result<Sample, Failure> {
    let mut command = Core::Load.command("h2load");
    command.args([format!("-c{connections}"), format!("-m{streams}"), format!("-D{}ms", time.as_millis())]);
    command.arg(format!("-H:authority:{HOST}"));
    if let Some(path) = testbed.headers() {
        let headers = std::fs::read_to_string(&path).map_err(Failure::file(&path))?;
        command.args(headers.lines().map(|header| format!("-H{header}")));
    }
    if testbed.site.protocol == Protocol::Grpc {
        command.arg("-d").arg(write(testbed.proxy.slot.folder.join("message"), grpc_message())?);
        command.args(["-Hcontent-type:application/grpc", "-Hte:trailers"]);
    }
    command.arg(testbed.url());
    testbed.cost(|| {
        let (printed, size) = (testbed.output(&mut command)?, testbed.response_size);
        let wrong = || Failure::Other(format!("not all responses had 200 and {size} bytes: {printed}"));
        let count = count_responses(&printed, size).ok_or_else(wrong)?;
        Ok(Work { count, seconds: time.as_secs_f64(), figures: Sample::new() })
    })
}

/// [`BODY`] as a `google.protobuf.BytesValue`, in gRPC's framing.
fn grpc_message() -> Vec<u8> {
    const UNCOMPRESSED: u8 = 0;
    const FIRST_FIELD_AS_BYTES: u8 = 0x0a;
    let message = [&[FIRST_FIELD_AS_BYTES, BODY.len() as u8], BODY.as_bytes()].concat();
    let length = (message.len() as u32).to_be_bytes();
    [[UNCOMPRESSED].as_slice(), &length, &message].concat()
}

/// The number of responses, if none failed and the body bytes add up. In-flight responses are cut off at the end.
fn count_responses(printed: &str, size: u64) -> Option<u64> {
    let number = |line: &str, name: &str| -> Option<u64> {
        let line = printed.lines().find_map(|it| it.strip_prefix(line))?;
        let part = line.split(',').find_map(|part| part.strip_suffix(name))?;
        part.split_whitespace().last()?.trim_matches(['(', ')']).parse().ok()
    };
    let (started, succeeded) = (number("requests:", "started")?, number("requests:", "succeeded")?);
    let is_correct = number("requests:", "failed")? == 0
        && number("status codes:", "3xx")? == 0
        && (succeeded * size..=started * size).contains(&number("traffic:", "data")?);
    is_correct.then_some(succeeded)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRINTED: &str = "finished in 1.00s, 5000.00 req/s, 180.66KB/s
requests: 5000 total, 5100 started, 5000 done, 5000 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 5002 2xx, 0 3xx, 0 4xx, 0 5xx
traffic: 180.66KB (185000) total, 34.18KB (35000) headers (space savings 92.10%), 58.61KB (60012) data
";

    #[test]
    fn complete_responses_are_counted() {
        assert_eq!(count_responses(PRINTED, 12), Some(5000));
    }

    #[test]
    fn a_failure_redirect_or_wrong_size_is_rejected() {
        assert_eq!(count_responses(&PRINTED.replace("0 failed", "1 failed"), 12), None);
        assert_eq!(count_responses(&PRINTED.replace("0 3xx", "1 3xx"), 12), None);
        assert_eq!(
            [count_responses(PRINTED, 11), count_responses(PRINTED, 13), count_responses("", 12)],
            [None; 3]
        );
    }
}
