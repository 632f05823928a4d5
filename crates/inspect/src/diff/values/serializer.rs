//! A serde `Serializer` that turns a value of the *model* (the proxy's configuration) into a generic `Value` tree, so
//! that `diff` can compare any two values field by field.
//!
//! The serializer applies the *marks*: entries in a table that say to leave a field out, to sort it, or to hide its
//! content from the output. For a hidden field, it also records which Secrets or ConfigMaps the content comes from. If
//! such an object is missing from the manifests, `diff` can then say that the field's content is unknown.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};

use portcullis_api::Kind;
use portcullis_model::Origin;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize, Serializer, ser};

use super::marks::{self, Mark};
use super::{Hidden, Value};
use crate::credentials::{REDACTED, is_credential, shown_url};

/// The kinds of objects whose data the model holds.
const DATA_KINDS: [Kind; 3] = [Kind::Secret, Kind::ConfigMap, Kind::ClusterTrustBundle];

/// The model's types have two serialized forms, which they choose between by serde's `is_human_readable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::diff) enum Form {
    /// The complete form, which is meant for programs.
    Exact,
    /// The form for people, in which credentials are redacted. Hidden values are never printed, so they stay exact.
    Readable,
}

/// The tree of a value.
///
/// # Errors
/// If the value's own serialization fails.
pub(in crate::diff) fn tree(value: &impl Serialize, form: Form) -> Result<Value, Error> {
    value.serialize(Builder { form, objects: &RefCell::default() })
}

/// The serializer.
#[derive(Clone, Copy)]
struct Builder<'b> {
    form: Form,
    /// The Secrets, ConfigMaps and trust bundles that have been named so far, and not yet been assigned to a hidden
    /// field. See `Fields::assign_named_objects`.
    objects: &'b RefCell<Vec<Origin>>,
}

/// A type-erased function that builds the tree of one value.
type Serialization<'v> = dyn Fn(Builder<'_>) -> Result<Value, Error> + 'v;

/// A list that is being built.
struct Items<'b> {
    builder: Builder<'b>,
    items: Vec<Value>,
}

/// A struct, tuple or map that is being built.
struct Fields<'b> {
    builder: Builder<'b>,
    type_name: &'static str,
    variant: Option<&'static str>,
    fields: BTreeMap<String, Value>,
    /// The key of a map's next entry.
    key: String,
    /// The number of a tuple's elements so far.
    element_count: usize,
    /// The length of `Builder::objects` when this value began. The entries after that index were named inside this
    /// value.
    objects_start: usize,
}

impl<'b> Builder<'b> {
    /// The tree of a field, or of a variant's content, with its mark applied.
    ///
    /// This generic function is compiled once for each of the model's hundreds of types. To keep the code small, the
    /// real work is in `with_mark`, which is not generic.
    fn marked<T: Serialize + ?Sized>(self, type_name: &str, name: &str, value: &T) -> Result<Value, Error> {
        self.with_mark(marks::find(type_name, name), &|builder| value.serialize(builder))
    }

    /// Calls `serialize` as the mark demands. An empty hidden value counts as absent.
    fn with_mark(self, mark: Option<Mark>, serialize: &Serialization<'_>) -> Result<Value, Error> {
        match mark {
            None => serialize(self),
            Some(Mark::LeftOut | Mark::Separate) => Ok(Value::Absent),
            Some(Mark::Unordered) => {
                let mut list = serialize(self)?;
                if let Value::List(items) = &mut list {
                    items.sort_by(|one, other| one.text().cmp(other.text()));
                }
                Ok(list)
            }
            Some(Mark::Hidden(name, provider)) => {
                // A fresh list collects just the objects that are named inside this field.
                let objects = RefCell::default();
                let content = serialize(Builder { form: Form::Exact, objects: &objects })?;
                if content == Value::Absent || content == Value::List(Vec::new()) {
                    return Ok(Value::Absent);
                }
                let objects = objects.into_inner().into_iter().collect();
                Ok(Value::Hidden(Box::new(Hidden { name, content, provider, objects })))
            }
        }
    }

    /// Starts a struct, tuple or map.
    fn fields(self, type_name: &'static str, variant: Option<&'static str>) -> Fields<'b> {
        let objects_start = self.objects.borrow().len();
        Fields {
            builder: self,
            type_name,
            variant,
            fields: BTreeMap::new(),
            key: String::new(),
            element_count: 0,
            objects_start,
        }
    }

    /// Remembers the object that a serialized `Origin` names, if its kind holds data.
    fn record_object<T: Serialize + ?Sized>(self, serialized_origin: &T) -> Result<(), Error> {
        let serialized_origin = serde_json::to_value(serialized_origin).map_err(ser::Error::custom)?;
        let object = Origin::deserialize(StrDeserializer::<Error>::new(
            serialized_origin.as_str().unwrap_or_default(),
        ))?;
        if DATA_KINDS.iter().any(|kind| *object.kind == *kind.as_str()) {
            self.objects.borrow_mut().push(object);
        }
        Ok(())
    }
}

fn plain(value: impl Display) -> Value {
    Value::Scalar(value.to_string())
}

fn quoted(value: impl Debug) -> Value {
    Value::Scalar(format!("{value:?}"))
}

/// An enum's variant: a map from its name to its content, or only its name if the content is absent.
fn in_variant(variant: &str, content: Value) -> Value {
    match content {
        Value::Absent => plain(variant),
        content => Value::Fields([(variant.to_owned(), content)].into()),
    }
}

macro_rules! scalars {
    ($($method:ident: $type:ty),*) => {$(
        fn $method(self, value: $type) -> Result<Value, Error> {
            Ok(quoted(value))
        }
    )*};
}

impl<'b> Serializer for Builder<'b> {
    type Ok = Value;
    type Error = Error;
    type SerializeSeq = Items<'b>;
    type SerializeTuple = Fields<'b>;
    type SerializeTupleStruct = Fields<'b>;
    type SerializeTupleVariant = Fields<'b>;
    type SerializeMap = Fields<'b>;
    type SerializeStruct = Fields<'b>;
    type SerializeStructVariant = Fields<'b>;

    scalars!(
        serialize_bool: bool, serialize_char: char, serialize_bytes: &[u8],
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64,
        serialize_f32: f32, serialize_f64: f64
    );

    fn serialize_str(self, value: &str) -> Result<Value, Error> {
        Ok(match self.form {
            Form::Exact => quoted(value),
            Form::Readable => quoted(shown_url(value)),
        })
    }

    fn is_human_readable(&self) -> bool {
        self.form == Form::Readable
    }

    fn serialize_none(self) -> Result<Value, Error> {
        Ok(Value::Absent)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Value, Error> {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<Value, Error> {
        Ok(plain("null"))
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result<Value, Error> {
        Ok(plain(name))
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<Value, Error> {
        Ok(plain(variant))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<Value, Error> {
        // These two types only name objects. They are left out of the tree, so that renaming an object is not a change.
        match name {
            "Origin" => self.record_object(value).map(|()| Value::Absent),
            "ClusterKey" => Ok(Value::Absent),
            _ => value.serialize(self),
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<Value, Error> {
        Ok(in_variant(variant, self.marked(name, variant, value)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Items<'b>, Error> {
        Ok(Items { builder: self, items: Vec::new() })
    }

    fn serialize_tuple(self, _: usize) -> Result<Fields<'b>, Error> {
        Ok(self.fields("", None))
    }

    fn serialize_tuple_struct(self, name: &'static str, _: usize) -> Result<Fields<'b>, Error> {
        Ok(self.fields(name, None))
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Fields<'b>, Error> {
        Ok(self.fields(name, Some(variant)))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Fields<'b>, Error> {
        Ok(self.fields("", None))
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Fields<'b>, Error> {
        Ok(self.fields(name, None))
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Fields<'b>, Error> {
        Ok(self.fields(name, Some(variant)))
    }
}

impl ser::SerializeSeq for Items<'_> {
    type Ok = Value;
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.items.push(value.serialize(self.builder)?);
        Ok(())
    }

    fn end(self) -> Result<Value, Error> {
        // Names of objects are `Absent`. If a list has only such items, it is left out too, so that its length is no
        // change.
        let has_only_names = !self.items.is_empty() && self.items.iter().all(|item| *item == Value::Absent);
        Ok(if has_only_names { Value::Absent } else { Value::List(self.items) })
    }
}

impl Fields<'_> {
    fn add<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<(), Error> {
        let value = self.builder.marked(self.type_name, name, value)?;
        if value != Value::Absent {
            self.fields.insert(name.to_owned(), value);
        }
        Ok(())
    }

    /// Adds a tuple's next element, as a field that is named by its position.
    fn add_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let position = self.element_count;
        self.element_count += 1;
        self.add(&position.to_string(), value)
    }

    /// Redacts the value if these fields are a header that holds a credential. A header is either a `(name, value)`
    /// tuple, whose fields are called "0" and "1", or a struct with `name` and `value` (or `values`).
    fn redact_credential(&mut self) {
        for (name_field, value_field) in [("0", "1"), ("name", "value"), ("name", "values")] {
            let Some(name) = self.fields.get(name_field) else { continue };
            let Some(value) = self.fields.get(value_field) else { continue };
            if has_credential(name.text(), value) {
                self.fields.insert(value_field.to_owned(), plain(REDACTED));
            }
        }
    }

    /// Works out which Secrets and ConfigMaps the hidden fields of this struct come from.
    ///
    /// The model often has a Secret's name in one field and its content in a sibling field. So a hidden field that
    /// names no object itself gets all the objects that were named inside this struct. If there is no such hidden
    /// field, the objects stay in the list for the enclosing value to assign.
    fn assign_named_objects(&mut self) {
        let named: BTreeSet<Origin> =
            self.builder.objects.borrow_mut().split_off(self.objects_start).into_iter().collect();

        let mut is_claimed = false;
        for value in self.fields.values_mut() {
            if let Value::Hidden(hidden) = value
                && hidden.objects.is_empty()
            {
                hidden.objects.clone_from(&named);
                is_claimed = true;
            }
        }

        if !is_claimed {
            self.builder.objects.borrow_mut().extend(named);
        }
    }

    fn finish(mut self) -> Value {
        if self.builder.form == Form::Readable {
            self.redact_credential();
        }
        self.assign_named_objects();
        match self.variant {
            Some(variant) => in_variant(variant, Value::Fields(self.fields)),
            None => Value::Fields(self.fields),
        }
    }
}

macro_rules! tuples {
    ($($trait:ident: $method:ident),*) => {$(
        impl ser::$trait for Fields<'_> {
            type Ok = Value;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.add_element(value)
            }

            fn end(self) -> Result<Value, Error> {
                Ok(self.finish())
            }
        }
    )*};
}

tuples!(SerializeTuple: serialize_element, SerializeTupleStruct: serialize_field, SerializeTupleVariant: serialize_field);

macro_rules! structs {
    ($($trait:ident),*) => {$(
        impl ser::$trait for Fields<'_> {
            type Ok = Value;
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
                self.add(name, value)
            }

            fn end(self) -> Result<Value, Error> {
                Ok(self.finish())
            }
        }
    )*};
}

structs!(SerializeStruct, SerializeStructVariant);

impl ser::SerializeMap for Fields<'_> {
    type Ok = Value;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        let key = serde_json::to_value(key).map_err(ser::Error::custom)?;
        self.key = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let key = std::mem::take(&mut self.key);
        self.add(&key, value)
    }

    fn end(self) -> Result<Value, Error> {
        Ok(self.finish())
    }
}

/// Whether any scalar in the value of the header `name` is a credential.
fn has_credential(name: &str, value: &Value) -> bool {
    match value {
        Value::Scalar(text) => is_credential(name, text),
        Value::List(items) => items.iter().any(|item| has_credential(name, item)),
        Value::Fields(fields) => fields.values().any(|field| has_credential(name, field)),
        Value::Absent | Value::Hidden(_) => false,
    }
}
