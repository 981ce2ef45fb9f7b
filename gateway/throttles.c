/* A sorted array under one lock. */
#include "gateway/throttles.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/load/tenant.h"

#define FORGET_MS 600000u

struct throttle {
    char name[TENANT_NAME_MAX];
    uint64_t serial; /* tells it from an earlier one of that name */
    uint64_t set_ms;
    uint32_t seats;
    struct token_bucket bucket;
};

struct throttles {
    atomic_bool is_used;
    pthread_mutex_t lock;
    struct throttle *v;
    uint32_t count, cap;
    uint32_t seats; /* that are taken, also by names that have lost their limits since */
    uint32_t seats_max;
    uint64_t last_serial, pruned_ms;
};

int throttles_new(struct throttles **out)
{
    struct throttles *t = calloc(1, sizeof *t);

    if (t == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&t->lock, NULL);
    *out = t;
    return 0;
}

void throttles_free(struct throttles *t)
{
    if (t == NULL)
        return;
    pthread_mutex_destroy(&t->lock);
    free(t->v);
    free(t);
}

static int compare_with_throttle(const void *name, const void *throttle)
{
    return strcmp(name, ((const struct throttle *)throttle)->name);
}

static struct throttle *find_locked(struct throttles *t, const char *name)
{
    if (t->count == 0)
        return NULL;
    return bsearch(name, t->v, t->count, sizeof *t->v, compare_with_throttle);
}

static struct throttle *add_locked(struct throttles *t, const char *name)
{
    size_t at = lower_bound(name, t->v, t->count, sizeof *t->v, compare_with_throttle);
    struct throttle added = {.serial = ++t->last_serial};

    if (!ARRAY_RESERVE(t->v, t->cap, t->count + 1))
        return NULL;
    snprintf(added.name, sizeof added.name, "%s", name);
    ARRAY_INSERT(t->v, t->count, at, added);
    return &t->v[at];
}

static void prune_locked(struct throttles *t, uint64_t now_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < t->count; i++)
        if (now_ms < t->v[i].set_ms + FORGET_MS)
            t->v[kept++] = t->v[i];
    t->count = kept;
    t->pruned_ms = now_ms;
}

void throttles_set(struct throttles *t, const char *name, struct rate_limit limit, uint64_t now_ms)
{
    if (!t->is_used && !rate_limit_is_set(limit))
        return;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, name);

    if (found == NULL && rate_limit_is_set(limit))
        found = add_locked(t, name);
    if (found != NULL && rate_limit_is_set(limit)) {
        found->set_ms = now_ms;
        token_bucket_set(&found->bucket, limit, now_ms);
    } else if (found != NULL) {
        ARRAY_REMOVE(t->v, t->count, (size_t)(found - t->v));
    }
    if (now_ms >= t->pruned_ms + FORGET_MS)
        prune_locked(t, now_ms);
    t->is_used = t->count != 0;
    pthread_mutex_unlock(&t->lock);
}

bool throttles_are_unused(const struct throttles *t)
{
    return !t->is_used;
}

void throttles_claim(struct throttles *t, struct throttle_claim *c, uint64_t now_ms)
{
    c->serial = 0;
    if (!t->is_used)
        return;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, c->name);

    if (found != NULL) {
        c->serial = found->serial;
        token_bucket_claim(&found->bucket, &c->tokens, now_ms);
    }
    pthread_mutex_unlock(&t->lock);
}

uint64_t throttles_wait_ms(struct throttles *t, const struct throttle_claim *c, uint64_t now_ms)
{
    uint64_t wait_ms = 0;

    if (c->serial == 0)
        return 0;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, c->name);

    if (found != NULL && found->serial == c->serial) {
        found->set_ms = now_ms; /* it is still in use */
        wait_ms = token_bucket_wait_ms(&found->bucket, &c->tokens, now_ms);
    }
    pthread_mutex_unlock(&t->lock);
    return wait_ms;
}

uint64_t throttles_expected_wait_ms(struct throttles *t, const struct throttle_claim *c, uint64_t now_ms)
{
    if (!t->is_used)
        return 0;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, c->name);
    uint64_t wait_ms = found != NULL ? token_bucket_expected_wait_ms(&found->bucket, &c->tokens, now_ms) : 0;

    pthread_mutex_unlock(&t->lock);
    return wait_ms;
}

bool throttles_limit_bytes(struct throttles *t, const char *name)
{
    if (!t->is_used)
        return false;
    pthread_mutex_lock(&t->lock);
    const struct throttle *found = find_locked(t, name);
    bool has_limit = found != NULL && found->bucket.bytes.per_s != 0;

    pthread_mutex_unlock(&t->lock);
    return has_limit;
}

void throttles_set_seats(struct throttles *t, uint32_t seats)
{
    pthread_mutex_lock(&t->lock);
    t->seats_max = seats;
    pthread_mutex_unlock(&t->lock);
}

bool throttles_take_seat(struct throttles *t, const char *name, bool is_forced, struct throttle_seat *seat)
{
    if (seat->serial != 0)
        return true;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, name);
    bool has_room = found == NULL || is_forced || found->seats + t->seats < t->seats_max;

    if (found != NULL && has_room) {
        *seat = (struct throttle_seat){.name = name, .serial = found->serial};
        found->seats++;
        t->seats++;
    }
    pthread_mutex_unlock(&t->lock);
    return has_room;
}

void throttles_leave_seat(struct throttles *t, struct throttle_seat *seat)
{
    if (seat->serial == 0)
        return;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, seat->name);

    if (found != NULL && found->serial == seat->serial)
        found->seats--;
    t->seats--;
    pthread_mutex_unlock(&t->lock);
    seat->serial = 0;
}

uint64_t throttles_debt_ms(struct throttles *t, const char *name, uint64_t now_ms)
{
    if (!t->is_used)
        return 0;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, name);
    uint64_t debt_ms = found != NULL ? token_bucket_debt_ms(&found->bucket, now_ms) : 0;

    pthread_mutex_unlock(&t->lock);
    return debt_ms;
}

void throttles_refund(struct throttles *t, const struct throttle_claim *c)
{
    if (c->serial == 0)
        return;
    pthread_mutex_lock(&t->lock);
    struct throttle *found = find_locked(t, c->name);

    if (found != NULL && found->serial == c->serial)
        token_bucket_refund(&found->bucket, &c->tokens);
    pthread_mutex_unlock(&t->lock);
}
