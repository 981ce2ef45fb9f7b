#include "tests/support/replica_rig.h"

#include <stdlib.h>
#include <time.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/replica/replica_view.h"

#define COOKIE 0x1234abcdu

_Atomic uint64_t rrig_now_ns = 1800000000 * RRIG_SECOND_NS;

static uint64_t wall_ns(void *)
{
    return rrig_now_ns;
}

static uint64_t mono_ns(void *)
{
    struct timespec t;

    CHECK(clock_gettime(CLOCK_MONOTONIC, &t) == 0);
    return (uint64_t)t.tv_sec * RRIG_SECOND_NS + (uint64_t)t.tv_nsec;
}

static void sleep_ms(void *, uint64_t ms)
{
    (void)nanosleep(&(struct timespec){(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}, NULL);
}

uint64_t rrig_init(void)
{
    static const struct clock_ops clock = {wall_ns, mono_ns, sleep_ms, NULL};
    const char *seed = getenv("DFS_TEST_SEED");

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    clock_set_ops(&clock);
    CHECK(rand_init() == 0);
    return seed != NULL ? strtoull(seed, NULL, 10) : 1;
}

void rrig_open(struct rrig *c, const char *dir, enum needle_map_kind kind)
{
    struct replica_facts facts;
    char why[256];

    engine_options(&c->o, dir);
    c->o.index_kind = kind;
    engine_open(&c->e, &c->o, 1);
    rrig_guard(c, c->guard);
    if (store_replica_facts(c->e.store, RRIG_VOLUME, &facts) == DFS_ENOVOLUME)
        CHECK(store_allocate(c->e.store, RRIG_VOLUME, bytes_str(""), (struct replica_placement){0}, (struct ttl){0}, c->version, 0,
                             why) == 0);
}

void rrig_guard(struct rrig *c, struct replica_guard guard)
{
    c->guard = guard;
    CHECK(store_replica_guard(c->e.store, RRIG_VOLUME, guard) == 0);
}

struct replica_facts rrig_facts(struct rrig *c)
{
    struct replica_facts facts;

    CHECK(store_replica_facts(c->e.store, RRIG_VOLUME, &facts) == 0);
    return facts;
}

/* Returns the data, malloc'd. */
static char *make_needle(const struct rrig *c, struct rrig_version v, struct needle *n)
{
    char *data = malloc(v.bytes + 1);

    CHECK(data != NULL);
    engine_fill(data, v.bytes, v.key + v.bytes);
    *n = (struct needle){.cookie = COOKIE, .key = v.key, .data_bytes = v.bytes, .append_at_ns = v.time_ns};
    n->checksum = v.bytes > 0 ? needle_checksum_for(c->version, crc32c(0, data, v.bytes)) : 0;
    if (v.mortal) {
        n->flags = NEEDLE_HAS_TTL;
        CHECK(ttl_parse(bytes_str("1m"), &n->ttl) == 0);
    }
    CHECK(needle_body_bytes(c->version, n, &n->body_bytes) == 0);
    return data;
}

int rrig_write(struct rrig *c, struct rrig_version v, struct needle_write *w)
{
    struct engine_op op = {.kind = v.live ? ENGINE_PUT : ENGINE_DELETE, .fid = {RRIG_VOLUME, COOKIE, v.key}, .n = v.bytes};
    char *data;
    int rc;

    op.write = w != NULL ? *w : (struct needle_write){.generation = c->guard.generation};
    op.write.append_at_ns = v.time_ns;
    op.write.privileged = true;
    op.data = data = make_needle(c, v, &op.write.meta);
    engine_start(&c->e, 0, &op);
    rc = engine_wait(&op);
    if (w != NULL)
        *w = op.write;
    engine_release(&op);
    free(data);
    return rc;
}

struct replica_version rrig_record(const struct rrig *c, struct rrig_version v)
{
    uint8_t *record, trail[NEEDLE_TRAILER_MAX];
    struct needle n;
    size_t at, bytes;
    char *data;

    if (!v.live)
        return (struct replica_version){.key = v.key, .time_ns = v.time_ns};
    data = make_needle(c, v, &n);
    bytes = needle_record_bytes(c->version, n.body_bytes);
    record = malloc(bytes);
    CHECK(record != NULL);
    at = needle_encode_head(c->version, &n, record);
    memcpy(record + at, data, v.bytes);
    memcpy(record + at + v.bytes, trail, needle_encode_trail(c->version, &n, trail));
    free(data);
    return (struct replica_version){.key = v.key, .record = bytes_of(record, bytes)};
}

int rrig_merge(struct rrig *c, uint64_t yields_ns, const struct rrig_version *v, uint32_t count)
{
    struct replica_version *list = calloc(count, sizeof *list);
    struct replica_facts facts;
    int rc = store_replica_facts(c->e.store, RRIG_VOLUME, &facts);

    CHECK(list != NULL && count > 0);
    for (uint32_t i = 0; i < count; i++)
        list[i] = rrig_record(c, v[i]);
    if (rc == 0)
        rc = store_replica_merge(c->e.store, RRIG_VOLUME,
                                 &(struct merge_terms){c->guard.generation, facts.agreed_ns, yields_ns, false}, list, count);
    if (rc == 0)
        rc = list[count - 1].rc;
    for (uint32_t i = 0; i < count; i++)
        free((void *)list[i].record.p);
    free(list);
    return rc;
}

static int run_checkpoint(struct volume *v, void *)
{
    return volume_index_checkpoint(v);
}

int rrig_checkpoint(struct rrig *c)
{
    struct volume *v = store_get(c->e.store, RRIG_VOLUME);
    int rc = volume_on_writer(v, run_checkpoint, NULL);

    volume_unref(v);
    return rc;
}

int rrig_vacuum(struct rrig *c)
{
    int rc = store_vacuum_compact(c->e.store, RRIG_VOLUME, 0, NULL, NULL, NULL);

    return rc != 0 ? rc : store_vacuum_commit(c->e.store, RRIG_VOLUME, 0, NULL);
}

uint64_t rrig_hash(const struct rrig *c, struct rrig_version v)
{
    struct needle n;

    if (!v.live)
        return 0;
    free(make_needle(c, v, &n));
    return rand_mix64(rand_mix64(rand_mix64(rand_mix64(v.key) ^ ((uint64_t)COOKIE << 32 | n.body_bytes)) ^ n.checksum) ^
                      (c->version == NEEDLE_V3 ? v.time_ns : 0));
}

bool rrig_serves(struct rrig *c, struct rrig_version v)
{
    struct needle n;
    char *data = make_needle(c, v, &n);
    int rc = engine_check(&c->e, (struct fid){RRIG_VOLUME, COOKIE, v.key}, data, v.bytes);

    free(data);
    return rc == (v.live ? 0 : DFS_ENOTFOUND);
}

uint64_t rrig_tombstone(struct rrig *c, uint64_t key, uint64_t after_ns)
{
    struct key_time asked = {.key = key};
    struct replica_view view;

    CHECK(replica_view_open(c->e.store, RRIG_VOLUME, &view) == 0);
    CHECK(replica_view_tombstones(&view, after_ns, &asked, 1) == 0);
    replica_view_close(&view);
    return asked.time_ns;
}
