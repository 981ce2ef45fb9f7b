/* The state of an open map, which its parts share.  Private to this directory; the client's loop.
 *
 * As in the journal, each part has a step function that does whatever has become possible, and map.c runs the steps from one timer.
 * Records are numbered from 1 at each opening, independently of the journal's numbers; what was replayed counts as record 0. */
#ifndef DFS_GATEWAY_MAP_STATE_H
#define DFS_GATEWAY_MAP_STATE_H

#include "gateway/map/gaps.h"
#include "gateway/map/merge.h"
#include "gateway/map/record.h"
#include "net/load/fair_queue.h"

#define LSM_STEP_NS 200000u /* after this time a step gives the loop back */
/* The size of records and flushed tables on a full store.  The last part of the reserve accepts writes of twice as much. */
#define LSM_FULL_WRITE_BYTES (128u << 10)

/* A transaction from map_start() to done().  It is always in the queue or one of the lists of `struct lsm_txns`, or running. */
struct map_txn {
    struct map *map;
    struct map_call *call;
    uint64_t started_ms;  /* by loop_now_ms() */
    uint64_t new_session; /* the id that every attempt to open a session uses */
    TAILQ_ENTRY(map_txn) link;
    struct fair_ticket turn; /* while it is runnable */
    struct lsm_holds holds; /* of its last attempt */
    uint64_t event;         /* see map_await() */
    struct loop_timer event_timer;
    bool has_waited;
    bool is_read_only;    /* see map_declare_read_only() */
    bool ignores_pending; /* its attempts see only the acknowledged records */

    /* The outcome of its last attempt. */
    int rc;
    uint64_t last_record; /* that it has read or written */
    char *response;
    size_t response_bytes;
};

TAILQ_HEAD(lsm_txn_list, map_txn);

/* What the running attempt has done.  Its writes are also in the memtable, uncommitted. */
struct lsm_attempt {
    struct lsm_holds holds;
    struct lsm_buffer changes; /* encoded as in a record */
    struct lsm_buffer sizes;   /* `bytes` of each retirement among them, as a number of 4 bytes */
    uint32_t writes;
    uint32_t wait_ms; /* of map_await(), or 0 */
    bool has_unique;
    bool removes_name; /* map_note_removal() */
    bool lacks_page;   /* a read has returned DFS_EAGAIN */
    int rc;            /* the first error of a function that returns none */
    struct map_cursor *cursors;
};

struct lsm_txns {
    struct fair_queue runnable; /* its costs are nanoseconds, and its window is not used */
    struct lsm_txn_list fetching;
    struct lsm_txn_list throttled; /* they write, and the map accepts no writes now */
    struct lsm_txn_list oversized; /* they need more pages than the cache has room for, and wait to become `large` */
    struct lsm_txn_list ended;     /* they wait for their records and for the lease */
    struct lsm_txn_list late;      /* they were started after map_close() */
    struct lsm_txn_list waiting;   /* for an event */
    struct map_txn *large;         /* the only one that may exceed the cache */
    uint32_t waiting_count;
    bool has_fetched;
};

/* A record that is not acknowledged yet. */
struct lsm_record {
    struct map *map;
    uint64_t number;
    uint64_t created_ms; /* by the loop's clock */
    char header[LSM_RECORD_HEADER_BYTES];
    struct lsm_buffer changes, sizes; /* as in an attempt */
    bool is_sent;
    struct bytes pieces[2];
    struct journal_write write;
    TAILQ_ENTRY(lsm_record) link;
};

struct lsm_log {
    TAILQ_HEAD(lsm_record_list, lsm_record) pending;
    uint64_t pending_bytes;
    uint64_t last, acked;
    struct lsm_retirement *retirements; /* of the acknowledged records that no checkpoint covers */
    uint32_t retirement_count, retirement_cap;
};

/* Writes a merge as tables, in steps: the frozen memtable, or the inputs of a compaction. */
struct lsm_rewrite {
    struct map *map;
    uint32_t level; /* that the tables are for */
    bool is_running, is_at_end;
    struct lsm_bound position;
    struct lsm_holds holds;
    struct lsm_builder builder;
    uint32_t overlapped_end; /* the table ends before a key beyond this table of the next level */
    struct lsm_table *table; /* that is being stored */
    struct bytes blob;
    struct journal_write write;
};

/* Consecutive tables of a level. */
struct lsm_span {
    uint32_t first, count;
};

struct lsm_compaction {
    struct lsm_rewrite rewrite;
    uint32_t level;                /* that it compacts.  rewrite.level is the next one, or also 0 */
    struct lsm_span upper, lower;  /* its inputs, in `level` and in the next one */
    bool is_move;                  /* the only input becomes the output as it is */
    bool may_be_due;               /* the tables have changed since the last search found nothing to do */
    uint64_t retry_ms[LSM_LEVELS]; /* not 0: the last compaction of this level met a corrupt block or found no room */
};

/* A pass through the levels that carries their tombstones down, until they have met all rows that they hide. */
struct lsm_purge {
    uint64_t checkpoint; /* the highest that a request has named */
    bool is_running;
    uint32_t level;
    struct lsm_bound position; /* the tables of that level before this key are done */
};

struct lsm_checkpoint {
    enum { LSM_CHECKPOINT_IDLE, LSM_CHECKPOINT_OPEN, LSM_CHECKPOINT_COMMITTING } state;
    enum { LSM_LABEL_COMMITTED, LSM_LABEL_CHANGED, LSM_LABEL_COMMITTING } label;
    uint64_t began_ms;
    uint64_t last_record; /* that the latest checkpoint covers */
    bool frees_tables;    /* the open one has retired inputs of a compaction */
    struct lsm_rewrite flush;
    uint64_t counted_bytes; /* this map's share of the cache's memtable_bytes */
};

struct lsm_expiry {
    struct map_call call;
    bool is_running, has_more;
    uint64_t next_ms;
};

struct map {
    enum { MAP_OPENING, MAP_OPEN, MAP_DRAINING, MAP_CLOSING, MAP_ENDING, MAP_ENDED } state;
    int rc; /* why the map has aborted its journal, or 0 */
    const struct map_events *events;
    void *arg;
    bool has_opened;
    bool keeps_sessions;     /* see map_keep_sessions() */
    struct journal *journal; /* NULL for a checkpoint that is only read */
    struct map_cache *cache;
    struct loop *loop;
    struct loop_timer timer;
    uint64_t wake_ms;

    /* The entries, from the newest to the oldest. */
    struct lsm_memtable *memtable;
    struct lsm_memtable *frozen; /* that the open checkpoint is writing, or NULL */
    struct lsm_manifest tree;

    struct lsm_fetcher fetcher;
    struct lsm_gaps gaps;
    struct lsm_attempt attempt;
    struct lsm_txns txns;
    struct lsm_log log;
    struct lsm_checkpoint checkpoint;
    struct lsm_compaction compaction;
    struct lsm_purge purge;
    struct lsm_expiry expiry;
};

/* ---- state.c ---- */

/* Runs the steps as soon as the loop is free. */
void lsm_wake(struct map *m);
/* Whether that time has come; otherwise the steps run again then. */
bool lsm_time_has_come(struct map *m, uint64_t at_ms);
/* Returns whether rc is 0.  Otherwise it aborts the map with that code, which is as safe as a crash. */
bool lsm_succeeded(struct map *m, int rc);

/* ---- access.c ---- */

/* Like the functions of map.h, but also for the map's own keys, and without a limit on sizes. */
int lsm_get(struct map_txn *t, struct bytes key, struct bytes *value);
int lsm_scan(struct map_txn *t, struct bytes from, struct bytes to, struct map_cursor **out);
void lsm_put(struct map_txn *t, struct bytes key, struct bytes value);
void lsm_delete(struct map_txn *t, struct bytes key);
/* Calls run(), ends its cursors, and returns its outcome.  After a failure its writes and its response are discarded. */
int lsm_run(struct map_txn *t, int (*run)(struct map_call *call, struct map_txn *t));
/* Like map_discard(), after run() has returned. */
void lsm_discard(struct map_txn *t);

/* ---- capacity.c ---- */

/* The size up to which a table of that level is filled. */
uint64_t lsm_table_target_bytes(const struct map *m, uint32_t level);
/* Whether a table with these figures may grow beyond the usual size. */
bool lsm_table_may_grow(uint64_t entries, uint64_t index_bytes);
/* The size at which a block ends, so that a table of such entries and index keys may grow to `target_bytes`. */
uint32_t lsm_block_target_bytes(const struct map *m, uint64_t target_bytes, size_t entry_bytes, size_t separator_bytes);
/* How much of its capacity the manifest takes.  It may exceed 100. */
uint32_t lsm_capacity_percent(const struct map *m);
/* Whether the store or the manifest is full, so that deleted rows should be compacted soon. */
bool lsm_needs_room(const struct map *m);
/* Whether no transaction may put this key, because the manifest has kept growing far beyond its capacity. */
bool lsm_rejects_key(const struct map *m, struct bytes key);

/* ---- the other parts, each in the file of its name ---- */

/* Runs the transactions that can run, and calls done() for those that are complete. */
void lsm_txns_step(struct map *m);
/* Whether every transaction from before map_close() has had its done(). */
bool lsm_txns_are_done(const struct map *m);
/* Ends all transactions with DFS_ESTALE. */
void lsm_txns_stop(struct map *m);

/* Runs one attempt of a transaction under its ticket.  Unless it returns DFS_EAGAIN, its writes must be committed. */
int lsm_sessions_run(struct map_txn *t, int (*run)(struct map_call *call, struct map_txn *t));
/* A transaction that ends some idle sessions. */
int lsm_sessions_expire(struct map_txn *t, bool *has_more);

/* Starts that transaction when it is time. */
void lsm_expiry_step(struct map *m);

/* Adds the changes of the running attempt to a record, and returns its number.  0: the map has aborted for lack of memory. */
uint64_t lsm_log_add(struct map *m);
/* Appends the records that the journal accepts. */
void lsm_log_step(struct map *m);
/* Applies a record of the tail.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int lsm_log_replay(struct map *m, struct bytes payload);
/* Puts the entries of the pending records into a new memtable.  DFS_ENOMEM. */
int lsm_log_reapply(struct map *m);
/* Hands the retirements of the acknowledged records to the checkpoint that begins.  DFS_ENOMEM. */
int lsm_log_retire(struct map *m);
/* Frees the records. */
void lsm_log_stop(struct map *m);

/* Whether writes must wait, because the records, the checkpoints or the compactions lag. */
bool lsm_checkpoint_throttles(const struct map *m);
/* Whether the open checkpoint must end before another table is written, because a full store needs the space that it frees. */
bool lsm_checkpoint_is_urgent(const struct map *m);
/* Freezes the memtable for the checkpoint that the journal begins. */
void lsm_checkpoint_begin(struct map *m);
/* Asks for checkpoints, writes their tables, and finishes them. */
void lsm_checkpoint_step(struct map *m);

/* Whether level 0 is so large that writes must wait. */
bool lsm_compaction_lags(const struct map *m);
/* Starts a compaction if one is due, and continues it if a checkpoint is open.  It retires unfinished tables then. */
void lsm_compaction_step(struct map *m);
/* Abandons the running compaction, if there is one. */
void lsm_compaction_stop(struct map *m);

/* Starts to write tables for that level.  Those of the flush go there at once, and others to the level LSM_UNFINISHED. */
void lsm_rewrite_start(struct map *m, struct lsm_rewrite *w, uint32_t level);
/* Continues for about that time, in an open checkpoint.  0: all tables are stored.  DFS_EAGAIN: the map is woken when there is more
 * to do.  DFS_ECORRUPT, DFS_ENOMEM.  DFS_ENOSPC: the reserve has rejected an output of a compaction. */
int lsm_rewrite_step(struct lsm_rewrite *w, uint64_t budget_ns);
/* Frees its memory.  No table is being stored, or the journal has closed. */
void lsm_rewrite_stop(struct lsm_rewrite *w);

#endif
