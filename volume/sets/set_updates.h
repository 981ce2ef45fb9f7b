/* Applies updates of replica sets, first to the disk and then to the table. Pending updates are batched, so that many sets cost
 * one flush. The work runs on its own thread. Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_UPDATES_H
#define DFS_VOLUME_SETS_SET_UPDATES_H

#include "volume/sets/replica_table.h"
#include "volume/sets/set_file.h"

enum update_source { UPDATE_FROM_DISK, UPDATE_FROM_PEER, UPDATE_FROM_MASTER, UPDATE_FROM_LEADER };

struct set_update {
    struct set_update *next;
    DfsPb__SetUpdate *m;
    enum update_source source;
    uint64_t stream; /* identifies the leader's stream */
    int rc;          /* 0: all of it is installed */
    uint64_t received_ms;
};

struct dir_change;

struct set_updates {
    struct replica_table *table;
    void (*taken)(void *arg, const struct set_update *n); /* called for the leader's updates, in order */
    void *arg;
    char *uuids[STORE_LOCATIONS_MAX]; /* of each directory, or NULL; changed under the table's lock */

    /* private */
    DfsPb__Location self;
    struct dir_change *dir_waiting, *dir_taking;
    struct work_pool *pool;
    struct work work;
    struct loop_timer timer;
    struct set_update *waiting, *last, *taking;
    size_t waiting_bytes;
    bool busy, maintains, maintenance_due;
    uint64_t failed; /* a bit for each directory whose file could not be written */
    uint64_t starved; /* of those, the ones for which only descriptors or memory were lacking */
    struct set_file files[STORE_LOCATIONS_MAX];
    atomic_bool writing[STORE_LOCATIONS_MAX];
};

/* Reads the directories' files into the table.  `self` is this server.  Blocks; before the loop runs.  DFS_ENOMEM, DFS_ENOTHREAD.
 */
int set_updates_init(struct set_updates *in, struct replica_table *table, struct loop *control, DfsPb__Location self);
void set_updates_start(struct set_updates *in);
/* Finishes the current batch, and starts no other. Call it after the loop has ended. */
void set_updates_stop(struct set_updates *in);
/* After the loop's last messages have been run. */
void set_updates_release(struct set_updates *in);

/* sets_add_dir() and sets_remove_dir().  Any thread but a loop. */
int set_updates_change_dir(struct set_updates *in, uint32_t dir_index, bool added);

/* Takes ownership of m, which comes from grpc_unpack(), even on failure. DFS_EBUSY: too many updates are pending. DFS_ENOMEM. */
int set_updates_submit(struct set_updates *in, DfsPb__SetUpdate *m, enum update_source source, uint64_t stream);
/* Writes the set files that the table has marked as dirty. */
void set_updates_wake(struct set_updates *in);

#endif
