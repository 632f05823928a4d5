//! nginx's `sub_filter`, which replaces text in response bodies, and the directives that go with it.

use std::sync::Arc;

use portcullis_model::{BodyRewrite, Template, TemplatePart};

use crate::attachment::ingress::headers::read_template;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};

const MAX_REPLACEMENTS: usize = 16;
/// The longest text that `sub_filter` can replace, as in nginx.
const MAX_TEXT_BYTES: usize = 255;

/// The `sub_filter` settings of one block. A location inherits each of them from its server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::attachment::ingress) struct SubFilters {
    replacements: Vec<(Arc<str>, Template)>,
    once: Option<bool>,
    media_types: Vec<Arc<str>>,
}

impl SubFilters {
    /// Reads the `words` of a `sub_filter` directive in the snippet `setting`. `None` if they are invalid or not supported.
    pub(super) fn read(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        setting: &Setting<'_>,
        words: &[&str],
    ) -> Option<()> {
        match *words {
            ["sub_filter", text, replacement] => {
                reader.require_native(setting)?;
                if self.replacements.len() == MAX_REPLACEMENTS
                    || !(1..=MAX_TEXT_BYTES).contains(&text.len())
                    || text.contains('$')
                {
                    let problem = format_args!(
                        "sub_filter takes at most {MAX_REPLACEMENTS} texts of 1 to {MAX_TEXT_BYTES} bytes, without variables"
                    );
                    return reader.invalid(setting, problem);
                }

                let replacement = if replacement.contains('$') {
                    read_template(reader, setting, replacement)?
                } else {
                    // The parser of templates rejects line breaks. Text without variables bypasses the parser, and so may have them.
                    Template(vec![TemplatePart::Text(replacement.into())])
                };
                self.replacements.push((text.into(), replacement));
            }
            ["sub_filter_once", flag @ ("on" | "off")] => self.once = Some(flag == "on"),
            ["sub_filter_types", ref types @ ..] => {
                self.media_types.extend(types.iter().copied().map(Arc::from));
            }
            _ => return None,
        }
        Some(())
    }

    /// The body rewrite of a location with these settings, within a server. `None` if neither has a replacement.
    pub(in crate::attachment::ingress) fn body_rewrite(&self, server: &SubFilters) -> Option<BodyRewrite> {
        let replacements =
            if self.replacements.is_empty() { &server.replacements } else { &self.replacements };
        if replacements.is_empty() {
            return None;
        }

        let listed = if self.media_types.is_empty() { &server.media_types } else { &self.media_types };
        Some(BodyRewrite {
            replacements: replacements.clone(),
            // As in nginx, `sub_filter_once` is on by default, and HTML is always filtered.
            once: self.once.or(server.once).unwrap_or(true),
            media_types: listed.iter().cloned().chain(["text/html".into()]).collect(),
        })
    }
}
