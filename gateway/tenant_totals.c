/* A sorted array under one lock. */
#include "gateway/tenant_totals.h"

#include <pthread.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/metrics.h"

#define IDLE_MS 3600000u

struct total {
    struct tenant_row row;
    uint64_t counted_ms;
};

struct tenant_totals {
    pthread_mutex_t lock;
    struct total *v;
    uint32_t count, cap;
    struct tenant_counts other;
    uint64_t now_ms; /* of the last collection */
};

int tenant_totals_new(struct tenant_totals **out)
{
    struct tenant_totals *t = calloc(1, sizeof *t);

    if (t == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&t->lock, NULL);
    *out = t;
    return 0;
}

void tenant_totals_free(struct tenant_totals *t)
{
    if (t == NULL)
        return;
    pthread_mutex_destroy(&t->lock);
    free(t->v);
    free(t);
}

/* ---- counting ---- */

static int compare_with_total(const void *name, const void *total)
{
    return strcmp(name, ((const struct total *)total)->row.name);
}

/* NULL: there is no place for it. */
static struct total *find_or_add_locked(struct tenant_totals *t, const char *name)
{
    size_t at = lower_bound(name, t->v, t->count, sizeof *t->v, compare_with_total);
    struct total added = {0};

    if (at < t->count && compare_with_total(name, &t->v[at]) == 0)
        return &t->v[at];
    if (t->count == TENANT_TOTALS_MAX || !ARRAY_RESERVE(t->v, t->cap, t->count + 1))
        return NULL;
    snprintf(added.row.name, sizeof added.row.name, "%s", name);
    ARRAY_INSERT(t->v, t->count, at, added);
    return &t->v[at];
}

static void add_locked(void *arg, const char *name, const struct tenant_counts *counts)
{
    struct tenant_totals *t = arg;
    struct total *total = name[0] != '\0' ? find_or_add_locked(t, name) : NULL;

    if (total == NULL) {
        tenant_counts_add(&t->other, counts);
        return;
    }
    tenant_counts_add(&total->row.counts, counts);
    total->counted_ms = t->now_ms;
}

static void forget_idle_locked(struct tenant_totals *t)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < t->count; i++)
        if (t->now_ms < t->v[i].counted_ms + IDLE_MS)
            t->v[kept++] = t->v[i];
    t->count = kept;
}

void tenant_totals_collect(struct tenant_totals *t, struct tenant_load *load, uint64_t now_ms)
{
    pthread_mutex_lock(&t->lock);
    t->now_ms = now_ms;
    tenant_load_drain(load, add_locked, t);
    forget_idle_locked(t);
    pthread_mutex_unlock(&t->lock);
}

/* ---- writing ---- */

static void put_bytes(struct metric_family f, const char *name, const struct tenant_counts *c)
{
    metric_put(f, LABELS("kind", "read", "tenant", name), c->read_bytes);
    metric_put(f, LABELS("kind", "write", "tenant", name), c->written_bytes);
}

static void put_operations(struct metric_family f, const char *name, const struct tenant_counts *c)
{
    metric_put(f, LABELS("kind", "read", "tenant", name), c->reads);
    metric_put(f, LABELS("kind", "write", "tenant", name), c->writes);
}

static void put_calls(struct metric_family f, const char *name, const struct tenant_counts *c)
{
    metric_put(f, LABELS("tenant", name), c->calls);
}

static void put_wait(struct metric_family f, const char *name, const struct tenant_counts *c)
{
    metric_put_double(f, LABELS("tenant", name), (double)c->wait_us / 1e6);
}

static const struct {
    const char *name, *help;
    void (*put)(struct metric_family f, const char *name, const struct tenant_counts *c);
} families[] = {
    {"dfs_tenant_bytes_total", "Bytes that each tenant has read and written.", put_bytes},
    {"dfs_tenant_operations_total", "Reads and writes of each tenant.", put_operations},
    {"dfs_tenant_metadata_calls_total", "Calls of each tenant's mounts, which no limit counts.", put_calls},
    {"dfs_tenant_wait_seconds_total", "Time that each tenant's operations have waited at the gateway.", put_wait},
};

void tenant_totals_write(struct tenant_totals *const *all, size_t count, struct text_buffer *out)
{
    for (size_t i = 0; i < ARRAY_LEN(families); i++) {
        struct metric_family f = metric_family(out, METRIC_COUNTER, families[i].name, families[i].help);
        struct tenant_counts other = {0};

        for (size_t j = 0; j < count; j++) {
            struct tenant_totals *t = all[j];

            pthread_mutex_lock(&t->lock);
            for (uint32_t k = 0; k < t->count; k++)
                families[i].put(f, t->v[k].row.name, &t->v[k].row.counts);
            tenant_counts_add(&other, &t->other);
            pthread_mutex_unlock(&t->lock);
        }
        families[i].put(f, TENANT_TOTALS_OTHER, &other);
    }
}
