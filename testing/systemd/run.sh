#!/bin/sh
# Usage: run.sh PACKAGE COMMIT
#
# Boots Debian's kernel and systemd under qemu, where guest.sh tests PACKAGE. COMMIT is a release whose package does no
# takeover. `cargo xtask test --only systemd` runs this.
set -eu

package=$(realpath "$1")
release=$2
repository=$(realpath "$(dirname "$0")/../..")
PATH=$PATH:/usr/sbin
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"
umask 022

# Unpacking is enough, and needs no privilege.
unpack_debian() {
    mkdir -p archives/partial root/dev root/proc root/sys root/run root/tmp root/var/tmp root/var/log root/test
    apt-get -qq -o Dir::State::status=/dev/null -o Dir::Cache="$work" -o Debug::NoLocking=true \
        install --download-only --no-install-recommends busybox-static coreutils dash diffutils dpkg grep \
        init-system-helpers libc-bin logrotate perl-base sed systemd usr-is-merged
    for archive in archives/*.deb; do
        dpkg-deb --extract "$archive" root
    done
    printf 'root:x:0:0::/:/bin/sh\n' >root/etc/passwd
    printf 'root:x:0:\n' >root/etc/group
    touch root/etc/machine-id root/var/lib/dpkg/status

    apt-get -qq download "$(LC_ALL=C apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: //p')"
    dpkg-deb --fsys-tarfile linux-image-*.deb | tar -x ./boot
}

# Uncompressed, because the guest is slow.
pack() {
    sed -i "s/^Version: .*/Version: $2/" package/DEBIAN/control
    dpkg-deb --root-owner-group -Znone --build package "root/test/$1.deb" >/dev/null
}

make_packages() {
    dpkg-deb --raw-extract "$package" package
    pack current 100
    pack next 101

    mv package/usr/bin/portcullis binary
    printf '#!/bin/sh\necho this binary is broken >&2\nexit 1\n' >package/usr/bin/portcullis
    chmod +x package/usr/bin/portcullis
    pack broken 102

    # The release's unit and scripts. The step `upgrade` tests the takeover from its binary.
    mv binary package/usr/bin/portcullis
    rm package/usr/bin/portcullis-takeover
    for script in postinst postrm prerm; do
        git -C "$repository" show "$release:deploy/debian/$script.sh" >"package/DEBIAN/$script"
    done
    git -C "$repository" show "$release:deploy/systemd/portcullis@.service" |
        sed 's,/usr/local/bin/,/usr/bin/,' >package/usr/lib/systemd/system/portcullis@.service
    pack released 0.3.0
}

add_test() {
    cp "$repository"/testing/systemd/* root/test
    mv root/test/test.service root/etc/systemd/system
    sed -n '\,^/var/log/portcullis/.* {$,,/^}$/p' "$repository/docs/start/systemd.md" >root/test/logrotate.conf
}

# The machine has no network but its loopback. The kernel has NVMe and ext4 built in, so it needs no initramfs.
boot() {
    options='console=ttyS0 quiet panic=-1 mitigations=off root=/dev/nvme0n1 rootwait rw init=/lib/systemd/systemd'
    timeout --foreground 40m qemu-system-x86_64 -accel tcg -smp 1 -m 1G -nic none -display none -serial stdio -no-reboot \
        -drive file=disk,format=raw,if=none,id=disk,cache=unsafe -device nvme,drive=disk,serial=disk \
        -kernel boot/vmlinuz-* -append "$options systemd.unit=test.service systemd.mask=getty.target BOOT=$1" \
        </dev/null | tee console
    grep -q "systemd: $1 boot passed" console
}

unpack_debian
make_packages
add_test
mke2fs -q -t ext4 -d root disk 1G
boot first
boot second
