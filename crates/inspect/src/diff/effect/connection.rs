//! The [`Effect`] of a connection or datagram.

use portcullis_model::Model;

use super::{BACKEND_TLS, DENIAL_BY_DEFAULT, Effect, Winner, denies_by_default};
use crate::trace::l4::{Explanation, TlsMode, explain};
use crate::trace::{AUTHORIZATION, ConnectionQuery};

impl Effect {
    pub(crate) fn of_connection(query: &ConnectionQuery, model: &Model) -> Effect {
        Effect::of_explained_connection(&explain(model, query), model)
    }

    /// The effect of a request's connection, with its protections named as those of an HTTP rule, to which it is compared.
    pub(super) fn of_unread_request(connection: &Explanation, model: &Model) -> Effect {
        let mut effect = Effect::of_explained_connection(connection, model);
        if effect.authorization.iter().any(denies_by_default) {
            effect.protections.insert(DENIAL_BY_DEFAULT);
        }
        if effect.is_allowed && connection.tls_mode == Some(TlsMode::Passthrough) {
            effect.protections.insert(BACKEND_TLS);
        }
        effect
    }

    fn of_explained_connection(explanation: &Explanation, model: &Model) -> Effect {
        let mut effect = Effect::default();
        let Explanation { served_by: Some((listener, route)), tls_mode, tls, policies, backends, .. } =
            explanation
        else {
            return effect;
        };
        let result =
            if *tls_mode == Some(TlsMode::Terminate) { "decrypted and forwarded" } else { "forwarded" };
        effect.add("result", result.to_owned());
        effect.is_allowed = true;
        effect.add_certificate(tls.as_ref());
        effect.add_policies(policies);
        effect.add_client_validation(listener);
        effect.add_backend_connections(&route.backends, model);
        route.authorization.iter().for_each(|rules| effect.add_authorization(rules));
        effect.protections.extend(
            route.authorization.iter().filter(|rules| rules.restricts_access()).map(|_| AUTHORIZATION),
        );
        for backend in backends.iter().filter(|backend| backend.weight > 0) {
            let share = (!backend.fallback).then_some(backend.share);
            effect.add_backend((&backend.object, backend.port), share, &backend.endpoints, backend.reason);
        }
        let hostnames = route.hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname));
        let hostname = hostnames
            .filter(|hostname| hostname.matches(&explanation.connection.host))
            .max_by_key(|hostname| hostname.rank());
        let scope = format!("host {}", hostname.unwrap_or(&listener.hostname));
        effect.winner = Some(Winner { route: route.origin.clone(), rule: 0, scope });
        effect
    }
}
