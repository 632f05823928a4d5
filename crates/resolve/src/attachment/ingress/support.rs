//! What becomes of each annotation and ConfigMap key of ingress-nginx, and the reference page that says so.

use std::fmt::Write;

use Support::{AlwaysOn, Both, Closes, Gateway, Ignored, Native, NativeOrIgnored, Removed, Tuning};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// Both engines have it.
    Both,
    /// Only the native engine has it, and Envoy fails closed.
    Native,
    /// It may protect, so its paths fail closed unless it [is off](is_off).
    Closes,
    /// Only the native engine has it, and with Envoy it is a warning.
    NativeOrIgnored,
    /// Both have it, if the class configures its Gateway.
    Gateway,
    /// A warning.
    Ignored,
    /// A warning if it is off.
    AlwaysOn,
    /// A warning that ingress-nginx no longer has it.
    Removed,
    /// A note.
    Tuning,
}

/// Each row has names, separated by spaces, and what they do or what to use in their place.
pub(super) type Table = &'static [(Support, &'static str, &'static str)];

pub(super) const ANNOTATIONS: Table = &[
    (
        Both,
        "use-regex rewrite-target",
        "Every path of the host becomes a regular expression. The target may have `$1` to `$9`, or be a URL. Other \
         variables in a path, and groups in a URL, need the native engine.",
    ),
    (Both, "x-forwarded-prefix upstream-vhost", "Set `X-Forwarded-Prefix` and `Host`."),
    (
        Both,
        "ssl-redirect force-ssl-redirect preserve-trailing-slash",
        "Redirect HTTP to HTTPS. A final slash is dropped, unless it is preserved or a query follows.",
    ),
    (
        Both,
        "permanent-redirect permanent-redirect-code temporal-redirect temporal-redirect-code",
        "Redirect to a URL, which may have variables.",
    ),
    (
        Both,
        "app-root from-to-www-redirect server-alias",
        "Redirect `/` or the `www.` name, and give a host further names, without wildcards.",
    ),
    (
        Both,
        "canary canary-by-header canary-by-header-value canary-by-header-pattern canary-by-cookie canary-weight \
         canary-weight-total",
        "Divert requests from the Ingress with the same host and path, whose other annotations apply.",
    ),
    (
        Both,
        "backend-protocol",
        "`HTTP`, `HTTPS`, `GRPC` or `GRPCS`. By default the certificate is not verified.",
    ),
    (
        Both,
        "auth-type auth-secret auth-secret-type",
        "Basic authentication. Envoy verifies only `{SHA}` hashes.",
    ),
    (
        Both,
        "auth-url auth-method auth-response-headers auth-proxy-set-headers auth-request-redirect auth-signin \
         auth-signin-redirect-param auth-snippet enable-global-auth",
        "Forward authentication. An `https` URL is verified with the system's CAs.",
    ),
    (
        Both,
        "allowlist-source-range whitelist-source-range denylist-source-range",
        "Other clients, or the listed ones, get 403.",
    ),
    (Both, "satisfy", "Only `all`. With `any`, which is a warning, a client must still pass every check."),
    (
        Both,
        "enable-cors cors-allow-origin cors-allow-methods cors-allow-headers cors-allow-credentials \
         cors-expose-headers cors-max-age",
        "CORS. The origin `*` never allows credentials.",
    ),
    (
        Both,
        "limit-rps limit-rpm limit-burst-multiplier limit-allowlist limit-whitelist",
        "Rate limits for each client address, Ingress and proxy. Envoy counts each host and scheme apart.",
    ),
    (Native, "limit-connections", "A limit on the concurrent requests of a client address."),
    (Both, "proxy-body-size", "Larger bodies get 413. They are not buffered."),
    (
        Both,
        "proxy-connect-timeout proxy-read-timeout proxy-send-timeout",
        "In seconds. The longer of the last two limits how long a request may pass no data.",
    ),
    (
        Both,
        "proxy-next-upstream proxy-next-upstream-tries",
        "Retries. Statuses are retried only with `non_idempotent`.",
    ),
    (
        Both,
        "affinity session-cookie-name session-cookie-path session-cookie-max-age session-cookie-expires",
        "Sticky sessions.",
    ),
    (
        Both,
        "load-balance upstream-hash-by service-upstream",
        "`ewma` is least request. The key of a hash is the client's address, a header, a cookie or a query parameter.",
    ),
    (
        Both,
        "custom-headers",
        "Response headers from a ConfigMap, if `global-allowed-response-headers` lists them.",
    ),
    (Both, "mirror-target", "Copies requests to a URL that ends in `$request_uri`. They keep their `Host`."),
    (Both, "configuration-snippet server-snippet", "See [Snippets](ingress.md#snippets)."),
    (
        Both,
        "auth-tls-secret auth-tls-verify-client auth-tls-match-cn auth-tls-error-page auth-tls-pass-certificate-to-upstream",
        "See [Client certificates](ingress.md#client-certificates).",
    ),
    (
        NativeOrIgnored,
        "enable-access-log",
        "With `false`, its requests are not logged, unless an EnvoyProxy configures the logs.",
    ),
    (Both, "enable-opentelemetry", "Turns the ConfigMap's tracing on or off for the Ingress."),
    (Both, "ssl-passthrough", "See [Passthrough](ingress.md#passthrough)."),
    (
        Both,
        "proxy-ssl-secret proxy-ssl-verify proxy-ssl-name proxy-ssl-protocols",
        "A client certificate, CAs and the name for HTTPS backends. Verification needs the Secret and the name. \
         A BackendTLSPolicy takes precedence.",
    ),
    (Both, "default-backend", "The Service for error pages, and in place of a backend without endpoints."),
    (Both, "custom-http-errors disable-proxy-intercept-errors", "See [Error pages](ingress.md#error-pages)."),
    (
        Both,
        "proxy-cookie-domain proxy-cookie-path proxy-redirect-from proxy-redirect-to",
        "Rewrite `Set-Cookie`, `Location` and `Refresh`. With Envoy, a regular expression is a warning.",
    ),
    (
        Both,
        "session-cookie-domain session-cookie-samesite session-cookie-secure",
        "Attributes of the session cookie.",
    ),
    (
        Closes,
        "enable-modsecurity enable-owasp-core-rules modsecurity-snippet",
        "Run a WAF through an EnvoyExtensionPolicy.",
    ),
    (Closes, "global-rate-limit", "Use a BackendTrafficPolicy."),
    (Closes, "stream-snippet", "Use a TCPRoute or UDPRoute."),
    (Ignored, "auth-tls-verify-depth proxy-ssl-verify-depth", "Intermediate CAs are accepted."),
    (Ignored, "ssl-ciphers ssl-prefer-server-ciphers", "Use a ClientTrafficPolicy."),
    (Ignored, "proxy-ssl-ciphers", "Use an EnvoyProxy's `backendTLS`."),
    (Ignored, "limit-rate limit-rate-after", "Use a BackendTrafficPolicy."),
    (Ignored, "use-port-in-redirects relative-redirects", "Use an HTTPRoute with a RequestRedirect."),
    (
        Ignored,
        "opentelemetry-operation-name opentelemetry-trust-incoming-span",
        "An EnvoyProxy configures traces.",
    ),
    (
        Ignored,
        "affinity-canary-behavior session-cookie-conditional-samesite-none",
        "A session stays on its endpoint while that is healthy.",
    ),
    (AlwaysOn, "session-cookie-change-on-failure", "A session moves to the endpoint that serves a retry."),
    (Ignored, "auth-cache-key auth-cache-duration", "Every request is checked."),
    (
        Ignored,
        "connection-proxy-header fastcgi-index fastcgi-params-configmap http2-push-preload mirror-host \
         mirror-request-body modsecurity-transaction-id proxy-next-upstream-timeout upstream-hash-by-subset \
         upstream-hash-by-subset-size",
        "It is not implemented.",
    ),
    (
        Tuning,
        "auth-always-set-cookie affinity-mode",
        "The authorizer's cookies are always sent, and sessions are persistent.",
    ),
    (Tuning, "proxy-ssl-server-name", "`proxy-ssl-name` is always sent as SNI."),
    (Tuning, "auth-realm", "The realm is the request's URL."),
    (
        Tuning,
        "auth-keepalive auth-keepalive-requests auth-keepalive-share-vars auth-keepalive-timeout \
         client-body-buffer-size enable-rewrite-log proxy-buffering proxy-buffer-size proxy-buffers-number \
         proxy-busy-buffers-size proxy-http-version proxy-max-temp-file-size proxy-request-buffering",
        "Bodies are streamed, and connections are kept alive.",
    ),
];

pub(super) const CONFIG_KEYS: Table = &[
    (
        Both,
        "proxy-body-size proxy-connect-timeout proxy-read-timeout proxy-send-timeout proxy-next-upstream \
         proxy-next-upstream-tries ssl-redirect force-ssl-redirect load-balance service-upstream \
         preserve-trailing-slash whitelist-source-range denylist-source-range",
        "The defaults of the annotations.",
    ),
    (
        Both,
        "hsts hsts-max-age hsts-include-subdomains hsts-preload hide-headers http-redirect-code",
        "Response headers, and the status of the redirect to HTTPS.",
    ),
    (Both, "allow-snippet-annotations global-allowed-response-headers", "What Ingresses may set."),
    (Both, "block-cidrs block-user-agents block-referers", "These clients get 403."),
    (
        Both,
        "use-forwarded-headers enable-real-ip use-proxy-protocol compute-full-forwarded-for",
        "See [Client addresses](ingress.md#client-addresses).",
    ),
    (
        Both,
        "global-auth-url global-auth-method global-auth-response-headers global-auth-request-redirect \
         global-auth-signin global-auth-signin-redirect-param global-auth-snippet",
        "Forward authentication for the Ingresses without `auth-url`.",
    ),
    (Both, "limit-req-status-code limit-conn-status-code", "The status of a limit, 503 by default."),
    (
        Both,
        "custom-http-errors proxy-cookie-domain proxy-cookie-path proxy-redirect-from proxy-redirect-to",
        "The defaults of the annotations.",
    ),
    (
        Both,
        "use-gzip gzip-min-length gzip-types enable-brotli brotli-min-length brotli-types",
        "[Compression](../tasks/compression.md), unless a BackendTrafficPolicy has its own. Both codings apply to the \
         types of both lists.",
    ),
    (
        Native,
        "use-geoip2",
        "Defines the [GeoIP variables](ingress.md#snippets). With Envoy, only their use is an error.",
    ),
    (Both, "add-headers proxy-set-headers", "Response and request headers from another ConfigMap."),
    (Both, "client-body-timeout", "A request may pass no data for at least this many seconds."),
    (
        Both,
        "server-snippet location-snippet",
        "[Snippets](ingress.md#snippets) for every host and every path.",
    ),
    (
        Gateway,
        "keep-alive keep-alive-requests client-header-timeout forwarded-for-header proxy-real-ip-cidr ssl-protocols \
         log-format-upstream disable-access-log enable-opentelemetry otlp-collector-host \
         otlp-collector-port otel-service-name otel-sampler otel-sampler-ratio",
        "See [Settings for the Gateway](ingress.md#settings-for-the-gateway).",
    ),
    (
        Closes,
        "enable-modsecurity enable-owasp-modsecurity-crs modsecurity-snippet plugins",
        "Use an EnvoyExtensionPolicy on the Gateway.",
    ),
    (Closes, "main-snippet http-snippet stream-snippet", "Express it in policies on the Gateway."),
    (Closes, "bind-address", "Use the Gateway's `addresses`."),
    (Ignored, "ssl-ciphers", "Use a ClientTrafficPolicy on the Gateway."),
    (
        Ignored,
        "opentelemetry-operation-name opentelemetry-trust-incoming-span",
        "An EnvoyProxy configures traces.",
    ),
    (Tuning, "log-format-escape-json", "Values in a JSON log are always escaped."),
    (Tuning, "generate-request-id", "Requests always get an ID."),
    (
        AlwaysOn,
        "use-http2 enable-underscores-in-headers",
        "To turn it off, use a ClientTrafficPolicy on the Gateway.",
    ),
    (AlwaysOn, "otel-sampler-parent-based", "To turn it off, configure traces with an EnvoyProxy."),
    (
        Removed,
        "enable-opentracing jaeger-collector-host jaeger-propagation-format zipkin-collector-host datadog-collector-host",
        "It was removed in ingress-nginx 1.10: use `enable-opentelemetry`.",
    ),
    (Ignored, "enable-ocsp", "OCSP responses are not fetched."),
    (
        Tuning,
        "annotations-risk-level brotli-level gzip-level ssl-early-data opentelemetry-config otel-max-queuesize \
         otel-max-export-batch-size otel-schedule-delay-millis server-name-hash-bucket-size \
         upstream-keepalive-connections upstream-keepalive-requests upstream-keepalive-time upstream-keepalive-timeout \
         client-body-buffer-size client-header-buffer-size large-client-header-buffers \
         max-worker-connections proxy-buffer-size proxy-buffering proxy-buffers-number proxy-request-buffering \
         disable-ipv6-dns enable-multi-accept error-log-level map-hash-bucket-size max-worker-open-files \
         proxy-busy-buffers-size proxy-headers-hash-bucket-size proxy-headers-hash-max-size proxy-max-temp-file-size \
         reuse-port server-name-hash-max-size ssl-buffer-size ssl-session-cache-size variables-hash-bucket-size \
         variables-hash-max-size worker-cpu-affinity \
         server-tokens strict-validate-path-type worker-processes worker-shutdown-timeout",
        "They concern nginx itself.",
    ),
];

pub(super) fn support_of(table: Table, name: &str) -> Option<(Support, &'static str)> {
    let row = table.iter().find(|(_, names, _)| names.split(' ').any(|known| known == name));
    row.map(|(support, _, note)| (*support, *note))
}

/// Whether a value turns its setting off.
pub(super) fn is_off(value: &str) -> bool {
    ["", "0", "false", "off"].iter().any(|off| value.eq_ignore_ascii_case(off))
}

/// The annotations and the ConfigMap keys of ingress-nginx, as two Markdown tables.
#[must_use]
pub fn ingress_reference() -> [String; 2] {
    [ANNOTATIONS, CONFIG_KEYS].map(|table| {
        let mut text = "| name | native | Envoy | notes |\n|---|---|---|---|\n".to_owned();
        for (support, names, note) in table {
            let engines = match support {
                Both | Gateway => "yes | yes",
                Native => "yes | 500",
                Closes => "500 | 500",
                NativeOrIgnored => "yes | warning",
                Ignored | Removed => "warning | warning",
                AlwaysOn => "if true | if true",
                Tuning => "note | note",
            };
            let _ = writeln!(text, "| `{}` | {engines} | {note} |", names.replace(' ', "`, `"));
        }
        text
    })
}
