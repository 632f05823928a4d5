//! Reads the directives of one block.

use portcullis_api::ingress::snippet::Directive as Source;
use portcullis_model::{
    Action, AuthorizationAction, Directive, Forward, HeaderModifier, HeaderValue, ResponseEdit, Target,
    Template, WeightedBackend,
};

use super::{ErrorTarget, Snippet, cookie_flags, nested_locations, report_other, rewrite_module, words};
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

pub(super) struct BlockReader<'r, 'a> {
    pub(super) reader: &'r mut AnnotationReader<'a>,
    pub(super) at: &'r Setting<'r>,
    pub(super) context: Context,
    pub(super) snippet: &'r mut Snippet,
}

impl BlockReader<'_, '_> {
    /// Goes on after an error, so that all are reported.
    pub(super) fn read(&mut self, block: &[Source]) {
        for directive in block {
            let errors = self.reader.validator.error_count();
            let result = match &directive.block {
                Some(inner) => self.block_directive(&words(directive), inner),
                None => self.simple_directive(&words(directive)),
            };
            if result.is_none() && errors == self.reader.validator.error_count() {
                report_other(&mut self.reader.validator, &self.at.path, directive);
            }
        }
    }

    /// Replaces directives that do not depend on conditions with what both engines have.
    pub(super) fn finish(&mut self) {
        let mut nested = std::mem::take(&mut self.snippet.nested_locations);
        nested.sort_by_key(|(precedence, _)| *precedence);
        self.snippet.directives.splice(..0, nested.into_iter().map(|(_, directive)| directive));
        let mut headers = Vec::new();
        let mut action = None;
        let lowered = self.snippet.directives.iter().try_for_each(|directive| {
            match directive {
                Directive::Response(edit) => headers.push(fixed_header(edit)?),
                Directive::Return(status, text) => _ = action.get_or_insert(fixed_response(*status, text)?),
                _ => return None,
            }
            Some(())
        });
        if lowered.is_some() {
            self.snippet.directives.clear();
            self.snippet.headers.response.extend(headers);
            self.snippet.action = action.or(self.snippet.action.take());
        }
        if !self.snippet.directives.iter().all(Directive::is_basic_edit)
            || !self.snippet.error_pages.is_empty()
        {
            self.reader.require_native_for(self.at, native_only_part(self.snippet));
        }
    }

    fn nested(&mut self, context: Context, block: &[Source]) -> Snippet {
        let mut snippet = Snippet::default();
        let mut inner = BlockReader { reader: self.reader, at: self.at, context, snippet: &mut snippet };
        inner.read(block);
        if context == Context::Location {
            inner.finish();
        }
        snippet
    }

    fn block_directive(&mut self, words: &[&str], block: &[Source]) -> Option<()> {
        match (words, self.context) {
            (_, Context::LimitExcept) => return None,
            (["if", condition @ ..], _) => {
                let block = self.nested(Context::Conditional, block).directives;
                self.snippet.directives.push(rewrite_module::conditional(
                    self.reader,
                    self.at,
                    condition,
                    block,
                )?);
            }
            (["location", name], Context::Server) if name.starts_with('@') => {
                let block = self.nested(Context::Conditional, block).directives;
                self.snippet.named_locations.insert((*name).to_owned(), block);
            }
            (["location", arguments @ ..], Context::Server) => {
                let inner = self.nested(Context::Location, block);
                self.snippet
                    .locations
                    .push((self.reader.valid(self.at, Location::from_snippet(arguments))?, inner));
            }
            (["location", arguments @ ..], Context::Path) => {
                let (content, status) = nested_locations::content(block)?;
                let mut block = self.nested(Context::Conditional, &content).directives;
                block.push(Directive::Return(status, Template::default()));
                let location = nested_locations::conditional(self.reader, self.at, arguments, block)?;
                self.snippet.nested_locations.push(location);
            }
            (["limit_except", methods @ ..], Context::Path | Context::Location)
                if !methods.is_empty() && self.snippet.limit_except.is_none() =>
            {
                let head = methods.iter().any(|method| method.eq_ignore_ascii_case("GET")).then_some(&"HEAD");
                let methods =
                    methods.iter().chain(head).map(|method| method.to_ascii_uppercase().into()).collect();
                self.snippet.limit_except =
                    Some((methods, self.nested(Context::LimitExcept, block).addresses));
            }
            _ => return None,
        }
        Some(())
    }

    fn simple_directive(&mut self, words: &[&str]) -> Option<()> {
        let reader = &mut *self.reader;
        let at = self.at;
        match *words {
            [name @ ("allow" | "deny"), text] if self.context != Context::Conditional => {
                self.address(name, text)?;
            }
            _ if self.context == Context::LimitExcept => return None,
            ["return" | "rewrite" | "set", ..] => {
                self.snippet.directives.push(rewrite_module::directive(reader, at, words)?);
            }
            ["add_header", name, value] | ["add_header", name, value, "always"] => {
                self.header(name, value, true)?;
            }
            ["default_type", value] if matches!(self.context, Context::Location | Context::Conditional) => {
                self.header("content-type", value, false)?;
            }
            ["default_type", _] => {
                reader.validator.partly_ignored(&at.path, "the directive default_type has no effect");
            }
            ["proxy_hide_header", name] => {
                let edit = ResponseEdit::Set(header_name(reader, at, name)?, Default::default());
                // It hides only the backend's, so it precedes the headers that are added.
                self.snippet.directives.insert(0, Directive::Response(edit));
            }
            [name @ ("more_set_headers" | "more_clear_headers"), ref lines @ ..] => {
                for (header, value) in header_lines(name, lines)? {
                    self.header(header, value, false)?;
                }
            }
            [name @ ("more_set_input_headers" | "more_clear_input_headers"), ref lines @ ..]
                if self.context == Context::Conditional =>
            {
                for (header, value) in header_lines(name, lines)? {
                    let header = header_name(reader, at, header)?;
                    let value = rewrite_module::with_groups(reader, at, value)?;
                    self.snippet.directives.push(Directive::RequestHeader(header, value));
                }
            }
            _ if self.context == Context::Conditional => return None,
            ["proxy_cookie_flags", name, ref flags @ ..] => self.cookie_flags(name, flags),
            _ => self.setting(words)?,
        }
        Some(())
    }

    fn address(&mut self, directive: &str, text: &str) -> Option<()> {
        let action =
            if directive == "allow" { AuthorizationAction::Allow } else { AuthorizationAction::Deny };
        let rule = address_rule(self.reader, &Setting { text, path: self.at.path.clone() }, action)?;
        self.snippet.addresses.push(rule);
        Some(())
    }

    fn cookie_flags(&mut self, name: &str, flags: &[&str]) {
        if let Some(edit) = cookie_flags::edit(name, flags) {
            self.snippet.directives.push(Directive::Response(edit));
        } else if name != "off" {
            let problem =
                "proxy_cookie_flags has no effect, unless it names a cookie and only adds attributes";
            self.reader.validator.partly_ignored(&self.at.path, problem);
        }
    }

    /// The directives that cannot stand in `if`.
    fn setting(&mut self, words: &[&str]) -> Option<()> {
        let reader = &mut *self.reader;
        let snippet = &mut *self.snippet;
        let at = self.at;
        match *words {
            ["proxy_set_header" | "grpc_set_header", _, _] if self.context == Context::Server => {
                reader.validator.partly_ignored(
                    &at.path,
                    "as in ingress-nginx, no path inherits proxy_set_header from the server",
                );
            }
            ["proxy_set_header" | "grpc_set_header", name, value] => {
                snippet.headers.set_request(reader, at, name, value)?;
            }
            [name @ ("more_set_input_headers" | "more_clear_input_headers"), ref lines @ ..]
                if self.context != Context::Server =>
            {
                for (header, value) in header_lines(name, lines)? {
                    snippet.headers.set_request(reader, at, header, value)?;
                }
            }
            ["auth_request_set", name, value] if self.context == Context::Path => {
                let header =
                    header_name(reader, at, &value.strip_prefix("$upstream_http_")?.replace('_', "-"))?;
                snippet.auth_variables.push((rewrite_module::variable_name(name)?, header));
            }
            ["sub_filter" | "sub_filter_once" | "sub_filter_types", ..] => {
                snippet.sub_filters.read(reader, at, words)?;
            }
            ["gzip" | "gzip_min_length" | "gzip_types", ..] if self.context != Context::Location => {
                snippet.gzip.read(reader, at, words)?;
            }
            ["access_log", "off"] if reader.validator.view.engine().has(Capability::AllNginxSettings) => {
                snippet.skips_access_log = may_skip_access_log(reader, at);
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
                request_limits::add(reader, at, parameters, &mut snippet.request_limits)?;
            }
            ["limit_req_status", text] => {
                snippet.limit_status = read_limit_status(reader, &Setting { text, path: at.path.clone() });
            }
            ["real_ip_header", source] => self.real_ip_header(source)?,
            ["modsecurity", "on"] | ["modsecurity_rules" | "modsecurity_rules_file", _] => {
                reader.class.waf.report_setting(&mut reader.validator, &at.path);
            }
            // The defaults.
            ["real_ip_recursive", "on"] | ["modsecurity" | "proxy_ssl_verify" | "proxy_redirect", "off"] => {}
            _ => return None,
        }
        Some(())
    }

    fn real_ip_header(&mut self, source: &str) -> Option<()> {
        if client_header::changes_nothing(self.reader, self.at, source) {
            return Some(());
        }
        // In a location, nginx would read it only for the requests in which the server's header names no client.
        if self.context != Context::Server {
            let problem = "real_ip_header works only for a whole host: put it into server-snippet, outside any location";
            return self.reader.invalid(self.at, problem);
        }
        self.snippet.client_header = Some(client_header::read(self.reader, self.at, source)?);
        Some(())
    }

    fn header(&mut self, name: &str, value: &str, is_added: bool) -> Option<()> {
        let name = header_name(self.reader, self.at, name)?;
        let edit =
            if is_added && name.as_str() != "content-type" { ResponseEdit::Add } else { ResponseEdit::Set };
        self.snippet
            .directives
            .push(Directive::Response(edit(name, read_template(self.reader, self.at, value.trim())?)));
        Some(())
    }

    fn error_page(&mut self, arguments: &[&str], target: &str) -> Option<()> {
        let new_status = arguments.last()?.strip_prefix('=');
        let statuses = statuses(arguments.iter().copied().filter(|word| !word.starts_with('=')))?;
        let target = if is_url(target) {
            let status = new_status
                .and_then(|text| text.parse().ok())
                .filter(|status| Directive::REDIRECT_STATUSES.contains(status));
            ErrorTarget::Redirect(Directive::Return(
                status.unwrap_or(302),
                read_template(self.reader, self.at, target)?,
            ))
        } else if target.starts_with('@') && new_status == Some("") {
            ErrorTarget::Named(target.to_owned())
        } else {
            return None;
        };
        self.snippet.error_pages.push((statuses, target));
        Some(())
    }

    fn proxy_pass(&mut self, url: &str) -> Option<()> {
        let (_, authority) = url.split_once("://").filter(|(_, rest)| !rest.contains(['/', '$', '?']))?;
        let ServiceCluster { cluster, origin, port, .. } =
            ServiceCluster::of_url(&mut self.reader.validator, &self.at.path, url)?;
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
        self.snippet.headers.host.get_or_insert(BackendHost::Fixed(HeaderValue::new(authority.as_bytes())?));
        Some(())
    }
}

/// The arguments of a directive of the headers-more module, unless it has options.
fn header_lines<'l>(directive: &str, lines: &[&'l str]) -> Option<Vec<(&'l str, &'l str)>> {
    let split = |line: &&'l str| {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        (!name.starts_with('-'))
            .then(|| (name.trim(), if directive.contains("clear") { "" } else { value.trim() }))
    };
    lines.iter().map(split).collect()
}

fn fixed_header(edit: &ResponseEdit) -> Option<HeaderModifier> {
    let (ResponseEdit::Set(name, value) | ResponseEdit::Add(name, value)) = edit else { return None };
    let header = (name.clone(), HeaderValue::new(value.to_text()?.as_bytes())?);
    let mut modifier = HeaderModifier::default();
    match (edit, value.0.is_empty()) {
        (ResponseEdit::Add(..), true) => {}
        (ResponseEdit::Add(..), false) => modifier.add.push(header),
        (_, true) => modifier.remove.push(header.0),
        (_, false) => modifier.set.push(header),
    }
    Some(modifier)
}

/// The directive that keeps a block from Envoy, for a message.
fn native_only_part(snippet: &Snippet) -> &'static str {
    let named = snippet.directives.iter().find_map(|directive| match directive {
        Directive::If { .. } => Some("its `if` or nested `location`"),
        Directive::Set(..) => Some("its `set`"),
        Directive::Rewrite { .. } => Some("its `rewrite`"),
        _ => None,
    });
    named.unwrap_or(if snippet.error_pages.is_empty() { "it" } else { "its `error_page`" })
}
