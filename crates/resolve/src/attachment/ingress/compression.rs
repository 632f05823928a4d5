//! Compression, from the ConfigMap and from the `gzip` directives of snippets.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::ingress::ConfigKey;
use portcullis_model::{Compression, Compressor, ContentCoding, Filter};

use super::headers::within_limit;
use super::reader::{AnnotationReader, Setting};

/// The default of ingress-nginx's `gzip-min-length`, in bytes.
const GZIP_MIN_LENGTH: u32 = 256;

/// The settings of one content coding (gzip or Brotli) at one of nginx's levels. From outer to inner, these are the
/// ConfigMap, a server and a location. A field that is `None` is inherited from the next outer level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CodingSettings {
    is_on: Option<bool>,
    /// In bytes.
    min_length: Option<u32>,
    media_types: Option<Vec<Arc<str>>>,
}

impl CodingSettings {
    /// Reads the `words` of a `gzip` directive in `snippet`. `None` if they are not a supported directive.
    pub(super) fn read(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        snippet: &Setting<'_>,
        words: &[&str],
    ) -> Option<()> {
        match *words {
            ["gzip", flag @ ("on" | "off")] => self.is_on = Some(flag == "on"),
            ["gzip_min_length", text] => self.min_length = Some(super::access::size(text)?.try_into().ok()?),
            ["gzip_types", ref types @ ..] => {
                self.media_types = media_types(reader, snippet, types.iter().copied());
            }
            _ => return None,
        }
        Some(())
    }

    /// Reads the ConfigMap's keys for one coding.
    fn from_config(
        reader: &mut AnnotationReader<'_>,
        flag_key: ConfigKey,
        min_length_key: ConfigKey,
        types_key: ConfigKey,
    ) -> CodingSettings {
        let is_on = Some(reader.is_on_in_config(flag_key, false));
        let min_length = reader.configured_number(min_length_key, 0..=u32::MAX);
        let types = reader.config(types_key);
        let media_types = types.and_then(|types| media_types(reader, &types, types.text.split_whitespace()));
        CodingSettings { is_on, min_length, media_types }
    }

    /// These settings, with those of the `outer` level for what they do not set.
    fn inheriting(&self, outer: &CodingSettings) -> CodingSettings {
        CodingSettings {
            is_on: self.is_on.or(outer.is_on),
            min_length: self.min_length.or(outer.min_length),
            media_types: self.media_types.as_ref().or(outer.media_types.as_ref()).cloned(),
        }
    }
}

/// The compression settings of the ConfigMap.
pub(super) struct CompressionSettings {
    brotli: CodingSettings,
    gzip: CodingSettings,
}

impl CompressionSettings {
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> CompressionSettings {
        CompressionSettings {
            brotli: CodingSettings::from_config(
                reader,
                ConfigKey::EnableBrotli,
                ConfigKey::BrotliMinLength,
                ConfigKey::BrotliTypes,
            ),
            gzip: CodingSettings::from_config(
                reader,
                ConfigKey::UseGzip,
                ConfigKey::GzipMinLength,
                ConfigKey::GzipTypes,
            ),
        }
    }

    /// The filter of a location, given its `gzip` directives and those of its server. `None` if no coding is on.
    pub(super) fn filter(&self, location: &CodingSettings, server: &CodingSettings) -> Option<Filter> {
        let gzip = location.inheriting(&server.inheriting(&self.gzip));
        let codings = [
            (ContentCoding::Brotli, &self.brotli, Compression::DEFAULT_MIN_LENGTH),
            (ContentCoding::Gzip, &gzip, GZIP_MIN_LENGTH),
        ];

        let mut compressors = Vec::new();
        let mut media_types: BTreeSet<Arc<str>> = BTreeSet::new();
        let mut uses_default_types = false;
        for (coding, settings, default_min_length) in codings {
            if settings.is_on != Some(true) {
                continue;
            }
            compressors.push(Compressor::new(coding, settings.min_length.unwrap_or(default_min_length)));
            match &settings.media_types {
                Some(types) => media_types.extend(types.iter().cloned()),
                None => uses_default_types = true,
            }
        }
        if compressors.is_empty() {
            return None;
        }

        // The filter has one list of types for all codings, and an empty list stands for the default types. If one coding lists
        // types and the other uses the defaults, the list is not empty, so the defaults have to be spelled out.
        if uses_default_types && !media_types.is_empty() {
            media_types.extend(Compression::default_media_types().map(Arc::from));
        }
        Some(Filter::Compression(Compression { compressors, media_types: media_types.into_iter().collect() }))
    }
}

/// The listed media types and `text/html`, which nginx always compresses. `None` after reporting an unusable list.
fn media_types<'t>(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    listed: impl Iterator<Item = &'t str>,
) -> Option<Vec<Arc<str>>> {
    let types: Vec<Arc<str>> = listed.map(|name| name.to_ascii_lowercase().into()).collect();
    within_limit(reader, setting, types.len())?;
    if let Some(other) = types.iter().find(|name| !is_media_type(name)) {
        let problem = format_args!("{other:?} is not a media type, so the default types are compressed");
        reader.validator.partly_ignored(&setting.path, problem);
        return None;
    }
    Some(types.into_iter().chain(["text/html".into()]).collect())
}

/// Whether `name` has the form of a media type, without a wildcard.
fn is_media_type(name: &str) -> bool {
    name.contains('/') && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'*')
}
