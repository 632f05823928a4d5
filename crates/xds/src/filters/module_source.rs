//! Where Envoy gets the code of a Wasm or dynamic module: from the controller's ADS server, by the code's digest, or from
//! Envoy's own file system.

use std::path::Path;
use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::async_data_source::Specifier;
use envoy_types::pb::envoy::config::core::v3::http_uri::HttpUpstreamType;
use envoy_types::pb::envoy::config::core::v3::{
    AsyncDataSource, BackoffStrategy, HttpUri, RemoteDataSource, RetryPolicy,
};
use portcullis_ads::names::MODULE_SERVICE;
use portcullis_model::ModuleCode;

use crate::routes::RuleContext;
use crate::values::{duration, file, number};

/// The bootstrap's cluster for the ADS server.
const DISCOVERY_CLUSTER: &str = "portcullis_discovery";
/// The timeout of one fetch. It is long, because the server limits concurrent downloads and a fetch may have to queue.
const FETCH_TIMEOUT: Duration = Duration::from_secs(120);
/// The most retries of a fetch. A fetch fails if it reaches a controller replica that lacks the module so far.
const RETRIES: u32 = 20;
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The source of a module that an EnvoyProxy names by its path.
pub(super) fn from_file(path: &str) -> AsyncDataSource {
    AsyncDataSource { specifier: Some(Specifier::Local(file(Path::new(path)))) }
}

/// The source of a module that the controller has downloaded. Also records the module, so that the ADS server serves it.
pub(super) fn from_controller(code: &ModuleCode, context: &RuleContext<'_>) -> AsyncDataSource {
    context.upstreams.use_module(code);

    let uri = HttpUri {
        uri: format!("http://controller/{MODULE_SERVICE}/{}", code.sha256()),
        timeout: Some(duration(FETCH_TIMEOUT)),
        http_upstream_type: Some(HttpUpstreamType::Cluster(DISCOVERY_CLUSTER.to_owned())),
    };

    let backoff = BackoffStrategy {
        base_interval: Some(duration(FIRST_RETRY_DELAY)),
        max_interval: Some(duration(MAX_RETRY_DELAY)),
    };
    let retries = RetryPolicy {
        num_retries: Some(number(RETRIES)),
        retry_back_off: Some(backoff),
        ..RetryPolicy::default()
    };

    let remote = RemoteDataSource {
        http_uri: Some(uri),
        sha256: code.sha256().to_string(),
        retry_policy: Some(retries),
    };
    AsyncDataSource { specifier: Some(Specifier::Remote(remote)) }
}
