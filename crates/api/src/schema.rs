//! Schemas: a CRD's constraints on a field, declared beside the Rust type that holds it.
//!
//! [`SchemaType`] is the trait behind them: a type provides its schema, and decodes and encodes itself. `object!`
//! implements it for structs, `text!` for strings with limits, and `open_enum!` for enumerations.

mod constraints;
mod earlier_releases;
mod field_role;
mod object;
mod open_enum;
mod schema_type;
mod served;
mod type_errors;

use std::sync::Arc;

use serde_json::Value;

pub use constraints::{Constraint, constraints};
pub use field_role::is_sensitive;
pub(crate) use field_role::{FieldRole, field_names, spec_field_names};
pub(crate) use object::object;
pub(crate) use open_enum::open_enum;
pub use schema_type::ReadError;
pub(crate) use schema_type::{
    ObjectType, SchemaType, integer, read_field, serde_by_value, type_of, write_field,
};
pub(crate) use served::{ServedVersion, served};
pub(crate) use type_errors::{expected_type, type_error_message};

use crate::{cel::CelRule, field_path::Step, patterns::Pattern, text::TextLimits};

/// A CRD's constraints on one value.
#[derive(Clone, Debug)]
pub(crate) struct Schema {
    pub(crate) shape: Shape,
    /// Rules over this value, run after defaulting (`x-kubernetes-validations`).
    pub(crate) rules: Vec<&'static CelRule>,
    /// Rules whose violation is only a warning, because earlier CRDs lack them.
    pub(crate) warnings: Vec<&'static CelRule>,
    /// Whether the value is a Gateway address: an object whose `value` must be an IP address if its `type` is
    /// `IPAddress`. The CRD expresses this with `oneOf`.
    pub(crate) address: bool,
    /// The minimum number of fields of an object, or of entries of a map.
    pub(crate) min_properties: usize,
    /// The maximum number of fields of an object, or of entries of a map.
    pub(crate) max_properties: Option<usize>,
}

/// The type of a value and its limits.
#[derive(Clone, Debug)]
pub(crate) enum Shape {
    Object(Vec<Field>),
    Map {
        values: Box<Schema>,
    },
    List(List),
    Text(Text),
    Integer(Integer),
    /// An integer or a fraction.
    Number,
    Boolean,
    /// An integer or a string (`x-kubernetes-int-or-string`). A string must match all the patterns.
    IntOrText(Vec<&'static Pattern>),
    /// Any value (`x-kubernetes-preserve-unknown-fields`).
    Anything,
    /// `metadata`, which the API server validates by its own rules.
    Metadata,
}

/// The constraints on a list and its items.
#[derive(Clone, Debug)]
pub(crate) struct List {
    pub(crate) items: Box<Schema>,
    pub(crate) min_items: usize,
    pub(crate) max_items: Option<usize>,
    pub(crate) unique: Unique,
}

/// The uniqueness constraint of a list (`x-kubernetes-list-type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unique {
    /// `atomic`: duplicates are allowed.
    Nothing,
    /// `set`: the values are unique.
    Values,
    /// `map`: the values of these key fields are unique.
    By(&'static [&'static str]),
}

/// The constraints on a string.
#[derive(Clone, Debug)]
pub(crate) struct Text {
    pub(crate) limits: TextLimits,
    /// The values of an enumeration. `None` allows any string within the limits.
    pub(crate) values: Option<Vec<&'static str>>,
    pub(crate) format: Option<TextFormat>,
}

/// Formats that the API server checks, and that say more than the type of the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextFormat {
    DateTime,
    /// Bytes in Base64.
    Byte,
    /// An IP address with a prefix length.
    Cidr,
}

impl TextFormat {
    /// The format as CRDs name it.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::DateTime => "date-time",
            Self::Byte => "byte",
            Self::Cidr => "cidr",
        }
    }
}

/// The constraints on an integer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Integer {
    pub(crate) min: Option<i64>,
    pub(crate) max: Option<i64>,
    /// The values of an enumeration. `None` allows any integer within the limits.
    pub(crate) values: Option<Vec<i64>>,
    /// Whether the CRD's format is `int32`, rather than `int64` or none.
    pub(crate) int32: bool,
}

/// A field of an object.
#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    /// The name as a path step, precomputed so that validation allocates nothing.
    pub(crate) step: Step,
    pub(crate) required: bool,
    pub(crate) default: Option<Value>,
    /// What the field means for security, if anything.
    pub(crate) role: Option<FieldRole>,
    pub(crate) schema: Schema,
}

/// What happens when a field is absent.
#[derive(Debug)]
pub(crate) enum IfAbsent {
    /// The object is rejected.
    Rejected,
    /// This default is applied.
    Default(Value),
}

/// Marks a field as required ([`IfAbsent::Rejected`]) although its type would allow it to be absent.
#[derive(Debug)]
pub(crate) struct RequiredField;

impl From<RequiredField> for IfAbsent {
    fn from(RequiredField: RequiredField) -> Self {
        Self::Rejected
    }
}

impl From<Value> for IfAbsent {
    fn from(default: Value) -> Self {
        Self::Default(default)
    }
}

impl Schema {
    /// Makes a schema that has no constraints beyond those of its shape.
    pub(crate) fn new(shape: Shape) -> Self {
        Self {
            shape,
            rules: Vec::new(),
            warnings: Vec::new(),
            address: false,
            min_properties: 0,
            max_properties: None,
        }
    }

    pub(crate) fn text(limits: TextLimits) -> Self {
        Self::new(Shape::Text(Text { limits, values: None, format: None }))
    }

    pub(crate) fn integer(integer: Integer) -> Self {
        Self::new(Shape::Integer(integer))
    }

    pub(crate) fn object(fields: Vec<Field>, rules: &[&'static CelRule]) -> Self {
        Self { rules: rules.to_vec(), ..Self::new(Shape::Object(fields)) }
    }

    /// Adds the fields of another object to this one's.
    pub(crate) fn inline(mut self, other: Self) -> Self {
        if let (Shape::Object(fields), Shape::Object(other_fields)) = (&mut self.shape, other.shape) {
            fields.extend(other_fields);
        }
        self
    }

    /// Finds the field at a path of field names. A list on the way stands for its items.
    pub(crate) fn field_mut(&mut self, path: &[&str]) -> Option<&mut Field> {
        let (first, rest) = path.split_first()?;
        match &mut self.shape {
            Shape::Object(fields) => {
                let field = fields.iter_mut().find(|field| field.name == *first)?;
                match rest {
                    [] => Some(field),
                    rest => field.schema.field_mut(rest),
                }
            }
            Shape::List(list) => list.items.field_mut(path),
            _ => None,
        }
    }
}

/// Builder methods for a field's constraints. `object!` calls those that are written in brackets after a field.
impl Field {
    /// A field of type `T`, which is required unless `T` has a value for an absent field.
    pub(crate) fn new<T: SchemaType>(name: &'static str) -> Self {
        let field = Self::with_schema(name, T::schema());
        Self { required: T::absent().is_none(), ..field }
    }

    /// An optional field with this schema.
    pub(crate) fn with_schema(name: &'static str, schema: Schema) -> Self {
        Self { name, step: Step::Field(Arc::from(name)), required: false, default: None, role: None, schema }
    }

    pub(crate) fn optional(mut self) -> Self {
        self.required = false;
        self
    }

    /// Removes the member `name` from this field's object. This is for a place where the CRD's type has fewer fields than
    /// the Rust type that we reuse for it.
    pub(crate) fn without_field(mut self, name: &str) -> Self {
        if let Shape::Object(fields) = &mut self.schema.shape {
            fields.retain(|field| field.name != name);
        }
        self
    }

    /// Sets what happens when the field is absent.
    pub(crate) fn if_absent(mut self, if_absent: impl Into<IfAbsent>) -> Self {
        match if_absent.into() {
            IfAbsent::Rejected => self.required = true,
            IfAbsent::Default(value) => {
                self.default = Some(value);
                self.required = false;
            }
        }
        self
    }

    pub(crate) fn rules(mut self, rules: &[&'static CelRule]) -> Self {
        self.schema.rules.extend_from_slice(rules);
        self
    }

    /// Changes the constraints of the member `name` of this field's object. This is for an object type that several
    /// kinds share, where only this kind's CRD has those constraints.
    pub(crate) fn with_field(mut self, name: &str, change: impl FnOnce(Self) -> Self) -> Self {
        let field = self.schema.field_mut(&[name]);
        debug_assert!(field.is_some(), "{name}");
        if let Some(field) = field {
            *field = change(field.clone());
        }
        self
    }

    /// Rules over each item of a list.
    pub(crate) fn item_rules(self, rules: &[&'static CelRule]) -> Self {
        self.list(|list| list.items.rules.extend_from_slice(rules))
    }

    /// Requires the list's items to be addresses whose value fits their type.
    pub(crate) fn addresses(self) -> Self {
        self.list(|list| list.items.address = true)
    }

    /// Changes the list shape of the field.
    fn list(mut self, change: impl FnOnce(&mut List)) -> Self {
        debug_assert!(matches!(self.schema.shape, Shape::List(_)), "{}", self.name);
        if let Shape::List(list) = &mut self.schema.shape {
            change(list);
        }
        self
    }

    /// The minimum and maximum length of a list.
    pub(crate) fn items(self, min: usize, max: usize) -> Self {
        self.list(|list| {
            list.min_items = min;
            list.max_items = Some(max);
        })
    }

    pub(crate) fn min_items(self, min: usize) -> Self {
        self.list(|list| list.min_items = min)
    }

    /// The maximum length of a list. This also resets the minimum to 0; `items` sets both.
    pub(crate) fn max_items(self, max: usize) -> Self {
        self.items(0, max)
    }

    pub(crate) fn unique(self, unique: Unique) -> Self {
        self.list(|list| list.unique = unique)
    }

    pub(crate) fn unique_by(self, keys: &'static [&'static str]) -> Self {
        self.unique(Unique::By(keys))
    }

    pub(crate) fn unique_items(self) -> Self {
        self.unique(Unique::Values)
    }

    /// The minimum number of properties of the field itself or of its list's items.
    pub(crate) fn min_properties(mut self, min: usize) -> Self {
        match &mut self.schema.shape {
            Shape::List(list) => list.items.min_properties = min,
            _ => self.schema.min_properties = min,
        }
        self
    }

    /// The maximum number of properties of the field itself or of its list's items.
    pub(crate) fn max_properties(mut self, max: usize) -> Self {
        match &mut self.schema.shape {
            Shape::List(list) => list.items.max_properties = Some(max),
            _ => self.schema.max_properties = Some(max),
        }
        self
    }

    /// Requires a CIDR.
    pub(crate) fn cidr(self) -> Self {
        self.text(|text| text.format = Some(TextFormat::Cidr))
    }

    /// Requires a base64 string.
    pub(crate) fn base64(self) -> Self {
        self.text(|text| text.format = Some(TextFormat::Byte))
    }

    /// Changes the integer shape of the field itself or of its list's items.
    fn integer(mut self, change: impl FnOnce(&mut Integer)) -> Self {
        let shape = match &mut self.schema.shape {
            Shape::List(list) => &mut list.items.shape,
            shape => shape,
        };
        debug_assert!(matches!(shape, Shape::Integer(_)), "{}", self.name);
        if let Shape::Integer(integer) = shape {
            change(integer);
        }
        self
    }

    pub(crate) fn min(self, min: i64) -> Self {
        self.integer(|integer| integer.min = Some(min))
    }

    pub(crate) fn range(self, min: i64, max: i64) -> Self {
        self.integer(|integer| {
            integer.min = Some(min);
            integer.max = Some(max);
        })
    }

    /// Marks an integer that has no `format` in the CRD, although its Rust type would give it `format: int32`.
    pub(crate) fn without_format(self) -> Self {
        self.integer(|integer| integer.int32 = false)
    }

    pub(crate) fn one_of_integers(self, values: &[i64]) -> Self {
        self.integer(|integer| integer.values = Some(values.to_vec()))
    }

    /// Changes the text shape of the field itself, or of its list's items or its map's values.
    fn text(mut self, change: impl FnOnce(&mut Text)) -> Self {
        let shape = match &mut self.schema.shape {
            Shape::List(list) => &mut list.items.shape,
            Shape::Map { values, .. } => &mut values.shape,
            shape => shape,
        };
        debug_assert!(matches!(shape, Shape::Text(_)), "{}", self.name);
        if let Shape::Text(text) = shape {
            change(text);
        }
        self
    }

    pub(crate) fn max_length(self, max: usize) -> Self {
        self.text(|text| text.limits.max_length = Some(max))
    }

    pub(crate) fn min_length(self, min: usize) -> Self {
        self.text(|text| text.limits.min_length = min)
    }

    pub(crate) fn lengths(self, min: usize, max: usize) -> Self {
        self.text(|text| {
            text.limits.min_length = min;
            text.limits.max_length = Some(max);
        })
    }

    pub(crate) fn pattern(self, pattern: &'static Pattern) -> Self {
        self.text(|text| text.limits.pattern = Some(pattern))
    }

    /// Restricts an enumeration to a subset of its values.
    pub(crate) fn one_of(self, values: &[&'static str]) -> Self {
        self.text(|text| text.values = Some(values.to_vec()))
    }
}
