#!/bin/sh
# Creates the unit's user. Running instances keep the old binary: a restart would refuse connections, which a takeover does not.
set -e

if [ "$1" = configure ]; then
    if command -v systemd-sysusers >/dev/null; then
        systemd-sysusers ${DPKG_ROOT:+--root="$DPKG_ROOT"} portcullis.conf
    fi
    if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
        systemctl --system daemon-reload || true
    fi
fi
