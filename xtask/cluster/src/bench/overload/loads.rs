//! What the noisy tenant does. `testing/bench/overload/noisy.yaml` has the routes.

use xtask::process::Failure;

use super::limits::{Limits, MEMORY_BYTES, OPEN_FILES, SCALED_CONNECTIONS_PER_PORT, SCALED_OPEN_FILES};

/// The load is this many times what fits.
const FACTOR: usize = 10;
/// Linux gives `connect` the even half of its 28,232 ephemeral ports first, and becomes slow beyond it.
const MAX_CONNECTIONS: usize = 12_288;
const KIB: usize = 1024;
/// About what a Brotli or Zstandard encoder takes with the default settings.
const ENCODER: usize = 1536 * KIB;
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
    pub(super) limits: Limits,
    clients: Clients,
    behaviour: Behaviour,
    pub(super) backend: Backend,
    pub(super) path: Path,
    /// The content coding that the clients accept.
    pub(super) encoding: Option<&'static str>,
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

/// The protocol of the backend, and of the authorizer if there is one.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Backend {
    Http1,
    Http2,
}

/// What happens to a request behind the proxy.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Path {
    Hang,
    /// The authorizer hangs.
    Authorized,
    Download,
    Upload,
    /// The backend responds at once.
    Healthy,
    /// The backend stalls in the middle of a page, which the proxy compresses.
    Compressed,
}

#[derive(Clone, Copy, PartialEq)]
enum Behaviour {
    Wait,
    /// A client sends one request, and keeps its connection until the proxy closes it.
    Idle,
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
    backend: Backend::Http1,
    path: Path::Hang,
    encoding: None,
    limits: Limits::SMALL,
    cookie: 1,
    upload: 0,
    fits: OPEN_FILES / 2,
};
/// Each request takes a connection to the backend.
const HTTP2_TO_HTTP1: Load = Load { clients: Clients::Http2 { streams: STREAMS }, fits: OPEN_FILES, ..HTTP1 };
const HTTP2: Load = Load { backend: Backend::Http2, fits: UPSTREAM_REQUESTS, ..HTTP2_TO_HTTP1 };
const HTTP2_UPLOADS: Load = Load {
    clients: Clients::Http2 { streams: UPLOAD_STREAMS },
    upload: 4 * WINDOW,
    fits: MEMORY_BYTES / WINDOW,
    ..HTTP2
};
const HEADS: Load = Load { behaviour: Behaviour::UnfinishedHead, cookie: KIB, fits: OPEN_FILES, ..HTTP1 };
const PAGES: Load = Load { path: Path::Compressed, fits: MEMORY_BYTES / ENCODER, ..HTTP1 };
const VISITORS: Load = Load { behaviour: Behaviour::Idle, path: Path::Healthy, ..HTTP1 };

const ALL: &[Load] = &[
    Load { name: "hanging backend, HTTP/1.1", ..HTTP1 },
    Load { name: "hanging backend, HTTP/2 to HTTP/1.1", ..HTTP2_TO_HTTP1 },
    Load { name: "hanging backend, HTTP/2 uploads", ..HTTP2_UPLOADS },
    Load { name: "hanging backend, HTTP/2 small requests", ..HTTP2 },
    Load { name: "hanging authorizer, HTTP/1.1", path: Path::Authorized, ..HTTP1 },
    Load { name: "hanging authorizer, HTTP/2 to HTTP/1.1", path: Path::Authorized, ..HTTP2_TO_HTTP1 },
    Load { name: "hanging authorizer, HTTP/2 uploads", path: Path::Authorized, ..HTTP2_UPLOADS },
    Load { name: "slow readers, HTTP/1.1", behaviour: Behaviour::ReadSlowly, path: Path::Download, ..HTTP1 },
    Load {
        name: "slow readers, HTTP/2",
        behaviour: Behaviour::ReadSlowly,
        path: Path::Download,
        fits: MEMORY_BYTES / WINDOW,
        ..HTTP2
    },
    Load {
        name: "slow writers, HTTP/1.1",
        behaviour: Behaviour::WriteSlowly,
        path: Path::Upload,
        upload: KIB,
        ..HTTP1
    },
    Load {
        name: "slow writers, HTTP/2",
        behaviour: Behaviour::WriteSlowly,
        path: Path::Upload,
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
    Load { name: "stalled compression, Brotli", encoding: Some("br"), ..PAGES },
    Load { name: "stalled compression, Zstandard", encoding: Some("zstd"), ..PAGES },
    Load {
        name: "defaults, hanging backend, HTTP/1.1",
        limits: Limits::DEFAULTS,
        fits: SCALED_OPEN_FILES / 2,
        ..HTTP1
    },
    Load {
        name: "defaults, hanging backend, HTTP/2 to HTTP/1.1",
        limits: Limits::DEFAULTS,
        fits: SCALED_OPEN_FILES,
        ..HTTP2_TO_HTTP1
    },
    Load { name: "defaults, idle visitors", limits: Limits::DEFAULTS, fits: SCALED_OPEN_FILES, ..VISITORS },
    Load {
        name: "port limit, hanging backend, HTTP/1.1",
        limits: Limits::PORT_LIMIT,
        fits: SCALED_CONNECTIONS_PER_PORT,
        ..HTTP1
    },
    Load {
        name: "port limit, idle visitors",
        limits: Limits::PORT_LIMIT,
        fits: SCALED_CONNECTIONS_PER_PORT,
        ..VISITORS
    },
];

/// The loads whose name contains one of the texts, or all if there is no text.
pub(super) fn select(texts: &[String]) -> Result<Vec<&'static Load>, Failure> {
    select_among(ALL.iter().collect(), texts)
}

/// Like [`select`], among the loads for a proxy with these limits.
pub(in crate::bench) fn select_for(limits: Limits, texts: &[String]) -> Result<Vec<&'static Load>, Failure> {
    select_among(ALL.iter().filter(|load| load.limits == limits).collect(), texts)
}

fn select_among(mut loads: Vec<&'static Load>, texts: &[String]) -> Result<Vec<&'static Load>, Failure> {
    if let Some(text) = texts.iter().find(|text| !loads.iter().any(|load| load.name.contains(*text))) {
        return Err(Failure::Other(format!("no case has `{text}` in its name")));
    }
    loads.retain(|load| texts.is_empty() || texts.iter().any(|text| load.name.contains(text)));
    Ok(loads)
}

impl Load {
    /// How many requests the clients try to have open at once.
    pub(super) fn requests(&self) -> usize {
        (FACTOR * self.fits).min(MAX_CONNECTIONS * self.clients.streams())
    }

    pub(super) fn has_large_heads(&self) -> bool {
        self.cookie == LARGE_COOKIE
    }

    pub(super) fn reaches_backend(&self) -> bool {
        self.behaviour != Behaviour::UnfinishedHead
    }

    /// The flags of `load overload`.
    pub(super) fn flags(&self) -> Vec<String> {
        let protocol = match self.clients {
            Clients::Http1 => "http1",
            Clients::Http2 { .. } => "http2",
        };
        let streams = self.clients.streams();
        let mut flags = vec![
            format!("-protocol={protocol}"),
            format!("-connections={}", self.requests().div_ceil(streams)),
            format!("-streams={streams}"),
            format!("-behaviour={}", self.behaviour.name()),
            format!("-prefix={}{}", self.backend.prefix(), self.path.suffix()),
            format!("-cookie={}", self.cookie),
            format!("-upload={}", self.upload),
        ];
        if self.behaviour == Behaviour::UnfinishedHead {
            flags.push(format!("-source={OTHER_SOURCE}"));
        }
        if let Some(encoding) = self.encoding {
            flags.push(format!("-encoding={encoding}"));
        }
        flags
    }

    pub(super) fn file_name(&self) -> String {
        self.name.to_lowercase().replace([',', '/'], "").replace(' ', "-")
    }
}

impl Clients {
    fn streams(self) -> usize {
        match self {
            Clients::Http1 => 1,
            Clients::Http2 { streams } => streams,
        }
    }
}

impl Backend {
    fn prefix(self) -> &'static str {
        match self {
            Backend::Http1 => "/http1",
            Backend::Http2 => "/http2",
        }
    }
}

impl Path {
    fn suffix(self) -> &'static str {
        match self {
            Path::Hang => "",
            Path::Authorized => "/authorized",
            Path::Download => "/download",
            Path::Upload => "/upload",
            Path::Healthy => "/healthy",
            Path::Compressed => "/compressed",
        }
    }
}

impl Behaviour {
    fn name(self) -> &'static str {
        match self {
            Behaviour::Wait => "wait",
            Behaviour::Idle => "idle",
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

    #[test]
    fn every_load_exceeds_what_fits() {
        for load in ALL {
            assert!(load.requests() > load.fits, "{}", load.name);
        }
    }

    #[test]
    fn a_proxy_gets_only_the_loads_for_its_limits() {
        let visitors = ["idle visitors".to_owned()];
        assert_eq!(select(&visitors).unwrap().len(), 2);
        assert!(select_for(Limits::SMALL, &visitors).is_err());
    }
}
