/* Runs the background tasks of the volume server.  The owner of a kind says which tasks it wants; the runner picks the next one,
 * runs it on a thread, cancels it, repeats it after a failure, and lists it in /status.  The table in tasks.c has the rules of each
 * kind.  One lock guards all tasks, and the state from which their owners derive them. */
#ifndef DFS_VOLUME_BASE_TASKS_H
#define DFS_VOLUME_BASE_TASKS_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/cluster/id_table.h"
#include "net/sys/work.h"
#include "net/text/jsonw.h"
#include "volume/engine/store.h"

#define TASK_WHY_MAX   256u
#define TASK_BIT(kind) (1u << (kind))

enum task_kind {
    TASK_ENCODE,
    TASK_VERIFY,
    TASK_CONVERT,
    TASK_REBUILD,
    TASK_REMOVE,
    TASK_RESTORE,
    TASK_CREATE, /* the next three share its queue */
    TASK_QUARANTINE,
    TASK_DROP,
    TASK_PURGE,
    TASK_MOVE,
    TASK_SCRUB,
    TASK_VACUUM,
    TASK_RECLAIM,
    TASK_LEGACY_COMPARE,
    TASK_LEGACY_SHARDS,
    TASK_KINDS,
};

/* A task that is DONE stays for as long as it is wanted.  One that is OVER is about to be freed. */
enum task_state { TASK_WAITING, TASK_RUNNING, TASK_DONE, TASK_FAILED, TASK_OVER };

/* The fields that do not apply to a kind are 0. */
struct task_key {
    enum task_kind kind;
    uint32_t volume_id;
    uint64_t shard_set_id;
    uint32_t shard, dir_index;
    uint32_t disk; /* store_disk_of() */
};

struct task {
    struct task_key key;
    void *arg; /* of its kind */
    enum task_state state;
    atomic_bool unreported; /* it has changed since its owner cleared this, and is not freed meanwhile */
    atomic_bool cancelled;  /* the present attempt is no longer wanted, or the server stops; any thread */
    uint32_t failures;
    uint64_t due_ms;        /* the earliest time of its next attempt; UINT64_MAX = never */
    char why[TASK_WHY_MAX]; /* the last failure */

    /* private */
    struct task *next; /* of the volume */
    struct task_queue *queue;
    uint64_t number; /* the order of arrival */
};

/* All but run() are called on the control loop with the lock, and must not block.  A missing predicate is true, except for
 * may_overtake(). */
struct task_ops {
    size_t task_bytes; /* of the owner's struct, which begins with a struct task and is otherwise zeroed */
    bool is_reported;  /* the owner uses `unreported` */
    bool (*is_wanted)(struct task *t);
    bool (*is_ready)(struct task *t);
    bool (*may_overtake)(struct task *t); /* whether it starts although the table has it wait for a running task */
    int (*begin)(struct task *t);         /* optional; after an error, end() follows at once */
    int (*run)(struct task *t);           /* on a thread; blocks */
    void (*end)(struct task *t, int rc);  /* must call task_set_state(), task_postpone() or task_fail() */
};

/* Does some work, and returns the milliseconds until it is to be called again.  Blocks. */
typedef uint32_t task_step_fn(void *arg, uint32_t disk);

/* All private. */
struct task_queue {
    struct tasks *tasks;
    const struct task_ops *ops;
    void *arg;
    task_step_fn *step;
    struct id_table volumes; /* each with a list of tasks */
    struct task_slot {
        struct work work;
        struct task_queue *queue;
        struct work_pool *thread; /* NULL until its first task */
        struct task *running;
        int rc;
    } slots[STORE_LOCATIONS_MAX];
    struct loop_timer timer;
    bool stopped;
};

/* Set the first four fields, and zero the rest. */
struct tasks {
    pthread_mutex_t *lock;
    struct loop *control;
    void (*changed)(void *arg); /* called with the lock; has the control loop call tasks_dispatch() */
    void *arg;
    uint64_t last_number;
    struct task_queue queues[TASK_KINDS];
};

/* Gives a kind its owner, and with it the kinds that share its queue.  Before the loop runs. */
void tasks_register(struct tasks *r, enum task_kind kind, const struct task_ops *ops, void *arg);
/* Calls step() again and again until tasks_stop(): in one task for each disk of the store, or in a single one if that is NULL.  A
 * later call adds the disks that are new.  Any thread.  DFS_ENOMEM. */
int tasks_repeat(struct tasks *r, enum task_kind kind, struct store *store, task_step_fn *step, void *arg);
/* Cancels the tasks of these kinds (TASK_BIT()), waits for them, and starts no others; end() is not called.  Not on a loop. */
void tasks_stop(struct tasks *r, uint32_t kind_bits);
/* Stops all kinds and frees their tasks.  After the loop has ended; r must remain until the loop's last messages have been run. */
void tasks_release(struct tasks *r);
/* Adds an object for each task to an open array.  Any thread. */
void tasks_status(struct tasks *r, struct jsonw *w);
/* Adds one such object, for work that has its own scheduler. */
void task_status(const struct task *t, const char *kind, struct jsonw *w);

/* ---- with the lock ---- */
/* Finds or adds the task.  Returns NULL if memory is exhausted or the kind is stopped. */
struct task *tasks_want(struct tasks *r, struct task_key key);
/* Ends or cancels the tasks that are not wanted, and starts those whose turn it is.  Control loop. */
void tasks_dispatch(struct tasks *r);
/* Returns the task after t in the queue of a kind, or the first if t is NULL. */
struct task *tasks_next(const struct tasks *r, enum task_kind kind, const struct task *t);
void task_set_state(struct task *t, enum task_state state);
/* Has the task wait for that long.  This does not count as a failure. */
void task_postpone(struct task *t, uint64_t pause_ms);
/* Records a failure, and plans the next attempt if the kind has any.  Returns whether the reason is new, and so worth logging. */
bool task_fail(struct task *t, const char *why);

#endif
