//! One bad object among 1,000 good ones affects only itself, and a concurrent valid change is served. The tests of
//! `portcullis-files` check that such a change is not delayed.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use portcullis_e2e::http::{self, Connection, Response};
use portcullis_e2e::{Backend, Portcullis, ports};
use portcullis_testkit::{CertAndKey, TestCa, wait_for};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use tempfile::TempDir;

const GOOD_ROUTES: usize = 1_000;

struct Fixture {
    folder: TempDir,
    ca: TestCa,
    backend: Backend,
    http: u16,
    https: u16,
    extra: u16,
    version: usize,
    _program: Option<Portcullis>,
}

#[test]
fn a_bad_object_affects_only_itself() {
    let mut fixture = Fixture::start();
    type ApplyFault = fn(&mut Fixture);
    let bad: [(&str, ApplyFault); 7] = [
        ("a Secret whose key belongs to another certificate", Fixture::secret_with_mismatched_key),
        ("a regular expression that does not compile", Fixture::broken_regex),
        ("a filter of an unknown kind", Fixture::unknown_filter),
        ("a filter type that an API server refuses", Fixture::invalid_filter_type),
        ("a Service that does not exist", Fixture::missing_service),
        ("a ListenerSet that its Gateway does not allow", Fixture::disallowed_listener_set),
        ("a file that is not YAML", Fixture::broken_yaml),
    ];
    for (what, break_object) in bad {
        break_object(&mut fixture);
        fixture.make_good_change(what);
        fixture.check_bystanders(what);
    }
    fixture.check_the_bad_ones();
    fixture.restart();
    fixture.check_bystanders("all that is bad, after a restart");
    fixture.check_the_bad_ones();
}

impl Fixture {
    fn start() -> Fixture {
        let (http, https, extra) = (ports::free(), ports::free(), ports::free());
        let mut fixture = Fixture {
            folder: tempfile::tempdir().unwrap(),
            ca: TestCa::default(),
            backend: Backend::named("good"),
            http,
            https,
            extra,
            version: 0,
            _program: None,
        };
        fixture.write("gateway.yaml", &fixture.gateway());
        for (secret, host) in [("victim", "victim.test"), ("sibling", "sibling.test")] {
            let pair = fixture.ca.issue(&[host]);
            fixture.write(&format!("secret-{secret}.yaml"), &pair.secret(secret));
        }
        for first in (0..GOOD_ROUTES).step_by(100) {
            let text: String = (first..first + 100).map(good_route).collect();
            fixture.write(&format!("good-{first}.yaml"), &text);
        }
        fixture.write("changing.yaml", &changing_route(0));
        fixture.write("refused-filter.yaml", &route("refused", "", "8080"));
        fixture._program = Some(Portcullis::run(fixture.folder.path(), [""; 0]));
        fixture.check_bystanders("nothing bad");
        fixture
    }

    /// Restarts the process, so that no last good versions remain. The bad objects that would prevent startup are
    /// removed or fixed first.
    fn restart(&mut self) {
        std::fs::remove_file(self.folder.path().join("broken.yaml")).unwrap();
        self.write("refused-filter.yaml", &route("refused", "", "8080"));
        self._program = None; // frees the ports for the next process
        self._program = Some(Portcullis::run(self.folder.path(), [""; 0]));
    }

    fn secret_with_mismatched_key(&mut self) {
        let (one, other) = (self.ca.issue(&["victim.test"]), self.ca.issue(&["victim.test"]));
        let mixed = CertAndKey { certificate: one.certificate, key: other.key, der: one.der };
        self.write("secret-victim.yaml", &mixed.secret("victim"));
    }

    /// The rule with the invalid expression fails the requests of its other match. The rule next to it is served.
    fn broken_regex(&mut self) {
        let matches = "    matches: [{path: {type: RegularExpression, value: '/(unclosed'}}, {path: {value: /regex}}]\n";
        let mut text = route("regex", matches, "8080");
        text.push_str("  - name: beside\n    matches: [{path: {value: /beside}}]\n    backendRefs: [{name: good, port: 8080}]\n");
        self.write("regex.yaml", &text);
    }

    fn unknown_filter(&mut self) {
        let filters =
            "    filters: [{type: ExtensionRef, extensionRef: {group: example.com, kind: Magic, name: x}}]\n";
        self.write("filter.yaml", &route("filter", filters, "8080"));
    }

    /// The last accepted version is kept.
    fn invalid_filter_type(&mut self) {
        self.write("refused-filter.yaml", &route("refused", "    filters: [{type: Magic}]\n", "8080"));
    }

    fn missing_service(&mut self) {
        let text = route("missing", "", "8080").replace("name: good,", "name: absent,");
        self.write("missing.yaml", &text);
    }

    fn disallowed_listener_set(&mut self) {
        let text = format!(
            "apiVersion: gateway.networking.k8s.io/v1\nkind: ListenerSet\nmetadata: {{name: refused}}\nspec:\n  \
             parentRef: {{name: gateway}}\n  listeners: [{{name: extra, port: {}, protocol: HTTP}}]\n",
            self.extra
        );
        self.write("listener-set.yaml", &text);
    }

    fn broken_yaml(&mut self) {
        self.write("broken.yaml", "kind: [unclosed\n");
    }

    /// Changes a good object and waits until the change is served.
    fn make_good_change(&mut self, what: &str) {
        self.version += 1;
        let expected = format!("http://elsewhere.test/{}", self.version);
        self.write("changing.yaml", &changing_route(self.version));
        let mut connection = Connection::open(self.http()).unwrap();
        wait_for(&format!("a good change is served beside {what}"), || {
            connection.get("changing.test", "/").unwrap().header("location") == Some(&expected)
        });
    }

    fn check_bystanders(&self, what: &str) {
        let mut connection = Connection::open(self.http()).unwrap();
        for number in (0..GOOD_ROUTES).step_by(7) {
            let response = connection.get(&format!("good-{number}.test"), "/").unwrap();
            assert_eq!(
                (response.status, response.text().as_str()),
                (200, "good"),
                "good-{number} beside {what}"
            );
        }
        let sibling = self.over_tls("sibling.test").expect("the sibling listener serves");
        assert_eq!(sibling.status, 404, "no route is attached for sibling.test, yet its handshake succeeds");
    }

    fn check_the_bad_ones(&self) {
        assert!(
            self.over_tls("victim.test").is_err(),
            "a listener without a usable certificate serves nobody"
        );
        // `refused` still serves its last accepted version or, after the restart, the corrected one.
        let expected = [
            ("regex", "/regex", 500),
            ("regex", "/beside", 200),
            ("filter", "/", 500),
            ("missing", "/", 500),
            ("refused", "/", 200),
        ];
        for (host, path, status) in expected {
            let response = http::get(self.http(), &format!("{host}.test"), path).unwrap();
            assert_eq!(response.status, status, "{host}{path}");
        }
        let refused = TcpStream::connect((Ipv4Addr::LOCALHOST, self.extra));
        assert!(refused.is_err(), "the port of a refused ListenerSet is not bound");
    }

    fn over_tls(&self, host: &'static str) -> std::io::Result<Response> {
        let name = ServerName::try_from(host).unwrap();
        let client = ClientConnection::new(self.ca.client(&[b"http/1.1"]), name).unwrap();
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.https))?;
        Connection::over(StreamOwned::new(client, stream)).get(host, "/")
    }

    fn http(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.http))
    }

    fn write(&self, name: &str, text: &str) {
        let temporary = self.folder.path().join(format!(".{name}.new"));
        std::fs::write(&temporary, text).unwrap();
        std::fs::rename(temporary, self.folder.path().join(name)).unwrap();
    }

    fn gateway(&self) -> String {
        let mut text = format!(
            "apiVersion: gateway.networking.k8s.io/v1\nkind: GatewayClass\nmetadata: {{name: class}}\n\
             spec: {{controllerName: portcullis.dev/gateway-controller}}\n---\n\
             apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {{name: gateway}}\nspec:\n  \
             gatewayClassName: class\n  listeners:\n  - {{name: http, port: {}, protocol: HTTP}}\n",
            self.http
        );
        for name in ["victim", "sibling"] {
            let _ = writeln!(
                text,
                "  - {{name: {name}, port: {}, protocol: HTTPS, hostname: {name}.test, \
                 tls: {{certificateRefs: [{{name: {name}}}]}}}}",
                self.https
            );
        }
        let _ = write!(
            text,
            "---\napiVersion: v1\nkind: Service\nmetadata: {{name: good}}\nspec: {{ports: [{{name: http, port: 8080}}]}}\n\
             ---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata:\n  name: good-1\n  \
             labels: {{kubernetes.io/service-name: good}}\naddressType: IPv4\n\
             endpoints: [{{addresses: [127.0.0.1]}}]\nports: [{{name: http, port: {}}}]\n",
            self.backend.address.port()
        );
        text
    }
}

fn good_route(number: usize) -> String {
    route(&format!("good-{number}"), "", "8080")
}

fn route(name: &str, rule: &str, port: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\nspec:\n  \
         parentRefs: [{{name: gateway, sectionName: http}}]\n  hostnames: [{name}.test]\n  rules:\n  - name: only\n\
         {rule}    backendRefs: [{{name: good, port: {port}}}]\n"
    )
}

fn changing_route(version: usize) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: changing}}\nspec:\n  \
         parentRefs: [{{name: gateway, sectionName: http}}]\n  hostnames: [changing.test]\n  rules:\n  - filters:\n    \
         - type: RequestRedirect\n      requestRedirect:\n        hostname: elsewhere.test\n        port: 80\n        \
         path: {{type: ReplaceFullPath, replaceFullPath: /{version}}}\n"
    )
}
