//! The schemas of built-in Kubernetes types that other kinds embed: containers, volumes, scaling and the like.
//!
//! They match the CRDs that embed them: types, required fields, defaults and keyed lists, which is all that a CRD
//! generator carries over.

mod containers;
mod pods;
mod scaling;
mod volumes;

use std::{fmt, marker::PhantomData};

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    patterns::QUANTITY,
    schema::{Integer, List, ReadError, Schema, SchemaType, Shape, Unique},
    text::TextLimits,
};

/// A value of the Kubernetes type `T`, as written.
///
/// It stays JSON, since patches and merges work on that, and is decoded into a `T` on demand.
pub struct Embedded<T> {
    written: Value,
    of_type: PhantomData<fn() -> T>,
}

/// A Kubernetes type that other kinds embed.
pub(crate) trait CoreShape {
    fn schema() -> Schema;
}

impl<T> Embedded<T> {
    /// The value as written, with defaults applied.
    pub const fn as_json(&self) -> &Value {
        &self.written
    }
}

impl<T: DeserializeOwned> Embedded<T> {
    /// Decodes the value.
    ///
    /// # Errors
    /// If it does not fit the type, which admission has ruled out.
    pub fn typed(&self) -> Result<T, serde_json::Error> {
        T::deserialize(&self.written)
    }
}

impl<T: CoreShape> SchemaType for Embedded<T> {
    fn schema() -> Schema {
        T::schema()
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        match value {
            Value::Object(_) => Ok(Self { written: value, of_type: PhantomData }),
            other => Err(ReadError::mismatch("an object", &other)),
        }
    }

    fn write(&self) -> Option<Value> {
        Some(self.written.clone())
    }
}

impl<T> Clone for Embedded<T> {
    fn clone(&self) -> Self {
        Self { written: self.written.clone(), of_type: PhantomData }
    }
}

impl<T> PartialEq for Embedded<T> {
    fn eq(&self, other: &Self) -> bool {
        self.written == other.written
    }
}

impl<T> fmt::Debug for Embedded<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.written.fmt(f)
    }
}

/// Defines functions that return object schemas. A field marked `!` is required, and a default follows `=>`.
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
    (@required) => { $crate::schema::Required };
}
use shapes;

macro_rules! core_shapes {
    ($($type:ty: $schema:path;)+) => {
        $(impl CoreShape for $type {
            fn schema() -> Schema {
                $schema()
            }
        })+
    };
}

mod of_kubernetes {
    pub(super) use k8s_openapi::api::{
        apps::v1::{DaemonSetUpdateStrategy, DeploymentStrategy},
        autoscaling::v2::{HorizontalPodAutoscalerBehavior, MetricSpec},
        core::v1::{
            Affinity, Container, EnvVar, LocalObjectReference, PodSecurityContext, ResourceRequirements,
            SecurityContext, Toleration, TopologySpreadConstraint, Volume, VolumeMount,
        },
    };
}
use of_kubernetes as k8s;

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
    Schema::of(Shape::Boolean)
}

fn int32() -> Schema {
    Schema::integer(Integer { int32: true, ..Integer::default() })
}

fn int64() -> Schema {
    Schema::integer(Integer::default())
}

fn int_or_text() -> Schema {
    Schema::of(Shape::IntOrText(Vec::new()))
}

fn quantity() -> Schema {
    Schema::of(Shape::IntOrText(vec![&QUANTITY]))
}

/// An object whose fields the CRDs all prune.
fn nothing() -> Schema {
    Schema::object(Vec::new(), &[])
}

fn map(values: Schema) -> Schema {
    Schema::of(Shape::Map { values: Box::new(values), max_properties: None })
}

fn list(items: Schema) -> Schema {
    list_of(items, Unique::Nothing)
}

fn set(items: Schema) -> Schema {
    list_of(items, Unique::Values)
}

fn list_by(keys: &'static [&'static str], items: Schema) -> Schema {
    list_of(items, Unique::By(keys))
}

fn list_of(items: Schema, unique: Unique) -> Schema {
    Schema::of(Shape::List(List { items: Box::new(items), min_items: 0, max_items: None, unique }))
}

#[cfg(test)]
mod tests {
    use serde::Serialize;
    use serde_json::{Map, json};

    use super::*;

    /// A value that has every property of a schema.
    fn whole(schema: &Schema) -> Value {
        match &schema.shape {
            Shape::Object(fields) => {
                let fields = fields.iter().map(|field| (field.name.to_owned(), whole(&field.schema)));
                Value::Object(fields.collect::<Map<_, _>>())
            }
            Shape::Map { values, .. } => json!({"key": whole(values)}),
            Shape::List(list) => json!([whole(&list.items)]),
            Shape::Integer(_) => json!(7),
            Shape::Boolean => json!(true),
            Shape::Text(_) | Shape::IntOrText(_) | Shape::Anything | Shape::Metadata => json!("7"),
        }
    }

    fn every_property_is_one_of<T: CoreShape + DeserializeOwned + Serialize>() {
        let written = whole(&T::schema());
        let embedded = Embedded::<T>::read(written.clone()).expect("it is an object");
        let typed = embedded.typed().expect("it fits the type");
        assert_eq!(serde_json::to_value(typed).ok(), Some(written));
    }

    #[test]
    fn the_schemas_match_the_kubernetes_types() {
        every_property_is_one_of::<k8s::Affinity>();
        every_property_is_one_of::<k8s::Container>();
        every_property_is_one_of::<k8s::DaemonSetUpdateStrategy>();
        every_property_is_one_of::<k8s::DeploymentStrategy>();
        every_property_is_one_of::<k8s::HorizontalPodAutoscalerBehavior>();
        every_property_is_one_of::<k8s::LocalObjectReference>();
        every_property_is_one_of::<k8s::MetricSpec>();
        every_property_is_one_of::<k8s::PodSecurityContext>();
        every_property_is_one_of::<k8s::Toleration>();
        every_property_is_one_of::<k8s::TopologySpreadConstraint>();
        every_property_is_one_of::<k8s::Volume>();
    }
}
