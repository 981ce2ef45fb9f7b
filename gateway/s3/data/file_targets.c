/* Keeps lists, because a cluster has few file systems, and only the subvolumes of the last second stay in theirs. */
#include "gateway/s3/data/file_targets.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/base/id_source.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define UNUSED_MS 600000u /* by then a pool has returned its grants, and its file system may be gone */

struct subvolume_target {
    uint64_t subvolume;
    uint64_t expires_ms;
    uint64_t quota_left_bytes;
    char collection[JOURNAL_NAME_MAX];
    SLIST_ENTRY(subvolume_target) link;
};

struct file_system_target {
    struct fs_id_source ids;
    uint32_t requests;
    uint64_t used_ms;
    SLIST_HEAD(, subvolume_target) subvolumes;
    SLIST_ENTRY(file_system_target) link;
};

/* It is in the request's arena. */
struct target_lookup {
    struct s3_cleanup cleanup;
    struct file_targets *targets;
    struct file_system_target *held;
    uint64_t asked_ms;
    void (*next)(struct s3_request *r, const struct file_target *target, void *arg);
    void *arg;
};

static uint64_t now_ms(const struct file_targets *t)
{
    return loop_now_ms(t->gateway->loop);
}

/* ---- the lists ---- */

static void forget_subvolumes(struct file_system_target *f, uint64_t expired_by_ms)
{
    for (struct subvolume_target **link = &SLIST_FIRST(&f->subvolumes); *link != NULL;) {
        struct subvolume_target *s = *link;

        if (s->expires_ms > expired_by_ms) {
            link = &SLIST_NEXT(s, link);
        } else {
            *link = SLIST_NEXT(s, link);
            free(s);
        }
    }
}

static void remove_file_system(struct file_targets *t, struct file_system_target *f)
{
    SLIST_REMOVE(&t->file_systems, f, file_system_target, link);
    forget_subvolumes(f, UINT64_MAX);
    grant_pool_release(&f->ids.pool);
    free(f);
}

static struct file_system_target *find_file_system(const struct file_targets *t, uint64_t id)
{
    struct file_system_target *f;

    SLIST_FOREACH (f, &t->file_systems, link)
        if (f->ids.file_system == id)
            break;
    return f;
}

/* A call has opened the gateway's file_systems.  NULL: out of memory, or the gateway is stopping. */
static struct file_system_target *add_file_system(struct file_targets *t, uint64_t id)
{
    if (t->stopped != NULL)
        return NULL;
    for (struct file_system_target *f = SLIST_FIRST(&t->file_systems), *next; f != NULL; f = next) {
        next = SLIST_NEXT(f, link);
        if (f->requests == 0 && now_ms(t) - f->used_ms >= clock_interval_ms(UNUSED_MS))
            remove_file_system(t, f);
    }
    struct file_system_target *added = calloc(1, sizeof *added);

    if (added == NULL)
        return NULL;
    fs_id_source_init(&added->ids, t->gateway->objects, t->gateway->file_systems, id);
    added->used_ms = now_ms(t);
    SLIST_INSERT_HEAD(&t->file_systems, added, link);
    return added;
}

static struct subvolume_target *find_subvolume(const struct file_system_target *f, uint64_t id)
{
    struct subvolume_target *s;

    SLIST_FOREACH (s, &f->subvolumes, link)
        if (s->subvolume == id)
            break;
    return s;
}

/* NULL: out of memory. */
static struct subvolume_target *add_subvolume(const struct file_targets *t, struct file_system_target *f, uint64_t id)
{
    struct subvolume_target *added = calloc(1, sizeof *added);

    if (added == NULL)
        return NULL;
    forget_subvolumes(f, now_ms(t));
    added->subvolume = id;
    SLIST_INSERT_HEAD(&f->subvolumes, added, link);
    return added;
}

/* ---- lookups ---- */

static void release_pool(struct s3_cleanup *cleanup)
{
    struct target_lookup *l = CONTAINER_OF(cleanup, struct target_lookup, cleanup);

    l->held->requests--;
    l->held->used_ms = now_ms(l->targets);
}

static void pass_target(struct s3_request *r, struct target_lookup *l, struct file_system_target *f,
                        const struct subvolume_target *s)
{
    const struct file_target target = {.grants = &f->ids.pool,
                                       .collection = arena_text(&r->arena, bytes_str(s->collection)),
                                       .quota_left_bytes = s->quota_left_bytes};

    if (target.collection == NULL) {
        s3_fail(r, S3_SLOW_DOWN);
        return;
    }
    f->requests++;
    l->held = f;
    l->cleanup.run = release_pool;
    s3_add_cleanup(r, &l->cleanup);
    l->next(r, &target, l->arg);
}

static void on_usage(struct s3_request *r, S3__Result *result)
{
    struct target_lookup *l = r->receiver;
    const S3__Binding *binding = r->bucket->binding;
    struct file_system_target *f = find_file_system(l->targets, binding->file_system);

    if (!fs_is_valid_collection(result->collection)) {
        s3_fail(r, S3_INTERNAL_ERROR);
        return;
    }
    if (f == NULL)
        f = add_file_system(l->targets, binding->file_system);
    struct subvolume_target *s = f != NULL ? find_subvolume(f, binding->subvolume) : NULL;

    if (f != NULL && s == NULL)
        s = add_subvolume(l->targets, f, binding->subvolume);
    if (s == NULL) {
        s3_fail(r, S3_SLOW_DOWN);
        return;
    }
    s->expires_ms = l->asked_ms + S3_CATALOG_TTL_MS;
    s->quota_left_bytes = result->quota_left_bytes;
    snprintf(s->collection, sizeof s->collection, "%s", fs_normal_collection(result->collection));
    pass_target(r, l, f, s);
}

void file_targets_find(struct file_targets *t, struct s3_request *r, bool is_exact,
                       void (*next)(struct s3_request *r, const struct file_target *target, void *arg), void *arg)
{
    const S3__Binding *binding = r->bucket->binding;
    struct file_system_target *f = find_file_system(t, binding->file_system);
    const struct subvolume_target *s = f != NULL ? find_subvolume(f, binding->subvolume) : NULL;
    struct target_lookup *l = s3_alloc(r, sizeof *l);

    if (l == NULL)
        return;
    *l = (struct target_lookup){.targets = t, .asked_ms = now_ms(t), .next = next, .arg = arg};
    if (!is_exact && s != NULL && l->asked_ms < s->expires_ms) {
        pass_target(r, l, f, s);
        return;
    }
    r->receiver = l;
    s3_call(r, r->bucket, S3_CALL(GET_USAGE, get_usage, &(S3__Empty)S3__EMPTY__INIT), on_usage);
}

/* ---- starting and stopping ---- */

void file_targets_init(struct file_targets *t, struct s3_gateway *g)
{
    *t = (struct file_targets){.gateway = g};
}

static void on_pool_stopped(void *arg)
{
    struct file_targets *t = arg;

    t->stopping_pools--;
    if (t->stopping_pools == 0)
        t->stopped(t->stopped_arg);
}

void file_targets_stop_with(struct file_targets *t, struct grant_pool *other, void (*stopped)(void *arg), void *arg)
{
    struct file_system_target *f;

    t->stopped = stopped;
    t->stopped_arg = arg;
    t->stopping_pools = 1;
    grant_pool_stop(other, on_pool_stopped, t);
    SLIST_FOREACH (f, &t->file_systems, link) {
        t->stopping_pools++;
        grant_pool_stop(&f->ids.pool, on_pool_stopped, t);
    }
}

void file_targets_release(struct file_targets *t)
{
    while (!SLIST_EMPTY(&t->file_systems))
        remove_file_system(t, SLIST_FIRST(&t->file_systems));
}
