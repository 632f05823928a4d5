//! `filter_table!`: what the other crates need to know about every filter.

/// Defines `Filter` and `FilterKind` from one row for each filter. Every column is mandatory:
///
/// - `name`: its name on the wire, in a proxy's announcement and in output. It never changes.
/// - `stage`: `router()` for the router's step, or else `chain(rank, "name")`. By default, filters run in ascending rank.
///   The name is that of Envoy's filter, after `envoy.filters.http.`.
/// - `policy_field`: the common prefix of the paths of the policy fields that configure it.
/// - `protection`: its [`ProtectionCategory`](crate::ProtectionCategory), if it restricts which requests reach the backend.
/// - `optional`: whether a proxy that lacks it may serve the rule without it. If not, that proxy responds with 500.
macro_rules! filter_table {
    ($(
        $(#[$doc:meta])*
        $kind:ident($config:ty) {
            name: $name:literal, stage: $stage:ident $place:tt, policy_field: $policy_field:expr,
            protection: $protection:expr, optional: $optional:literal,
        }
    )+) => {
        /// A filter of a rule or of a backend. A rule has at most one of each kind that comes from a policy, except that
        /// merged policies each add a global rate limit, and that extensions are lists.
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
            /// Its kind.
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

            /// The name that `EnvoyProxy.filterOrder` uses for it. `None` for header modifiers, rewrites and mirrors, which
            /// are applied by the router and so always run last.
            #[must_use]
            pub const fn envoy_name(self) -> Option<&'static str> {
                match self {
                    $(Self::$kind => filter_table!(@envoy_name $stage $place),)+
                }
            }

            /// Its category, if it can restrict which requests reach the backend.
            #[inline]
            #[must_use]
            pub const fn protection_category(self) -> Option<ProtectionCategory> {
                use ProtectionCategory::*;
                match self {
                    $(Self::$kind => $protection,)+
                }
            }

            /// Whether a rule may be served without it: it neither authorizes nor modifies requests.
            #[must_use]
            pub const fn is_optional(self) -> bool {
                match self {
                    $(Self::$kind => $optional,)+
                }
            }

            const fn rank(self) -> Option<u16> {
                match self {
                    $(Self::$kind => filter_table!(@rank $stage $place),)+
                }
            }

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
    (@rank router()) => { None };
    (@rank chain($rank:literal, $name:literal)) => { Some($rank) };
    (@envoy_name router()) => { None };
    (@envoy_name chain($rank:literal, $name:literal)) => { Some(concat!("envoy.filters.http.", $name)) };
}
pub(super) use filter_table;
