//! Tests of orders, against a CA in memory that fails where it is told to.

use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, NewAccount};
use rcgen::CertificateParams;
use serde_json::json;

use super::*;
use crate::manager::tests::{reporter, request};

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The request for this path does not arrive.
    LostRequest(&'static str),
    /// The request for this path takes effect, but its response does not arrive.
    LostResponse(&'static str),
    /// The download is refused with this problem type.
    Problem(&'static str),
    /// The download is not a certificate.
    Garbage,
    /// Finalization makes the order invalid.
    InvalidOrder,
}

#[derive(Default)]
struct CaState {
    fault: Option<Fault>,
    status: &'static str,
    chain: String,
    orders: usize,
    finalizations: usize,
}

impl CaState {
    /// The status and body of the response, if one arrives. Orders need no validation.
    fn respond(&mut self, path: &str) -> Option<(u16, String)> {
        match (path, self.fault) {
            (_, Some(Fault::LostRequest(lost))) if lost == path => return None,
            ("/new-order", _) => (self.orders, self.status) = (self.orders + 1, "ready"),
            ("/finalize", Some(Fault::InvalidOrder)) => self.status = "invalid",
            ("/finalize", _) => (self.finalizations, self.status) = (self.finalizations + 1, "valid"),
            _ => {}
        }
        let url = |path: &str| format!("https://ca.test/{path}");
        let directory =
            json!({"newNonce": url("nonce"), "newAccount": url("account"), "newOrder": url("new-order")});
        let order = json!({"status": self.status, "authorizations": [], "finalize": url("finalize"),
            "certificate": url("certificate")});
        Some(match (path, self.fault) {
            (_, Some(Fault::LostResponse(lost))) if lost == path => return None,
            ("/certificate", Some(Fault::Problem(name))) => {
                (404, json!({"type": format!("urn:ietf:params:acme:error:{name}")}).to_string())
            }
            ("/certificate", Some(Fault::Garbage)) => (200, "<html>".to_owned()),
            ("/certificate", _) => (200, self.chain.clone()),
            ("/directory", _) => (200, directory.to_string()),
            _ => (200, order.to_string()),
        })
    }
}

struct MockCa(Arc<Mutex<CaState>>);

impl HttpClient for MockCa {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let response = self.0.lock().unwrap().respond(request.uri().path());
        Box::pin(async move {
            let (status, body) = response.ok_or(Error::Str("the connection was lost"))?;
            let head = Response::builder().status(status).header("replay-nonce", "nonce");
            let head = head.header("location", "https://ca.test/order");
            Ok(head.body(Full::new(Bytes::from(body))).unwrap().into())
        })
    }
}

/// An attempt with a fault, and after `pause` one without. Returns the CA's counts of orders and of finalizations, and
/// whether the second attempt has obtained the certificate of the first.
async fn fail_and_retry(fault: Fault, pause: Duration) -> (usize, usize, bool) {
    let ca = Arc::new(Mutex::new(CaState { fault: Some(fault), ..CaState::default() }));
    let new = NewAccount { contact: &[], terms_of_service_agreed: true, only_return_existing: false };
    let builder = Account::builder_with_http(Box::new(MockCa(Arc::clone(&ca))));
    let (account, _) = builder.create(&new, "https://ca.test/directory".into(), None).await.unwrap();
    let (request, reporter, mut unfinished) = (request(), reporter(), None);
    let wanted = (&request, Challenge::Listener(AcmeChallenge::Http01));

    assert!(place(&mut unfinished, &account, wanted, None, &reporter).await.is_err(), "{fault:?}");
    if let Some(order) = &unfinished {
        let parameters = CertificateParams::new([request.hostname.to_string()]).unwrap();
        ca.lock().unwrap().chain = parameters.self_signed(&order.key).unwrap().pem();
    }
    ca.lock().unwrap().fault = None;
    tokio::time::advance(pause).await;
    let is_obtained = place(&mut unfinished, &account, wanted, None, &reporter).await.is_ok();
    assert!(!is_obtained || unfinished.is_none(), "{fault:?}: a renewal needs a new order");
    let ca = ca.lock().unwrap();
    (ca.orders, ca.finalizations, is_obtained)
}

#[tokio::test(start_paused = true)]
async fn a_failure_after_validation_continues_the_same_order() {
    for fault in [
        Fault::LostRequest("/finalize"),
        Fault::LostResponse("/finalize"),
        Fault::LostResponse("/certificate"),
        Fault::Problem("malformed"),
        Fault::Garbage,
    ] {
        let pause = Duration::from_secs(35 * 60 * 60);
        assert_eq!(fail_and_retry(fault, pause).await, (1, 1, true), "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_order_is_replaced_if_it_is_invalid_or_old_or_has_lost_its_account() {
    for (fault, pause, finalizations) in [
        (Fault::InvalidOrder, Duration::ZERO, 1),
        (Fault::Problem("accountDoesNotExist"), Duration::ZERO, 2),
        (Fault::Garbage, VALIDATED_ORDER_LIFETIME, 2),
    ] {
        assert_eq!(fail_and_retry(fault, pause).await, (2, finalizations, false), "{fault:?}");
    }
}

#[test]
fn a_token_is_one_path_segment() {
    assert!(is_token("LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0-_"));
    for token in ["", "../login", "a/b", "a%2f", "a b", &"a".repeat(257)] {
        assert!(!is_token(token), "{token}");
    }
}
