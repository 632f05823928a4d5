//! Downloads from mock servers on loopback.

mod downloader;
mod http;
mod registry;

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use portcullis_model::UpstreamScope;
use portcullis_store::{DownloadRequest, DownloadSource, ServerTrust};

use crate::fetch::fetch;

/// As much of a module as a download checks.
const MODULE: &str = "\0asm\x01\0\0\0 proxy_abi_version_0_2_1";

fn request(source: DownloadSource) -> DownloadRequest {
    let trust = ServerTrust::System;
    DownloadRequest { namespace: "shop".into(), source, sha256: None, trust, login: None, revision: None }
}

fn document(url: &str) -> DownloadRequest {
    request(DownloadSource::Document(url.into()))
}

/// The content, or the error message.
async fn outcome(request: &DownloadRequest) -> String {
    outcome_in(&UpstreamScope::Anywhere, request).await
}

async fn outcome_in(scope: &UpstreamScope, request: &DownloadRequest) -> String {
    match fetch(request, scope).await {
        Ok(content) => String::from_utf8_lossy(content.bytes()).into_owned(),
        Err(error) => error.to_string(),
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn tar(files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, path, content.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}
