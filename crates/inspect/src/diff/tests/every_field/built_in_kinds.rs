//! The fields of Kubernetes' own kinds. They have no CRD, but their types tell a deserializer which fields they know.

use std::cell::RefCell;
use std::collections::BTreeMap;

use portcullis_api::Kind;
use portcullis_api::k8s_openapi::api::{certificates, core, discovery, networking};
use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Deserializer, IntoDeserializer, Visitor};

/// The type of each field, by schema path, as a CRD would name it. Empty for a kind with a CRD.
pub(super) fn field_types(kind: Kind) -> BTreeMap<String, &'static str> {
    type Data = BTreeMap<String, String>;
    let types = RefCell::default();
    let at = |path: &str| TypeRecorder { path: path.to_owned(), types: &types };
    match kind {
        Kind::Ingress => at("spec").record::<networking::v1::IngressSpec>(),
        Kind::IngressClass => at("spec").record::<networking::v1::IngressClassSpec>(),
        Kind::Service => at("spec").record::<core::v1::ServiceSpec>(),
        Kind::Namespace => at("spec").record::<core::v1::NamespaceSpec>(),
        Kind::ClusterTrustBundle => at("spec").record::<certificates::v1::ClusterTrustBundleSpec>(),
        Kind::EndpointSlice => {
            at("addressType").record::<String>();
            at("endpoints").record::<Vec<discovery::v1::Endpoint>>();
            at("ports").record::<Vec<discovery::v1::EndpointPort>>();
        }
        Kind::Secret => {
            at("type").record::<String>();
            at("data").record::<Data>();
            at("stringData").record::<Data>();
        }
        Kind::ConfigMap => {
            at("data").record::<Data>();
            at("binaryData").record::<Data>();
        }
        _ => {}
    }
    types.into_inner()
}

/// Deserializes a value that has every field, with one item in each list and map, and records the types that are asked for.
struct TypeRecorder<'t> {
    path: String,
    types: &'t RefCell<BTreeMap<String, &'static str>>,
}

impl TypeRecorder<'_> {
    fn record<T: DeserializeOwned>(self) {
        T::deserialize(self).unwrap();
    }

    fn has_type(&self, name: &'static str) {
        self.types.borrow_mut().insert(self.path.clone(), name);
    }

    fn child(&self, step: &str) -> Self {
        TypeRecorder { path: format!("{}{step}", self.path), types: self.types }
    }
}

impl<'de> Deserializer<'de> for TypeRecorder<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.has_type("string");
        visitor.visit_str("")
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.has_type("boolean");
        visitor.visit_bool(false)
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.has_type("integer");
        visitor.visit_i32(0)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.has_type("array");
        visitor.visit_seq(SeqDeserializer::new([self.child("[]")].into_iter()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.has_type("object");
        visitor.visit_map(MapDeserializer::new([("", self.child("{}"))].into_iter()))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.has_type("object");
        let entries = fields.iter().map(|name| (*name, self.child(&format!(".{name}"))));
        visitor.visit_map(MapDeserializer::new(entries))
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct enum identifier ignored_any
    }
}

impl IntoDeserializer<'_> for TypeRecorder<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
