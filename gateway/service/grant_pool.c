/* Each partition has a supply of grants in each collection.  A grant is usable until it has lent all its ids or its
 * bytes, has failed, or has been replaced because of its age.  It is then retired, and is returned when the last of its
 * ids is released.
 *
 * While a supply takes part in a stream, its grants form a stripe, and are replaced when the plan changes. */
#include "gateway/service/grant_pool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/excluded_servers.h"
#include "net/client/timing.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define GRANT_IDS       256u
#define GRANT_BYTES     (64u << 20)     /* unless the masters allow less */
#define FRESH_GRANTS    2u              /* that a supply keeps ahead of use */
#define SPREAD_BYTES    (1u << 20)      /* needles from this size on take turns among the grants; smaller ones share flushes */
#define USABLE_MS       ID_POOL_LIFE_MS /* the masters cannot recall ids when their volume fills up or is drained */
#define WIDEN_MS        1500u           /* how long the first needles of a stream wait for its stripe */
#define IDLE_MS         300000u
#define RENEW_MS        60000u
#define TICK_MS         1000u
#define UPDATE_MAX      256u /* grants that one call renews, and that it returns */
#define CALL_TIMEOUT_MS 30000u
#define FAILURE_KEPT_MS 30000u /* an older failure says nothing about the next write */
#define STOP_MS         2000u
#define STOP_POLL_MS    10u

struct open_grant {
    struct grant_supply *supply;
    uint64_t id;
    struct fid first;
    const struct addr *server;
    uint32_t lent_ids, holds;
    uint64_t lent_bytes, max_bytes;
    uint32_t plan_version; /* of the writer when it was ordered */
    bool has_lent_large;
    uint64_t opened_ms, renewed_ms;
    enum { UPDATE_NONE, UPDATE_RENEWS, UPDATE_RETURNS } update; /* what the running UpdateGrants does with it */
    bool is_usable, has_failed;
    bool is_closed;  /* by the holder */
    bool may_be_far; /* its assign followed a failure, and did not name the site */
    TAILQ_ENTRY(open_grant) link, usable_link;
};

struct grant_call {
    struct partition_call call;
    struct arena arena; /* has the request and the result */
};

struct grant_supply {
    struct grant_pool *pool;
    struct grant_target *target;
    uint32_t partition;
    TAILQ_HEAD(, open_grant) grants, usable;
    TAILQ_HEAD(, id_claim) claims;
    uint64_t needed_until_ms;
    uint32_t mean_bytes;   /* of the recent needles */
    uint64_t recent_bytes; /* of all needles; halved with each tick */
    uint64_t streams_until_ms;
    struct loop_timer widening; /* pending from the start of a stream until its stripe is complete */

    struct open_grant *opening; /* from the assign until the holder has responded */
    struct writer_assign assign;
    struct grant_call open, update;
    bool is_updating;
    uint32_t open_failures;
    uint64_t ordered_grants; /* since it was last idle */
    struct loop_timer retry, tick;
};

/* The name is in the writer's collections.data. */
struct named_target {
    struct grant_target target;
    struct writer writer;
};

static void replenish(struct grant_supply *s);

static uint64_t now_ms(const struct grant_supply *s)
{
    return loop_now_ms(s->pool->loop);
}

static bool is_named(const struct grant_target *t)
{
    return t != &t->pool->base;
}

/* Its name in the record of failures.  A pool may not know the name of the base collection yet. */
static const char *key_of(const struct grant_target *t)
{
    return is_named(t) ? t->writer->collections.data : "";
}

static void note_result(const struct grant_target *t, int rc)
{
    failing_collections_note(&t->pool->shared->failures, key_of(t), rc, loop_now_ms(t->pool->loop));
}

static bool is_stopping(const struct grant_supply *s)
{
    return s->pool->stop_by_ms != 0;
}

static bool is_needed(const struct grant_supply *s)
{
    return !TAILQ_EMPTY(&s->claims) || (!is_stopping(s) && now_ms(s) < s->needed_until_ms);
}

static bool is_streaming(const struct grant_supply *s)
{
    return now_ms(s) < s->streams_until_ms;
}

static uint32_t wanted_grants(const struct grant_supply *s)
{
    return is_streaming(s) ? write_stream_width(&s->target->stream, FRESH_GRANTS) : FRESH_GRANTS;
}

static bool is_old(const struct open_grant *g)
{
    if (is_streaming(g->supply) && g->plan_version != g->supply->target->writer->plan.version)
        return true;
    if (g->may_be_far && writer_should_return_to_site(g->supply->target->writer, g->opened_ms))
        return true;
    return excluded_servers_has_since(g->server, g->opened_ms) || now_ms(g->supply) - g->opened_ms >= clock_interval_ms(USABLE_MS);
}

/* Whether it needs no successor yet. */
static bool is_fresh(const struct open_grant *g)
{
    return g->lent_ids < GRANT_IDS / 2 && g->lent_bytes < g->max_bytes / 2 && !is_old(g);
}

static struct stripe_volumes fresh_volumes(const struct grant_supply *s)
{
    struct stripe_volumes fresh = {0};
    const struct open_grant *g;

    TAILQ_FOREACH (g, &s->usable, usable_link)
        if (is_fresh(g))
            stripe_volumes_add(&fresh, g->first.volume_id);
    return fresh;
}

static bool has_enough(const struct grant_supply *s)
{
    return fresh_volumes(s).count >= wanted_grants(s);
}

static void retire(struct open_grant *g)
{
    if (g->is_usable)
        TAILQ_REMOVE(&g->supply->usable, g, usable_link);
    g->is_usable = false;
}

/* ---- calls to the holder ---- */

/* Returns 0 if done() will be called.  DFS_ENOMEM. */
static int start_call(struct grant_supply *s, struct grant_call *c, Grants__OpenGrant *open, Grants__UpdateGrants *update,
                      void (*done)(struct partition_call *call, int rc, struct bytes response))
{
    struct grant_pool *p = s->pool;

    arena_release(&c->arena);
    c->call = (struct partition_call){
        .index = s->partition,
        .request = p->service->encode(p->arg, open, update, &c->arena),
        .changes = true,
        .timeout_ms = CALL_TIMEOUT_MS,
        .done = done,
    };
    return c->call.request.p != NULL ? partition_start(*p->partitions, &c->call) : DFS_ENOMEM;
}

/* Takes the arguments of done().  The result is valid until the next start, and has a rejection with every error. */
static int read_result(struct grant_supply *s, struct grant_call *c, int rc, struct bytes response, struct grant_result *out)
{
    *out = (struct grant_result){.rejection = rc != 0 ? c->call.error : NULL};
    if (rc == 0)
        rc = s->pool->service->decode(s->pool->arg, response, &c->arena, out);
    else if (rc == DFS_EDENIED) /* of the way to the holder, not of the service */
        rc = DFS_EUNAVAILABLE;
    if (rc != 0 && out->rejection == NULL)
        out->rejection = dfs_err_text(rc);
    return rc == 0 || rc == DFS_ENOSPC || rc == DFS_EDENIED ? rc : DFS_EUNAVAILABLE;
}

static void release_call(struct grant_call *c)
{
    partition_cancel(&c->call);
    arena_release(&c->arena);
}

/* ---- lending ids ---- */

/* A writer claims the ids for its whole buffer at once.  They would all be of the first grants if it did not wait. */
static bool can_lend(const struct grant_supply *s, const struct id_claim *c)
{
    const struct open_grant *next = TAILQ_FIRST(&s->usable);

    if (next == NULL)
        return false;
    if (c->bytes < SPREAD_BYTES || !loop_timer_pending(&s->widening))
        return true;
    if (s->target->stream.is_asking)
        return false;
    bool is_widening = s->opening != NULL && s->target->writer->plan.width > 0;

    return !is_widening || (!next->has_lent_large && !is_old(next));
}

static void lend(struct grant_supply *s, struct id_claim *c)
{
    struct open_grant *g = TAILQ_FIRST(&s->usable);

    CHECK(g->lent_ids < GRANT_IDS && !g->is_closed); /* the ids of a returned grant are deleted */
    c->id = (struct granted_id){.grant = g, .grant_id = g->id, .fid = g->first, .server = g->server};
    c->id.fid.key += g->lent_ids++;
    g->lent_bytes += c->bytes;
    g->has_lent_large |= c->bytes >= SPREAD_BYTES;
    g->holds++;
    if (g->lent_ids == GRANT_IDS || g->lent_bytes >= g->max_bytes) {
        retire(g);
    } else if (c->bytes >= SPREAD_BYTES) {
        TAILQ_REMOVE(&s->usable, g, usable_link);
        TAILQ_INSERT_TAIL(&s->usable, g, usable_link);
    }
}

/* A small needle does not wait behind the large ones. */
static struct id_claim *next_to_end(const struct grant_supply *s, int rc)
{
    struct id_claim *c;

    TAILQ_FOREACH (c, &s->claims, link)
        if (rc != 0 || can_lend(s, c))
            break;
    return c;
}

static void end_claims(struct grant_supply *s, int rc)
{
    struct id_claim *c;

    while ((c = next_to_end(s, rc)) != NULL) {
        id_claim_cancel(c);
        if (rc == 0)
            lend(s, c);
        c->done(c, rc);
    }
}

static void serve_claims(void *arg)
{
    struct grant_supply *s = arg;

    if (loop_timer_pending(&s->widening))
        replenish(s);
    if (s->opening == NULL && !s->target->stream.is_asking)
        loop_timer_cancel(&s->widening);
    end_claims(s, 0);
    replenish(s);
}

/* ---- opening ---- */

static void open_failed(struct grant_supply *s, int rc, const char *why)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, GRANT_TROUBLE_LOG_MS, &more))
        log_warning("cannot get file ids for %s partition %u%s%s: %s", s->pool->service->name, s->partition,
                    is_named(s->target) ? " in the collection " : "",
                    is_named(s->target) ? s->target->writer->collections.data : "", why != NULL ? why : dfs_err_text(rc));
    free(s->opening);
    s->opening = NULL;
    s->needed_until_ms = 0; /* only claims keep the attempts going */
    loop_timer_set(&s->retry, retry_pause_ms(++s->open_failures));
    if (loop_timer_pending(&s->widening))
        loop_timer_set(&s->widening, 0);
    if (!TAILQ_EMPTY(&s->usable)) /* the claims have only waited for a wider stripe */
        return;
    note_result(s->target, rc);
    if (rc == DFS_ENOSPC || rc == DFS_EDENIED || rc == DFS_EINVAL)
        end_claims(s, rc);
}

/* A running stream loses one grant for each new one, so that its stripe stays wide. */
static void retire_old(struct grant_supply *s)
{
    bool has_stripe = is_streaming(s) && s->target->writer->plan.width > 0 && !loop_timer_pending(&s->widening);
    bool retires_one = has_stripe && fresh_volumes(s).count + 1 < wanted_grants(s);

    for (struct open_grant *g = TAILQ_FIRST(&s->usable), *next; g != NULL; g = next) {
        next = TAILQ_NEXT(g, usable_link);
        if (!is_old(g))
            continue;
        retire(g);
        if (retires_one)
            return;
    }
}

static void add_grant(struct grant_supply *s, uint64_t id)
{
    struct open_grant *g = s->opening;

    retire_old(s);
    s->opening = NULL;
    s->open_failures = 0;
    g->id = id;
    g->opened_ms = g->renewed_ms = now_ms(s);
    g->is_usable = true;
    TAILQ_INSERT_TAIL(&s->grants, g, link);
    if (is_streaming(s) && s->target->writer->plan.width > 0)
        TAILQ_INSERT_HEAD(&s->usable, g, usable_link);
    else
        TAILQ_INSERT_TAIL(&s->usable, g, usable_link);
    if (!loop_timer_pending(&s->tick))
        loop_timer_set(&s->tick, clock_interval_ms(TICK_MS));
}

/* If the outcome is unknown, the holder may have a grant that nobody renews, and closes it in time. */
static void on_opened(struct partition_call *call, int rc, struct bytes response)
{
    struct grant_supply *s = CONTAINER_OF(call, struct grant_supply, open.call);
    struct grant_result result;

    if ((rc = read_result(s, &s->open, rc, response, &result)) != 0) {
        open_failed(s, rc, result.rejection);
        return;
    }
    add_grant(s, result.id);
    serve_claims(s);
}

static void on_assigned(struct writer_assign *a, int rc)
{
    struct grant_supply *s = CONTAINER_OF(a, struct grant_supply, assign);
    const struct fid *first = &a->result.reply.fid;
    Grants__Grant grant = GRANTS__GRANT__INIT;
    Grants__OpenGrant open = GRANTS__OPEN_GRANT__INIT;

    if (rc != 0) {
        open_failed(s, rc, s->target->writer->trouble);
        return;
    }
    if (!s->pool->uses_reserve)
        s->target->writer->is_full = false; /* otherwise its streams would never get a stripe again */
    s->opening->first = *first;
    s->opening->server = a->result.addr;
    s->opening->max_bytes = min_u64(GRANT_BYTES, a->result.reply.max_bytes);
    s->opening->may_be_far = a->result.omits_site;
    grant.volume = first->volume_id;
    grant.first_key = first->key;
    grant.cookie = first->cookie;
    grant.count = GRANT_IDS;
    open.grant = &grant;
    rc = start_call(s, &s->open, &open, NULL, on_opened);
    if (rc != 0)
        open_failed(s, DFS_EUNAVAILABLE, dfs_err_text(rc));
}

/* What a new grant will store soon.  The masters create volumes for it, so a light load must not announce a whole grant. */
static uint64_t expected_bytes(const struct grant_supply *s)
{
    return max_u64(min_u64(min_u64((uint64_t)s->mean_bytes * GRANT_IDS, GRANT_BYTES), s->recent_bytes / wanted_grants(s)), 1);
}

/* A gateway begins on its own node, which saves a transfer.  Staying there would leave other nodes without writes. */
static bool is_beginning(const struct grant_supply *s)
{
    return s->ordered_grants < FRESH_GRANTS && !is_streaming(s);
}

/* Gives the name of the base collection to its writer.  Returns false while that is not known. */
static bool learn_collection(struct grant_target *t)
{
    if (is_named(t))
        return true;
    const char *base = t->pool->service->collection(t->pool->arg);

    if (base == NULL || base[0] == '\0')
        return false;
    snprintf(t->writer->collections.data, sizeof t->writer->collections.data, "%s", base);
    return true;
}

/* Calls no claim's done(). */
static void replenish(struct grant_supply *s)
{
    if (s->opening != NULL || loop_timer_pending(&s->retry) || !is_needed(s) || has_enough(s))
        return;
    struct writer *w = s->target->writer;
    char why[96];

    if (!learn_collection(s->target)) {
        snprintf(why, sizeof why, "the masters have not named the collection for %s", s->pool->service->name);
        open_failed(s, DFS_EUNAVAILABLE, why);
        return;
    }
    s->assign = (struct writer_assign){
        .is_data = true,
        .count = GRANT_IDS,
        .data_bytes = expected_bytes(s),
        .stripe = fresh_volumes(s),
        .is_for_stream = is_streaming(s),
        .prefers_own_node = is_beginning(s),
        .avoids_reserve = !s->pool->uses_reserve,
        .done = on_assigned,
    };
    s->ordered_grants++;
    s->opening = malloc(sizeof *s->opening);
    if (s->opening == NULL) {
        open_failed(s, DFS_ENOMEM, NULL);
        return;
    }
    *s->opening = (struct open_grant){.supply = s, .plan_version = is_streaming(s) ? w->plan.version : 0};
    if (writer_assign_start(w, &s->assign) != 0)
        open_failed(s, DFS_EUNAVAILABLE, w->trouble);
}

static void on_retry(void *arg)
{
    replenish(arg);
}

/* ---- renewing and returning ---- */

static bool is_unused(const struct open_grant *g)
{
    return !g->is_usable && g->holds == 0;
}

static bool is_listed(const uint64_t *ids, size_t count, uint64_t id)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i] == id)
            return true;
    return false;
}

/* After a failure, the next tick repeats the update. */
static void on_updated(struct partition_call *call, int rc, struct bytes response)
{
    struct grant_supply *s = CONTAINER_OF(call, struct grant_supply, update.call);
    struct grant_result result;
    struct open_grant *g;
    uint32_t updated = 0;

    s->is_updating = false;
    if (read_result(s, &s->update, rc, response, &result) != 0) {
        log_debug("cannot renew or return grants of %s partition %u: %s", s->pool->service->name, s->partition, result.rejection);
        return;
    }
    TAILQ_FOREACH (g, &s->grants, link) {
        if (g->update != UPDATE_NONE) {
            updated++;
            g->renewed_ms = now_ms(s);
            g->is_closed = g->update == UPDATE_RETURNS || is_listed(result.closed, result.closed_count, g->id);
        }
        if (g->is_closed)
            retire(g);
    }
    if (updated >= UPDATE_MAX)
        loop_timer_set(&s->tick, 0); /* more may be due than one call could take */
}

/* Returns are collected for a tick, so that a busy writer sends them in few calls. */
static void update_grants(struct grant_supply *s)
{
    uint64_t renewed[UPDATE_MAX];
    Grants__ReturnedGrant returned[UPDATE_MAX], *returned_list[UPDATE_MAX];
    Grants__UpdateGrants update = GRANTS__UPDATE_GRANTS__INIT;
    struct open_grant *g;

    TAILQ_FOREACH (g, &s->grants, link) {
        g->update = UPDATE_NONE;
        if (g->is_closed)
            continue;
        if (is_unused(g) && update.n_returned < UPDATE_MAX) {
            Grants__ReturnedGrant *entry = returned_list[update.n_returned] = &returned[update.n_returned];

            grants__returned_grant__init(entry);
            entry->id = g->id;
            entry->tried = g->lent_ids;
            update.n_returned++;
            g->update = UPDATE_RETURNS;
        } else if (now_ms(s) - g->renewed_ms >= clock_interval_ms(RENEW_MS) && update.n_renewed < UPDATE_MAX) {
            renewed[update.n_renewed++] = g->id;
            g->update = UPDATE_RENEWS;
        }
    }
    update.renewed = renewed;
    update.returned = returned_list;
    if (update.n_renewed + update.n_returned != 0)
        s->is_updating = start_call(s, &s->update, NULL, &update, on_updated) == 0;
}

static void on_tick(void *arg)
{
    struct grant_supply *s = arg;
    struct open_grant *g, *next;

    TAILQ_FOREACH (g, &s->grants, link)
        if (!is_needed(s) && (is_stopping(s) || is_old(g)))
            retire(g);
    s->recent_bytes /= 2;
    if (!s->is_updating)
        update_grants(s);
    replenish(s);
    for (g = TAILQ_FIRST(&s->grants); g != NULL; g = next) {
        next = TAILQ_NEXT(g, link);
        if (g->is_closed && g->holds == 0) {
            TAILQ_REMOVE(&s->grants, g, link);
            free(g);
        }
    }
    if (!TAILQ_EMPTY(&s->grants))
        loop_timer_set(&s->tick, clock_interval_ms(TICK_MS));
    else if (!is_needed(s))
        s->ordered_grants = 0;
}

/* ---- targets ---- */

static void free_supply(struct grant_supply *s)
{
    writer_assign_cancel(&s->assign);
    release_call(&s->open);
    release_call(&s->update);
    loop_timer_release(&s->retry);
    loop_timer_release(&s->tick);
    loop_timer_release(&s->widening);
    for (struct open_grant *g = TAILQ_FIRST(&s->grants), *next; g != NULL; g = next) {
        next = TAILQ_NEXT(g, link);
        CHECK(g->holds == 0);
        free(g);
    }
    free(s->opening);
    free(s);
}

static void on_planned(struct write_stream *stream)
{
    struct grant_target *t = CONTAINER_OF(stream, struct grant_target, stream);

    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (t->supplies[i] != NULL && is_streaming(t->supplies[i]))
            serve_claims(t->supplies[i]);
}

static void add_target(struct grant_pool *p, struct grant_target *t, struct writer *w)
{
    t->pool = p;
    t->writer = w;
    t->stream = (struct write_stream){.writer = w, .planned = on_planned};
    SLIST_INSERT_HEAD(&p->targets, t, link);
}

static void remove_target(struct grant_target *t)
{
    struct grant_pool *p = t->pool;

    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (t->supplies[i] != NULL)
            free_supply(t->supplies[i]);
    write_stream_stop(&t->stream);
    SLIST_REMOVE(&p->targets, t, grant_target, link);
    if (!is_named(t))
        return;
    p->named_count--;
    free(CONTAINER_OF(t, struct named_target, target));
}

/* A claim's done() may ask for another target, so the one that calls it must not count as idle. */
static bool is_idle(const struct grant_target *t)
{
    if (t->holds > 0 || loop_now_ms(t->pool->loop) < t->released_ms + clock_interval_ms(IDLE_MS))
        return false;
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        const struct grant_supply *s = t->supplies[i];

        if (s != NULL && (s->opening != NULL || !TAILQ_EMPTY(&s->grants)))
            return false;
    }
    return true;
}

static void remove_idle_targets(struct grant_pool *p)
{
    for (struct grant_target *t = SLIST_FIRST(&p->targets), *next; t != NULL; t = next) {
        next = SLIST_NEXT(t, link);
        if (is_named(t) && is_idle(t))
            remove_target(t);
    }
}

static struct grant_target *find_target(struct grant_pool *p, const char *collection)
{
    struct grant_target *t;

    if (collection == NULL || collection[0] == '\0')
        return &p->base;
    SLIST_FOREACH (t, &p->targets, link)
        if (strcmp(t->writer->collections.data, collection) == 0)
            break;
    return t;
}

static struct grant_target *new_target(struct grant_pool *p, const char *collection)
{
    remove_idle_targets(p);
    if (p->named_count == GRANT_TARGETS_MAX || strlen(collection) >= JOURNAL_NAME_MAX)
        return NULL;
    struct named_target *named = calloc(1, sizeof *named);
    if (named == NULL)
        return NULL;

    named->writer.client = p->writer->client;
    named->writer.is_full = p->uses_reserve;
    snprintf(named->writer.collections.data, sizeof named->writer.collections.data, "%s", collection);
    add_target(p, &named->target, &named->writer);
    p->named_count++;
    p->shared->has_named = true;
    return &named->target;
}

struct grant_target *grant_pool_hold_target(struct grant_pool *p, const char *collection)
{
    struct grant_target *t = find_target(p, collection);

    if (t == NULL)
        t = new_target(p, collection);
    if (t == NULL)
        return NULL;
    t->writer->tenant = p->writer->tenant;
    t->writer->own_host = p->writer->own_host;
    t->holds++;
    return t;
}

void grant_target_release(struct grant_target *t)
{
    if (t == NULL)
        return;
    t->holds--;
    t->released_ms = loop_now_ms(t->pool->loop);
}

/* ---- the pool ---- */

static struct grant_supply *supply_in_need(struct grant_target *t, uint32_t partition)
{
    struct grant_pool *p = t->pool;
    struct grant_supply *s = t->supplies[partition];

    if (s == NULL) {
        if ((s = calloc(1, sizeof *s)) == NULL)
            return NULL;
        s->pool = p;
        s->target = t;
        s->partition = partition;
        TAILQ_INIT(&s->grants);
        TAILQ_INIT(&s->usable);
        TAILQ_INIT(&s->claims);
        loop_timer_init(&s->retry, p->loop, on_retry, s);
        loop_timer_init(&s->widening, p->loop, serve_claims, s);
        loop_timer_init(&s->tick, p->loop, on_tick, s);
        t->supplies[partition] = s;
    }
    s->needed_until_ms = now_ms(s) + clock_interval_ms(IDLE_MS);
    return s;
}

bool grant_pool_has_id(struct grant_pool *p, const char *collection, uint32_t partition)
{
    const struct grant_target *t = find_target(p, collection);
    const struct grant_supply *s = t != NULL && partition < PARTITIONS_MAX ? t->supplies[partition] : NULL;

    return s != NULL && !TAILQ_EMPTY(&s->usable);
}

static enum collection_writes writes_to(struct grant_pool *p, const char *collection)
{
    const struct grant_target *t = find_target(p, collection);

    return t != NULL ? failing_collections_get(&p->shared->failures, key_of(t), loop_now_ms(p->loop)) : WRITES_WORK;
}

bool grant_pool_fails_apart(struct grant_pool *p, const char *collection)
{
    return grant_pool_has_named(p) && writes_to(p, collection) != WRITES_WORK;
}

bool grant_pool_is_stalled(struct grant_pool *p, const char *collection)
{
    return writes_to(p, collection) == WRITES_ARE_STALLED;
}

static void note_large_claim(struct grant_supply *s, uint32_t bytes)
{
    if (s->target->writer->collections.data[0] == '\0') /* a request for a plan needs the name */
        replenish(s);
    if (s->target->writer->collections.data[0] != '\0')
        write_stream_note(&s->target->stream, bytes);
    if (!write_stream_is_active(&s->target->stream))
        return;
    if (!is_streaming(s) && s->target->writer->own_host == NULL) /* the clients of a relay spread their writes themselves */
        loop_timer_set(&s->widening, WIDEN_MS);
    s->streams_until_ms = now_ms(s) + STREAM_GAP_MS;
}

static void prepare_supply(struct grant_supply *s, uint64_t bytes)
{
    const struct writer *w = s->target->writer;

    if (bytes >= SPREAD_BYTES && w->own_host != NULL) /* for a relay, one large needle is a stream */
        note_large_claim(s, SPREAD_BYTES);
    if (TAILQ_EMPTY(&s->usable))
        replenish(s);
    if (w->collections.data[0] != '\0')
        write_stream_expect(&s->target->stream, bytes);
}

void grant_pool_prepare(struct grant_pool *p, const char *collection, uint32_t partition, uint64_t bytes)
{
    struct grant_target *t = grant_pool_hold_target(p, collection);
    struct grant_supply *s = t != NULL && partition < PARTITIONS_MAX ? supply_in_need(t, partition) : NULL;

    if (s != NULL)
        prepare_supply(s, bytes);
    grant_target_release(t);
}

int id_claim_start(struct grant_target *t, struct id_claim *c)
{
    if (c->partition >= PARTITIONS_MAX)
        return DFS_EINVAL;
    struct grant_supply *s = supply_in_need(t, c->partition);
    if (s == NULL)
        return DFS_ENOMEM;

    s->mean_bytes = (15 * s->mean_bytes + c->bytes + 15) / 16;
    s->recent_bytes += c->bytes;
    if (c->bytes >= SPREAD_BYTES)
        note_large_claim(s, c->bytes);

    bool waits = !can_lend(s, c);
    if (waits) {
        c->waits_at = s;
        TAILQ_INSERT_TAIL(&s->claims, c, link);
    } else {
        lend(s, c);
    }
    replenish(s);
    return waits ? DFS_EAGAIN : 0;
}

void id_claim_cancel(struct id_claim *c)
{
    if (c->waits_at != NULL)
        TAILQ_REMOVE(&c->waits_at->claims, c, link);
    c->waits_at = NULL;
}

static void retire_failed(struct grant_supply *s, uint32_t volume_id)
{
    for (struct open_grant *g = TAILQ_FIRST(&s->usable), *next; g != NULL; g = next) {
        next = TAILQ_NEXT(g, usable_link);
        if (g->first.volume_id == volume_id || master_client_is_silent(s->pool->writer->client->masters, g->server)) {
            g->has_failed = true;
            retire(g);
        }
    }
}

/* Other collections keep their grants: a server may be silent only because the disks of this one hang. */
void granted_id_failed(const struct granted_id *id)
{
    struct grant_target *t = id->grant->supply->target;

    if (id->grant->has_failed) /* the grants that were opened since then may well work */
        return;
    id->grant->has_failed = true;
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (t->supplies[i] != NULL)
            retire_failed(t->supplies[i], id->fid.volume_id);
}

void granted_id_note_write(const struct granted_id *id, int rc)
{
    note_result(id->grant->supply->target, rc);
    if (rc != 0)
        granted_id_failed(id);
}

void granted_id_release(struct granted_id *id)
{
    if (id->grant != NULL)
        id->grant->holds--;
    id->grant = NULL;
}

static void on_stop_timer(void *arg)
{
    struct grant_pool *p = arg;
    struct grant_target *t;
    bool is_busy = false;

    SLIST_FOREACH (t, &p->targets, link) {
        for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
            struct grant_supply *s = t->supplies[i];

            if (s != NULL) {
                on_tick(s);
                is_busy |= s->opening != NULL || s->is_updating;
            }
        }
    }
    if (is_busy && loop_now_ms(p->loop) < p->stop_by_ms)
        loop_timer_set(&p->stop_timer, STOP_POLL_MS);
    else
        p->stopped(p->stopped_arg);
}

void grant_pool_init(struct grant_pool *p, struct writer *w, struct partitions *const *partitions,
                     const struct grant_service *service, void *arg)
{
    *p = (struct grant_pool){.writer = w, .loop = w->client->loop, .partitions = partitions, .service = service, .arg = arg};
    failing_collections_init(&p->own_shared.failures, FAILURE_KEPT_MS);
    p->shared = &p->own_shared;
    add_target(p, &p->base, w);
    loop_timer_init(&p->stop_timer, p->loop, on_stop_timer, p);
}

void grant_pool_share_failures(struct grant_pool *p, struct grant_pool *other)
{
    p->shared = other->shared;
}

void grant_pool_use_reserve(struct grant_pool *p)
{
    p->uses_reserve = true;
    p->writer->is_full = true; /* it then asks for the reserve at once, and not after several rejections */
}

void grant_pool_stop(struct grant_pool *p, void (*stopped)(void *arg), void *arg)
{
    p->stopped = stopped;
    p->stopped_arg = arg;
    p->stop_by_ms = loop_now_ms(p->loop) + STOP_MS;
    loop_timer_set(&p->stop_timer, 0);
}

void grant_pool_release(struct grant_pool *p)
{
    while (!SLIST_EMPTY(&p->targets))
        remove_target(SLIST_FIRST(&p->targets));
    loop_timer_release(&p->stop_timer);
    failing_collections_release(&p->own_shared.failures);
}
