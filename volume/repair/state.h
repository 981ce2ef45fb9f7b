/* The state that the repair threads share. None of it is stored: after a restart, the sets and volumes determine the work.
 * repairer->lock is the innermost lock, so neither the sets nor the store are called under it. */
#ifndef DFS_VOLUME_REPAIR_STATE_H
#define DFS_VOLUME_REPAIR_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/cluster/transfer_limits.h"
#include "net/metrics.h"
#include "volume/base/stamps.h"
#include "volume/engine/store.h"
#include "volume/engine/store_entries.h"
#include "volume/repair/repairer.h"
#include "volume/sets/sets.h"

/* The workers that catch-ups and full backfills leave to a sum and to the quick queue. */
#define REPAIR_SPARED_WORKERS 3u
/* Enough for the catch-ups and full backfills of one disk.  More are started when several disks have backfills. */
#define REPAIR_WORKERS_MIN    (REPAIR_SPARED_WORKERS + 2 * DISK_TRANSFERS_MAX)
#define REPAIR_WORKERS_MAX    (REPAIR_SPARED_WORKERS + DISK_TRANSFERS_MAX + SERVER_TRANSFERS_MAX)
#define REPAIR_SUSPECTS_MAX 64u
#define REPAIR_NS_PER_MS    1000000ull

enum repair_task { TASK_NONE, TASK_SUM, TASK_CHECK, TASK_BACKFILL, TASK_RECONCILE, TASK_ROUND };

/* A task starts in the quick queue, and moves after transferring a few MB. The other queues together never occupy all workers. */
enum work_queue { QUEUE_QUICK, QUEUE_CATCH_UP, QUEUE_FULL_BACKFILL, QUEUE_SUM, QUEUES };

/* What is known about a replica. It is reset when the generation changes or the volume is reopened. */
struct repair_notes {
    uint32_t generation;
    uint64_t opening;
    uint32_t waits, failures; /* consecutive tasks that had to wait, or that failed */
    uint32_t near_setbacks;   /* consecutive attempts of a backfill that have got nothing from a near source */
    uint64_t retry_ms;
    bool backfilled, differs, check_needs_sum;
    bool waits_for_space; /* the backfill has applied the deletes, and rests while the directory is low on space */
    uint64_t skipped_ns;  /* the backfill must reach this watermark: sets_report_backfilled() */
    bool source_lost; /* versions were copied back to the source of the backfill */
    bool scrubbed;    /* both sides were asked to scrub, because the digests differed and the index entries did not */

    uint64_t round_ms;                     /* time of the last round; 0 = none */
    uint64_t round_ns, round_digest;       /* its watermark, and the digest at that watermark */
    uint64_t lagging_since_ms, lagging_ns; /* since when the timestamp lagging_ns has waited for a round */
};

/* A volume that is or was in a managed set. It lives as long as `struct repairer`. */
struct repair_volume {
    uint32_t id;
    atomic_uint repairing_threads; /* threads that may hold fetched versions */
    atomic_bool sum_unverified;
    _Atomic uint64_t served_ms; /* when a peer last asked for records */
    atomic_bool asking; /* `wait` is in use */
    struct set_wait wait;

    /* Protected by the lock, except that `notes` belongs to the worker while `running` is set. */
    bool running;
    enum repair_task task;
    enum work_queue work_queue;
    uint32_t disk;       /* store_disk_of(), as of its last change of queue */
    uint64_t peer_group; /* equal for volumes with the same in-sync peers */
    struct repair_notes notes;
    struct setback { /* the last task; `why` is NULL unless it had to wait or has failed */
        enum repair_task task;
        uint32_t failures;
        char *why;
    } setback;
};

/* A peer that was slow to respond. */
struct suspect {
    const struct peer *peer;
    bool probed; /* one task is waiting for it, so no other task calls it */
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
    pthread_t threads[1 + REPAIR_WORKERS_MAX];
    uint32_t thread_count;
    uint32_t wanted_workers; /* it never falls */
    struct repair_volume **volumes; /* by id */
    uint32_t count, room, cursor;
    uint32_t in_queue[QUEUES], on_disk[STORE_LOCATIONS_MAX][QUEUES]; /* running tasks */
    struct suspect suspects[REPAIR_SUSPECTS_MAX];
};

/* Finds or creates the entry. Returns NULL if memory is exhausted. */
struct repair_volume *repair_volume_get(struct repairer *repairer, uint32_t volume_id);
/* Requests a newer generation of the set, which a peer has reported. Does not block. */
void repair_ask_for_set(struct repairer *repairer, struct repair_volume *t, uint32_t generation);

/* Whether the directory of the volume is low on space. Not under the lock. */
bool repair_is_low_on_space(struct repairer *repairer, uint32_t volume_id);

/* Whether the task, which is not counted yet, may run in its queue. */
bool repair_queue_free_locked(const struct repairer *repairer, const struct repair_volume *t);
/* Count the task as running in its queue, and end that. */
void repair_queue_enter_locked(struct repairer *repairer, const struct repair_volume *t);
void repair_queue_leave_locked(struct repairer *repairer, const struct repair_volume *t);
/* Moves a running task to another queue. Returns false if that is full; the task must then end, and restarts in that queue. */
bool repair_change_queue(struct repairer *repairer, struct repair_volume *t, enum work_queue work_queue, uint32_t dir_index);

/* Charges bytes to the budget of that directory's disk, and may sleep. DFS_EUNAVAILABLE: the server is stopping. */
int repair_pace(struct repairer *repairer, uint32_t dir_index, uint64_t bytes);
/* Counts the bytes read for the page since the last call, and returns how many of them to charge to the budget. */
uint64_t repair_count_read(struct repairer *repairer, struct entry_page *page);
/* Returns how many bytes of records one step may transfer on that directory's disk. */
uint32_t repair_step_bytes(struct repairer *repairer, uint32_t dir_index);
/* Whether the timestamp passes stamp_is_credible() and is not before 2017, when no software stored timestamps. */
bool repair_time_likely(uint64_t time_ns);

#endif
