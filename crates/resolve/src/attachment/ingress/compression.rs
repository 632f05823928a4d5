//! Compression, from the ConfigMap and from the `gzip` directives of snippets.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::ingress::ConfigKey;
use portcullis_model::{Compression, Compressor, ContentCoding, Filter};

use super::headers::within_limit;
use super::reader::{AnnotationReader, Setting};

/// The default of ingress-nginx's `gzip-min-length`, in bytes.
const GZIP_MIN_LENGTH: u32 = 256;

/// The settings of one coding in one context. What is not set is inherited.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CodingSettings {
    is_on: Option<bool>,
    /// In bytes.
    min_length: Option<u32>,
    media_types: Option<Vec<Arc<str>>>,
}

impl CodingSettings {
    /// Reads one of the `gzip` directives.
    pub(super) fn read(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        at: &Setting<'_>,
        words: &[&str],
    ) -> Option<()> {
        match *words {
            ["gzip", flag @ ("on" | "off")] => self.is_on = Some(flag == "on"),
            ["gzip_min_length", text] => self.min_length = Some(super::access::size(text)?.try_into().ok()?),
            ["gzip_types", ref types @ ..] => {
                self.media_types = media_types(reader, at, types.iter().copied());
            }
            _ => return None,
        }
        Some(())
    }

    fn configured(
        reader: &mut AnnotationReader<'_>,
        [flag, min_length, types]: [ConfigKey; 3],
    ) -> CodingSettings {
        CodingSettings {
            is_on: Some(reader.is_configured(flag, false)),
            min_length: reader.configured_number(min_length, 0..=u32::MAX),
            media_types: reader
                .config(types)
                .and_then(|at| media_types(reader, &at, at.text.split_whitespace())),
        }
    }

    fn within(&self, outer: &CodingSettings) -> CodingSettings {
        CodingSettings {
            is_on: self.is_on.or(outer.is_on),
            min_length: self.min_length.or(outer.min_length),
            media_types: self.media_types.as_ref().or(outer.media_types.as_ref()).cloned(),
        }
    }
}

/// What the ConfigMap sets.
pub(super) struct CompressionSettings {
    brotli: CodingSettings,
    gzip: CodingSettings,
}

impl CompressionSettings {
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> CompressionSettings {
        CompressionSettings {
            brotli: CodingSettings::configured(
                reader,
                [ConfigKey::EnableBrotli, ConfigKey::BrotliMinLength, ConfigKey::BrotliTypes],
            ),
            gzip: CodingSettings::configured(
                reader,
                [ConfigKey::UseGzip, ConfigKey::GzipMinLength, ConfigKey::GzipTypes],
            ),
        }
    }

    /// The filter of a location, given its `gzip` directives and those of its server.
    pub(super) fn filter(&self, location: &CodingSettings, server: &CodingSettings) -> Option<Filter> {
        let gzip = location.within(&server.within(&self.gzip));
        let mut codings = vec![
            (ContentCoding::Brotli, &self.brotli, Compression::DEFAULT_MIN_LENGTH),
            (ContentCoding::Gzip, &gzip, GZIP_MIN_LENGTH),
        ];
        codings.retain(|(_, settings, _)| settings.is_on == Some(true));
        let mut media_types: BTreeSet<Arc<str>> =
            codings.iter().filter_map(|(_, settings, _)| settings.media_types.clone()).flatten().collect();
        if !media_types.is_empty() && codings.iter().any(|(_, settings, _)| settings.media_types.is_none()) {
            media_types.extend(Compression::default_media_types().map(Arc::from));
        }
        let compressors = codings
            .iter()
            .map(|&(coding, settings, default)| {
                Compressor::new(coding, settings.min_length.unwrap_or(default))
            })
            .collect();
        let compression = Compression { compressors, media_types: media_types.into_iter().collect() };
        (!codings.is_empty()).then_some(Filter::Compression(compression))
    }
}

/// The listed types and `text/html`, which nginx always compresses.
fn media_types<'t>(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    listed: impl Iterator<Item = &'t str>,
) -> Option<Vec<Arc<str>>> {
    let types: Vec<Arc<str>> = listed.map(|name| name.to_ascii_lowercase().into()).collect();
    within_limit(reader, at, types.len())?;
    let is_type =
        |name: &str| name.contains('/') && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'*');
    if let Some(other) = types.iter().find(|name| !is_type(name)) {
        let problem = format_args!("{other:?} is not a media type, so the default types are compressed");
        reader.validator.partly_ignored(&at.path, problem);
        return None;
    }
    Some(types.into_iter().chain(["text/html".into()]).collect())
}
