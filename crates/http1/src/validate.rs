//! Validates request heads of every HTTP version (RFC 9110 §7.2, RFC 9112 §3.2, RFC 9113 §8.2 and §8.3).
//!
//! "Multiplexed" means HTTP/2 or 3. Such a head is built in three steps: `start_multiplexed` takes the pseudo-fields,
//! the caller adds the other fields, and `finish_multiplexed` validates the result.

use crate::authority::Authority;
use crate::connection::{self, ConnectionOptions};
use crate::error::HeadError;
use crate::fields::{Fields, Span};
use crate::framing;
use crate::head::{RequestHead, Version};
use crate::known::{Known, KnownSet};
use crate::limits::HeadLimits;
use crate::method::Method;
use crate::syntax;
use crate::target::{Scheme, Target, TargetForm};

/// Fields that a message of HTTP/2 or 3 may not have (RFC 9113 §8.2.2, RFC 9114 §4.2).
const CONNECTION_FIELDS: KnownSet = KnownSet::of(&[
    Known::Connection,
    Known::KeepAlive,
    Known::ProxyConnection,
    Known::TransferEncoding,
    Known::Upgrade,
]);

impl Fields {
    /// Whether there is a field that makes a message of HTTP/2 or 3 malformed (RFC 9113 §8.2.2, RFC 9114 §4.2).
    #[must_use]
    pub fn has_connection_specific(&self) -> bool {
        self.known().intersects(CONNECTION_FIELDS)
            || !self.known_values(Known::Te).all(|te| te.eq_ignore_ascii_case(b"trailers"))
    }
}

/// Validates an HTTP/1 head once all its lines have been read, and sets its authority, framing and connection
/// options.
pub(crate) fn http1(head: &mut RequestHead) -> Result<(), HeadError> {
    let host = single_host(head)?;
    if host.is_none() && head.version != Version::Http10 {
        return Err(HeadError::MissingHost);
    }

    resolve_authority(head, host)?;
    head.framing = framing::request(&head.fields, head.version)?;
    head.connection = ConnectionOptions::from_fields(&head.fields);
    head.upgrade = connection::upgrade(&head.fields, head.connection, head.version);
    Ok(())
}

/// The span of the Host field's value, or `None` without that field. A repeated Host is an error (RFC 9112 §3.2).
fn single_host(head: &RequestHead) -> Result<Option<Span>, HeadError> {
    if !head.fields.has(Known::Host) {
        return Ok(None);
    }

    let mut hosts = head.fields.entries.iter().filter(|entry| entry.known == Some(Known::Host));
    let first = hosts.next();
    if hosts.next().is_some() {
        return Err(HeadError::RepeatedHost);
    }
    Ok(first.map(|entry| entry.value))
}

/// Sets the request's authority, host length and port. If the target has an authority, that is used and replaces the
/// Host field (RFC 9112 §3.2.2). Otherwise the Host field is used. It must be valid in both cases.
fn resolve_authority(head: &mut RequestHead, host: Option<Span>) -> Result<(), HeadError> {
    let text = &head.fields.text;
    let host_parts = Authority::parse(host.unwrap_or_default().slice(text))?;

    let target_authority = head.target.authority;
    if target_authority.is_empty() {
        head.target.authority = host.unwrap_or_default();
        head.host_len = u32::try_from(host_parts.host.len()).unwrap_or(u32::MAX);
        head.port = host_parts.port;
        return Ok(());
    }

    let parts = Authority::parse(target_authority.slice(text))?;
    head.host_len = u32::try_from(parts.host.len()).unwrap_or(u32::MAX);
    head.port = parts.port;
    if host.is_none_or(|host| host.slice(text) != target_authority.slice(text)) {
        head.fields.set_host(target_authority);
    }
    Ok(())
}

/// The pseudo-fields of a request (RFC 9113 §8.3.1).
#[derive(Debug, Clone, Copy, Default)]
pub struct PseudoFields<'a> {
    /// `:method`
    pub method: &'a [u8],
    /// `:scheme`
    pub scheme: Option<&'a [u8]>,
    /// `:authority`
    pub authority: Option<&'a [u8]>,
    /// `:path`, with the query
    pub path: Option<&'a [u8]>,
}

impl RequestHead {
    /// Begins a head of HTTP/2 or 3 with its pseudo-fields. Then [`push`](crate::Fields::push) each field, and
    /// [`finish_multiplexed`](Self::finish_multiplexed).
    ///
    /// # Errors
    /// For pseudo-fields that are missing or malformed.
    pub fn start_multiplexed(&mut self, version: Version, pseudo: PseudoFields<'_>) -> Result<(), HeadError> {
        self.clear();
        self.set_pseudo_fields(version, pseudo)
    }

    /// Begins a head of HTTP/2 or 3 whose regular `fields` have been decoded already. Without a `protocol`, this is like
    /// [`start_multiplexed`](Self::start_multiplexed). With a `protocol`, it is like
    /// [`start_extended_connect`](Self::start_extended_connect).
    ///
    /// The fields are not copied: `fields` is swapped with this head's empty buffers.
    ///
    /// # Errors
    /// For pseudo-fields that are missing or malformed.
    pub fn start_with_fields(
        &mut self,
        version: Version,
        pseudo: PseudoFields<'_>,
        protocol: Option<&[u8]>,
        fields: &mut Fields,
    ) -> Result<(), HeadError> {
        self.clear();
        std::mem::swap(&mut self.fields, fields);
        match protocol {
            None => self.set_pseudo_fields(version, pseudo),
            Some(protocol) => self.set_extended_connect(version, pseudo, protocol),
        }
    }

    /// Validates the pseudo-fields, and sets the method and the target from them.
    fn set_pseudo_fields(&mut self, version: Version, pseudo: PseudoFields<'_>) -> Result<(), HeadError> {
        self.version = version;
        if !syntax::is_token(pseudo.method) {
            return Err(HeadError::Method);
        }
        self.set_method(pseudo.method);

        let authority = self.fields.append(pseudo.authority.unwrap_or_default());
        if self.method == Method::Connect {
            return self.set_connect_target(pseudo, authority);
        }

        let scheme_name = pseudo.scheme.ok_or(HeadError::PseudoField)?;
        let scheme = Scheme::from_bytes(scheme_name).ok_or(HeadError::Scheme)?;
        let path = self.fields.append(pseudo.path.ok_or(HeadError::PseudoField)?);
        let target = Target::parse(self.method, &self.fields.text, path)?;
        if !matches!(target.form, TargetForm::Origin | TargetForm::Asterisk) {
            return Err(HeadError::Target);
        }

        self.target = Target { scheme: Some(scheme), authority, ..target };
        Ok(())
    }

    /// Starts the head of an extended CONNECT (RFC 8441 §4) from its pseudo-fields and `:protocol`. The head is
    /// that of the equivalent HTTP/1.1 upgrade request: a GET without a body.
    ///
    /// # Errors
    /// As for [`start_multiplexed`](Self::start_multiplexed).
    pub fn start_extended_connect(
        &mut self,
        version: Version,
        pseudo: PseudoFields<'_>,
        protocol: &[u8],
    ) -> Result<(), HeadError> {
        self.clear();
        self.set_extended_connect(version, pseudo, protocol)
    }

    /// Fills the head as a GET that asks for an upgrade to `protocol`.
    fn set_extended_connect(
        &mut self,
        version: Version,
        pseudo: PseudoFields<'_>,
        protocol: &[u8],
    ) -> Result<(), HeadError> {
        self.set_pseudo_fields(version, PseudoFields { method: b"GET", ..pseudo })?;
        if !syntax::is_token(protocol) {
            return Err(HeadError::PseudoField);
        }
        self.upgrade = Some(self.fields.append(protocol));
        Ok(())
    }

    /// Sets the target of a plain CONNECT, which has an authority but neither scheme nor path (RFC 9113 §8.5).
    fn set_connect_target(&mut self, pseudo: PseudoFields<'_>, authority: Span) -> Result<(), HeadError> {
        if pseudo.scheme.is_some() || pseudo.path.is_some() {
            return Err(HeadError::PseudoField);
        }
        self.target = Target::parse(Method::Connect, &self.fields.text, authority)?;
        Ok(())
    }

    /// Validates an HTTP/2 or 3 head once it has all its fields. `ended` means that no body follows. Cookie lines
    /// are joined, and Host is set.
    ///
    /// # Errors
    /// If the head is invalid. The stream must get an error response or be reset; the connection is unaffected.
    pub fn finish_multiplexed(&mut self, limits: HeadLimits, ended: bool) -> Result<(), HeadError> {
        self.check_size(limits)?;
        for (name, value, _) in self.fields.iter() {
            check_multiplexed_field(name, value)?;
        }
        self.finish_with_checked_fields(limits, ended)
    }

    fn check_size(&self, limits: HeadLimits) -> Result<(), HeadError> {
        if self.fields.len() > limits.fields {
            return Err(HeadError::TooManyFields);
        }
        if self.fields.text.len() > limits.block_bytes() {
            return Err(HeadError::BlockTooLarge);
        }
        Ok(())
    }

    /// Does the work of [`finish_multiplexed`](Self::finish_multiplexed), except for checking each field. The caller must
    /// know that every field passes [`check_multiplexed_field`].
    ///
    /// # Errors
    /// If the head is invalid.
    pub fn finish_with_checked_fields(&mut self, limits: HeadLimits, ended: bool) -> Result<(), HeadError> {
        self.check_size(limits)?;
        if self.fields.has_connection_specific() {
            return Err(HeadError::ConnectionField);
        }

        let host = single_host(self)?;
        if host.is_none() && self.target.authority.is_empty() {
            return Err(HeadError::MissingHost);
        }
        self.check_host_matches_authority(host)?;
        resolve_authority(self, host)?;

        self.fields.join_cookies();
        self.target.encode_non_ascii(&mut self.fields);
        self.framing = match self.upgrade {
            None => framing::multiplexed(&self.fields, ended)?,
            // On the stream of an extended CONNECT, what follows the head belongs to the upgraded protocol. So the
            // stream must stay open, and must not declare a body.
            Some(_) if ended || self.fields.has(Known::ContentLength) => {
                return Err(HeadError::ContentLength);
            }
            Some(_) => framing::Framing::None,
        };

        let expects_body = matches!(self.method, Method::Post | Method::Put | Method::Patch);
        self.has_empty_body = ended && (expects_body || self.fields.has(Known::ContentLength));
        self.connection = ConnectionOptions::from_fields(&self.fields);
        Ok(())
    }

    /// Checks that Host and `:authority` are equal, ignoring case, if the request has both (RFC 9113 §8.3.1).
    fn check_host_matches_authority(&self, host: Option<Span>) -> Result<(), HeadError> {
        let (Some(authority), Some(host)) = (self.authority(), host) else { return Ok(()) };
        if authority.eq_ignore_ascii_case(host.slice(&self.fields.text)) {
            Ok(())
        } else {
            Err(HeadError::AuthorityMismatch)
        }
    }
}

/// Checks the name and value of an HTTP/2 or 3 field, in a head or in trailers.
///
/// RFC 9113 §8.2.1: names are lower-case tokens. Values have no control characters, and no leading or trailing white space.
/// An HTTP/1 backend would trim that white space, and so would see another value than the one that our routing has matched.
///
/// # Errors
/// If the name or value is invalid.
pub fn check_multiplexed_field(name: &[u8], value: &[u8]) -> Result<(), HeadError> {
    if name.first() == Some(&b':') {
        return Err(HeadError::PseudoField);
    }
    if !syntax::is_lower_case_token(name) {
        return Err(HeadError::FieldName);
    }
    check_multiplexed_value(value)
}

/// The part of [`check_multiplexed_field`] that concerns the value.
///
/// # Errors
/// If the value has a control character, or [`HeadError::FieldValueSpace`] if it begins or ends with white space.
pub fn check_multiplexed_value(value: &[u8]) -> Result<(), HeadError> {
    if !syntax::is_field_content(value) {
        return Err(crate::lines::control_character_error(value));
    }
    if matches!(value, [b' ' | b'\t', ..] | [.., b' ' | b'\t']) {
        return Err(HeadError::FieldValueSpace);
    }
    Ok(())
}
