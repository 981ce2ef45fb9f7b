/* A reservation is a claim on the tenant's token bucket.  Those that have expired are removed by the next call that asks. */
#include "gateway/fs/base/reservations.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "gateway/fs/base/call.h"
#include "gateway/throttles.h"
#include "needle/err.h"
#include "needle/hash_table.h"
#include "net/load/tenant.h"
#include "net/sys/rand.h"

#define RESERVATIONS_MAX 65536u                                /* of which one tenant gets at most half */
#define WAITING_MS       (2 * RESERVATION_PAUSE_MAX_MS + 500u) /* for which a place is kept after its sender has asked */
#define GRANTED_MS       60000u                                /* the same once it may run; its data may be on a slow link */

TAILQ_HEAD(reservation_list, reservation);

struct reservation {
    char tenant[TENANT_NAME_MAX];
    uint64_t id;
    struct throttle_claim claim;
    struct throttle_seat seat;
    uint64_t made_ms, asked_ms; /* the second stays as it is once it is granted */
    bool is_granted;
    struct hash_link link;
    TAILQ_ENTRY(reservation) age_link;
};

struct reservations {
    struct throttles *throttles;
    struct hash_table by_id;
    uint64_t seed;                            /* of the hashes, because senders choose the ids */
    struct reservation_list waiting, granted; /* in the order of asked_ms */
};

int reservations_new(struct reservations **out)
{
    struct reservations *all = calloc(1, sizeof *all);

    if (all == NULL || throttles_new(&all->throttles) != 0) {
        free(all);
        return DFS_ENOMEM;
    }
    throttles_set_seats(all->throttles, RESERVATIONS_MAX);
    all->seed = rand_u64();
    TAILQ_INIT(&all->waiting);
    TAILQ_INIT(&all->granted);
    *out = all;
    return 0;
}

static struct reservation_list *list_of(struct reservations *all, const struct reservation *r)
{
    return r->is_granted ? &all->granted : &all->waiting;
}

static void end(struct reservations *all, struct reservation *r)
{
    throttles_leave_seat(all->throttles, &r->seat);
    hash_table_remove(&all->by_id, &r->link);
    TAILQ_REMOVE(list_of(all, r), r, age_link);
    free(r);
}

/* The time of a granted one has passed, and a refund would let others exceed the limit. */
static void give_up(struct reservations *all, struct reservation *r)
{
    if (!r->is_granted)
        throttles_refund(all->throttles, &r->claim);
    end(all, r);
}

static void expire_list(struct reservations *all, struct reservation_list *list, uint32_t kept_ms, uint64_t now_ms)
{
    for (struct reservation *r = TAILQ_FIRST(list), *next; r != NULL && now_ms >= r->asked_ms + kept_ms; r = next) {
        next = TAILQ_NEXT(r, age_link);
        give_up(all, r);
    }
}

static void expire(struct reservations *all, uint64_t now_ms)
{
    expire_list(all, &all->waiting, WAITING_MS, now_ms);
    expire_list(all, &all->granted, GRANTED_MS, now_ms);
}

void reservations_free(struct reservations *all)
{
    if (all == NULL)
        return;
    expire(all, UINT64_MAX);
    hash_table_release(&all->by_id);
    throttles_free(all->throttles);
    free(all);
}

void reservations_set_limit(struct reservations *all, const char *tenant, struct rate_limit limit, uint64_t now_ms)
{
    throttles_set(all->throttles, tenant, limit, now_ms);
}

Fs__Limit reservations_describe(struct reservations *all, const char *tenant, struct rate_limit limit, uint64_t now_ms)
{
    expire(all, now_ms);
    uint64_t backlog_ms = throttles_debt_ms(all->throttles, tenant, now_ms);

    return *FS_MESSAGE(Limit, limit, .rate_bytes = limit.bytes_per_s, .iops = limit.iops,
                       .backlog_ms = (uint32_t)min_u64(backlog_ms, UINT32_MAX));
}

/* ---- one transfer ---- */

static uint64_t hash_of(const struct reservations *all, uint64_t id)
{
    return rand_mix64(id ^ all->seed);
}

static struct reservation *find(const struct reservations *all, const struct limited_transfer *t)
{
    struct reservation *r;

    HASH_FOREACH_MATCH (r, &all->by_id, hash_of(all, t->id), link)
        if (r->id == t->id && strcmp(r->tenant, t->tenant) == 0)
            break;
    return r;
}

/* NULL: the tenant has no limit, or too many reservations, or memory is short. */
static struct reservation *add(struct reservations *all, const struct limited_transfer *t, uint64_t now_ms)
{
    struct reservation *r = throttles_are_unused(all->throttles) ? NULL : calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    snprintf(r->tenant, sizeof r->tenant, "%s", t->tenant);
    if (!throttles_take_seat(all->throttles, r->tenant, false, &r->seat) || r->seat.serial == 0) {
        free(r);
        return NULL;
    }
    r->id = t->id;
    r->made_ms = now_ms;
    r->claim = (struct throttle_claim){.name = r->tenant, .tokens = {.bytes = t->bytes, .operations = t->operations}};
    throttles_claim(all->throttles, &r->claim, now_ms);
    hash_table_insert(&all->by_id, &r->link, hash_of(all, r->id));
    TAILQ_INSERT_TAIL(&all->waiting, r, age_link);
    return r;
}

uint32_t reservations_ask(struct reservations *all, const struct limited_transfer *t, uint64_t now_ms)
{
    expire(all, now_ms);
    struct reservation *r = find(all, t);

    if (r == NULL)
        r = add(all, t, now_ms);
    if (r == NULL)
        return throttles_debt_ms(all->throttles, t->tenant, now_ms) != 0 ? RESERVATION_PAUSE_MAX_MS : 0;
    if (r->is_granted)
        return 0;
    uint64_t wait_ms = throttles_wait_ms(all->throttles, &r->claim, now_ms);

    TAILQ_REMOVE(&all->waiting, r, age_link);
    r->asked_ms = now_ms;
    r->is_granted = wait_ms == 0;
    TAILQ_INSERT_TAIL(list_of(all, r), r, age_link);
    return (uint32_t)min_u64(wait_ms, RESERVATION_PAUSE_MAX_MS);
}

uint64_t reservations_charge(struct reservations *all, const struct limited_transfer *t, uint64_t now_ms)
{
    struct reservation *r = find(all, t);
    struct throttle_claim rest = {.name = t->tenant, .tokens = {.bytes = t->bytes, .operations = t->operations}};
    uint64_t waited_ms = 0;

    if (r != NULL) {
        rest.tokens.bytes -= min_u64(t->bytes, r->claim.tokens.bytes);
        rest.tokens.operations -= min_u64(t->operations, r->claim.tokens.operations);
        waited_ms = r->asked_ms - r->made_ms;
        end(all, r);
    }
    throttles_claim(all->throttles, &rest, now_ms);
    return waited_ms;
}
