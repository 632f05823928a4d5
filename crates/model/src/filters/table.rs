//! The macro `filter_table!`, which turns the table in `filters.rs` into the types `Filter` and `FilterKind`.
//!
//! Other crates need several facts about each filter. Keeping them all in one row means that whoever adds a filter
//! cannot forget any of them.

/// Defines `Filter` and `FilterKind` from one row for each filter. Every column is mandatory:
///
/// - `name`: the filter's name on the wire, in the list of filters that a proxy says it supports, and in output. It
///   never changes.
/// - `stage`: `router()` if the router (the last step, which forwards the request) applies the filter, or else
///   `chain(rank, "name")`. By default, filters run in ascending rank. The name is that of Envoy's filter, after
///   `envoy.filters.http.`.
/// - `policy_field`: the common prefix of the paths of the policy fields that configure the filter.
/// - `protection`: the filter's [`ProtectionCategory`](crate::ProtectionCategory), if it restricts which requests reach
///   the backend.
/// - `optional`: whether a proxy that lacks the filter may serve the rule without it. If not, that proxy responds
///   with 500.
macro_rules! filter_table {
    ($(
        $(#[$doc:meta])*
        $kind:ident($config:ty) {
            name: $name:literal, stage: $stage:ident $place:tt, policy_field: $policy_field:expr,
            protection: $protection:expr, optional: $optional:literal,
        }
    )+) => {
        /// A filter of a rule or of a backend.
        ///
        /// Policies give a rule at most one filter of each kind, with two exceptions. When policies are merged, each of
        /// them adds its own global rate limit. And one policy can list several extensions, such as Lua scripts.
        #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
        pub enum Filter {
            $($(#[$doc])* #[serde(rename = $name)] $kind($config),)+
        }

        /// The kind of a [`Filter`], without its configuration.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FilterKind {
            $($(#[$doc])* $kind,)+
        }

        impl Filter {
            /// The filter's kind.
            #[must_use]
            pub const fn kind(&self) -> FilterKind {
                match self {
                    $(Self::$kind(_) => FilterKind::$kind,)+
                }
            }
        }

        impl FilterKind {
            /// Every kind.
            pub const VARIANTS: &'static [FilterKind] = &[$(Self::$kind),+];

            /// The name of the [`Filter`] variant on the wire. It never changes.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)+
                }
            }

            /// The kind's name in `EnvoyProxy.filterOrder`. `None` for the filters that the router applies, such as
            /// header modifiers, rewrites and mirrors. Those always run last.
            #[must_use]
            pub const fn envoy_name(self) -> Option<&'static str> {
                match self {
                    $(Self::$kind => filter_table!(@envoy_name $stage $place),)+
                }
            }

            /// The category of protection, if filters of this kind can restrict which requests reach the backend.
            #[inline]
            #[must_use]
            pub const fn protection_category(self) -> Option<ProtectionCategory> {
                use ProtectionCategory::*;
                match self {
                    $(Self::$kind => $protection,)+
                }
            }

            /// Whether a proxy that does not support this kind of filter may serve the rule without it. That is only
            /// allowed for filters that neither authorize nor modify requests.
            #[must_use]
            pub const fn is_optional(self) -> bool {
                match self {
                    $(Self::$kind => $optional,)+
                }
            }

            /// The kind's place in the default order, where lower ranks run first. `None` if the router applies it.
            const fn rank(self) -> Option<u16> {
                match self {
                    $(Self::$kind => filter_table!(@rank $stage $place),)+
                }
            }

            /// The common prefix of the paths of the policy fields that configure this kind, if there are any.
            pub(crate) const fn policy_field(self) -> Option<&'static str> {
                match self {
                    $(Self::$kind => $policy_field,)+
                }
            }
        }

        $(const _: () = assert!(
            !(FilterKind::$kind.is_access_control() && FilterKind::$kind.is_optional()),
            "access control cannot be optional"
        );)+
    };
    // These helper rules read the `stage` column.
    (@rank router()) => { None };
    (@rank chain($rank:literal, $name:literal)) => { Some($rank) };
    (@envoy_name router()) => { None };
    (@envoy_name chain($rank:literal, $name:literal)) => { Some(concat!("envoy.filters.http.", $name)) };
}
pub(super) use filter_table;
