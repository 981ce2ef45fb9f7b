/* What the tests of the map share: virtual time, the cluster in memory, and holders of one map with a tiny tree. */
#ifndef DFS_TESTS_UNIT_MAP_RIG_H
#define DFS_TESTS_UNIT_MAP_RIG_H

#include "tests/unit/journal/fake_cluster.h"

#include "gateway/journal/root_ops.h"
#include "gateway/map/state.h"
#include "net/sys/log.h"
#include "tests/unit/journal/virtual_time.h"

#define PENDING 1 /* in place of a code */

static struct object_client objects;
static struct map_cache *cache;

/* ---- time ---- */

static inline void turn(void)
{
    static uint32_t idle_turns;

    idle_turns = fake.event_count == 0 ? idle_turns + 1 : 0;
    run_loop_for(idle_turns > 200);
}

#define RUN_UNTIL(condition) REPEAT_UNTIL(condition, turn())

/* ---- holders ---- */

struct holder {
    struct journal_client client;
    struct map *map; /* NULL after closed() */
    bool is_open;
    int rc;
};

static inline void on_opened(void *arg)
{
    ((struct holder *)arg)->is_open = true;
}

static inline void on_closed(void *arg, int rc, const char *)
{
    struct holder *h = arg;

    h->map = NULL;
    h->is_open = false;
    h->rc = rc;
}

static inline void start_opening(struct holder *h, uint64_t id)
{
    static const struct map_events events = {.opened = on_opened, .closed = on_closed};

    *h = (struct holder){.client = {&objects, id, "127.0.0.1:1", .lease_ms = JOURNAL_LEASE_MAX_MS}};
    assert_int_equal(map_open(&h->client, &(struct journal_open_options){.name = "map"}, cache, &events, h, &h->map), 0);
}

static inline void open_as(struct holder *h, uint64_t id)
{
    start_opening(h, id);
    RUN_UNTIL(h->is_open || h->map == NULL);
    assert_true(h->is_open);
}

static inline void end(struct holder *h, void (*how)(struct map *m))
{
    if (h->map != NULL)
        how(h->map);
    RUN_UNTIL(h->map == NULL);
}

/* Whether the map has no checkpoint or compaction to do. */
static inline bool is_quiet(const struct map *m)
{
    return m->checkpoint.state == LSM_CHECKPOINT_IDLE && !m->compaction.rewrite.is_running && !m->compaction.may_be_due &&
           fake.event_count == 0;
}

/* Writes the memtable as a table, and waits for the compactions. */
static inline void flush(struct holder *h)
{
    journal_want_checkpoint(h->map->journal);
    RUN_UNTIL(h->map->checkpoint.last_record == h->map->log.last && is_quiet(h->map));
}

/* ---- transactions ---- */

struct call {
    struct map_call call;
    int (*run)(struct map_txn *t, void *arg);
    void *arg;
    uint32_t attempts;
    int rc;
    uint64_t response; /* if it has 8 bytes */
};

static inline int on_run(struct map_call *call, struct map_txn *t)
{
    struct call *c = CONTAINER_OF(call, struct call, call);

    c->attempts++;
    return c->run(t, c->arg);
}

static inline void on_done(struct map_call *call, int rc, struct bytes response)
{
    struct call *c = CONTAINER_OF(call, struct call, call);

    assert_int_equal(c->rc, PENDING);
    c->rc = rc;
    c->response = response.n == 8 ? be64_get(response.p) : 0;
}

static inline void start(struct map *m, struct call *c)
{
    c->call.run = on_run;
    c->call.done = on_done;
    c->rc = PENDING;
    c->attempts = 0;
    assert_int_equal(map_start(m, &c->call), 0);
}

static inline int complete(struct map *m, struct call *c)
{
    start(m, c);
    RUN_UNTIL(c->rc != PENDING);
    return c->rc;
}

static inline int transact(struct map *m, int (*run)(struct map_txn *t, void *arg), void *arg)
{
    struct call c = {.run = run, .arg = arg};

    return complete(m, &c);
}

static inline uint64_t open_session(struct map *m)
{
    struct call c = {.call.opens_session = true};

    assert_int_equal(complete(m, &c), 0);
    return c.response;
}

/* ---- the beginning and the end of a test ---- */

static inline void on_created(struct journal_create *c, int rc)
{
    *(int *)c->arg = rc;
}

static const struct lsm_sizes tiny_sizes = {.block_bytes = 256, .table_bytes = 1024, .memtable_bytes = 8192, .level1_bytes = 2048,
                                            .level_ratio = 3, .gap_tombstones = 2, .dense_tombstones = 8};

/* Creates an empty map in a new cluster.  sizes: NULL for the product's. */
static inline void set_up(uint64_t seed, uint64_t cache_bytes, const struct lsm_sizes *sizes)
{
    int rc = PENDING;
    char *manifest;
    struct journal_create create = {.name = "map", .kind = JOURNAL_KIND_MAP, .arg = &rc, .done = on_created};

    fake_start(loop, seed);
    assert_int_equal(map_cache_new(cache_bytes, &cache), 0);
    if (sizes != NULL)
        cache->sizes = *sizes;
    assert_int_equal(map_first_manifest(BYTES_LIT("label"), &manifest, &create.manifest.n), 0);
    create.manifest.p = manifest;
    assert_int_equal(journal_create_start(&objects, &create), 0);
    RUN_UNTIL(*(int *)create.arg != PENDING);
    assert_int_equal(rc, 0);
    free(manifest);
}

/* After all holders have ended. */
static inline void tear_down(void)
{
    RUN_UNTIL(fake.event_count == 0);
    assert_int_equal(cache->memtable_bytes, 0);
    assert_int_equal(cache->compactions, 0);
    map_cache_free(cache);
    fake_stop();
}

static inline void rig_start(void)
{
    virtual_loop_new();
    log_threshold = LOG_ERROR;
    objects = (struct object_client){.loop = loop, .timeout_ms = PATIENCE_S * 1000};
}

static inline void rig_stop(void)
{
    virtual_loop_free();
}

#endif
