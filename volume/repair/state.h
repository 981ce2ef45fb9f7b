/* What the threads of this folder share.  Nothing of it is on a disk: after a start, the sets and the volumes say what is to do.
 *
 * mend->lock is taken last: neither the sets nor the store are called under it. */
#ifndef DFS_VOLUME_REPAIR_STATE_H
#define DFS_VOLUME_REPAIR_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/metrics.h"
#include "volume/engine/store.h"
#include "volume/engine/store_rows.h"
#include "volume/replica/stamps.h"
#include "volume/sets/sets.h"

#define MEND_WORKERS 7u
#define MEND_SUSPECTS_MAX 64u
#define MEND_NS_PER_MS 1000000ull

enum task { TASK_NONE, TASK_SUM, TASK_CHECK, TASK_FILL, TASK_MEND, TASK_ROUND };

/* Each task begins in the quick lane and changes when it has moved some MB.  The others never take all workers together. */
enum lane { LANE_QUICK, LANE_CATCH_UP, LANE_WHOLE_COPY, LANE_SUM, LANES };

/* What is known of a copy in one generation and one opening. */
struct copy_notes {
    uint32_t generation;
    uint64_t opening;
    uint32_t waits, failures; /* tasks in a row that ended so */
    uint64_t retry_ms;
    bool filled, differs, check_needs_sum;
    bool source_lost; /* versions have gone back to the source of the fill */
    bool scrubbed;    /* both sides were asked to, because their digests differed and their rows did not */

    uint64_t round_ms;               /* of the last round; 0 = none */
    uint64_t round_ns, round_digest; /* its cut, and the digest as of that */
    uint64_t behind_ms, behind_ns;   /* since when no round has reached that time */
};

/* A volume that has or had a strict set; it lives as long as `struct mend`. */
struct tended {
    uint32_t id;
    atomic_uint menders;     /* threads that may hold fetched versions */
    atomic_bool sum_doubted;
    atomic_bool asking; /* `wait` is in use */
    struct set_wait wait;

    /* Under the lock; while it is running, `notes` belongs to its worker. */
    bool running;
    enum task task;
    enum lane lane;
    uint64_t company; /* equal for volumes with the same full sisters */
    struct copy_notes notes;
};

/* A sister that was slow to answer. */
struct suspect {
    const struct sister *sister;
    bool probed; /* one task waits for it, and no other does */
};

struct mend {
    struct volume_server *server;
    atomic_bool starting, stopping;
    _Atomic uint64_t unbooked_bytes[STORE_LOCATIONS_MAX];
    struct metric_counter read_bytes, sent_bytes, received_bytes, versions, fills;

    pthread_mutex_t lock;
    pthread_cond_t news, work; /* for the watcher; for the workers */
    bool changed;
    struct loop_msg start;
    pthread_t threads[1 + MEND_WORKERS];
    uint32_t thread_count;
    struct tended **volumes; /* by id */
    uint32_t count, room, cursor;
    uint32_t in_lane[LANES];
    struct suspect suspects[MEND_SUSPECTS_MAX];
};

/* Made if need be; NULL when memory is out. */
struct tended *mend_tended(struct mend *m, uint32_t volume_id);
/* A sister knows a newer generation: has the sets ask for it.  Does not block. */
void mend_ask_for_set(struct mend *m, struct tended *t, uint32_t generation);

/* Whether one more task may run in that lane. */
bool mend_lane_free_locked(const struct mend *m, enum lane lane);
/* Moves a running task.  False: the lane is full; the task has to end, and begins again there. */
bool mend_change_lane(struct mend *m, struct tended *t, enum lane lane);

/* Books bytes with the budget of that folder's disk, and may sleep.  DFS_EUNAVAILABLE: the server stops. */
int mend_pace(struct mend *m, uint32_t folder, uint64_t bytes);
/* Counts what was read for the page since the last call; returns how much of it is to be booked. */
uint64_t mend_count_read(struct mend *m, struct row_page *page);
/* How many bytes of records may move in one step on that folder's disk. */
uint32_t mend_step_bytes(struct mend *m, uint32_t folder);
/* Whether stamp_is_credible(), and it is not from before 2017, when no program wrote times. */
bool mend_time_likely(uint64_t time_ns);

#endif
