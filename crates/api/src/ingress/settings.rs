//! The annotations and ConfigMap keys of ingress-nginx, together called *settings*, and what Portcullis does with each.
//!
//! Each setting is a row in one of two tables, `annotations` and `config_keys`. This file defines their columns.
//!
//! An *engine* is the proxy that serves the traffic: Envoy, or Portcullis's own native proxy. A *protection* is a setting
//! that restricts access, such as `auth-url`. A path *fails closed* if its requests get an error, rather than being
//! served without a setting that we cannot apply.

mod annotations;
mod config_keys;

pub use annotations::Annotation;
pub use config_keys::ConfigKey;

use crate::Kind;

/// The definition of one setting: its row in the table of annotations or of ConfigMap keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Definition {
    /// The setting's name, without a prefix.
    pub name: &'static str,
    /// The type of the setting's value.
    pub value: ValueType,
    /// What the setting applies to.
    pub scope: Scope,
    /// How much the setting matters to access control.
    pub role: Role,
    /// The lowest `annotations-risk-level` that allows the setting.
    pub risk: Risk,
    /// What each engine does with the setting.
    pub support: Support,
    /// A remark for users: what the setting does, or what to use in its place. Several rows may share one.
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
    /// Items other than addresses, separated by commas.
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
    /// Any other text.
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
    /// The paths of the annotated Ingress.
    Paths,
    /// The hosts of the annotated Ingress, and so the paths of other Ingresses too.
    Host,
    /// All Ingresses of the class.
    Class,
    /// The listeners of the class's Gateway, if the class asks for that.
    Gateway,
}

/// How much a setting matters to access control.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The setting restricts access. Ignoring it would leave a path open, so it is an error if it is misspelt or misplaced.
    Protection,
    /// The setting may be part of a protection, or decide which rule a request gets.
    Relevant,
    /// The setting has no part in protection or routing.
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
    /// All levels, in ascending order.
    pub const ALL: [Risk; 4] = [Risk::Low, Risk::Medium, Risk::High, Risk::Critical];

    /// The level as `annotations-risk-level` spells it.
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
    /// Both engines implement the setting.
    Both,
    /// Only the native engine implements the setting. With Envoy, its paths fail closed.
    Native,
    /// Only the native engine implements the setting. With Envoy, it is ignored with a warning.
    NativeOrIgnored,
    /// The setting is not implemented, but it may restrict access. So its paths fail closed, unless its value turns it off.
    Closes,
    /// Like `Closes`, unless the IngressClass declares that a web application firewall (WAF) is in front of the proxy.
    /// Then the setting only gets a warning.
    NeedsWaf,
    /// The setting is ignored with a warning.
    Ignored,
    /// The engines always behave as if the setting were on. Turning it off gets a warning.
    AlwaysOn,
    /// The setting is ignored with a warning that ingress-nginx no longer has it.
    Removed,
    /// The setting only tunes nginx, or makes no difference here. It is ignored with a note, not a warning.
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
    /// The kind of object that an engine reads for this setting. `None` if it names none, or is not implemented.
    #[must_use]
    pub fn referent(&self) -> Option<Kind> {
        if self.support.is_implemented() { self.value.referent() } else { None }
    }
}

impl Annotation {
    /// The ConfigMap key that holds the default of this annotation, if there is one.
    #[must_use]
    pub fn default_key(self) -> Option<ConfigKey> {
        ConfigKey::from_name(self.name())
    }

    /// Whether the annotation restricts access to whole hosts, and so also to the paths that other Ingresses have on them.
    #[must_use]
    pub fn protects_host(self) -> bool {
        let Definition { role, scope, .. } = self.definition();
        *role == Role::Protection && *scope == Scope::Host
    }
}

/// Defines an enum from a table of settings. The table has groups, each written as `support, note => { rows }`.
///
/// A row is `Variant = name, type, scope, role;`. A risk above `Low` follows the role as a fifth column.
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
            /// All settings, in the order of the table.
            pub const ALL: &[$enum] = &[$($($enum::$variant,)+)+];

            /// The setting's row of the table.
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

            /// The setting's name, without a prefix.
            #[must_use]
            pub const fn name(self) -> &'static str {
                self.definition().name
            }

            /// The setting with this name.
            #[must_use]
            pub fn from_name(name: &str) -> Option<$enum> {
                match name {
                    $($($name => Some($enum::$variant),)+)+
                    _ => None,
                }
            }

            /// The settings with the role [`Protection`](super::Role::Protection).
            pub fn protections() -> impl Iterator<Item = $enum> + Clone {
                $enum::ALL.iter().copied().filter(|setting| setting.definition().role == super::Role::Protection)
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
