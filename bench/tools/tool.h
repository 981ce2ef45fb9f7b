/* `dfs upload`, `dfs download`, `dfs cluster` and their like: small clients of a running store.  Used by conf only. */
#ifndef DFS_BENCH_TOOLS_TOOL_H
#define DFS_BENCH_TOOLS_TOOL_H

#include <stdbool.h>
#include <stdint.h>

struct tool_options {
    const char *server;      /* masters, comma list */
    const char *dir;         /* upload: folder to walk, or "" */
    const char *into;        /* download: folder where files go; of its own, since the two have different defaults */
    const char *list;        /* download: a file with what upload has printed, or "" */
    const char *include;     /* upload -dir: pattern of names, as fnmatch(3) */
    const char *replication, *collection, *data_center, *ttl, *disk;
    uint64_t max_bytes;      /* upload: larger files are cut into chunks of this size; 0 = never */
    const char *since;       /* undo */
    bool purge_all;
    bool use_public_url;
    bool fsync, overwrite, allow_stale;
    uint32_t timeout_ms;
    uint32_t status_timeout_ms; /* from here on: status, cluster, balance, volume drain, volume accept */
    bool json, now, apply, cancel, wait, watch, dry_run;
};

/* Defaults.  The texts are static. */
void tool_options_init(struct tool_options *o);

/* Each blocks, prints JSON or names on standard output and one line on standard error for each failure, and returns the exit
 * status.  argv: files (upload) or file ids (download, delete). */
int tool_upload(const struct tool_options *o, int argc, char **argv);
int tool_download(const struct tool_options *o, int argc, char **argv);
int tool_delete(const struct tool_options *o, int argc, char **argv);
/* 0 fine, 1 at risk, 2 something cannot be read. */
int tool_status(const struct tool_options *o);
/* argv: "status", "repair", or "remove", "add" or "transfer" and a master.  The status of a cluster that works but needs an
 * operator is 3. */
int tool_cluster(const struct tool_options *o, int argc, char **argv);
/* Orders about copies; they print the leader's words.  argv: a server (drain); a volume and a server (accept). */
int tool_balance(const struct tool_options *o);
int tool_repair(const struct tool_options *o);
/* dfs cluster scrub SERVER ID, and clear-disk SERVER ID; argv holds those two words.  They return the exit status. */
int tool_scrub(const struct tool_options *o, int argc, char **argv);
int tool_clear_disk(const struct tool_options *o, int argc, char **argv);
int tool_drain(const struct tool_options *o, int argc, char **argv);
int tool_accept(const struct tool_options *o, int argc, char **argv);

#endif
