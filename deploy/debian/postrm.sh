#!/bin/sh
# Even a purge keeps /etc/portcullis, /var/lib/portcullis and the user that owns them: they hold keys that the package did not make.
set -e

if [ "$1" = remove ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload || true
fi
