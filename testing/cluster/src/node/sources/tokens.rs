//! Tokens of the pod's service account, bound to the pod and renewed before they expire.

use std::{collections::BTreeSet, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use k8s_openapi::api::{
    authentication::v1::{BoundObjectReference, TokenRequest, TokenRequestSpec},
    core::v1::{Pod, ServiceAccount},
};
use kube::{Api, Client, api::PostParams};
use tokio::sync::watch::Sender;

use super::{Inputs, TokenSpec};
use crate::node::limits::RETRY;

/// Requests each token and renews it at 80 % of its lifetime, until dropped.
pub(crate) async fn request_tokens(
    client: Client,
    pod: &Pod,
    token_specs: BTreeSet<TokenSpec>,
    inputs: Sender<Inputs>,
) {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let account = pod.spec.as_ref().and_then(|spec| spec.service_account_name.as_deref());
    let accounts: Api<ServiceAccount> = Api::namespaced(client, namespace);
    let renewals = token_specs
        .into_iter()
        .map(|token_spec| renew(&accounts, account.unwrap_or("default"), pod, token_spec, &inputs));
    let mut renewals: FuturesUnordered<_> = renewals.collect();
    while renewals.next().await.is_some() {}
    std::future::pending::<()>().await; // the pod requests no tokens
}

async fn renew(
    accounts: &Api<ServiceAccount>,
    account: &str,
    pod: &Pod,
    token_spec: TokenSpec,
    inputs: &Sender<Inputs>,
) {
    let request = request(pod, &token_spec);
    loop {
        let response = accounts.create_token_request(account, &PostParams::default(), &request).await;
        let wait = match response.map(|response| response.status.and_then(|status| status.token)) {
            Ok(Some(token)) => {
                inputs.send_modify(|inputs| {
                    inputs.tokens.insert(token_spec.clone(), token);
                });
                Duration::from_secs(u64::try_from(token_spec.seconds).unwrap_or(3600) / 5 * 4)
            }
            Ok(None) => RETRY,
            Err(error) => {
                tracing::debug!(account, %error, "no token");
                RETRY
            }
        };
        tokio::time::sleep(wait).await;
    }
}

fn request(pod: &Pod, token_spec: &TokenSpec) -> TokenRequest {
    TokenRequest {
        spec: Some(TokenRequestSpec {
            audiences: token_spec.audience.clone().map(|audience| vec![audience]),
            bound_object_ref: Some(BoundObjectReference {
                api_version: Some("v1".to_owned()),
                kind: Some("Pod".to_owned()),
                name: pod.metadata.name.clone(),
                uid: pod.metadata.uid.clone(),
            }),
            expiration_seconds: Some(token_spec.seconds),
            ..TokenRequestSpec::default()
        }),
        ..TokenRequest::default()
    }
}
