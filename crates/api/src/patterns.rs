//! The regular expressions that admission checks strings with. Those from the CRDs are copied verbatim: where one lacks
//! an anchor and so accepts more than it seems to, our validation accepts that too.

use std::sync::OnceLock;

use regex::Regex;

/// A regular expression, compiled when first used.
#[derive(Debug)]
pub(crate) struct Pattern {
    pub(crate) source: &'static str,
    /// What matches, in words that follow "must be". Messages show this and never the source.
    pub(crate) description: &'static str,
    compiled: OnceLock<Option<Regex>>,
}

impl Pattern {
    const fn new(source: &'static str, description: &'static str) -> Self {
        Self { source, description, compiled: OnceLock::new() }
    }

    /// Returns the compiled expression, or `None` if the source does not compile.
    fn regex(&self) -> Option<&Regex> {
        let compiled = self.compiled.get_or_init(|| {
            // In Go, which the API server is written in, `\w` and `\d` match only ASCII. In `regex` they match more.
            let ascii_source = self.source.replace(r"\w", "[0-9A-Za-z_]").replace(r"\d", "[0-9]");
            Regex::new(&ascii_source).ok()
        });
        compiled.as_ref()
    }

    /// Whether the pattern occurs in `text`; as in Go, it is anchored only where it says so.
    pub(crate) fn matches(&self, text: &str) -> bool {
        self.regex().is_some_and(|regex| regex.is_match(text))
    }
}

/// The description of the pattern with this source.
pub(crate) fn describe(source: &str) -> &'static str {
    ALL.iter()
        .find(|pattern| pattern.source == source)
        .map_or("in another format", |pattern| pattern.description)
}

macro_rules! patterns {
    ($($name:ident = $source:literal, $description:literal;)+) => {
        $(pub(crate) static $name: Pattern = Pattern::new($source, $description);)+

        pub(crate) static ALL: &[&Pattern] = &[$(&$name),+];
    };
}

// Each entry is `NAME = regular expression, description;`.
patterns! {
    DNS_SUBDOMAIN = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$",
        "a DNS name: lower case letters, digits, - and ., with a letter or digit at both ends of each label";
    DNS_LABEL = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$",
        "lower case letters, digits and -, with a letter or digit at both ends";
    GROUP = r"^$|^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$",
        "an API group without a version, such as gateway.networking.k8s.io, or empty for the core group";
    KIND = r"^[a-zA-Z]([-a-zA-Z0-9]*[a-zA-Z0-9])?$",
        "a kind such as Service: letters, digits and -, beginning with a letter";
    HOSTNAME = r"^(\*\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$",
        "a hostname in lower case, such as app.example.com or *.example.com";
    FQDN = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\.?$",
        "a hostname in lower case and without a wildcard, such as app.example.com";
    PROTOCOL = r"^[a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?$|[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\/[A-Za-z0-9]+$",
        "a protocol such as HTTP, HTTPS, TLS, TCP or UDP, or one with a domain, such as example.com/quic";
    CONTROLLER_NAME = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\/[A-Za-z0-9\/\-._~%!$&'()*+,;=:]+$",
        "a domain and a path, such as portcullis.dev/gateway-controller";
    ADDRESS_TYPE = r"^Hostname|IPAddress|NamedAddress|[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\/[A-Za-z0-9\/\-._~%!$&'()*+,;=:]+$",
        "IPAddress, Hostname, NamedAddress, or a type with a domain, such as example.com/pool";
    LABEL_VALUE = r"^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$",
        "letters, digits, -, _ and ., with a letter or digit at both ends";
    LABEL_KEY = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]$",
        "a name of at most 63 letters, digits, -, _ and ., optionally after a DNS name and /";
    HEADER_NAME = r"^[A-Za-z0-9!#$%&'*+\-.^_\x60|~]+$",
        "an HTTP token such as X-Request-Id: letters, digits, - and _, without spaces or colons";
    HEADER_VALUE = r"^[!-~]+([\t ]?[!-~]+)*$",
        "printable ASCII with single spaces, and no whitespace at either end";
    // Not from a CRD: `field-value` of RFC 9110 §5.5.
    FIELD_VALUE = r"^[^\x00-\x20\x7f]([^\x00-\x08\x0a-\x1f\x7f]*[^\x00-\x20\x7f])?$",
        "a header value: no line breaks or other control characters, and no whitespace at either end";
    PATH = r"^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|[%][0-9a-fA-F]{2})+$",
        "a URL path without a query, with spaces and other special characters percent-encoded";
    DURATION = r"^([0-9]{1,5}(h|m|s|ms)){1,4}$",
        "a duration such as 30s, 500ms or 1h30m: whole numbers of at most five digits, each with h, m, s or ms";
    CORS_ORIGIN = r"(^\*$)|(^(http(s)?):\/\/(((\*\.)?([a-zA-Z0-9\-]+\.)*[a-zA-Z0-9-]+|\*)(:([0-9]{1,5}))?)$)",
        "* or an http or https origin without a path, such as https://app.example.com or https://*.example.com:8443";
    WELL_KNOWN_CA = r"^(System|([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]))$",
        "System, or a name with a domain, such as example.com/roots";
    URI = r"^(([^:/?#]+):)(//([^/?#]*))([^?#]*)(\?([^#]*))?(#(.*))?",
        "an absolute URI such as spiffe://cluster.local/ns/default/sa/app";
    IP_ADDRESS = r"^((25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)\.){3}(25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)$|^(([0-9a-fA-F]{1,4}:){1,7}[0-9a-fA-F]{1,4}|::|(([0-9a-fA-F]{1,4}:){0,5})?(:[0-9a-fA-F]{1,4}){1,2})$",
        "an IP address such as 192.0.2.1 or 2001:db8::1";
    CONDITION_TYPE = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$",
        "a condition type such as Accepted or example.com/Ready";
    CONDITION_REASON = r"^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$",
        "a reason such as BackendNotFound: one word, beginning with a letter";
    // No leap seconds: the API server rejects second 60.
    DATE_TIME = r"^\d{4}-\d{2}-\d{2}[tT]\d{2}:\d{2}:[0-5]\d(\.\d+)?([zZ]|[+-]\d{2}:\d{2})$",
        "a time such as 2026-01-02T03:04:05Z";
    BASE64 = r"^(?:[A-Za-z0-9+/]{4})*[A-Za-z0-9+/]{2}(?:[A-Za-z0-9+/]{2}|[A-Za-z0-9+/]=|==)$",
        "bytes in Base64";
    QUANTITY = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$",
        "a quantity such as 100m, 1.5 or 512Mi";
    WHOLE_QUANTITY = r"^[1-9]+[0-9]*([EPTGMK]i|[EPTGMk])?$",
        "a whole number above 0, optionally with a suffix such as k, Ki, M or Mi";
    MODULE_NAME = r"^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$",
        "lower case letters, digits, - and ., with a letter or digit at both ends";
    ABSOLUTE_PATH = r"^/.*",
        "an absolute path";
    SHA256 = r"^[a-f0-9]{64}$",
        "a SHA-256 digest: 64 hexadecimal digits in lower case";
    HTTP_URL = r"^https?://[^/?#]+(?:[/?#].*)?$",
        "a URL that begins with http:// or https://";
    MMDB_FILE = r"^.*\.mmdb$",
        "a path that ends in .mmdb";
    AUTHORITY = r"^[^\x00\n\r]*$",
        "text without line breaks or NUL characters";
    IMAGE = r"^[a-zA-Z0-9._-]+(:[0-9]+)?(/[a-zA-Z0-9._/-]+)?(:[a-zA-Z0-9._-]+)?(@sha256:[a-z0-9]+)?$",
        "an image such as registry.example.com/proxy:1.0";
    IMAGE_REPOSITORY = r"^[a-zA-Z0-9._-]+(:[0-9]+)?[a-zA-Z0-9._/-]+$",
        "an image without a tag, such as registry.example.com/proxy";
    CLUSTER_STAT_NAME = r"^([^%]|%(ROUTE_NAME|ROUTE_NAMESPACE|ROUTE_KIND|ROUTE_RULE_NAME|ROUTE_RULE_NUMBER|BACKEND_REFS)%)*$",
        "a name whose operators describe the route or its backends";
    IPV4 = r"^((25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)\.){3}(25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)$",
        "an IPv4 address such as 192.0.2.1";
    CIDR = r"((25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)\.(25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)\.(25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)\.(25[0-5]|2[0-4][0-9]|[01]?[0-9][0-9]?)\/([0-9]+))|((([0-9a-fA-F]{1,4}:){7,7}[0-9a-fA-F]{1,4}|([0-9a-fA-F]{1,4}:){1,7}:|([0-9a-fA-F]{1,4}:){1,6}:[0-9a-fA-F]{1,4}|([0-9a-fA-F]{1,4}:){1,5}(:[0-9a-fA-F]{1,4}){1,2}|([0-9a-fA-F]{1,4}:){1,4}(:[0-9a-fA-F]{1,4}){1,3}|([0-9a-fA-F]{1,4}:){1,3}(:[0-9a-fA-F]{1,4}){1,4}|([0-9a-fA-F]{1,4}:){1,2}(:[0-9a-fA-F]{1,4}){1,5}|[0-9a-fA-F]{1,4}:((:[0-9a-fA-F]{1,4}){1,6})|:((:[0-9a-fA-F]{1,4}){1,7}|:)|fe80:(:[0-9a-fA-F]{0,4}){0,4}%[0-9a-zA-Z]{1,}|::(ffff(:0{1,4}){0,1}:){0,1}((25[0-5]|(2[0-4]|1{0,1}[0-9]){0,1}[0-9])\.){3,3}(25[0-5]|(2[0-4]|1{0,1}[0-9]){0,1}[0-9])|([0-9a-fA-F]{1,4}:){1,4}:((25[0-5]|(2[0-4]|1{0,1}[0-9]){0,1}[0-9])\.){3,3}(25[0-5]|(2[0-4]|1{0,1}[0-9]){0,1}[0-9]))\/([0-9]+))",
        "a CIDR such as 192.0.2.0/24 or 2001:db8::/32";
    LETTERS_DIGITS_HYPHENS = r"^[A-Za-z0-9-]+$",
        "letters, digits and -";
    SINGLE_LINE = r"^[^\r\n\x00]*$",
        "text without line breaks or NUL characters";
    TELEMETRY_NAME = r"^[a-zA-Z0-9_.:/-]+$",
        "letters, digits, _, ., :, / and -";
    SPAN_NAME = r"^[a-zA-Z0-9_.:/-]+( [a-zA-Z0-9_.:/-]+)*$",
        "words of letters, digits, _, ., :, / and -, separated by single spaces";
    ATTRIBUTE_KEY = r"^[a-z0-9_.-]+$",
        "an attribute key such as http.request.method";
    POLICY_ORIGIN = r"^(\*|[A-Za-z][A-Za-z0-9+.-]*:\/\/(\*|(\*\.)?(([\w-]+\.?)+)?[\w-]+)(:\d{1,5})?)$",
        "* or an origin without a path, such as https://app.example.com or https://*.example.com:8443";
    ISSUER = r"^https://[^/?#@]+(/[^?#]*)?$",
        "an https URL without user information, query or fragment, such as https://login.example.com/realms/shop";

    // The looser form of `ISSUER`, which also accepts what the CRDs of earlier releases do.
    ISSUER_OF_ANY_RELEASE = r"^https?://[^/?#@]+(/[^?#]*)?$",
        "an http or https URL without user information, query or fragment, such as https://login.example.com/realms/shop";
    COUNTRY_CODE = r"^[A-Za-z]{2}$",
        "a country code of two letters, such as DE";
    ENVOY_ATTRIBUTE = r"^(connection\.|source\.|destination\.|request\.|response\.|upstream\.|xds\.route_)[a-z_1-9]*$",
        "an attribute of connection, source, destination, request, response or upstream, such as request.path, or of xds.route_";
    WASM_URL = r"^((https?:)(\/\/\/?)([\w]*(?::[\w]*)?@)?([\d\w\.-]+)(?::(\d+))?)?([\/\\\w\.()-]*)?(?:([?][^#]*)?(#.*)?)*",
        "the URL of a module, such as https://example.com/filter.wasm";
    GRPC_SERVICE = r"^(?i)\.?[a-z_][a-z_0-9]*(\.[a-z_][a-z_0-9]*)*$",
        "a gRPC service such as shop.v1.Cart";
    GRPC_METHOD = r"^[A-Za-z_][A-Za-z_0-9]*$",
        "a gRPC method such as AddItem";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pattern_compiles() {
        for pattern in ALL {
            assert!(pattern.regex().is_some(), "{}", pattern.source);
        }
    }

    #[test]
    fn a_mismatch_is_described_without_a_regular_expression() {
        for pattern in ALL {
            let message = crate::InvalidText::Pattern { pattern: pattern.source }.to_string();
            assert_eq!(message, format!("must be {}", pattern.description));
            assert!(!message.contains(['^', '$', '[', '\\', '|']), "{message}");
        }
    }

    /// The protocol pattern's second alternative has no `^`, so an API server accepts any prefix.
    #[test]
    fn a_missing_anchor_admits_what_it_admits_upstream() {
        assert!(PROTOCOL.matches("!!x.com/bar"));
        assert!(!PROTOCOL.matches("!!x.com/"));
    }
}
