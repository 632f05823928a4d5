//! `object!`: structs that are JSON objects.

/// Defines a struct together with its schema, decoder and encoder.
///
/// Each field is written as `pub name as "jsonName": Type [.limit(..)] = default`, of which only the name and type
/// are mandatory:
///
/// - `as "jsonName"`: its name in JSON, if that differs from the Rust name.
/// - `Type`: an `Option`, list or map may be absent; any other type is required, unless the field has a default.
/// - `[.limit(..)]`: further constraints, as method calls on [`Field`](super::Field). They also give the field its
///   [`FieldRole`](super::FieldRole), such as `.sensitive()`.
/// - `= json!(..)`: the default for an absent field.
/// - `= RequiredField`: the field must be present although its type is optional; see
///   [`RequiredField`](super::RequiredField).
/// - `=> parents`, at the end: the references in the field name what the object attaches to.
/// - `=> unindexed`, at the end: the references and regular expressions in the field are not indexed, because the
///   control plane does not use them.
///
/// A field that is declared with `= json!(..)` or `= RequiredField` is encoded even if it is an empty list.
///
/// These optional parts follow the struct, in this order:
///
/// - `inline { pub name: Type, }`: members whose fields appear directly in this object's JSON, like Go's embedded
///   structs. Their own rules do not apply.
/// - `reference namespaced;` or `reference local;`: the object names another one, with or without a `namespace` field.
/// - `patterns |this| ..;`: the object's regular expressions, as an `IntoIterator` of `&str`.
/// - `conditions |this| ..;`: the object's CEL expressions that may contain regular expressions, in the same form.
/// - `rules ..`: the CEL rules for the whole object.
///
/// `reference`, `patterns` and `conditions` declare the [`IndexedValue`](crate::indexed::IndexedValue)s of the type.
macro_rules! object {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $(
                $(#[$field_meta:meta])*
                pub $field:ident $(as $json:literal)? : $type:ty
                    $([ $($limits:tt)* ])? $(= $if_absent:expr)? $(=> $indexing:ident)?
            ),* $(,)?
        }
        $(inline { $($(#[$inline_meta:meta])* pub $inline:ident : $inline_type:ty,)+ })?
        $(reference $scope:ident;)?
        $(patterns |$this:ident| $patterns:expr;)?
        $(conditions |$owner:ident| $conditions:expr;)?
        $(rules $rules:expr)?
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
            $($($(#[$inline_meta])* pub $inline: $inline_type,)+)?
        }

        impl $crate::schema::ObjectType for $name {
            fn take(
                fields: &mut serde_json::Map<String, serde_json::Value>,
            ) -> Result<Self, $crate::schema::ReadError> {
                Ok(Self {
                    $($field: $crate::schema::read_field(
                        fields,
                        $crate::schema::object!(@name $field $($json)?),
                    )?,)*
                    $($($inline: $crate::schema::ObjectType::take(fields)?,)+)?
                })
            }
        }

        impl $crate::schema::SchemaType for $name {
            const IS_INDEXED: bool = $crate::schema::object!(@any $($scope)? $($this)? $($owner)?)
                $(| <$type as $crate::schema::SchemaType>::IS_INDEXED)*
                $($(| <$inline_type as $crate::schema::SchemaType>::IS_INDEXED)+)?;

            fn schema() -> $crate::schema::Schema {
                $crate::schema::Schema::object(
                    vec![$(
                        $crate::schema::Field::new::<$type>(
                            $crate::schema::object!(@name $field $($json)?)
                        )
                        $($($limits)*)?
                        $(.if_absent($if_absent))?,
                    )*],
                    $crate::schema::object!(@rules $($rules)?),
                )
                $($(.inline(<$inline_type as $crate::schema::SchemaType>::schema()))+)?
            }

            fn read(value: serde_json::Value) -> Result<Self, $crate::schema::ReadError> {
                let serde_json::Value::Object(mut fields) = value else {
                    return Err($crate::schema::ReadError::mismatch("an object", &value));
                };
                $crate::schema::ObjectType::take(&mut fields)
            }

            fn write(&self) -> Option<serde_json::Value> {
                let mut fields = serde_json::Map::new();
                $($crate::schema::object!(@write fields, self.$field,
                    $crate::schema::object!(@name $field $($json)?) $(, $if_absent)?);)*
                $($(if let Some(serde_json::Value::Object(inline)) = self.$inline.write() {
                    fields.extend(inline);
                })+)?
                Some(serde_json::Value::Object(fields))
            }

            fn visit_indexed<'a>(&'a self, visit: &mut dyn FnMut($crate::indexed::IndexedValue<'a>)) {
                $(visit($crate::indexed::IndexedValue::Reference($crate::indexed::Reference {
                    group: &self.group,
                    kind: &self.kind,
                    namespace: $crate::schema::object!(@namespace self $scope),
                    name: &self.name,
                }));)?
                $(
                    let $this = self;
                    $patterns.into_iter().map($crate::indexed::IndexedValue::Pattern).for_each(&mut *visit);
                )?
                $(
                    let $owner = self;
                    $conditions.into_iter().map($crate::indexed::IndexedValue::Condition).for_each(&mut *visit);
                )?
                $($crate::schema::object!(@visit visit, self.$field, $type $(, $indexing)?);)*
                $($($crate::schema::object!(@visit visit, self.$inline, $inline_type);)+)?
            }
        }

        $crate::schema::serde_by_value!($name);
    };
    // The remaining rules are helpers of the one above.
    // `@write`: encodes one field. A field with `=` is written even if it is empty.
    (@write $fields:ident, $value:expr, $name:expr) => {
        $crate::schema::write_field(&mut $fields, $name, $value.write())
    };
    (@write $fields:ident, $value:expr, $name:expr, $if_absent:expr) => {
        $crate::schema::write_field(&mut $fields, $name, $value.write_present())
    };
    // `@visit`: visits the indexed values of one field, as its `=>` says.
    (@visit $visit:ident, $value:expr, $type:ty) => {
        if <$type as $crate::schema::SchemaType>::IS_INDEXED {
            $value.visit_indexed($visit);
        }
    };
    (@visit $visit:ident, $value:expr, $type:ty, parents) => { $crate::indexed::visit_parents(&$value, $visit) };
    (@visit $visit:ident, $value:expr, $type:ty, unindexed) => {};
    // `@namespace`: the namespace that a reference names, if it can name one.
    (@namespace $reference:ident namespaced) => { $reference.namespace.as_ref() };
    (@namespace $reference:ident local) => { None };
    // `@any`: whether any of the optional parts is present.
    (@any) => { false };
    (@any $($token:tt)+) => { true };
    (@rules) => { &[] };
    (@rules $rules:expr) => { $rules };
    // `@name`: a field's name in JSON.
    (@name $field:ident) => { stringify!($field) };
    (@name $field:ident $json:literal) => { $json };
}
pub(crate) use object;
