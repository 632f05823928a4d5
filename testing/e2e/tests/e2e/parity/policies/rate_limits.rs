//! BackendTrafficPolicy's local rate limits, on both engines.

use super::{backend_policy, client_policy, hourly_limit};
use crate::parity::{ENGINES, Engines};

#[test]
fn each_distinct_value_has_its_own_bucket_and_other_requests_share_one() {
    let settings = "rateLimit: {local: {rules: [\
        {clientSelectors: [{headers: [{name: x-user, type: Distinct}]}], limit: {requests: 2, unit: Hour}}, \
        {limit: {requests: 3, unit: Hour}}]}}";
    let Some(engines) = Engines::with_policies(&backend_policy("HTTPRoute", "r", settings)) else { return };
    // The request's header, and the response's status, limit and remaining requests.
    let cases = [
        ("x-user: ann\r\n", 200, "2", "1"),
        ("x-user: ann\r\n", 200, "2", "0"),
        ("x-user: ann\r\n", 429, "2", "0"),
        ("x-user: bob\r\n", 200, "2", "1"),
        ("", 200, "3", "2"),
        ("", 200, "3", "1"),
        ("", 200, "3", "0"),
        ("", 429, "3", "0"),
        ("x-user: bob\r\n", 200, "2", "0"),
    ];
    for engine in ENGINES {
        for (step, (user, status, limit, remaining)) in cases.into_iter().enumerate() {
            let response = engines.request(engine, "GET /", user);
            let header = |part: &str| response.header(&format!("x-ratelimit-{part}")).unwrap_or_default();
            let found = (response.status, header("limit"), header("remaining"));
            assert_eq!(found, (status, limit, remaining), "{engine}, step {step}");
            // A token is added at least every half hour.
            let reset: u64 = header("reset").parse().unwrap();
            let expected = if remaining == "0" { 1..=1800 } else { 0..=0 };
            assert!(expected.contains(&reset), "{engine}, step {step}: reset in {reset} s");
            assert_eq!(response.text() == "local_rate_limited", status == 429, "{engine}, step {step}");
        }
    }
}

#[test]
fn a_429_has_retry_after_unless_the_listener_disables_it() {
    for is_disabled in [false, true] {
        let listener = client_policy(&format!("headers: {{disableRetryAfterHeader: {is_disabled}}}"));
        let limit = backend_policy("HTTPRoute", "r", &hourly_limit(1));
        let Some(engines) = Engines::with_policies(&(listener + &limit)) else { return };
        for engine in ENGINES {
            assert_eq!(engines.request(engine, "GET /", "").status, 200);
            let response = engines.request(engine, "GET /", "");
            assert_eq!(
                (response.status, response.header("retry-after").is_none()),
                (429, is_disabled),
                "{engine}"
            );
        }
    }
}
