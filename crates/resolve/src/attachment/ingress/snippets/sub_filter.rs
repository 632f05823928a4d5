//! `sub_filter`, and the directives that go with it.

use std::sync::Arc;

use portcullis_model::{BodyRewrite, Template, TemplatePart};

use crate::attachment::ingress::headers::read_template;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};

const MAX_REPLACEMENTS: usize = 16;
/// As in nginx.
const MAX_TEXT_BYTES: usize = 255;

/// What one block sets. A location inherits each of these from its server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::attachment::ingress) struct SubFilters {
    replacements: Vec<(Arc<str>, Template)>,
    once: Option<bool>,
    media_types: Vec<Arc<str>>,
}

impl SubFilters {
    pub(super) fn read(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        at: &Setting<'_>,
        words: &[&str],
    ) -> Option<()> {
        match *words {
            ["sub_filter", text, replacement] => {
                reader.require_native(at)?;
                if self.replacements.len() == MAX_REPLACEMENTS
                    || !(1..=MAX_TEXT_BYTES).contains(&text.len())
                    || text.contains('$')
                {
                    let problem = format_args!(
                        "sub_filter takes at most {MAX_REPLACEMENTS} texts of 1 to {MAX_TEXT_BYTES} bytes, without variables"
                    );
                    return reader.invalid(at, problem);
                }
                let replacement = match replacement.contains('$') {
                    true => read_template(reader, at, replacement)?,
                    false => Template(vec![TemplatePart::Text(replacement.into())]), // it may have line breaks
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

    /// The rewrite of a location with these settings, within a server.
    pub(in crate::attachment::ingress) fn within(&self, server: &SubFilters) -> Option<BodyRewrite> {
        let replacements =
            [&self.replacements, &server.replacements].into_iter().find(|all| !all.is_empty())?;
        let listed = if self.media_types.is_empty() { &server.media_types } else { &self.media_types };
        Some(BodyRewrite {
            replacements: replacements.clone(),
            once: self.once.or(server.once).unwrap_or(true),
            media_types: listed.iter().cloned().chain(["text/html".into()]).collect(),
        })
    }
}
