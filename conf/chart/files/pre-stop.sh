# shellcheck shell=sh
# The preStop hook of a store with several pods.  It *holds* a terminating pod: dfs gets its SIGTERM only when all other pods are ready.
# It needs only BusyBox and dfs, and no access to the API of Kubernetes.  The chart leaves out the lines with comments.
#
# A terminating pod publishes its state on a port of its own:
#   waiting   It is held.
#   next      It goes if it then finds no other that says so.  Of two pods that look at once, at least one sees the other, and the one
#             that sorts later waits.
#   closing   The pods of all masters are terminating, so the store is being shut down.  No master goes before the others know that,
#             because they could not tell it from one that has failed.
exec </dev/null >/dev/null 2>&1
directory=/dev/shm/dfs.leaving
port=9329
# A pod goes when it has doubted the use of waiting this many times in a row, so that a lost request or an election does not end a hold.
patience=5

announce() {
    own_state=$1
    echo "$1" >$directory/new && mv $directory/new $directory/state
}

log() {
    [ "$1" = "$logged" ] || echo "preStop: $1" >>/proc/1/fd/2
    logged=$1
}

get() {
    timeout 10 wget -q -Y off -O - "http://$1"
}

# Prints "ROLE HOST STATE".  A pod that is not terminating refuses the connection to the port, and is "silent" if that times out.
look_at() {
    state=$(get "$2:$port/state")
    [ $? -le 1 ] || state=silent
    get "$2:8080/servingz" >/dev/null || state=down
    echo "$1 $2 ${state:-ready}"
}

# Looks at each of the hosts that follow the role, except this one.
survey() {
    role=$1
    shift
    for host; do
        [ "$host" = "$DFS_IP" ] || look_at "$role" "$host" &
    done
}

# The masters know the further volume servers, so their number is not part of any pod.  Those that were given up by a drain do not count.
needed_volume_servers() {
    echo "$nodes" | awk -v domain=".${DFS_IP#*.}:8080" '
        $2 == "volume" && index($1, domain) && $3 !~ /drained|down.*draining/ { sub(/:8080$/, "", $1); print $1 }' | grep -vxF "$masters"
}

# Asks the name server for the peers' service.  nslookup needs the full name, which Kubernetes writes into /etc/hosts.
look_up_service() {
    nslookup -type=a "$(awk -v own="$DFS_IP" 'index($2, own) == 1 { sub(/^[^.]*./, "", $2); print $2; exit }' /etc/hosts)"
}

any() {
    echo "$others" | grep -Eqx "$1"
}

hosts_that_are() {
    echo "$others" | sort | awk -v state="$1" '$3 == state { printf " %s", $2 }'
}

# The loss of a pod may make all the others unready for 15 s, so the doubts that this causes must take longer than that.
outlast_failover() {
    sleep 4
}

is_first_in_line() {
    printf '%s\n' "$others" "self $DFS_IP next" | grep ' next$' | sort -k 2 | head -n 1 | grep -q ^self
}

# shellcheck disable=SC2046,SC2086 # lists of hosts
hold() {
    masters=$(echo "${DFS_MASTER_PEERS:-$DFS_MASTER}" | tr , '\n' | sed 's/:9333$//')
    doubts=0
    while [ $doubts -lt $patience ]; do
        sleep 2
        # The store has been uninstalled.  A name server that fails or does not respond proves nothing.
        answer=$(look_up_service)
        lookup_status=$?
        case $answer in *NXDOMAIN*) return ;; esac

        nodes=$(dfs node ls)
        others=$(survey master $masters; survey volume $(needed_volume_servers))
        if [ $own_state = closing ]; then
            any 'master .* (waiting|next)' || return
            continue
        fi
        if [ -z "$DFS_MASTER_PEERS" ] && echo "$nodes" | grep -q "^$DFS_IP:8080 .*drained"; then
            return
        fi

        # Waiting is of no use if this pod does not serve, or if it has only a volume server and no master runs.
        doubts=$((doubts + 1))
        if ! get "$DFS_IP:8080/servingz" || ! dfs probe; then
            announce waiting
            outlast_failover
            continue
        fi
        if [ -z "$DFS_MASTER_PEERS" ]; then
            if [ $lookup_status = 0 ] && ! any 'master .* (ready|silent|waiting|next)'; then
                outlast_failover
                continue
            fi
        elif any 'master .* closing' || ! any 'master .* (ready|silent|down)'; then
            announce closing
            continue
        fi

        if [ -z "$nodes" ] || any '.* down'; then
            down=$(hosts_that_are down)
            advice=
            if any 'volume .* down'; then
                advice='; if a volume server will not return, run: dfs volume drain HOST:8080'
            fi
            log "this pod keeps running, and waits for${down:- the response to dfs node ls}$advice"
            announce waiting
        elif ! is_first_in_line; then
            announce waiting
        elif [ $own_state = waiting ] || any '.* next'; then
            announce next
        elif any '.* silent'; then
            log "this pod cannot take turns with the others, because a network policy may block port $port of$(hosts_that_are silent)"
            continue
        else
            return
        fi
        doubts=0
    done
}

# The service goes on sending S3 clients to a terminating pod for a moment.
sleep 5 &
mkdir -p $directory
announce waiting
httpd -p $port -h $directory
hold
wait
# The grace period is meant for the hold.  This ends a process that hangs, which SIGKILL cannot do from inside its container.
(sleep 115 && kill -QUIT 1) &
