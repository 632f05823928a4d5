//! What the noisy tenant does. `testing/bench/overload/noisy.yaml` has the routes.

use xtask::process::Failure;

use super::cgroup::{MEMORY_BYTES, OPEN_FILES};

/// The load is this many times what fits.
const FACTOR: usize = 10;
const KIB: usize = 1024;
/// Just within `head-bytes`.
const LARGE_COOKIE: usize = 60 * KIB;
/// The default of `replay-bytes`: what the proxy keeps of a body for an HTTP/2 backend.
const REPLAY: usize = 64 * KIB;
/// The default of `h2-window-bytes` and `upstream-h2-window-bytes`: what the proxy holds of a body that is not read.
const WINDOW: usize = 256 * KIB;
/// The default of `h2-streams`.
const STREAMS: usize = 128;
/// Few enough that an HTTP/2 connection's window is not the only limit of its uploads.
const UPLOAD_STREAMS: usize = 32;
/// The default of `upstream-requests`, for two workers.
const UPSTREAM_REQUESTS: usize = 20_000;
/// A head that never ends names no tenant, so only its address tells it from the quiet tenant's.
const OTHER_SOURCE: &str = "127.0.3.1";

/// One case.
pub(in crate::bench) struct Load {
    pub(in crate::bench) name: &'static str,
    clients: Clients,
    behaviour: Behaviour,
    path: &'static str,
    /// In bytes.
    cookie: usize,
    /// In bytes.
    upload: usize,
    /// How many of its requests the proxy can hold at once.
    fits: usize,
}

#[derive(Clone, Copy)]
enum Clients {
    Http1,
    Http2 { streams: usize },
}

#[derive(Clone, Copy, PartialEq)]
enum Behaviour {
    Wait,
    Leave,
    ReadSlowly,
    WriteSlowly,
    UnfinishedHead,
}

/// Each request takes the client's connection and one to the backend.
const HTTP1: Load = Load {
    name: "",
    clients: Clients::Http1,
    behaviour: Behaviour::Wait,
    path: "/http1",
    cookie: 1,
    upload: 0,
    fits: OPEN_FILES / 2,
};
/// Each request takes a connection to the backend.
const HTTP2_TO_HTTP1: Load = Load { clients: Clients::Http2 { streams: STREAMS }, fits: OPEN_FILES, ..HTTP1 };
const HTTP2: Load = Load { path: "/http2", fits: UPSTREAM_REQUESTS, ..HTTP2_TO_HTTP1 };
const HTTP2_UPLOADS: Load = Load {
    clients: Clients::Http2 { streams: UPLOAD_STREAMS },
    upload: 4 * WINDOW,
    fits: MEMORY_BYTES / WINDOW,
    ..HTTP2
};
const HEADS: Load = Load { behaviour: Behaviour::UnfinishedHead, cookie: KIB, fits: OPEN_FILES, ..HTTP1 };

const ALL: &[Load] = &[
    Load { name: "hanging backend, HTTP/1.1", ..HTTP1 },
    Load { name: "hanging backend, HTTP/2 to HTTP/1.1", ..HTTP2_TO_HTTP1 },
    Load { name: "hanging backend, HTTP/2 uploads", ..HTTP2_UPLOADS },
    Load { name: "hanging backend, HTTP/2 small requests", ..HTTP2 },
    Load { name: "hanging authorizer, HTTP/1.1", path: "/http1/authorized", ..HTTP1 },
    Load { name: "hanging authorizer, HTTP/2 to HTTP/1.1", path: "/http1/authorized", ..HTTP2_TO_HTTP1 },
    Load { name: "hanging authorizer, HTTP/2 uploads", path: "/http2/authorized", ..HTTP2_UPLOADS },
    Load {
        name: "slow readers, HTTP/1.1",
        behaviour: Behaviour::ReadSlowly,
        path: "/http1/download",
        ..HTTP1
    },
    Load {
        name: "slow readers, HTTP/2",
        behaviour: Behaviour::ReadSlowly,
        path: "/http2/download",
        fits: MEMORY_BYTES / WINDOW,
        ..HTTP2
    },
    Load {
        name: "slow writers, HTTP/1.1",
        behaviour: Behaviour::WriteSlowly,
        path: "/http1/upload",
        upload: KIB,
        ..HTTP1
    },
    Load {
        name: "slow writers, HTTP/2",
        behaviour: Behaviour::WriteSlowly,
        path: "/http2/upload",
        // The rest of the buffer is for the bytes that follow slowly. A larger body would not be kept.
        upload: REPLAY - KIB,
        fits: MEMORY_BYTES / REPLAY,
        ..HTTP2
    },
    Load { name: "unfinished heads, HTTP/1.1", ..HEADS },
    Load { name: "unfinished heads, HTTP/2", clients: Clients::Http2 { streams: 1 }, ..HEADS },
    Load { name: "large headers, HTTP/1.1", cookie: LARGE_COOKIE, ..HTTP1 },
    Load { name: "large headers, HTTP/2", cookie: LARGE_COOKIE, fits: MEMORY_BYTES / LARGE_COOKIE, ..HTTP2 },
    Load { name: "leaving clients, HTTP/1.1", behaviour: Behaviour::Leave, ..HTTP1 },
    Load { name: "leaving clients, HTTP/2", behaviour: Behaviour::Leave, ..HTTP2_TO_HTTP1 },
];

/// The loads whose name contains one of the texts, or all if there is no text.
pub(in crate::bench) fn select(texts: &[String]) -> Result<Vec<&'static Load>, Failure> {
    if let Some(text) = texts.iter().find(|text| !ALL.iter().any(|load| load.name.contains(*text))) {
        return Err(Failure::Other(format!("no case has `{text}` in its name")));
    }
    let is_selected = |load: &&Load| texts.is_empty() || texts.iter().any(|text| load.name.contains(text));
    Ok(ALL.iter().filter(is_selected).collect())
}

impl Load {
    /// How many requests the clients try to have open at once.
    pub(super) fn requests(&self) -> usize {
        FACTOR * self.fits
    }

    pub(super) fn reaches_backend(&self) -> bool {
        self.behaviour != Behaviour::UnfinishedHead
    }

    /// The flags of `load overload`.
    pub(super) fn flags(&self) -> Vec<String> {
        let (protocol, streams) = match self.clients {
            Clients::Http1 => ("http1", 1),
            Clients::Http2 { streams } => ("http2", streams),
        };
        let mut flags = vec![
            format!("-protocol={protocol}"),
            format!("-connections={}", self.requests().div_ceil(streams)),
            format!("-streams={streams}"),
            format!("-behaviour={}", self.behaviour.name()),
            format!("-prefix={}", self.path),
            format!("-cookie={}", self.cookie),
            format!("-upload={}", self.upload),
        ];
        if self.behaviour == Behaviour::UnfinishedHead {
            flags.push(format!("-source={OTHER_SOURCE}"));
        }
        flags
    }

    pub(super) fn file_name(&self) -> String {
        self.name.to_lowercase().replace([',', '/'], "").replace(' ', "-")
    }
}

impl Behaviour {
    fn name(self) -> &'static str {
        match self {
            Behaviour::Wait => "wait",
            Behaviour::Leave => "leave",
            Behaviour::ReadSlowly => "read-slowly",
            Behaviour::WriteSlowly => "write-slowly",
            Behaviour::UnfinishedHead => "unfinished-head",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_text_must_select_a_case() {
        let files = |texts: [&str; 2]| match select(&texts.map(String::from)) {
            Ok(loads) => loads.into_iter().map(Load::file_name).collect::<Vec<_>>().join(" "),
            Err(failure) => failure.to_string(),
        };
        assert_eq!(
            files(["large", "readers, HTTP/2"]),
            "slow-readers-http2 large-headers-http1.1 large-headers-http2"
        );
        assert_eq!(files(["large", "small headers"]), "no case has `small headers` in its name");
    }
}
