#!/bin/sh
# Even a purge keeps /etc/portcullis, /var/lib/portcullis and the user that owns them: they hold keys that the package did not make.
set -e

if [ "$1" = remove ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
    systemctl --system daemon-reload || true
fi

# The postinst of 0.3.0 does no takeover. At this point of a downgrade, its binary is unpacked and our script not yet deleted.
if [ "$1" = upgrade ] && [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ] && dpkg --compare-versions "$2" le 0.3.0; then
    /usr/bin/portcullis-takeover --from-package || true
fi
