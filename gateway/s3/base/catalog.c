/* A request never sees a value that was replaced more than S3_CATALOG_TTL_MS before it arrived, and is never told that something
 * is missing that existed when it arrived.  So a value ages from the sending of the call that fetched it, and a request that joins
 * a call in flight does not accept every outcome of that call: it may have to wait for the next one.
 *
 * The catalogs of all loops share a count of the changes for each chain.  An entry compares it before it is used, so a change takes
 * effect on every loop at once, without a message. */
#include "gateway/s3/base/catalog.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <xxhash.h>

#include "gateway/s3/base/background_call.h"
#include "gateway/throttles.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define REFRESH_AFTER_MS 600u
#define EVICT_INTERVAL_MS 1000u
#define LOG_INTERVAL_MS 10000u
#define CHAINS 4096u
/* For all loops together, but each may have the minimum.  Beyond it, a value serves only the requests that have waited for it. */
#define CACHED_BYTES_MAX  (16u << 20)
#define CACHED_BYTES_MIN  (2u << 20)

enum kind { KEY, BUCKET };

/* A fetched key or bucket.  Its entry and the requests that use it hold references. */
struct value {
    struct arena arena;
    const S3__Result *result;
    uint32_t references;
};

/* A request's lookup, in its arena.  It waits in an entry's list, and then holds the value. */
struct lookup {
    struct s3_cleanup cleanup;
    struct s3_request *request;
    void (*with_key)(struct s3_request *r, const S3__AccessKey *key);
    void (*with_bucket)(struct s3_request *r, const S3__Bucket *bucket);
    void (*with_arg)(void *arg, const S3__Bucket *bucket);
    void *arg;
    struct value *value;
    LIST_ENTRY(lookup) link;
    bool is_waiting;
    bool precedes_call; /* it arrived before the call in flight was sent */
    uint64_t arrived_ms;
};
LIST_HEAD(lookups, lookup);

struct entry {
    LIST_ENTRY(entry) link;
    struct s3_catalog *catalog;
    struct value *value; /* or NULL */
    uint64_t expires_ms;
    struct lookups waiting;

    struct background_call call;
    enum { IDLE, FETCHING_ENTRY, FETCHING_VALUE, REFRESHING_BUCKET } state;
    bool is_outdated; /* this gateway has made a change since the call was sent */
    uint64_t sent_ms;
    uint32_t chain, seen_changes;

    enum kind kind;
    char name[];
};
LIST_HEAD(chain, entry);

struct s3_catalog {
    struct s3_gateway *gateway;
    struct s3_catalog *main; /* this one, or that of the main loop */
    bool is_open;
    uint64_t cached_bytes, cached_bytes_max;
    uint32_t entry_count;
    struct loop_timer evict;
    struct chain chains[CHAINS];

    /* Used only in the main one, by all loops. */
    uint64_t seed;
    atomic_bool lacks_servers; /* why the catalogs are not open */
    _Atomic uint32_t changes[CHAINS];
};

/* ---- entries and values ---- */

static void release_value(struct value *v)
{
    if (v != NULL && --v->references == 0) {
        arena_release(&v->arena);
        free(v);
    }
}

static void drop_value(struct entry *e)
{
    if (e->value != NULL)
        e->catalog->cached_bytes -= e->value->arena.total;
    release_value(e->value);
    e->value = NULL;
}

static uint32_t chain_of(const struct s3_catalog *c, const char *name)
{
    return XXH3_64bits_withSeed(name, strlen(name), c->main->seed) % CHAINS;
}

static void notice_changes(struct entry *e)
{
    uint32_t changes = e->catalog->main->changes[e->chain];

    if (changes != e->seen_changes) {
        e->seen_changes = changes;
        drop_value(e);
        e->is_outdated = true;
    }
}

static struct entry *find_entry(struct s3_catalog *c, enum kind kind, const char *name)
{
    struct entry *e;

    LIST_FOREACH (e, &c->chains[chain_of(c, name)], link)
        if (e->kind == kind && strcmp(e->name, name) == 0)
            break;
    return e;
}

static void on_response(struct background_call *call, struct background_outcome *outcome);

static struct entry *add_entry(struct s3_catalog *c, enum kind kind, const char *name)
{
    size_t bytes = strlen(name) + 1;
    struct entry *e = calloc(1, sizeof *e + bytes);

    if (e == NULL)
        return NULL;
    e->catalog = c;
    e->kind = kind;
    e->call.done = on_response;
    memcpy(e->name, name, bytes);
    e->chain = chain_of(c, name);
    LIST_INSERT_HEAD(&c->chains[e->chain], e, link);
    if (c->entry_count++ == 0)
        loop_timer_set(&c->evict, EVICT_INTERVAL_MS);
    return e;
}

static void free_entry(struct entry *e)
{
    background_call_cancel(&e->call);
    drop_value(e);
    LIST_REMOVE(e, link);
    e->catalog->entry_count--;
    free(e);
}

/* ---- lookups ---- */

static void wait_in(struct lookups *list, struct lookup *l)
{
    if (l->is_waiting)
        LIST_REMOVE(l, link);
    LIST_INSERT_HEAD(list, l, link);
    l->is_waiting = true;
}

static void end_lookup(struct s3_cleanup *cleanup)
{
    struct lookup *l = CONTAINER_OF(cleanup, struct lookup, cleanup);

    if (l->is_waiting)
        LIST_REMOVE(l, link);
    release_value(l->value);
}

static void pass_value(struct lookup *l, struct value *v)
{
    l->value = v;
    if (v != NULL)
        v->references++;
    if (l->with_key != NULL)
        l->with_key(l->request, v != NULL ? v->result->access_key : NULL);
    else if (l->with_bucket != NULL)
        l->with_bucket(l->request, v != NULL ? v->result->bucket : NULL);
    else
        l->with_arg(l->arg, v != NULL ? v->result->bucket : NULL);
}

/* The requests may use, change or free any entry, so the list is the caller's own. */
static void resume_all(struct lookups *list, struct value *v, enum s3_error error)
{
    for (struct lookup *l; (l = LIST_FIRST(list)) != NULL;) {
        struct s3_request *r = l->request;

        LIST_REMOVE(l, link);
        l->is_waiting = false;
        s3_enter(r);
        if (error != S3_OK)
            s3_fail(r, error);
        else if (!s3_has_ended(r))
            pass_value(l, v);
        s3_leave(r);
    }
}

/* Moves the lookups that precede the call, and those that arrived before `before_ms`, to another list. */
static void take_waiting(struct entry *e, uint64_t before_ms, struct lookups *out)
{
    for (struct lookup *l = LIST_FIRST(&e->waiting), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, link);
        if (l->precedes_call || l->arrived_ms < before_ms)
            wait_in(out, l);
    }
}

/* ---- fetching ---- */

static int fetch_bucket(struct entry *e, const S3__BucketEntry *bucket)
{
    S3__Call *call = S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT);

    call->bucket = bucket->id;
    return background_call_start(&e->call, e->catalog->gateway, bucket->partition, call, S3_OUTAGE_MS);
}

static int fetch_by_name(struct entry *e)
{
    S3__GetKey key = S3__GET_KEY__INIT;
    S3__Name name = S3__NAME__INIT;
    const S3__Call *call = e->kind == KEY ? S3_CALL(GET_KEY, get_key, &key) : S3_CALL(GET_ENTRY, get_entry, &name);

    key.id = name.name = e->name;
    return background_call_start(&e->call, e->catalog->gateway, 0, call, S3_OUTAGE_MS);
}

/* If the call cannot be started, on_evict() tries again.  A bucket keeps its name as long as it exists, so a refresh does not need
 * the first partition. */
static void fetch(struct entry *e)
{
    uint64_t now_ms = clock_mono_ms();
    bool refreshes_bucket = e->kind == BUCKET && e->value != NULL && now_ms < e->expires_ms;
    struct lookup *l;

    if (e->state != IDLE || (e->kind == KEY && !e->catalog->is_open))
        return;
    if ((refreshes_bucket ? fetch_bucket(e, e->value->result->bucket->entry) : fetch_by_name(e)) != 0)
        return;
    e->state = refreshes_bucket ? REFRESHING_BUCKET : e->kind == BUCKET ? FETCHING_ENTRY : FETCHING_VALUE;
    e->sent_ms = now_ms;
    e->is_outdated = false;
    LIST_FOREACH(l, &e->waiting, link)
        l->precedes_call = true;
}

/* Ends the call with a value, with none, or with an error.  The entry is freed if nothing is left in it. */
static void finish_fetch(struct entry *e, struct value *v, enum s3_error error)
{
    struct s3_catalog *c = e->catalog;
    struct lookups resumed = LIST_HEAD_INITIALIZER(resumed);

    notice_changes(e);
    uint64_t expires_ms = v != NULL && !e->is_outdated ? e->sent_ms + S3_CATALOG_TTL_MS : 0;
    drop_value(e);
    if (expires_ms != 0 && c->cached_bytes + v->arena.total <= c->cached_bytes_max) {
        e->value = v;
        e->expires_ms = expires_ms;
        v->references++;
        c->cached_bytes += v->arena.total;
    }
    /* Only the first partition knows whether another bucket has taken the name.  A refresh that finds nothing serves nobody. */
    if (v != NULL || error != S3_OK || e->state != REFRESHING_BUCKET)
        take_waiting(e, error != S3_OK ? UINT64_MAX : expires_ms, &resumed);
    e->state = IDLE;
    if (!LIST_EMPTY(&e->waiting))
        fetch(e);
    else if (e->value == NULL)
        free_entry(e);
    resume_all(&resumed, v, error);
    release_value(v);
}

static void fail_fetch(struct entry *e, enum s3_error error, const char *why)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, LOG_INTERVAL_MS, &more))
        log_warning("cannot look up %s: %s", e->kind == KEY ? "an S3 access key" : "an S3 bucket", why);
    finish_fetch(e, NULL, error);
}

static void apply_limit(const struct entry *e, const S3__Result *result)
{
    char name[TENANT_NAME_MAX];
    struct rate_limit limit;

    if (e->kind == KEY) {
        const S3__AccessKey *signer = result->access_key->parent != NULL ? result->access_key->parent : result->access_key;

        tenant_name(TENANT_KEY, bytes_str(signer->name), name);
        limit = (struct rate_limit){signer->rate_bytes, signer->iops};
    } else {
        tenant_name(TENANT_BUCKET, bytes_str(e->name), name);
        limit = (struct rate_limit){result->bucket->rate_bytes, result->bucket->iops};
    }
    throttles_set(e->catalog->gateway->throttles, name, limit, clock_mono_ms());
}

static void keep_value(struct entry *e, struct background_outcome *outcome)
{
    struct value *v = malloc(sizeof *v);

    if (v == NULL) {
        fail_fetch(e, S3_SLOW_DOWN, dfs_err_text(DFS_ENOMEM));
        return;
    }
    *v = (struct value){.arena = outcome->arena, .result = outcome->result, .references = 1};
    outcome->arena = (struct arena){0};
    if (e->catalog->gateway->throttles != NULL)
        apply_limit(e, v->result);
    finish_fetch(e, v, S3_OK);
}

static bool is_complete(const struct entry *e, const S3__Result *result)
{
    if (e->state == FETCHING_ENTRY)
        return result->n_entries == 1;
    return e->kind == KEY ? result->access_key != NULL : result->bucket != NULL && result->bucket->entry != NULL;
}

static void on_response(struct background_call *call, struct background_outcome *outcome)
{
    struct entry *e = CONTAINER_OF(call, struct entry, call);
    const S3__Result *result = outcome->result;

    if (outcome->rc != 0)
        fail_fetch(e, s3_error_of_cause(outcome->rc, outcome->error), outcome->error);
    else if (result->error == (e->kind == KEY ? S3_INVALID_ACCESS_KEY_ID : S3_NO_SUCH_BUCKET))
        finish_fetch(e, NULL, S3_OK);
    else if (result->error != S3_OK)
        fail_fetch(e, result->error, s3_error_info(result->error)->code);
    else if (!is_complete(e, result))
        fail_fetch(e, S3_INTERNAL_ERROR, "the holder's response is incomplete");
    else if (e->state != FETCHING_ENTRY)
        keep_value(e, outcome);
    else if (fetch_bucket(e, result->entries[0]) != 0)
        fail_fetch(e, S3_INTERNAL_ERROR, "cannot call its partition");
    else
        e->state = FETCHING_VALUE;
}

static void find(struct s3_request *r, enum kind kind, const char *name, const struct lookup *next)
{
    struct s3_catalog *c = r->gateway->catalog;
    struct lookup *l = s3_alloc(r, sizeof *l);

    if (l == NULL)
        return;
    *l = *next;
    l->cleanup.run = end_lookup;
    l->request = r;
    l->arrived_ms = clock_mono_ms();
    s3_add_cleanup(r, &l->cleanup);
    if (strlen(name) > (kind == KEY ? S3_CREDENTIAL_MAX : S3_BUCKET_NAME_MAX)) {
        pass_value(l, NULL);
        return;
    }
    struct entry *e = find_entry(c, kind, name);
    if (e == NULL && (e = add_entry(c, kind, name)) == NULL) {
        s3_fail(r, S3_SLOW_DOWN);
        return;
    }
    notice_changes(e);
    if (e->value == NULL || l->arrived_ms >= e->expires_ms) {
        wait_in(&e->waiting, l);
        fetch(e);
    } else {
        if (l->arrived_ms + S3_CATALOG_TTL_MS >= e->expires_ms + REFRESH_AFTER_MS)
            fetch(e);
        pass_value(l, e->value);
    }
}

void s3_find_key(struct s3_request *r, const char *id, void (*next)(struct s3_request *r, const S3__AccessKey *key))
{
    find(r, KEY, id, &(struct lookup){.with_key = next});
}

void s3_find_bucket(struct s3_request *r, const char *name, void (*next)(struct s3_request *r, const S3__Bucket *bucket))
{
    find(r, BUCKET, name, &(struct lookup){.with_bucket = next});
}

void s3_find_bucket_for(struct s3_request *r, const char *name, void (*next)(void *arg, const S3__Bucket *bucket), void *arg)
{
    find(r, BUCKET, name, &(struct lookup){.with_arg = next, .arg = arg});
}

static void refresh(struct s3_catalog *c, enum kind kind, const char *name)
{
    struct entry *e = find_entry(c, kind, name);

    if (e == NULL)
        e = add_entry(c, kind, name);
    if (e == NULL)
        return;
    notice_changes(e);
    if (e->value == NULL || clock_mono_ms() >= e->expires_ms)
        fetch(e);
}

void s3_catalog_refresh_limits(const struct s3_request *r)
{
    if (r->bucket != NULL)
        refresh(r->gateway->catalog, BUCKET, r->bucket_name);
    if (r->signer != NULL)
        refresh(r->gateway->catalog, KEY, (r->account != NULL ? r->account : r->signer)->id);
}

/* ---- changes ---- */

static void invalidate(struct s3_catalog *c, const char *name)
{
    c->main->changes[chain_of(c, name)]++;
}

void s3_catalog_changed(struct s3_request *r, s3_step *next)
{
    struct s3_gateway *g = r->gateway;

    invalidate(g->catalog, r->bucket_name);
    if (r->signer != NULL)
        invalidate(g->catalog, r->signer->id);
    if (partitions_view(g->partitions).gateways == 1)
        next(r);
    else
        s3_wait(r, S3_CATALOG_SETTLE_MS, next);
}

/* ---- the catalog ---- */

/* Frees expired entries, and those whose requests have all ended: in an outage, anybody could pile up calls for made-up names.
 * Lookups that have no call get one, or fail once they have waited too long. */
static void on_evict(void *arg)
{
    struct s3_catalog *c = arg;
    struct lookups overdue = LIST_HEAD_INITIALIZER(overdue);
    uint64_t now_ms = clock_mono_ms();

    for (struct chain *chain = c->chains; chain < c->chains + CHAINS; chain++) {
        for (struct entry *e = LIST_FIRST(chain), *next; e != NULL; e = next) {
            next = LIST_NEXT(e, link);
            if (e->state != IDLE) {
                if (e->value == NULL && LIST_EMPTY(&e->waiting))
                    free_entry(e);
                continue;
            }
            take_waiting(e, now_ms - min_u64(now_ms, S3_OUTAGE_MS), &overdue);
            if (!LIST_EMPTY(&e->waiting))
                fetch(e);
            else if (e->value == NULL || now_ms >= e->expires_ms)
                free_entry(e);
        }
    }
    if (c->entry_count > 0)
        loop_timer_set(&c->evict, EVICT_INTERVAL_MS);
    resume_all(&overdue, NULL, !c->is_open && c->main->lacks_servers ? S3_TOO_FEW_SERVERS : S3_SERVICE_UNAVAILABLE);
}

int s3_catalog_new(struct s3_gateway *g, struct s3_catalog **out)
{
    struct s3_catalog *c = calloc(1, sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    c->gateway = g;
    c->main = g->main != NULL ? g->main->catalog : c;
    c->cached_bytes_max = max_u64(CACHED_BYTES_MAX / max_u64(g->loop_count, 1), CACHED_BYTES_MIN);
    c->seed = rand_u64();
    loop_timer_init(&c->evict, g->loop, on_evict, c);
    *out = c;
    return 0;
}

void s3_catalog_explain_wait(struct s3_catalog *c, const char *why)
{
    c->main->lacks_servers = s3_error_of_cause(DFS_EUNAVAILABLE, why) == S3_TOO_FEW_SERVERS;
}

void s3_catalog_open(struct s3_catalog *c)
{
    c->is_open = true;
    loop_timer_set(&c->evict, 0);
}

void s3_catalog_free(struct s3_catalog *c)
{
    if (c == NULL)
        return;
    for (struct chain *chain = c->chains; chain < c->chains + CHAINS; chain++) {
        for (struct entry *e = LIST_FIRST(chain), *next; e != NULL; e = next) {
            next = LIST_NEXT(e, link);
            free_entry(e);
        }
    }
    loop_timer_release(&c->evict);
    free(c);
}
