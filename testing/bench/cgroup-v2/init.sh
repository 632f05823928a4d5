#!/busybox sh
# shellcheck shell=dash
# The only process that the virtual machine of `cargo xtask bench cgroup-v2` starts.
set -eu
trap '/busybox reboot -f' EXIT

/busybox mkdir -p /bin /proc /sys /site
/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t cgroup2 cgroup2 /sys/fs/cgroup
echo +memory > /sys/fs/cgroup/cgroup.subtree_control
# Ethernet's, because the kernel sizes buffers by it.
ip link set lo mtu 1500 up
# In pages. The machine's own limit must not hold the buffers back.
echo '800000 800000 800000' > /proc/sys/net/ipv4/tcp_mem
ulimit -n 65536
# No progress bars.
export TERM=dumb
mv /site.yaml /secret.yaml /site

# Runs a proxy with $limit_mib MiB and $1 clients, of which it must admit $2. Further arguments are flags of `load stall`.
run_case() {
  clients=$1
  min_admitted=$2
  shift 2
  echo "$clients clients $*"
  cgroup=$(mktemp -d -p /sys/fs/cgroup)
  echo "${limit_mib}M" > "$cgroup/memory.max"
  (
    echo 0 > "$cgroup/cgroup.procs"
    exec /portcullis run /site --bind=127.0.0.1 --admin=127.0.0.1:9975 --workers=4 --log=warn > /dev/null
  ) &
  proxy=$!
  until wget -q -O /dev/null http://127.0.0.1:9975/readyz 2> /dev/null; do
    kill -0 "$proxy"
    sleep 1
  done

  status=0
  /load stall -address=127.0.0.1:80 -connections="$clients" -cgroup="$cgroup" -duration=20s "$@" > /admitted || status=$?
  peak_mib=$(($(cat "$cgroup/memory.peak") >> 20))
  echo "$(cat /admitted), peak $peak_mib MiB, $(xargs < "$cgroup/memory.events")"
  test "$status" = 0
  test "$(cut -d ' ' -f 2 /admitted)" -ge "$min_admitted"
  # The proxy plans to use 90 % of its limit. Above that, only chance decides whether it is killed.
  test "$peak_mib" -le $((limit_mib * 90 / 100))
  grep -qx 'oom 0' "$cgroup/memory.events"
  kill -KILL "$proxy"
  wait "$proxy" 2> /dev/null || true
}

limit_mib=256
run_case 2500 2000
run_case 6000 2000
# An encoder for each client would take several times the limit.
run_case 600 500 -prefix=/compressed -encoding=br
run_case 600 500 -prefix=/compressed -encoding=zstd
run_case 2500 1500 -protocol=websocket -upload=1

# A lower limit needs fewer clients, which saves time on the emulated processor.
limit_mib=96
run_case 1000 500 -tls
run_case 1000 250 -upload=1000000000
run_case 1000 200 -protocol=http2
run_case 1000 280 -protocol=http2 -prefix=/http2-backend
run_case 1000 100 -protocol=http2 -upload=262144
run_case 1000 100 -protocol=http2 -upload=262144 -prefix=/http2-backend
run_case 3000 900 -prefix=/http2-backend
run_case 1000 150 -prefix=/http2-backend -backend-streams=1
echo 'cgroup-v2: passed'
