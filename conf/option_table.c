/* The one table of options. */
#include <stddef.h>
#include <stdlib.h>

#include "conf/config.h"
#include "conf/duration.h"
#include "conf/option.h"
#include "conf/size.h"
#include "gateway/map/partitions/partitions.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/address_forms.h"
#include "net/auth/whitelist.h"
#include "net/cluster/code_policy.h"
#include "net/cluster/journal_register.h"
#include "net/http/http_util.h"

#define COMMON(field) offsetof(struct config, common.field)
#define MASTER(field) offsetof(struct config, master.field)
#define VOLUME(field) offsetof(struct config, volume.field)
#define NBD(field) offsetof(struct config, nbd.field)
#define S3(field) offsetof(struct config, s3.field)
#define FS(field)     offsetof(struct config, fs.field)
#define BENCH(field) offsetof(struct config, bench.field)
#define MODE(field) offsetof(struct config, mode.field)
#define COMPARE(field) offsetof(struct config, compare.field)
#define PLOT(field) offsetof(struct config, plot.field)
#define FILES(field) offsetof(struct config, files.field)
#define TOOL(field) offsetof(struct config, tool.field)

/* The commands that read or write much data, apart from `dfs put`, whose -dataCenter is a demand. */
#define IN_DATA_TOOLS (IN(MOUNT) | IN(DOWNLOAD) | IN(BACKUP) | IN(RESTORE) | IN_DISK_COPIES | IN(BENCHMARK) | IN_LOADS | IN(AGENT))

#define MB (1ull << 20)

static const char *check_replication(const char *value)
{
    struct replica_placement rp;

    return replica_placement_parse(bytes_str(value), &rp) == 0 ? NULL : "is not a replica placement such as 000, 001 or 110";
}

static const char *check_default_replication(const char *value)
{
    if (master_replication_is_auto(value) || check_replication(value) == NULL)
        return NULL;
    return "is not a replica placement such as 000, 001 or 110, or auto";
}

static const char *check_key(const char *value)
{
    bool fine = value[0] == '\0' || strlen(value) >= 16;

    return fine ? NULL : "is too short: use at least 16 bytes, such as the output of `openssl rand -hex 24`";
}

static const char *check_ttl(const char *value)
{
    struct ttl ttl;

    return ttl_parse(bytes_str(value), &ttl) == 0 ? NULL
                                                  : "is not a time to live such as 5m, 3h, 2d, 4w, 6M or 1y, of at most 255 units";
}

/* Elsewhere "2" is short for 002, but it could be meant as two replicas. */
static const char *check_policy_replication(const char *value)
{
    if (value[0] != '\0' && strlen(value) < 3)
        return "must be a replica placement of three digits, such as 001 for two replicas, or none";
    return strcmp(value, "none") == 0 ? NULL : check_replication(value);
}

/* Elsewhere a bare number means minutes, but here a forgotten unit would delete the files of a whole collection. */
static const char *check_policy_ttl(const char *value)
{
    if (value[0] != '\0' && value[strspn(value, "0123456789")] == '\0')
        return "must be a time to live with a unit, such as 12h or 30d, or none";
    return strcmp(value, "none") == 0 ? NULL : check_ttl(value);
}

static const char *check_policy_code(const char *value)
{
    struct code_policy code;

    return value[0] == '\0' || code_policy_parse(bytes_str(value), &code) ? NULL : "must be none, or " CODE_POLICY_SYNTAX;
}

static const char *check_policy_domain(const char *value)
{
    uint8_t domain;

    return value[0] == '\0' || failure_domain_parse(bytes_str(value), &domain) ? NULL : "must be host, rack or dc";
}

static const char *check_policy_quiet(const char *value)
{
    double ms;
    bool fine = value[0] == '\0' || (duration_parse_ms(value, &ms) && ms >= 0 && ms / 1000 <= UINT32_MAX);

    return fine ? NULL : "must be a duration such as 30m or 24h";
}

static const char *check_policy_cold_after(const char *value)
{
    return strcmp(value, "none") == 0 || check_policy_quiet(value) == NULL ? NULL : "must be none, or a duration such as 30d";
}

static const char *check_policy_quota(const char *value)
{
    uint64_t bytes;
    bool fine = value[0] == '\0' || strcmp(value, "none") == 0 || (size_parse_bytes(value, &bytes) && bytes <= INT64_MAX);

    return fine ? NULL : "must be none, or a size below 8 EiB without a fraction, such as 1500m, 10g or 1t";
}

static const char *check_collection(const char *value)
{
    return name_is_safe(bytes_str(value)) ? NULL : "must consist of letters, digits, '_', '-' and '.'";
}

static const char *check_ratio(const char *value)
{
    char *end;
    double ratio = strtod(value, &end);

    return *end == '\0' && ratio >= 0 && ratio <= 1 ? NULL : "must be a number from 0 to 1, such as 0.3";
}

static const char *check_run_name(const char *value)
{
    return value[0] != '\0' && value[0] != '.' && name_is_safe(bytes_str(value)) ? NULL :
        "must consist of letters, digits, '_', '-' and '.'";
}

static const char *check_run_name_or_none(const char *value)
{
    return value[0] == '\0' ? NULL : check_run_name(value);
}

static int check_address(struct bytes entry, void *arg)
{
    struct addr a;

    *(bool *)arg = true;
    return addr_parse(entry, &a);
}

static const char *check_addresses(const char *value)
{
    bool any = false;
    int rc = addr_list_each(bytes_str(value), check_address, &any);

    return rc == 0 && any ? NULL : "is not a list of hosts, host:port, host:port.grpcPort or URLs";
}

static const char *check_addresses_or_none(const char *value)
{
    return value[0] == '\0' ? NULL : check_addresses(value);
}

static const char *check_listen_address(const char *value)
{
    struct addr a;

    return value[0] == '\0' || addr_parse(bytes_str(value), &a) == 0 ? NULL : "is not host:port, such as " DEFAULT_NBD_ADDRESS;
}

static const char *check_lease(const char *value)
{
    double ms;

    return duration_parse_ms(value, &ms) && ms >= JOURNAL_LEASE_MIN_MS && ms <= JOURNAL_LEASE_MAX_MS ? NULL :
        "must be a time from 2s to 5m";
}

static const char *check_domain(const char *value)
{
    bool is_name = value[0] != '.' && value[strspn(value, "abcdefghijklmnopqrstuvwxyz0123456789.-")] == '\0';

    return is_name ? NULL : "is not one host name in lower case and without a port, such as s3.example.com";
}

static const char *check_networks(const char *value)
{
    struct whitelist list;

    whitelist_init(&list);
    int rc = whitelist_add(&list, bytes_str(value), NULL);
    whitelist_release(&list);
    return rc == 0 ? NULL : "is not a list of addresses and networks such as 10.0.0.7,192.168.0.0/16";
}

const struct option option_table[] = {
    /* where and who */
    {"dir", NULL, SHARED | IN(VOLUME) | LIVE, OPTION_TEXT, COMMON(dir), 0, 0, 0, NULL, "./data", "dir[,dir]",
     "Data directories, usually one per disk. A start creates missing ones. A reload adds existing ones, and removes those that "
     "are drained or have failed.",
     NULL},
    {"ip", NULL, IN_DAEMONS | IN_PEERS, OPTION_TEXT, COMMON(ip), 0, 0, 0, NULL, "127.0.0.1", "address",
     "Address that this node advertises. It is detected if set to 0.0.0.0, if only -ip.bind is given, or from the "
     "master's peers.",
     NULL},
    {"ip.bind", NULL, IN_DAEMONS | IN(FS), OPTION_TEXT, COMMON(ip_bind), 0, 0, 0, NULL, "", "address",
     "Address to listen on; 0.0.0.0 and :: mean all IPv4 and IPv6 addresses. If empty, -ip is used.", NULL},
    {"ip.bind.cluster", NULL, IN_DAEMONS | IN_PEERS, OPTION_TEXT, COMMON(ip_bind_cluster), 0, 0, 0, NULL, "", "address",
     "Listen address of the gRPC, Raft and peer ports, which other servers reach at -ip. If empty, -ip.bind is used.", NULL},
    {"dataCenter", NULL, IN_PROCESS | IN_DATA_TOOLS, OPTION_TEXT, COMMON(data_center), 0, 0, 0, NULL, "", "name",
     "Data center of this host.", NULL},
    {"rack", NULL, SHARED | IN(VOLUME), OPTION_TEXT, COMMON(rack), 0, 0, 0, NULL, "", "name",
     "Rack of this node, for replica placement.", NULL},
    {"whiteList", NULL, IN_DAEMONS | LIVE, OPTION_TEXT, COMMON(white_list), 0, 0, 0, NULL, "", "address[,network]",
     "Allowlist of clients that may write, delete and list blobs without the cluster key; `private` stands for the private "
     "networks. The masters' list becomes the cluster's. If empty, the cluster's applies, which begins as `private`.",
     NULL},
    {"master.whiteList", NULL, IN(SERVER) | LIVE, OPTION_TEXT, COMMON(master_white_list), 0, 0, 0, NULL, "", "address[,network]",
     "Replaces -whiteList for the master.", NULL},
    {"volume.whiteList", NULL, IN(SERVER) | LIVE, OPTION_TEXT, COMMON(volume_white_list), 0, 0, 0, NULL, "", "address[,network]",
     "Replaces -whiteList for the volume server. It also guards a master that has no list.", NULL},
    {"idleTimeout", NULL, IN_DAEMONS, OPTION_U32, COMMON(idle_timeout_s), 0, 1, 86400, NULL, "30", "s",
     "Time after which a connection that makes no progress is closed.", NULL},
    {"pulseSeconds", NULL, IN_DAEMONS, OPTION_U32, COMMON(pulse_s), 0, 1, 60, NULL, "5", "s",
     "Heartbeat interval. A node that misses three heartbeats is considered down.", NULL},
    {"maxConnections", NULL, IN_DAEMONS, OPTION_U32, COMMON(max_connections), 0, 16, 1000000, NULL, "65536", NULL,
     "Maximum connections per daemon; further connections get HTTP 503. While one client IP is over -clientConnections, other "
     "clients may exceed this limit by 1/16.",
     NULL},
    {"clientConnections", NULL, IN_DAEMONS, OPTION_U32, COMMON(client_connections), 0, 0, 1000000, NULL, "128", NULL,
     "Connections per client IP and HTTP port. Further connections are served at a lower priority; 0 disables this limit.", NULL},
    {"stopTimeout", NULL, IN_PROCESS, OPTION_U32, COMMON(stop_timeout_s), 0, 0, 3600, NULL, "10", "s",
     "Time that requests in progress get to finish after SIGTERM.", NULL},
    {"metricsPort", NULL, IN_DAEMONS, OPTION_U32, COMMON(metrics_port), 0, 0, 65535, NULL, "0", "port",
     "Additional port for /metrics. With 0, metrics are served only on the HTTP port.", NULL},
    {"metricsIp", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(metrics_ip), 0, 0, 0, NULL, "", "address",
     "Listen address of -metricsPort. If empty, -ip.bind is used.", NULL},
    {"cpuprofile", NULL, IN_PROCESS, OPTION_TEXT, COMMON(cpuprofile), 0, 0, 0, NULL, "", "file",
     "File to which the CPU time and memory usage are written at exit.", NULL},
    {"pidFile", NULL, IN_PROCESS, OPTION_TEXT, COMMON(pid_file), 0, 0, 0, NULL, "", "file",
     "File to which the process id is written.", NULL},
    {"probeSocket", NULL, IN_PROCESS | IN(PROBE), OPTION_TEXT, COMMON(probe_socket), 0, 0, 0, NULL, "", "path",
     "Unix socket at which the daemon tells `dfs probe` whether it is serving.", NULL},
    {"logFile", NULL, IN_PROCESS | TAKES_DASH, OPTION_TEXT, COMMON(log_file), 0, 0, 0, NULL, "", "file",
     "Log file, reopened on SIGHUP. If empty, the log goes to standard error.", NULL},
    {"accessLog", NULL, IN_DAEMONS | IN(S3) | LIVE | TAKES_DASH, OPTION_TEXT, COMMON(access_log), 0, 0, 0, NULL, "", "file",
     "File that gets one line per HTTP request, reopened on SIGHUP. If empty, requests are not logged.", NULL},
    {"logLevel", NULL, IN_PROCESS | LIVE, OPTION_CHOICE, COMMON(log_level), 0, 0, 0, "debug|info|warning|error", "info", NULL,
     "Lowest severity that is logged.", NULL},
    {"service", NULL, IN_PROCESS | IN(CONFIG), OPTION_BOOL, COMMON(service), 0, 0, 0, NULL, "false", NULL,
     "Use the default directories of the systemd units: " SERVICE_DATA ", or " SERVICE_STATE " for `dfs master`, " SERVICE_NBD
     " for `dfs nbd`, " SERVICE_S3 " for `dfs s3` and " SERVICE_FS " for `dfs fs`.",
     NULL},
    {"conf", NULL, IN_PROCESS | IN(CONFIG), OPTION_TEXT, COMMON(conf_file), 0, 0, 0, NULL, "", "file",
     "Configuration file. If empty, ./dfs.ini or /etc/dfs/dfs.ini is read if it exists.", NULL},
    {"security", NULL, IN_PROCESS | IN(BENCHMARK) | IN_TOOLS | IN_MODES | IN_ADMIN | IN(BACKUP) | IN_JOURNALS, OPTION_TEXT,
     COMMON(security_file), 0, 0, 0, NULL, "", "file",
     "Path of security.toml. If empty, the directories listed in `man dfs.ini` are searched in order.", NULL},
    {"strictSecurity", NULL, IN_PROCESS | IN(BENCHMARK) | IN_TOOLS | IN_MODES | IN_ADMIN | IN(BACKUP) | IN_JOURNALS, OPTION_BOOL,
     COMMON(strict_security), 0, 0, 0, NULL, "false", NULL,
     "Treat warnings about the security settings as errors, and verify host names in gRPC certificates.", NULL},
    {"join", NULL, IN_PROCESS, OPTION_TEXT, COMMON(join_token), 0, 0, 0, NULL, "", "token",
     "Token from `dfs token new`, by which this machine gets the cluster's key. It is ignored once the machine has joined.", NULL},
    {"acceptWeakerSecurity", NULL, IN_DAEMONS, OPTION_BOOL, COMMON(accepts_weaker_security), 0, 0, 0, NULL, "false", NULL,
     "Start although the security settings lack a key or TLS that has protected the directories. Use it for one start only.", NULL},
    {"plainContent", NULL, IN(VOLUME) | SHARED | IN_GATEWAYS | IN(MOUNT), OPTION_BOOL, COMMON(has_plain_content), 0, 0, 0, NULL,
     "false", NULL, "Do not encrypt the content of objects, files and disks on its way to and from volume servers.", NULL},
    {"options", NULL, IN_PROCESS | IN(BENCHMARK) | IN_TOOLS, OPTION_TEXT, COMMON(options_file), 0, 0, 0, NULL, "", "file",
     "File of options as `name=value` lines. The command line takes precedence.", NULL},
    {"master", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_master), 0, 0, 0, NULL, "true", NULL, "Run a master.", NULL},
    {"volume", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_volume), 0, 0, 0, NULL, "true", NULL, "Run a volume server.", NULL},
    {"nbd", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_nbd), 0, 0, 0, NULL, "false", NULL,
     "Also run an NBD gateway, which serves virtual disks.", NULL},
    {"s3", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_s3), 0, 0, 0, NULL, "false", NULL, "Also run an S3 gateway.", NULL},
    {"fs", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_fs), 0, 0, 0, NULL, "false", NULL,
     "Also run a file system gateway, which `dfs mount` needs.", NULL},

    /* master */
    {"port", NULL, IN(MASTER), OPTION_U32, MASTER(port), 0, 1, 65535, NULL, PORT_TEXT(DEFAULT_MASTER_PORT), "port",
     "HTTP port.", NULL},
    {"port.grpc", NULL, IN(MASTER), OPTION_U32, MASTER(port_grpc), 0, 0, 65535, NULL, "0", "port",
     "gRPC port; 0 means the HTTP port plus 10000.", NULL},
    {"port.admin", NULL, IN(MASTER), OPTION_U16, MASTER(port_admin), 0, 0, 65535, NULL, "0", "port",
     "Separate port for admin requests such as /vol/grow and /col/delete. With 0, the HTTP port serves them.", NULL},
    {"disableHttp", NULL, IN(MASTER) | SHARED, OPTION_BOOL, MASTER(disable_http), 0, 0, 0, NULL, "false", NULL,
     "Serve only status, health checks and joins on the master's HTTP port. Clients must use gRPC; port.admin stays open.", NULL},
    {"ip.admin", NULL, IN(MASTER), OPTION_TEXT, MASTER(ip_admin), 0, 0, 0, NULL, "127.0.0.1", "address",
     "Listen address of port.admin. If empty, -ip.bind is used.", NULL},
    {"dir", "mdir", IN(MASTER), OPTION_TEXT, MASTER(dir), 0, 0, 0, NULL, "", "dir",
     "Directory for the master's state. If empty, ./data is used, or in `dfs server` the first directory of -dir.", NULL},
    {"peers", NULL, IN(MASTER), OPTION_ADDRESSES, MASTER(peers), DEFAULT_MASTER_PORT, 0, 0, NULL,
     "", "host:port[,host:port]",
     "All masters, each written exactly as in its own -ip. Use the same list on every master.", NULL},
    {"raftPort", "port.raft", IN(MASTER), OPTION_U32, MASTER(port_raft), 0, 0, 65535, NULL, "0", "port",
     "Raft port. Its offset from the HTTP port must be the same on all masters; 0 means the HTTP port plus 20000.", NULL},
    {"key", NULL, IN(MASTER), OPTION_TEXT, MASTER(key), 0, 0, 0, NULL, "", "text",
     "Shared secret that authenticates the masters if there is no cluster key file. Use a long random value, and put it in "
     "dfs.ini.",
     check_key},
    {"electionTimeout", NULL, IN(MASTER), OPTION_DURATION, MASTER(election_timeout_ms), 0, 0, 0, NULL, "500ms", NULL,
     "A leader that is silent for one to two times this duration is replaced. The value is clamped to between 100ms and 60s.",
     NULL},
    {"leaderDataCenter", NULL, IN(MASTER) | LIVE, OPTION_TEXT, MASTER(leader_data_center), 0, 0, 0, NULL, "", "name",
     "Data center to which leadership returns when a master there has been healthy for 30 s. Use the same value on every master.",
     NULL},
    {"found", NULL, IN(MASTER), OPTION_U32, MASTER(found), 0, 0, 9, NULL, "0", "masters",
     "Number of masters that must be reachable to bootstrap a new cluster. With 0, all peers must be, because an unreachable peer "
     "may already hold cluster state.",
     NULL},
    {"generateKey", NULL, IN(MASTER), OPTION_BOOL, COMMON(generates_key), 0, 0, 0, NULL, "true", NULL,
     "Generate a cluster key, unless keys or certificates are configured. A new cluster enforces it at once, and an upgraded one "
     "after `dfs key enforce`.",
     NULL},
    {"recover", NULL, IN(MASTER), OPTION_BOOL, MASTER(recover), 0, 0, 0, NULL, "false", NULL,
     "After a permanent loss of quorum, make this master a new Raft cluster that the others then join. Use it for one start of "
     "one master.",
     NULL},
    {"volumeSizeLimitMB", NULL, IN(MASTER), OPTION_U64, MASTER(volume_size_limit_bytes), MB, 1, 8388608, NULL, "30720", "MB",
     "Size at which a volume gets no new file ids. Writes to ids that were already assigned are accepted up to 4 GiB beyond it.",
     NULL},
    {"volumePreallocate", NULL, IN(MASTER), OPTION_BOOL, MASTER(volume_preallocate), 0, 0, 0, NULL, "false", NULL,
     "Reserve the disk space of a volume when it is created.", NULL},
    {"defaultReplication", "defaultReplicaPlacement", IN(MASTER) | LIVE, OPTION_TEXT, MASTER(default_replication), 0, 0, 0, NULL,
     "auto", "xyz",
     "Default replica placement: x extra replicas in other data centers, y in other racks, z on other servers of the same rack. "
     "With auto, a new cluster keeps three replicas from its third host on, and any other keeps one.",
     check_default_replication},
    {"raiseReplication", NULL, IN(MASTER) | LIVE, OPTION_BOOL, MASTER(raises_replication), 0, 0, 0, NULL, "false", NULL,
     "Raise existing data to -defaultReplication once the servers allow it. A collection whose policy names a replication "
     "keeps it.",
     NULL},
    {"garbageThreshold", NULL, IN(MASTER) | LIVE, OPTION_DOUBLE, MASTER(garbage_threshold), 0, 0, 1, NULL, "0.3", NULL,
     "Fraction of deleted data at which a volume is vacuumed; unless it is set, vacuums wait until space is needed.", NULL},
    {"vacuumIntervalSeconds", NULL, IN(MASTER) | LIVE, OPTION_U32, MASTER(vacuum_interval_s), 0, 0, 31536000, NULL, "840", "s",
     "Interval between checks for volumes to vacuum; 0 disables automatic vacuum.", NULL},
    {"repairDelay", NULL, IN(MASTER) | LIVE, OPTION_DURATION, MASTER(repair_delay_ms), 0, 0, 0, NULL, "5m", NULL,
     "Time to wait for an offline volume server before its replicas are rebuilt on other servers.", NULL},
    {"balanceDelay", NULL, IN(MASTER) | LIVE, OPTION_DURATION, MASTER(balance_delay_ms), 0, 0, 0, NULL, "30s", NULL,
     "Time without repair, maintenance or a new server before an automatic balance starts or continues.", NULL},
    {"clientRoom", NULL, IN(MASTER) | LIVE, OPTION_DOUBLE, MASTER(client_room_percent), 0, 0, 50, NULL, "10", "percent",
     "Share of each disk's capacity that repair, drains and balancing leave for new writes. "
     "The capacity is what dfs stores there plus what is free. "
     "The repair of a last replica may use it.", NULL},
    {"minReplicas", NULL, IN(MASTER) | LIVE, OPTION_CHOICE, MASTER(min_replicas), 0, 0, 0, "auto|all|majority|1", "auto", NULL,
     "Number of a volume's replicas that must be in sync for it to accept writes. The cluster takes the value that more than half "
     "of its masters have. With auto it keeps its value, which is majority in a new cluster and all in one from SeaweedFS.",
     NULL},
    {"growth", NULL, IN(MASTER), OPTION_U32, MASTER(growth), 0, 0, 1000, NULL, "0", NULL,
     "Number of volumes to create when more are needed. With 0, it depends on the number of replicas.", NULL},
    {"growth.copy1", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[0]), 0, 0, 1000, NULL, "0", NULL,
     "Number of volumes with one replica to create at a time. With 0, one is created, or more if writers are waiting.", NULL},
    {"growth.copy2", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[1]), 0, 0, 1000, NULL, "0", NULL,
     "Like growth.copy1, for volumes with two replicas.", NULL},
    {"growth.copy3", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[2]), 0, 0, 1000, NULL, "0", NULL,
     "Like growth.copy1, for volumes with three replicas.", NULL},
    {"growth.copy4", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[3]), 0, 0, 1000, NULL, "0", NULL,
     "Like growth.copy1, for volumes with four or more replicas.", NULL},
    {"fileSizeLimitMB", NULL, IN(MASTER), OPTION_U64, MASTER(file_size_limit_bytes), MB, 1, 2047, NULL, "256", "MB",
     "Maximum size of a blob uploaded through /submit. In `dfs server` the default is at least the volume server's value.", NULL},

    /* volume server */
    {"port", NULL, IN(VOLUME), OPTION_U16, VOLUME(port), 0, 1, 65535, NULL, PORT_TEXT(DEFAULT_VOLUME_PORT), "port",
     "HTTP port.", NULL},
    {"port.public", NULL, IN(VOLUME), OPTION_U16, VOLUME(port_public), 0, 0, 65535, NULL, "0", "port",
     "Additional read-only HTTP port; 0 disables it.", NULL},
    {"port.grpc", NULL, IN(VOLUME), OPTION_U16, VOLUME(port_grpc), 0, 0, 65535, NULL, "0", "port",
     "gRPC port; 0 means the HTTP port plus 10000.", NULL},
    {"publicUrl", NULL, IN(VOLUME), OPTION_TEXT, VOLUME(public_url), 0, 0, 0, NULL, "", "address",
     "Address given to external clients: host:port, a URL such as https://files.example/store, or only a path.", NULL},
    {"id", NULL, IN(VOLUME), OPTION_TEXT, VOLUME(id), 0, 0, 0, NULL, "", "name", "Optional name of this volume server.", NULL},
    {"master", "mserver", IN(VOLUME), OPTION_ADDRESSES, VOLUME(masters), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters.", check_addresses},
    {"max", NULL, IN(VOLUME), OPTION_TEXT, COMMON(max), 0, 0, 0, NULL, "0", "int[,int]",
     "Maximum number of volumes, as one value or one per directory. With 0, it follows from the free space, less a reserve.", NULL},
    {"disk", NULL, IN(VOLUME), OPTION_TEXT, COMMON(disk), 0, 0, 0, NULL, "", "type[,type]",
     "Disk type that assign requests can ask for (hdd, ssd or any tag), as one value or one per directory. Empty means hdd.", NULL},
    {"journalDir", NULL, IN(VOLUME) | LIVE, OPTION_TEXT, VOLUME(journal_dir), 0, 0, 0, NULL, "", "dir",
     "Directory on an SSD for the last minute of small writes to virtual disks, S3 and file systems. It leaves 20 % of its disk "
     "free.",
     NULL},
    {"dir.idx", NULL, IN(VOLUME), OPTION_TEXT, VOLUME(dir_idx), 0, 0, 0, NULL, "", "dir",
     "Directory in which SeaweedFS kept its index files. At startup they are moved next to their volumes.", NULL},
    {"index", NULL, IN(VOLUME), OPTION_CHOICE, COMMON(index), 0, 0, 0, "memory|leveldb|leveldbMedium|leveldbLarge", "memory", NULL,
     "Where the needle maps are kept. LevelDB limits memory usage, and adds a few microseconds per request.", NULL},
    {"offsetBytes", NULL, IN(VOLUME), OPTION_CHOICE, COMMON(offset_bytes), 0, 0, 0, "4|5", "5", NULL,
     "Size of index offsets in new volumes, in bytes. With 4, a volume is limited to 32 GiB.", NULL},
    {"durability", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(durability), 0, 0, 0, "none|paced|group", "group", NULL,
     "When a write is acknowledged: once it is in memory (none), likewise but with at most -dirtyMB unwritten (paced), or once it "
     "is flushed to disk (group).",
     NULL},
    {"dirtyMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(dirty_bytes), MB, 4, 65536, NULL, "64", "MB",
     "Maximum data per directory that may be waiting for writeback.", NULL},
    {"writeCache", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(write_cache), 0, 0, 0, "auto|on|off", "auto", NULL,
     "Whether blobs of 256 KB or more are written through the page cache. With auto, they are while memory is free or while they "
     "are read back soon, unless that would take more than a sixteenth of the CPU time. Bulk writes to S3 and file systems are "
     "cached only if they are read back soon.",
     NULL},
    {"diskReads", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(disk_reads), 0, 0, 0, "auto|fast|slow", "auto", NULL,
     "Whether random reads in -dir are slow, as on hard disks. With auto, each directory is measured.", NULL},
    {"diskFlushes", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(disk_flushes), 0, 0, 0, "auto|fast|slow", "auto", NULL,
     "Whether flushes in -dir are slow, as without a protected cache. With auto, each directory is measured.", NULL},
    {"zeroAheadMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(zero_ahead_bytes), MB, 0, 64, NULL, "1", "MB",
     "Maximum size of the area that is zeroed ahead of a volume's data, to speed up small flushed writes; 0 disables this.", NULL},
    {"stageMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(stage_bytes), MB, 1, 1024, NULL, "16", "MB",
     "Uploads above this size are buffered in an unnamed temporary file instead of in memory.", NULL},
    {"poolMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(pool_bytes), MB, 4, 65536, NULL, "128", "MB",
     "Total memory for uploads in progress. Responses buffered for slow clients may use the same amount again.", NULL},
    {"fileSizeLimitMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(file_limit_bytes), MB, 1, 2047, NULL, "256", "MB",
     "Maximum size of an uploaded blob.", NULL},
    {"compress", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(compress), 0, 0, 0, "off|auto", "off", NULL,
     "With auto, text is stored as gzip if that saves at least 10 %.", NULL},
    {"readMode", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(read_mode), 0, 0, 0, "local|proxy|redirect", "proxy", NULL,
     "How to handle a read of a volume that is on another server: fail it (local), proxy it, or redirect the client.", NULL},
    {"read.redirect", NULL, IN(VOLUME), OPTION_BOOL, COMMON(read_redirect), 0, 0, 0, NULL, "true", NULL,
     "Older form of -readMode: true means redirect, and false means local.", NULL},
    {"allowStale", NULL, IN(VOLUME), OPTION_BOOL, VOLUME(allow_stale), 0, 0, 0, NULL, "false", NULL,
     "If no up-to-date replica responds, serve a blob that may have been overwritten or deleted, instead of 503.", NULL},
    {"readCheck", NULL, IN(VOLUME), OPTION_CHOICE, COMMON(read_check), 0, 0, 0, "auto|always", "auto", NULL,
     "What a read of a large blob verifies: the blocks that it returns (auto), or the whole blob first (always).", NULL},
    {"compactionMBps", NULL, IN(VOLUME), OPTION_U64, VOLUME(vacuum_bytes_per_s), MB, 0, 1048576, NULL, "0", "MB/s",
     "Rate limit for vacuum. With 0, only -backgroundMBps applies.", NULL},
    {"backgroundMBps", "maintenanceMBps", IN(VOLUME) | LIVE, OPTION_U64, VOLUME(background_bytes_per_s), MB, 0, 1048576, NULL, "0",
     "MB/s", "Combined rate limit per disk for repair, moves, vacuum and scrub. With 0, they get a fair share of the disk.", NULL},
    {"scrubDays", NULL, IN(VOLUME) | LIVE, OPTION_DOUBLE, VOLUME(scrub_days), 0, 0, 3650, NULL, "14", "days",
     "Period in which every record is read from disk and verified, and repaired if it is corrupt; 0 disables scrubbing.", NULL},
    {"undoDays", NULL, IN(VOLUME), OPTION_DOUBLE, VOLUME(undo_days), 0, 0, 3650, NULL, "7", "days",
     "How long deleted, overwritten or dropped data stays in the trash for `dfs undo`, if space allows; 0 disables the trash.",
     NULL},
    {"asideHours", NULL, IN(VOLUME), OPTION_DOUBLE, VOLUME(quarantine_hours), 0, 0, 87600, NULL, "24", "hours",
     "How long a replica that is no longer needed stays in quarantine before it is deleted. Unless this is set, one that was in "
     "sync is deleted sooner if its space is needed.",
     NULL},
    {"slowMs", NULL, IN(VOLUME) | SHARED | LIVE, OPTION_U32, VOLUME(slow_ms), 0, 0, 86400000, NULL, "1000", "ms",
     "Requests that take at least this long are logged, with what they waited for; 0 disables this.", NULL},
    {"minFreeSpace", "minFreeSpacePercent", IN(VOLUME), OPTION_TEXT, COMMON(min_free), 0, 0, 0, NULL, "auto", "percent|size",
     "Free space below which a directory accepts no writes: a percentage or a size such as 5GiB, as one value or one per "
     "directory. With auto it is 5 % of the disk, between 64 MiB and 1 GiB, but at least 1 % and at most an eighth.",
     NULL},
    {"concurrentUploadLimitMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(upload_limit_bytes), MB, 0, 1048576, NULL, "0", "MB",
     "Maximum total size of uploads in progress; further uploads are queued. With 0, only -poolMB applies.", NULL},
    {"inflightUploadDataTimeout", NULL, IN(VOLUME), OPTION_DURATION, VOLUME(upload_wait_ms), 0, 0, 0, NULL, "60s",
     NULL, "Maximum time that an upload is queued before it gets HTTP 429.", NULL},
    {"concurrentDownloadLimitMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(download_limit_bytes), MB, 0, 1048576, NULL, "0", "MB",
     "Maximum total size of downloads in progress; further downloads go to another replica or are queued. With 0, there is no "
     "limit.",
     NULL},
    {"inflightDownloadDataTimeout", NULL, IN(VOLUME), OPTION_DURATION, VOLUME(download_wait_ms), 0, 0, 0, NULL, "60s",
     NULL, "Maximum time that a download is queued before it gets HTTP 429.", NULL},
    {"preStopSeconds", NULL, IN(VOLUME), OPTION_U32, VOLUME(pre_stop_s), 0, 0, 3600, NULL, "0", "s",
     "Time for which a stopping server still accepts requests after it has left the masters. -stopTimeout follows.", NULL},
    {"loops", NULL, IN(VOLUME), OPTION_U32, VOLUME(loops), 0, 0, VOLUME_LOOPS_MAX, NULL, "0", NULL,
     "Number of HTTP threads; 0 means one for each CPU that the process may use, up to 8.", NULL},

    /* NBD gateway */
    {"master", NULL, IN(NBD), OPTION_ADDRESSES, NBD(core.masters), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters. In `dfs server` the default is the volume server's list.", check_addresses},
    {"listen", NULL, IN(NBD), OPTION_ADDRESSES, NBD(listen), DEFAULT_NBD_PORT, 0, 0, NULL,
     "", "address:port",
     "TCP address for NBD clients. If it and the Unix socket are both empty, " DEFAULT_NBD_ADDRESS " is used. "
     "An address other than loopback requires keys, the gateway's allowlist or TLS.",
     check_listen_address},
    {"unix", NULL, IN(NBD), OPTION_TEXT, NBD(unix_path), 0, 0, 0, NULL, "", "path",
     "Unix socket for NBD clients. The gateway's user and group may connect to it.", NULL},
    {"dir", NULL, IN(NBD), OPTION_TEXT, NBD(core.dir), 0, 0, 0, NULL, "", "dir",
     "Directory for the gateway's lock file and read cache. If empty, ./nbd is used, or in `dfs server` dfs.nbd in the first "
     "directory of -dir.",
     NULL},
    {"cacheMB", NULL, IN(NBD), OPTION_U64, NBD(cache_bytes), MB, 0, 16777216, NULL, "0", "MB",
     "Size of the read cache, a file in the gateway's directory that is best on a local SSD; 0 disables it.", NULL},
    {"lease", NULL, IN(NBD), OPTION_DURATION, NBD(core.lease_ms), 0, 0, 0, NULL, "30s", NULL,
     "How long the gateway goes on serving a disk without reaching the masters, and how long another gateway must wait for that "
     "disk; from 2s to 5m.",
     check_lease},
    {"whiteList", NULL, IN(NBD), OPTION_TEXT, NBD(white_list), 0, 0, 0, NULL, "", "address[,network]",
     "Allowlist of the clients that may connect to the NBD port. Each of them can read and write every disk, unless it "
     "needs a key.",
     NULL},
    {"sharedDisks", NULL, IN(NBD), OPTION_TEXT, NBD(shared_disks), 0, 0, 0, NULL, "", "name[,name]",
     "Disks to which several clients of this gateway may write at the same time, as for a cluster file system. Any other disk "
     "has one writer.",
     NULL},
    {"keysOnly", NULL, IN(NBD), OPTION_BOOL, NBD(keys_only), 0, 0, 0, NULL, "false", NULL,
     "Admit only clients with a key from `dfs nbd key new` to the NBD port.", NULL},
    {"keys", NULL, IN(NBD), OPTION_BOOL, NBD(offers_keys), 0, 0, 0, NULL, "false", NULL,
     "Let QEMU and libnbd use a key on an NBD port that also admits clients without TLS.", NULL},
    {"tls", NULL, IN(NBD), OPTION_TEXT, NBD(tls_dir), 0, 0, 0, NULL, "", "dir",
     "Certificate directory from `dfs cert`, with ca.crt, node.crt and node.key. Clients of the NBD port must then use TLS, with a "
     "certificate from that CA or with a key.",
     NULL},
    {"maxConnections", NULL, IN(NBD), OPTION_U32, NBD(max_connections), 0, 1, 65536, NULL, "1024", NULL,
     "Maximum number of NBD connections; further connections are closed.", NULL},
    {"loops", NULL, IN(NBD), OPTION_U32, NBD(loops), 0, 0, 64, NULL, "0", NULL,
     "Number of threads that serve disks, each disk on one of them, and of those that move their large reads and writes; "
     "0 means half of the CPUs that the process may use, up to 8.",
     NULL},
    {"bufferMB", NULL, IN(NBD), OPTION_U64, NBD(buffer_bytes), MB, 64, 1048576, NULL, "512", "MB",
     "Total memory for the data of NBD requests in progress; further requests wait.", NULL},
    {"undoDays", NULL, IN(NBD), OPTION_DOUBLE, NBD(undo_days), 0, 0, 3650, NULL, "7", "days",
     "How long a removed disk and the state before a rollback are kept for `dfs undo`, if space allows. In `dfs server` the "
     "default is the volume server's value.",
     NULL},
    {"metricsPort", NULL, IN(NBD), OPTION_U16, NBD(core.metrics_port), 0, 0, 65535, NULL, "0", "port",
     "Port for the gateway's /metrics; 0 opens no port.", NULL},
    {"metricsIp", NULL, IN(NBD), OPTION_TEXT, NBD(core.metrics_ip), 0, 0, 0, NULL, "127.0.0.1", "address",
     "Listen address of the gateway's metrics port.", NULL},

    /* S3 gateway */
    {"master", NULL, IN(S3), OPTION_ADDRESSES, S3(core.masters), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters. In `dfs server` the default is the volume server's list.", check_addresses},
    {"port", NULL, IN(S3), OPTION_U16, S3(port), 0, 1, 65535, NULL, PORT_TEXT(DEFAULT_S3_PORT), "port",
     "Port for S3 clients. If MINIO_ROOT_USER is set, the default is 9000.", NULL},
    {"ip.bind", NULL, IN(S3), OPTION_TEXT, S3(ip_bind), 0, 0, 0, NULL, "", "address",
     "Listen address of the S3 port. If empty, that of the node's other ports is used.", NULL},
    {"port.peer", NULL, IN(S3), OPTION_U16, S3(peer_port), 0, 0, 65535, NULL, "0", "port",
     "Port for other gateways and the `dfs s3` commands; 0 means the S3 port plus 10000.", NULL},
    {"dir", NULL, IN(S3), OPTION_TEXT, S3(core.dir), 0, 0, 0, NULL, "", "dir",
     "Directory for the gateway's lock file and a generated admin key. If empty, ./s3 is used, or in `dfs server` dfs.s3 in the "
     "first directory of -dir.",
     NULL},
    {"domain", "domainName", IN(S3), OPTION_TEXT, S3(service.domain), 0, 0, 0, NULL, "", "name",
     "Domain for virtual-hosted requests, which name their bucket as BUCKET.domain. If empty, only the path names the bucket.",
     check_domain},
    {"trustedProxies", NULL, IN(S3), OPTION_TEXT, S3(trusted_proxies), 0, 0, 0, NULL, "", "address[,network]",
     "Reverse proxies whose headers, such as X-Forwarded-For and X-Forwarded-Proto, give the client's address and scheme. If "
     "a peer is not listed, a policy must allow both it and the clients that it names.",
     check_networks},
    {"region", NULL, IN(S3), OPTION_TEXT, S3(service.region), 0, 0, 0, NULL, "us-east-1", "name",
     "Region that the gateway reports. It accepts signatures for any region.", check_run_name},
    {"cert.file", NULL, IN(S3), OPTION_TEXT, S3(cert_file), 0, 0, 0, NULL, "", "file",
     "Certificate chain in PEM format, with which the S3 port serves HTTPS. It is reloaded when the file changes.", NULL},
    {"key.file", NULL, IN(S3), OPTION_TEXT, S3(tls_key_file), 0, 0, 0, NULL, "", "file",
     "Private key of that certificate for TLS, in PEM format. The keys that encrypt objects are in keyFile.", NULL},
    {"keyFile", NULL, IN(S3), OPTION_TEXT, S3(service.key_file), 0, 0, 0, NULL, "", "file",
     "File with the keys for server-side encryption (SSE-S3), the same on all gateways. If empty, SSE-S3 is rejected.", NULL},
    {"provision", NULL, IN(S3), OPTION_TEXT, S3(provision_file), 0, 0, 0, NULL, "", "file",
     "File that declares keys, roles, buckets and rights, which are created or updated at each start; see `man dfs-s3`.", NULL},
    {"signatureV2", NULL, IN(S3), OPTION_BOOL, S3(service.accepts_signature_v2), 0, 0, 0, NULL, "true", NULL,
     "Accept Signature Version 2 in headers, links and forms. It does not sign the body.", NULL},
    {"undoDays", NULL, IN(S3), OPTION_DOUBLE, S3(service.undo_days), 0, 0, 3650, NULL, "7", "days",
     "How long deleted or overwritten objects stay in the trash for `dfs undo`, if space allows. In `dfs server` the default is "
     "the volume server's value.",
     NULL},
    {"logBatches", NULL, IN(S3), OPTION_BOOL, S3(service.logs_batches), 0, 0, 0, NULL, "true", NULL,
     "Also write a line to the -accessLog for each object that a DeleteObjects request names.", NULL},
    {"poolMB", NULL, IN(S3), OPTION_U64, S3(service.pool_bytes), MB, 16, 1048576, NULL, "256", "MB",
     "Total memory for the content of S3 requests in progress; further requests wait. At most a quarter of the memory that is "
     "available at the start is used.",
     NULL},
    {"requestMB", NULL, IN(S3), OPTION_U64, S3(service.request_bytes), MB, 32, 1048576, NULL, "256", "MB",
     "Total memory for XML requests, for XML responses that are not read yet, and for the connections of clients that have shown "
     "no right. Beyond it, those that have stalled for the longest time are rejected or closed.",
     NULL},
    {"holderDataCenter", NULL, IN(S3), OPTION_TEXT, S3(core.holder_site), 0, 0, 0, NULL, "", "name",
     "Data center whose gateways are preferred as holders. Set it on every gateway.", NULL},
    {"cacheMB", NULL, IN(S3), OPTION_U64, S3(cache_bytes), MB, 1, 1048576, NULL, "24", "MB",
     "Memory for caching the index of object names. The default grows with the machine's memory.", NULL},
    {"partitions", NULL, IN(S3), OPTION_U32, S3(partitions), 0, 1, PARTITIONS_MAX, NULL, "16", NULL,
     "Number of partitions over which the buckets are spread. Only the first start of a cluster's first gateway uses it.", NULL},
    {"lease", NULL, IN(S3), OPTION_DURATION, S3(core.lease_ms), 0, 0, 0, NULL, "3s", NULL,
     "How long the gateway goes on serving a partition without reaching the masters, and how long another gateway must wait for "
     "that partition; from 2s to 5m.",
     check_lease},
    {"idleTimeout", NULL, IN(S3), OPTION_U32, S3(idle_timeout_s), 0, 1, 86400, NULL, "120", "s",
     "Time after which an S3 connection that makes no progress is closed.", NULL},
    {"maxConnections", NULL, IN(S3), OPTION_U32, S3(max_connections), 0, 16, 1000000, NULL, "16384", NULL,
     "Maximum number of S3 connections, at most a quarter of the limit of open files; further connections get HTTP 503.", NULL},
    {"loops", NULL, IN(S3), OPTION_U32, S3(loops), 0, 0, S3_LOOPS_MAX, NULL, "0", NULL,
     "Number of threads that serve S3 requests; 0 means half of the CPUs that the process may use, up to 8.", NULL},
    {"metricsPort", NULL, IN(S3), OPTION_U16, S3(core.metrics_port), 0, 0, 65535, NULL, "0", "port",
     "Port for the gateway's /metrics; 0 opens no port. In `dfs server`, -metricsPort has these metrics too.", NULL},
    {"metricsIp", NULL, IN(S3), OPTION_TEXT, S3(core.metrics_ip), 0, 0, 0, NULL, "127.0.0.1", "address",
     "Listen address of the gateway's metrics port.", NULL},

    /* file system gateway */
    {"master", NULL, IN(FS), OPTION_ADDRESSES, FS(core.masters), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters. In `dfs server` the default is the volume server's list.", check_addresses},
    {"port.peer", "port", IN(FS), OPTION_U16, FS(peer_port), 0, 1, 65535, NULL, "18332", "port",
     "Port for mounts, other gateways and the `dfs fs` commands.", NULL},
    {"dir", NULL, IN(FS), OPTION_TEXT, FS(core.dir), 0, 0, 0, NULL, "", "dir",
     "Directory for the gateway's lock file. If empty, ./fs is used, or in `dfs server` dfs.fs in the first directory of -dir.",
     NULL},
    {"undoDays", NULL, IN(FS), OPTION_DOUBLE, FS(undo_days), 0, 0, 3650, NULL, "7", "days",
     "How long removed files stay in the trash for `dfs undo`, if space allows. In `dfs server` the default is the volume "
     "server's value.",
     NULL},
    {"provision", NULL, IN(FS), OPTION_TEXT, FS(provision_file), 0, 0, 0, NULL, "", "file",
     "File that declares file systems, which are created or updated at each start; see `man dfs-fs`.", NULL},
    {"holderDataCenter", NULL, IN(FS), OPTION_TEXT, FS(core.holder_site), 0, 0, 0, NULL, "", "name",
     "Data center whose gateways are preferred as holders. Set it on every gateway.", NULL},
    {"cacheMB", NULL, IN(FS), OPTION_U64, FS(cache_bytes), MB, 1, 1048576, NULL, "64", "MB",
     "Memory for caching the index of directories, inodes and extents. The default grows with the machine's memory.", NULL},
    {"loops", NULL, IN(FS), OPTION_U32, FS(loops), 0, 0, FS_LOOPS_MAX, NULL, "0", NULL,
     "Number of threads that relay contents for mounts with a key; 0 means half of the CPUs that the process may use, "
     "up to 8.",
     NULL},
    {"lease", NULL, IN(FS), OPTION_DURATION, FS(core.lease_ms), 0, 0, 0, NULL, "3s", NULL,
     "How long the gateway goes on serving a file system without reaching the masters, and how long another gateway must wait "
     "for that file system; from 2s to 5m.",
     check_lease},
    {"metricsPort", NULL, IN(FS), OPTION_U16, FS(core.metrics_port), 0, 0, 65535, NULL, "0", "port",
     "Port for the gateway's /metrics; 0 opens no port. In `dfs server`, -metricsPort has these metrics too.", NULL},
    {"metricsIp", NULL, IN(FS), OPTION_TEXT, FS(core.metrics_ip), 0, 0, 0, NULL, "127.0.0.1", "address",
     "Listen address of the gateway's metrics port.", NULL},

    /* benchmark */
    {"server", "master", IN(BENCHMARK), OPTION_ADDRESSES, BENCH(server), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters; -master is an alias.", check_addresses},
    {"c", NULL, IN(BENCHMARK), OPTION_U32, BENCH(concurrency), 0, 1, 10000, NULL, "16", NULL, "Number of concurrent requests.",
     NULL},
    {"n", NULL, IN(BENCHMARK), OPTION_U64, BENCH(count), 0, 1, 1e12, NULL, "1048576", NULL, "Total number of objects.", NULL},
    {"size", NULL, IN(BENCHMARK), OPTION_U64, BENCH(size_bytes), 0, 0, 2146435072, NULL, "1024", "bytes",
     "Size of an object. Up to 63 random bytes are added.", NULL},
    {"list", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(list), 0, 0, 0, NULL, "", "file",
     "File that lists the written file ids. If empty, benchmark_list.txt in the temporary directory is used, or "
     "benchmark_list.UID.txt if another user has that.", NULL},
    {"write", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(write), 0, 0, 0, NULL, "true", NULL, "Run the write phase.", NULL},
    {"read", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(read), 0, 0, 0, NULL, "true", NULL, "Run the read phase.", NULL},
    {"writeOnly", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(write_only), 0, 0, 0, NULL, "false", NULL, "Run only the write phase.",
     NULL},
    {"readOnly", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(read_only), 0, 0, 0, NULL, "false", NULL,
     "Run only the read phase, on the file ids in -list.", NULL},
    {"deletePercent", NULL, IN(BENCHMARK), OPTION_U32, BENCH(delete_percent), 0, 0, 100, NULL, "0", "percent",
     "Percentage of the objects to delete, one second after they are written.", NULL},
    {"readSequentially", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(read_sequentially), 0, 0, 0, NULL, "false", NULL,
     "Read the list once in order, instead of at random.", NULL},
    {"collection", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(collection), 0, 0, 0, NULL, "benchmark", "name",
     "Collection to write to.", check_collection},
    {"replication", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(replication), 0, 0, 0, NULL, "", "xyz",
     "Replica placement. If empty, the master's default is used.", check_replication},
    {"ttl", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(ttl), 0, 0, 0, NULL, "", "ttl", "Time to live of the written objects.",
     check_ttl},
    {"disk", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(disk), 0, 0, 0, NULL, "", "type", "Disk type to write to.", NULL},
    {"fsync", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(fsync), 0, 0, 0, NULL, "false", NULL,
     "Request that each write is flushed to disk before it is acknowledged.", NULL},
    {"assignBatch", NULL, IN(BENCHMARK), OPTION_U32, BENCH(assign_batch), 0, 1, 10000, NULL, "1", NULL,
     "Number of file ids per assign request.", NULL},
    {"submit", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(submit), 0, 0, 0, NULL, "false", NULL,
     "Write objects of up to 2 MB without an assign, where the volume servers support that.", NULL},
    {"loops", NULL, IN(BENCHMARK), OPTION_U32, BENCH(loops), 0, 0, 64, NULL, "0", NULL,
     "Number of client threads; 0 means one per two cores, up to 4.", NULL},
    {"seed", NULL, IN(BENCHMARK), OPTION_U64, BENCH(seed), 0, 0, 0, NULL, "0", NULL,
     "Random seed for the order of reads; 0 picks one.", NULL},
    {"precise", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(precise), 0, 0, 0, NULL, "false", NULL,
     "Print times with three decimal places.", NULL},
    {"json", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(json), 0, 0, 0, NULL, "", "file",
     "File to which the report is also written as JSON.", NULL},
    {"csv", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(csv), 0, 0, 0, NULL, "", "file",
     "File to which per-second results are written as CSV.", NULL},
    {"svg", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(svg), 0, 0, 0, NULL, "", "file",
     "File to which a chart of the run is written as SVG.", NULL},
    {"label", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(label), 0, 0, 0, NULL, "", "text", "Name of the run in reports and charts.",
     NULL},
    {"idleWait", NULL, IN(BENCHMARK), OPTION_DURATION, BENCH(idle_wait_ms), 0, 0, 0, NULL, "0", NULL,
     "Maximum time to wait for the disk to become idle after the run; 0 does not wait.", NULL},
    {"usePublicUrl", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(use_public_url), 0, 0, 0, NULL, "false", NULL,
     "Connect to volume servers at their public address.", NULL},
    {"timeout", NULL, IN(BENCHMARK), OPTION_DURATION, BENCH(timeout_ms), 0, 0, 0, NULL, "60s", NULL, "Request timeout.", NULL},
    {"cpuprofile", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(cpuprofile), 0, 0, 0, NULL, "", "file",
     "File to which the client's CPU time is written.", NULL},

    /* modes of the benchmark */
    {"master", "server", IN_MODES & ~(IN(OBJECTS) | IN(CLEANUP)), OPTION_ADDRESSES, MODE(masters), DEFAULT_MASTER_PORT, 0, 0,
     NULL, DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters.", check_addresses},
    {"master", "server", IN(OBJECTS) | IN(CLEANUP), OPTION_ADDRESSES, MODE(masters_of_run), DEFAULT_MASTER_PORT, 0, 0, NULL,
     "", "host:port[,host:port]",
     "Addresses of the masters. If empty, those of the run whose objects are read or deleted are used, or else "
     DEFAULT_MASTER_ADDRESS ".",
     check_addresses_or_none},
    {"t", NULL, IN_LISTED | IN(BENCHMARK_S3), OPTION_U32, MODE(slots), 0, 1, 10000, NULL, "16", NULL,
     "Number of concurrent requests.", NULL},
    {"b", NULL, IN(OBJECTS), OPTION_BYTES, MODE(block_bytes), 0, 1, 2146435072, NULL, "4m", "size", "Size of one request.", NULL},
    {"o", NULL, IN(OBJECTS), OPTION_BYTES, MODE(object_bytes), 0, 0, 2146435072, NULL, "0", "size",
     "Size of an object, which is written whole and read in requests of size -b; 0 means the same as -b.", NULL},
    {"max-objects", NULL, IN(OBJECTS), OPTION_U64, MODE(max_objects), 0, 0, 1e12, NULL, "0", NULL,
     "Maximum number of objects to write. With 0, writing goes on until the time is up.", NULL},
    {"no-cleanup", NULL, IN(OBJECTS), OPTION_BOOL, MODE(no_cleanup), 0, 0, 0, NULL, "false", NULL,
     "Keep the written objects, for later seq and rand runs.", NULL},
    {"rw", NULL, IN(RECORDS), OPTION_CHOICE, MODE(rw), 0, 0, 0, "read|write|randread|randwrite|randrw", "read", NULL,
     "I/O pattern. With write, new needles are written in order; randwrite overwrites needles that were written beforehand.", NULL},
    {"bs", NULL, IN(RECORDS), OPTION_BYTES, MODE(record_bytes), 0, 1, 67108864, NULL, "4k", "size",
     "Size of a record, which is the data that one request transfers.", NULL},
    {"needle", NULL, IN(RECORDS), OPTION_BYTES, MODE(needle_bytes), 0, 0, 67108864, NULL, "0", "size",
     "Needle size for read and randread, so that a record is a range of a needle. With 0, each record is a needle.", NULL},
    {"numjobs", NULL, IN(RECORDS), OPTION_U32, MODE(jobs), 0, 1, 1024, NULL, "1", NULL,
     "Number of jobs. Each job has its own records and one request in progress.", NULL},
    {"size", NULL, IN(RECORDS), OPTION_BYTES, MODE(file_bytes), 0, 1, 1e15, NULL, "64m", "size",
     "Total size of the records of each job.", NULL},
    {"runtime", NULL, IN(RECORDS), OPTION_DURATION, MODE(record_runtime_ms), 0, 0, 0, NULL, "30s", NULL,
     "Duration of the run; 0 means one pass over the records. The write pattern always ends after one pass.", NULL},
    {"rwmixread", NULL, IN(RECORDS), OPTION_U32, MODE(read_percent), 0, 0, 100, NULL, "50", "percent",
     "Percentage of reads in randrw.", NULL},
    {"ops", NULL, IN(RECORDS), OPTION_BOOL, MODE(ops), 0, 0, 0, NULL, "false", NULL,
     "Run one pass each of write, rewrite, read, reread, random read, random write and mixed, and report operations per second.",
     NULL},
    {"r", NULL, IN(RECORDS), OPTION_U64, MODE(ops_record_bytes), 1024, 0, 65536, NULL, "0", "KiB",
     "Record size for -ops; 0 means the same as -bs.", NULL},
    {"procs", NULL, IN(RECORDS), OPTION_TEXT, MODE(processes), 0, 0, 0, NULL, "", "int[,int]",
     "Repeat the run for each of these numbers of jobs.", NULL},
    {"clients", NULL, IN(RECORDS), OPTION_ADDRESSES, MODE(clients), DEFAULT_AGENT_PORT, 0, 0, NULL,
     "", "host:port[,host:port]",
     "Repeat the run on 1, 2, 4, ... of these agents, and then on all of them.", NULL},
    {"no-cleanup", NULL, IN(RECORDS), OPTION_BOOL, MODE(no_cleanup), 0, 0, 0, NULL, "false", NULL,
     "Keep the written records until `dfs benchmark cleanup`.", NULL},
    {"listen", NULL, IN(AGENT), OPTION_ADDRESSES, MODE(listen), DEFAULT_AGENT_PORT, 0, 0, NULL,
     DEFAULT_AGENT_ADDRESS, "address:port",
     "Address to listen on for `dfs benchmark records -clients`. There is no authentication: anyone who can connect can start a "
     "load.",
     NULL},
    {"listenToAll", NULL, IN(AGENT), OPTION_BOOL, MODE(listen_to_all), 0, 0, 0, NULL, "false", NULL,
     "Allow -listen to be the wildcard address 0.0.0.0 or [::].", NULL},
    {"show-time", NULL, IN(OBJECTS), OPTION_BOOL, MODE(show_time), 0, 0, 0, NULL, "false", NULL,
     "Print the time of day before each line of the table.", NULL},
    {"sizeMedian", NULL, IN(MIX), OPTION_BYTES, MODE(size_median_bytes), 0, 1, 1073741824, NULL, "16k", "size",
     "Median object size. Sizes follow a log-normal distribution.", NULL},
    {"sizeSigma", NULL, IN(MIX), OPTION_DOUBLE, MODE(size_sigma), 0, 0, 5, NULL, "1", NULL,
     "Standard deviation of the logarithm of the sizes. With 0, all objects have the size -sizeMedian.", NULL},
    {"sizes", NULL, IN(MIX), OPTION_TEXT, MODE(sizes), 0, 0, 0, NULL, "", "file",
     "Read the size distribution from this file instead, with one `BYTES WEIGHT` line per size.", NULL},
    {"mix", NULL, IN(MIX) | IN(BENCHMARK_S3), OPTION_TEXT, MODE(shares), 0, 0, 0, NULL, "70:25:5", "read:write:delete",
     "Proportions of the request types.", NULL},
    {"zipf", NULL, IN(MIX) | IN(BENCHMARK_S3), OPTION_DOUBLE, MODE(zipf), 0, 0, 5, NULL, "0.99", NULL,
     "Zipf exponent of the popularity of objects in reads; 0 means uniform.", NULL},
    {"rate", NULL, IN(MIX) | IN(BENCHMARK_S3), OPTION_DOUBLE, MODE(rate), 0, 0, 1e7, NULL, "0", "requests/s",
     "Start requests at this rate regardless of responses, and count queueing time as latency. With 0, only -t limits the rate.",
     NULL},
    {"runtime", NULL, IN(MIX), OPTION_DURATION, MODE(runtime_ms), 0, 0, 0, NULL, "30s", NULL, "Duration of the run.", NULL},
    {"n", NULL, IN(MIX), OPTION_U64, MODE(preload), 0, 0, 1e9, NULL, "1000", NULL,
     "Number of objects to write before the measurement starts.", NULL},
    {"endpoint", NULL, IN(BENCHMARK_S3), OPTION_TEXT, MODE(s3_endpoint), 0, 0, 0, NULL, DEFAULT_S3_ENDPOINT, "url",
     "URL of the S3 service, or a comma-separated list of its gateways. The access key is taken from AWS_ACCESS_KEY_ID and "
     "AWS_SECRET_ACCESS_KEY.", NULL},
    {"region", NULL, IN(BENCHMARK_S3), OPTION_TEXT, MODE(s3_region), 0, 0, 0, NULL, "us-east-1", "name",
     "Region for which requests are signed.", NULL},
    {"bucket", NULL, IN(BENCHMARK_S3), OPTION_TEXT, MODE(s3_bucket), 0, 0, 0, NULL, "benchmark", "name",
     "Bucket to use. It is created if it does not exist, and never deleted.", NULL},
    {"prefix", NULL, IN(BENCHMARK_S3), OPTION_TEXT, MODE(s3_prefix), 0, 0, 0, NULL, "dfs-benchmark-", "text",
     "Beginning of all keys.", NULL},
    {"size", NULL, IN(BENCHMARK_S3), OPTION_BYTES, MODE(s3_object_bytes), 0, 1, 1073741824, NULL, "4k", "size",
     "Size of each object.", NULL},
    {"n", NULL, IN(BENCHMARK_S3), OPTION_U64, MODE(max_objects), 0, 0, 1e9, NULL, "0", NULL,
     "Number of objects that put writes; with 0, it writes for -runtime. If the first phase is not put, the number of objects that "
     "an earlier run has left.",
     NULL},
    {"first", NULL, IN(BENCHMARK_S3), OPTION_U64, MODE(s3_first), 0, 1, 1e15, NULL, "1", NULL,
     "Number of the first object, from which its key is derived. Runs with different ranges of numbers can share a prefix.", NULL},
    {"runtime", NULL, IN(BENCHMARK_S3), OPTION_DURATION, MODE(s3_runtime_ms), 0, 0, 0, NULL, "10s", NULL, "Duration of each phase.",
     NULL},
    {"no-cleanup", NULL, IN(BENCHMARK_S3), OPTION_BOOL, MODE(no_cleanup), 0, 0, 0, NULL, "false", NULL,
     "Keep the objects that remain after the last phase.", NULL},
    {"run-name", NULL, IN_LISTED, OPTION_TEXT, MODE(run_name), 0, 0, 0, NULL, "default", "name",
     "Name of the run. Runs with different names never touch each other's objects.", check_run_name},
    {"all", NULL, IN(CLEANUP), OPTION_BOOL, MODE(all_runs), 0, 0, 0, NULL, "false", NULL,
     "Delete the objects of all finished runs, and of the last plain `dfs benchmark`.", NULL},
    {"list", NULL, IN(CLEANUP), OPTION_TEXT, MODE(plain_list), 0, 0, 0, NULL, "", "file",
     "Delete the objects of the plain `dfs benchmark` run that used this -list.", NULL},
    {"run-name", NULL, IN(RECORDS), OPTION_TEXT, MODE(records_name), 0, 0, 0, NULL, "", "name",
     "Name by which `dfs benchmark cleanup` finds the records of this run. If empty, a name is generated and printed.",
     check_run_name_or_none},
    {"listDir", NULL, IN_LISTED | IN(RECORDS), OPTION_TEXT, MODE(list_dir), 0, 0, 0, NULL, "", "dir",
     "Directory for the object lists of runs. If empty, ~/.cache/dfs/bench is used.", NULL},
    {"no-verify", NULL, IN_LOADS | IN(BENCHMARK_S3), OPTION_BOOL, MODE(no_verify), 0, 0, 0, NULL, "false", NULL,
     "Do not verify that the data read matches the data written.", NULL},
    {"seed", NULL, IN_LOADS | IN(BENCHMARK_S3), OPTION_U64, MODE(seed), 0, 0, 0, NULL, "0", NULL,
     "Random seed for contents and choices; 0 picks one.", NULL},
    {"collection", NULL, IN_LOADS, OPTION_TEXT, MODE(collection), 0, 0, 0, NULL, "benchmark", "name", "Collection to write to.",
     check_collection},
    {"replication", NULL, IN_LOADS, OPTION_TEXT, MODE(replication), 0, 0, 0, NULL, "", "xyz",
     "Replica placement. If empty, the master's default is used.", check_replication},
    {"fsync", NULL, IN_LOADS, OPTION_BOOL, MODE(fsync), 0, 0, 0, NULL, "false", NULL,
     "Request that each write is flushed to disk before it is acknowledged.", NULL},
    {"json", NULL, IN_LOADS | IN(BENCHMARK_S3), OPTION_TEXT, MODE(json), 0, 0, 0, NULL, "", "file",
     "File to which the report is also written as JSON.", NULL},
    {"csv", NULL, IN_LOADS | IN(BENCHMARK_S3), OPTION_TEXT, MODE(csv), 0, 0, 0, NULL, "", "file",
     "File to which per-second results are written as CSV.", NULL},
    {"svg", NULL, IN_LOADS | IN(BENCHMARK_S3), OPTION_TEXT, MODE(svg), 0, 0, 0, NULL, "", "file",
     "File to which a chart of the run is written as SVG.", NULL},
    {"label", NULL, IN_LOADS | IN(BENCHMARK_S3), OPTION_TEXT, MODE(label), 0, 0, 0, NULL, "", "text",
     "Name of the run in reports and charts.", NULL},
    {"idleWait", NULL, IN_LOADS, OPTION_DURATION, MODE(idle_wait_ms), 0, 0, 0, NULL, "10s", NULL,
     "Maximum time to wait for the disk to become idle after the run; 0 does not wait.", NULL},
    {"loops", NULL, IN_MODES | IN(BENCHMARK_S3), OPTION_U32, MODE(loops), 0, 0, 64, NULL, "0", NULL,
     "Number of client threads; 0 means one per two cores, up to 4.", NULL},
    {"usePublicUrl", NULL, IN_MODES, OPTION_BOOL, MODE(use_public_url), 0, 0, 0, NULL, "false", NULL,
     "Connect to volume servers at their public address.", NULL},
    {"timeout", NULL, IN_MODES | IN(BENCHMARK_S3), OPTION_DURATION, MODE(timeout_ms), 0, 0, 0, NULL, "60s", NULL,
     "Request timeout.", NULL},

    /* certificates */
    {"days", NULL, IN(CERT), OPTION_U32, COMMON(cert_days), 0, 1, 3650, NULL, "825", "days", "Validity period of the certificates.",
     NULL},

    /* charts and comparisons of the benchmark */
    {"svg", NULL, IN(PLOT), OPTION_TEXT, PLOT(svg), 0, 0, 0, NULL, "", "file",
     "File to which a chart of the runs is written as SVG.", NULL},
    {"png", NULL, IN(PLOT), OPTION_TEXT, PLOT(png), 0, 0, 0, NULL, "", "file",
     "File to which the chart is written as PNG, using rsvg-convert.", NULL},
    {"csv", NULL, IN(PLOT), OPTION_TEXT, PLOT(csv), 0, 0, 0, NULL, "", "file",
     "File to which the per-second results of one run are written as CSV.", NULL},
    {"json", NULL, IN(COMPARE), OPTION_BOOL, COMPARE(json), 0, 0, 0, NULL, "false", NULL, "Print JSON.", NULL},
    {"maxLoss", NULL, IN(COMPARE), OPTION_DOUBLE, COMPARE(max_loss_percent), 0, 0, 100, NULL, "100", "percent",
     "Exit with 1 if the second run has lost more than this share of the request rate in a phase.", NULL},

    /* tools */
    {"master", "server", IN_TOOLS | IN_ADMIN | IN_JOURNALS, OPTION_ADDRESSES, TOOL(server), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters. If omitted, DFS_MASTER or this node's dfs.ini names them.",
     check_addresses},
    {"dir", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(dir), 0, 0, 0, NULL, "", "dir",
     "Upload all files in this directory and its subdirectories.", NULL},
    {"include", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(include), 0, 0, 0, NULL, "", "pattern",
     "With -dir, upload only the files whose names match this pattern.", NULL},
    {"dir", NULL, IN(DOWNLOAD), OPTION_TEXT, TOOL(into), 0, 0, 0, NULL, ".", "dir",
     "Destination directory, which is created if it is missing.", NULL},
    {"list", NULL, IN(DOWNLOAD) | TAKES_DASH, OPTION_TEXT, TOOL(list), 0, 0, 0, NULL, "", "file",
     "Download the blobs in this list of ids. The saved output of `dfs upload` restores their original paths.", NULL},
    {"list", NULL, IN(DELETE) | TAKES_DASH, OPTION_TEXT, TOOL(list), 0, 0, 0, NULL, "", "file",
     "Delete the blobs in this list of ids.", NULL},
    {"o", "output", IN(DOWNLOAD) | TAKES_DASH, OPTION_TEXT, TOOL(output), 0, 0, 0, NULL, "", "file",
     "Write the content to this file, or with - to standard output.", NULL},
    {"name", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(name), 0, 0, 0, NULL, "", "name", "File name to store with standard input.", NULL},
    {"collection", NULL, IN(LS), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "List only this collection. An empty name selects the default collection.", NULL},
    {"volumes", NULL, IN(LS), OPTION_TEXT, TOOL(volumes), 0, 0, 0, NULL, "", "list", "List only these volumes, such as 3,7-12.",
     volume_choice_check},
    {"since", NULL, IN(LS), OPTION_TEXT, TOOL(since), 0, 0, 0, NULL, "", "time",
     "List only the blobs that were written at this time or later, such as 14:00, 2026-12-24T14:00, 30m, 2h or 3d.", NULL},
    {"until", NULL, IN(LS), OPTION_TEXT, TOOL(until), 0, 0, 0, NULL, "", "time",
     "List only the blobs that were written before this time.", NULL},
    {"until", NULL, IN(S3_BUCKET), OPTION_TEXT, TOOL(until), 0, 0, 0, NULL, "", "time",
     "With abort, keep the uploads that have received a part after this time, such as 14:00 or 2h. The default is 1d.", NULL},
    {"ids", NULL, IN(LS), OPTION_BOOL, TOOL(only_ids), 0, 0, 0, NULL, "false", NULL, "Print only the file ids, one a line.", NULL},
    {"json", NULL, IN(LS) | IN(UNDO) | IN(JOURNAL_UNPIN) | IN(RESTORE), OPTION_BOOL, TOOL(json), 0, 0, 0, NULL, "false",
     NULL, "Print one JSON object a line.", NULL},
    {"json", NULL, IN(CONFIG), OPTION_BOOL, TOOL(json), 0, 0, 0, NULL, "false", NULL, "Print JSON lines.", NULL},
    {"json", NULL, IN(SHOW) | IN(EC_JOIN) | IN(BACKUP), OPTION_BOOL, FILES(json), 0, 0, 0, NULL, "false", NULL,
     "Print one JSON object a line.", NULL},
    {"overwrite", NULL, IN(DOWNLOAD), OPTION_BOOL, TOOL(overwrite), 0, 0, 0, NULL, "false", NULL,
     "Overwrite an existing file of the same name, instead of keeping it as NAME.~1~.", NULL},
    {"allowStale", NULL, IN(DOWNLOAD), OPTION_BOOL, TOOL(allow_stale), 0, 0, 0, NULL, "false", NULL,
     "If no up-to-date replica responds, download from a stale replica and print a warning.", NULL},
    {"replication", NULL, IN(UPLOAD) | IN(NBD_CREATE) | IN(NBD_IMPORT) | IN(NBD_RESTORE), OPTION_TEXT, TOOL(replication), 0, 0, 0,
     NULL, "", "xyz", "Replica placement. If empty, the master's default is used.", check_replication},
    {"collection", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name", "Collection to write to.",
     check_collection},
    {"dataCenter", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(data_center), 0, 0, 0, NULL, "", "name", "Data center to write to.", NULL},
    {"ttl", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(ttl), 0, 0, 0, NULL, "", "ttl", "Time to live of the blobs.", check_ttl},
    {"disk", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(disk), 0, 0, 0, NULL, "", "type", "Disk type to write to.", NULL},
    {"cacheControl", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(cache_control), 0, 0, 0, NULL, "", "text",
     "Cache-Control header for reads of the blobs, such as max-age=3600.", NULL},
    {"maxMB", NULL, IN(UPLOAD), OPTION_U64, TOOL(max_bytes), MB, 0, 2047, NULL, "4", "MB",
     "Split larger files into chunks of this size; 0 disables splitting.", NULL},
    {"fsync", NULL, IN(UPLOAD), OPTION_BOOL, TOOL(fsync), 0, 0, 0, NULL, "false", NULL,
     "Request that each write is flushed to disk before it is acknowledged.", NULL},
    {"usePublicUrl", NULL, IN(UPLOAD) | IN(DOWNLOAD) | IN(DELETE), OPTION_BOOL, TOOL(use_public_url), 0, 0, 0, NULL, "false", NULL,
     "Connect to volume servers at their public address.", NULL},
    {"timeout", NULL, IN_TOOLS | IN_JOURNALS, OPTION_DURATION, TOOL(timeout_ms), 0, 0, 0, NULL, "60s", NULL, "Request timeout.",
     NULL},
    {"timeout", NULL, IN_ADMIN, OPTION_DURATION, TOOL(status_timeout_ms), 0, 0, 0, NULL, "5s", NULL,
     "Time to wait for the masters to report their status.", NULL},
    {"json", NULL, IN_ADMIN | IN_DISK_REPORTS | IN_S3_TOOLS | IN_FS_REPORTS | IN(FS_SNAPSHOT) | IN(FS_CLONE) | IN(DU), OPTION_BOOL,
     TOOL(json), 0, 0, 0, NULL, "false", NULL, "Print JSON instead of text.", NULL},
    {"json", NULL, IN(UPLOAD) | IN(DELETE) | IN(CERT) | IN(KEY) | IN(SECRET), OPTION_BOOL, TOOL(json), 0, 0, 0, NULL, "false",
     NULL, "Print the result as JSON.", NULL},
    {"size", NULL, IN(NBD_RESIZE), OPTION_BYTES, TOOL(size_bytes), 0, 0, 0, NULL, "0", "size", "The same as SIZE.", NULL},
    {"size", NULL, IN(NBD_CREATE), OPTION_BYTES, TOOL(size_bytes), 0, 0, 0, NULL, "0", "size",
     "Size of the disk, such as 10g; required. Only written blocks take space.", NULL},
    {"replication", NULL, IN(NBD_CLONE), OPTION_TEXT, TOOL(replication), 0, 0, 0, NULL, "", "xyz",
     "Replica placement of the blocks that the clone writes. If empty, that of the parent is used.", check_replication},
    {"collection", NULL, IN(NBD_CREATE) | IN(NBD_SET) | IN(NBD_CLONE) | IN(NBD_IMPORT) | IN(NBD_RESTORE), OPTION_TEXT,
     TOOL(collection), 0, 0, 0, NULL, "", "name",
     "Collection for the disk's new data, such as dfs-data@fast; none means dfs-data. Clones and restores inherit it otherwise.",
     NULL},
    {"snapshots", NULL, IN(NBD_RM), OPTION_BOOL, TOOL(with_snapshots), 0, 0, 0, NULL, "false", NULL,
     "Remove a disk together with its snapshots. Its clones keep working.", NULL},
    {"damaged", NULL, IN(NBD_RM), OPTION_BOOL, TOOL(is_damaged), 0, 0, 0, NULL, "false", NULL,
     "With -permanently, remove a disk even if some of its volumes are lost. Data that cannot be found or deleted then stays "
     "behind.",
     NULL},
    {"permanently", NULL, IN(NBD_RM), OPTION_BOOL, TOOL(is_permanent), 0, 0, 0, NULL, "false", NULL,
     "Bypass the trash, so that no undo restores the disk. A cluster that is low on space removes disks only in this way.", NULL},
    {"damaged", NULL, IN(NBD_ROLLBACK), OPTION_BOOL, TOOL(is_damaged), 0, 0, 0, NULL, "false", NULL,
     "Roll a disk back even if its current block map is lost. The blocks that only this map names then stay behind.", NULL},
    {"reconnect", NULL, IN(NBD_RESIZE), OPTION_BOOL, TOOL(reconnects), 0, 0, 0, NULL, "false", NULL,
     "Close the disk's connections, so that their clients reconnect and see the new size. Only for clients that reconnect by "
     "themselves, such as QEMU with reconnect-delay.",
     NULL},
    {"force", NULL, IN(NBD_RELEASE), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Take the disk from its gateway even if clients are connected. This waits until the gateway's lease has ended.", NULL},
    {"force", NULL, IN(UNDO), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "For a virtual disk, override the attachment of a gateway that is dead, as `dfs nbd rollback -force` does.", NULL},
    {"force", NULL, IN(NBD_RM) | IN(NBD_ROLLBACK) | IN(NBD_RENAME), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Override the attachment of a gateway that is dead, or whose guest has not reconnected. That gateway is fenced.", NULL},
    {"force", NULL, IN(NBD_MIGRATE), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "With -cancel, fence the target even if no guest is connected to the source, as after a crash of that gateway.", NULL},
    {"to", NULL, IN(NBD_MIGRATE), OPTION_TEXT, TOOL(gateway), 0, 0, 0, NULL, "", "gateway",
     "The gateway that may take the disk over: its host name, its address or its socket. For a disk with a relay, the name of the "
     "host that may attach it too.",
     NULL},
    {"cancel", NULL, IN(NBD_MIGRATE), OPTION_BOOL, TOOL(cancel), 0, 0, 0, NULL, "false", NULL,
     "Withdraw the admission of a gateway that has not written yet.", NULL},
    {"gateway", NULL, IN(NBD_ATTACH), OPTION_TEXT, TOOL(gateways), 0, 0, 0, NULL, "", "host[:port][,host]",
     "The NBD gateways, in the order in which to try them. An entry that begins with / is a Unix socket. If empty, those of the "
     "key are used, or without a key " DEFAULT_NBD_ADDRESS ".",
     NULL},
    {"keyFile", NULL, IN(NBD_ATTACH), OPTION_TEXT, TOOL(key_file), 0, 0, 0, NULL, "", "file",
     "Key from `dfs nbd key new`. The host needs no other secret, and reaches only the gateways.", NULL},
    {"keyFile", NULL, IN(NBD_KEY) | TAKES_DASH, OPTION_TEXT, TOOL(key_file), 0, 0, 0, NULL, "", "file",
     "File to create for the new key; - is the standard output. If empty, NAME.key or PREFIX.key, or with -psk no file.", NULL},
    {"psk", NULL, IN(NBD_KEY), OPTION_BOOL, TOOL(prints_psk), 0, 0, 0, NULL, "false", NULL,
     "Print the new key as a line for the file keys.psk of QEMU and libnbd.", NULL},
    {"gateway", NULL, IN(NBD_KEY), OPTION_ADDRESSES, TOOL(key_gateways), DEFAULT_NBD_PORT, 0, 0, NULL, "", "host[:port][,host]",
     "The NBD gateways that the new key's file lists. If empty, those that are running.", NULL},
    {"tls", NULL, IN(NBD_ATTACH), OPTION_TEXT, TOOL(tls_dir), 0, 0, 0, NULL, "", "dir",
     "Certificate directory from `dfs cert`, with ca.crt, node.crt and node.key, for gateways that have -tls.", NULL},
    {"socket", NULL, IN(NBD_ATTACH) | IN(NBD_DETACH), OPTION_TEXT, TOOL(socket_path), 0, 0, 0, NULL, "", "path",
     "Unix socket at which one NBD client gets the disk, instead of the kernel.", NULL},
    {"wait", NULL, IN(NBD_ATTACH), OPTION_DURATION, TOOL(attach_wait_ms), 0, 0, 0, NULL, "5s", NULL,
     "How long to keep trying at the start if the disk is in use, or no gateway responds.", NULL},
    {"foreground", NULL, IN(NBD_ATTACH), OPTION_BOOL, TOOL(is_foreground), 0, 0, 0, NULL, "false", NULL,
     "Stay in the foreground until the disk is detached, and log to standard error.", NULL},
    {"force", NULL, IN(NBD_DETACH), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Detach the disk even if it is mounted or open, or the socket has a client. Its users then get I/O errors.", NULL},
    {"admin", NULL, IN(S3_KEY), OPTION_BOOL, TOOL(is_admin), 0, 0, 0, NULL, "false", NULL,
     "Give the new key every right to every bucket.", NULL},
    {"create", NULL, IN(S3_KEY), OPTION_BOOL, TOOL(may_create), 0, 0, 0, NULL, "false", NULL,
     "Let the new key create buckets, which it then owns.", NULL},
    {"disabled", NULL, IN(S3_KEY), OPTION_BOOL, TOOL(is_disabled), 0, 0, 0, NULL, "false", NULL,
     "With set, disable the key, its sessions and its service accounts; false enables them. If omitted, it is kept.", NULL},
    {"expires", NULL, IN(S3_KEY), OPTION_TEXT, TOOL(expires), 0, 0, 0, NULL, "", "time",
     "With set, the time from which the key cannot sign, such as 2030-03-04T00:00:00Z, or never. If omitted, it is kept.", NULL},
    {"trust", NULL, IN(S3_ROLE), OPTION_TEXT, TOOL(trust), 0, 0, 0, NULL, NULL, "key",
     "Name of the key that may assume the role with AssumeRole.", NULL},
    {"issuer", NULL, IN(S3_ROLE), OPTION_TEXT, TOOL(issuer), 0, 0, 0, NULL, NULL, "URL",
     "OIDC issuer whose tokens may assume the role, exactly as in their claim iss.", NULL},
    {"audience", NULL, IN(S3_ROLE), OPTION_TEXT, TOOL(audience), 0, 0, 0, NULL, NULL, "text",
     "Value that the claim aud of a token must have or contain.", NULL},
    {"subject", NULL, IN(S3_ROLE), OPTION_TEXT, TOOL(subject), 0, 0, 0, NULL, NULL, "pattern",
     "Pattern that the whole claim sub of a token must match. * stands for any text, and ? for one character.", NULL},
    {"jwks", NULL, IN(S3_ROLE) | TAKES_DASH, OPTION_TEXT, TOOL(jwks), 0, 0, 0, NULL, NULL, "file",
     "The issuer's public keys as a JSON Web Key Set, which the command stores. Without it, gateways fetch them from the issuer.",
     NULL},
    {"ca", NULL, IN(S3_ROLE) | TAKES_DASH, OPTION_TEXT, TOOL(issuer_ca), 0, 0, 0, NULL, NULL, "file",
     "PEM certificates that verify the issuer in place of the system's. The command stores them.", NULL},
    {"public", NULL, IN(S3_BUCKET), OPTION_BOOL, TOOL(is_public), 0, 0, 0, NULL, "false", NULL,
     "Let everybody get the bucket's objects, but not list them; -public=false ends that. If omitted, the setting is kept.", NULL},
    {"collection", NULL, IN(S3_BUCKET), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "Collection for new objects, such as s3@archive; none removes the setting. If omitted, the setting is kept.", NULL},
    {"storageClass", NULL, IN(S3_BUCKET), OPTION_TEXT, TOOL(storage_class), 0, 0, 0, NULL, "", "class",
     "Apply -collection only to the objects of this storage class, such as STANDARD_IA.", NULL},
    {"fs", NULL, IN(S3_BUCKET), OPTION_TEXT, TOOL(file_system), 0, 0, 0, NULL, "", "name",
     "File system or subvolume, such as team/web, whose files the bucket serves; none ends that. If omitted, it is kept.", NULL},
    {"trashRequests", NULL, IN(S3_BUCKET), OPTION_BOOL, TOOL(switches[SWITCH_TRASH_REQUESTS]), 0, 0, 0, NULL, "true", NULL,
     "Let access keys list the bucket's trash and restore from it, as the web UI does. If omitted, the setting is kept.", NULL},
    {"implicitDirs", NULL, IN(S3_BUCKET), OPTION_BOOL, TOOL(switches[SWITCH_IMPLICIT_DIRS]), 0, 0, 0, NULL, "true", NULL,
     "In a bucket that serves files, make a directory a key only if it is empty or was uploaded. If omitted, a bucket that is "
     "bound already keeps the setting.",
     NULL},
    {"quota", NULL, IN(S3_BUCKET), OPTION_BYTES, TOOL(quota_bytes), 0, 0, 0, NULL, "0", "size",
     "Limit for the bucket's objects, old versions and open uploads, such as 100g; 0 removes it. If omitted, it is kept.", NULL},
    {"rate", NULL, IN_LIMITS, OPTION_BYTES, TOOL(rate_bytes), 0, 0, 1e15, NULL, "0", "size",
     "Limit for the bytes read and written per second, such as 100m; 0 removes it. If omitted, the limit is kept.", NULL},
    {"iops", NULL, IN_LIMITS, OPTION_U32, TOOL(iops), 0, 0, 0, NULL, "0", NULL,
     "Limit for the requests per second; 0 removes it. If omitted, the limit is kept.", NULL},
    {"snapshotPlan", NULL, IN(FS_SET) | IN(NBD_SET), OPTION_TEXT, TOOL(snapshot_plan), 0, 0, 0, NULL, "", "plan",
     "How many snapshots to take and keep, such as hourly=24,daily=7,weekly=4,monthly=12; none stops that. With "
     "whenFull=drop, the plan gives up its oldest snapshots when the cluster is nearly full.",
     NULL},
    {"force", NULL, IN(FS_SET) | IN(NBD_SET), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Set the -snapshotPlan even if it removes existing snapshots, which is permanent.", NULL},
    {"webhook", NULL, IN(S3_TARGET), OPTION_TEXT, TOOL(webhook), 0, 0, 0, NULL, NULL, "url",
     "The http:// or https:// address to which the gateways post events.", NULL},
    {"buckets", NULL, IN(S3_TARGET), OPTION_TEXT, TOOL(buckets), 0, 0, 0, NULL, NULL, "pattern",
     "The buckets that may use the target, with the wildcards of a shell, such as 'logs-*'.", NULL},
    {"token", NULL, IN(S3_TARGET) | TAKES_DASH, OPTION_TEXT, TOOL(token_file), 0, 0, 0, NULL, NULL, "file",
     "File with a bearer token for the webhook. If it contains a space, it is the whole Authorization header.", NULL},
    {"ca", NULL, IN(S3_TARGET) | TAKES_DASH, OPTION_TEXT, TOOL(ca_file), 0, 0, 0, NULL, NULL, "file",
     "PEM certificates that verify the webhook, in place of the CAs of each gateway's system.", NULL},
    {"force", NULL, IN(S3_TARGET), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "With new, replace the settings of a target, which keeps its events. With remove, drop the events that are queued.", NULL},
    {"overwrite", NULL, IN(S3_IMPORT), OPTION_BOOL, TOOL(overwrite), 0, 0, 0, NULL, "false", NULL,
     "Also change the keys and buckets that exist, so that they match the exports.", NULL},
    {"rootUser", NULL, IN(S3_IMPORT), OPTION_TEXT, TOOL(root_user), 0, 0, 0, NULL, "", "name",
     "MinIO's root user, whose service accounts are otherwise imported only if an admin key has that id.", NULL},
    {"assumeNoExpiry", NULL, IN(S3_IMPORT), OPTION_BOOL, TOOL(assumes_no_expiry), 0, 0, 0, NULL, "false", NULL,
     "Do not disable the service accounts whose expiry the export lacks. They then never expire.", NULL},
    {"expireExisting", NULL, IN(S3_IMPORT), OPTION_BOOL, TOOL(expires_existing), 0, 0, 0, NULL, "false", NULL,
     "With -overwrite, accept that a new or shorter lifecycle rule deletes objects that its bucket already has.", NULL},
    {"quota", NULL, IN(FS_CREATE) | IN(FS_SET) | IN(FS_CLONE), OPTION_BYTES, TOOL(quota_bytes), 0, 0, 0, NULL, "0", "size",
     "Limit for the contents of the files, without holes and the trash, such as 1t; 0 means none. If omitted, the limit is kept.",
     NULL},
    {"files", NULL, IN(FS_CREATE) | IN(FS_SET) | IN(FS_CLONE), OPTION_U64, TOOL(quota_files), 0, 0, 0, NULL, "0", NULL,
     "Limit for the number of files, directories and other inodes; 0 means none. If omitted, the limit is kept.", NULL},
    {"collection", NULL, IN(FS_CREATE) | IN(FS_SET) | IN(FS_CLONE), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "Collection for new data, such as fs@fast. With none, a subvolume follows its file system. A clone inherits it.", NULL},
    {"format", NULL, IN(FS_CREATE) | IN(FS_SET), OPTION_U32, TOOL(fs_format), 0, 0, 3, NULL, "0", NULL,
     "Has no effect, because every file system gets the newest format.", NULL},
    {"acl", NULL, IN(FS_CREATE) | IN(FS_SET), OPTION_BOOL, TOOL(enables_acls), 0, 0, 0, NULL, "false", NULL,
     "Has no effect, because the first POSIX ACL that is set enables them.", NULL},
    {"owner", NULL, IN(FS_CREATE), OPTION_TEXT, TOOL(owner), 0, 0, 0, NULL, "", "uid:gid",
     "Owner of the root directory, by numbers or by names. If empty, the caller.", NULL},
    {"owner", NULL, IN(FS_SET), OPTION_TEXT, TOOL(owner), 0, 0, 0, NULL, "", "uid:gid",
     "New owner of the root directory, but not of its contents.", NULL},
    {"mode", NULL, IN(FS_CREATE), OPTION_TEXT, TOOL(mode), 0, 0, 0, NULL, "", "octal",
     "Mode of a subvolume's root directory. If empty, 755.", NULL},
    {"force", NULL, IN(FS_RM), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Remove a file system or subvolume even if it is mounted.", NULL},
    {"repair", NULL, IN(FS_CHECK), OPTION_BOOL, TOOL(apply), 0, 0, 0, NULL, "false", NULL,
     "Delete orphaned needles, and list a file system again whose entry was lost.", NULL},
    {"force", NULL, IN(FS_CHECK), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "With -repair, delete orphaned needles even if they may be the files of a file system that was lost.", NULL},
    {"verify", NULL, IN(FS_CHECK), OPTION_BOOL, TOOL(verifies_ids), 0, 0, 0, NULL, "false", NULL,
     "Read each needle's cookie from its header instead of the volume's version table. This takes a seek each.",
     NULL},
    {"readOnly", NULL, IN(FS_KEY) | IN(NBD_KEY), OPTION_BOOL, TOOL(is_read_only), 0, 0, 0, NULL, "false", NULL,
     "Let the new key only read.", NULL},
    {"past", NULL, IN(FS_KEY), OPTION_BOOL, TOOL(reaches_past), 0, 0, 0, NULL, "false", NULL,
     "Let the new key of a subvolume also reach the trash and the snapshots from before its creation.", NULL},
    {"squash", NULL, IN(FS_KEY), OPTION_CHOICE, TOOL(squash), 0, 0, 0, "none|root|all", "none", NULL,
     "Which users of the new key act as the user and group of -owner.", NULL},
    {"owner", NULL, IN(FS_KEY), OPTION_TEXT, TOOL(owner), 0, 0, 0, NULL, "", "uid:gid",
     "Identity of squashed users. If empty, 65534:65534.", NULL},
    {"keyFile", NULL, IN(FS_KEY) | TAKES_DASH, OPTION_TEXT, TOOL(key_file), 0, 0, 0, NULL, "", "file",
     "File to create for the new key, or to renew. If empty, NAME.key or DIR.key; - is the standard output.", NULL},
    {"keyFile", NULL, IN(UNDO) | IN(LS) | IN(DOWNLOAD) | IN(DU), OPTION_TEXT, TOOL(key_file), 0, 0, 0, NULL, "", "file",
     "Key from `dfs fs key new`, for an fs:// address. The command then has only the rights of that key, and needs no master.",
     NULL},
    {"snapshot", NULL, IN(LS) | IN(DOWNLOAD), OPTION_TEXT, TOOL(snapshot), 0, 0, 0, NULL, "", "name",
     "Read the fs:// address, or the path inside a mount, as it is in this snapshot.", NULL},
    {"snapshots", NULL, IN(LS), OPTION_BOOL, TOOL(lists_snapshots), 0, 0, 0, NULL, "false", NULL,
     "List the snapshots that have the fs:// address, or the path inside a mount. For a file, list only those in which it has "
     "changed.", NULL},
    {"keyFile", NULL, IN(MOUNT), OPTION_TEXT, TOOL(key_file), 0, 0, 0, NULL, "", "file",
     "Key from `dfs fs key new`. The mount then uses only the gateways, and no master or volume server.", NULL},
    {"o", NULL, IN(MOUNT), OPTION_TEXT, TOOL(mount_options), 0, 0, 0, NULL, "", "option[,option]",
     "Mount options, such as ro; see `man dfs-mount`.", NULL},
    {"foreground", NULL, IN(MOUNT), OPTION_BOOL, TOOL(is_foreground), 0, 0, 0, NULL, "false", NULL,
     "Stay in the foreground until the file system is unmounted, and log to standard error.", NULL},
    {"bufferMB", NULL, IN(MOUNT), OPTION_U64, TOOL(buffer_bytes), MB, 16, 1048576, NULL, "256", "MB",
     "Memory for writes that are not committed yet; further writes wait.", NULL},
    {"loops", NULL, IN(MOUNT), OPTION_U32, TOOL(loops), 0, 0, 64, NULL, "0", NULL,
     "Number of threads that move large reads and writes; 0 means half of the CPUs that the process may use, up to 8.", NULL},
    {"timeout", NULL, IN(UMOUNT), OPTION_DURATION, TOOL(timeout_ms), 0, 0, 0, NULL, "60s", NULL,
     "Time to wait until the changes are committed.", NULL},
    {"shutdown", NULL, IN(UMOUNT), OPTION_BOOL, TOOL(prepares_shutdown), 0, 0, 0, NULL, "false", NULL,
     "Unmount nothing, but have all mounts of this host commit their changes and stop buffering further ones.", NULL},
    {"nodeId", NULL, IN(CSI_NODE), OPTION_TEXT, TOOL(node_id), 0, 0, 0, NULL, "", "name",
     "Name of this node. If empty, the host name.", NULL},
    {"stateDir", NULL, IN(CSI_NODE), OPTION_TEXT, TOOL(state_dir), 0, 0, 0, NULL, "/run/dfs-csi", "dir",
     "Absolute path for the key and the log of each mount. It must outlive the driver's container, and should be in memory.", NULL},
    {"cgroupDir", NULL, IN(CSI_NODE), OPTION_TEXT, TOOL(cgroup_dir), 0, 0, 0, NULL, "", "dir",
     "Where the host's /sys/fs/cgroup is mounted. If empty, mounts stay in the driver's control group, and end with it.", NULL},
    {"timeout", NULL, IN(CSI_NODE), OPTION_DURATION, TOOL(timeout_ms), 0, 0, 0, NULL, "60s", NULL,
     "Time for which a call waits while a mount starts or stops.", NULL},
    {"replication", NULL, IN(COLLECTION_SET), OPTION_TEXT, TOOL(replication), 0, 0, 0, NULL, "", "xyz",
     "Replica placement of all blobs, new and existing; none removes the setting.", check_policy_replication},
    {"all", NULL, IN(COLLECTION_SET), OPTION_BOOL, TOOL(raises_all), 0, 0, 0, NULL, "false", NULL,
     "Raise every collection that is below -replication, or below the masters' default if that is omitted. Nothing is lowered.",
     NULL},
    {"keepPolicies", NULL, IN(COLLECTION_SET), OPTION_BOOL, TOOL(keeps_policies), 0, 0, 0, NULL, "false", NULL,
     "With -all, leave out the collections whose policy names a lower replication, except those of the journals.", NULL},
    {"disk", NULL, IN(COLLECTION_SET), OPTION_TEXT, TOOL(disk), 0, 0, 0, NULL, "", "type",
     "Disk type of all blobs, new and existing; none removes the setting.", NULL},
    {"coldDisk", NULL, IN(COLLECTION_SET), OPTION_TEXT, TOOL(cold_disk), 0, 0, 0, NULL, "", "type",
     "Disk type to which full volumes move when they are old, or when -disk is short of room; none moves them back.", NULL},
    {"coldAfter", NULL, IN(COLLECTION_SET), OPTION_TEXT, TOOL(cold_after), 0, 0, 0, NULL, "", "duration",
     "Time without a put after which a full volume moves to -coldDisk, such as 30d; none removes the setting.",
     check_policy_cold_after},
    {"ttl", NULL, IN(COLLECTION_SET), OPTION_TEXT, TOOL(ttl), 0, 0, 0, NULL, "", "ttl",
     "Longest time to live of all blobs, new and existing, such as 30d; none removes the setting.", check_policy_ttl},
    {"quota", NULL, IN(COLLECTION_SET), OPTION_TEXT, TOOL(quota), 0, 0, 0, NULL, "", "size",
     "Limit for the collection's blobs, counting one replica, such as 1t; none or 0 removes it.", check_policy_quota},
    {"collection", NULL, IN(EC_POLICY) | IN(EC_STATUS) | IN(EC_ADOPT), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "The collection; \"\" is the default collection.", NULL},
    {"code", NULL, IN_CODE, OPTION_TEXT, TOOL(code), 0, 0, 0, NULL, "", "K+M",
     "Erasure code for full volumes, as data and parity shards, such as 4+2; none decodes them again.", check_policy_code},
    {"survive", NULL, IN_CODE, OPTION_TEXT, TOOL(survive), 0, 0, 0, NULL, "", "number",
     "With -code, the number of failure domains that may be lost together, from 1 to M. If omitted, it is M.", NULL},
    {"domain", NULL, IN_CODE, OPTION_TEXT, TOOL(domain), 0, 0, 0, NULL, "", "kind",
     "With -code, the kind of failure domain: host, rack or dc. If omitted, it is the one that the replication spans if the "
     "code fits, or else host.",
     check_policy_domain},
    {"quiet", NULL, IN_CODE, OPTION_TEXT, TOOL(quiet), 0, 0, 0, NULL, "", "duration",
     "With -code, the time without a write after which a full volume is encoded. If omitted, it is 24h.", check_policy_quiet},
    {"apply", NULL, IN(EC_POLICY), OPTION_BOOL, TOOL(apply), 0, 0, 0, NULL, "false", NULL,
     "Set the policy. Otherwise the command only shows its effect.", NULL},
    {"replication", NULL, IN(EC_ADOPT), OPTION_TEXT, TOOL(replication), 0, 0, 0, NULL, "", "xyz",
     "Replica placement of the adopted volumes. If empty, that of the policy is used, or else their own.", check_replication},
    {"wait", NULL, IN(EC_ADOPT), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "Show the progress until all volumes are adopted, and resume the work after a change of leader.", NULL},
    {"apply", NULL, IN(EC_DISCARD), OPTION_BOOL, TOOL(apply), 0, 0, 0, NULL, "false", NULL,
     "Move the shards to the trash. Otherwise the command only counts them.", NULL},
    {"force", NULL, IN(EC_POLICY), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Start to decode although there is not enough space for it yet.", NULL},
    {"wait", NULL, IN(EC_STATUS) | IN(EC_POLICY) | IN(EC_ENCODE), OPTION_BOOL, TOOL(waits_for_balance), 0, 0, 0, NULL, "false",
     NULL, "Show the progress until nothing is left to encode, decode or rebuild. The masters continue either way.", NULL},
    {"force", NULL, IN(COLLECTION_SET), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Set a ttl that deletes blobs now, or start a conversion for which there is not enough space yet.", NULL},
    {"wait", NULL, IN(COLLECTION_SET), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "Wait until the existing volumes are converted. The masters continue the conversion either way.", NULL},
    {"repair", NULL, IN(S3_CHECK), OPTION_BOOL, TOOL(apply), 0, 0, 0, NULL, "false", NULL,
     "Delete orphaned needles, and correct the usage counters, reference counts and the list of buckets.", NULL},
    {"force", NULL, IN(S3_CHECK), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "With -repair, delete orphaned needles even if they may be the objects of a partition that was lost.", NULL},
    {"verify", NULL, IN(S3_CHECK), OPTION_BOOL, TOOL(verifies_ids), 0, 0, 0, NULL, "false", NULL,
     "Read each needle's cookie from its header instead of the volume's version table. This takes a seek each.",
     NULL},
    {"force", NULL, IN(JOURNAL_CHECK), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Clean up after an interrupted create or clone without waiting a day. No such command may be running, and all volume servers "
     "must be up.",
     NULL},
    {"force", NULL, IN(JOURNAL_REBUILD), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Go on although volumes are unavailable or gateways are serving. Disks, S3 buckets or their latest writes may then be "
     "missing.",
     NULL},
    {"now", NULL, IN(JOURNAL_REBUILD), OPTION_BOOL, TOOL(now), 0, 0, 0, NULL, "false", NULL,
     "Do not wait five minutes for leases that the masters have lost. All gateways must be stopped, or they may lose writes.",
     NULL},
    {"force", NULL, IN(SECRET), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Drop the old secret now. Earlier S3 sessions end, and a mount with a key waits until its file is renewed.", NULL},
    {"all", NULL, IN(JOURNAL_ACCEPT), OPTION_BOOL, TOOL(accepts_all), 0, 0, 0, NULL, "false", NULL,
     "Act on every disk and partition that cannot be opened because a volume for its latest writes is unavailable.", NULL},
    {"force", NULL, IN(JOURNAL_ACCEPT), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Take the disk or partition from the gateway that holds it. This waits until the gateway's lease has ended.", NULL},
    {"collection", NULL, IN(VOLUME_LS), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "List only the volumes of this collection; \"\" is the default collection.", NULL},
    {"node", NULL, IN(VOLUME_LS), OPTION_TEXT, TOOL(node), 0, 0, 0, NULL, "", "host:port",
     "List only the volumes that have a replica on this volume server.", NULL},
    {"dataCenter", NULL, IN(NODE_LS) | IN(DISK_LS) | IN(VOLUME_LS), OPTION_TEXT, TOOL(data_center), 0, 0, 0, NULL, "", "name",
     "List only what is in this data center.", NULL},
    {"rack", NULL, IN(NODE_LS) | IN(DISK_LS) | IN(VOLUME_LS), OPTION_TEXT, TOOL(rack), 0, 0, 0, NULL, "", "name",
     "List only what is in this rack.", NULL},
    {"disk", NULL, IN(DISK_LS) | IN(VOLUME_LS), OPTION_TEXT, TOOL(disk), 0, 0, 0, NULL, "", "type",
     "List only what is on disks of this type.", NULL},
    {"state", NULL, IN_LISTS, OPTION_TEXT, TOOL(state), 0, 0, 0, NULL, "", "list",
     "List only the entries that show one of these comma-separated words under STATE.", NULL},
    {"sort", NULL, IN(COLLECTION_LS), OPTION_CHOICE, TOOL(sort), 0, 0, 0, "size|stored|files|volumes|quota|name", "size", NULL,
     "Order of the list. The greatest amount comes first; quota sorts by the share that is used.", NULL},
    {"force", NULL, IN(DISK_REPLACE), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Release the disk even if it is not drained, or may hold the only current replica of a volume. Blobs may be lost.", NULL},
    {"wait", NULL, IN(DISK_REPLACE), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "Wait until the new disk is in use. The server takes it into use either way.", NULL},
    {"by", NULL, IN(TOP), OPTION_CHOICE, TOOL(load_view), 0, 0, 0, "tenant|key|client", "tenant", NULL,
     "What each row stands for. Only gateways count keys and clients.", NULL},
    {"rack", NULL, IN(OK_TO_STOP), OPTION_TEXT, TOOL(rack), 0, 0, 0, NULL, "", "name",
     "Ask about all nodes in this rack.", NULL},
    {"dataCenter", NULL, IN(OK_TO_STOP), OPTION_TEXT, TOOL(data_center), 0, 0, 0, NULL, "", "name",
     "Ask about all nodes in this data center, or say where the rack is.", NULL},
    {"for", NULL, IN(OK_TO_STOP), OPTION_DURATION, TOOL(planned_stop_ms), 0, 0, 0, NULL, "0", NULL,
     "If the nodes may be stopped, suspend the repair of their replicas and shards for this long, at most 24h.", NULL},
    {"cancel", NULL, IN(OK_TO_STOP), OPTION_BOOL, TOOL(cancel), 0, 0, 0, NULL, "false", NULL,
     "End the planned stop of the nodes, instead of asking.", NULL},
    {"watch", NULL, IN(STATUS), OPTION_BOOL, TOOL(watch), 0, 0, 0, NULL, "false", NULL,
     "Refresh every 2 s until interrupted. If the output is a pipe, print only changes.", NULL},
    {"now", NULL, IN(CLUSTER), OPTION_BOOL, TOOL(now), 0, 0, 0, NULL, "false", NULL,
     "With repair, stop waiting for offline volume servers and rebuild their replicas now.", NULL},
    {"apply", NULL, IN(BALANCE), OPTION_BOOL, TOOL(apply), 0, 0, 0, NULL, "false", NULL, "Carry out the listed moves.", NULL},
    {"auto", NULL, IN(BALANCE), OPTION_CHOICE, TOOL(auto_balance), 0, 0, 0, "keep|on|off", "keep", NULL,
     "Turn automatic balancing on or off. It is on in a new cluster. An upgrade or a restore keeps the setting.", NULL},
    {"unpin", NULL, IN(BALANCE), OPTION_BOOL, TOOL(unpin), 0, 0, 0, NULL, "false", NULL,
     "Allow a balance to move the volumes that an operator has moved.", NULL},
    {"cancel", NULL, IN(BALANCE) | IN(DRAIN) | IN(DISK_DRAIN), OPTION_BOOL, TOOL(cancel), 0, 0, 0, NULL, "false", NULL,
     "Cancel the operation. Replicas that were already moved stay where they are.", NULL},
    {"wait", NULL, IN(DRAIN), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "Wait until the server is empty. The masters continue the drain either way.", NULL},
    {"wait", NULL, IN(DISK_DRAIN) | IN(MOVE), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "Show the progress until the replicas have moved. The masters continue either way.", NULL},
    {"wait", NULL, IN(BALANCE), OPTION_BOOL, TOOL(waits_for_balance), 0, 0, 0, NULL, "false", NULL,
     "With -apply, show the progress until the balance has ended. The masters continue either way.", NULL},
    {"collection", NULL, IN(UNDO) | IN(PURGE), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "Act on the volumes of this collection instead of on single blobs.", NULL},
    {"collection", NULL, IN(SCRUB) | IN(VACUUM), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "Act only on the volumes of this collection.", NULL},
    {"node", NULL, IN(SCRUB), OPTION_TEXT, TOOL(node), 0, 0, 0, NULL, "", "host:port", "Scrub only the replicas on this server.",
     NULL},
    {"garbageThreshold", NULL, IN(VACUUM), OPTION_TEXT, TOOL(garbage_threshold), 0, 0, 0, NULL, "", "ratio",
     "Vacuum the replicas with at least this share of garbage, from 0 to 1. The default is 0 for named volumes, and otherwise the "
     "masters' -garbageThreshold.",
     check_ratio},
    {"wait", NULL, IN(SCRUB) | IN(VACUUM), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "Show the progress until the work is done.", NULL},
    {"at", NULL, IN(NBD_RESTORE), OPTION_TEXT, TOOL(since), 0, 0, 0, NULL, "", "time",
     "Use the last recovery point up to this time, such as 14:00, 2026-12-24T14:00, 30m or 3d. The default is the newest.", NULL},
    {"since", NULL, IN(UNDO), OPTION_TEXT, TOOL(since), 0, 0, 0, NULL, "", "time",
     "Restore what was deleted, overwritten or dropped since this time, such as 14:00, 2026-12-24T14:00, 30m, 2h or 3d. Without "
     "it, one name gets back its last loss, and a directory its last run of removals.",
     NULL},
    {"overwrite", NULL, IN(UNDO), OPTION_BOOL, TOOL(overwrite), 0, 0, 0, NULL, "false", NULL,
     "For a directory, also put earlier versions in place of the files or objects that exist.", NULL},
    {"prefix", NULL, IN(UNDO) | IN(PURGE) | IN(RESTORE), OPTION_BOOL, TOOL(is_prefix), 0, 0, 0, NULL, "false", NULL,
     "Act on all S3 objects whose keys begin with the KEY of s3://BUCKET/KEY.", NULL},
    {"newest", NULL, IN(RESTORE), OPTION_BOOL, TOOL(takes_newest), 0, 0, 0, NULL, "false", NULL,
     "Use the newest state of a bucket or subvolume of which the backup lacks data, instead of its last whole state.", NULL},
    {"force", NULL, IN(PURGE), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Accept a name under which the trash has nothing, and erase what earlier runs have left, which can rewrite many volumes.",
     NULL},
    {"pins", NULL, IN(PURGE), OPTION_TEXT, TOOL(until), 0, 0, 0, NULL, "", "list",
     "With -force, heed only the snapshots and backups that the first purge of these addresses has named. It prints the list.",
     NULL},
    {"all", NULL, IN(PURGE), OPTION_BOOL, TOOL(purge_all), 0, 0, 0, NULL, "false", NULL, "Act on all volumes and disks.", NULL},
    {"dryRun", "dry,dry-run", IN_DRY_RUN, OPTION_BOOL, TOOL(dry_run), 0, 0, 0, NULL, "false", NULL,
     "Print what would be done, and change nothing.", NULL},
    {"count", NULL, IN(TOKEN), OPTION_U32, TOOL(token_count), 0, 1, 65536, NULL, "1", "machines",
     "Number of machines that may join with a new token.", NULL},
    {"for", NULL, IN(TOKEN), OPTION_DURATION, TOOL(token_life_ms), 0, 0, 0, NULL, "1h", NULL, "Lifetime of a new token.", NULL},
    {"all", NULL, IN(KEY_ROTATE), OPTION_BOOL, TOOL(rotates_all), 0, 0, 0, NULL, "false", NULL,
     "After a theft: also replace the CA and the peer ports' secrets, and remove every machine that is offline.", NULL},
    {"adopt", NULL, IN(KEY_ROTATE), OPTION_BOOL, TOOL(adopts_key), 0, 0, 0, NULL, "false", NULL,
     "Replace the configured key with a generated one. Only the daemons that are running get it without a token.", NULL},
    {"force", NULL, IN(KEY_ENFORCE), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Enforce the key although callers or volume servers would be cut off.", NULL},
    {"force", NULL, IN(NODE_RM), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Treat the machine as lost: do not wait for its drain, and rebuild its replicas from the others.", NULL},
    {"file", NULL, IN(KEY), OPTION_TEXT, COMMON(key_file), 0, 0, 0, NULL, "cluster.key", "file", "Path of the cluster key file.",
     NULL},

    /* setting up a node */
    {"dir", NULL, IN(INIT) | IN(JOIN), OPTION_TEXT, TOOL(dir), 0, 0, 0, NULL, "", "dir[,dir]",
     "Data directories, usually one per disk. If empty, " SERVICE_DATA " is used.", NULL},
    {"ip", NULL, IN(INIT) | IN(JOIN), OPTION_TEXT, TOOL(node), 0, 0, 0, NULL, "", "address",
     "Address of this node. If empty, `dfs init` takes the machine's only one, and `dfs join` the one that reaches the cluster.",
     NULL},
    {"journalDir", NULL, IN(INIT) | IN(JOIN), OPTION_TEXT, VOLUME(journal_dir), 0, 0, 0, NULL, "", "dir",
     "Directory on an SSD for small writes and metadata, such as " SERVICE_STATE "/journal.", NULL},
    {"dataCenter", NULL, IN(INIT) | IN(JOIN), OPTION_TEXT, COMMON(data_center), 0, 0, 0, NULL, "", "name",
     "Data center of this node.", NULL},
    {"rack", NULL, IN(INIT) | IN(JOIN), OPTION_TEXT, COMMON(rack), 0, 0, 0, NULL, "", "name", "Rack of this node.", NULL},
    {"force", NULL, IN(INIT) | IN(JOIN), OPTION_BOOL, TOOL(force), 0, 0, 0, NULL, "false", NULL,
     "Use directories that already have data of this cluster, as after a restore or the loss of dfs.key.", NULL},

    /* tools for the files of volumes */
    {"master", "server", IN(BACKUP), OPTION_ADDRESSES, FILES(masters), DEFAULT_MASTER_PORT, 0, 0, NULL,
     DEFAULT_MASTER_ADDRESS, "host:port[,host:port]",
     "Addresses of the masters.", check_addresses},
    {"verify", NULL, IN(BACKUP), OPTION_BOOL, FILES(verify), 0, 0, 0, NULL, "false", NULL,
     "Also verify the data of earlier backups, and fetch again what differs or is corrupt.", NULL},
    {"prune", NULL, IN(BACKUP), OPTION_BOOL, FILES(prune), 0, 0, 0, NULL, "false", NULL,
     "Remove volumes from the backup that no longer exist in the cluster.", NULL},
    {"keep", NULL, IN(BACKUP), OPTION_TEXT, FILES(keep), 0, 0, 0, NULL, "", "time",
     "Keep the state after each run as a recovery point for this long, such as 12h, or 0 for the newest state alone. "
     "The directory remembers it, and a new one has 7d.", NULL},
    {"every", NULL, IN(BACKUP), OPTION_TEXT, FILES(every), 0, 0, 0, NULL, "", "time",
     "Begin a run at this interval, at least 5s, until the command is stopped.", NULL},
    {"list", NULL, IN(BACKUP), OPTION_BOOL, FILES(list), 0, 0, 0, NULL, "false", NULL,
     "List the recovery points, and do nothing else.", NULL},
    {"accept", NULL, IN(RESTORE), OPTION_BOOL, FILES(accept), 0, 0, 0, NULL, "false", NULL,
     "With -inPlace, promote the newest point even if it may be damaged, or most of the data was deleted before it. With "
     "-collection, also restore the volumes that left the cluster because all their blobs were deleted.",
     NULL},
    {"acceptLoss", NULL, IN(RESTORE), OPTION_TEXT, FILES(accept_loss), 0, 0, 0, NULL, "", "name[,name]",
     "Finish although these volumes, disks or partitions are missing or damaged. A failed restore prints the names.", NULL},
    {"accept", NULL, IN(BACKUP), OPTION_BOOL, FILES(accept), 0, 0, 0, NULL, "false", NULL,
     "Let recovery points expire again after most of the data was deleted. With -keep, also allow a shorter time than before.",
     NULL},
    {"seed", NULL, IN(BACKUP), OPTION_TEXT, FILES(seeds), 0, 0, 0, NULL, "", "dir[,dir]",
     "Take the blobs that these old data directories have from there, instead of fetching them.", NULL},
    {"metricsPort", NULL, IN(BACKUP), OPTION_U32, FILES(metrics_port), 0, 0, 65535, NULL, "0", "port",
     "Port for /metrics while -every runs; 0 opens no port.", NULL},
    {"metricsIp", NULL, IN(BACKUP), OPTION_TEXT, FILES(metrics_ip), 0, 0, 0, NULL, "127.0.0.1", "address",
     "Listen address of -metricsPort.", NULL},
    {"at", NULL, IN(RESTORE), OPTION_TEXT, FILES(at), 0, 0, 0, NULL, "", "time",
     "Restore the last recovery point up to this time, such as 14:00, 2026-12-24T14:00, 30m or 3d. The default is the newest.",
     NULL},
    {"list", NULL, IN(RESTORE), OPTION_BOOL, TOOL(lists_backup), 0, 0, 0, NULL, "false", NULL,
     "List what the backup has, or what it has under an address or in a volume, and restore nothing.", NULL},
    {"depth", NULL, IN(RESTORE), OPTION_U32, TOOL(list_depth), 0, 0, UINT32_MAX, NULL, "0", NULL,
     "Levels that -list shows below an fs:// address; 0 means all.", NULL},
    {"to", NULL, IN(RESTORE), OPTION_TEXT, TOOL(restore_to), 0, 0, 0, NULL, "", "address",
     "Restore to this address instead of the old one. For file ids, the word new assigns new ids.", NULL},
    {"overwrite", NULL, IN(RESTORE), OPTION_BOOL, TOOL(overwrite), 0, 0, 0, NULL, "false", NULL,
     "Replace the objects, files and disks that differ from the backup, or have lost their content.", NULL},
    {"permanently", NULL, IN(RESTORE), OPTION_BOOL, TOOL(is_permanent), 0, 0, 0, NULL, "false", NULL,
     "With -overwrite, replace a disk even if the cluster is too low on space to keep it in the trash.", NULL},
    {"replication", NULL, IN(RESTORE), OPTION_TEXT, TOOL(replication), 0, 0, 0, NULL, "", "xyz",
     "Replica placement of a disk, or of blobs with new ids. If empty, that in the backup is used.", check_replication},
    {"collection", NULL, IN(RESTORE), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "Without an address, restore this collection of blobs with its ids. With one, the collection for the restored objects, files "
     "or disk, such as s3@archive; if omitted, the target's or the saved one is used.",
     NULL},
    {"inPlace", NULL, IN(RESTORE), OPTION_BOOL, FILES(in_place), 0, 0, 0, NULL, "false", NULL,
     "Turn the backup itself into a data directory, without copying. This removes all older recovery points.", NULL},
    {"dir", NULL, IN(RESTORE), OPTION_TEXT, FILES(dirs), 0, 0, 0, NULL, "", "dir[,dir]", "Data directories to restore into.", NULL},
    {"mdir", NULL, IN(RESTORE), OPTION_TEXT, FILES(master_dir), 0, 0, 0, NULL, "", "dir",
     "State directory of the first master. The default is the first directory of -dir. With -volumes there is no default, so the "
     "master's state is written only if you give -mdir.",
     NULL},
    {"volumes", NULL, IN(RESTORE) | IN(CHECK) | IN(FIX) | IN(EXPORT) | IN(SHOW), OPTION_TEXT, FILES(volumes), 0, 0, 0, NULL, "",
     "list", "Act only on these volumes, such as 3,7-12.", volume_choice_check},
    {"dir", NULL, IN(EC_JOIN), OPTION_TEXT, FILES(dirs), 0, 0, 0, NULL, "", "dir",
     "Directory for the new volume. It is created if it does not exist.", NULL},
    {"rows", NULL, IN(SHOW), OPTION_BOOL, FILES(rows), 0, 0, 0, NULL, "false", NULL, "List the index entries.", NULL},

/* what deployments of SeaweedFS pass and dfs does not need */
#define IGNORED_AS(name, alias, scope, why) {name, alias, scope, OPTION_IGNORED, 0, 0, 0, 0, NULL, NULL, NULL, why, NULL}
#define IGNORED(name, scope, why) IGNORED_AS(name, NULL, scope, why)
/* Boolean in SeaweedFS: the word after it is not its value. */
#define IGNORED_FLAG_AS(name, alias, scope, why) {name, alias, scope, OPTION_IGNORED, 0, 0, 0, 0, NULL, "false", NULL, why, NULL}
#define IGNORED_FLAG(name, scope, why) IGNORED_FLAG_AS(name, NULL, scope, why)
    IGNORED_FLAG("raftBootstrap", IN(MASTER), "the masters bootstrap automatically"),
    IGNORED_FLAG("raftHashicorp", IN(MASTER), "dfs has only one Raft implementation"),
    IGNORED_FLAG("resumeState", IN(MASTER), "the state is always resumed"),
    IGNORED("heartbeatInterval", IN(MASTER), "it is always a tenth of electionTimeout"),
    IGNORED_FLAG("telemetry", IN(MASTER), "dfs sends no telemetry"),
    IGNORED("telemetry.url", IN(MASTER), "dfs sends no telemetry"),
    IGNORED("maxParallelVacuumPerServer", IN(MASTER), "each disk vacuums one volume at a time"),
    IGNORED("vacuumDeleteEmptyAfterSeconds", IN(MASTER), "empty volumes are kept"),
    IGNORED_AS("metrics.address", "master.metrics.address", IN_DAEMONS, "metrics are scraped, not pushed"),
    IGNORED_AS("metrics.intervalSeconds", "master.metrics.intervalSeconds", IN_DAEMONS, "metrics are scraped, not pushed"),
    IGNORED("memprofile", IN_DAEMONS, "dfs has no garbage collector to profile"),
    IGNORED("maxCpu", IN_DAEMONS | IN(BENCHMARK), "use -loops"),
    IGNORED_FLAG("debug", IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS, "use -logLevel=debug"),
    IGNORED("debug.port", IN_DAEMONS, "dfs opens no debug port"),
    IGNORED("cacheMB", IN(VOLUME), "dfs uses only the page cache"),
    IGNORED("tags", IN(VOLUME), "directories have no tags"),
    IGNORED("index.leveldbTimeout", IN(VOLUME), "needle maps stay open"),
    IGNORED_FLAG_AS("images.fix.orientation", "fixJpgOrientation", IN(VOLUME), "bytes are stored as they are sent"),
    IGNORED_FLAG("cache.enable", IN(VOLUME), "dfs uses only the page cache"),
    IGNORED_FLAG("hasSlowRead", IN(VOLUME), "slow reads never block other requests"),
    IGNORED("readBufferSizeMB", IN(VOLUME), "large files are sent without a buffer"),
    IGNORED_FLAG("pprof", IN(VOLUME), "use perf"),
    IGNORED_FLAG_AS("allowUntrustedRemoteEndpoints", "volume.allowUntrustedRemoteEndpoints", IN(VOLUME),
                    "dfs never connects to an address taken from a request"),
    IGNORED("port.grpc", IN(S3), "the S3 gateway has no gRPC port"),
    IGNORED("port.iceberg", IN(S3), "dfs has no Iceberg catalog"),
    IGNORED("port.lance", IN(S3), "dfs has no Lance catalog"),
    IGNORED("localSocket", IN(S3), "the S3 gateway has no Unix socket"),
#undef IGNORED_FLAG
#undef IGNORED_FLAG_AS
#undef IGNORED
#define REFUSED(name, scope, why) {name, NULL, scope, OPTION_REFUSED, 0, 0, 0, 0, NULL, NULL, NULL, why, NULL}
    REFUSED("filer", IN(SERVER), "dfs has no filer; the one from SeaweedFS works with a dfs master"),
    REFUSED("s3", IN(SERVER), "the S3 gateway of dfs has no such option"), /* for each unknown -s3.* */
    REFUSED("iam", IN(SERVER), "dfs does not provide this service"),
    REFUSED("webdav", IN(SERVER), "dfs does not provide this service"),
    REFUSED("sftp", IN(SERVER), "dfs does not provide this service"),
    REFUSED("mq.broker", IN(SERVER), "dfs does not provide this service"),
    REFUSED("mq.agent", IN(SERVER), "dfs does not provide this service"),
    REFUSED("secure.secret", IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS, "ps would show the key: set jwt.signing.key in security.toml"),
#undef REFUSED
};
const size_t option_count = ARRAY_LEN(option_table);
