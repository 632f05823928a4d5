#!/bin/sh
# Installed as portcullis-takeover. See docs/start/systemd.md, or run it with --help.
set -euf

# The third is for a rollback while the previous instance drains.
INSTANCES='blue green spare'

usage() {
    cat <<END
Usage: portcullis-takeover [--from-package]

Replaces the running instance of portcullis@.service without refusing a connection.
A free instance starts with the installed binary and takes over the sockets. It is
enabled in place of the old one, which drains and exits.

  --from-package  Do nothing unless an instance runs a binary that has been replaced.
                  Obey policy-rc.d.
END
}

fail() {
    printf 'portcullis-takeover: %s\n' "$1" >&2
    exit "${2:-1}"
}

refuse() {
    fail "$1
$old keeps serving with its old binary and options."
}

property() {
    systemctl show --value --property "$2" "$1"
}

# Oldest first. A draining instance is active too, so the last one is the one that serves.
running_units() {
    units=$(systemctl list-units --plain --full --no-legend --state=active,reloading 'portcullis@*.service')
    for unit in $(printf '%s\n' "$units" | cut -d ' ' -f 1); do
        printf '%s %s\n' "$(property "$unit" ExecMainStartTimestampMonotonic)" "$unit"
    done | sort -n | cut -d ' ' -f 2
}

free_unit() {
    for name in $INSTANCES; do
        case $(property "portcullis@$name.service" ActiveState) in
        inactive | failed)
            echo "portcullis@$name.service"
            return
            ;;
        esac
    done
    return 1
}

is_binary_replaced() {
    # In a container, even root may be unable to read the link.
    case $(readlink "/proc/$pid/exe") in
    '' | *' (deleted)') return 0 ;;
    *) return 1 ;;
    esac
}

check_policy() {
    status=0
    [ ! -x /usr/sbin/policy-rc.d ] || /usr/sbin/policy-rc.d "$old" restart || status=$?
    [ "$status" != 101 ] || refuse "policy-rc.d forbids restarts. Run portcullis-takeover when you are ready."
}

# A unit's lines with those of its drop-ins. %i and its like make the same line differ between instances.
# %n does not count: it names the unit to systemd, as in OnFailure=.
settings() {
    systemctl cat "$1" | grep -Ev '^([#;[]|Description=|SyslogIdentifier=|$)' | while read -r line; do
        case $line in
        *%[fiIN]*) printf '%s\n' "$1 $line" ;;
        *) printf '%s\n' "$line" ;;
        esac
    done
}

# An instance with other settings may serve something else, or lack a protection.
check_settings() {
    new_settings=$(settings "$new")
    for unit in $running; do
        [ "$(settings "$unit")" = "$new_settings" ] ||
            refuse "$unit and $new have different settings. Put drop-ins in portcullis@.service.d without %i, or start the next instance yourself."
    done
}

# Without a common socket, the new instance would start but get no port.
check_takeover_socket() {
    socket=$(tr '\0' ' ' <"/proc/$pid/cmdline" | sed -n 's/.* --takeover[ =]\([^ ]*\) .*/\1/p')
    case $(property "$new" ExecStart) in
    *" --takeover"[\ =]"$socket "*) ;;
    *) refuse "the process and ExecStart= need the same --takeover socket. Run: systemctl restart $old" ;;
    esac
}

# If systemd started the old instance again, it would take the sockets back.
check_stays_stopped() {
    case $(property "$old" TriggeredBy) in
    *.socket*) refuse "a .socket unit would start $old again. Run: systemctl restart $old" ;;
    esac
    case $(property "$old" Restart) in
    always | on-success) refuse "systemd would start $old again after its drain. Set Restart=on-failure." ;;
    esac
}

start_new() {
    since=$(date +%s)
    # Earlier starts count towards the start limit. This fails for a unit that is not loaded.
    systemctl reset-failed "$new" 2>/dev/null || true
    if ! systemctl start "$new"; then
        # Otherwise Restart= keeps trying, and may take over when nobody expects it.
        systemctl stop "$new" || true
        systemctl reset-failed "$new" 2>/dev/null || true
        journalctl --unit "$new" --since "@$since" --lines 30 --output cat --no-pager >&2 || true
        refuse "$new did not start. Fix the cause or go back to the previous version before the next boot."
    fi
}

case $* in
'') from_package=false ;;
--from-package) from_package=true ;;
-h | --help)
    usage
    exit
    ;;
*) fail "unknown argument $*; see --help" 2 ;;
esac
[ "$(id -u)" = 0 ] || fail "run this as root"

systemctl daemon-reload
running=$(running_units)
if [ -z "$running" ]; then
    $from_package || fail "no instance is running. Run: systemctl enable --now portcullis@blue"
    exit 0
fi
old=$(printf '%s\n' "$running" | tail -n 1)
pid=$(property "$old" MainPID)
if $from_package; then
    is_binary_replaced || exit 0
    check_policy
fi

oldest=$(printf '%s\n' "$running" | head -n 1)
new=$(free_unit) ||
    refuse "the other instances are still draining. Wait or run 'systemctl stop $oldest', and then run portcullis-takeover."
check_settings
check_takeover_socket
check_stays_stopped
start_new

# In this order, an interruption never leaves the next boot without an instance.
if [ "$(systemctl is-enabled "$old")" = enabled ]; then
    systemctl enable --quiet --no-reload "$new"
    systemctl disable --quiet "$old"
fi
printf '%s\n' "$new took over from $old, which drains and exits."
