#!/bin/sh
# The test in the virtual machine of run.sh. Each case starts from the state that the previous one left.
set -eu
: "${BOOT:?this script runs only in the virtual machine}"

UNITS=/etc/systemd/system
LOG=/var/log/portcullis/access.log
# An emulated machine may need longer for a case than the unit lets an instance drain.
OPTIONS='--takeover /run/portcullis/takeover.sock --drain-delay 5s --drain-timeout 20m'

fail() {
    echo "FAILED: $1"
    cat /run/output
    journalctl --lines 60 --unit 'portcullis@*'
    exit 1
}

expect() {
    [ "$2" = "$3" ] || fail "$1: expected '$3', got '$2'"
    echo "  $1: $2"
}

eventually() {
    for _ in $(seq 120); do
        if "$@"; then return; fi
        sleep 0.5
    done
    fail "timed out: $*"
}

# Runs a command that must have the given exit status, and keeps its output for expect_line.
run() {
    expected=$1
    shift
    status=0
    "$@" >/run/output 2>&1 || status=$?
    expect "$*" "$status" "$expected"
}

expect_line() {
    grep -qxF "$1" /run/output || fail "no line '$1'"
}

get() {
    busybox wget -qO- "http://127.0.0.1/${1:-}" 2>/dev/null || echo failed
}

hold() {
    get "cgi-bin/hold?$1" >"/run/$1.response" &
    eventually test -e "/run/$1.held"
}

release() {
    rm "/run/$1.held"
    eventually test -s "/run/$1.response"
    expect "the open request" "$(cat "/run/$1.response")" "$2"
}

# Each request has a new connection.
start_traffic() {
    touch /run/traffic
    while [ -e /run/traffic ]; do
        read -r now _ </proc/uptime
        echo "$now $(get)"
        sleep 0.1
    done >/run/responses &
    traffic=$!
}

stop_traffic() {
    rm /run/traffic
    wait "$traffic"
}

instance_names() {
    sed -n 's/.*portcullis@\([a-z]*\)\.service.*/\1/p' | paste -sd ' '
}

# Failed and restarting instances count too.
has_instances() {
    [ "$(systemctl list-units --full 'portcullis@*' | instance_names)" = "$1" ]
}

expect_enabled() {
    expect enabled "$(printf '%s\n' "$UNITS"/multi-user.target.wants/* | instance_names)" "$1"
}

expect_takeover() {
    expect_line "portcullis@$2.service took over from portcullis@$1.service, which drains and exits."
    expect binary "$(readlink "/proc/$(systemctl show -P MainPID "portcullis@$2")/exe")" /usr/bin/portcullis
    expect_enabled "$2"
}

expect_refusal() {
    expect_line "portcullis-takeover: $2"
    expect_line "portcullis@$1.service keeps serving with its old binary and options."
    expect_enabled "$1"
}

# The first argument is an instance, or empty for the template. The others are lines.
drop_in() {
    directory=$UNITS/portcullis@$1.service.d
    shift
    mkdir -p "$directory"
    printf '%s\n' '[Service]' "$@" >"$directory/override.conf"
}

set_options() {
    drop_in '' ExecStart= "ExecStart=/usr/bin/portcullis run /etc/portcullis $*"
}

an_upgrade_from_the_release_takes_over() {
    run 0 dpkg -i /test/released.deb
    install -m 644 /test/site.yaml /etc/portcullis
    set_options "$OPTIONS"
    run 0 systemctl enable --now portcullis@blue
    start_traffic
    hold blue
    run 0 dpkg -i /test/next.deb
    expect_takeover blue green
}

a_rollback_works_during_the_drain() {
    hold green
    run 0 dpkg -i /test/current.deb
    expect_takeover green spare
    run 1 portcullis-takeover
    expect_refusal spare "the other instances are still draining. Wait or run 'systemctl stop portcullis@blue.service', and then run portcullis-takeover."
    release blue completed
    release green completed
    eventually has_instances spare
}

a_broken_binary_leaves_the_old_one_serving() {
    run 0 dpkg -i /test/broken.deb
    expect_line 'this binary is broken'
    expect_refusal spare 'portcullis@blue.service did not start. Fix the cause or go back to the previous version before the next boot.'
    eventually has_instances spare
}

a_downgrade_to_the_release_takes_over() {
    hold downgrade
    run 0 dpkg -i /test/released.deb
    expect_takeover spare blue
    release downgrade completed
    eventually has_instances blue
}

the_package_obeys_policy_rc_d() {
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
    chmod +x /usr/sbin/policy-rc.d
    run 0 dpkg -i /test/current.deb
    expect_refusal blue 'policy-rc.d forbids restarts. Run portcullis-takeover when you are ready.'
    rm /usr/sbin/policy-rc.d
}

unsuitable_units_are_left_running() {
    different='portcullis@blue.service and portcullis@green.service have different settings. Put drop-ins in portcullis@.service.d without %i, or start the next instance yourself.'
    drop_in blue MemoryMax=1G
    run 1 portcullis-takeover
    expect_refusal blue "$different"
    rm -r "$UNITS/portcullis@blue.service.d"

    drop_in '' EnvironmentFile=-/etc/default/%i
    run 1 portcullis-takeover
    expect_refusal blue "$different"

    drop_in '' Restart=always
    run 1 portcullis-takeover
    expect_refusal blue 'systemd would start portcullis@blue.service again after its drain. Set Restart=on-failure.'

    set_options
    run 1 portcullis-takeover
    expect_refusal blue 'the process and ExecStart= need the same --takeover socket. Run: systemctl restart portcullis@blue.service'
}

the_access_log_is_written_and_rotated() {
    set_options "$OPTIONS --access-log text=$LOG"
    run 0 portcullis-takeover
    expect_takeover blue green
    expect response "$(get before)" ok
    eventually grep -q /before "$LOG"
    expect directory "$(stat -c '%U:%G %a' "${LOG%/*}")" 'portcullis:portcullis 750'

    install -m 644 /test/logrotate.conf /etc/logrotate.d/portcullis
    run 0 logrotate --force /etc/logrotate.d/portcullis
    eventually test -s "$LOG"
    expect response "$(get after)" ok
    eventually grep -q /after "$LOG"
    expect 'the old file' "$(grep -Eo '/before|/after' "$LOG.1")" /before
    expect 'the new file' "$(grep -Eo '/before|/after' "$LOG")" /after
}

starting_the_other_instance_takes_over() {
    rm -r "$UNITS/portcullis@.service.d"
    systemctl daemon-reload
    eventually has_instances green
    hold manual
    run 0 systemctl start portcullis@blue
    release manual completed
    eventually has_instances blue
}

restarting_a_draining_instance_takes_over() {
    hold draining
    run 0 systemctl start portcullis@green
    run 0 systemctl restart portcullis@blue
    release draining failed
    eventually has_instances blue
}

no_request_has_failed() {
    stop_traffic
    expect "$(wc -l </run/responses) responses" "$(cut -d ' ' -f 2 /run/responses | sort -u)" ok
}

the_enabled_instance_starts_at_boot() {
    eventually has_instances green
    expect response "$(get)" ok
}

a_restart_cuts_the_drain_short() {
    hold restart
    start_traffic
    run 0 systemctl restart portcullis@green
    stop_traffic
    # shellcheck disable=SC2016 # these are awk's fields
    busybox awk '$2 != "ok" { last = $1; if (!first) first = $1 } END { print "  refused for", last - first, "s" }' /run/responses
    release restart failed
    expect response "$(get)" ok
    journalctl --sync
    events=$(journalctl --boot --unit portcullis@green | grep -Eo 'exiting before the drain|Deactivated successfully|Failed with')
    expect events "$(echo "$events" | paste -sd ,)" 'exiting before the drain,Deactivated successfully'
}

a_stop_keeps_the_long_drain() {
    hold stop
    systemctl stop --no-block portcullis@green
    # Longer than a restart waits.
    sleep 12
    release stop completed
    eventually has_instances ''
}

nothing_starts_a_stopped_gateway() {
    run 0 dpkg -i /test/next.deb
    run 1 portcullis-takeover
    expect_line 'portcullis-takeover: no instance is running. Run: systemctl enable --now portcullis@blue'
}

a_socket_activated_instance_is_left_running() {
    printf '[Socket]\nListenStream=0.0.0.0:80\n' >"$UNITS/portcullis@green.socket"
    run 0 systemctl start portcullis@green.socket
    expect response "$(get)" ok
    run 1 portcullis-takeover
    expect_refusal green 'a .socket unit would start portcullis@green.service again. Run: systemctl restart portcullis@green.service'
    run 0 systemctl stop portcullis@green.socket
}

removing_the_package_stops_the_instance() {
    run 0 dpkg --remove portcullis
    eventually has_instances ''
}

install -D /test/backend.sh /run/www/cgi-bin/hold
echo ok | tee /run/www/before /run/www/after >/run/www/index.html
busybox httpd -p 127.0.0.1:8001 -h /run/www
touch /run/output

if [ "$BOOT" = first ]; then
    set -- an_upgrade_from_the_release_takes_over a_rollback_works_during_the_drain \
        a_broken_binary_leaves_the_old_one_serving a_downgrade_to_the_release_takes_over the_package_obeys_policy_rc_d \
        unsuitable_units_are_left_running the_access_log_is_written_and_rotated starting_the_other_instance_takes_over \
        restarting_a_draining_instance_takes_over no_request_has_failed
else
    set -- the_enabled_instance_starts_at_boot a_restart_cuts_the_drain_short a_stop_keeps_the_long_drain \
        nothing_starts_a_stopped_gateway a_socket_activated_instance_is_left_running removing_the_package_stops_the_instance
fi
for name; do
    echo "$name"
    "$name"
done
echo "systemd: $BOOT boot passed"
