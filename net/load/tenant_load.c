/* Each thread counts in one of several set-associative tables, and a look merges them. */
#include "net/load/tenant_load.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"

#define SHARDS          16u
#define SETS            32u
#define WAYS            8u
#define ENTRIES         ((size_t)SETS * WAYS)
/* In the order of the rows, an operation counts as so many bytes. */
#define OPERATION_BYTES 4096u

struct entry {
    uint64_t id, period;
    struct tenant_counts current, previous, undrained;
    char name[TENANT_NAME_MAX];
};

struct shard {
    alignas(64) pthread_mutex_t lock;
    struct entry *entries;          /* NULL until it is used */
    struct tenant_counts displaced; /* what replaced entries had not drained */
};

struct tenant_load {
    struct shard shards[SHARDS];
};

int tenant_load_new(struct tenant_load **out)
{
    struct tenant_load *load = aligned_alloc(alignof(struct tenant_load), sizeof *load);

    if (load == NULL)
        return DFS_ENOMEM;
    for (struct shard *s = load->shards; s < load->shards + SHARDS; s++) {
        pthread_mutex_init(&s->lock, NULL);
        s->entries = NULL;
        s->displaced = (struct tenant_counts){0};
    }
    *out = load;
    return 0;
}

void tenant_load_free(struct tenant_load *load)
{
    if (load == NULL)
        return;
    for (struct shard *s = load->shards; s < load->shards + SHARDS; s++) {
        pthread_mutex_destroy(&s->lock);
        free(s->entries);
    }
    free(load);
}

void tenant_counts_add(struct tenant_counts *sum, const struct tenant_counts *more)
{
    sum->reads += more->reads;
    sum->writes += more->writes;
    sum->read_bytes += more->read_bytes;
    sum->written_bytes += more->written_bytes;
    sum->disk_cost += more->disk_cost;
    sum->wait_us += more->wait_us;
    sum->calls += more->calls;
    sum->continued += more->continued;
    sum->limited_us += more->limited_us;
}

uint32_t tenant_load_span_ms(uint64_t now_ms)
{
    return TENANT_LOAD_PERIOD_MS + (uint32_t)(now_ms % TENANT_LOAD_PERIOD_MS);
}

/* ---- counting ---- */

static uint64_t weight_of(const struct tenant_counts *c)
{
    return (c->reads + c->writes + c->calls) * OPERATION_BYTES + c->read_bytes + c->written_bytes + c->disk_cost;
}

static void advance(struct entry *e, uint64_t period)
{
    if (period <= e->period)
        return;
    e->previous = period == e->period + 1 ? e->current : (struct tenant_counts){0};
    e->current = (struct tenant_counts){0};
    e->period = period;
}

static uint64_t recent_weight(struct entry *e, uint64_t period)
{
    advance(e, period);
    return weight_of(&e->current) + weight_of(&e->previous);
}

static struct entry *find_or_replace(struct shard *s, const char *name, uint64_t period)
{
    uint64_t id = tenant_id(name);
    struct entry *set = s->entries + id % SETS * WAYS;
    struct entry *lightest = set;

    for (struct entry *e = set; e < set + WAYS; e++)
        if (e->id == id)
            return e;
    for (struct entry *e = set + 1; e < set + WAYS; e++)
        if (recent_weight(e, period) < recent_weight(lightest, period))
            lightest = e;
    tenant_counts_add(&s->displaced, &lightest->undrained);
    *lightest = (struct entry){.id = id};
    snprintf(lightest->name, sizeof lightest->name, "%s", name);
    return lightest;
}

static struct shard *shard_of_thread(struct tenant_load *load)
{
    static atomic_uint threads;
    static thread_local unsigned number;

    if (number == 0)
        number = atomic_fetch_add(&threads, 1) + 1;
    return &load->shards[number % SHARDS];
}

void tenant_load_add(struct tenant_load *load, const char *name, const struct tenant_counts *counts, uint64_t now_ms)
{
    struct shard *s = shard_of_thread(load);
    uint64_t period = now_ms / TENANT_LOAD_PERIOD_MS;

    pthread_mutex_lock(&s->lock);
    if (s->entries == NULL)
        s->entries = calloc(ENTRIES, sizeof *s->entries);
    if (s->entries != NULL) {
        struct entry *e = find_or_replace(s, name, period);

        advance(e, period);
        tenant_counts_add(&e->current, counts);
        tenant_counts_add(&e->undrained, counts);
    }
    pthread_mutex_unlock(&s->lock);
}

/* ---- looking ---- */

static bool is_zero(const struct tenant_counts *c)
{
    return weight_of(c) == 0 && c->wait_us == 0;
}

void tenant_load_drain(struct tenant_load *load, void (*take)(void *arg, const char *name, const struct tenant_counts *counts),
                       void *arg)
{
    for (struct shard *s = load->shards; s < load->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        for (size_t i = 0; i < ENTRIES && s->entries != NULL; i++) {
            struct entry *e = &s->entries[i];

            if (!is_zero(&e->undrained))
                take(arg, e->name, &e->undrained);
            e->undrained = (struct tenant_counts){0};
        }
        if (!is_zero(&s->displaced))
            take(arg, "", &s->displaced);
        s->displaced = (struct tenant_counts){0};
        pthread_mutex_unlock(&s->lock);
    }
}

/* Adds one set of a shard to the `count` rows of that set, and returns their new number. */
static size_t merge_set(struct shard *s, size_t set, uint64_t period, struct tenant_row *rows, size_t count)
{
    pthread_mutex_lock(&s->lock);
    for (size_t way = 0; way < WAYS && s->entries != NULL; way++) {
        struct entry *e = &s->entries[set * WAYS + way];
        size_t i = 0;

        if (recent_weight(e, period) == 0)
            continue;
        while (i < count && strcmp(rows[i].name, e->name) != 0)
            i++;
        if (i == count) {
            memcpy(rows[i].name, e->name, sizeof e->name);
            rows[i].counts = (struct tenant_counts){0};
            count++;
        }
        tenant_counts_add(&rows[i].counts, &e->previous);
        tenant_counts_add(&rows[i].counts, &e->current);
        rows[i].counts.continued -= e->current.continued; /* the previous period has those operations */
    }
    pthread_mutex_unlock(&s->lock);
    return count;
}

static int busiest_first(const void *a, const void *b)
{
    const struct tenant_row *x = a, *y = b;

    if (weight_of(&x->counts) == weight_of(&y->counts))
        return strcmp(x->name, y->name);
    return weight_of(&x->counts) > weight_of(&y->counts) ? -1 : 1;
}

uint32_t tenant_load_busiest(struct tenant_load *load, uint64_t now_ms, struct tenant_row *rows, uint32_t rows_max)
{
    struct tenant_row *all = malloc(SHARDS * ENTRIES * sizeof *all);
    size_t count = 0;

    if (all == NULL)
        return 0;
    for (size_t set = 0; set < SETS; set++) {
        size_t in_set = 0;

        for (struct shard *s = load->shards; s < load->shards + SHARDS; s++)
            in_set = merge_set(s, set, now_ms / TENANT_LOAD_PERIOD_MS, all + count, in_set);
        count += in_set;
    }
    qsort(all, count, sizeof *all, busiest_first);
    count = min_u64(count, rows_max);
    memcpy(rows, all, count * sizeof *rows);
    free(all);
    return (uint32_t)count;
}
