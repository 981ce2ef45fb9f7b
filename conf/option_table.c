/* The one table of options, and the table of commands. */
#include <stddef.h>

#include "conf/config.h"
#include "conf/option.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/http/http_util.h"

#define COMMON(field) offsetof(struct config, common.field)
#define MASTER(field) offsetof(struct config, master.field)
#define VOLUME(field) offsetof(struct config, volume.field)
#define BENCH(field) offsetof(struct config, bench.field)
#define MODE(field) offsetof(struct config, mode.field)
#define PLOT(field) offsetof(struct config, plot.field)
#define FILES(field) offsetof(struct config, files.field)
#define TOOL(field) offsetof(struct config, tool.field)

#define MB (1ull << 20)

static const char *check_replication(const char *value)
{
    struct replica_placement rp;

    return replica_placement_parse(bytes_str(value), &rp) == 0 ? NULL : "is no replica placement such as 000, 001 or 110";
}

static const char *check_key(const char *value)
{
    bool fine = value[0] == '\0' || strlen(value) >= 16;

    return fine ? NULL : "is too short: it needs 16 bytes or more, such as `openssl rand -hex 24` prints";
}

static const char *check_ttl(const char *value)
{
    struct ttl ttl;

    return ttl_parse(bytes_str(value), &ttl) == 0 ? NULL : "is no time to live such as 5m, 3h, 2d, 4w, 6M or 1y";
}

static const char *check_collection(const char *value)
{
    return name_is_safe(bytes_str(value)) ? NULL : "is no name of letters, digits, '_', '-' and '.'";
}

static const char *check_run_name(const char *value)
{
    return value[0] != '\0' && value[0] != '.' && name_is_safe(bytes_str(value)) ? NULL :
        "is no name of letters, digits, '_', '-' and '.'";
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

    return rc == 0 && any ? NULL : "is no list of host:port or host:port.grpcPort";
}

static const char *check_addresses_or_none(const char *value)
{
    return value[0] == '\0' ? NULL : check_addresses(value);
}

const struct option option_table[] = {
    /* where and who */
    {"dir", NULL, SHARED | IN(VOLUME), OPTION_TEXT, COMMON(dir), 0, 0, 0, NULL, "./data", "folder[,folder]",
     "data folders, made when missing", NULL},
    {"ip", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(ip), 0, 0, 0, NULL, "127.0.0.1", "address",
     "the address that this node announces to others; detected if it is 0.0.0.0, or if only -ip.bind is given", NULL},
    {"ip.bind", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(ip_bind), 0, 0, 0, NULL, "", "address",
     "the address to listen on; 0.0.0.0 and :: mean all, IPv4 and IPv6; empty: that of -ip", NULL},
    {"ip.bind.cluster", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(ip_bind_cluster), 0, 0, 0, NULL, "", "address",
     "the address of the gRPC and Raft ports, which other servers dial at -ip; empty: that of -ip.bind", NULL},
    {"dataCenter", NULL, SHARED | IN(VOLUME), OPTION_TEXT, COMMON(data_center), 0, 0, 0, NULL, "", "name",
     "the data center this node stands in", NULL},
    {"rack", NULL, SHARED | IN(VOLUME), OPTION_TEXT, COMMON(rack), 0, 0, 0, NULL, "", "name",
     "the rack this node stands in", NULL},
    {"whiteList", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(white_list), 0, 0, 0, NULL, "", "address[,network]",
     "who may write, delete and administrate, besides the cluster's own servers; empty: everyone", NULL},
    {"idleTimeout", NULL, IN_DAEMONS, OPTION_U32, COMMON(idle_timeout_s), 0, 1, 86400, NULL, "30", "s",
     "close a connection without progress after this", NULL},
    {"pulseSeconds", NULL, IN_DAEMONS, OPTION_U32, COMMON(pulse_s), 0, 1, 60, NULL, "5", "s",
     "time between heartbeats; three missed and the node counts as down", NULL},
    {"maxConnections", NULL, IN_DAEMONS, OPTION_U32, COMMON(max_connections), 0, 16, 1000000, NULL, "65536", NULL,
     "connections to each daemon, and a sixteenth more beside a crowd (-clientConnections); more are answered 503", NULL},
    {"clientConnections", NULL, IN_DAEMONS, OPTION_U32, COMMON(client_connections), 0, 0, 1000000, NULL, "128", NULL,
     "connections of one address to one HTTP port; further ones give way to other clients; 0: none do", NULL},
    {"stopTimeout", "volume.preStopSeconds,preStopSeconds", IN_DAEMONS, OPTION_U32, COMMON(stop_timeout_s), 0, 0, 3600, NULL,
     "10", "s", "time that SIGTERM gives to requests under way", NULL},
    {"metricsPort", NULL, IN_DAEMONS, OPTION_U32, COMMON(metrics_port), 0, 0, 65535, NULL, "0", "port",
     "serve /metrics here too; 0: only beside everything else", NULL},
    {"metricsIp", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(metrics_ip), 0, 0, 0, NULL, "", "address",
     "the address of -metricsPort; empty: that of -ip.bind", NULL},
    {"cpuprofile", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(cpuprofile), 0, 0, 0, NULL, "", "file",
     "write the CPU time and the memory that were used, at the end", NULL},
    {"pidFile", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(pid_file), 0, 0, 0, NULL, "", "file", "write the process id there", NULL},
    {"logFile", NULL, IN_DAEMONS, OPTION_TEXT, COMMON(log_file), 0, 0, 0, NULL, "", "file",
     "log there; empty: standard error; SIGHUP opens it anew", NULL},
    {"accessLog", NULL, IN_DAEMONS | LIVE, OPTION_TEXT, COMMON(access_log), 0, 0, 0, NULL, "", "file",
     "write a line for each HTTP request there; empty: nowhere; SIGHUP opens it anew", NULL},
    {"logLevel", NULL, IN_DAEMONS | LIVE, OPTION_CHOICE, COMMON(log_level), 0, 0, 0, "debug|info|warning|error", "info", NULL,
     "the least level that is logged", NULL},
    {"service", NULL, IN_DAEMONS | IN(CONFIG), OPTION_BOOL, COMMON(service), 0, 0, 0, NULL, "false", NULL,
     "as the systemd units do: where no folder is named, take " SERVICE_DATA ", and for `dfs master` " SERVICE_STATE, NULL},
    {"conf", NULL, IN_DAEMONS | IN(CONFIG), OPTION_TEXT, COMMON(conf_file), 0, 0, 0, NULL, "", "file",
     "read this dfs.ini; empty: ./dfs.ini or /etc/dfs/dfs.ini if there", NULL},
    {"security", NULL, IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS | IN_MODES | IN_ADMIN | IN(BACKUP), OPTION_TEXT, COMMON(security_file),
     0, 0, 0, NULL, "", "file", "read this security.toml; empty: the first one in the folders that `man dfs.ini` names", NULL},
    {"strictSecurity", NULL, IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS | IN_MODES | IN_ADMIN | IN(BACKUP), OPTION_BOOL,
     COMMON(strict_security), 0, 0, 0, NULL, "false", NULL,
     "treat warnings about the security settings as errors, and check host names in gRPC certificates", NULL},
    {"options", NULL, IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS, OPTION_TEXT, COMMON(options_file), 0, 0, 0, NULL, "", "file",
     "read `name=value` lines from a file; the command line wins", NULL},
    {"master", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_master), 0, 0, 0, NULL, "true", NULL, "run a master", NULL},
    {"volume", NULL, IN(SERVER), OPTION_BOOL, COMMON(run_volume), 0, 0, 0, NULL, "true", NULL, "run a volume server", NULL},

    /* master */
    {"port", NULL, IN(MASTER), OPTION_U32, MASTER(port), 0, 1, 65535, NULL, "9333", "port", "HTTP port", NULL},
    {"port.grpc", NULL, IN(MASTER), OPTION_U32, MASTER(port_grpc), 0, 0, 65535, NULL, "0", "port",
     "gRPC port; 0: the HTTP port plus 10000", NULL},
    {"port.admin", NULL, IN(MASTER), OPTION_U16, MASTER(port_admin), 0, 0, 65535, NULL, "0", "port",
     "serve /vol/grow, /col/delete and other orders only here; 0: at the HTTP port", NULL},
    {"disableHttp", NULL, IN(MASTER) | SHARED, OPTION_BOOL, MASTER(disable_http), 0, 0, 0, NULL, "false", NULL,
     "the master's HTTP port serves only status and health checks; clients use gRPC, and port.admin stays open", NULL},
    {"ip.admin", NULL, IN(MASTER), OPTION_TEXT, MASTER(ip_admin), 0, 0, 0, NULL, "127.0.0.1", "address",
     "the address of port.admin; empty: that of -ip.bind", NULL},
    {"dir", "mdir", IN(MASTER), OPTION_TEXT, MASTER(dir), 0, 0, 0, NULL, "", "folder",
     "folder of the master's state; empty: ./data, in `dfs server` the first of -dir", NULL},
    {"peers", NULL, IN(MASTER), OPTION_TEXT, MASTER(peers), 0, 0, 0, NULL, "", "host:port[,host:port]",
     "all masters, each as its own -ip spells it; the same list on every one", NULL},
    {"raftPort", "port.raft", IN(MASTER), OPTION_U32, MASTER(port_raft), 0, 0, 65535, NULL, "0", "port",
     "where the masters talk, as far from the HTTP port on every one; 0: the HTTP port plus 20000", NULL},
    {"key", NULL, IN(MASTER), OPTION_TEXT, MASTER(key), 0, 0, 0, NULL, "", "text",
     "secret by which the masters know each other where there is no key file; long, random, and best in dfs.ini", check_key},
    {"electionTimeout", NULL, IN(MASTER) | WAS_IGNORED, OPTION_DURATION, MASTER(election_timeout_ms), 0, 0, 0, NULL, "500ms", NULL,
     "a leader that is silent for once to twice as long is replaced; kept within 100ms and 60s", NULL},
    {"found", NULL, IN(MASTER), OPTION_U32, MASTER(found), 0, 0, 9, NULL, "0", "masters",
     "found a new cluster when so many masters have answered; 0: all, as a missing one may have a cluster", NULL},
    {"recover", NULL, IN(MASTER), OPTION_BOOL, MASTER(recover), 0, 0, 0, NULL, "false", NULL,
     "the majority is lost for good: become the group, which the others join; for one start of one master", NULL},
    {"volumeSizeLimitMB", NULL, IN(MASTER), OPTION_U64, MASTER(volume_size_limit_bytes), MB, 1, 8388608, NULL, "30720", "MB",
     "give out no ids for a volume from this size on; those of before are taken, up to 4 GiB more", NULL},
    {"volumePreallocate", NULL, IN(MASTER), OPTION_BOOL, MASTER(volume_preallocate), 0, 0, 0, NULL, "false", NULL,
     "reserve the disk space of a volume when it is made", NULL},
    {"defaultReplication", "defaultReplicaPlacement", IN(MASTER) | LIVE, OPTION_TEXT, MASTER(default_replication), 0, 0, 0, NULL,
     "000", "xyz", "copies in other data centers, other racks, on other servers", check_replication},
    {"garbageThreshold", NULL, IN(MASTER) | LIVE, OPTION_DOUBLE, MASTER(garbage_threshold), 0, 0, 1, NULL, "0.3", NULL,
     "vacuum a volume when this share of it is deleted", NULL},
    {"vacuumIntervalSeconds", NULL, IN(MASTER) | LIVE, OPTION_U32, MASTER(vacuum_interval_s), 0, 0, 31536000, NULL, "840", "s",
     "look for volumes to vacuum this often; 0: never", NULL},
    {"repairDelay", NULL, IN(MASTER) | LIVE, OPTION_DURATION, MASTER(repair_delay_ms), 0, 0, 0, NULL, "5m", NULL,
     "wait so long for a volume server that went, then make its copies elsewhere", NULL},
    {"growth", NULL, IN(MASTER), OPTION_U32, MASTER(growth), 0, 0, 1000, NULL, "0", NULL,
     "volumes made when more are needed; 0: by the number of copies", NULL},
    {"growth.copy1", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[0]), 0, 0, 1000, NULL, "0", NULL,
     "volumes made at once when each has one copy; 0: one, and more when writers wait", NULL},
    {"growth.copy2", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[1]), 0, 0, 1000, NULL, "0", NULL,
     "the same for two copies", NULL},
    {"growth.copy3", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[2]), 0, 0, 1000, NULL, "0", NULL,
     "the same for three copies", NULL},
    {"growth.copy4", NULL, IN(MASTER), OPTION_U32, MASTER(growth_copy[3]), 0, 0, 1000, NULL, "0", NULL,
     "the same for more copies", NULL},
    {"fileSizeLimitMB", NULL, IN(MASTER), OPTION_U64, MASTER(file_size_limit_bytes), MB, 1, 2047, NULL, "256", "MB",
     "largest file that /submit takes", NULL},

    /* volume server */
    {"port", NULL, IN(VOLUME), OPTION_U16, VOLUME(port), 0, 1, 65535, NULL, "8080", "port", "HTTP port", NULL},
    {"port.public", NULL, IN(VOLUME), OPTION_U16, VOLUME(port_public), 0, 0, 65535, NULL, "0", "port",
     "a second port that only reads; 0: none", NULL},
    {"port.grpc", NULL, IN(VOLUME), OPTION_U16, VOLUME(port_grpc), 0, 0, 65535, NULL, "0", "port",
     "gRPC port; 0: the HTTP port plus 10000", NULL},
    {"publicUrl", NULL, IN(VOLUME), OPTION_TEXT, VOLUME(public_url), 0, 0, 0, NULL, "", "address",
     "what clients from outside are told: host:port, a URL such as https://files.example/store, or only a path", NULL},
    {"id", NULL, IN(VOLUME), OPTION_TEXT, VOLUME(id), 0, 0, 0, NULL, "", "name", "a name of its own for this server", NULL},
    {"master", "mserver", IN(VOLUME), OPTION_TEXT, VOLUME(masters), 0, 0, 0, NULL, "127.0.0.1:9333", "host:port[,host:port]",
     "the masters", check_addresses},
    {"max", NULL, IN(VOLUME), OPTION_TEXT, COMMON(max), 0, 0, 0, NULL, "0", "int[,int]",
     "most volumes in each folder, one number for all or one each; 0: by free space, with some to spare", NULL},
    {"disk", NULL, IN(VOLUME) | WAS_IGNORED, OPTION_TEXT, COMMON(disk), 0, 0, 0, NULL, "", "type[,type]",
     "disk type that assigns can ask for: hdd, ssd or any tag; one for all directories or one each; empty: hdd", NULL},
    {"dir.idx", NULL, IN(VOLUME), OPTION_TEXT, VOLUME(dir_idx), 0, 0, 0, NULL, "", "folder",
     "directory in which SeaweedFS kept the indexes; at the start they are moved beside their volumes", NULL},
    {"index", NULL, IN(VOLUME), OPTION_CHOICE, COMMON(index), 0, 0, 0, "memory|leveldb|leveldbMedium|leveldbLarge", "memory",
     NULL, "where the needle maps live; leveldb bounds memory and costs a few microseconds a request", NULL},
    {"offsetBytes", NULL, IN(VOLUME), OPTION_CHOICE, COMMON(offset_bytes), 0, 0, 0, "4|5", "5", NULL,
     "width of offsets in new volumes: 4 ends at 32 GiB a volume", NULL},
    {"durability", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(durability), 0, 0, 0, "none|paced|group", "group", NULL,
     "when a write is answered: from memory, from memory with at most -dirtyMB unwritten, or when it is on the disk", NULL},
    {"dirtyMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(dirty_bytes), MB, 4, 65536, NULL, "64", "MB",
     "bytes of each folder that may wait to be written back", NULL},
    {"writeCache", NULL, IN(VOLUME) | WAS_IGNORED, OPTION_CHOICE, VOLUME(write_cache), 0, 0, 0, "auto|on|off", "auto", NULL,
     "whether files of 256 KB and more are written through the page cache; auto: while that is cheap, or they are read soon", NULL},
    {"zeroAheadMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(zero_ahead_bytes), MB, 0, 64, NULL, "1", "MB",
     "small writes that are flushed go over zeros, at most so many at a time ahead of a volume's data; 0: never", NULL},
    {"stageMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(stage_bytes), MB, 1, 1024, NULL, "16", "MB",
     "larger uploads wait in an unnamed file instead of in memory", NULL},
    {"poolMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(pool_bytes), MB, 4, 65536, NULL, "128", "MB",
     "memory for uploads under way, all together; answers that wait for slow clients get as much again", NULL},
    {"fileSizeLimitMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(file_limit_bytes), MB, 1, 2047, NULL, "256", "MB",
     "largest file that is taken", NULL},
    {"compress", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(compress), 0, 0, 0, "off|auto", "off", NULL,
     "store text as gzip when that saves a tenth", NULL},
    {"readMode", NULL, IN(VOLUME), OPTION_CHOICE, VOLUME(read_mode), 0, 0, 0, "local|proxy|redirect", "proxy", NULL,
     "what a read of a volume that another server has gets", NULL},
    {"read.redirect", NULL, IN(VOLUME), OPTION_BOOL, COMMON(read_redirect), 0, 0, 0, NULL, "true", NULL,
     "older form of -readMode: true is redirect, false is local", NULL},
    {"readCheck", NULL, IN(VOLUME), OPTION_CHOICE, COMMON(read_check), 0, 0, 0, "auto|always", "auto", NULL,
     "check the CRC of large files when they come from the disk, or at each read", NULL},
    {"compactionMBps", NULL, IN(VOLUME), OPTION_U64, VOLUME(vacuum_bytes_per_s), MB, 0, 1048576, NULL, "0", "MB/s",
     "bound of a vacuum's speed; 0: only that of -backgroundMBps", NULL},
    {"backgroundMBps", NULL, IN(VOLUME) | LIVE, OPTION_U64, VOLUME(background_bytes_per_s), MB, 0, 1048576, NULL, "0", "MB/s",
     "what repair, moves, vacuum and scrub together may take of each disk; 0: as much as does not hold clients up", NULL},
    {"scrubDays", NULL, IN(VOLUME) | LIVE, OPTION_DOUBLE, VOLUME(scrub_days), 0, 0, 3650, NULL, "14", "days",
     "read every record back from the disk within this time, and mend what is corrupt; 0: never", NULL},
    {"undoDays", NULL, IN(VOLUME), OPTION_DOUBLE, VOLUME(undo_days), 0, 0, 3650, NULL, "7", "days",
     "keep what is deleted, overwritten or dropped for `dfs undo`, while there is room; 0: keep nothing", NULL},
    {"asideHours", NULL, IN(VOLUME), OPTION_DOUBLE, VOLUME(aside_hours), 0, 0, 87600, NULL, "24", "hours",
     "keep a copy that is not needed any more for so long before it is removed", NULL},
    {"slowMs", NULL, IN(VOLUME) | SHARED | LIVE, OPTION_U32, VOLUME(slow_ms), 0, 0, 86400000, NULL, "1000", "ms",
     "log a request that takes so long, with what it waited for; 0: none", NULL},
    {"minFreeSpace", "minFreeSpacePercent", IN(VOLUME), OPTION_TEXT, COMMON(min_free), 0, 0, 0, NULL, "1", "percent|size",
     "below this much free space no more is written; percent, or a size such as 5GiB; one for all folders or one each", NULL},
    {"concurrentUploadLimitMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(upload_limit_bytes), MB, 0, 1048576, NULL, "0", "MB",
     "bodies of uploads under way, more wait for their turn; 0: bounded by -poolMB alone", NULL},
    {"inflightUploadDataTimeout", NULL, IN(VOLUME) | WAS_IGNORED, OPTION_DURATION, VOLUME(upload_wait_ms), 0, 0, 0, NULL, "60s",
     NULL, "how long an upload waits for its turn before it is answered 429", NULL},
    {"concurrentDownloadLimitMB", NULL, IN(VOLUME), OPTION_U64, VOLUME(download_limit_bytes), MB, 0, 1048576, NULL, "0", "MB",
     "bodies of downloads under way, more go to a replica or wait for their turn; 0: no bound", NULL},
    {"inflightDownloadDataTimeout", NULL, IN(VOLUME) | WAS_IGNORED, OPTION_DURATION, VOLUME(download_wait_ms), 0, 0, 0, NULL, "60s",
     NULL, "how long a download waits for its turn before it is answered 429", NULL},
    {"loops", NULL, IN(VOLUME), OPTION_U32, VOLUME(loops), 0, 0, VOLUME_LOOPS_MAX, NULL, "0", NULL,
     "threads that serve HTTP; 0: one for each core, at most 8", NULL},

    /* benchmark */
    {"server", "master", IN(BENCHMARK), OPTION_TEXT, BENCH(server), 0, 0, 0, NULL, "127.0.0.1:9333", "host:port[,host:port]",
     "the masters; -master is the same", check_addresses},
    {"c", NULL, IN(BENCHMARK), OPTION_U32, BENCH(concurrency), 0, 1, 10000, NULL, "16", NULL, "requests under way at once",
     NULL},
    {"n", NULL, IN(BENCHMARK), OPTION_U64, BENCH(count), 0, 1, 1e12, NULL, "1048576", NULL, "objects, all together", NULL},
    {"size", NULL, IN(BENCHMARK), OPTION_U64, BENCH(size_bytes), 0, 0, 2146435072, NULL, "1024", "bytes",
     "size of an object; up to 63 random bytes are added", NULL},
    {"list", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(list), 0, 0, 0, NULL, "", "file",
     "file of the ids that were written; empty: benchmark_list.txt in the system's folder for temporary files", NULL},
    {"write", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(write), 0, 0, 0, NULL, "true", NULL, "run the write phase", NULL},
    {"read", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(read), 0, 0, 0, NULL, "true", NULL, "run the read phase", NULL},
    {"writeOnly", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(write_only), 0, 0, 0, NULL, "false", NULL, "only the write phase",
     NULL},
    {"readOnly", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(read_only), 0, 0, 0, NULL, "false", NULL,
     "only the read phase, of the ids in -list", NULL},
    {"deletePercent", NULL, IN(BENCHMARK), OPTION_U32, BENCH(delete_percent), 0, 0, 100, NULL, "0", "percent",
     "delete this share of what was written, a second later", NULL},
    {"readSequentially", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(read_sequentially), 0, 0, 0, NULL, "false", NULL,
     "read the list once from front to end instead of at random", NULL},
    {"collection", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(collection), 0, 0, 0, NULL, "benchmark", "name",
     "collection to write to", check_collection},
    {"replication", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(replication), 0, 0, 0, NULL, "", "xyz",
     "replica placement; empty: the master's", check_replication},
    {"ttl", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(ttl), 0, 0, 0, NULL, "", "ttl", "time to live of what is written",
     check_ttl},
    {"disk", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(disk), 0, 0, 0, NULL, "", "type", "disk type to write to", NULL},
    {"fsync", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(fsync), 0, 0, 0, NULL, "false", NULL,
     "ask for each write to be on the disk before it is answered", NULL},
    {"assignBatch", NULL, IN(BENCHMARK), OPTION_U32, BENCH(assign_batch), 0, 1, 10000, NULL, "1", NULL,
     "ids that one assign brings", NULL},
    {"loops", NULL, IN(BENCHMARK), OPTION_U32, BENCH(loops), 0, 0, 64, NULL, "0", NULL,
     "threads of the client; 0: one for each two cores, at most 4", NULL},
    {"seed", NULL, IN(BENCHMARK), OPTION_U64, BENCH(seed), 0, 0, 0, NULL, "0", NULL, "of the order of reads; 0: a random one", NULL},
    {"precise", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(precise), 0, 0, 0, NULL, "false", NULL,
     "three decimals in the times", NULL},
    {"json", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(json), 0, 0, 0, NULL, "", "file", "write the report there as JSON too", NULL},
    {"csv", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(csv), 0, 0, 0, NULL, "", "file", "write the seconds there as CSV", NULL},
    {"svg", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(svg), 0, 0, 0, NULL, "", "file", "draw the run there", NULL},
    {"label", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(label), 0, 0, 0, NULL, "", "text", "name of the run in reports and pictures",
     NULL},
    {"idleWait", NULL, IN(BENCHMARK), OPTION_DURATION, BENCH(idle_wait_ms), 0, 0, 0, NULL, "0", NULL,
     "wait so long at most for the disk to come to rest at the end; 0: not at all", NULL},
    {"usePublicUrl", NULL, IN(BENCHMARK), OPTION_BOOL, BENCH(use_public_url), 0, 0, 0, NULL, "false", NULL,
     "reach volume servers at their public address", NULL},
    {"timeout", NULL, IN(BENCHMARK), OPTION_DURATION, BENCH(timeout_ms), 0, 0, 0, NULL, "60s", NULL, "bound of one request", NULL},
    {"cpuprofile", NULL, IN(BENCHMARK), OPTION_TEXT, BENCH(cpuprofile), 0, 0, 0, NULL, "", "file",
     "write the client's CPU time there", NULL},

    /* modes of the benchmark */
    {"master", "server", IN_MODES & ~(IN(OBJECTS) | IN(CLEANUP)), OPTION_TEXT, MODE(masters), 0, 0, 0, NULL, "127.0.0.1:9333",
     "host:port[,host:port]", "the masters", check_addresses},
    {"master", "server", IN(OBJECTS) | IN(CLEANUP), OPTION_TEXT, MODE(masters_of_run), 0, 0, 0, NULL, "", "host:port[,host:port]",
     "the masters; empty: those of the run whose objects are read or deleted, else 127.0.0.1:9333", check_addresses_or_none},
    {"t", NULL, IN_LISTED, OPTION_U32, MODE(slots), 0, 1, 10000, NULL, "16", NULL, "requests under way at once", NULL},
    {"b", NULL, IN(OBJECTS), OPTION_BYTES, MODE(block_bytes), 0, 1, 2146435072, NULL, "4m", "size", "bytes of one request", NULL},
    {"o", NULL, IN(OBJECTS), OPTION_BYTES, MODE(object_bytes), 0, 0, 2146435072, NULL, "0", "size",
     "size of an object, written whole and read in requests of -b; 0: that of -b", NULL},
    {"max-objects", NULL, IN(OBJECTS), OPTION_U64, MODE(max_objects), 0, 0, 1e12, NULL, "0", NULL,
     "write no more than this many; 0: as many as there is time for", NULL},
    {"no-cleanup", NULL, IN(OBJECTS), OPTION_BOOL, MODE(no_cleanup), 0, 0, 0, NULL, "false", NULL,
     "leave what was written, for seq and rand", NULL},
    {"rw", NULL, IN(RECORDS), OPTION_CHOICE, MODE(rw), 0, 0, 0, "read|write|randread|randwrite|randrw", "read", NULL,
     "write: new needles, in order; randwrite: overwrites of needles that were laid out before", NULL},
    {"bs", NULL, IN(RECORDS), OPTION_BYTES, MODE(record_bytes), 0, 1, 67108864, NULL, "4k", "size",
     "bytes of a record, which is what one request moves", NULL},
    {"needle", NULL, IN(RECORDS), OPTION_BYTES, MODE(needle_bytes), 0, 0, 67108864, NULL, "0", "size",
     "for read and randread: needles of this size, of which a record is a range; 0: each record is a needle", NULL},
    {"numjobs", NULL, IN(RECORDS), OPTION_U32, MODE(jobs), 0, 1, 1024, NULL, "1", NULL,
     "jobs, each with one request under way and records of its own", NULL},
    {"size", NULL, IN(RECORDS), OPTION_BYTES, MODE(file_bytes), 0, 1, 1e15, NULL, "64m", "size", "bytes of the records of each job",
     NULL},
    {"runtime", NULL, IN(RECORDS), OPTION_DURATION, MODE(record_runtime_ms), 0, 0, 0, NULL, "30s", NULL,
     "how long; 0: each record once; write ends when every record was written", NULL},
    {"rwmixread", NULL, IN(RECORDS), OPTION_U32, MODE(read_percent), 0, 0, 100, NULL, "50", "percent", "share of reads in randrw",
     NULL},
    {"ops", NULL, IN(RECORDS), OPTION_BOOL, MODE(ops), 0, 0, 0, NULL, "false", NULL,
     "write, rewrite, read, reread, random read, random write and mixed, each record once, in operations a second", NULL},
    {"r", NULL, IN(RECORDS), OPTION_U64, MODE(ops_record_bytes), 1024, 0, 65536, NULL, "0", "KiB",
     "with -ops: size of a record; 0: that of -bs", NULL},
    {"procs", NULL, IN(RECORDS), OPTION_TEXT, MODE(processes), 0, 0, 0, NULL, "", "int[,int]",
     "a grid: the run once for each of these numbers of jobs", NULL},
    {"clients", NULL, IN(RECORDS), OPTION_TEXT, MODE(clients), 0, 0, 0, NULL, "", "host:port[,host:port]",
     "a grid: the run by one, two, four .. of these agents, and by all", NULL},
    {"no-cleanup", NULL, IN(RECORDS), OPTION_BOOL, MODE(no_cleanup), 0, 0, 0, NULL, "false", NULL,
     "leave what was written, for `benchmark cleanup`", NULL},
    {"listen", NULL, IN(AGENT), OPTION_TEXT, MODE(listen), 0, 0, 0, NULL, "127.0.0.1:9340", "address:port",
     "where to wait for `dfs benchmark records -clients`; whoever reaches it may start a load: nobody is asked who he is", NULL},
    {"listenToAll", NULL, IN(AGENT), OPTION_BOOL, MODE(listen_to_all), 0, 0, 0, NULL, "false", NULL,
     "let -listen be 0.0.0.0 or [::], an address of every network", NULL},
    {"show-time", NULL, IN(OBJECTS), OPTION_BOOL, MODE(show_time), 0, 0, 0, NULL, "false", NULL,
     "the time of day in front of each line of the table", NULL},
    {"sizeMedian", NULL, IN(MIX), OPTION_BYTES, MODE(size_median_bytes), 0, 1, 1073741824, NULL, "16k", "size",
     "half of the objects are smaller; their sizes are log-normal", NULL},
    {"sizeSigma", NULL, IN(MIX), OPTION_DOUBLE, MODE(size_sigma), 0, 0, 5, NULL, "1", NULL,
     "deviation of the sizes' logarithm; 0: all of -sizeMedian", NULL},
    {"sizes", NULL, IN(MIX), OPTION_TEXT, MODE(sizes), 0, 0, 0, NULL, "", "file",
     "sizes from a file instead, a line `BYTES WEIGHT` for each", NULL},
    {"mix", NULL, IN(MIX), OPTION_TEXT, MODE(shares), 0, 0, 0, NULL, "70:25:5", "read:write:delete", "shares of the requests", NULL},
    {"zipf", NULL, IN(MIX), OPTION_DOUBLE, MODE(zipf), 0, 0, 5, NULL, "0.99", NULL,
     "exponent of the popularity of what is read; 0: all alike", NULL},
    {"rate", NULL, IN(MIX), OPTION_DOUBLE, MODE(rate), 0, 0, 1e7, NULL, "0", "requests/s",
     "begin this many a second, whatever the answers do, and count their waiting; 0: as fast as -t allows", NULL},
    {"runtime", NULL, IN(MIX), OPTION_DURATION, MODE(runtime_ms), 0, 0, 0, NULL, "30s", NULL, "how long", NULL},
    {"n", NULL, IN(MIX), OPTION_U64, MODE(preload), 0, 0, 1e9, NULL, "1000", NULL, "objects written before the clock starts", NULL},
    {"run-name", NULL, IN_LISTED, OPTION_TEXT, MODE(run_name), 0, 0, 0, NULL, "default", "name",
     "whose objects: runs of different names never touch each other's", check_run_name},
    {"all", NULL, IN(CLEANUP), OPTION_BOOL, MODE(all_runs), 0, 0, 0, NULL, "false", NULL,
     "the objects of all runs that have ended, and of the last plain `dfs benchmark`", NULL},
    {"list", NULL, IN(CLEANUP), OPTION_TEXT, MODE(plain_list), 0, 0, 0, NULL, "", "file",
     "the objects of the plain `dfs benchmark` that had this -list", NULL},
    {"run-name", NULL, IN(RECORDS), OPTION_TEXT, MODE(records_name), 0, 0, 0, NULL, "", "name",
     "under which `benchmark cleanup` finds what the run left; empty: a name of its own, which it tells", check_run_name_or_none},
    {"listDir", NULL, IN_LISTED | IN(RECORDS), OPTION_TEXT, MODE(list_dir), 0, 0, 0, NULL, "", "folder",
     "where the lists of runs are; empty: ~/.cache/dfs/bench", NULL},
    {"no-verify", NULL, IN_LOADS, OPTION_BOOL, MODE(no_verify), 0, 0, 0, NULL, "false", NULL,
     "do not compare what is read with what was written", NULL},
    {"seed", NULL, IN_LOADS, OPTION_U64, MODE(seed), 0, 0, 0, NULL, "0", NULL, "of contents and choices; 0: a random one", NULL},
    {"collection", NULL, IN_LOADS, OPTION_TEXT, MODE(collection), 0, 0, 0, NULL, "benchmark", "name", "collection to write to",
     check_collection},
    {"replication", NULL, IN_LOADS, OPTION_TEXT, MODE(replication), 0, 0, 0, NULL, "", "xyz",
     "replica placement; empty: the master's", check_replication},
    {"fsync", NULL, IN_LOADS, OPTION_BOOL, MODE(fsync), 0, 0, 0, NULL, "false", NULL,
     "ask for each write to be on the disk before it is answered", NULL},
    {"json", NULL, IN_LOADS, OPTION_TEXT, MODE(json), 0, 0, 0, NULL, "", "file", "write the report there as JSON too", NULL},
    {"csv", NULL, IN_LOADS, OPTION_TEXT, MODE(csv), 0, 0, 0, NULL, "", "file", "write the seconds there as CSV", NULL},
    {"svg", NULL, IN_LOADS, OPTION_TEXT, MODE(svg), 0, 0, 0, NULL, "", "file", "draw the run there", NULL},
    {"label", NULL, IN_LOADS, OPTION_TEXT, MODE(label), 0, 0, 0, NULL, "", "text", "name of the run in reports and pictures", NULL},
    {"idleWait", NULL, IN_LOADS, OPTION_DURATION, MODE(idle_wait_ms), 0, 0, 0, NULL, "10s", NULL,
     "wait so long at most for the disk to come to rest at the end; 0: not at all", NULL},
    {"loops", NULL, IN_MODES, OPTION_U32, MODE(loops), 0, 0, 64, NULL, "0", NULL,
     "threads of the client; 0: one for each two cores, at most 4", NULL},
    {"usePublicUrl", NULL, IN_MODES, OPTION_BOOL, MODE(use_public_url), 0, 0, 0, NULL, "false", NULL,
     "reach volume servers at their public address", NULL},
    {"timeout", NULL, IN_MODES, OPTION_DURATION, MODE(timeout_ms), 0, 0, 0, NULL, "60s", NULL, "bound of one request", NULL},

    /* certificates */
    {"days", NULL, IN(CERT), OPTION_U32, COMMON(cert_days), 0, 1, 3650, NULL, "825", "days", "how long they are valid", NULL},

    /* pictures of the benchmark */
    {"svg", NULL, IN(PLOT), OPTION_TEXT, PLOT(svg), 0, 0, 0, NULL, "", "file", "draw the runs there", NULL},
    {"png", NULL, IN(PLOT), OPTION_TEXT, PLOT(png), 0, 0, 0, NULL, "", "file", "the same as PNG, made by rsvg-convert", NULL},
    {"csv", NULL, IN(PLOT), OPTION_TEXT, PLOT(csv), 0, 0, 0, NULL, "", "file", "write the seconds of one run there as CSV", NULL},

    /* tools */
    {"master", "server", IN_TOOLS | IN_ADMIN, OPTION_TEXT, TOOL(server), 0, 0, 0, NULL, "127.0.0.1:9333", "host:port[,host:port]",
     "the masters", check_addresses},
    {"dir", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(dir), 0, 0, 0, NULL, "", "folder", "upload all files below it", NULL},
    {"include", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(include), 0, 0, 0, NULL, "", "pattern",
     "with -dir: only files whose name matches", NULL},
    {"dir", NULL, IN(DOWNLOAD), OPTION_TEXT, TOOL(into), 0, 0, 0, NULL, ".", "folder", "where the files go; made if need be", NULL},
    {"list", NULL, IN(DOWNLOAD), OPTION_TEXT, TOOL(list), 0, 0, 0, NULL, "", "file",
     "fetch the files that upload has printed there, under their paths", NULL},
    {"overwrite", NULL, IN(DOWNLOAD), OPTION_BOOL, TOOL(overwrite), 0, 0, 0, NULL, "false", NULL,
     "do not keep another file of the same name as NAME.~1~", NULL},
    {"allowStale", NULL, IN(DOWNLOAD), OPTION_BOOL, TOOL(allow_stale), 0, 0, 0, NULL, "false", NULL,
     "if no current replica responds, save a stale one's bytes, with a warning", NULL},
    {"replication", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(replication), 0, 0, 0, NULL, "", "xyz", "replica placement",
     check_replication},
    {"collection", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name", "collection to write to",
     check_collection},
    {"dataCenter", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(data_center), 0, 0, 0, NULL, "", "name", "data center to write to", NULL},
    {"ttl", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(ttl), 0, 0, 0, NULL, "", "ttl", "time to live", check_ttl},
    {"disk", NULL, IN(UPLOAD), OPTION_TEXT, TOOL(disk), 0, 0, 0, NULL, "", "type", "disk type to write to", NULL},
    {"maxMB", NULL, IN(UPLOAD), OPTION_U64, TOOL(max_bytes), MB, 0, 2047, NULL, "4", "MB",
     "cut larger files into chunks of this size; 0: never", NULL},
    {"fsync", NULL, IN(UPLOAD), OPTION_BOOL, TOOL(fsync), 0, 0, 0, NULL, "false", NULL,
     "ask for each write to be on the disk before it is answered", NULL},
    {"usePublicUrl", NULL, IN(UPLOAD) | IN(DOWNLOAD) | IN(DELETE), OPTION_BOOL, TOOL(use_public_url), 0, 0, 0, NULL, "false", NULL,
     "reach volume servers at their public address", NULL},
    {"timeout", NULL, IN_TOOLS, OPTION_DURATION, TOOL(timeout_ms), 0, 0, 0, NULL, "60s", NULL, "bound of one request", NULL},
    {"timeout", NULL, IN_ADMIN, OPTION_DURATION, TOOL(status_timeout_ms), 0, 0, 0, NULL, "5s", NULL,
     "how long to wait for the masters to tell their status", NULL},
    {"json", NULL, IN_ADMIN, OPTION_BOOL, TOOL(json), 0, 0, 0, NULL, "false", NULL, "print JSON instead of sentences", NULL},
    {"watch", NULL, IN(STATUS), OPTION_BOOL, TOOL(watch), 0, 0, 0, NULL, "false", NULL,
     "look again every 2 s until interrupted; a pipe gets only changes", NULL},
    {"now", NULL, IN(CLUSTER), OPTION_BOOL, TOOL(now), 0, 0, 0, NULL, "false", NULL,
     "with repair: wait no longer for the volume servers that are away", NULL},
    {"apply", NULL, IN(BALANCE), OPTION_BOOL, TOOL(apply), 0, 0, 0, NULL, "false", NULL, "make the moves that it lists", NULL},
    {"cancel", NULL, IN(BALANCE) | IN(DRAIN), OPTION_BOOL, TOOL(cancel), 0, 0, 0, NULL, "false", NULL,
     "call it off; what was moved stays where it is", NULL},
    {"wait", NULL, IN(DRAIN), OPTION_BOOL, TOOL(wait), 0, 0, 0, NULL, "true", NULL,
     "stay until the server may be stopped; the masters go on either way", NULL},
    {"collection", NULL, IN(UNDO) | IN(PURGE), OPTION_TEXT, TOOL(collection), 0, 0, 0, NULL, "", "name",
     "the volumes of this collection, instead of single files", NULL},
    {"since", NULL, IN(UNDO), OPTION_TEXT, TOOL(since), 0, 0, 0, NULL, "", "time",
     "what was deleted, overwritten or dropped from then on: 14:00, 2026-12-24T14:00, 30m, 2h, 3d", NULL},
    {"all", NULL, IN(PURGE), OPTION_BOOL, TOOL(purge_all), 0, 0, 0, NULL, "false", NULL, "all volumes of the store", NULL},
    {"dry", "dryRun", IN(UNDO) | IN(PURGE), OPTION_BOOL, TOOL(dry_run), 0, 0, 0, NULL, "false", NULL, "only say what it would do",
     NULL},
    {"dryRun", NULL, IN(ACCEPT), OPTION_BOOL, TOOL(dry_run), 0, 0, 0, NULL, "false", NULL,
     "only say what may be missing or back", NULL},
    {"file", NULL, IN(KEY), OPTION_TEXT, COMMON(key_file), 0, 0, 0, NULL, "cluster.key", "file", "the key file", NULL},

    /* tools for the files of volumes */
    {"master", "server", IN(BACKUP), OPTION_TEXT, FILES(masters), 0, 0, 0, NULL, "127.0.0.1:9333", "host:port[,host:port]",
     "the masters", check_addresses},
    {"verify", NULL, IN(BACKUP), OPTION_BOOL, FILES(verify), 0, 0, 0, NULL, "false", NULL,
     "also compare what earlier runs have brought, and fetch again what differs or has rotted", NULL},
    {"prune", NULL, IN(BACKUP), OPTION_BOOL, FILES(prune), 0, 0, 0, NULL, "false", NULL,
     "remove the volumes that the store no longer has", NULL},
    {"dir", NULL, IN(RESTORE), OPTION_TEXT, FILES(dirs), 0, 0, 0, NULL, "", "folder[,folder]", "the data folders to fill", NULL},
    {"mdir", NULL, IN(RESTORE), OPTION_TEXT, FILES(master_dir), 0, 0, 0, NULL, "", "folder",
     "the folder of the first master; empty: the first of -dir, or none with -volumes", NULL},
    {"volumes", NULL, IN(RESTORE) | IN(CHECK) | IN(FIX) | IN(EXPORT) | IN(SHOW), OPTION_TEXT, FILES(volumes), 0, 0, 0, NULL, "", "list",
     "only these volumes, such as 3,7-12", volume_choice_check},
    {"rows", NULL, IN(SHOW), OPTION_BOOL, FILES(rows), 0, 0, 0, NULL, "false", NULL, "list the rows of the index", NULL},

    /* what deployments of SeaweedFS pass and dfs does not need */
#define IGNORED_AS(name, alias, scope, why) {name, alias, scope, OPTION_IGNORED, 0, 0, 0, 0, NULL, NULL, NULL, why, NULL}
#define IGNORED(name, scope, why) IGNORED_AS(name, NULL, scope, why)
/* Boolean in SeaweedFS: the word after it is not its value. */
#define IGNORED_FLAG_AS(name, alias, scope, why) {name, alias, scope, OPTION_IGNORED, 0, 0, 0, 0, NULL, "false", NULL, why, NULL}
#define IGNORED_FLAG(name, scope, why) IGNORED_FLAG_AS(name, NULL, scope, why)
    IGNORED_FLAG("raftBootstrap", IN(MASTER), "masters found their group by themselves"),
    IGNORED_FLAG("raftHashicorp", IN(MASTER), "dfs has one consensus of its own"),
    IGNORED_FLAG("resumeState", IN(MASTER), "the state is always resumed"),
    IGNORED("heartbeatInterval", IN(MASTER), "it is a tenth of electionTimeout"),
    IGNORED_FLAG("telemetry", IN(MASTER), "dfs reports to nobody"),
    IGNORED("telemetry.url", IN(MASTER), "dfs reports to nobody"),
    IGNORED("maxParallelVacuumPerServer", IN(MASTER), "each disk vacuums one volume at a time"),
    IGNORED("vacuumDeleteEmptyAfterSeconds", IN(MASTER), "empty volumes are kept"),
    IGNORED_AS("metrics.address", "master.metrics.address", IN_DAEMONS, "metrics are fetched, not pushed"),
    IGNORED_AS("metrics.intervalSeconds", "master.metrics.intervalSeconds", IN_DAEMONS, "metrics are fetched, not pushed"),
    IGNORED("memprofile", IN_DAEMONS, "there is no garbage collector to look at"),
    IGNORED("maxCpu", IN_DAEMONS | IN(BENCHMARK), "use -loops"),
    IGNORED_FLAG("debug", IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS, "use -logLevel=debug"),
    IGNORED("debug.port", IN_DAEMONS, "no other port is opened"),
    IGNORED("cacheMB", IN(VOLUME), "the page cache is the only one"),
    IGNORED("tags", IN(VOLUME), "folders have no tags"),
    IGNORED("index.leveldbTimeout", IN(VOLUME), "maps stay open"),
    IGNORED_FLAG_AS("images.fix.orientation", "fixJpgOrientation", IN(VOLUME), "bytes are stored as they are sent"),
    IGNORED_FLAG("cache.enable", IN(VOLUME), "the page cache is the cache"),
    IGNORED_FLAG("hasSlowRead", IN(VOLUME), "slow reads never hold others up"),
    IGNORED("readBufferSizeMB", IN(VOLUME), "large files are sent without a buffer"),
    IGNORED("maintenanceMBps", IN(VOLUME), "use -backgroundMBps"),
    IGNORED_FLAG("pprof", IN(VOLUME), "use perf"),
    IGNORED_FLAG_AS("allowUntrustedRemoteEndpoints", "volume.allowUntrustedRemoteEndpoints", IN(VOLUME),
                    "dfs connects to no address from a request"),
#undef IGNORED_FLAG
#undef IGNORED_FLAG_AS
#undef IGNORED
#define REFUSED(name, scope, why) {name, NULL, scope, OPTION_REFUSED, 0, 0, 0, 0, NULL, NULL, NULL, why, NULL}
    REFUSED("filer", IN(SERVER), "dfs has no filer; SeaweedFS's can stand on a dfs master"),
    REFUSED("s3", IN(SERVER), "dfs has no S3 gateway; SeaweedFS's can stand on a dfs master"),
    REFUSED("iam", IN(SERVER), "dfs has none"),
    REFUSED("webdav", IN(SERVER), "dfs has none"),
    REFUSED("sftp", IN(SERVER), "dfs has none"),
    REFUSED("mq.broker", IN(SERVER), "dfs has none"),
    REFUSED("mq.agent", IN(SERVER), "dfs has none"),
    REFUSED("secure.secret", IN_DAEMONS | IN(BENCHMARK) | IN_TOOLS, "ps would show it: set jwt.signing.key in security.toml"),
#undef REFUSED
};
const size_t option_count = ARRAY_LEN(option_table);

const struct command command_table[CMD_COUNT] = {
    [CMD_SERVER] = {"server", NULL, "a master and a volume server in one process",
                    "dfs server -dir ./data -master.volumeSizeLimitMB 1024", false},
    [CMD_MASTER] = {"master", NULL, "a master: ids, places, volumes",
                    "dfs master -mdir ./master -ip 127.0.0.1 -port 9333", false},
    [CMD_VOLUME] = {"volume", NULL, "a volume server: the bytes",
                    "dfs volume -dir /disk1,/disk2 -master 127.0.0.1:9333 -port 8080", false},
    [CMD_CONFIG] = {"config check", "[server | master | volume]",
                    "list all mistakes in a daemon's options, or each value with its source",
                    "dfs config check -conf /etc/dfs/dfs.ini", false},
    [CMD_BENCHMARK] = {"benchmark", NULL, "write objects, read them back, verify and report",
                       "dfs benchmark -server 127.0.0.1:9333 -size 1000000 -n 40000\n\n"
                       "other loads, each with options of its own (dfs benchmark objects -h):\n"
                       "  dfs benchmark objects|cleanup|mix|records|agent|plot", false},
    [CMD_OBJECTS] = {"benchmark objects", "SECONDS write|seq|rand", "write or read large objects, a line a second",
                     "dfs benchmark objects 10 write -no-cleanup -run-name a", true},
    [CMD_CLEANUP] = {"benchmark cleanup", NULL, "delete what runs of the benchmark left",
                     "dfs benchmark cleanup -run-name a", true},
    [CMD_MIX] = {"benchmark mix", NULL, "reads, writes and deletes of objects of many sizes",
                 "dfs benchmark mix -rate 2000 -runtime 60s", true},
    [CMD_RECORDS] = {"benchmark records", NULL, "small reads and writes in a file system benchmark's patterns",
                     "dfs benchmark records -rw randread -bs 4k -numjobs 16 -size 64m -runtime 60s", true},
    [CMD_AGENT] = {"benchmark agent", NULL, "one of several clients of `benchmark records -clients`",
                   "dfs benchmark agent -listen 127.0.0.1:9340 -master 127.0.0.1:9333", true},
    [CMD_PLOT] = {"benchmark plot", "REPORT.json ...", "draw reports of the benchmark, on top of one another",
                  "dfs benchmark plot a.json b.json -svg out.svg", true},
    [CMD_UPLOAD] = {"upload", "[FILE ...]", "store files and print their ids as JSON",
                    "dfs upload -master 127.0.0.1:9333 picture.jpg", false},
    [CMD_DOWNLOAD] = {"download", "FID ...", "fetch files by id",
                      "dfs download -master 127.0.0.1:9333 -dir . 3,01637037d6", false},
    [CMD_DELETE] = {"delete", "FID ...", "delete files by id", "dfs delete -master 127.0.0.1:9333 3,01637037d6", false},
    [CMD_STATUS] = {"status", NULL, "say whether the files are safe, what is wrong, and what to do",
                    "dfs status -master 127.0.0.1:9333", false},
    [CMD_UNDO] = {"undo", "[FID ...]", "bring back deleted or overwritten files, or a dropped collection",
                  "dfs undo -master 127.0.0.1:9333 -since 14:00 -dry", true},
    [CMD_PURGE] = {"purge", "[FID ...]", "remove for good what `dfs undo` could bring back",
                   "dfs purge -master 127.0.0.1:9333 3,01637037d6", true},
    [CMD_CLUSTER] = {"cluster",
                     "status | repair -now | scrub SERVER ID | clear-disk SERVER ID | remove MASTER | add MASTER | "
                     "transfer [MASTER]",
                     "show masters and copies, change the masters or their leader",
                     "dfs cluster status -master 127.0.0.1:9333,127.0.0.1:9334,127.0.0.1:9335", true},
    [CMD_BALANCE] = {"balance", NULL, "even out the bytes on the volume servers; a dry run without -apply",
                     "dfs balance -master 127.0.0.1:9333 -apply", false},
    [CMD_DRAIN] = {"volume drain", "SERVER", "move all copies off a volume server",
                   "dfs volume drain -master 127.0.0.1:9333 127.0.0.1:8080", true},
    [CMD_ACCEPT] = {"volume accept", "ID SERVER", "go on with an old copy of a volume whose others are lost",
                    "dfs volume accept -master 127.0.0.1:9333 7 127.0.0.1:8080", true},
    [CMD_BACKUP] = {"backup", "BACKUP", "fetch what is new of every volume into a folder, and check it",
                    "dfs backup -master 127.0.0.1:9333 /backup/dfs", true},
    [CMD_RESTORE] = {"restore", "BACKUP", "make a new store of a backup", "dfs restore /backup/dfs -dir ./data", true},
    [CMD_CHECK] = {"check", "FOLDER|FILE ...", "verify volumes that no server has open", "dfs check ./data", true},
    [CMD_FIX] = {"fix", "FOLDER|FILE ...", "mend their indexes and torn ends", "dfs fix ./data/7.dat", true},
    [CMD_EXPORT] = {"export", "FOLDER|FILE ...", "write their files as tar", "dfs export ./data > files.tar", true},
    [CMD_SHOW] = {"show", "FOLDER|FILE [FID ...]", "describe them, their rows and records",
                  "dfs show ./data 3,01637037d6", true},
    [CMD_CERT] = {"cert", "HOST[,HOST ...] ...", "make certificates for nodes, this machine first, and switch TLS on",
                  "dfs cert 10.0.0.1 10.0.0.2 node3.example,10.0.0.3", true},
    [CMD_KEY] = {"key", "new | add | drop", "make the key between the servers, or exchange it",
                 "dfs key new -file /etc/dfs/cluster.key", true},
};
