//! Turns a context of a kubeconfig into the configuration of an API server client.
//!
//! `kube`'s own loader is not used, because it fails on common values of `NO_PROXY`, such as a trailing comma.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kube::config::{Cluster, Config, Kubeconfig, KubeconfigError};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use super::ConnectError;

/// The client configuration for the named context, or for the current context if none is named. Also returns the
/// cluster's `proxy-url`, which takes precedence over environment variables such as `HTTPS_PROXY`.
pub(super) fn load(
    kubeconfig: Kubeconfig,
    context: Option<&str>,
) -> Result<(Config, Option<String>), ConnectError> {
    let Kubeconfig { current_context, contexts, clusters, auth_infos, .. } = kubeconfig;
    let name = context.or(current_context.as_deref()).ok_or(KubeconfigError::CurrentContextNotSet)?;
    let named_context = contexts.into_iter().find(|named| named.name == name);
    let context = named_context
        .and_then(|named| named.context)
        .ok_or_else(|| KubeconfigError::LoadContext(name.to_owned()))?;

    let named_cluster = clusters.into_iter().find(|named| named.name == context.cluster);
    let cluster = named_cluster
        .and_then(|named| named.cluster)
        .ok_or(KubeconfigError::LoadClusterOfContext(context.cluster))?;
    let user = auth_infos.into_iter().find(|named| Some(&named.name) == context.user.as_ref());

    let server = cluster.server.as_deref().ok_or(KubeconfigError::MissingClusterUrl)?;
    let mut config = Config::new(server.parse().map_err(KubeconfigError::ParseClusterUrl)?);
    config.root_cert = certificate_authority(&cluster).map_err(ConnectError::CertificateAuthority)?;
    config.auth_info = user.and_then(|named| named.auth_info).unwrap_or_default();
    if let Some(exec) = &mut config.auth_info.exec
        && exec.provide_cluster_info
    {
        exec.cluster = Some((&cluster).try_into()?);
    }
    if let Some(namespace) = context.namespace {
        config.default_namespace = namespace;
    }
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    config.tls_server_name = cluster.tls_server_name;
    Ok((config, cluster.proxy_url))
}

/// The cluster's CA certificates in DER, or `None` to use the system's.
fn certificate_authority(cluster: &Cluster) -> Result<Option<Vec<Vec<u8>>>, String> {
    let data = cluster.certificate_authority_data.as_ref().filter(|data| !data.is_empty());
    let path = cluster.certificate_authority.as_ref().filter(|path| !path.is_empty());
    let pem = match (data, path) {
        (Some(data), _) => {
            let base64: String = data.split_whitespace().collect();
            STANDARD.decode(base64).map_err(|error| error.to_string())?
        }
        (None, Some(path)) => std::fs::read(path).map_err(|error| format!("{path}: {error}"))?,
        (None, None) => return Ok(None),
    };

    let mut certificates = Vec::new();
    for parsed in CertificateDer::pem_slice_iter(&pem) {
        let der = parsed.map_err(|error| error.to_string())?;
        certificates.push(der.to_vec());
    }
    Ok(Some(certificates))
}
