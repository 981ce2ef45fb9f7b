/* What sets ask of the store: an empty volume for a member that is to fill, copies that are set aside or dropped, and the removal
 * of those that have been aside for long enough.  One at a time, on a thread of its own, so that the lease does not wait for
 * them.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_CHORES_H
#define DFS_VOLUME_SETS_CHORES_H

#include "volume/sets/copies.h"

/* All private; begins zeroed. */
struct chores {
    struct copies *table;
    uint64_t aside_s;
    struct work_pool *pool;
    struct work work;
    struct loop_timer timer, again;
    bool busy, sweep_due, swept;

    /* the one under way; CHORE_NONE is the sweep */
    enum chore chore;
    uint32_t volume_id, generation, folder;
    struct copy_kind *kind;
};

/* DFS_ENOMEM, DFS_ENOTHREAD. */
int chores_init(struct chores *h, struct copies *table, struct loop *control, uint64_t aside_s);
void chores_start(struct chores *h);
/* Begins the next chore that an entry of the table has. */
void chores_wake(struct chores *h);
/* Finishes the one under way, and begins no other.  After the loop has ended. */
void chores_stop(struct chores *h);

#endif
