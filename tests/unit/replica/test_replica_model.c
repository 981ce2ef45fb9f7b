/* Compares a replica with a simple model, in random steps from a seed: writes and rollbacks in any order of time, versions from
 * a peer, watermarks, vacuums, digest computations, and reopening after a clean stop or a kill. The model keeps every version in
 * a list and recomputes the digest each time. */
#include <inttypes.h>

#include "needle/check.h"
#include "net/sys/rand.h"
#include "tests/support/replica_rig.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"

#define KEYS 24u
#define KEY_DISTANCE 37u
#define STEPS 1500u
#define HISTORY_MAX (STEPS * 8u)

struct model {
    struct rrig c;
    char *dir;
    enum needle_map_kind kind;
    struct rrig_version now[KEYS], before[KEYS]; /* before: key 0 = no rollback applies */
    struct entry {
        uint64_t index, time_ns, hash;
    } history[HISTORY_MAX];
    uint32_t count;
    uint64_t closed_ns, agreed_ns, dropped_ns;
    uint64_t watermarks_from_ns; /* earlier watermarks may be rejected */
};

static uint64_t seed;

static uint32_t draw(uint32_t n)
{
    return (uint32_t)(rand_mix64(seed++) % n);
}

static bool timed(const struct model *m)
{
    return m->c.version == NEEDLE_V3;
}

static uint64_t index_of(struct rrig_version v)
{
    return v.key / KEY_DISTANCE;
}

static void close_up_to(struct model *m, uint64_t ns)
{
    m->closed_ns = ns > m->closed_ns ? ns : m->closed_ns;
}

/* Few times, so that equal ones are common; some of them are watermarks. */
static uint64_t draw_time(uint32_t back)
{
    const uint64_t grain_ns = WATERMARK_STEP_NS / 2;

    return (rrig_now_ns / grain_ns - draw(back)) * grain_ns;
}

static struct rrig_version draw_version(const struct model *m, uint32_t back)
{
    static const uint32_t lengths[] = {0, 1, 7, 100, 101, 3000, 20000};
    struct rrig_version v = {.key = 1 + draw(KEYS) * KEY_DISTANCE};

    v.time_ns = draw_time(back);
    v.live = draw(3) != 0;
    v.bytes = v.live ? lengths[draw(ARRAY_LEN(lengths))] : 0;
    v.mortal = timed(m) && v.bytes == 101;
    return v;
}

static void keep(struct model *m, struct rrig_version v)
{
    assert_true(m->count < HISTORY_MAX);
    m->history[m->count++] = (struct entry){index_of(v), v.time_ns, rrig_hash(&m->c, v)};
    if (v.time_ns < m->now[index_of(v)].time_ns || v.time_ns <= m->agreed_ns)
        m->watermarks_from_ns = rrig_now_ns;
    m->now[index_of(v)] = v;
    m->before[index_of(v)].key = 0;
}

static uint64_t digest_at(const struct model *m, uint64_t watermark_ns)
{
    uint64_t hashes[KEYS] = {0}, sum = 0;

    for (const struct entry *e = m->history; e < m->history + m->count; e++)
        if (e->time_ns <= watermark_ns)
            hashes[e->index] = e->hash;
    for (uint32_t i = 0; i < KEYS; i++)
        sum += hashes[i];
    return sum;
}

/* ---- the steps ---- */

static void step_write(struct model *m)
{
    struct rrig_version v = draw_version(m, 12), old = m->now[index_of(v)];
    bool same = v.time_ns == old.time_ns && v.live == old.live && v.bytes == old.bytes;
    bool stale = v.time_ns <= m->closed_ns || (v.time_ns <= old.time_ns && !same);
    struct needle_write w = {.generation = m->c.guard.generation};

    assert_int_equal(rrig_write(&m->c, v, &w), stale ? DFS_ESTALE : v.live || old.live ? 0 : DFS_ENOTFOUND);
    assert_true(w.last_ns >= m->closed_ns && w.last_ns >= old.time_ns);
    assert_int_equal(w.unchanged, same && !stale);
    if (stale || same)
        return;
    keep(m, v);
    if (!m->c.guard.backfilling)
        m->before[index_of(v)] = old;
}

static void step_rollback(struct model *m)
{
    uint32_t i = draw(KEYS);
    struct rrig_version v = m->before[i], stands = m->now[i];
    struct needle_write w = {.generation = m->c.guard.generation, .undo = {{stands.time_ns}, 1, !stands.live, 0}};
    bool due = v.key != 0;

    w.undo.before_ns = v.live && timed(m) ? v.time_ns : 0;
    v.key = stands.key;
    v.time_ns = ++rrig_now_ns;
    assert_int_equal(rrig_write(&m->c, v, &w), !due ? DFS_ESTALE : v.live || stands.live ? 0 : DFS_ENOTFOUND);
    if (due)
        keep(m, v);
}

static uint32_t checksum_of(const struct model *m, struct rrig_version v)
{
    struct bytes record = rrig_record(&m->c, v).record;
    uint32_t checksum = be32_get(record.p + NEEDLE_HEADER_BYTES + be32_get(record.p + 12));

    free((void *)record.p);
    return checksum;
}

static bool wins(const struct model *m, struct rrig_version v, struct rrig_version old, uint64_t yields_ns)
{
    if (!v.live && !old.live)
        return v.time_ns > old.time_ns;
    if (rrig_hash(&m->c, v) == rrig_hash(&m->c, old))
        return false;
    if ((old.time_ns <= yields_ns && yields_ns != 0) || v.time_ns > old.time_ns)
        return true;
    return timed(m) && v.time_ns == old.time_ns && v.live && (!old.live || checksum_of(m, v) > checksum_of(m, old));
}

static void merge_one(struct model *m, uint64_t yields_ns)
{
    struct rrig_version v = draw_version(m, draw(2) == 0 ? 20 : 600);
    bool stored;

    if (!timed(m))
        v.time_ns = 0;
    stored = wins(m, v, m->now[index_of(v)], yields_ns);
    assert_int_equal(rrig_merge(&m->c, yields_ns, &v, 1), stored ? 0 : DFS_EEXIST);
    close_up_to(m, yields_ns);
    if (stored)
        keep(m, v);
}

static void step_merge(struct model *m)
{
    merge_one(m, timed(m) || draw(4) == 0 ? 0 : m->closed_ns);
}

static void agree(struct model *m, uint64_t watermark_ns)
{
    assert_int_equal(store_replica_agree(m->c.e.store, VOLUME, m->c.guard.generation, watermark_ns), 0);
    m->agreed_ns = watermark_ns > m->agreed_ns ? watermark_ns : m->agreed_ns;
    close_up_to(m, watermark_ns);
    for (uint32_t i = 0; i < KEYS; i++) /* times that no live record has are forgotten, and with them the rollback */
        if (m->now[i].time_ns <= watermark_ns && (!m->now[i].live || !timed(m)))
            m->before[i].key = 0;
}

static void step_agree(struct model *m)
{
    agree(m, draw_time(200));
}

static void step_backfill(struct model *m)
{
    uint64_t watermark_ns = rrig_now_ns;

    rrig_guard(&m->c, (struct replica_guard){m->c.guard.generation + 1, .backfilling = true});
    memset(m->before, 0, sizeof m->before);
    rrig_now_ns += RRIG_SECOND_NS;
    for (int i = 0; i < 8; i++) {
        step_write(m);
        merge_one(m, watermark_ns);
    }
    step_rollback(m);
    agree(m, watermark_ns);
    rrig_guard(&m->c, (struct replica_guard){.generation = m->c.guard.generation + 1});
}

static void step_watermark(struct model *m)
{
    uint64_t watermark_ns = draw_time(draw(2) == 0 ? 30 : 400) / WATERMARK_STEP_NS * WATERMARK_STEP_NS, digest;
    int rc = store_replica_close(m->c.e.store, VOLUME, watermark_ns, &digest);

    close_up_to(m, watermark_ns);
    if (rc == DFS_ESTALE &&
        (watermark_ns < m->watermarks_from_ns || watermark_ns + WATERMARK_STEPS * WATERMARK_STEP_NS < rrig_now_ns))
        return;
    assert_int_equal(rc, 0);
    assert_int_equal(digest, digest_at(m, watermark_ns));
}

static bool has_expired(struct rrig_version v)
{
    struct needle n = {.flags = NEEDLE_HAS_TTL, .append_at_ns = v.time_ns};

    assert_int_equal(ttl_parse(bytes_str("1m"), &n.ttl), 0);
    return v.mortal && needle_expired(NEEDLE_V3, &n, rrig_now_ns / RRIG_SECOND_NS);
}

static void step_vacuum(struct model *m)
{
    assert_int_equal(store_vacuum_compact(m->c.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    for (int i = 0; i < 8; i++)
        step_write(m);
    assert_int_equal(store_vacuum_commit(m->c.e.store, VOLUME, 0, NULL), 0);
    for (struct rrig_version *v = m->now; timed(m) && v < m->now + KEYS; v++)
        if (v->time_ns != 0 && v->time_ns <= m->agreed_ns && (!v->live || has_expired(*v))) {
            m->dropped_ns = v->time_ns > m->dropped_ns ? v->time_ns : m->dropped_ns;
            keep(m, (struct rrig_version){.key = v->key, .time_ns = v->time_ns});
            v->time_ns = 0;
        }
}

static void step_checkpoint(struct model *m)
{
    assert_int_equal(rrig_checkpoint(&m->c), 0);
}

/* A copy of the files of a running store is what a kill leaves. */
static void copy_volume(const char *from, const char *to)
{
    static const char *const names[] = {"3.dat", "3.idx", "3.vif", "3.ckp"};

    for (size_t i = 0, n; i < ARRAY_LEN(names); i++) {
        char *content = vrig_read_file(from, names[i], &n);

        vrig_write_file(to, names[i], content, n);
        free(content);
    }
}

static void step_reopen(struct model *m)
{
    char *killed = draw(3) != 0 ? tmpdir_new("copy-model") : NULL;

    if (killed != NULL)
        copy_volume(m->dir, killed);
    engine_close(&m->c.e);
    if (killed != NULL) {
        tmpdir_free(m->dir);
        m->dir = killed;
    }
    rrig_open(&m->c, m->dir, m->kind);
    if (killed != NULL)
        agree(m, m->agreed_ns);
    m->closed_ns = m->watermarks_from_ns = rrig_now_ns;
    memset(m->before, 0, sizeof m->before);
}

static void step_look(struct model *m)
{
    uint64_t buckets[DIGEST_BUCKETS], expected[DIGEST_BUCKETS] = {0};
    bool differed;

    for (const struct rrig_version *v = m->now; v < m->now + KEYS; v++) {
        expected[digest_bucket_of(v->key)] += rrig_hash(&m->c, *v);
        assert_true(has_expired(*v) || rrig_serves(&m->c, *v));
        if (timed(m) && !v->live)
            assert_int_equal(rrig_tombstone(&m->c, v->key, v->time_ns - (v->time_ns != 0)), v->time_ns);
    }
    assert_int_equal(store_replica_buckets(m->c.e.store, VOLUME, buckets), 0);
    assert_memory_equal(buckets, expected, sizeof buckets);
    assert_int_equal(store_replica_compute_digest(m->c.e.store, VOLUME, NULL, NULL, &differed), 0);
    assert_false(differed);
}

static void take_a_step(struct model *m)
{
    static const struct {
        void (*run)(struct model *m);
        uint32_t percent;
    } steps[] = {{step_write, 50},     {step_merge, 18}, {step_rollback, 10}, {step_watermark, 13}, {step_agree, 2},
                 {step_checkpoint, 2}, {step_vacuum, 2}, {step_backfill, 1},  {step_reopen, 1},     {step_look, 1}};
    uint32_t lot = draw(100), i = 0;
    struct replica_facts facts;

    for (; lot >= steps[i].percent; i++)
        lot -= steps[i].percent;
    rrig_now_ns += draw(100) == 0 ? 50 * RRIG_SECOND_NS : draw(WATERMARK_STEP_NS);
    steps[i].run(m);
    facts = rrig_facts(&m->c);
    assert_true(facts.summed);
    assert_int_equal(facts.digest, digest_at(m, UINT64_MAX));
    assert_int_equal(facts.closed_ns, m->closed_ns);
    assert_int_equal(facts.agreed_ns, m->agreed_ns);
    assert_in_range(facts.forgot_ns, m->dropped_ns, m->agreed_ns);
}

static void the_replica_follows_the_model(void **state)
{
    struct model *m = calloc(1, sizeof *m);
    const int *variant = *state;

    m->dir = tmpdir_new("copy-model");
    m->c = (struct rrig){.version = (uint8_t)variant[0], .guard.generation = 1};
    m->kind = variant[1];
    for (uint32_t i = 0; i < KEYS; i++)
        m->now[i].key = 1 + i * KEY_DISTANCE;
    rrig_open(&m->c, m->dir, m->kind);
    for (uint32_t i = 0; i < STEPS; i++)
        take_a_step(m);
    step_look(m);
    engine_close(&m->c.e);
    tmpdir_free(m->dir);
    free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        {"version 3", the_replica_follows_the_model, NULL, NULL, (int[]){NEEDLE_V3, NEEDLE_MAP_MEMORY}},
        {"version 3, leveldb", the_replica_follows_the_model, NULL, NULL, (int[]){NEEDLE_V3, NEEDLE_MAP_LEVELDB}},
        {"version 2", the_replica_follows_the_model, NULL, NULL, (int[]){NEEDLE_V2, NEEDLE_MAP_MEMORY}},
        {"version 1", the_replica_follows_the_model, NULL, NULL, (int[]){NEEDLE_V1, NEEDLE_MAP_MEMORY}},
    };

    seed = rrig_init();
    printf("DFS_TEST_SEED=%" PRIu64 "\n", seed);
    seed = rand_mix64(seed);
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
