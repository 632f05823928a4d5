//! The annotations and ConfigMap keys of ingress-nginx. Each is defined once, in one of the two tables.

mod annotations;
mod config_keys;

pub use annotations::Annotation;
pub use config_keys::ConfigKey;

use crate::Kind;

/// A row of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Definition {
    /// Without a prefix.
    pub name: &'static str,
    /// What its value is.
    pub value: ValueType,
    /// What it applies to.
    pub scope: Scope,
    /// Whether it protects.
    pub role: Role,
    /// The lowest `annotations-risk-level` that allows it.
    pub risk: Risk,
    /// What each engine does with it.
    pub support: Support,
    /// What its group of settings does, or what to use in their place.
    pub note: &'static str,
}

/// The type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// `true` or `false`.
    Flag,
    /// A whole number.
    Number,
    /// A whole number of seconds.
    Seconds,
    /// Bytes, with an optional `k`, `m` or `g`.
    Size,
    /// Addresses and CIDRs, separated by commas.
    Networks,
    /// Other items, separated by commas.
    List,
    /// A URL, which may have variables.
    Url,
    /// Directives of nginx.
    Snippet,
    /// The name of a Secret.
    Secret,
    /// The name of a ConfigMap.
    ConfigMap,
    /// The name of a Service.
    Service,
    /// Any other.
    Text,
}

impl ValueType {
    /// The kind of object that such a value names.
    #[must_use]
    pub const fn referent(self) -> Option<Kind> {
        match self {
            ValueType::Secret => Some(Kind::Secret),
            ValueType::ConfigMap => Some(Kind::ConfigMap),
            ValueType::Service => Some(Kind::Service),
            _ => None,
        }
    }
}

/// What a setting applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The paths of its Ingress.
    Paths,
    /// The hosts of its Ingress, and so the paths of other Ingresses too.
    Host,
    /// All Ingresses of the class.
    Class,
    /// The listeners of the class's Gateway, if the class asks for that.
    Gateway,
}

/// How much a setting matters to access control.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Its absence opens a path, so a misspelt or misplaced one is an error.
    Protection,
    /// It may be part of a protection, or decide which rule a request gets.
    Relevant,
    /// It does neither.
    Neutral,
}

/// How much an annotation lets the author of an Ingress do.
///
/// Source: ingress-nginx 1.15, "Annotations Scope and Risk".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// Mostly flags and numbers.
    Low,
    /// Mostly names, paths and lists.
    Medium,
    /// Mostly URLs and host names.
    High,
    /// Snippets.
    Critical,
}

impl Risk {
    /// In ascending order.
    pub const ALL: [Risk; 4] = [Risk::Low, Risk::Medium, Risk::High, Risk::Critical];

    /// As `annotations-risk-level` spells it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Risk::Low => "Low",
            Risk::Medium => "Medium",
            Risk::High => "High",
            Risk::Critical => "Critical",
        }
    }
}

/// What the engines do with a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// Both have it.
    Both,
    /// Only the native engine has it, and Envoy fails closed.
    Native,
    /// Only the native engine has it, and with Envoy it is a warning.
    NativeOrIgnored,
    /// It may protect, so its paths fail closed unless it is off.
    Closes,
    /// As `Closes`, but a warning if the class says that a WAF stands in front.
    NeedsWaf,
    /// A warning.
    Ignored,
    /// A warning if it is off.
    AlwaysOn,
    /// A warning that ingress-nginx no longer has it.
    Removed,
    /// A note.
    Tuning,
}

impl Support {
    /// Whether any engine acts on the value.
    #[must_use]
    pub const fn is_implemented(self) -> bool {
        matches!(self, Support::Both | Support::Native | Support::NativeOrIgnored)
    }
}

impl Definition {
    /// The kind of object that an engine reads for it.
    #[must_use]
    pub fn referent(&self) -> Option<Kind> {
        self.value.referent().filter(|_| self.support.is_implemented())
    }
}

impl Annotation {
    /// The ConfigMap key that is its default.
    #[must_use]
    pub fn default_key(self) -> Option<ConfigKey> {
        ConfigKey::from_name(self.name())
    }

    /// Whether it is a protection that covers the other Ingresses of its hosts too.
    #[must_use]
    pub fn protects_host(self) -> bool {
        let Definition { role, scope, .. } = self.definition();
        *role == Role::Protection && *scope == Scope::Host
    }
}

/// Defines an enum from a table. A group is `support, note => { rows }`, and a row is `Variant = name, type, scope, role;`.
/// A risk above `Low` follows the role.
macro_rules! settings {
    (@risk) => { super::Risk::Low };
    (@risk $risk:ident) => { super::Risk::$risk };
    (
        $(#[$attribute:meta])* $enum:ident;
        $($support:ident, $note:literal => {
            $($variant:ident = $name:literal, $value:ident, $scope:ident, $role:ident $(, $risk:ident)?;)+
        })+
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum $enum {
            $($(#[doc = concat!("`", $name, "`")] $variant,)+)+
        }

        impl $enum {
            /// In the order of the table.
            pub const ALL: &[$enum] = &[$($($enum::$variant,)+)+];

            /// Its row of the table.
            #[must_use]
            pub const fn definition(self) -> &'static super::Definition {
                match self {
                    $($($enum::$variant => &super::Definition {
                        name: $name,
                        value: super::ValueType::$value,
                        scope: super::Scope::$scope,
                        role: super::Role::$role,
                        risk: settings!(@risk $($risk)?),
                        support: super::Support::$support,
                        note: $note,
                    },)+)+
                }
            }

            /// Its name, without a prefix.
            #[must_use]
            pub const fn name(self) -> &'static str {
                self.definition().name
            }

            /// The one with this name.
            #[must_use]
            pub fn from_name(name: &str) -> Option<$enum> {
                match name {
                    $($($name => Some($enum::$variant),)+)+
                    _ => None,
                }
            }

            /// Those with the role [`Protection`](super::Role::Protection).
            pub fn protections() -> impl Iterator<Item = $enum> + Clone {
                $enum::ALL.iter().copied().filter(|one| one.definition().role == super::Role::Protection)
            }
        }

        impl AsRef<str> for $enum {
            fn as_ref(&self) -> &str {
                self.name()
            }
        }

        impl std::fmt::Display for $enum {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

use settings;
