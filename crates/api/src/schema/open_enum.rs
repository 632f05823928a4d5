//! `open_enum!`: enumerations that preserve unknown values.

/// Defines a string enumeration. An unknown value is kept in `Other`, so that a resource from a later release still
/// decodes. Whether an unknown value is allowed is decided separately, by admission, which checks it as the CRD does.
///
/// Each variant is written as `Variant = "JSON value"`. The schema accepts only these values, unless `limits ..;`
/// follows the name: then it accepts any string within those limits.
macro_rules! open_enum {
    (
        $(#[$meta:meta])*
        pub enum $name:ident $(limits $limits:expr ;)? {
            $($(#[$variant_meta:meta])* $variant:ident = $text:literal),+ $(,)?
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$variant_meta])* $variant,)+
            /// A value that this release does not know.
            Other(std::sync::Arc<str>),
        }

        impl $name {
            /// The values that this release knows, as they are written.
            pub const NAMES: &'static [&'static str] = &[$($text),+];

            /// The value as it is written.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $text,)+
                    Self::Other(text) => text,
                }
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                match text {
                    $($text => Self::$variant,)+
                    other => Self::Other(std::sync::Arc::from(other)),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl $crate::schema::SchemaType for $name {
            fn schema() -> $crate::schema::Schema {
                $crate::schema::open_enum!(@schema [$($text),+] $($limits)?)
            }

            fn read(value: serde_json::Value) -> Result<Self, $crate::schema::ReadError> {
                match &value {
                    serde_json::Value::String(text) => Ok(Self::from(text.as_str())),
                    other => Err($crate::schema::ReadError::mismatch("a string", other)),
                }
            }

            fn write(&self) -> Option<serde_json::Value> {
                Some(serde_json::Value::from(self.as_str()))
            }
        }

        $crate::schema::serde_by_value!($name);
    };
    (@schema [$($text:literal),+]) => {
        $crate::schema::Schema::new($crate::schema::Shape::Text($crate::schema::Text {
            limits: $crate::text::TextLimits::NONE,
            values: Some(vec![$($text),+]),
            format: None,
        }))
    };
    (@schema [$($text:literal),+] $limits:expr) => {
        $crate::schema::Schema::text($limits)
    };
}
pub(crate) use open_enum;
