//! The schemas of built-in Kubernetes types that other kinds embed: containers, volumes, scaling and the like.
//!
//! Admission needs these schemas to validate such a value as an API server would. They agree with the embedding CRDs on
//! field types, required fields, defaults and the keys of lists. The CRDs have no other constraints on these types,
//! because the CRD generator copies nothing else from Kubernetes' Go types.

mod containers;
mod pods;
mod scaling;
mod volumes;

use std::{fmt, marker::PhantomData};

use serde::de::DeserializeOwned;
use serde_json::Value;

pub use crate::deprecated::core_shapes::*;
use crate::{
    patterns::QUANTITY,
    schema::{Integer, List, ReadError, Schema, SchemaType, Shape, Unique},
    text::TextLimits,
};

/// A value of the Kubernetes type `T`, as written.
///
/// It is kept as JSON, because patching and merging work on JSON. It is decoded into a `T` on demand.
pub struct EmbeddedValue<T> {
    written: Value,
    marker: PhantomData<fn() -> T>,
}

/// A Kubernetes type that other kinds embed.
pub(crate) trait CoreShape {
    fn schema() -> Schema;
}

impl<T> EmbeddedValue<T> {
    /// The value as written, with defaults applied.
    pub const fn as_json(&self) -> &Value {
        &self.written
    }
}

impl<T: DeserializeOwned> EmbeddedValue<T> {
    /// Decodes the value.
    ///
    /// # Errors
    /// If the value does not fit `T`. That is not expected, because admission has checked it against `T`'s schema.
    pub fn typed(&self) -> Result<T, serde_json::Error> {
        T::deserialize(&self.written)
    }
}

impl<T: CoreShape> SchemaType for EmbeddedValue<T> {
    fn schema() -> Schema {
        T::schema()
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        match value {
            Value::Object(_) => Ok(Self { written: value, marker: PhantomData }),
            other => Err(ReadError::mismatch("an object", &other)),
        }
    }

    fn write(&self) -> Option<Value> {
        Some(self.written.clone())
    }
}

impl<T> Clone for EmbeddedValue<T> {
    fn clone(&self) -> Self {
        Self { written: self.written.clone(), marker: PhantomData }
    }
}

impl<T> PartialEq for EmbeddedValue<T> {
    fn eq(&self, other: &Self) -> bool {
        self.written == other.written
    }
}

impl<T> fmt::Debug for EmbeddedValue<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.written.fmt(f)
    }
}

/// Defines one function for each `name { field: schema, .. }`, which returns the schema of that object. A field
/// marked `!` is required, and a default follows `=>`.
///
/// `$(@ $never:tt)*` is not meant to match anything. It is there because `macro_rules!` can expand an optional part
/// only if that part contains a variable, and the optional `!` has none of its own.
macro_rules! shapes {
    ($($name:ident {
        $($field:ident $(! $(@ $never:tt)*)? : $schema:expr $(=> $default:tt)?),* $(,)?
    })+) => {
        $(pub(super) fn $name() -> $crate::schema::Schema {
            $crate::schema::Schema::object(
                vec![$(
                    $crate::schema::Field::with_schema(stringify!($field), $schema)
                        $(.if_absent($crate::core_shapes::shapes!(@required $($never)*)))?
                        $(.if_absent(serde_json::json!($default)))?,
                )*],
                &[],
            )
        })+
    };
    (@required) => { $crate::schema::RequiredField };
}
use shapes;

/// Implements [`CoreShape`] for each `Type: schema_function;`.
macro_rules! core_shapes {
    ($($type:ty: $schema:path;)+) => {
        $(impl CoreShape for $type {
            fn schema() -> Schema {
                $schema()
            }
        })+
    };
}

mod k8s {
    pub(super) use k8s_openapi::api::{
        apps::v1::{DaemonSetUpdateStrategy, DeploymentStrategy},
        autoscaling::v2::{HorizontalPodAutoscalerBehavior, MetricSpec},
        core::v1::{
            Affinity, Container, EnvVar, LocalObjectReference, PodSecurityContext, ResourceRequirements,
            SecurityContext, Toleration, TopologySpreadConstraint, Volume, VolumeMount,
        },
    };
}

core_shapes! {
    k8s::Affinity: pods::affinity;
    k8s::Container: containers::container;
    k8s::DaemonSetUpdateStrategy: scaling::strategy;
    k8s::DeploymentStrategy: scaling::strategy;
    k8s::EnvVar: containers::env_var;
    k8s::HorizontalPodAutoscalerBehavior: scaling::scaling_behavior;
    k8s::LocalObjectReference: pods::local_object_ref;
    k8s::MetricSpec: scaling::metric;
    k8s::PodSecurityContext: pods::pod_security_context;
    k8s::ResourceRequirements: containers::resource_requirements;
    k8s::SecurityContext: containers::security_context;
    k8s::Toleration: pods::toleration;
    k8s::TopologySpreadConstraint: pods::topology_spread_constraint;
    k8s::Volume: volumes::volume;
    k8s::VolumeMount: containers::volume_mount;
}

fn text() -> Schema {
    Schema::text(TextLimits::NONE)
}

fn boolean() -> Schema {
    Schema::new(Shape::Boolean)
}

fn int32() -> Schema {
    Schema::integer(Integer { int32: true, ..Integer::default() })
}

fn int64() -> Schema {
    Schema::integer(Integer::default())
}

/// Kubernetes' `IntOrString`, such as a port that is given by its number or its name.
fn int_or_text() -> Schema {
    Schema::new(Shape::IntOrText(Vec::new()))
}

/// A Kubernetes resource quantity: an integer, or a string such as `500m` or `1Gi`.
fn quantity() -> Schema {
    Schema::new(Shape::IntOrText(vec![&QUANTITY]))
}

/// An object without known fields: the CRDs prune all of its content.
fn empty_object() -> Schema {
    Schema::object(Vec::new(), &[])
}

fn map(values: Schema) -> Schema {
    Schema::new(Shape::Map { values: Box::new(values) })
}

fn list(items: Schema) -> Schema {
    list_with_uniqueness(items, Unique::Nothing)
}

/// A list whose values are unique.
fn set(items: Schema) -> Schema {
    list_with_uniqueness(items, Unique::Values)
}

/// A list of objects that are unique by these keys.
fn list_by(keys: &'static [&'static str], items: Schema) -> Schema {
    list_with_uniqueness(items, Unique::By(keys))
}

fn list_with_uniqueness(items: Schema, unique: Unique) -> Schema {
    Schema::new(Shape::List(List { items: Box::new(items), min_items: 0, max_items: None, unique }))
}

#[cfg(test)]
mod tests {
    use serde::Serialize;
    use serde_json::{Map, json};

    use super::*;

    /// A value that has every property of a schema.
    fn full_value(schema: &Schema) -> Value {
        match &schema.shape {
            Shape::Object(fields) => {
                let fields = fields.iter().map(|field| (field.name.to_owned(), full_value(&field.schema)));
                Value::Object(fields.collect::<Map<_, _>>())
            }
            Shape::Map { values, .. } => json!({"key": full_value(values)}),
            Shape::List(list) => json!([full_value(&list.items)]),
            Shape::Integer(_) | Shape::Number => json!(7),
            Shape::Boolean => json!(true),
            Shape::Text(_) | Shape::IntOrText(_) | Shape::Anything | Shape::Metadata => json!("7"),
        }
    }

    fn assert_schema_matches_type<T: CoreShape + DeserializeOwned + Serialize>() {
        let written = full_value(&T::schema());
        let embedded = EmbeddedValue::<T>::read(written.clone()).expect("it is an object");
        let typed = embedded.typed().expect("it fits the type");
        assert_eq!(serde_json::to_value(typed).ok(), Some(written));
    }

    #[test]
    fn the_schemas_match_the_kubernetes_types() {
        assert_schema_matches_type::<k8s::Affinity>();
        assert_schema_matches_type::<k8s::Container>();
        assert_schema_matches_type::<k8s::DaemonSetUpdateStrategy>();
        assert_schema_matches_type::<k8s::DeploymentStrategy>();
        assert_schema_matches_type::<k8s::HorizontalPodAutoscalerBehavior>();
        assert_schema_matches_type::<k8s::LocalObjectReference>();
        assert_schema_matches_type::<k8s::MetricSpec>();
        assert_schema_matches_type::<k8s::PodSecurityContext>();
        assert_schema_matches_type::<k8s::Toleration>();
        assert_schema_matches_type::<k8s::TopologySpreadConstraint>();
        assert_schema_matches_type::<k8s::Volume>();
    }
}
