#!/bin/sh
# rustdoc's lints without its pages, whose shared search index takes longer than the lints. `--check` is unstable.
# Cargo must not see the variable, because build scripts watch it.
RUSTC_BOOTSTRAP=1 exec rustdoc -Zunstable-options --check "$@"
