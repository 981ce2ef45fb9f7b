# shellcheck shell=sh
# The preStop hook of a store with several pods.  It *holds* a terminating pod: dfs gets its SIGTERM only when all other pods are ready.
# It needs only BusyBox and dfs, and no access to the API of Kubernetes.  The chart leaves out the lines with comments.
#
# A terminating pod publishes its state on a port of its own, as "waiting" or "next".  It says "next" before it looks at the others, and
# goes only if none of them says so too.  Of two pods that look at once, at least one therefore sees the other, and tries again later.
exec </dev/null >/dev/null 2>&1
directory=/dev/shm/dfs.leaving
port=9329
# A pod goes when it has found no reason to wait this many times in a row, so that a lost request or an election does not end a hold.
patience=5

announce() {
    echo "$1" >$directory/new && mv $directory/new $directory/state
}

log() {
    [ "$1" = "$logged" ] || echo "preStop: $1" >>/proc/1/fd/2
    logged=$1
}

get() {
    timeout 3 wget -q -Y off -O - "http://$1"
}

# Prints "ROLE POD STATE" for each of the hosts that follow the role, except this one.
survey() {
    role=$1
    shift
    for host; do
        [ "$host" != "$DFS_IP" ] || continue
        state=$(get "$host:$port/state")
        if get "$host:8080/servingz" >/dev/null; then
            state=${state:-ready}
        elif [ -z "$state" ] && get "$host:8080/healthz"; then
            state=starting
        else
            state=down
        fi
        echo "$role ${host%%.*} $state"
    done
}

# The masters know the further volume servers, so their number is not part of any pod.  Those that were given up by a drain do not count.
needed_volume_servers() {
    echo "$nodes" | awk -v domain=".${DFS_IP#*.}:8080" '
        $2 == "volume" && index($1, domain) && $3 !~ /drained|down.*draining/ { sub(/:8080$/, "", $1); print $1 }' | grep -vxF "$masters"
}

any() {
    echo "$others" | grep -Eqx "$1"
}

# shellcheck disable=SC2046,SC2086 # lists of hosts
hold() {
    masters=$(echo "${DFS_MASTER_PEERS:-$DFS_MASTER}" | tr , '\n' | sed 's/:9333$//')
    own_role=volume
    [ -z "$DFS_MASTER_PEERS" ] || own_role=master
    doubts=0
    while :; do
        announce next
        nodes=$(dfs node ls)
        others=$(survey master $masters; survey volume $(needed_volume_servers))
        unready=$(echo "$others" | awk '$3 == "starting" || $3 == "down" { printf " %s", $2 }')
        [ -n "$nodes" ] || unready=${unready:-" the response to dfs node ls"}
        if [ -z "$unready" ] && ! any '.* next'; then
            return
        fi
        # An update stops one pod of a StatefulSet at a time, so this whole StatefulSet is being deleted or scaled to zero.
        if any "$own_role .* (waiting|next)" && ! any "$own_role .* (ready|starting)"; then
            return
        fi
        if [ $own_role = volume ] && echo "$nodes" | grep -q "^$DFS_IP:8080 .*drained"; then
            return
        fi
        # Waiting helps only while this pod serves, and the store has a master that stays.
        doubts=$((doubts + 1))
        if any 'master .* (ready|starting)' && get "$DFS_IP:8080/servingz" && dfs probe; then
            doubts=0
        elif [ $doubts = $patience ]; then
            return
        fi
        announce waiting
        [ -z "$unready" ] || log "this pod keeps running, and waits for$unready"
        sleep "$(shuf -i 1-3 -n 1)"
    done
}

# The service goes on sending S3 clients to a terminating pod for a moment.
sleep 5 &
mkdir -p $directory
announce waiting
httpd -p $port -h $directory
# Pods that were deleted together have all said so by then, and all look before the first of them stops.
sleep 2
hold
wait
# The grace period is meant for the hold.  This ends a process that hangs, which SIGKILL cannot do from inside its container.
(sleep 115 && kill -QUIT 1) &
