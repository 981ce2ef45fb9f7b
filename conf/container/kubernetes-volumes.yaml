# Further volume servers for the cluster of kubernetes.yaml.  Raise "replicas" to grow.
# Replace the image with the name under which you have pushed it.  "make manifests" renders this file from conf/chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs-volume
  labels:
    app.kubernetes.io/name: dfs
  annotations:
    checksum/pod-template: "2f6f012c119995250bd4e00f3a0f3b2b3e44cbcea8b40641b1225719b4a7c738"
spec:
  serviceName: dfs
  replicas: 1
  # A new cluster waits for all its masters, so the first pod cannot become ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: dfs
      app.kubernetes.io/component: volume
  template:
    metadata:
      labels:
        app.kubernetes.io/component: volume
        app.kubernetes.io/name: dfs
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The preStop hook may wait this long for another pod.
      terminationGracePeriodSeconds: 86400
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: dfs
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: dfs
          image: "dfs:0.10.0"
          imagePullPolicy: IfNotPresent
          args: [server, -master=false, -fs] # the gateway relays the contents that this pod stores
          envFrom:
            - secretRef: {name: "dfs"}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DFS_IP, value: "$(POD).dfs.$(NAMESPACE).svc"}
            - {name: DFS_IP_BIND, value: 0.0.0.0}
            - {name: DFS_WHITELIST, value: 127.0.0.1}
            - name: DFS_MASTER
              value: "dfs-0.dfs.$(NAMESPACE).svc:9333,dfs-1.dfs.$(NAMESPACE).svc:9333,dfs-2.dfs.$(NAMESPACE).svc:9333"
          ports:
            - {name: volume, containerPort: 8080}
            - {name: fs, containerPort: 18332}
          # These two ask about this process alone, so a lost quorum restarts no pod.
          startupProbe:
            exec: {command: [dfs, probe]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
            terminationGracePeriodSeconds: 120
          livenessProbe:
            exec: {command: [dfs, probe]}
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 120
          # The pod serves S3, and its replicas have caught up, so an update or an eviction may stop the next pod.
          readinessProbe:
            httpGet: {path: /servingz, port: volume}
            periodSeconds: 2
            timeoutSeconds: 3
          # A terminating pod keeps running until the others are ready.  conf/chart/files/pre-stop.sh has this script with its comments.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    exec </dev/null >/dev/null 2>&1
                    directory=/dev/shm/dfs.leaving
                    port=9329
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
                    look_at() {
                        state=$(get "$2:$port/state")
                        [ $? -le 1 ] || state=silent
                        get "$2:8080/servingz" >/dev/null || state=down
                        echo "$1 $2 ${state:-ready}"
                    }
                    survey() {
                        role=$1
                        shift
                        for host; do
                            [ "$host" = "$DFS_IP" ] || look_at "$role" "$host" &
                        done
                    }
                    needed_volume_servers() {
                        echo "$nodes" | awk -v domain=".${DFS_IP#*.}:8080" '
                            $2 == "volume" && index($1, domain) && $3 !~ /drained|down.*draining/ { sub(/:8080$/, "", $1); print $1 }' | grep -vxF "$masters"
                    }
                    look_up_service() {
                        nslookup -type=a "$(awk -v own="$DFS_IP" 'index($2, own) == 1 { sub(/^[^.]*./, "", $2); print $2; exit }' /etc/hosts)"
                    }
                    any() {
                        echo "$others" | grep -Eqx "$1"
                    }
                    hosts_that_are() {
                        echo "$others" | sort | awk -v state="$1" '$3 == state { printf " %s", $2 }'
                    }
                    outlast_failover() {
                        sleep 4
                    }
                    is_first_in_line() {
                        printf '%s\n' "$others" "self $DFS_IP next" | grep ' next$' | sort -k 2 | head -n 1 | grep -q ^self
                    }
                    hold() {
                        masters=$(echo "${DFS_MASTER_PEERS:-$DFS_MASTER}" | tr , '\n' | sed 's/:9333$//')
                        doubts=0
                        while [ $doubts -lt $patience ]; do
                            sleep 2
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
                    sleep 5 &
                    mkdir -p $directory
                    announce waiting
                    httpd -p $port -h $directory
                    hold
                    wait
                    (sleep 115 && kill -QUIT 1) &
          resources:
            limits:
              cpu: "2"
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
