//! As much of GitHub's API as `gh release` needs, on a Unix socket.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

pub(super) const SERVER: &str = "https://github.test";
const RELEASES: &str = "/api/v3/repos/Owner/Repository/releases";

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct StoredRelease {
    /// The fields that were sent for it.
    pub(super) fields: Value,
    pub(super) assets: BTreeMap<String, Vec<u8>>,
}

#[derive(Default)]
pub(super) struct Repository {
    /// By ID.
    pub(super) releases: BTreeMap<usize, StoredRelease>,
    /// Requests whose first line contains this are refused.
    pub(super) refused: Option<&'static str>,
    last_id: usize,
}

pub(super) struct MockGitHub(Arc<Mutex<Repository>>);

impl MockGitHub {
    pub(super) fn start(socket: &Path) -> Self {
        let listener = UnixListener::bind(socket).unwrap();
        let repository = Arc::new(Mutex::new(Repository::default()));
        let shared = Arc::clone(&repository);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || serve(&stream.unwrap(), &shared));
            }
        });
        Self(repository)
    }

    pub(super) fn repository(&self) -> MutexGuard<'_, Repository> {
        self.0.lock().unwrap()
    }
}

/// Serves one request. `None` if the client has cancelled it.
fn serve(mut stream: &UnixStream, repository: &Mutex<Repository>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).ok()?;

    let (status, body) = match repository.lock().unwrap().respond(head.first()?, body) {
        Some(body) => ("200 OK", body),
        None => ("404 Not Found", b"{}".to_vec()),
    };
    let headers =
        format!("Content-Type: application/json\r\nContent-Length: {}\r\nConnection: close", body.len());
    write!(stream, "HTTP/1.1 {status}\r\n{headers}\r\n\r\n").ok()?;
    stream.write_all(&body).ok()
}

impl Repository {
    fn respond(&mut self, request_line: &str, body: Vec<u8>) -> Option<Vec<u8>> {
        if self.refused.is_some_and(|part| request_line.contains(part)) {
            return None;
        }
        let (method, target) = request_line.strip_suffix(" HTTP/1.1")?.split_once(' ')?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let fields: Value = serde_json::from_slice(&body).unwrap_or_default();
        if path == "/api/graphql" {
            return Some(json!({"data": self.query(&fields)?}).to_string().into_bytes());
        }
        let segments: Vec<&str> = path.strip_prefix(RELEASES)?.split('/').skip(1).collect();
        let id = segments.first().and_then(|id| id.parse::<usize>().ok());
        let response = match (method, segments.as_slice()) {
            ("POST", []) => {
                self.last_id += 1;
                self.releases.insert(self.last_id, StoredRelease { fields, ..StoredRelease::default() });
                self.describe(self.last_id)?
            }
            ("GET", ["tags", tag]) => self.describe(self.find(tag, false)?)?,
            ("GET", [_]) => self.describe(id?)?,
            ("DELETE", [_]) => self.releases.remove(&id?)?.fields,
            ("PATCH", [_]) => {
                self.releases.get_mut(&id?)?.fields.as_object_mut()?.extend(fields.as_object()?.clone());
                self.describe(id?)?
            }
            ("POST", [_, "assets"]) => {
                let name = query.split('&').find_map(|pair| pair.strip_prefix("name="))?;
                self.releases.get_mut(&id?)?.assets.insert(name.to_owned(), body);
                json!({})
            }
            ("GET", [_, "assets", name]) => return self.releases.get(&id?)?.assets.get(*name).cloned(),
            _ => return None,
        };
        Some(response.to_string().into_bytes())
    }

    fn query(&self, request: &Value) -> Option<Value> {
        let name = request["query"].as_str()?.split([' ', '(', '{']).nth(1)?;
        let repository = match name {
            "Release_fields" => return Some(json!({"Release": {"fields": []}})),
            "RepositoryFindRef" => json!({"ref": {"id": "1"}}),
            "RepositoryReleaseList" => {
                let node = |release: &StoredRelease| json!({"tagName": release.fields["tag_name"], "isDraft": release.fields["draft"]});
                json!({"releases": {"nodes": self.releases.values().map(node).collect::<Value>()}})
            }
            "RepositoryReleaseByTag" => {
                let id = self.find(request["variables"]["tagName"].as_str()?, true);
                json!({"release": id.map(|id| json!({"databaseId": id, "isDraft": true}))})
            }
            _ => return None,
        };
        Some(json!({"repository": repository}))
    }

    fn find(&self, tag: &str, is_draft: bool) -> Option<usize> {
        let matches = |fields: &Value| fields["tag_name"] == tag && fields["draft"] == is_draft;
        self.releases.iter().find(|(_, release)| matches(&release.fields)).map(|(id, _)| *id)
    }

    fn describe(&self, id: usize) -> Option<Value> {
        let release = self.releases.get(&id)?;
        let url = format!("{SERVER}{RELEASES}/{id}");
        let asset = |name| json!({"name": name, "state": "uploaded", "url": format!("{url}/assets/{name}")});
        let mut description = release.fields.clone();
        description["id"] = id.into();
        description["assets"] = release.assets.keys().map(asset).collect();
        description["upload_url"] = format!("{url}/assets").into();
        description["url"] = url.into();
        Some(description)
    }
}
