/* Adds, removes and replaces the data directories of a running server: see DESIGN.md.  All changes run one after the other on one
 * thread, because they wait for disks. */
#ifndef DFS_VOLUME_DISKS_DISKS_H
#define DFS_VOLUME_DISKS_DISKS_H

#include "volume/base/dir_reload.h"
#include "volume/engine/store_directories.h"
#include "volume/http/handlers.h"

struct discovery;
struct disks;
struct jsonw;

/* All of it is borrowed until disks_free(). */
struct disks_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct fence *fence;
    struct sets *sets;
    struct scrub *scrub;
    struct auto_vacuum *auto_vacuum;
    struct heartbeat *heartbeat;
    struct holder *holder;
};

/* Call it before the store is opened.  It sets so->released_uuids for the directories that are missing, or whose replacement is
 * pending.  `found` is borrowed until disks_free(); if it is NULL, no directory counts as missing and no records are kept.  Blocks.
 * DFS_ENOMEM; *out must be freed after an error too. */
int disks_new(struct store_options *so, const struct discovery *found, struct disks **out);
/* Call it after store_load_start(), and before the control loop runs disks_watch().  Blocks.  DFS_ENOMEM, DFS_ENOTHREAD. */
int disks_start(struct disks *d, const struct disks_deps *deps);
/* Begins to look for new disks.  Control loop. */
void disks_watch(struct disks *d);
/* Waits for the change in progress, and accepts no more.  The control loop must still run.  NULL is allowed. */
void disks_stop(struct disks *d);
/* After the control loop has ended, and before it is freed.  NULL is allowed. */
void disks_free(struct disks *d);

/* Whether the server waits for a directory that was missing at the start; `why` is then a clause.  Any thread. */
bool disks_is_missing(struct disks *d, uint32_t index, char why[DIR_WHY_MAX]);

/* If the slot's directory was rolled back, returns the Unix time of the newest write that it is known to have lost, and otherwise
 * 0. Any thread. */
uint64_t disks_lost_write_ns(const struct disks *d, uint32_t index);

/* Why `dfs disk replace` rejects a directory, in the order of its checks. */
enum replace_obstacle {
    REPLACE_ALLOWED,
    REPLACE_HAS_STATE,      /* of the master or a gateway */
    REPLACE_ONLY_DIR,       /* no other directory works */
    REPLACE_UNKNOWN_MOUNT,  /* the server could not recognize the new disk */
    REPLACE_WORKS,          /* and holds data; -force overrules this and the rest */
    REPLACE_NEEDED_REPLICA, /* it may be the only current one */
    REPLACE_NEEDED_SHARD,
    REPLACE_UNSERVED, /* it has volumes that the server does not serve */
    REPLACE_NO_MEMORY,
};

/* Makes the command's checks, except that it does not ask other servers whether a shard is needed.  Any thread; does not block. */
enum replace_obstacle disks_replace_obstacle(struct disks *d, uint32_t index);
/* Whether the directory contains that of the master or a gateway.  Any thread. */
bool disks_has_state(const struct disks *d, uint32_t index);

/* Returns what the start has found, or NULL.  Any thread. */
const struct discovery *disks_discovery(const struct disks *d);
/* Adds the members of net/health/dir_history.h to an open object.  Any thread. */
void disks_put_history(const struct disks *d, struct jsonw *w);
/* Reads what that needs from the open store.  Call it once, before the first report.  Blocks. */
void disks_read_history(struct disks *d, struct store *store);

/* volume_server_reload_dirs(). */
void disks_reload(struct disks *d, struct dir_reload *r);

/* POST /disk/replace and POST /disk/clear.  An HTTP loop. */
void disks_replace_request(struct disks *d, struct http_req *r);
void disks_clear_request(struct disks *d, struct http_req *r);

#endif
