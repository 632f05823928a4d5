#!/bin/sh
# Stops the instances when the package is removed, but not when it is upgraded.
set -e

if [ "$1" = remove ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    deb-systemd-invoke stop 'portcullis@*.service' || true
fi
