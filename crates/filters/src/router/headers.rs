//! The header modifiers of Gateway API: RequestHeaderModifier and ResponseHeaderModifier.

use portcullis_http1::{Fields, ResponseHead};
use portcullis_model::{FormatString, HeaderModifier, HeaderName, HeaderValue, Operator, Part};

use crate::header_edits::HeaderAction;
use crate::host::Formatter;

/// The operations of header modifiers, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeaderOps {
    ops: Vec<HeaderOp>,
    /// The values that have command operators (Envoy's `%NAME%` placeholders), each with the index of its operation in
    /// `ops`. They are sorted by that index.
    formats: Vec<(usize, FormatString)>,
}

#[derive(Clone, Debug)]
enum HeaderOp {
    Set(HeaderName, HeaderValue),
    Add(HeaderName, HeaderValue),
    Remove(HeaderName),
}

impl HeaderOps {
    /// Appends the operations of a modifier: `set`, then `add`, then `remove`.
    pub(crate) fn extend(&mut self, modifier: &HeaderModifier) {
        let first_index = self.ops.len();
        for (offset, (_, value)) in modifier.set.iter().chain(&modifier.add).enumerate() {
            if let Some(format) = HeaderModifier::format(value) {
                self.formats.push((first_index + offset, format));
            }
        }

        let set = modifier.set.iter().map(|(name, value)| HeaderOp::Set(name.clone(), value.clone()));
        let add = modifier.add.iter().map(|(name, value)| HeaderOp::Add(name.clone(), value.clone()));
        let remove = modifier.remove.iter().map(|name| HeaderOp::Remove(name.clone()));
        self.ops.extend(set.chain(add).chain(remove));
    }

    /// The operations for one request, with their command operators expanded.
    pub(crate) fn expand(&self, formatter: &dyn Formatter, response: Option<&ResponseHead>) -> HeaderOps {
        let mut formats = self.formats.iter().peekable();
        let ops = self.ops.iter().enumerate().filter_map(|(index, op)| {
            match formats.next_if(|(op_index, _)| *op_index == index) {
                Some((_, format)) => op.expand(format, formatter, response),
                None => Some(op.clone()),
            }
        });
        HeaderOps { ops: ops.collect(), formats: Vec::new() }
    }

    pub(crate) fn apply(&self, fields: &mut Fields) {
        for op in &self.ops {
            match op {
                HeaderOp::Set(name, value) => fields.set(name.as_str().as_bytes(), value.as_bytes()),
                HeaderOp::Add(name, value) => {
                    HeaderAction::Join.apply(fields, name.as_str().as_bytes(), value.as_bytes());
                }
                HeaderOp::Remove(name) => {
                    fields.remove(name.as_str().as_bytes());
                }
            }
        }
    }
}

impl HeaderOp {
    /// This operation with the expansion of `format` as its value. As in Envoy, it is left out if that is empty.
    fn expand(
        &self,
        format: &FormatString,
        formatter: &dyn Formatter,
        response: Option<&ResponseHead>,
    ) -> Option<HeaderOp> {
        let value = HeaderValue::new(formatter.expand(format, response, "").trim_ascii().as_bytes());
        match (self, value.filter(|value| !value.as_bytes().is_empty())) {
            (HeaderOp::Set(name, _), Some(value)) => Some(HeaderOp::Set(name.clone(), value)),
            (HeaderOp::Add(name, _), Some(value)) => Some(HeaderOp::Add(name.clone(), value)),
            // The value is empty because it uses an operator that only Envoy implements, such as a certificate's subject.
            // Envoy would overwrite the client's header. Skipping the operation would let a forged header through, so
            // the header is removed.
            (HeaderOp::Set(name, _), None) if format.parts().iter().any(is_envoy_only) => {
                Some(HeaderOp::Remove(name.clone()))
            }
            _ => None,
        }
    }
}

fn is_envoy_only(part: &Part) -> bool {
    matches!(part, Part::Operator { operator: Operator::EnvoyOnly(_), .. })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(HeaderName, HeaderValue)> {
        let pair = |(name, value): &(&str, &str)| {
            (HeaderName::new(name).unwrap(), HeaderValue::new(value.as_bytes()).unwrap())
        };
        pairs.iter().map(pair).collect()
    }

    /// HTTPHeaderFilter field documentation: set replaces, add appends, remove ignores case.
    #[test]
    fn set_replaces_add_appends_and_remove_ignores_case() {
        let modifier = HeaderModifier {
            set: pairs(&[("x-set", "new"), ("x-missing", "set")]),
            add: pairs(&[("x-add", "b"), ("set-cookie", "two=2"), ("x-fresh", "f")]),
            remove: vec![HeaderName::new("x-remove").unwrap()],
        };
        let mut fields = Fields::new();
        for (name, value) in [
            ("X-Set", "old"),
            ("x-set", "older"),
            ("X-Add", "a"),
            ("Set-Cookie", "one=1"),
            ("X-Remove", "gone"),
            ("X-Stays", "s"),
        ] {
            fields.push(name.as_bytes(), value.as_bytes());
        }
        let mut ops = HeaderOps::default();
        ops.extend(&modifier);
        ops.apply(&mut fields);
        let shown: Vec<String> = fields
            .iter()
            .map(|(name, value, _)| {
                format!("{}={}", String::from_utf8_lossy(name).to_lowercase(), String::from_utf8_lossy(value))
            })
            .collect();
        assert_eq!(
            shown,
            [
                "x-set=new",
                "x-add=a,b",
                "set-cookie=one=1",
                "x-stays=s",
                "x-missing=set",
                "set-cookie=two=2",
                "x-fresh=f"
            ]
        );
    }
}
