#!/bin/sh
# Creates the unit's user, and moves a running instance to the new binary.
set -e

if [ "$1" = configure ]; then
    if command -v systemd-sysusers >/dev/null; then
        systemd-sysusers ${DPKG_ROOT:+--root="$DPKG_ROOT"} portcullis.conf
    fi
    if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
        systemctl --system daemon-reload || true
        # It reports its own failure. The old instance still serves then, and a half-configured package would hold up apt.
        /usr/bin/portcullis-takeover --from-package || true
    fi
fi
