#!/bin/sh
# Runs a command in namespaces of its own, in which the kernel starts arm64 programs with qemu-user. A wrapper around the
# binary would not do, because Portcullis starts itself to launch Envoy.
#
# A user namespace has its own binfmt_misc since Linux 6.7. On older kernels the mount fails.
set -eu

# 183 at offset 18 is EM_AARCH64 in an ELF header.
rule=":arm64:M:18:\\xb7\\x00::$(command -v qemu-aarch64):"

# shellcheck disable=SC2016 # the inner shell expands these
exec unshare --user --map-root-user --mount sh -euc '
    mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
    printf %s "$0" >/proc/sys/fs/binfmt_misc/register
    exec "$@"
' "$rule" "$@"
