/* What the threads of this folder share.  Nothing of it is on a disk: after a start, the sets and the volumes say what is to do.
 *
 * mend->lock is taken last: neither the sets nor the store are called under it. */
#ifndef DFS_VOLUME_REPAIR_STATE_H
#define DFS_VOLUME_REPAIR_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/metrics.h"
#include "volume/base/stamps.h"
#include "volume/engine/store.h"
#include "volume/engine/store_entries.h"
#include "volume/repair/repairer.h"
#include "volume/sets/sets.h"

#define REPAIR_WORKERS      7u
#define REPAIR_SUSPECTS_MAX 64u
#define REPAIR_NS_PER_MS    1000000ull

enum task { TASK_NONE, TASK_SUM, TASK_CHECK, TASK_BACKFILL, TASK_RECONCILE, TASK_ROUND };

/* Each task begins in the quick lane and changes when it has moved some MB.  The others never take all workers together. */
enum work_queue { QUEUE_QUICK, QUEUE_CATCH_UP, QUEUE_FULL_BACKFILL, QUEUE_SUM, QUEUES };

/* What is known of a copy in one generation and one opening. */
struct repair_notes {
    uint32_t generation;
    uint64_t opening;
    uint32_t waits, failures; /* tasks in a row that ended so */
    uint64_t retry_ms;
    bool backfilled, differs, check_needs_sum;
    bool source_lost; /* versions have gone back to the source of the fill */
    bool scrubbed;    /* both sides were asked to, because their digests differed and their rows did not */

    uint64_t round_ms;               /* of the last round; 0 = none */
    uint64_t round_ns, round_digest; /* its cut, and the digest as of that */
    uint64_t lagging_since_ms, lagging_ns; /* since when no round has reached that time */
};

/* A volume that has or had a strict set; it lives as long as `struct repairer`. */
struct repair_volume {
    uint32_t id;
    atomic_uint repairing_threads; /* threads that may hold fetched versions */
    atomic_bool sum_unverified;
    atomic_bool asking; /* `wait` is in use */
    struct set_wait wait;

    /* Under the lock; while it is running, `notes` belongs to its worker. */
    bool running;
    enum task task;
    enum work_queue work_queue;
    uint64_t peer_group; /* equal for volumes with the same full sisters */
    struct repair_notes notes;
};

/* A sister that was slow to answer. */
struct suspect {
    const struct peer *peer;
    bool probed; /* one task waits for it, and no other does */
};

struct repairer {
    struct repair_deps deps;
    atomic_bool starting, stopping;
    _Atomic uint64_t unbooked_bytes[STORE_LOCATIONS_MAX];
    struct metric_counter read_bytes, sent_bytes, received_bytes, versions, backfills;

    pthread_mutex_t lock;
    pthread_cond_t news, work; /* for the watcher; for the workers */
    bool changed;
    struct loop_msg start;
    pthread_t threads[1 + REPAIR_WORKERS];
    uint32_t thread_count;
    struct repair_volume **volumes; /* by id */
    uint32_t count, room, cursor;
    uint32_t in_queue[QUEUES];
    struct suspect suspects[REPAIR_SUSPECTS_MAX];
};

/* Made if need be; NULL when memory is out. */
struct repair_volume *repair_volume_get(struct repairer *m, uint32_t volume_id);
/* A sister knows a newer generation: has the sets ask for it.  Does not block. */
void repair_ask_for_set(struct repairer *m, struct repair_volume *t, uint32_t generation);

/* Whether one more task may run in that lane. */
bool repair_queue_free_locked(const struct repairer *m, enum work_queue work_queue);
/* Moves a running task.  False: the lane is full; the task has to end, and begins again there. */
bool repair_change_queue(struct repairer *m, struct repair_volume *t, enum work_queue work_queue);

/* Books bytes with the budget of that folder's disk, and may sleep.  DFS_EUNAVAILABLE: the server stops. */
int repair_pace(struct repairer *m, uint32_t dir_index, uint64_t bytes);
/* Counts what was read for the page since the last call; returns how much of it is to be booked. */
uint64_t repair_count_read(struct repairer *m, struct entry_page *page);
/* How many bytes of records may move in one step on that folder's disk. */
uint32_t repair_step_bytes(struct repairer *m, uint32_t dir_index);
/* Whether stamp_is_credible(), and it is not from before 2017, when no program wrote times. */
bool repair_time_likely(uint64_t time_ns);

#endif
