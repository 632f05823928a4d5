//! What a field means for security, which its CRD does not say.
//!
//! Admission uses these roles to decide whether an unknown field is an error, because it may be a misspelt security
//! setting, or only a warning.

use std::collections::BTreeSet;

use super::{Field, Schema, Shape, served};
use crate::kind::Kind;

/// What a field means for security. In `object!`, the [`Field`] method of the same name declares it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldRole {
    /// A policy's field whose value may be secret or long, and so is not shown.
    Sensitive,
    /// The field holds security settings, so any unknown field below it is an error.
    SecurityBlock,
    /// The field is a security setting, or refers to parameters that hold one.
    SecuritySetting,
    /// The field configures a filter that protects a rule.
    SecurityFilter,
    /// The field decides which requests a route matches.
    RouteScope,
}

impl Field {
    /// Whether this field is a security block that contains a field called `name`.
    pub(crate) fn is_security_block_with(&self, name: &str) -> bool {
        self.role == Some(FieldRole::SecurityBlock)
            && fields(&self.schema).iter().any(|field| field.name == name)
    }

    pub(crate) fn sensitive(self) -> Self {
        Self { role: Some(FieldRole::Sensitive), ..self }
    }

    pub(crate) fn security_block(self) -> Self {
        Self { role: Some(FieldRole::SecurityBlock), ..self }
    }

    pub(crate) fn security_setting(self) -> Self {
        Self { role: Some(FieldRole::SecuritySetting), ..self }
    }

    pub(crate) fn security_filter(self) -> Self {
        Self { role: Some(FieldRole::SecurityFilter), ..self }
    }

    pub(crate) fn route_scope(self) -> Self {
        Self { role: Some(FieldRole::RouteScope), ..self }
    }
}

/// Whether the value of a policy's field may be secret or long, and so must not be shown. `path` begins below `spec`,
/// and has `[]` for the items of a list, as in `lua[].inline`.
pub fn is_sensitive(kind: Kind, path: &str) -> bool {
    spec_field(kind, path).is_some_and(|field| field.role == Some(FieldRole::Sensitive))
}

/// Finds the field at `path` below a kind's `spec`.
fn spec_field(kind: Kind, path: &str) -> Option<&'static Field> {
    let mut field = child(schema_of(kind)?, "spec")?;
    for name in path.split('.') {
        field = child(&field.schema, name.trim_end_matches("[]"))?;
    }
    Some(field)
}

fn child<'s>(schema: &'s Schema, name: &str) -> Option<&'s Field> {
    fields(schema).iter().find(|field| field.name == name)
}

/// The sorted names of the fields that have one of these roles, in any kind.
pub(crate) fn field_names(roles: &[FieldRole]) -> Vec<&'static str> {
    let mut names = BTreeSet::new();
    let mut pending: Vec<&Field> = Kind::ALL.iter().copied().filter_map(schema_of).flat_map(fields).collect();
    while let Some(field) = pending.pop() {
        if field.role.is_some_and(|role| roles.contains(&role)) {
            names.insert(field.name);
        }
        pending.extend(fields(&field.schema));
    }
    names.into_iter().collect()
}

/// The names of the fields of a kind's `spec`.
pub(crate) fn spec_field_names(kind: Kind) -> impl Iterator<Item = &'static str> {
    let spec = schema_of(kind).and_then(|schema| child(schema, "spec"));
    let spec_fields = spec.map_or_default(|spec| fields(&spec.schema));
    spec_fields.iter().map(|field| field.name)
}

/// The schema of a kind's preferred version.
fn schema_of(kind: Kind) -> Option<&'static Schema> {
    Some(&served(kind, kind.versions().first()?)?.schema)
}

/// The fields of an object, or of the items of a list.
fn fields(schema: &Schema) -> &[Field] {
    match &schema.shape {
        Shape::Object(fields) => fields,
        Shape::List(list) => fields(&list.items),
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::constraints;

    #[test]
    fn fields_that_may_hold_secrets_or_code_are_sensitive() {
        let of_kind = |kind: &Kind| {
            let lines = constraints(*kind, "v1alpha1");
            let paths = lines.iter().filter_map(|line| line.path.strip_prefix("spec."));
            let sensitive = paths.filter(|path| !path.ends_with("[]") && is_sensitive(*kind, path));
            sensitive.map(str::to_owned).collect::<Vec<_>>()
        };
        let paths: BTreeSet<String> = Kind::ALL.iter().flat_map(of_kind).collect();
        assert_eq!(
            Vec::from_iter(paths),
            [
                "authorization.rules[].cel",
                "authorization.rules[].principal.headers[].values",
                "dynamicModule[].config",
                "extAuth.contextExtensions[].value",
                "jwt.providers[].localJWKS.inline",
                "jwt.providers[].remoteJWKS.uri",
                "lua[].filterContext",
                "lua[].inline",
                "wasm[].code.http.url",
                "wasm[].config",
            ]
        );
    }

    #[test]
    fn the_names_of_security_fields_are_collected_from_all_kinds() {
        let names = |role| field_names(&[role]).join(" ");
        assert_eq!(names(FieldRole::SecurityBlock), "backendTLS filters tls");
        assert_eq!(
            names(FieldRole::SecuritySetting),
            "apiKeyAuth authorization basicAuth clientValidation csrf dynamicModule extAuth extProc frontend \
             infrastructure jwt lua minVersion oidc parametersRef wasm"
        );
        assert_eq!(names(FieldRole::SecurityFilter), "extensionRef externalAuth");
        assert_eq!(names(FieldRole::RouteScope), "hostnames matches parentRefs");
    }
}
