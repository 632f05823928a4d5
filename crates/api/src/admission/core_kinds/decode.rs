//! Deserializes JSON into a k8s-openapi type while tracking the current path and unknown fields.
//!
//! The k8s-openapi types silently ignore unknown fields, which would hide typos. But each type passes the list of its
//! fields to `deserialize_struct`, so the deserializer here can report every field that is not on that list.

use serde::{
    de::{DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor},
    forward_to_deserialize_any,
};
use serde_json::{Error, Map, Value, map};

use crate::{
    admission::{ValidationContext, prune, rules::WRONG_TYPE, structure},
    diagnostic::Diagnostic,
    field_path::{FieldPath, Step},
    schema::{expected_type, type_error_message},
};

/// Decodes a value, warns about unknown fields, and reports where and why decoding fails.
pub(super) fn read<T: DeserializeOwned>(value: &Value, ctx: &mut ValidationContext) -> Option<T> {
    match T::deserialize(TrackingDeserializer { value, ctx }) {
        Ok(object) => Some(object),
        Err(error) => {
            // On failure, the path is left pointing at the offending value.
            let path = std::mem::replace(&mut ctx.path, FieldPath::ROOT);
            let error = error.to_string();
            let offending = value_at(value, &path).unwrap_or(&Value::Null);
            let hint = expected_type(&error)
                .and_then(|expected_type| structure::spelling_hint(expected_type, offending));
            let diagnostic = Diagnostic::new(&WRONG_TYPE, path, type_error_message(&error, offending));
            ctx.push(match hint {
                Some(hint) => diagnostic.with_hint(hint),
                None => diagnostic,
            });
            None
        }
    }
}

fn value_at<'a>(value: &'a Value, path: &FieldPath) -> Option<&'a Value> {
    path.steps().iter().try_fold(value, |value, step| match step {
        Step::Field(name) | Step::Key(name) => value.get(&**name),
        Step::Index(index) => value.get(index),
    })
}

/// Deserializes a JSON value, and keeps the context's path at the part that is being read.
struct TrackingDeserializer<'de, 'f> {
    value: &'de Value,
    ctx: &'f mut ValidationContext,
}

impl<'de> Deserializer<'de> for TrackingDeserializer<'de, '_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Object(fields) => visitor.visit_map(Entries::new(fields, Step::Key, self.ctx)),
            Value::Array(items) => {
                visitor.visit_seq(Items { items: items.iter().enumerate(), ctx: self.ctx })
            }
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let Value::Object(fields) = self.value else { return self.deserialize_any(visitor) };
        for (name, value) in fields.iter().filter(|(name, _)| !known.contains(&name.as_str())) {
            prune::report_unknown(name, value, known.iter().copied(), self.ctx);
        }
        visitor.visit_map(Entries::new(fields, Step::Field, self.ctx))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// The entries of an object, for a struct or a map.
struct Entries<'de, 'f> {
    entries: map::Iter<'de>,
    /// The entry whose key was just read, and whose value is read next.
    next: Option<(&'de str, &'de Value)>,
    /// Makes the path step for a key: a field for a struct, a key for a map.
    step_for_key: fn(std::sync::Arc<str>) -> Step,
    ctx: &'f mut ValidationContext,
}

impl<'de, 'f> Entries<'de, 'f> {
    fn new(
        fields: &'de Map<String, Value>,
        step_for_key: fn(std::sync::Arc<str>) -> Step,
        ctx: &'f mut ValidationContext,
    ) -> Self {
        Self { entries: fields.iter(), next: None, step_for_key, ctx }
    }
}

impl<'de> MapAccess<'de> for Entries<'de, '_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        self.next = self.entries.next().map(|(key, value)| (key.as_str(), value));
        self.next.map(|(key, _)| seed.deserialize(key.into_deserializer())).transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        let (key, value) = self.next.take().unwrap_or(("", &Value::Null));

        // A failure skips the `pop`, so that the path tells where it happened.
        self.ctx.path.push((self.step_for_key)(key.into()));
        let read = seed.deserialize(TrackingDeserializer { value, ctx: self.ctx })?;
        self.ctx.path.pop();
        Ok(read)
    }
}

/// The items of a list.
struct Items<'de, 'f> {
    items: std::iter::Enumerate<std::slice::Iter<'de, Value>>,
    ctx: &'f mut ValidationContext,
}

impl<'de> SeqAccess<'de> for Items<'de, '_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        let Some((index, value)) = self.items.next() else { return Ok(None) };
        self.ctx.path.push(Step::Index(index));
        let read = seed.deserialize(TrackingDeserializer { value, ctx: self.ctx })?;
        self.ctx.path.pop();
        Ok(Some(read))
    }

    /// Lets serde allocate exactly the right capacity. A `Vec` otherwise starts with room for four items, which a list of
    /// one port or endpoint would waste for as long as its object lives.
    fn size_hint(&self) -> Option<usize> {
        Some(self.items.len())
    }
}
