//! Reads the directives of one block of an nginx snippet.
//!
//! A method that reads a directive returns `None` if it cannot. It may have reported why. If it has not, the directive is
//! reported as not supported.

use std::sync::Arc;

use portcullis_api::ingress::snippet::Directive as SnippetDirective;
use portcullis_model::{
    Action, AuthorizationAction, Directive, Forward, HeaderModifier, HeaderValue, ResponseEdit, Target,
    Template, WeightedBackend,
};

use super::{
    ErrorTarget, Snippet, cookie_flags, nested_locations, report_unsupported, rewrite_module, words,
};
use crate::attachment::ingress::access::{address_rule, read_limit_status, size};
use crate::attachment::ingress::backend_tls::host_name;
use crate::attachment::ingress::error_pages::statuses;
use crate::attachment::ingress::gateway_owner::may_skip_access_log;
use crate::attachment::ingress::headers::{BackendHost, header_name, read_template};
use crate::attachment::ingress::paths::Location;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};
use crate::attachment::ingress::responses::{fixed_response, is_url};
use crate::attachment::ingress::{client_header, request_limits};
use crate::base::engine::Capability;
use crate::references::backends::ServiceCluster;

/// Where a block stands, which decides what it may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Context {
    Server,
    /// The location that ingress-nginx makes of a path.
    Path,
    /// A location in a server snippet.
    Location,
    /// `if`, or a named location.
    Conditional,
    LimitExcept,
}

/// Adds directives to a `Snippet`.
pub(super) struct BlockReader<'r, 'a> {
    pub(super) reader: &'r mut AnnotationReader<'a>,
    /// The annotation or ConfigMap key that holds the block, at which problems are reported.
    pub(super) setting: &'r Setting<'r>,
    pub(super) context: Context,
    pub(super) snippet: &'r mut Snippet,
}

impl BlockReader<'_, '_> {
    /// Reads the directives of a block. It goes on after an error, so that all errors are reported.
    pub(super) fn read(&mut self, block: &[SnippetDirective]) {
        for directive in block {
            let earlier_errors = self.reader.validator.error_count();
            let result = match &directive.block {
                Some(inner) => self.block_directive(&words(directive), inner),
                None => self.simple_directive(&words(directive)),
            };
            if result.is_none() && self.reader.validator.error_count() == earlier_errors {
                report_unsupported(&mut self.reader.validator, &self.setting.path, directive);
            }
        }
    }

    /// Completes a block once all of its directives are read.
    ///
    /// Envoy cannot run directives, apart from simple edits of the response (`Directive::is_basic_edit`). So if the block's
    /// directives are only fixed headers and responses, they are converted to a form that Envoy supports too. If the engine
    /// is Envoy, any other directive that remains is an error, and so is an `error_page`.
    pub(super) fn finish(&mut self) {
        // Nested locations have become conditions. Put them first, in the order in which nginx tries locations.
        let mut nested = std::mem::take(&mut self.snippet.nested_locations);
        nested.sort_by_key(|(precedence, _)| *precedence);
        self.snippet.directives.splice(..0, nested.into_iter().map(|(_, directive)| directive));

        if let Some(FixedEffects { headers, action }) = fixed_effects(&self.snippet.directives) {
            self.snippet.directives.clear();
            self.snippet.headers.response.extend(headers);
            if action.is_some() {
                self.snippet.action = action;
            }
        }

        let has_only_basic_edits = self.snippet.directives.iter().all(Directive::is_basic_edit);
        if !has_only_basic_edits || !self.snippet.error_pages.is_empty() {
            self.reader.require_native_for(self.setting, native_only_part(self.snippet));
        }
    }

    /// Reads an inner block into a snippet of its own.
    fn nested(&mut self, context: Context, block: &[SnippetDirective]) -> Snippet {
        let mut snippet = Snippet::default();
        let mut inner =
            BlockReader { reader: self.reader, setting: self.setting, context, snippet: &mut snippet };
        inner.read(block);

        // An `if`, a named location and `limit_except` are not completed by themselves: their content becomes part of the
        // enclosing block.
        if context == Context::Location {
            inner.finish();
        }
        snippet
    }

    /// Reads a directive that has a block. `words` are those before the block.
    fn block_directive(&mut self, words: &[&str], block: &[SnippetDirective]) -> Option<()> {
        match (words, self.context) {
            (_, Context::LimitExcept) => return None,
            (["if", condition @ ..], _) => {
                let block = self.nested(Context::Conditional, block).directives;
                let conditional = rewrite_module::conditional(self.reader, self.setting, condition, block)?;
                self.snippet.directives.push(conditional);
            }
            (["location", name], Context::Server) if name.starts_with('@') => {
                let block = self.nested(Context::Conditional, block).directives;
                self.snippet.named_locations.insert((*name).to_owned(), block);
            }
            (["location", arguments @ ..], Context::Server) => {
                let inner = self.nested(Context::Location, block);
                let location = self.reader.valid(self.setting, Location::from_snippet(arguments))?;
                self.snippet.locations.push((location, inner));
            }
            (["location", arguments @ ..], Context::Path) => {
                let (content, status) = nested_locations::content(block)?;
                let mut block = self.nested(Context::Conditional, &content).directives;
                block.push(Directive::Return(status, Template::default()));
                let location = nested_locations::conditional(self.reader, self.setting, arguments, block)?;
                self.snippet.nested_locations.push(location);
            }
            (["limit_except", methods @ ..], Context::Path | Context::Location)
                if !methods.is_empty() && self.snippet.limit_except.is_none() =>
            {
                let mut listed_methods: Vec<Arc<str>> =
                    methods.iter().map(|method| method.to_ascii_uppercase().into()).collect();
                // In nginx, allowing GET also allows HEAD.
                if methods.iter().any(|method| method.eq_ignore_ascii_case("GET")) {
                    listed_methods.push("HEAD".into());
                }
                let rules = self.nested(Context::LimitExcept, block).addresses;
                self.snippet.limit_except = Some((listed_methods, rules));
            }
            _ => return None,
        }
        Some(())
    }

    /// Reads a directive without a block.
    fn simple_directive(&mut self, words: &[&str]) -> Option<()> {
        let reader = &mut *self.reader;
        let setting = self.setting;
        match *words {
            [name @ ("allow" | "deny"), text] if self.context != Context::Conditional => {
                self.allow_or_deny(name, text)?;
            }

            // `limit_except` may have nothing but `allow` and `deny`.
            _ if self.context == Context::LimitExcept => return None,
            ["return" | "rewrite" | "set", ..] => {
                self.snippet.directives.push(rewrite_module::directive(reader, setting, words)?);
            }
            ["add_header", name, value] | ["add_header", name, value, "always"] => {
                self.response_header(name, value, HeaderChange::Add)?;
            }
            ["default_type", value] if matches!(self.context, Context::Location | Context::Conditional) => {
                self.response_header("content-type", value, HeaderChange::Set)?;
            }
            ["default_type", _] => {
                reader.validator.partly_ignored(&setting.path, "the directive default_type has no effect");
            }
            ["proxy_hide_header", name] => {
                let edit = ResponseEdit::Set(header_name(reader, setting, name)?, Template::default());
                // Setting the empty value removes the header. That must hide only the header from the backend, and not one that
                // the snippet adds. So it runs first.
                self.snippet.directives.insert(0, Directive::Response(edit));
            }
            [name @ ("more_set_headers" | "more_clear_headers"), ref lines @ ..] => {
                for (header, value) in header_lines(name, lines)? {
                    self.response_header(header, value, HeaderChange::Set)?;
                }
            }
            [name @ ("more_set_input_headers" | "more_clear_input_headers"), ref lines @ ..]
                if self.context == Context::Conditional =>
            {
                for (header, value) in header_lines(name, lines)? {
                    let header = header_name(reader, setting, header)?;
                    let value = rewrite_module::parse_with_groups(reader, setting, value)?;
                    self.snippet.directives.push(Directive::RequestHeader(header, value));
                }
            }

            // No other directive may stand in `if` or in a named location.
            _ if self.context == Context::Conditional => return None,
            ["proxy_cookie_flags", name, ref flags @ ..] => self.cookie_flags(name, flags),
            _ => self.option_directive(words)?,
        }
        Some(())
    }

    /// Reads `allow` or `deny`.
    fn allow_or_deny(&mut self, directive: &str, text: &str) -> Option<()> {
        let action =
            if directive == "allow" { AuthorizationAction::Allow } else { AuthorizationAction::Deny };
        let rule = address_rule(self.reader, &Setting { text, path: self.setting.path.clone() }, action)?;
        self.snippet.addresses.push(rule);
        Some(())
    }

    /// Reads `proxy_cookie_flags`.
    fn cookie_flags(&mut self, name: &str, flags: &[&str]) {
        if let Some(edit) = cookie_flags::edit(name, flags) {
            self.snippet.directives.push(Directive::Response(edit));

            // `proxy_cookie_flags off` asks for no change, so it needs no warning.
        } else if name != "off" {
            let problem =
                "proxy_cookie_flags has no effect, unless it names a cookie and only adds attributes";
            self.reader.validator.partly_ignored(&self.setting.path, problem);
        }
    }

    /// Reads a directive that sets an option of its block. None of these can stand in `if` or in a named location.
    fn option_directive(&mut self, words: &[&str]) -> Option<()> {
        let reader = &mut *self.reader;
        let snippet = &mut *self.snippet;
        let setting = self.setting;
        match *words {
            ["proxy_set_header" | "grpc_set_header", _, _] if self.context == Context::Server => {
                reader.validator.partly_ignored(
                    &setting.path,
                    "as in ingress-nginx, no path inherits proxy_set_header from the server",
                );
            }
            ["proxy_set_header" | "grpc_set_header", name, value] => {
                snippet.headers.set_request(reader, setting, name, value)?;
            }
            [name @ ("more_set_input_headers" | "more_clear_input_headers"), ref lines @ ..]
                if self.context != Context::Server =>
            {
                for (header, value) in header_lines(name, lines)? {
                    snippet.headers.set_request(reader, setting, header, value)?;
                }
            }
            ["auth_request_set", name, value] if self.context == Context::Path => {
                // Only a header of the authentication service's response can be assigned.
                let variable_suffix = value.strip_prefix("$upstream_http_")?;
                let header = header_name(reader, setting, &variable_suffix.replace('_', "-"))?;
                snippet.auth_variables.push((rewrite_module::variable_name(name)?, header));
            }
            ["sub_filter" | "sub_filter_once" | "sub_filter_types", ..] => {
                snippet.sub_filters.read(reader, setting, words)?;
            }
            ["gzip" | "gzip_min_length" | "gzip_types", ..] if self.context != Context::Location => {
                snippet.gzip.read(reader, setting, words)?;
            }
            ["access_log", "off"] if reader.validator.view.engine().has(Capability::AllNginxSettings) => {
                snippet.skips_access_log = may_skip_access_log(reader, setting);
            }
            ["client_max_body_size", text] => snippet.body_limit = Some(size(text)?),
            ["error_page", ref arguments @ .., target] => self.error_page(arguments, target)?,
            ["proxy_intercept_errors", flag @ ("on" | "off")] => {
                snippet.intercepts_errors = Some(flag == "on");
            }
            ["proxy_pass", url] if self.context == Context::Location => self.proxy_pass(url)?,
            ["proxy_ssl_name" | "grpc_ssl_name", name] if self.context != Context::Location => {
                snippet.backend_name = Some(host_name(name)?);
            }
            ["limit_req", ref parameters @ ..] => {
                request_limits::add(reader, setting, parameters, &mut snippet.request_limits)?;
            }
            ["limit_req_status", text] => {
                snippet.limit_status =
                    read_limit_status(reader, &Setting { text, path: setting.path.clone() });
            }
            ["real_ip_header", source] => self.real_ip_header(source)?,
            ["modsecurity", "on"] | ["modsecurity_rules" | "modsecurity_rules_file", _] => {
                reader.class.waf.report_setting(&mut reader.validator, &setting.path);
            }
            // These only state what we do anyway.
            ["real_ip_recursive", "on"] | ["modsecurity" | "proxy_ssl_verify" | "proxy_redirect", "off"] => {}
            _ => return None,
        }
        Some(())
    }

    fn real_ip_header(&mut self, source: &str) -> Option<()> {
        if client_header::changes_nothing(self.reader, self.setting, source) {
            return Some(());
        }
        // In a location, nginx would use this header only for requests in which the server's header gives no address. We do not
        // reproduce that.
        if self.context != Context::Server {
            let problem = "real_ip_header works only for a whole host: put it into server-snippet, outside any location";
            return self.reader.invalid(self.setting, problem);
        }
        self.snippet.client_header = Some(client_header::read(self.reader, self.setting, source)?);
        Some(())
    }

    /// Adds the edit of a response header. A response has only one `Content-Type`, so that is always replaced.
    fn response_header(&mut self, name: &str, value: &str, change: HeaderChange) -> Option<()> {
        let name = header_name(self.reader, self.setting, name)?;
        let value = read_template(self.reader, self.setting, value.trim())?;
        let edit = if change == HeaderChange::Add && name.as_str() != "content-type" {
            ResponseEdit::Add(name, value)
        } else {
            ResponseEdit::Set(name, value)
        };
        self.snippet.directives.push(Directive::Response(edit));
        Some(())
    }

    /// Reads `error_page STATUS.. [=[NEW_STATUS]] TARGET`. The target must be a URL, or a named location after a bare `=`.
    fn error_page(&mut self, arguments: &[&str], target: &str) -> Option<()> {
        let new_status = arguments.last()?.strip_prefix('=');
        let statuses = statuses(arguments.iter().copied().filter(|word| !word.starts_with('=')))?;

        let target = if is_url(target) {
            let status = match new_status.map(str::parse) {
                Some(Ok(status)) if Directive::REDIRECT_STATUSES.contains(&status) => status,
                _ => 302,
            };
            let url = read_template(self.reader, self.setting, target)?;
            ErrorTarget::Redirect(Directive::Return(status, url))
        } else if target.starts_with('@') && new_status == Some("") {
            ErrorTarget::Named(target.to_owned())
        } else {
            return None;
        };
        self.snippet.error_pages.push((statuses, target));
        Some(())
    }

    /// Reads `proxy_pass`, whose URL may have neither a path nor variables.
    fn proxy_pass(&mut self, url: &str) -> Option<()> {
        let (_, authority) = url.split_once("://")?;
        if authority.contains(['/', '$', '?']) {
            return None;
        }

        let ServiceCluster { cluster, origin, port, .. } =
            ServiceCluster::from_url(&mut self.reader.validator, &self.setting.path, url)?;
        let target = Target::Cluster(cluster);
        let backend = WeightedBackend {
            origin,
            port,
            weight: 1,
            target,
            filters: Vec::new(),
            is_fallback: false,
            fallback_level: 0,
        };
        self.snippet.action = Some(Action::Forward(Forward { backends: vec![backend] }));

        // As in nginx, the backend gets the URL's authority as its Host, unless the location sets another.
        let url_host = BackendHost::Fixed(HeaderValue::new(authority.as_bytes())?);
        self.snippet.headers.host.get_or_insert(url_host);
        Some(())
    }
}

/// Whether a directive adds a response header and keeps those of the same name, or replaces them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HeaderChange {
    Add,
    Set,
}

/// The effects of directives in a form that both engines support.
struct FixedEffects {
    headers: Vec<HeaderModifier>,
    /// The response of the first `return`.
    action: Option<Action>,
}

/// Converts `directives` to `FixedEffects`. `None` unless each one is a fixed response header, or a `return` with a fixed
/// response.
fn fixed_effects(directives: &[Directive]) -> Option<FixedEffects> {
    let mut effects = FixedEffects { headers: Vec::new(), action: None };
    for directive in directives {
        match directive {
            Directive::Response(edit) => effects.headers.push(fixed_header(edit)?),
            Directive::Return(status, text) => {
                let response = fixed_response(*status, text)?;
                effects.action.get_or_insert(response);
            }
            _ => return None,
        }
    }
    Some(effects)
}

/// Parses the `Name: value` arguments of a directive of nginx's headers-more module, such as `more_set_headers`. For a
/// `more_clear_` directive, the values are empty. `None` if there is an option, such as `-s`, which we do not support.
fn header_lines<'l>(directive: &str, lines: &[&'l str]) -> Option<Vec<(&'l str, &'l str)>> {
    let clears = directive.contains("clear");
    let mut headers = Vec::new();
    for line in lines {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        if name.starts_with('-') {
            return None;
        }
        headers.push((name.trim(), if clears { "" } else { value.trim() }));
    }
    Some(headers)
}

/// The modifier for an edit that sets or adds a header. `None` for any other edit, and for a value with variables.
fn fixed_header(edit: &ResponseEdit) -> Option<HeaderModifier> {
    let (ResponseEdit::Set(name, template) | ResponseEdit::Add(name, template)) = edit else { return None };
    let value = HeaderValue::new(template.to_text()?.as_bytes())?;
    let is_empty = template.0.is_empty();

    // Adding an empty value does nothing, and setting one removes the header.
    let mut modifier = HeaderModifier::default();
    match edit {
        ResponseEdit::Add(..) if is_empty => {}
        ResponseEdit::Add(..) => modifier.add.push((name.clone(), value)),
        _ if is_empty => modifier.remove.push(name.clone()),
        _ => modifier.set.push((name.clone(), value)),
    }
    Some(modifier)
}

/// How a message names the part of a block that Envoy does not support.
fn native_only_part(snippet: &Snippet) -> &'static str {
    for directive in &snippet.directives {
        match directive {
            Directive::If { .. } => return "its `if` or nested `location`",
            Directive::Set(..) => return "its `set`",
            Directive::Rewrite { .. } => return "its `rewrite`",
            _ => {}
        }
    }
    if snippet.error_pages.is_empty() { "it" } else { "its `error_page`" }
}
