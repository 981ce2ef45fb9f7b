/* Replaces the transactions of gateway/map/map.h with a sorted array, for tests of the code that runs in them.  It defines the
 * map's functions, so only one file of a program may include it.  It enforces the map's limits, can pretend that a block is
 * missing, and records the ids that were retired. */
#ifndef DFS_TESTS_SUPPORT_MEMORY_MAP_H
#define DFS_TESTS_SUPPORT_MEMORY_MAP_H

#include <stdlib.h>

#include "gateway/map/capacity.h"
#include "gateway/map/events.h"
#include "gateway/map/map.h"
#include "gateway/map/peer/senders.h"
#include "needle/check.h"
#include "needle/err.h"

#define MEMORY_FULL_ROOM_BYTES (64u << 10) /* of a transaction in a full store */

struct memory_row {
    struct bytes key, value;
    char data[];
};

struct memory_retired {
    struct fid first;
    uint32_t count;
    uint64_t born;
};

struct memory_change {
    struct memory_row *before, *after;
};

struct map_cursor {
    struct map_cursor *next;
    struct map_txn *txn;
    struct memory_row *range; /* its key is the lowest that is left, and its value is the end */
    struct bytes last;        /* the key that map_next() has returned since the range was set */
};

struct map_txn {
    struct memory_change *changes;
    size_t change_count, retired_before, bytes;
    struct map_cursor *cursors;
    int error;
    bool has_missed;
};

static struct memory_map {
    struct memory_row **rows;
    size_t count;
    struct memory_retired *retired;
    size_t retired_count;
    uint64_t unique, commits;
    bool is_full, expects_servers, rejects_growth, delays_changes;
    uint32_t miss_at; /* the read of the next run, counted from 1, that returns DFS_EAGAIN */

    /* Of the last run. */
    uint32_t reads;
    size_t writes;
    char *response;
    size_t response_bytes;
} memory_map;

/* Makes room for one more element of an array whose capacity is the next power of two. */
static inline void *memory_grow(void *array, size_t count, size_t size)
{
    if ((count & (count - 1)) == 0)
        CHECK((array = realloc(array, max_u64(2 * count, 1) * size)) != NULL);
    return array;
}

static inline int memory_compare(struct bytes a, struct bytes b)
{
    int order = a.n != 0 && b.n != 0 ? memcmp(a.p, b.p, min_u64(a.n, b.n)) : 0;

    return order != 0 ? order : (a.n > b.n) - (a.n < b.n);
}

/* The index of the first row at or after `key`. */
static inline size_t memory_map_find(struct bytes key)
{
    size_t low = 0, high = memory_map.count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (memory_compare(memory_map.rows[middle]->key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static inline struct memory_row *memory_map_row(struct bytes key)
{
    size_t i = memory_map_find(key);

    return i < memory_map.count && bytes_eq(memory_map.rows[i]->key, key) ? memory_map.rows[i] : NULL;
}

static inline struct memory_row *memory_row_new(struct bytes key, struct bytes value)
{
    struct memory_row *row = malloc(sizeof *row + key.n + value.n);

    CHECK(row != NULL && key.n != 0 && key.n <= MAP_KEY_MAX && key.p[0] != '\0');
    row->key = bytes_of(memcpy(row->data, key.p, key.n), key.n);
    row->value = bytes_of(row->data + key.n, value.n);
    if (value.n != 0)
        memcpy(row->data + key.n, value.p, value.n);
    return row;
}

/* Replaces the row of a key, outside any transaction, and returns the old one.  Either may be NULL. */
static inline struct memory_row *memory_map_swap(struct bytes key, struct memory_row *row)
{
    struct memory_map *m = &memory_map;
    size_t i = memory_map_find(key);
    struct memory_row *old = i < m->count && bytes_eq(m->rows[i]->key, key) ? m->rows[i] : NULL;

    if (old == NULL && row != NULL) {
        m->rows = memory_grow(m->rows, m->count, sizeof *m->rows);
        memmove(m->rows + i + 1, m->rows + i, (m->count++ - i) * sizeof *m->rows);
    }
    if (row != NULL)
        m->rows[i] = row;
    else if (old != NULL)
        memmove(m->rows + i, m->rows + i + 1, (--m->count - i) * sizeof *m->rows);
    return old;
}

static inline void memory_map_clear(void)
{
    for (size_t i = 0; i < memory_map.count; i++)
        free(memory_map.rows[i]);
    free(memory_map.rows);
    free(memory_map.retired);
    free(memory_map.response);
    memory_map = (struct memory_map){0};
}

/* ---- the functions of map.h ---- */

static inline bool memory_misses(struct map_txn *t)
{
    bool misses = ++memory_map.reads == memory_map.miss_at;

    t->has_missed = t->has_missed || misses;
    return misses;
}

int map_get(struct map_txn *t, struct bytes key, struct bytes *value)
{
    const struct memory_row *row = memory_map_row(key);

    if (memory_misses(t))
        return DFS_EAGAIN;
    if (row != NULL)
        *value = row->value;
    return row != NULL ? 0 : DFS_ENOTFOUND;
}

int map_scan(struct map_txn *t, struct bytes from, struct bytes to, struct map_cursor **out)
{
    CHECK((*out = malloc(sizeof **out)) != NULL);
    **out = (struct map_cursor){.next = t->cursors, .txn = t, .range = memory_row_new(from, to)};
    t->cursors = *out;
    return 0;
}

int map_next(struct map_cursor *c, struct bytes *key, struct bytes *value)
{
    size_t i = memory_map_find(c->last.n != 0 ? c->last : c->range->key);

    if (memory_misses(c->txn))
        return DFS_EAGAIN;
    if (i < memory_map.count && bytes_eq(memory_map.rows[i]->key, c->last))
        i++;
    if (i == memory_map.count || memory_compare(memory_map.rows[i]->key, c->range->value) >= 0)
        return DFS_ENOTFOUND;
    *key = c->last = memory_map.rows[i]->key;
    *value = memory_map.rows[i]->value;
    return 0;
}

void map_expect(struct map_cursor *c, uint32_t count)
{
    (void)c, (void)count;
}

int map_seek(struct map_cursor *c, struct bytes key)
{
    struct memory_row *old = c->range;

    if (memory_compare(key, c->last.n != 0 ? c->last : old->key) > 0) {
        c->range = memory_row_new(key, old->value);
        c->last = BYTES_NONE;
        free(old);
    }
    return 0;
}

static inline void memory_spend(struct map_txn *t, size_t bytes)
{
    t->bytes += bytes;
    if (t->bytes > MAP_BATCH_MAX)
        t->error = DFS_ETOOBIG;
}

static inline void memory_write(struct map_txn *t, struct bytes key, struct memory_row *row)
{
    memory_spend(t, MAP_WRITE_OVERHEAD + key.n + (row != NULL ? row->value.n : 0));
    t->changes = memory_grow(t->changes, t->change_count, sizeof *t->changes);
    t->changes[t->change_count++] = (struct memory_change){.before = memory_map_swap(key, row), .after = row};
    memory_map.writes++;
}

void map_put(struct map_txn *t, struct bytes key, struct bytes value)
{
    if (value.n > MAP_VALUE_MAX)
        t->error = DFS_ETOOBIG;
    memory_write(t, key, memory_row_new(key, value));
}

void map_delete(struct map_txn *t, struct bytes key)
{
    memory_write(t, key, NULL);
}

/* The undone rows stay in the list, as rows that nothing has replaced, because reads may still point into them. */
void map_discard(struct map_txn *t)
{
    for (size_t i = t->change_count; memory_map.writes != 0; memory_map.writes--) {
        struct memory_change *c = &t->changes[--i];

        if (c->before != NULL || c->after != NULL)
            memory_map_swap(c->before != NULL ? c->before->key : c->after->key, c->before);
        *c = (struct memory_change){.before = c->after};
    }
    memory_map.retired_count = t->retired_before;
    memory_map.response_bytes = t->bytes = 0;
    t->error = 0;
}

uint32_t map_room(const struct map_txn *t)
{
    if (memory_map.is_full && t->bytes >= MEMORY_FULL_ROOM_BYTES)
        return 0;
    return (uint32_t)(MAP_BATCH_MAX - min_u64(t->bytes, MAP_BATCH_MAX));
}

uint64_t map_unique(struct map_txn *)
{
    return ++memory_map.unique;
}

uint64_t map_epoch(const struct map *)
{
    return 1;
}

int map_unique_skip(struct map_txn *, uint64_t number)
{
    if (number == 0 || number > INT64_MAX / 2)
        return DFS_EINVAL;
    memory_map.unique = max_u64(memory_map.unique, number);
    return 0;
}

int map_get_mark(struct map_txn *t, uint16_t number)
{
    (void)t, (void)number;
    return DFS_ENOTFOUND;
}

void map_set_mark(struct map_txn *t, uint16_t number)
{
    (void)t, (void)number;
}

void map_raise_version(struct map_txn *, uint8_t)
{
}

uint64_t map_born(const struct map_txn *)
{
    return memory_map.commits + 1;
}

void map_retire_sized(struct map_txn *t, const struct fid *first, uint32_t count, uint64_t born, uint32_t)
{
    map_retire(t, first, count, born);
}

void map_retire(struct map_txn *t, const struct fid *first, uint32_t count, uint64_t born)
{
    struct memory_map *m = &memory_map;

    memory_spend(t, MAP_RETIRE_BYTES);
    m->retired = memory_grow(m->retired, m->retired_count, sizeof *m->retired);
    m->retired[m->retired_count++] = (struct memory_retired){.first = *first, .count = count, .born = born};
}

bool map_is_full(const struct map_txn *)
{
    return memory_map.is_full;
}

bool map_stays_full(const struct map_txn *t)
{
    return map_is_full(t) && !memory_map.expects_servers;
}

void map_declare_read_only(struct map_txn *)
{
}

bool map_has_rejected_key(const struct map_txn *)
{
    return false;
}

bool map_rejects_growth(const struct map_txn *t, uint64_t owned_rows)
{
    (void)t, (void)owned_rows;
    return memory_map.rejects_growth;
}

bool map_rejects_trash(const struct map_txn *t, uint64_t owned_rows)
{
    (void)t, (void)owned_rows;
    return false;
}

void map_note_removal(struct map_txn *)
{
}

/* No transaction waits, as in a map that has too many waiters. */
void map_await(struct map_txn *t, uint64_t event, uint32_t timeout_ms)
{
    (void)t, (void)event, (void)timeout_ms;
}

void map_signal(struct map_txn *t, uint64_t event)
{
    (void)t, (void)event;
}

bool map_delays_changes(const struct map_txn *)
{
    return memory_map.delays_changes;
}

const char *partitions_sender(const struct partitions *)
{
    return NULL;
}

/* Nor does another partition. */
int partition_start(struct partitions *p, struct partition_call *call)
{
    (void)p, (void)call;
    return DFS_EINVAL;
}

/* Only a bucket that serves files needs further partitions. */
int partitions_new(const struct partitions_options *o, struct partitions **out)
{
    (void)o, (void)out;
    return DFS_ENOMEM;
}

struct partitions_view partitions_view(const struct partitions *)
{
    return (struct partitions_view){.count = 1, .gateways = 1};
}

void partition_cancel(struct partition_call *)
{
}

void *map_respond(struct map_txn *, size_t bytes)
{
    free(memory_map.response);
    CHECK(bytes <= MAP_RESPONSE_MAX && (memory_map.response = malloc(bytes + 1)) != NULL);
    memory_map.response_bytes = bytes;
    return memory_map.response;
}

/* Runs a transaction, and once more if it has missed a block.  Returns the code that done() would get. */
static inline int memory_map_run(int (*run)(void *arg, struct map_txn *t), void *arg)
{
    int rc;

    do {
        struct map_txn t = {.retired_before = memory_map.retired_count};

        memory_map.reads = 0;
        memory_map.writes = memory_map.response_bytes = 0;
        rc = run(arg, &t);
        CHECK(t.has_missed == (rc == DFS_EAGAIN));
        if (memory_map.writes != 0)
            memory_spend(&t, memory_map.response_bytes);
        rc = rc != 0 ? rc : t.error;
        if (rc != 0)
            map_discard(&t);
        for (size_t i = 0; i < t.change_count; i++)
            free(t.changes[i].before);
        free(t.changes);
        for (struct map_cursor *c = t.cursors, *next; c != NULL; c = next) {
            next = c->next;
            free(c->range);
            free(c);
        }
        memory_map.miss_at = 0;
    } while (rc == DFS_EAGAIN);
    memory_map.commits++;
    return rc;
}

static inline int memory_run_call(void *arg, struct map_txn *t)
{
    struct map_call *call = arg;

    return call->run(call, t);
}

/* Unlike the real one, it calls done() before it returns. */
int map_start(struct map *, struct map_call *call)
{
    call->done(call, memory_map_run(memory_run_call, call), BYTES_NONE);
    return 0;
}

#endif
