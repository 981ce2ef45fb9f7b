/* A list takes tenants in any order, and is tidied whenever it has twice as many as may stay. */
#include "gateway/tenant_sizes.h"

#include <pthread.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/metrics.h"

struct size_list {
    struct noted_size {
        struct tenant_size size;
        uint64_t serial; /* a step of a survey may run twice, and its later figures count */
    } * v;
    uint32_t count, cap;
    uint64_t last_serial;
};

struct tenant_sizes {
    pthread_mutex_t lock;
    struct survey {
        struct size_list present, published;
    } surveys[TENANT_SURVEYS_MAX];
};

/* ---- lists ---- */

static int by_name_latest_first(const void *a, const void *b)
{
    const struct noted_size *x = a, *y = b;
    int order = strcmp(x->size.name, y->size.name);

    if (order != 0)
        return order;
    return (x->serial < y->serial) - (x->serial > y->serial);
}

static double used_share(const struct tenant_size *s)
{
    double of_bytes = s->quota_bytes != 0 ? (double)s->bytes / (double)s->quota_bytes : 0;
    double of_files = s->quota_files != 0 ? (double)s->files / (double)s->quota_files : 0;

    return of_bytes > of_files ? of_bytes : of_files;
}

static int fullest_first(const void *a, const void *b)
{
    const struct tenant_size *x = &((const struct noted_size *)a)->size, *y = &((const struct noted_size *)b)->size;

    if (used_share(x) != used_share(y))
        return used_share(x) > used_share(y) ? -1 : 1;
    if (x->bytes != y->bytes)
        return x->bytes > y->bytes ? -1 : 1;
    return strcmp(x->name, y->name);
}

static void tidy(struct size_list *l)
{
    uint32_t kept = 1;

    if (l->count == 0)
        return;
    qsort(l->v, l->count, sizeof *l->v, by_name_latest_first);
    for (uint32_t i = 1; i < l->count; i++)
        if (strcmp(l->v[i].size.name, l->v[kept - 1].size.name) != 0)
            l->v[kept++] = l->v[i];
    if (kept > TENANT_SIZES_MAX)
        qsort(l->v, kept, sizeof *l->v, fullest_first);
    l->count = (uint32_t)min_u64(kept, TENANT_SIZES_MAX);
}

static void add(struct size_list *l, const struct tenant_size *size)
{
    if (l->count == 2 * TENANT_SIZES_MAX)
        tidy(l);
    l->last_serial++;
    if (ARRAY_RESERVE(l->v, l->cap, l->count + 1))
        l->v[l->count++] = (struct noted_size){.size = *size, .serial = l->last_serial};
}

static void clear(struct size_list *l)
{
    free(l->v);
    *l = (struct size_list){0};
}

/* ---- surveys ---- */

int tenant_sizes_new(struct tenant_sizes **out)
{
    struct tenant_sizes *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&s->lock, NULL);
    *out = s;
    return 0;
}

void tenant_sizes_free(struct tenant_sizes *s)
{
    if (s == NULL)
        return;
    for (uint32_t i = 0; i < TENANT_SURVEYS_MAX; i++)
        tenant_sizes_drop(s, i);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

static struct survey *lock_survey(struct tenant_sizes *s, uint32_t survey)
{
    CHECK(survey < TENANT_SURVEYS_MAX);
    pthread_mutex_lock(&s->lock);
    return &s->surveys[survey];
}

void tenant_sizes_note(struct tenant_sizes *s, uint32_t survey, const struct tenant_size *size)
{
    if (s == NULL)
        return;
    add(&lock_survey(s, survey)->present, size);
    pthread_mutex_unlock(&s->lock);
}

void tenant_sizes_publish(struct tenant_sizes *s, uint32_t survey)
{
    if (s == NULL)
        return;
    struct survey *ended = lock_survey(s, survey);

    tidy(&ended->present);
    clear(&ended->published);
    *ended = (struct survey){.published = ended->present};
    pthread_mutex_unlock(&s->lock);
}

void tenant_sizes_drop(struct tenant_sizes *s, uint32_t survey)
{
    if (s == NULL)
        return;
    struct survey *dropped = lock_survey(s, survey);

    clear(&dropped->present);
    clear(&dropped->published);
    pthread_mutex_unlock(&s->lock);
}

/* ---- writing ---- */

static void add_published(struct size_list *to, struct tenant_sizes *s)
{
    for (uint32_t i = 0; i < TENANT_SURVEYS_MAX; i++) {
        const struct size_list *published = &lock_survey(s, i)->published;

        for (uint32_t j = 0; j < published->count; j++)
            add(to, &published->v[j].size);
        pthread_mutex_unlock(&s->lock);
    }
}

static const struct gauge {
    const char *name, *help;
    size_t offset;
    bool is_quota;
} gauges[] = {
    {"dfs_tenant_size_bytes", "Bytes that each tenant stores, as its quota counts them.", offsetof(struct tenant_size, bytes),
     false},
    {"dfs_tenant_files", "Files or objects that each tenant stores.", offsetof(struct tenant_size, files), false},
    {"dfs_tenant_quota_bytes", "The quota of bytes of each tenant that has one.", offsetof(struct tenant_size, quota_bytes), true},
    {"dfs_tenant_quota_files", "The quota of files of each tenant that has one.", offsetof(struct tenant_size, quota_files), true},
};

static void put_gauge(const struct gauge *g, const struct size_list *l, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, g->name, g->help);

    for (uint32_t i = 0; i < l->count; i++) {
        const struct tenant_size *size = &l->v[i].size;
        uint64_t value;

        memcpy(&value, (const char *)size + g->offset, sizeof value);
        if (value != 0 || !g->is_quota)
            metric_put(f, LABELS("tenant", size->name), value);
    }
}

void tenant_sizes_write(struct tenant_sizes *const *all, size_t count, struct text_buffer *out)
{
    struct size_list merged = {0};

    for (size_t i = 0; i < count; i++)
        add_published(&merged, all[i]);
    tidy(&merged);
    for (size_t i = 0; i < ARRAY_LEN(gauges); i++)
        put_gauge(&gauges[i], &merged, out);
    clear(&merged);
}
