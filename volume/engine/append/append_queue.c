/* The writer thread of a disk location.
 *
 * From the inbox, writes and commands go to their volumes; volumes with something to do stand in a list and have turns.  A round
 * of turns writes a part for each of them, then starts the syncs of all batches that are written.  Where flushes seek, those wait
 * for the end of a flush round instead (flush_round.h). */
#include "volume/engine/append/append_queue.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/thread.h"
#include "volume/engine/append/replica_rules.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/files/journal_serial.h"
#include "volume/engine/injected_bugs.h"

/* Batches under way in one location; further volumes wait for a turn. */
#define BATCHES_MAX 64u
/* Batches kept for the next use. */
#define BATCHES_KEPT 8u
/* Less than this is written in no time: it waits for the end of the sync before it, and saves the calls of a batch. */
#define OVERLAP_MIN_BYTES (64u << 10)
/* Loops whose answers are chained; more are posted one by one. */
#define CHAINS_MAX 32u
/* Twice as many as a batch has records; a power of two. */
#define KEY_SLOTS (APPEND_BATCH_RECORDS_MAX * 4u)
#define STARVED_SLEEP_MS 10u
/* A lone sync that takes longer is handed over, so that another volume's writes need not wait for it. */
#define SYNC_HERE_MAX_NS 1000000u
/* That is needless after so many syncs in a row during which nothing else has arrived. */
#define LONE_SYNCS 16u
/* A batch with no more than this to write may use all of the window of dirty bytes; larger ones leave a part of it to those. */
#define SMALL_BATCH_BYTES CHUNK_BYTES
/* Once a large batch has waited so long, small ones leave that part free, too. */
#define LARGE_ASIDE_MAX_NS 10000000000u
/* Rounds between two looks at what the epoch lets us free. */
#define ROUNDS_PER_RECLAIM 64u

struct answer_chain {
    struct loop *loop;
    struct needle_write *head, *tail;
};

struct key_slot {
    uint64_t key;
    uint64_t round;
};

struct append_queue {
    struct disk_location *loc;
    struct writer_inbox *inbox; /* the location's */
    pthread_t thread;
    bool started;

    /* the writer's own */
    bool stop;
    struct writer_cmd *todo, *todo_last; /* taken out of the inbox, behind a command that waits for all */
    struct volume *listed, *listed_last; /* each with a reference */
    struct append_batch *unsynced;       /* written in this round */
    uint32_t unsynced_count;
    uint64_t sync_ns;                    /* how long the last one took */
    uint32_t lone_syncs;                 /* in a row, up to LONE_SYNCS */
    uint32_t batches, kept, held;
    bool starved;                        /* a volume in the list has to wait for a batch to become free */
    struct volume *aside, *aside_last;   /* whose batch has to wait for the disk */
    uint64_t large_aside_ns;             /* when a large one was put aside, and none has gone on since; 0 = none was */
    struct append_batch *free;
    struct answer_chain chains[CHAINS_MAX];
    uint32_t chain_count;
    char *bounce;
    struct direct *direct;
    uint64_t batch_bytes; /* of all batches under way */
    struct key_slot keys[KEY_SLOTS];
    uint64_t key_round;
    uint32_t rounds;
    struct flush_rounds flush_rounds;
    uint64_t flush_round_end_ns; /* of the next one, if nothing comes in before */
    struct rollback_log rollbacks;

    /* what other threads write */
    alignas(64) struct writer_cmd cleaner_cmd; /* "less is dirty" */
    atomic_bool cleaner_sent;
};

static struct append_batch *last_flight(const struct volume *v)
{
    return v->appends.flight_count == 0 ? NULL : v->appends.flights[v->appends.flight_count - 1];
}

static uint32_t batches_under_way(const struct append_queue *q)
{
    return q->batches - q->kept;
}

/* ---- in ---- */

void append_queue_run_write(struct writer_cmd *)
{
    CHECK(!"a write is taken, not run");
}

void append_queue_write(struct append_queue *q, struct needle_write *w)
{
    bool small = w->is_delete || w->meta.data_bytes <= APPEND_COPY_MAX;

    w->cmd = (struct writer_cmd){.run = append_queue_run_write, .volume = w->volume};
    w->queued_ns = clock_mono_ns();
    if (small)
        writer_post_after_step(q->inbox, &w->cmd);
    else
        writer_post(q->inbox, &w->cmd);
}

void append_queue_write_next(struct needle_write *w)
{
    struct volume_appends *a = &w->volume->appends;

    volume_ref(w->volume);
    w->cmd = (struct writer_cmd){.next = a->head, .run = append_queue_run_write, .volume = w->volume};
    if (a->head == NULL)
        a->tail = &w->cmd;
    a->head = &w->cmd;
}

/* ---- out ---- */

static void on_answers(struct loop_msg *msg)
{
    struct needle_write *w = CONTAINER_OF(msg, struct needle_write, msg);

    while (w != NULL) {
        struct needle_write *next = w->next;
        w->done(w, w->rc);
        w = next;
    }
}

static void post_chain(struct answer_chain *c)
{
    c->head->msg.run = on_answers;
    loop_post(c->loop, &c->head->msg);
}

static void post_answers(struct append_queue *q)
{
    for (uint32_t i = 0; i < q->chain_count; i++)
        post_chain(&q->chains[i]);
    q->chain_count = 0;
}

void append_queue_answer(struct append_queue *q, struct needle_write *w, int rc)
{
    struct answer_chain *c = q->chains;

    w->rc = rc;
    w->next = NULL;
    w->last_ns = replica_rules_apply(w) ? replica_rules_time_to_pass(w->volume) : w->volume->last_append_ns;
    if (last_flight(w->volume) != NULL)
        w->last_ns = max_u64(w->last_ns, last_flight(w->volume)->end_ns);
    volume_unref(w->volume);
    if (w->merged != NULL) {
        if (--w->merged->call->pending == 0)
            sem_post(&w->merged->call->completed);
        return;
    }
    while (c < q->chains + q->chain_count && c->loop != w->loop)
        c++;
    if (c < q->chains + q->chain_count) {
        c->tail->next = w;
        c->tail = w;
        return;
    }
    if (q->chain_count == CHAINS_MAX)
        post_answers(q);
    q->chains[q->chain_count++] = (struct answer_chain){w->loop, w, w};
}

char *append_queue_bounce(struct append_queue *q)
{
    return q->bounce;
}

/* ---- keys of the batch that is being filled ---- */

void append_queue_clear_keys(struct append_queue *q)
{
    q->key_round++;
}

bool append_queue_mark_key(struct append_queue *q, uint64_t key)
{
    uint32_t at = (uint32_t)(key * 0x9e3779b97f4a7c15u >> 40) % KEY_SLOTS;

    /* Also marked: keys that were refused, or passed over.  The table is never full: see append_batch_fill(). */
    for (uint32_t i = 0; i < KEY_SLOTS; i++, at = (at + 1) % KEY_SLOTS) {
        struct key_slot *slot = &q->keys[at];
        if (slot->round != q->key_round) {
            *slot = (struct key_slot){key, q->key_round};
            return false;
        }
        if (slot->key == key)
            return true;
    }
    return true;
}

/* ---- volumes with something to do ---- */

static void list(struct append_queue *q, struct volume *v)
{
    struct volume_appends *a = &v->appends;

    if (a->listed)
        return;
    volume_ref(v);
    a->listed = true;
    a->next = NULL;
    if (q->listed == NULL)
        q->listed = v;
    else
        q->listed_last->appends.next = v;
    q->listed_last = v;
}

/* The list's reference is the caller's. */
static struct volume *unlist(struct append_queue *q)
{
    struct volume *v = q->listed;

    q->listed = v->appends.next;
    v->appends.listed = false;
    v->appends.next = NULL;
    return v;
}

/* Whether what waits for v may have its turn now.  Half of the location's batches are left to volumes that have none. */
static bool is_ready(const struct append_queue *q, const struct volume *v)
{
    const struct volume_appends *a = &v->appends;
    const struct append_batch *last = last_flight(v);

    if (a->head == NULL || a->held)
        return false;
    if (last == NULL)
        return true;
    if (a->head->run != append_queue_run_write || last->state == APPEND_WRITING || last->state == APPEND_FAILED ||
        a->flight_count == APPEND_FLIGHTS_MAX || batches_under_way(q) >= BATCHES_MAX / 2)
        return false;
    if (last->round.is_member || volume_flushes_seek(v))
        return a->flight_count == 1 && flush_round_admits(last, clock_mono_ns());
    return a->flights[0]->state == APPEND_WRITTEN || a->arrived_bytes >= OVERLAP_MIN_BYTES;
}

static void list_if_ready(struct append_queue *q, struct volume *v)
{
    if (is_ready(q, v))
        list(q, v);
}

static void put_aside(struct append_queue *q, struct volume *v)
{
    if (v->appends.listed) /* by a command of this turn */
        return;
    v->appends.next = NULL;
    if (q->aside == NULL)
        q->aside = v;
    else
        q->aside_last->appends.next = v;
    q->aside_last = v;
}

/* The disk has done something: those who wait for it ask again, in order. */
static void list_all_aside(struct append_queue *q)
{
    struct volume *v = q->aside;

    q->aside = q->aside_last = NULL;
    while (v != NULL) {
        struct volume *next = v->appends.next;
        list(q, v);
        v = next;
    }
}

static bool is_writing(const struct volume *v)
{
    const struct append_batch *last = last_flight(v);

    return last != NULL && last->state == APPEND_WRITING;
}

static bool is_paused(const struct append_queue *q, const struct volume *v)
{
    return is_writing(v) && flush_round_pauses(&q->flush_rounds, last_flight(v));
}

static void give(struct append_queue *q, struct writer_cmd *cmd)
{
    struct volume_appends *a = &cmd->volume->appends;
    bool was_paused = is_paused(q, cmd->volume);

    cmd->next = NULL;
    if (a->head == NULL)
        a->head = cmd;
    else
        a->tail->next = cmd;
    a->tail = cmd;
    if (cmd->run == append_queue_run_write) {
        a->arrived_bytes += needle_write_of(cmd)->meta.data_bytes;
        flush_round_arrived(&q->flush_rounds, needle_write_of(cmd));
    }
    if (was_paused && !is_paused(q, cmd->volume))
        list_all_aside(q);
    list_if_ready(q, cmd->volume);
}

void append_queue_hold(struct volume *v)
{
    CHECK(writer_is_current(v->location->inbox));
    CHECK(v->appends.flight_count == 0 && !v->appends.held);
    v->appends.held = true;
    v->location->appends->held++;
}

void append_queue_unhold(struct volume *v)
{
    CHECK(writer_is_current(v->location->inbox));
    CHECK(v->appends.held);
    v->appends.held = false;
    v->location->appends->held--;
    list_if_ready(v->location->appends, v);
}

/* ---- batches ---- */

static struct append_batch *get_batch(struct append_queue *q)
{
    struct append_batch *b = q->free;

    if (b != NULL) {
        q->free = b->next_free;
        q->kept--;
    } else if (q->batches == BATCHES_MAX || append_batch_new(q, &q->rollbacks, q->direct, &b) != 0) {
        return NULL;
    } else {
        q->batches++;
    }
    return b;
}

static void put_batch(struct append_queue *q, struct append_batch *b)
{
    if (q->kept == BATCHES_KEPT) {
        append_batch_free(b);
        q->batches--;
        return;
    }
    b->next_free = q->free;
    q->free = b;
    q->kept++;
}

static void end_batch(struct append_queue *q, struct volume *v, uint32_t at)
{
    struct volume_appends *a = &v->appends;

    if (a->flights[at]->round.is_member)
        flush_round_remove(&q->flush_rounds, a->flights[at]);
    journal_serial_touch(q->loc->serial);
    q->batch_bytes -= a->flights[at]->end_pos - a->flights[at]->start_pos;
    put_batch(q, a->flights[at]);
    for (a->flight_count--; at < a->flight_count; at++)
        a->flights[at] = a->flights[at + 1];
    volume_unref(v);
}

/* Ends the batches whose time has come.  Those that fail go from the back, once nothing can land behind the cut.  The caller holds
 * a reference of v. */
static void settle(struct append_queue *q, struct volume *v)
{
    struct volume_appends *a = &v->appends;

    while (a->flight_count > 0 && a->flights[0]->state == APPEND_DONE) {
        append_batch_finish(a->flights[0]);
        end_batch(q, v, 0);
    }
    while (a->flight_count > 0 && a->flights[0]->state == APPEND_FAILED) {
        struct append_batch *last = a->flights[a->flight_count - 1];

        last->state = APPEND_FAILED;
        if (direct_under_way(&last->run))
            break;
        append_batch_fail(last, a->flights[0]->rc);
        end_batch(q, v, a->flight_count - 1);
    }
}

/* The disk has done something for v. */
static void go_on(struct append_queue *q, struct volume *v)
{
    list_all_aside(q); /* first, since v may be there */
    volume_ref(v);
    settle(q, v);
    if (v->appends.flight_count > 0 || is_ready(q, v))
        list(q, v);
    volume_unref(v);
    post_answers(q);
}

/* ---- syncs ---- */

/* One for all batches of v that wait for it, unless one is under way.  It begins at the end of the round of turns. */
static void plan_sync(struct append_queue *q, const struct volume *v)
{
    const struct volume_appends *a = &v->appends;
    struct append_batch *last = a->flights[0];

    if (a->flight_count == 0 || last->state != APPEND_WRITTEN)
        return;
    for (uint32_t i = 0; i < a->flight_count; i++) {
        if (a->flights[i]->state != APPEND_WRITTEN)
            continue;
        last = a->flights[i];
        last->state = APPEND_SYNCING;
        if (INJECTED(BUG_PUBLISHES_EARLY) && i == 0)
            append_batch_publish(last);
    }
    last->next_free = q->unsynced;
    q->unsynced = last;
    q->unsynced_count++;
}

static void plan_syncs_of_flush_rounds(struct append_queue *q)
{
    struct volume *due[BATCHES_MAX];

    q->flush_round_end_ns = FLUSH_ROUND_NEVER;
    if (q->flush_rounds.members == NULL)
        return;
    uint32_t count = flush_round_take_due(&q->flush_rounds, clock_mono_ns(), due, &q->flush_round_end_ns);

    for (uint32_t i = 0; i < count; i++)
        plan_sync(q, due[i]);
}

static bool idle_otherwise(const struct append_queue *q)
{
    return q->listed == NULL && q->todo == NULL && batches_under_way(q) == 1 && writer_inbox_empty(q->inbox);
}

bool append_queue_has_lone_client(const struct append_queue *q)
{
    return q->lone_syncs == LONE_SYNCS && idle_otherwise(q);
}

static void on_synced(struct writer_cmd *cmd)
{
    struct append_batch *b = CONTAINER_OF(cmd, struct append_batch, cmd);
    const struct volume_appends *a = &b->volume->appends;

    b->queue->sync_ns = b->sync_ns;
    b->queue->lone_syncs = idle_otherwise(b->queue) ? (uint32_t)min_u64(b->queue->lone_syncs + 1, LONE_SYNCS) : 0;
    if (b->round.is_member)
        flush_round_flushed(&b->queue->flush_rounds, b, clock_mono_ns());
    for (uint32_t i = 0; i < a->flight_count; i++)
        if (a->flights[i]->state == APPEND_SYNCING)
            append_batch_synced(a->flights[i], b->sync_rc, b->sync_ns);
    go_on(b->queue, b->volume);
}

static void sync_batch(struct append_batch *b)
{
    uint64_t start_ns = clock_mono_ns();

    b->sync_rc = append_batch_sync(b);
    b->sync_ns = clock_mono_ns() - start_ns;
}

static void run_sync(struct work *work)
{
    struct append_batch *b = CONTAINER_OF(work, struct append_batch, work);

    sync_batch(b);
    writer_post(b->queue->inbox, &b->cmd);
}

/* Only a file's own fdatasync makes it durable and reports its errors, so each file gets one.  They run at once, because the kernel
 * serves all that are waiting with one commit of the journal and one flush of the device. */
static void start_syncs(struct append_queue *q)
{
    /* A lone one is done here if it is short, or nobody else writes: handing it over costs two changes of threads. */
    bool is_slow = q->sync_ns >= SYNC_HERE_MAX_NS;
    uint64_t bytes = q->unsynced_count == 1 ? q->unsynced->end_pos - q->unsynced->start_pos : UINT64_MAX;
    bool here = (bytes <= SMALL_BATCH_BYTES && !is_slow && idle_otherwise(q)) ||
                (bytes <= APPEND_WHOLE_MAX && append_queue_has_lone_client(q));

    if (here && is_slow)
        atomic_fetch_add_explicit(&q->loc->lone_flushes, 1, memory_order_relaxed);
    while (q->unsynced != NULL) {
        struct append_batch *b = q->unsynced;
        q->unsynced = b->next_free;
        if (here) {
            sync_batch(b);
            on_synced(&b->cmd);
            continue;
        }
        b->cmd = (struct writer_cmd){.run = on_synced, .at_once = true};
        b->work = (struct work){.run = run_sync};
        work_submit(q->loc->syncers, &b->work);
    }
    q->unsynced_count = 0;
}

/* ---- turns ---- */

/* The successor has the same records at the same offsets, so what w knows of the record that it replaces stays valid.  A merge
 * counts its writes on one writer thread, and its caller tries again. */
static void pass_to_successor(struct append_queue *q, struct needle_write *w)
{
    struct volume *v = w->volume, *next = atomic_load(&v->successor);

    if (w->merged != NULL) {
        append_queue_answer(q, w, DFS_EUNAVAILABLE);
        return;
    }
    volume_ref(next);
    w->volume = next;
    append_queue_write(next->location->appends, w);
    volume_unref(v);
}

/* Runs the commands in front, and passes on the writes of a volume that has moved.  False: nothing may be written now. */
static bool run_commands(struct volume *v)
{
    struct volume_appends *a = &v->appends;

    while (a->head != NULL && (a->head->run != append_queue_run_write || volume_has_moved(v)) && !a->held) {
        struct writer_cmd *cmd = a->head;
        a->head = cmd->next;
        if (a->head == NULL)
            a->tail = NULL;
        if (cmd->run == append_queue_run_write)
            pass_to_successor(v->location->appends, needle_write_of(cmd));
        else
            cmd->run(cmd);
    }
    return a->head != NULL && !a->held;
}

static bool is_in_flush_round(const struct volume *v)
{
    return v->appends.flight_count > 0 && v->appends.flights[0]->round.is_member;
}

/* A batch for v, if one can be made.  It keeps a reference of the volume. */
static bool start_batch(struct append_queue *q, struct volume *v)
{
    struct volume_appends *a = &v->appends;
    struct append_batch *b = get_batch(q);

    if (b == NULL) {
        q->starved = true;
        a->arrived_bytes = 0;
        return false;
    }
    bool filled = append_batch_fill(b, v);
    if (a->head == NULL || !filled) /* what was passed over has to wait for the batches ahead */
        a->arrived_bytes = 0;
    if (!filled) {
        put_batch(q, b);
        return false;
    }
    if (a->flight_count == 0 ? volume_flushes_seek(v) : is_in_flush_round(v))
        flush_round_add(&q->flush_rounds, b);
    volume_ref(v);
    a->flights[a->flight_count++] = b;
    q->batch_bytes += b->end_pos - b->start_pos;
    return true;
}

uint64_t append_queue_batch_bytes(const struct append_queue *q)
{
    return q->batch_bytes;
}

/* Any thread. */
static void on_cleaner(void *arg)
{
    struct append_queue *q = arg;

    if (!atomic_exchange(&q->cleaner_sent, true))
        writer_post(q->inbox, &q->cleaner_cmd);
}

static void run_cleaner(struct writer_cmd *cmd)
{
    struct append_queue *q = CONTAINER_OF(cmd, struct append_queue, cleaner_cmd);

    atomic_store(&q->cleaner_sent, false);
    list_all_aside(q);
}

/* What has landed may still be in the disk's own cache, so it counts as dirty until it is flushed like the rest. */
static void on_landed(struct direct_run *run)
{
    struct append_batch *b = CONTAINER_OF(run, struct append_batch, run);

    writeback_wrote(&b->gen->wb, run->landed_pos, false);
    go_on(b->queue, b->volume);
}

/* Whether there is room among the dirty bytes for the batch's next turn. */
static bool may_write(struct append_queue *q, const struct append_batch *b)
{
    uint64_t left = b->end_pos - b->written_pos, in_flight = direct_bytes_under_way(q->direct);
    bool small = left <= SMALL_BATCH_BYTES, all = small, may;

    if (left == 0)
        return true;
    /* A large batch has waited for long: small ones are let in only where it would be, too. */
    if (small && q->large_aside_ns != 0 && clock_mono_ns() - q->large_aside_ns >= LARGE_ASIDE_MAX_NS) {
        all = false;
        left = APPEND_TURN_BYTES_MAX;
    }
    may = writeback_may_write(q->loc->writeback, min_u64(left, APPEND_TURN_BYTES_MAX), in_flight, all);
    if (!small && may)
        q->large_aside_ns = 0;
    else if (!small && q->large_aside_ns == 0)
        q->large_aside_ns = clock_mono_ns();
    return may;
}

/* The last batch of v is written.  One that waits for the same flush absorbs it, so that a round can take any number of batches. */
static void await_flush_round(struct append_queue *q, struct volume *v)
{
    struct volume_appends *a = &v->appends;
    struct append_batch *b = last_flight(v);
    struct append_batch *ahead = b != a->flights[0] && a->flights[0]->state == APPEND_WRITTEN ? a->flights[0] : NULL;

    flush_round_written(b, ahead, clock_mono_ns());
    if (ahead == NULL)
        return;
    append_batch_absorb(ahead, b);
    end_batch(q, v, a->flight_count - 1);
}

/* Writes a part of v's last batch.  False: it has to wait for the disk. */
static bool write_part(struct append_queue *q, struct volume *v)
{
    struct append_batch *b = last_flight(v);

    if (is_paused(q, v) || !may_write(q, b) || !append_batch_write(b))
        return false;
    if (b->round.is_member && b->state == APPEND_WRITTEN)
        await_flush_round(q, v);
    return true;
}

static void turn(struct append_queue *q, struct volume *v)
{
    bool is_stuck = is_ready(q, v) && run_commands(v) && !start_batch(q, v) && v->appends.head != NULL;

    if (is_stuck && is_in_flush_round(v))
        flush_round_close(v->appends.flights[0]);
    bool waits = is_writing(v) && !write_part(q, v);

    settle(q, v);
    if (!is_in_flush_round(v))
        plan_sync(q, v);
    if (waits)
        put_aside(q, v);
    else if (is_writing(v) || is_ready(q, v))
        list(q, v);
}

/* One turn for each volume that stands in the list now. */
static void round_of_turns(struct append_queue *q)
{
    struct volume *last = q->listed_last;

    while (q->listed != NULL) {
        struct volume *v = unlist(q);
        bool end = v == last;
        turn(q, v);
        volume_unref(v);
        post_answers(q);
        if (end)
            break;
    }
    plan_syncs_of_flush_rounds(q);
    start_syncs(q);
}

/* ---- the thread ---- */

static void take_inbox(struct append_queue *q)
{
    struct writer_cmd *first = writer_inbox_take(q->inbox);

    while (first != NULL) {
        struct writer_cmd *cmd = first;
        first = cmd->next;
        cmd->next = NULL;
        if (cmd->at_once) {
            cmd->run(cmd);
            continue;
        }
        if (q->todo == NULL)
            q->todo = cmd;
        else
            q->todo_last->next = cmd;
        q->todo_last = cmd;
    }
}

static bool is_quiet(const struct append_queue *q)
{
    return q->listed == NULL && batches_under_way(q) == 0 && q->held == 0;
}

/* Hands out what was taken, up to a command that has to wait for the whole location. */
static void dispatch(struct append_queue *q)
{
    while (q->todo != NULL) {
        struct writer_cmd *cmd = q->todo;
        if (cmd->volume == NULL && !is_quiet(q)) {
            flush_round_expect_nobody(&q->flush_rounds);
            return;
        }
        q->todo = cmd->next;
        if (cmd->volume != NULL)
            give(q, cmd);
        else
            cmd->run(cmd);
    }
}

static bool any_listed_under_way(const struct append_queue *q)
{
    const struct volume *v = q->listed;

    while (v != NULL && v->appends.flight_count == 0)
        v = v->appends.next;
    return v != NULL;
}

static bool can_go_on(const struct append_queue *q, bool starved)
{
    if (starved)
        return any_listed_under_way(q);
    if (q->listed != NULL)
        return true;
    return is_quiet(q) && (q->todo != NULL || q->stop);
}

/* Nothing can be done before a flush round ends, or something comes in: a write, a command, the end of a sync or of a
 * direct write. */
static void sleep_if_idle(struct append_queue *q)
{
    bool starved = q->starved && q->kept == 0;

    q->starved = false;
    if (starved && batches_under_way(q) == 0)
        clock_sleep_ms(STARVED_SLEEP_MS); /* not even memory for one batch */
    else if (!can_go_on(q, starved))
        writer_inbox_sleep(q->inbox, q->flush_round_end_ns);
}

static void *writer_main(void *arg)
{
    struct append_queue *q = arg;
    char name[16];

    snprintf(name, sizeof name, "dfs-writer-%u", q->loc->index % 1000);
    pthread_setname_np(pthread_self(), name);
    writer_inbox_claim(q->inbox);
    writer_inbox_join_roll_call(q->inbox, q->loc, name);
    for (;;) {
        take_inbox(q);
        dispatch(q);
        if (q->stop && q->todo == NULL && is_quiet(q))
            break;
        round_of_turns(q);
        if (++q->rounds % ROUNDS_PER_RECLAIM == 0)
            (void)epoch_reclaim(q->loc->shared->epoch);
        sleep_if_idle(q);
    }
    writer_inbox_leave_roll_call(q->inbox);
    return NULL;
}

int append_queue_new(struct disk_location *loc, struct append_queue **out)
{
    struct append_queue *q = aligned_alloc(alignof(struct append_queue), sizeof *q);
    int rc;

    if (q == NULL)
        return DFS_ENOMEM;
    memset(q, 0, sizeof *q);
    q->loc = loc;
    q->inbox = loc->inbox;
    q->cleaner_cmd = (struct writer_cmd){.run = run_cleaner, .at_once = true};
    writeback_set_writer(loc->writeback, on_cleaner, q);
    q->bounce = aligned_alloc(4096, CHUNK_BYTES);
    if (q->bounce == NULL || direct_new(loc, on_landed, &q->direct) != 0) {
        append_queue_free(q);
        return DFS_ENOMEM;
    }
    rc = thread_start(&q->thread, writer_main, q);
    if (rc != 0) {
        append_queue_free(q);
        return rc;
    }
    q->started = true;
    *out = q;
    return 0;
}

struct stop_cmd {
    struct writer_cmd cmd;
    struct append_queue *queue;
};

static void run_stop(struct writer_cmd *cmd)
{
    CONTAINER_OF(cmd, struct stop_cmd, cmd)->queue->stop = true;
}

void append_queue_stop(struct append_queue *q)
{
    struct stop_cmd stop = {.cmd.run = run_stop, .queue = q};

    if (!q->started)
        return;
    writer_post(q->inbox, &stop.cmd);
    CHECK(pthread_join(q->thread, NULL) == 0);
    q->started = false;
    writer_inbox_close(q->inbox);
}

void append_queue_free(struct append_queue *q)
{
    if (q == NULL)
        return;
    append_queue_stop(q);
    while (q->free != NULL) {
        struct append_batch *b = q->free;
        q->free = b->next_free;
        append_batch_free(b);
    }
    direct_free(q->direct);
    rollback_log_release(&q->rollbacks);
    free(q->bounce);
    free(q);
}
