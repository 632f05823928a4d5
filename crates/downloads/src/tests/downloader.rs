//! Retries, refreshes, and the life of results.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::UpstreamScope;
use portcullis_store::{Change, DownloadOutcome, DownloadRequest, DownloadSource, Report};
use portcullis_testkit::file_server::FileServer;
use tokio::time::{self, Instant};

use super::{document, request};
use crate::Downloader;
use crate::fetch::fetch;
use crate::limits::{DOCUMENT_REFRESH, DOCUMENT_TIMEOUT, MAX_CONCURRENT};
use crate::retry::RetryDelays;

/// Each change as its content, its error, or `dropped`.
fn described(changes: Vec<Change>) -> Vec<String> {
    let describe = |change| match change {
        Change::Report(Report::Download(_, DownloadOutcome::Done(content))) => {
            String::from_utf8_lossy(content.bytes()).into_owned()
        }
        Change::Report(Report::Download(_, DownloadOutcome::Failed(error))) => error.to_string(),
        _ => "dropped".to_owned(),
    };
    changes.into_iter().map(describe).collect()
}

fn want(downloader: &mut Downloader, requests: impl IntoIterator<Item = DownloadRequest>) -> Vec<String> {
    described(downloader.sync(Arc::new(requests.into_iter().map(Arc::new).collect())))
}

async fn skip(duration: Duration) {
    time::pause();
    time::advance(duration).await;
    time::resume();
}

#[tokio::test]
async fn a_failure_is_retried_and_does_not_replace_a_good_result() {
    let (server, mut downloader) = (FileServer::start(), Downloader::new(UpstreamScope::Anywhere));
    assert_eq!(want(&mut downloader, [document(&server.url("/a"))]), [""; 0]);
    assert_eq!(described(downloader.next().await), ["the server responded with 404 Not Found"]);
    server.file("/a", br#"{"v":1}"#);
    assert_eq!(described(downloader.next().await), [r#"{"v":1}"#]);

    server.file("/a", b"maintenance");
    skip(DOCUMENT_REFRESH).await;
    assert_eq!(described(downloader.next().await), [""; 0]);
    server.file("/a", br#"{"v":2}"#);
    assert_eq!(described(downloader.next().await), [r#"{"v":2}"#]);
    assert_eq!(want(&mut downloader, []), ["dropped"]);
}

#[tokio::test]
async fn a_retry_waits_as_long_as_the_server_asks() {
    let server = FileServer::start();
    let url =
        server.raw("/a", b"HTTP/1.1 429 Too Many Requests\r\nretry-after: 7200\r\ncontent-length: 0\r\n\r\n");
    for request in [document(&url), request(DownloadSource::WasmFile(url.as_str().into()))] {
        let error = fetch(&request, &UpstreamScope::Anywhere).await.unwrap_err();
        assert_eq!(error.to_string(), "the server responded with 429 Too Many Requests");
        assert_eq!(RetryDelays::new(&request.source).after(&error), Duration::from_secs(7200));
    }
}

#[tokio::test]
async fn a_new_revision_starts_with_the_result_of_its_own_namespace() {
    let (server, mut downloader) = (FileServer::start(), Downloader::new(UpstreamScope::Anywhere));
    let first = document(&server.file("/a", br#"{"v":1}"#));
    want(&mut downloader, [first.clone()]);
    downloader.next().await;
    server.file("/a", br#"{"v":2}"#);
    assert_eq!(
        want(&mut downloader, [DownloadRequest { revision: Some("2".into()), ..first.clone() }]),
        ["dropped", r#"{"v":1}"#]
    );
    assert_eq!(described(downloader.next().await), [r#"{"v":2}"#]);
    assert_eq!(want(&mut downloader, [DownloadRequest { namespace: "other".into(), ..first }]), ["dropped"]);
}

#[tokio::test]
async fn a_silent_server_times_out_and_delays_no_other_namespace() {
    let (server, mut downloader) = (FileServer::start(), Downloader::new(UpstreamScope::Anywhere));
    let silent = (0..MAX_CONCURRENT).map(|number| document(&server.hang(&format!("/{number}"))));
    let other = DownloadRequest { namespace: "zoo".into(), ..document(&server.file("/a", b"{}")) };
    want(&mut downloader, silent.chain([other]));
    assert_eq!(described(downloader.next().await), ["{}"]);
    assert_eq!(described(downloader.first_results(Instant::now()).await), [""; 0]);
    skip(DOCUMENT_TIMEOUT).await;
    assert_eq!(described(downloader.next().await)[0], "timed out after 10 s");
}
