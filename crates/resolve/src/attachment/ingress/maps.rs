//! Translates the `map` and `geo` blocks of the ConfigMap's `http-snippet`. Each defines a variable by a lookup table.
//!
//! Our proxy has no such tables. So each one becomes a series of `set` and `if` directives, which is put at the start of
//! every server or location block that uses the variable. A `SnippetDirective` is a directive as written in the snippet,
//! and a `Directive` is one that the proxy runs.
//!
//! nginx evaluates such a variable later, when it is first read. Both ways give the same value only if the table's input
//! does not change in between. So an input that may change is an error.
//!
//! Source: the documentation of `ngx_http_map_module` and `ngx_http_geo_module`.

use std::sync::Arc;

use ipnet::{IpNet, Ipv4Net};
use portcullis_api::ingress::snippet::Directive as SnippetDirective;
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{Directive, Substitution, Template, TemplatePart, ValueTest};

use super::access::{client_address_problem, parse_network};
use super::paths::{capturing, escaped};
use super::reader::{AnnotationReader, Setting};
use super::snippets::{encoded_for_comparison, is_comparable, parse_with_groups, words};
use super::variables;

/// The most entries of a `map` or `geo` block. Only blocks whose variable is used are checked.
const MAX_ENTRIES: usize = 128;
/// The most maps that one server or location block may use, directly or through other maps.
const MAX_MAPS: usize = 8;
/// The error for a key that cannot be compared with the request's path. nginx decodes the path first, and we do not.
const ENCODED_KEY_ERROR: &str = "only a plain key for $uri alone can have spaces, or what is not ASCII";

/// Translates the maps that `template`, from `setting`, uses, and keeps the result for [`take_directives`]. Returns
/// `None` after reporting a map that we cannot evaluate exactly as nginx would.
pub(super) fn note_variables(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    template: &Template,
) -> Option<()> {
    let class = reader.class;
    for part in &template.0 {
        if let TemplatePart::Variable(name) = part
            && let Some(definition) = class.http_snippet.map(name)
            && !reader.uses.maps.iter().any(|(noted, _)| noted == name)
        {
            let directives = MapReader { reader, setting, name }.read(definition)?;
            reader.uses.maps.push((Arc::clone(name), directives));
        }
    }
    Some(())
}

/// The directives that set the variables noted since the last call. They must precede all others.
pub(super) fn take_directives(reader: &mut AnnotationReader<'_>) -> Vec<Directive> {
    std::mem::take(&mut reader.uses.maps).into_iter().flat_map(|(_, directives)| directives).collect()
}

/// Translates the block that defines one variable. A method that returns `None` has reported why.
struct MapReader<'r, 'a> {
    reader: &'r mut AnnotationReader<'a>,
    /// The annotation or ConfigMap key that uses the variable. Errors are reported there.
    setting: &'r Setting<'r>,
    /// The name of the variable.
    name: &'r Arc<str>,
}

impl MapReader<'_, '_> {
    /// The directives that set the variable as the `map` or `geo` block `definition` does.
    fn read(&mut self, definition: &SnippetDirective) -> Option<Vec<Directive>> {
        let name = self.name;
        self.reader.require_native_for(self.setting, &format!("${name} of the http-snippet"))?;
        let uses = &self.reader.uses;
        let reads_itself = uses.open_maps.contains(name);
        if reads_itself || uses.open_maps.len() + uses.maps.len() >= MAX_MAPS {
            return self.unsupported(&format!("it reads itself, or more than {MAX_MAPS} maps are used"));
        }
        if self.reader.variables.contains(name) {
            return self.unsupported("a snippet sets it too");
        }

        let block = definition.block.as_deref().unwrap_or_default();
        if block.len() > MAX_ENTRIES {
            return self.unsupported(&format!("it has more than {MAX_ENTRIES} entries"));
        }
        let Some(entries) = block.iter().map(key_and_value).collect::<Option<Vec<_>>>() else {
            return self.unsupported("it has more than keys with their values");
        };

        // A definition may use other maps, which leads back into this method. `open_maps` is the stack of the definitions being
        // read, by which a cycle is detected above.
        self.reader.uses.open_maps.push(Arc::clone(name));
        let directives = match *words(definition) {
            ["map", input, _] => self.map(input, &entries),
            ["geo", _] | ["geo", "$remote_addr", _] => self.geo(&entries),
            _ => self.unsupported("only a map, or a geo of the client's address, is supported"),
        };
        self.reader.uses.open_maps.pop();
        directives
    }

    /// Translates a `map`.
    ///
    /// In nginx, a plain key wins over a regular expression, and an earlier expression wins over a later one. Among our
    /// directives, the last `set` that runs wins. So the result has the default first, then the expressions in reverse order,
    /// and then the plain keys.
    fn map(&mut self, input: &str, entries: &[(&str, &str)]) -> Option<Vec<Directive>> {
        let input = variables::read(self.reader, self.setting, input)?;
        self.require_constant(&input)?;

        let mut default = Template::default();
        let mut expressions = Vec::new();
        let mut plain_keys = Vec::new();
        for &(key, text) in entries {
            if let Some(expression) = key.strip_prefix('~') {
                if !is_comparable(&input, expression) {
                    return self.unsupported(ENCODED_KEY_ERROR);
                }
                let value = parse_with_groups(self.reader, self.setting, text)?;
                self.require_constant(&value)?;
                let ignores_case = expression.starts_with('*');
                let pattern = expression.strip_prefix('*').unwrap_or(expression);
                let test = self.regex_test(pattern, ignores_case)?;
                expressions.insert(0, self.set_if(&input, test, value));
                continue;
            }

            let value = variables::read(self.reader, self.setting, text)?;
            self.require_constant(&value)?;
            if key == "default" {
                default = value;
            } else {
                // A backslash escapes a key that would otherwise be special, such as `default`.
                let key = key.strip_prefix('\\').unwrap_or(key);
                let Some(key) = encoded_for_comparison(&input, key) else {
                    return self.unsupported(ENCODED_KEY_ERROR);
                };

                // nginx ignores case when it compares plain keys.
                let ignores_case = true;
                let test = self.regex_test(&format!("^{}$", escaped(&key)), ignores_case)?;
                plain_keys.push(self.set_if(&input, test, value));
            }
        }

        // nginx tries no expression on an empty input.
        let is_empty = ValueTest::Equals(Template::default());
        let unless_empty = Directive::If { value: input, test: is_empty, invert: true, block: expressions };
        let mut directives = vec![Directive::Set(Arc::clone(self.name), default), unless_empty];
        directives.extend(plain_keys);
        Some(directives)
    }

    /// Translates a `geo` of the client's address. In nginx the narrowest matching network wins. Here the last `set` wins,
    /// so the networks are sorted from wide to narrow. Each is tested with a regular expression on the text of the address.
    fn geo(&mut self, entries: &[(&str, &str)]) -> Option<Vec<Directive>> {
        if let Some(problem) = client_address_problem(self.reader) {
            return self.unsupported(&problem);
        }

        let mut default = Template::default();
        let mut networks = Vec::new();
        for &(key, text) in entries {
            if text.contains(char::is_control) {
                return self.unsupported("a value has control characters");
            }
            let value = Template(vec![TemplatePart::Text(text.into())]);
            if key == "default" {
                default = value;
            } else if let Some(network) = parse_network(key) {
                networks.push((network, value));
            } else {
                return self.unsupported(&format!("{key:?} is neither an address nor a CIDR"));
            }
        }

        networks.sort_by_key(|(network, _)| network.prefix_len());
        let client = Template(vec![TemplatePart::ClientIp]);
        let mut directives = vec![Directive::Set(Arc::clone(self.name), default)];
        for (network, value) in networks {
            let expression = match network {
                IpNet::V4(network) => ipv4_expression(network),
                IpNet::V6(host) if host.prefix_len() == host.max_prefix_len() => format!("^{}$", host.addr()),
                IpNet::V6(_) => return self.unsupported("it has an IPv6 network"),
            };
            let ignores_case = false;
            let test = self.regex_test(&expression, ignores_case)?;
            directives.push(self.set_if(&client, test, value));
        }
        Some(directives)
    }

    /// The test whether a value contains a match of `expression`.
    fn regex_test(&mut self, expression: &str, ignores_case: bool) -> Option<ValueTest> {
        match capturing(expression, ignores_case) {
            Ok(pattern) => Some(ValueTest::Matches(pattern)),
            Err(error) => self.unsupported(&error.to_string()),
        }
    }

    /// The directive that sets the variable to `value` if `input` passes `test`.
    fn set_if(&self, input: &Template, test: ValueTest, value: Template) -> Directive {
        let block = vec![Directive::Set(Arc::clone(self.name), value)];
        Directive::If { value: input.clone(), test, invert: false, block }
    }

    /// Reports an error if a directive may change the value of a template during the request.
    fn require_constant(&mut self, template: &Template) -> Option<()> {
        if template.0.iter().any(|part| may_change(self.reader, part)) {
            return self.unsupported("the Ingress may change what it reads");
        }
        Some(())
    }

    /// Reports the error "$NAME of the http-snippet cannot be used: REASON", and returns `None`.
    fn unsupported<T>(&mut self, reason: &str) -> Option<T> {
        let name = self.name;
        self.reader
            .invalid(self.setting, format_args!("${name} of the http-snippet cannot be used: {reason}"))
    }
}

/// Whether the Ingress or its class may change the value of a template's part during a request.
fn may_change(reader: &AnnotationReader<'_>, part: &TemplatePart) -> bool {
    match part {
        TemplatePart::Path
        | TemplatePart::Query
        | TemplatePart::QuerySeparator
        | TemplatePart::Parameter(_) => {
            reader.ingress.has(Annotation::RewriteTarget) || snippets_contain(reader, "rewrite")
        }
        // This finds the directives `more_set_input_headers` and `more_clear_input_headers`, which change request headers.
        TemplatePart::Header(_) | TemplatePart::Cookie(_) => snippets_contain(reader, "_input_headers"),
        // A variable that a snippet sets may change. `$1` to `$9` are exempt: a map's values use them for its own groups.
        TemplatePart::Variable(name) => {
            reader.variables.contains(name) && !Substitution::GROUP_NAMES.contains(&name.as_ref())
        }
        _ => false,
    }
}

/// The key and the value of an entry in a block. `None` for a parameter such as `hostnames` or `include`.
fn key_and_value(directive: &SnippetDirective) -> Option<(&str, &str)> {
    match (&*words(directive), &directive.block) {
        (&[key, value], None) if key != "include" => Some((key, value)),
        _ => None,
    }
}

/// Whether `word` occurs anywhere in the snippets of the Ingress or of its class.
fn snippets_contain(reader: &AnnotationReader<'_>, word: &str) -> bool {
    let snippets = [
        reader.ingress.value_of(Annotation::ConfigurationSnippet),
        reader.ingress.value_of(Annotation::ServerSnippet),
        reader.class.config.get(ConfigKey::LocationSnippet),
        reader.class.config.get(ConfigKey::ServerSnippet),
    ];
    snippets.into_iter().flatten().any(|text| text.contains(word))
}

/// An expression for the addresses of a network, as `$remote_addr` writes them.
fn ipv4_expression(network: Ipv4Net) -> String {
    let first_octets = network.network().octets();
    let last_octets = network.broadcast().octets();
    let octets: Vec<String> = first_octets
        .into_iter()
        .zip(last_octets)
        .map(|(first, last)| octet_expression(first, last))
        .collect();
    format!("^{}$", octets.join(r"\."))
}

/// An expression for the decimal numbers from `first` to `last`.
fn octet_expression(first: u8, last: u8) -> String {
    if first == u8::MIN && last == u8::MAX {
        return "[0-9]+".to_owned();
    }
    let values: Vec<String> = (first..=last).map(|value| value.to_string()).collect();
    format!("(?:{})", values.join("|"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expression_of_a_network_has_each_octets_range() {
        for (network, expected) in [
            ("10.1.2.3/32", r"^(?:10)\.(?:1)\.(?:2)\.(?:3)$"),
            ("10.5.0.0/14", r"^(?:10)\.(?:4|5|6|7)\.[0-9]+\.[0-9]+$"),
            ("0.0.0.0/0", r"^[0-9]+\.[0-9]+\.[0-9]+\.[0-9]+$"),
        ] {
            assert_eq!(ipv4_expression(network.parse().unwrap()), expected);
        }
    }
}
