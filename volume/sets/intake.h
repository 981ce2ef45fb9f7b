/* Takes news of sets over: onto the disk, then into the table.  All that waits is taken together, so that many sets cost one flush.
 * It works on a thread of its own.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_INTAKE_H
#define DFS_VOLUME_SETS_INTAKE_H

#include "volume/sets/copies.h"
#include "volume/sets/set_file.h"

enum news_source { NEWS_OF_DISK, NEWS_OF_SISTER, NEWS_OF_MASTER, NEWS_OF_LEADER };

struct news {
    struct news *next;
    DfsPb__SetNews *m;
    enum news_source source;
    uint64_t stream; /* the leader's */
    int rc;          /* 0: all of it is in force */
};

struct intake {
    struct copies *table;
    void (*taken)(void *arg, const struct news *n); /* the leader's news, in their order */
    void *arg;
    char *uuids[STORE_LOCATIONS_MAX]; /* of the folders */

    /* private */
    struct work_pool *pool;
    struct work work;
    struct loop_timer timer;
    struct news *waiting, *last, *taking;
    size_t waiting_bytes;
    bool busy, tends, tend_due;
    uint64_t failed; /* a bit for each folder whose file could not be written */
    struct set_file files[STORE_LOCATIONS_MAX];
    atomic_bool writing[STORE_LOCATIONS_MAX];
};

/* Reads the folders' files into the table.  `self` is this server.  Blocks; before the loop runs.  DFS_ENOMEM, DFS_ENOTHREAD. */
int intake_init(struct intake *in, struct copies *table, struct loop *control, DfsPb__Place self);
void intake_start(struct intake *in);
/* Finishes what it has begun, and begins nothing more.  After the loop has ended. */
void intake_stop(struct intake *in);
/* After the loop's last messages have been run. */
void intake_release(struct intake *in);

/* Takes m, which comes from grpc_unpack(), also when it fails.  DFS_EBUSY: too much waits; DFS_ENOMEM. */
int intake_take(struct intake *in, DfsPb__SetNews *m, enum news_source source, uint64_t stream);
/* Writes the files that the table wants written. */
void intake_wake(struct intake *in);

#endif
