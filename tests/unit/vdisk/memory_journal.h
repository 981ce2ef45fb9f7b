/* Journals, snapshots and a read cache in memory, for the tests of gateway/nbd/vdisk.  The functions here replace those of
 * gateway/journal at link time.  Nothing happens by itself: each store_step() completes one operation, chosen by the seed.
 *
 * The store fails the test if a disk retires a needle twice, retires one that is not its own, or reads one that has been deleted. */
#ifndef DFS_TESTS_UNIT_VDISK_MEMORY_JOURNAL_H
#define DFS_TESTS_UNIT_VDISK_MEMORY_JOURNAL_H

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/read_cache.h"
#include "gateway/journal/root_ops.h"
#include "gateway/journal/space.h"
#include "gateway/journal/takeover.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define JOURNALS_MAX 8u
#define PINS_MAX 16u
#define OPERATIONS_MAX 512u
#define CACHE_ENTRIES 1024u

struct needle {
    struct bytes payload; /* empty once it is deleted */
    struct journal *owner;
    uint64_t born, died; /* died is 0 until a checkpoint retires it */
    uint64_t record;     /* the number of a kept record; 0 for a blob */
    bool is_committed;   /* a committed checkpoint has used it */
    uint64_t dead_since; /* the store's time at the commit that retired it */
    bool is_lost;        /* every replica is corrupt */
};

struct pin {
    char name[JOURNAL_NAME_MAX];
    uint64_t checkpoint;
    struct bytes manifest;
};

enum journal_state { CLOSED, LOAD, LOADING, REPLAY, RECOVERING, OPEN, CLOSING, LAST_CHECKPOINT, ENDING };
enum checkpoint_state { NO_CHECKPOINT, WRITING, COMMITTING };

struct journal {
    /* What survives a crash. */
    uint64_t checkpoint, last_record;
    struct bytes manifest;
    struct journal_usage usage;
    struct bytes *tail;
    uint32_t tail_count, tail_cap;
    struct pin pins[PINS_MAX];
    struct journal *parent;
    struct pin *parent_pin;
    bool is_removed;

    enum journal_state state;
    enum checkpoint_state checkpoint_state;
    const struct journal_ops *ops;
    void *arg;
    int end_rc;
    bool wants_checkpoint, removes;
    uint32_t covered; /* records of the tail, by the checkpoint in progress */
    struct bytes next_manifest;
    char wanted_pin[JOURNAL_NAME_MAX], next_pin[JOURNAL_NAME_MAX];
    struct journal_write *appends[10];
    uint32_t append_count;

    /* The test's hooks; each may be NULL. */
    void (*on_record)(void *arg, struct bytes payload); /* a record has taken effect */
    void (*on_pin_point)(void *arg);                    /* the checkpoint for wanted_pin begins */
    void *hook_arg;
};

struct operation {
    enum { BLOB_WRITE, READ, CACHE_READ, ROOT_READ } kind;
    void *user;
    struct journal *journal;
    uint64_t started;
};

struct read_cache {
    struct {
        uint64_t key;
        uint32_t offset;
        char bytes[VDISK_CACHE_ENTRY_BYTES];
    } entries[CACHE_ENTRIES];
};

static struct {
    uint64_t random, time;
    struct object_client objects;
    struct journal_client client;
    struct journal journals[JOURNALS_MAX];
    struct needle *needles; /* by key */
    uint32_t needle_count, needle_cap;
    struct operation operations[OPERATIONS_MAX];
    uint32_t operation_count;

    bool is_full, lacks_lease, stalls_reads, stalls_blobs;
    bool is_on_ssd;
    uint32_t spread_records;
    uint64_t large_appends;
    uint64_t room_bytes;    /* that the masters report; 0: unknown */
    uint64_t earlier_through; /* not 0: the needles up to this checkpoint are in a full collection */
    uint32_t reserve_blobs; /* the optional ones that a full store still accepts */
    uint32_t flips_per_mille; /* of the reads without verification, and of those from the cache */
    uint64_t appends, reads, verified_reads, cache_reads, blob_bytes;
} store;

static uint64_t pick(uint64_t n)
{
    CHECK(n > 0);
    return rand_mix64(store.random++) % n;
}

static struct bytes copy_of(struct bytes b)
{
    char *p = malloc(b.n + 1);

    CHECK(p != NULL);
    if (b.n > 0)
        memcpy(p, b.p, b.n);
    return bytes_of(p, b.n);
}

static void drop(struct bytes *b)
{
    free((void *)b->p);
    *b = BYTES_NONE;
}

static void start_operation(struct operation op)
{
    CHECK(store.operation_count < OPERATIONS_MAX);
    op.started = store.time;
    store.operations[store.operation_count++] = op;
}

static void cancel_operation(const void *user)
{
    for (uint32_t i = 0; i < store.operation_count; i++)
        if (store.operations[i].user == user)
            store.operations[i] = store.operations[--store.operation_count];
}

static void store_needle(struct journal *j, struct journal_write *w, uint64_t record)
{
    uint32_t key = store.needle_count++;

    CHECK(w->piece_count == 1 && ARRAY_RESERVE(store.needles, store.needle_cap, store.needle_count));
    store.needles[key] = (struct needle){.payload = copy_of(w->pieces[0]), .owner = j, .born = j->checkpoint + 1, .record = record};
    w->needle = (struct journal_needle){{.volume_id = 1, .key = key, .cookie = 7}, (uint32_t)w->pieces[0].n, j->checkpoint + 1};
}

static struct pin *find_pin(struct journal *j, const char *name)
{
    for (struct pin *p = j->pins; p < j->pins + PINS_MAX; p++)
        if (strcmp(p->name, name) == 0)
            return p;
    return NULL;
}

static struct pin *add_pin(struct journal *j, const char *name, uint64_t checkpoint, struct bytes manifest)
{
    struct pin *p = find_pin(j, "");

    CHECK(p != NULL);
    *p = (struct pin){.checkpoint = checkpoint, .manifest = copy_of(manifest)};
    snprintf(p->name, sizeof p->name, "%s", name);
    return p;
}

static bool is_kept(const struct needle *n)
{
    for (const struct pin *p = n->owner->pins; p < n->owner->pins + PINS_MAX; p++)
        if (p->name[0] != '\0' && n->born <= p->checkpoint && p->checkpoint < n->died)
            return true;
    for (const struct operation *op = store.operations; op < store.operations + store.operation_count; op++)
        if (op->kind == READ && op->journal == n->owner && op->started < n->dead_since)
            return true;
    return false;
}

static void collect_garbage(void)
{
    for (struct needle *n = store.needles; n < store.needles + store.needle_count; n++)
        if (n->dead_since != 0 && n->payload.n > 0 && !is_kept(n))
            drop(&n->payload);
}

/* With NULL it drops no pin.  A removed journal gives up its pin in its parent when it has no pins itself. */
static void unpin(struct journal *j, struct pin *p)
{
    for (; j != NULL; j = j->parent) {
        if (p != NULL) {
            drop(&p->manifest);
            p->name[0] = '\0';
        }
        for (uint32_t i = 0; i < PINS_MAX; i++)
            if (!j->is_removed || j->pins[i].name[0] != '\0')
                goto done;
        p = j->parent_pin;
        j->parent_pin = NULL;
    }
done:
    collect_garbage();
}

static void commit(struct journal *j)
{
    j->checkpoint++;
    j->last_record += j->covered;
    for (uint32_t i = 0; i < j->tail_count; i++)
        if (i < j->covered)
            drop(&j->tail[i]);
        else
            j->tail[i - j->covered] = j->tail[i];
    j->tail_count -= j->covered;
    drop(&j->manifest);
    j->manifest = j->next_manifest;
    j->next_manifest = BYTES_NONE;
    j->is_removed = j->manifest.n == 0;
    for (struct needle *n = store.needles; n < store.needles + store.needle_count; n++) {
        if (n->owner != j)
            continue;
        n->is_committed |= n->record <= j->last_record;
        if (n->died == j->checkpoint)
            n->dead_since = ++store.time;
        CHECK(n->died == 0 || n->is_committed);
        CHECK(!j->is_removed || n->died != 0 || n->payload.n == 0);
    }
    if (j->next_pin[0] != '\0' && !j->is_removed)
        add_pin(j, j->next_pin, j->checkpoint, j->manifest);
    j->checkpoint_state = NO_CHECKPOINT;
    unpin(j, NULL);
}

static void add_to_tail(struct journal *j, struct bytes payload)
{
    CHECK(ARRAY_RESERVE(j->tail, j->tail_cap, j->tail_count + 1));
    j->tail[j->tail_count++] = copy_of(payload);
    if (j->on_record != NULL)
        j->on_record(j->hook_arg, payload);
}

/* A commit in flight, and a prefix of the appends in flight, may take effect.  All that no committed checkpoint uses is deleted. */
static void end_journal(struct journal *j)
{
    if (j->checkpoint_state == COMMITTING && pick(2) == 0)
        commit(j);
    for (uint32_t i = 0, count = (uint32_t)pick(j->append_count + 1); i < count; i++)
        add_to_tail(j, j->appends[i]->pieces[0]);
    for (struct needle *n = store.needles; n < store.needles + store.needle_count; n++) {
        if (n->owner == j && n->dead_since == 0)
            n->died = 0;
        if (n->owner == j && !n->is_committed)
            drop(&n->payload);
    }
    for (uint32_t i = store.operation_count; i-- > 0;)
        if (store.operations[i].journal == j)
            store.operations[i] = store.operations[--store.operation_count];
    drop(&j->next_manifest);
    j->append_count = 0;
    j->checkpoint_state = NO_CHECKPOINT;
    j->wanted_pin[0] = '\0';
    j->state = CLOSED;
    collect_garbage();
    j->ops->closed(j->arg, j->end_rc, "ended");
}

static void begin_checkpoint(struct journal *j)
{
    j->checkpoint_state = WRITING;
    j->wants_checkpoint = false;
    j->covered = j->tail_count;
    memcpy(j->next_pin, j->wanted_pin, sizeof j->next_pin);
    j->wanted_pin[0] = '\0';
    if (j->next_pin[0] != '\0' && j->on_pin_point != NULL)
        j->on_pin_point(j->hook_arg);
    j->ops->checkpoint(j->arg);
}

static void acknowledge(struct journal *j)
{
    struct journal_write *w = j->appends[0];

    memmove(j->appends, j->appends + 1, --j->append_count * sizeof *j->appends);
    add_to_tail(j, w->pieces[0]);
    if (w->keep)
        store_needle(j, w, j->last_record + j->tail_count);
    w->done(w);
    j->ops->progress(j->arg);
}

static void replay(struct journal *j)
{
    for (uint32_t i = 0; i < j->tail_count; i++)
        CHECK(j->ops->replay(j->arg, j->tail[i]) == 0);
    j->state = j->removes ? CLOSING : RECOVERING;
    if (j->tail_count > 0 && !j->removes)
        begin_checkpoint(j);
}

/* Returns whether the journal had something to do. */
static bool step_journal(struct journal *j)
{
    bool can_ack = j->append_count > 0 && !store.lacks_lease, is_free = j->checkpoint_state == NO_CHECKPOINT;

    if (j->state == ENDING || (j->state == LAST_CHECKPOINT && is_free)) {
        end_journal(j);
    } else if (j->state == LOAD) {
        j->state = LOADING;
        j->ops->load(j->arg, j->manifest);
    } else if (j->state == REPLAY) {
        replay(j);
    } else if (j->state == RECOVERING && is_free) {
        j->state = OPEN;
        j->ops->opened(j->arg);
    } else if (can_ack && pick(3) != 0) {
        acknowledge(j);
    } else if (j->checkpoint_state == COMMITTING) {
        commit(j);
        j->ops->committed(j->arg);
    } else if (j->state == CLOSING && is_free && j->append_count == 0) {
        j->state = LAST_CHECKPOINT;
        begin_checkpoint(j);
    } else if (j->state == OPEN && is_free && (j->wants_checkpoint || j->wanted_pin[0] != '\0')) {
        begin_checkpoint(j);
    } else {
        return can_ack;
    }
    return true;
}

static void flip_sometimes(char *buffer, size_t bytes)
{
    if (pick(1000) < store.flips_per_mille)
        buffer[pick(bytes)] ^= 0x10;
}

static void complete_read(struct journal_read *r)
{
    const struct needle *n = &store.needles[r->fid.key];

    CHECK(r->fid.cookie == 7 && r->length > 0 && r->offset + r->length <= n->payload.n);
    memcpy(r->buffer, n->payload.p + r->offset, r->length);
    if (n->is_lost)
        memset(r->buffer, 0x55, r->length);
    if (!r->verify)
        flip_sometimes(r->buffer, r->length);
    r->done(r, n->is_lost && r->verify ? DFS_ECORRUPT : 0);
}

static void complete_root_read(struct root_read *r)
{
    const struct pin *p = find_pin(&store.journals[r->id - 1], r->pin);

    if (p != NULL)
        r->manifest = copy_of(p->manifest);
    r->done(r, p != NULL ? 0 : DFS_ENOTFOUND);
}

static bool complete_operation(uint32_t i)
{
    struct operation op = store.operations[i];

    if ((op.kind == READ && store.stalls_reads) || (op.kind == BLOB_WRITE && store.stalls_blobs))
        return false;
    store.operations[i] = store.operations[--store.operation_count];
    if (op.kind == BLOB_WRITE) {
        struct journal_write *w = op.user;

        w->is_rejected = w->is_optional && store.is_full && store.reserve_blobs == 0;
        store.reserve_blobs -= w->is_optional && store.is_full && !w->is_rejected;
        if (!w->is_rejected)
            store_needle(op.journal, w, 0);
        w->done(w);
    } else if (op.kind == READ) {
        complete_read(op.user);
    } else if (op.kind == CACHE_READ) {
        struct cache_read *r = op.user;

        r->done(r, pick(20) == 0 ? DFS_ETIMEOUT : 0);
    } else {
        complete_root_read(op.user);
    }
    return true;
}

/* These replace the loop, so that the test decides when messages run and timers fire. */
static struct loop_msg *posted[32];
static uint32_t posted_count;

void loop_post(struct loop *, struct loop_msg *msg)
{
    CHECK(posted_count < ARRAY_LEN(posted));
    posted[posted_count++] = msg;
}

static uint64_t now_ms;

uint64_t loop_now_ms(const struct loop *)
{
    return now_ms;
}

static struct loop_timer *timers[32];

void loop_timer_init(struct loop_timer *t, struct loop *loop, void (*fn)(void *arg), void *arg)
{
    uint32_t i = 0;

    while (timers[i] != NULL)
        CHECK(++i < ARRAY_LEN(timers));
    *t = (struct loop_timer){.loop = loop, .fn = fn, .arg = arg};
    timers[i] = t;
}

void loop_timer_set(struct loop_timer *t, uint64_t)
{
    t->armed = true;
}

bool loop_timer_pending(const struct loop_timer *t)
{
    return t->armed;
}

void loop_timer_release(struct loop_timer *t)
{
    for (uint32_t i = 0; i < ARRAY_LEN(timers); i++)
        if (timers[i] == t)
            timers[i] = NULL;
}

/* Advances the clock by a second, and fires all timers. */
static void store_tick(void)
{
    now_ms += 1000;
    for (uint32_t i = 0; i < ARRAY_LEN(timers); i++) {
        if (timers[i] != NULL && timers[i]->armed) {
            timers[i]->armed = false;
            timers[i]->fn(timers[i]->arg);
        }
    }
}

static bool run_posted(uint32_t i)
{
    struct loop_msg *msg = posted[i];

    posted[i] = posted[--posted_count];
    msg->run(msg);
    return true;
}

/* Does one thing.  Returns false if nothing is left to do. */
static bool store_step(void)
{
    uint32_t choices = posted_count + JOURNALS_MAX + store.operation_count, first = (uint32_t)pick(choices);

    store.time++;
    if (posted_count > 0 && pick(2) == 0)
        first = (uint32_t)pick(posted_count);
    for (uint32_t k = 0; k < choices; k++) {
        uint32_t i = (first + k) % choices;

        if (i < posted_count ? run_posted(i) :
            i - posted_count < JOURNALS_MAX ? step_journal(&store.journals[i - posted_count]) :
                                              complete_operation(i - posted_count - JOURNALS_MAX))
            return true;
    }
    return false;
}

static void store_settle(void)
{
    for (uint32_t steps = 0; store_step(); steps++)
        CHECK(steps < 100000); /* a disk without requests comes to rest */
}

/* Tells the open journals that is_full or lacks_lease has changed. */
static void store_announce(void)
{
    for (struct journal *j = store.journals; j < store.journals + JOURNALS_MAX; j++)
        if (j->state == OPEN)
            j->ops->progress(j->arg);
}

/* The needles that exist, of one journal or with NULL of all. */
static uint32_t store_needles(const struct journal *j, uint64_t *bytes)
{
    uint32_t count = 0;

    *bytes = 0;
    for (const struct needle *n = store.needles; n < store.needles + store.needle_count; n++) {
        if (n->payload.n > 0 && (j == NULL || (n->owner == j && n->died == 0))) {
            count++;
            *bytes += n->payload.n;
        }
    }
    return count;
}

static void store_reset(uint64_t seed)
{
    CHECK(posted_count == 0 && store.operation_count == 0);
    for (struct journal *j = store.journals; j < store.journals + JOURNALS_MAX; j++) {
        for (uint32_t i = 0; i < j->tail_count; i++)
            drop(&j->tail[i]);
        for (uint32_t i = 0; i < PINS_MAX; i++)
            drop(&j->pins[i].manifest);
        free(j->tail);
        drop(&j->manifest);
    }
    for (uint32_t i = 0; i < store.needle_count; i++)
        drop(&store.needles[i].payload);
    free(store.needles);
    memset(&store, 0, sizeof store);
    store.random = rand_mix64(seed);
    store.client.objects = &store.objects;
}

/* ---- journal.h; a journal's id is its index plus one ---- */

int journal_open(const struct journal_client *client, const struct journal_open_options *options, const struct journal_ops *ops,
                 void *arg, struct journal **out)
{
    struct journal *j = &store.journals[options->id - 1];

    CHECK(client == &store.client && j->state == CLOSED);
    j->state = LOAD;
    j->ops = ops;
    j->arg = arg;
    j->end_rc = 0;
    j->removes = false;
    *out = j;
    return 0;
}

static void stop_journal(struct journal *j, int rc)
{
    CHECK(j->state != CLOSED);
    if (j->state != ENDING)
        j->end_rc = rc;
    j->state = ENDING;
}

void journal_loaded(struct journal *j, int rc, const char *)
{
    if (rc != 0)
        stop_journal(j, rc);
    else if (j->state == LOADING)
        j->state = REPLAY;
}

void journal_close(struct journal *j)
{
    if (j->state == OPEN)
        j->state = CLOSING;
    else
        stop_journal(j, 0);
}

void journal_remove(struct journal *j)
{
    j->removes = true;
    if (j->state == OPEN || j->state == RECOVERING)
        j->state = CLOSING;
}

void journal_abort(struct journal *j)
{
    stop_journal(j, DFS_ECANCELLED);
}

bool journal_may_inherit_tail(const struct journal *j)
{
    return j->tail_count > 0;
}

struct journal_usage journal_checkpoint_usage(const struct journal *j)
{
    return j->usage;
}

bool journal_has_lease(const struct journal *j)
{
    CHECK(j->state != CLOSED);
    return !store.lacks_lease;
}

bool journal_is_full(const struct journal *j)
{
    CHECK(j->state != CLOSED);
    return store.is_full;
}

uint64_t journal_room_bytes(const struct journal *j)
{
    return journal_is_full(j) ? 0 : store.room_bytes != 0 ? store.room_bytes : UINT64_MAX;
}

bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool)
{
    return journal_room_bytes(j) > live_bytes;
}

uint64_t journal_tail_limit_bytes(const struct journal *j)
{
    CHECK(j->state != CLOSED);
    return 64u << 20;
}

bool journal_tail_is_long(const struct journal *j)
{
    CHECK(j->state != CLOSED);
    return false;
}

struct space_state journal_space_state(const struct journal *j)
{
    return (struct space_state){.room_bytes = journal_room_bytes(j)};
}

struct space_state journal_earlier_space(const struct journal *)
{
    return (struct space_state){.room_bytes = store.earlier_through != 0 ? 0 : UINT64_MAX};
}

uint64_t journal_earlier_through(const struct journal *)
{
    return store.earlier_through;
}

struct pin_terms journal_pin_terms(const struct journal *j)
{
    uint64_t newest = 0;

    for (const struct pin *p = j->pins; p < j->pins + PINS_MAX; p++)
        newest = max_u64(newest, p->name[0] != '\0' ? p->checkpoint : 0);
    return (struct pin_terms){.newest = newest, .spared_through = store.is_full ? newest : 0};
}

void journal_note_pinned_copy(struct journal *j, uint64_t bytes, uint64_t own_bytes)
{
    CHECK(j->state != CLOSED && bytes <= own_bytes);
}

void journal_assume_full(struct journal *j, uint64_t since_s)
{
    CHECK(j->state != CLOSED && since_s != 0);
}

bool journal_can_append(const struct journal *j, uint32_t bytes)
{
    bool is_large = bytes >= JOURNAL_LARGE_BYTES;
    uint32_t alike = 0;

    CHECK(j->state != CLOSED && bytes <= JOURNAL_PAYLOAD_MAX);
    for (uint32_t i = 0; i < j->append_count; i++)
        alike += (j->appends[i]->pieces[0].n >= JOURNAL_LARGE_BYTES) == is_large;
    return j->state == OPEN && alike < (is_large ? 8 : max_u64(store.spread_records, 2)) && j->append_count < ARRAY_LEN(j->appends);
}

bool journal_is_on_ssd(const struct journal *j)
{
    CHECK(j->state != CLOSED);
    return store.is_on_ssd;
}

uint32_t journal_spread_records(const struct journal *j)
{
    CHECK(j->state != CLOSED);
    return store.spread_records;
}

int journal_append(struct journal *j, struct journal_write *w)
{
    CHECK(journal_can_append(j, (uint32_t)w->pieces[0].n) && (!w->keep || w->pieces[0].n >= JOURNAL_LARGE_BYTES));
    j->appends[j->append_count++] = w;
    store.appends++;
    store.large_appends += w->pieces[0].n >= JOURNAL_LARGE_BYTES;
    return 0;
}

void journal_want_checkpoint(struct journal *j)
{
    CHECK(j->state != CLOSED);
    j->wants_checkpoint = true;
}

void journal_expect_blobs(struct journal *j, uint64_t)
{
    CHECK(j->checkpoint_state == WRITING);
}

int journal_write_blob(struct journal *j, struct journal_write *w)
{
    CHECK(j->checkpoint_state == WRITING);
    start_operation((struct operation){.kind = BLOB_WRITE, .user = w, .journal = j});
    store.blob_bytes += w->pieces[0].n;
    return 0;
}

int journal_retire(struct journal *j, const struct journal_needle *needle)
{
    struct needle *n = &store.needles[needle->fid.key];

    CHECK(j->checkpoint_state == WRITING && n->owner == j && n->died == 0);
    CHECK(n->payload.n == needle->bytes && n->born == needle->born && needle->fid.cookie == 7);
    n->died = j->checkpoint + 1;
    return 0;
}

int journal_checkpoint_finish(struct journal *j, struct bytes manifest)
{
    struct journal_report report = {0};

    CHECK(j->checkpoint_state == WRITING);
    j->ops->report(j->arg, &report);
    j->usage = report.usage;
    for (uint32_t i = 0; i < store.operation_count; i++)
        CHECK(store.operations[i].kind != BLOB_WRITE || store.operations[i].journal != j);
    j->next_manifest = copy_of(manifest);
    j->checkpoint_state = COMMITTING;
    return 0;
}

int journal_read_start(const struct journal_client *client, struct journal *j, struct journal_read *r)
{
    CHECK(client == &store.client && (j == NULL || j->state != CLOSED));
    start_operation((struct operation){.kind = READ, .user = r, .journal = j});
    store.reads++;
    store.verified_reads += r->verify;
    if (r->batch != NULL) {
        CHECK(!r->verify);
        r->batch->unsent_count++;
    }
    return 0;
}

void read_batch_init(struct read_batch *b)
{
    *b = (struct read_batch){0};
}

void read_batch_send(struct read_batch *b)
{
    b->unsent_count = 0;
}

void journal_read_cancel(struct journal_read *r)
{
    cancel_operation(r);
}

/* ---- root_ops.h ---- */

int root_read_start(const struct object_client *c, struct root_read *r)
{
    CHECK(c == &store.objects && r->wants_manifest);
    start_operation((struct operation){.kind = ROOT_READ, .user = r});
    return 0;
}

void root_read_cancel(struct root_read *r)
{
    cancel_operation(r);
}

void root_read_release(struct root_read *r)
{
    drop(&r->manifest);
}

/* ---- read_cache.h ---- */

static uint32_t cache_index(const struct cache_run *run, uint32_t i)
{
    return (uint32_t)(rand_mix64(run->fid.key) + run->offset / VDISK_CACHE_ENTRY_BYTES + i) % CACHE_ENTRIES;
}

int read_cache_read(struct read_cache *c, struct cache_read *r)
{
    for (uint32_t i = 0; i < r->run.count; i++) {
        uint32_t k = cache_index(&r->run, i);

        if (c->entries[k].key != r->run.fid.key || c->entries[k].offset != r->run.offset + i * VDISK_CACHE_ENTRY_BYTES)
            return DFS_ENOTFOUND;
        memcpy((char *)r->buffer + i * VDISK_CACHE_ENTRY_BYTES, c->entries[k].bytes, VDISK_CACHE_ENTRY_BYTES);
    }
    flip_sometimes(r->buffer, r->run.count * VDISK_CACHE_ENTRY_BYTES);
    start_operation((struct operation){.kind = CACHE_READ, .user = r});
    store.cache_reads++;
    return 0;
}

void read_cache_fill(struct read_cache *c, const struct cache_run *run, const void *entries)
{
    for (uint32_t i = 0; i < run->count; i++) {
        uint32_t k = cache_index(run, i);

        c->entries[k].key = run->fid.key;
        c->entries[k].offset = run->offset + i * VDISK_CACHE_ENTRY_BYTES;
        memcpy(c->entries[k].bytes, (const char *)entries + i * VDISK_CACHE_ENTRY_BYTES, VDISK_CACHE_ENTRY_BYTES);
    }
}

void read_cache_drop(struct read_cache *c, const struct cache_run *run)
{
    for (uint32_t i = 0; i < run->count; i++)
        c->entries[cache_index(run, i)].offset = 0;
}

#endif
