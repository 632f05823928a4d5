//! The DNS provider for Cloudflare, which adds and removes TXT records through version 4 of its API.

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request};
use portcullis_downloads::Client;
use portcullis_model::UpstreamScope;
use portcullis_store::ServerTrust;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;
use tokio::time::timeout;
use url::Url;

use super::{RECORD_TTL, RecordAction, TxtRecord};
use crate::error::DnsError;
use crate::limits::{MAX_RESPONSE_BYTES, REQUEST_TIMEOUT};

const API: &str = "https://api.cloudflare.com/client/v4";

pub(super) struct Cloudflare<'a> {
    /// The base URL of the API.
    api: &'a str,
    token: &'a str,
}

/// The body of every response of the API.
#[derive(Deserialize)]
struct Envelope<T> {
    result: Option<T>,
    #[serde(default)]
    errors: Vec<ApiError>,
}

#[derive(Deserialize)]
struct ApiError {
    code: u32,
    message: String,
}

/// A zone or a record.
#[derive(Deserialize)]
struct Resource {
    id: String,
    name: String,
    #[serde(default)]
    content: String,
}

impl Resource {
    /// Whether this resource has the name `ascii`, which is in its `xn--` form if it is internationalised. The API may
    /// return such a name in Unicode.
    fn has_name(&self, ascii: &str) -> bool {
        self.name == ascii || idna::domain_to_ascii(&self.name).is_ok_and(|name| name == ascii)
    }
}

impl<'a> Cloudflare<'a> {
    pub(super) fn new(token: &'a str) -> Cloudflare<'a> {
        Cloudflare { api: API, token }
    }

    /// Adds a record unless it exists, or removes it.
    ///
    /// Records are found by their name and value, not by a stored ID. A record may have been created even though the
    /// response with its ID never arrived.
    pub(super) async fn apply(&self, action: RecordAction, record: &TxtRecord) -> Result<(), DnsError> {
        let name = record.name.trim_end_matches('.');
        let zone_id = self.zone_id(record.zone.trim_end_matches('.')).await?;
        let path = format!("zones/{zone_id}/dns_records");

        let mut matching: Vec<Resource> =
            self.call(Method::GET, &format!("{path}?type=TXT&name={name}"), Bytes::new()).await?;
        matching
            .retain(|existing| existing.has_name(name) && existing.content.trim_matches('"') == record.value);

        match action {
            RecordAction::Add if matching.is_empty() => {
                let content = format!("\"{}\"", record.value);
                let body = json!({"type": "TXT", "name": name, "content": content, "ttl": RECORD_TTL});
                self.call::<IgnoredAny>(Method::POST, &path, body.to_string().into()).await?;
            }
            RecordAction::Add => {}
            RecordAction::Remove => {
                for Resource { id, .. } in matching {
                    self.call::<IgnoredAny>(Method::DELETE, &format!("{path}/{id}"), Bytes::new()).await?;
                }
            }
        }
        Ok(())
    }

    /// Looks up the ID of the zone `name`.
    ///
    /// Other clients report that the API finds an internationalised zone only by its name in Unicode
    /// (go-acme/lego#831), so that spelling is tried too.
    async fn zone_id(&self, name: &str) -> Result<String, DnsError> {
        let mut spellings = vec![name.to_owned()];
        if let (unicode, Ok(())) = idna::domain_to_unicode(name)
            && unicode != name
        {
            spellings.push(unicode);
        }

        for spelling in spellings {
            let zones: Vec<Resource> =
                self.call(Method::GET, &format!("zones?name={spelling}"), Bytes::new()).await?;
            if let Some(zone) = zones.into_iter().find(|zone| zone.has_name(name)) {
                return Ok(zone.id);
            }
        }
        Err(DnsError::NoCloudflareZone(name.to_owned()))
    }

    /// Sends one request for `target`, a path below the API's URL, and returns the `result` of the response.
    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        target: &str,
        body: Bytes,
    ) -> Result<T, DnsError> {
        let url = Url::parse(&format!("{}/{target}", self.api)).map_err(failure)?;
        let request = Request::builder()
            .method(method)
            .header(AUTHORIZATION, format!("Bearer {}", self.token))
            .header(CONTENT_TYPE, "application/json")
            .body(body)
            .map_err(|_| failure("the token has a character that a header cannot have"))?;

        let client = Client { scope: &UpstreamScope::Anywhere, trust: &ServerTrust::System };

        // The closure gives the size limit for the response's body, which is the same for every response.
        let sending = client.send_once(&url, request, |_| Some(MAX_RESPONSE_BYTES));
        let response = timeout(REQUEST_TIMEOUT, sending).await.map_err(failure)?.map_err(failure)?;

        let unexpected = || failure(format!("unexpected response with status {}", response.status()));
        let envelope: Envelope<T> = serde_json::from_slice(response.body()).map_err(|_| unexpected())?;
        if let Some(ApiError { code, message }) = envelope.errors.first() {
            return Err(failure(format!("{message} (code {code})")));
        }
        if !response.status().is_success() {
            return Err(unexpected());
        }
        envelope.result.ok_or_else(unexpected)
    }
}

fn failure(cause: impl std::fmt::Display) -> DnsError {
    DnsError::Cloudflare(cause.to_string())
}

/// The mock follows the API's documentation, and its clients' reports on Unicode. No test has contacted Cloudflare.
#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::sync::{Arc, Mutex};

    use serde_json::Value;

    use super::*;
    use crate::dns::tests::record;

    fn respond(records: &mut Vec<Value>, request_line: &str, body: &[u8]) -> Value {
        match request_line.trim_end_matches(" HTTP/1.1") {
            "GET /zones?name=app.test" => json!([{"id": "z", "name": "app.test"}]),
            "GET /zones/z/dns_records?type=TXT&name=_acme-challenge.app.test" => json!(records),
            // One of these zones is found by its name in Unicode, and the other by its name in Punycode.
            "GET /zones?name=b%C3%BCcher.test" => json!([{"id": "z", "name": "bücher.test"}]),
            "GET /zones?name=xn--fa-hia.test" => json!([{"id": "z", "name": "faß.test"}]),
            other if other.starts_with("GET /zones?") => json!([]),
            other if other.starts_with("GET /zones/z/dns_records?type=TXT&name=_acme-challenge.xn--") => {
                json!(records)
            }
            "POST /zones/z/dns_records" => {
                let mut new: Value = serde_json::from_slice(body).unwrap();
                new["id"] = "new".into();
                new["name"] = idna::domain_to_unicode(new["name"].as_str().unwrap()).0.into();
                records.push(new.clone());
                new
            }
            other => {
                let id = other.strip_prefix("DELETE /zones/z/dns_records/").unwrap();
                records.retain(|record| record["id"] != id);
                json!({"id": id})
            }
        }
    }

    fn mock(records: Arc<Mutex<Vec<Value>>>) -> String {
        let address = portcullis_testkit::backend::spawn(move |stream| {
            let mut reader = BufReader::new(&stream);
            let head: Vec<String> =
                reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let mut body = vec![0; length.unwrap_or(0)];
            reader.read_exact(&mut body).unwrap();
            let (status, envelope) = if head.iter().any(|line| line == "authorization: Bearer right") {
                let result = respond(&mut records.lock().unwrap(), &head[0], &body);
                (200, json!({"success": true, "errors": [], "result": result}))
            } else {
                (
                    403,
                    json!({"success": false, "errors": [{"code": 9109, "message": "Invalid access token"}], "result": null}),
                )
            };
            write!(&stream, "HTTP/1.1 {status} \r\nconnection: close\r\n\r\n{envelope}").unwrap();
        });
        format!("http://{address}")
    }

    #[tokio::test]
    async fn a_record_is_added_once_and_no_other_is_removed() {
        let name = "_acme-challenge.app.test";
        let other = json!({"id": "other", "name": name, "content": "theirs"});
        let ours = json!({"id": "new", "type": "TXT", "name": name, "content": "\"ours\"", "ttl": 60});
        let records = Arc::new(Mutex::new(vec![other.clone()]));
        let api = mock(Arc::clone(&records));

        for (action, expected) in
            [(RecordAction::Add, vec![other.clone(), ours]), (RecordAction::Remove, vec![other])]
        {
            for _ in 0..2 {
                Cloudflare { api: &api, token: "right" }.apply(action, &record()).await.unwrap();
                assert_eq!(*records.lock().unwrap(), expected);
            }
        }
        let error =
            Cloudflare { api: &api, token: "wrong" }.apply(RecordAction::Add, &record()).await.unwrap_err();
        assert_eq!(error.to_string(), "Cloudflare: Invalid access token (code 9109)");
    }

    #[tokio::test]
    async fn a_zone_and_a_record_are_found_although_their_names_are_in_unicode() {
        let records = Arc::new(Mutex::new(Vec::new()));
        let api = mock(Arc::clone(&records));
        for zone in ["xn--bcher-kva.test.", "xn--fa-hia.test."] {
            let record = TxtRecord { zone: zone.into(), name: format!("_acme-challenge.{zone}"), ..record() };
            for (action, count) in [(RecordAction::Add, 1), (RecordAction::Add, 1), (RecordAction::Remove, 0)]
            {
                Cloudflare { api: &api, token: "right" }.apply(action, &record).await.unwrap();
                assert_eq!(records.lock().unwrap().len(), count, "{zone}");
            }
        }
    }

    #[tokio::test]
    async fn a_zone_that_the_token_lacks_is_an_unknown_zone() {
        let api = mock(Arc::default());
        let record = TxtRecord { zone: "test.".into(), ..record() };
        let error =
            Cloudflare { api: &api, token: "right" }.apply(RecordAction::Add, &record).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "Cloudflare: the token has no zone test, where it needs Zone:Read and DNS:Edit"
        );
        assert!(error.is_unknown_zone());
    }
}
