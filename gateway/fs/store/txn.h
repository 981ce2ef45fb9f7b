/* What the transactions of a file system's holder share: the holder's state, a transaction's context, and its inodes.
 *
 * Unless it says otherwise, a function in this directory that returns int returns 0, a negative DFS_E* code, or a positive errno
 * value, with which the call is rejected.  After an error it may have written rows, so the caller must fail the transaction.  What
 * it returns is in the transaction's arena.  Everything runs on the gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_TXN_H
#define DFS_GATEWAY_FS_STORE_TXN_H

#include <sys/stat.h>

#include "gateway/fs/store/closing_locks.h"
#include "gateway/fs/store/collections.h"
#include "gateway/fs/store/directory_leases.h"
#include "gateway/fs/store/feed.h"
#include "gateway/fs/store/leases.h"
#include "gateway/fs/store/lock_queue.h"
#include "gateway/fs/store/open_files.h"
#include "gateway/fs/store/periods.h"
#include "gateway/fs/store/rows.h"
#include "gateway/fs/store/sharing.h"
#include "gateway/fs/store/store.h"
#include "gateway/fs/store/tenants.h"
#include "gateway/fs/store/unnamed_files.h"
#include "gateway/service/readers.h"
#include "gateway/service/sweep.h"
#include "gateway/service/txn.h"
#include "needle/err.h"
#include "net/load/rate_limit.h"
#include "net/load/tenant_load.h"

/* An ObjectCall has failed with the S3 error in its object_result.  Its writes are discarded, but the Result has no error. */
#define FS_OBJECT_REJECTED ENOMSG

enum fs_job {
    FS_JOB_GRANTS,
    FS_JOB_GARBAGE,
    FS_JOB_CLIENTS,
    FS_JOB_REMOVAL,
    FS_JOB_SPACE,
    FS_JOB_SUBVOLUMES,
    FS_JOB_SUBVOLUME_SURVEY,
    FS_JOB_SUBVOLUME_TRASH,
    FS_JOB_UPLOADS,
    FS_JOB_PLANS
};

/* When each client was heard last.  The times are those of clock_mono_ms(). */
struct fs_hearing {
    struct fs_heard *clients; /* in the order of their ids */
    uint32_t count, cap;
    uint64_t since_ms; /* no client has been silent for longer */
    uint64_t awake_ms; /* when FS_JOB_CLIENTS ran last */

    uint64_t census, census_ms; /* the random id of the last one, or 0; when it began */
    struct readers open_inodes; /* that were reported for it, unless with a confined key */
};

/* The state of a partition that this gateway holds.  That of a snapshot has only `is_snapshot`, `scope` and the id of its feed. */
struct fs_holder {
    struct fs_store *store;
    uint32_t index;
    bool is_snapshot;
    uint64_t scope; /* the only subvolume whose needles the snapshot keeps, or 0 */
    struct map *map;
    struct sweep *sweep;
    struct fs_collection base; /* the first of its collections */
    uint64_t deferred_bytes;   /* its share of fs_store.deferred_bytes, as of the last fs_space_sweep() */
    bool is_on_ssd;            /* the small records of the journal are, as of the same time */
    bool has_room_for_rows;    /* the collection of the journal is not short, as of the same time */
    uint64_t trash_search_ms;  /* before then, the sweep does not look beyond the trash of other collections */
    struct plan_scope *scopes; /* that FS_JOB_PLANS has found so far */
    uint32_t scope_cap;
    struct fs_open_files open_files;
    struct fs_unnamed_files unnamed;
    struct fs_cleaning_plan cleaning;
    struct fs_feed feed;
    struct fs_lock_queue lock_queue;
    struct fs_closing_locks closing_locks;
    struct fs_leases leases;
    struct fs_directory_leases directories;
    struct fs_sharing sharing;
    struct fs_periods periods;
    struct fs_hearing hearing;
    struct fs_tenants tenants;
    uint64_t reserve_bytes;                       /* of the rows that deletions have added since the store became full */
    uint64_t early_subvolume, early_subvolume_ms; /* the last that a full store has cost its undo; by clock_mono_ms() */
    struct fs_report report;                      /* of the last pass of FS_JOB_CLIENTS */
    struct fullest_subvolumes subvolumes;         /* the same for FS_JOB_SUBVOLUME_SURVEY */
};

/* An inode that a transaction has read or created.  It has one for each id, and writes the changed ones when it ends. */
struct fs_node {
    uint64_t id;
    Fs__InodeRow *row;
    Fs__Inode *inode; /* that of the row */
    bool has_lost_name, has_changed_acl, has_set_times;
    bool is_closed;        /* as the `closed_inode` of a call in a Batch has said */
    bool has_changed_data; /* within the same size and content number, or the entries of a directory */
    bool has_overwritten;  /* some of that was below the stored size */

    /* Only for txn.c, and for the checks of leases, open files and late changes. */
    bool is_new, is_changed, is_removed;
    uint64_t stored_version, stored_live_bytes, stored_cost;
    uint32_t stored_links, stored_bytes;
    uint32_t stored_mode, stored_uid, stored_gid;
    uint64_t stored_directory;
    uint64_t stored_size, stored_content, stored_data_version;
    uint64_t stored_writer, stored_writer_since;
    struct fs_divergence *divergence; /* once a call of a Batch has asked for it */
    struct fs_node *next_in_bucket, *next_changed;
};

#define FS_NODE_BUCKETS 64u

/* Of the inodes that a transaction has deleted from the trash.  The counters have them until its end. */
struct fs_purged {
    uint64_t bytes, metadata_bytes;
};

/* Of a call that is a Batch. */
struct fs_batch {
    Fs__Call **calls; /* once they are decoded */
    uint32_t limit;   /* of those to apply, or 0 */
    bool has_stopped; /* the error of the transaction is that of the call after those that the result counts */

    /* Only for foreign_changes.c. */
    struct fs_found_divergence *divergences;
    bool has_exposure;
};

/* What a call costs its tenant; see limits.h. */
struct fs_meter {
    char tenant[TENANT_NAME_MAX]; /* "" unless the call is of a mount */
    struct rate_limit limit;
    struct tenant_counts counts;
    uint64_t reservation; /* its id */
    bool waits;
};

struct fs_txn {
    struct txn rows;
    struct fs_holder *holder;
    struct arena arena;
    const Fs__Call *call; /* NULL in a step of the sweep */
    const Fs__Key *key;   /* with which the call was sent, or NULL */
    Fs__Result result;
    Fs__FileSystem *system;    /* after fs_txn_load_system(); NULL if the partition has never had one */
    Fs__Counters *counters;    /* after fs_txn_load_counters() */
    uint64_t client;           /* whose change this is, for the feed */
    uint64_t client_subvolume; /* in which that client stays, or 0 */
    Fs__Client *client_row;    /* of that client, or NULL */
    bool has_changed_client;   /* fs_buffering_update_row() must write that row */
    bool is_backlog;           /* its mount has confirmed the changes, so no quota, limit or lack of space rejects them */
    bool only_removes;         /* a bucket's call deletes or aborts, which no limit on metadata prevents */
    char *access_key;          /* with which a bucket's call was signed, or NULL */
    struct fs_batch batch;
    uint64_t subvolume;     /* that a mount's call is about, or 0 */
    uint64_t reserve_bytes; /* what this transaction adds to the holder's */
    uint64_t dead_bytes;    /* of needles, that it has taken from their extents */
    uint64_t emptied_bytes; /* the sizes of the needles that have lost their last extent in this way */
    struct fs_purged purged;
    struct fs_meter meter;
    bool has_open_files; /* after fs_open_files_load() */
    uint32_t node_count;

    /* private */
    bool has_missed;
    uint64_t version, unwritten_bytes;
    Fs__Counters stored_counters;
    struct fs_subvolume *subvolumes;
    struct fs_node *buckets[FS_NODE_BUCKETS], *first_changed, *last_changed;
};

/* An initialised message in the arena, or NULL: FS_NEW(t, inode_row). */
#define FS_NEW(t, type) arena_message(&(t)->arena, &fs__##type##__descriptor)

/* The subvolume to which the call's key or the snapshot is confined, or 0. */
static inline uint64_t fs_confinement(const struct fs_txn *t)
{
    return t->key != NULL && t->key->subvolume != 0 ? t->key->subvolume : t->holder->scope;
}

/* Such a call has no client and no key, but none of a command's privileges. */
static inline bool fs_txn_is_for_bucket(const struct fs_txn *t)
{
    return t->call != NULL && t->call->op_case == FS__CALL__OP_OBJECT_CALL;
}

/* Whether it is a directory that exists only as the parent of a bucket's keys. */
static inline bool fs_node_is_implicit(const struct fs_node *n)
{
    return n->row->implicit_version != 0 && n->row->implicit_version == n->inode->version;
}

/* The scope of the needles of a subvolume, or for 0 of the files outside all subvolumes (gateway/journal/pin_scope.h). */
static inline uint64_t fs_scope_of(uint64_t subvolume)
{
    return subvolume != 0 ? subvolume : FS_ROOT_ID;
}

static inline bool fs_is_subvolume_root(const struct fs_node *n)
{
    return n->inode->subvolume == n->id;
}

static inline bool fs_node_is_in_trash(const struct fs_node *n)
{
    return n->inode->links == 0 && !n->is_removed;
}

/* The bits of a mode that let a user read an inode of that type, or what is in it. */
static inline uint32_t fs_reading_bits(uint32_t mode)
{
    return S_IRUSR | S_IRGRP | S_IROTH | (S_ISDIR(mode) ? S_IXUSR | S_IXGRP | S_IXOTH : 0);
}

/* Whether a counter has risen above its quota. */
static inline bool fs_exceeds(uint64_t quota, uint64_t before, uint64_t after)
{
    return quota != 0 && after > before && after > quota;
}

/* Begins a run of a transaction, and reads the clock. */
void fs_txn_init(struct fs_txn *t, struct fs_holder *holder, struct map_txn *map);
/* Discards what the transaction has done, and begins it again with the same call and key.  The arena keeps its contents. */
void fs_txn_restart(struct fs_txn *t);
/* If rc is 0, writes the changed inodes and the counters, and adds to the feed.  Returns the outcome of the transaction so far,
 * which may be EDQUOT or FS_LEASED.  The caller releases the arena. */
int fs_txn_finish(struct fs_txn *t, int rc);
/* Turns DFS_EAGAIN into 0, so that the caller goes on to ask for further blocks.  The transaction then ends with DFS_EAGAIN. */
int fs_txn_defer(struct fs_txn *t, int rc);
/* The code of two reads that were both tried, so that their blocks are fetched together. */
int fs_both(int first, int second);
/* Whether a transaction that works in steps may take a further one, which writes up to 64 KiB. */
bool fs_txn_has_room(const struct fs_txn *t);
/* The same for a step that writes so many bytes more. */
bool fs_txn_has_room_for(const struct fs_txn *t, size_t bytes);
/* Whether so many bytes still fit beside the changed inodes.  This is the only limit of work that cannot be split into steps. */
bool fs_txn_can_write(const struct fs_txn *t, size_t bytes);

/* These read and write the row of `system`. */
int fs_txn_load_system(struct fs_txn *t);
int fs_txn_save_system(struct fs_txn *t);
/* Whether `system` is active, or can be restored. */
bool fs_txn_has_system(const struct fs_txn *t);
/* Sets the result's usage, and that of `subvolume`. */
int fs_txn_respond_usage(struct fs_txn *t);
/* Sets the fields of a usage that concern the collection with that normal name, which is borrowed.  The counters are
 * loaded. */
void fs_txn_describe_room(const struct fs_txn *t, const char *collection, Fs__Usage *usage);
/* Changes to the counters are written when the transaction ends.  Those for inodes are made then. */
int fs_txn_load_counters(struct fs_txn *t);
/* Brings the table of open_files.h up to date with the clients, once in a transaction. */
int fs_open_files_load(struct fs_txn *t);
/* The counters that a subvolume would have if the transaction ended now.  It takes time for each changed inode. */
Fs__Counters fs_txn_count_subvolume(const struct fs_txn *t, const struct fs_subvolume *s);
/* A copy for a result of the counters of that subvolume, or for 0 of the file system.  NULL: memory has run out. */
Fs__Counters *fs_txn_export_counters(struct fs_txn *t, const Fs__Counters *c, uint64_t subvolume);
/* The version that this transaction gives to inodes and extents. */
uint64_t fs_txn_version(struct fs_txn *t);
/* The `born` with which the needle would be retired now.  The scope is a result of fs_scope_of(), or 0 if it is unknown. */
uint64_t fs_txn_born(const struct fs_txn *t, uint64_t scope, const Fs__NeedleRow *row);
/* Adds an entry to the garbage queue, with a new number, and returns that number unless `number` is NULL. */
int fs_txn_queue(struct fs_txn *t, uint64_t time_ms, const Fs__Garbage *garbage, uint64_t *number);

/* Whether a mount may use the inode.  ESTALE: it is outside fs_confinement(), or in a subvolume that is removed.
 * FS_LEASED: another client may have buffered a change of it. */
int fs_node_admit(struct fs_txn *t, const struct fs_node *n);
/* Every id that a call names must pass through this, which confines keys.  ESTALE: there is no such inode, or it is not admitted.
 */
int fs_node_load(struct fs_txn *t, uint64_t id, struct fs_node **out);
/* The same for an id that a row names, so that it is always admitted, and its absence is DFS_ECORRUPT. */
int fs_node_follow(struct fs_txn *t, uint64_t id, struct fs_node **out);
/* An inode without links, whose three times are that of the call.  It counts as changed. */
int fs_node_create(struct fs_txn *t, uint64_t id, uint32_t mode, struct fs_node **out);
/* Has the row written as it is at the end of the transaction. */
void fs_node_save(struct fs_txn *t, struct fs_node *n);
/* The same with a new version and ctime, which the feed announces. */
void fs_node_change(struct fs_txn *t, struct fs_node *n);
/* The same, but the row is deleted. */
void fs_node_remove(struct fs_txn *t, struct fs_node *n);
/* Appends the inode to those of the result. */
int fs_node_respond(struct fs_txn *t, const struct fs_node *n);
/* The same for all that were saved, in the order in which that happened first. */
int fs_txn_respond_changed(struct fs_txn *t);
/* The inode as a result has it; NULL if memory has run out. */
Fs__Inode *fs_node_describe(struct fs_txn *t, const struct fs_node *n);
/* The same with a lease, if the caller can use one. */
Fs__Inode *fs_node_export(struct fs_txn *t, const struct fs_node *n);

#endif
