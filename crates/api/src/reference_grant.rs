//! [`ReferenceGrant`].

use crate::{
    names::{Group, KindName, Namespace, ObjectName},
    resource::resource,
    schema::{RequiredField, object},
};

resource! {
    /// Allows references from other namespaces to objects in the grant's namespace. Grants are additive.
    pub struct ReferenceGrant: ReferenceGrant {
        spec: ReferenceGrantSpec,
    }
}

object! {
    /// Who may refer to what. Every `from` may refer to every `to`.
    #[derive(Eq)]
    pub struct ReferenceGrantSpec {
        /// The referring objects.
        pub from: Vec<ReferenceGrantFrom> [.items(1, 16)] = RequiredField,
        /// The objects that they may refer to.
        pub to: Vec<ReferenceGrantTo> [.items(1, 16)] = RequiredField,
    }
}

object! {
    /// The objects that a grant allows to hold references.
    #[derive(Eq, PartialOrd, Ord, Hash)]
    pub struct ReferenceGrantFrom {
        /// The group of the referring objects.
        pub group: Group,
        /// The kind of the referring objects.
        pub kind: KindName,
        /// The namespace of the referring objects.
        pub namespace: Namespace,
    }
}

object! {
    /// Objects that may be referred to.
    #[derive(Eq, PartialOrd, Ord, Hash)]
    pub struct ReferenceGrantTo {
        /// The group of the objects.
        pub group: Group,
        /// The kind of the objects.
        pub kind: KindName,
        /// The name of one object; all if absent.
        pub name: Option<ObjectName>,
    }
}
