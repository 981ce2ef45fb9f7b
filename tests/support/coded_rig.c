/* Encodes the model of a replica into memory, serves that to the engine, and compares the replica with the model. */
#include "tests/support/coded_rig.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

/* ---- the shard source ---- */

static int read_content(void *arg, uint64_t shard_set, uint64_t offset, size_t n, void *out)
{
    struct crig *c = arg;
    const struct crig_set *set = &c->sets[shard_set];

    CHECK(shard_set <= CRIG_SETS && n <= SHARD_SOURCE_READ_MAX);
    c->source_calls++;
    if (set->error != 0)
        return set->error;
    CHECK(offset + n <= set->records_bytes + set->stub_count * STUB_BYTES);
    if (set->bad_byte != 0 && set->bad_byte - offset < n)
        return DFS_ECORRUPT;
    memcpy(out, set->content + offset, n);
    return 0;
}

static int find_catalog(void *arg, uint64_t shard_set, struct catalog_extent *out)
{
    struct crig *c = arg;

    CHECK(shard_set <= CRIG_SETS);
    c->source_calls++;
    *out = (struct catalog_extent){RRIG_VOLUME, c->sets[shard_set].records_bytes, c->sets[shard_set].stub_count};
    return c->sets[shard_set].error;
}

static void append(struct crig_set *set, struct bytes more)
{
    set->content = realloc(set->content, set->records_bytes + more.n + 1);
    CHECK(set->content != NULL);
    memcpy(set->content + set->records_bytes, more.p, more.n);
}

void crig_encode(struct crig *c, uint64_t shard_set)
{
    static struct stub_builder builder;
    struct crig_set *set = &c->sets[shard_set];
    uint8_t catalog[CRIG_KEYS][STUB_BYTES];

    free(set->content);
    *set = (struct crig_set){0};
    for (uint64_t key = 1; key <= CRIG_KEYS; key++) {
        struct stub stub;

        if (!c->model[key].live)
            continue;
        struct bytes record = rrig_record(&c->r, c->model[key]).record;

        stub_builder_begin(&builder, be32_get(record.p + 12));
        stub_builder_add(&builder, record);
        if (stub_builder_end(&builder, set->records_bytes, &stub) == 0) {
            stub_encode(&stub, shard_set, catalog[set->stub_count++]);
            append(set, record);
            set->records_bytes += record.n;
        }
        free((void *)record.p);
    }
    append(set, bytes_of(catalog, set->stub_count * STUB_BYTES));
}

void crig_free_sets(struct crig *c)
{
    for (unsigned i = 0; i <= CRIG_SETS; i++) {
        free(c->sets[i].content);
        c->sets[i] = (struct crig_set){0};
    }
}

/* ---- the replica ---- */

void crig_open(struct crig *c, const char *dir)
{
    struct volume_info info;

    c->r.version = NEEDLE_V3;
    engine_options(&c->r.o, dir);
    c->r.o.index_kind = c->map_kind;
    c->r.o.manages_trash = true;
    c->r.o.trash_ns = 86400 * RRIG_SECOND_NS;
    engine_open(&c->r.e, &c->r.o, 1);
    store_set_shard_source(c->r.e.store, &(struct shard_source){read_content, find_catalog, c});
    if (!store_volume_info(c->r.e.store, RRIG_VOLUME, &info))
        CHECK(engine_allocate(&c->r.e, RRIG_VOLUME) == 0);
}

void crig_close(struct crig *c)
{
    engine_close(&c->r.e);
}

static int write_version(struct crig *c, struct rrig_version v)
{
    rrig_now_ns += RRIG_SECOND_NS;
    v.time_ns = rrig_now_ns;
    int rc = rrig_write(&c->r, v, NULL);

    if (rc == 0)
        c->model[v.key] = v;
    return rc;
}

int crig_put(struct crig *c, uint64_t key, uint32_t bytes)
{
    return write_version(c, (struct rrig_version){.key = key, .live = true, .bytes = bytes});
}

int crig_delete(struct crig *c, uint64_t key)
{
    return write_version(c, (struct rrig_version){.key = key});
}

static int confirm(void *)
{
    return 0;
}

struct conversion crig_conversion(struct crig *c, uint64_t shard_set)
{
    return (struct conversion){.volume_id = RRIG_VOLUME, .shard_set = shard_set, .confirm = confirm, .arg = c};
}

int crig_convert(struct crig *c, uint64_t shard_set)
{
    struct conversion conversion = crig_conversion(c, shard_set);
    struct vacuum_outcome out;

    return store_convert(c->r.e.store, &conversion, &out);
}

/* ---- checks ---- */

struct volume_info crig_info(struct crig *c)
{
    struct volume_info info;

    CHECK(store_volume_info(c->r.e.store, RRIG_VOLUME, &info));
    return info;
}

static bool read_stub(struct crig *c, uint64_t key, struct needle_read *out)
{
    struct engine_op op = {.kind = ENGINE_GET, .fid = {RRIG_VOLUME, 0, key}, .read = {.meta_only = true, .skip_cookie = true}};

    engine_start(&c->r.e, 0, &op);
    int rc = engine_wait(&op);

    *out = op.read;
    engine_release(&op);
    return rc == 0 && out->coded;
}

bool crig_is_stub(struct crig *c, uint64_t key)
{
    struct needle_read read;

    return read_stub(c, key, &read);
}

static bool serves(struct crig *c, uint64_t key)
{
    struct rrig_version v = c->model[key];
    struct needle_read read;

    v.key = key;
    if (!read_stub(c, key, &read))
        return rrig_serves(&c->r, v);
    struct bytes right = rrig_record(&c->r, v).record;
    char *got = malloc(right.n + 1);

    CHECK(got != NULL);
    bool same = right.n == stub_record_bytes(&read.stub) &&
                store_read_stub_record(c->r.e.store, read.shard_set, &read.stub, got) == 0 &&
                bytes_eq(right, bytes_of(got, right.n));
    free(got);
    free((void *)right.p);
    return same;
}

uint64_t crig_wrong_key(struct crig *c)
{
    for (uint64_t key = 1; key <= CRIG_KEYS; key++)
        if (!serves(c, key))
            return key;
    return 0;
}

bool crig_digest_is_right(struct crig *c)
{
    uint64_t digest = 0;
    bool differed = false;

    for (uint64_t key = 1; key <= CRIG_KEYS; key++)
        digest += rrig_hash(&c->r, c->model[key]);
    return store_replica_compute_digest(c->r.e.store, RRIG_VOLUME, NULL, NULL, &differed) == 0 && !differed &&
           rrig_facts(&c->r).digest == digest;
}
