//! The names of earlier releases, for code that still uses them.

use portcullis_model::Filter;

use crate::{Chain, ChainScope, CompileError};

impl Chain {
    #[doc(hidden)]
    #[deprecated(note = "use `new`, with the result of `Rule::parse_extras`")]
    pub fn compile<'m>(
        filters: impl IntoIterator<Item = &'m Filter>,
        scope: ChainScope<'_>,
    ) -> Result<Chain, CompileError> {
        let extras = scope.rule.and_then(|rule| rule.parse_extras().ok());
        Chain::new(filters, scope, &extras.unwrap_or_default())
    }
}
