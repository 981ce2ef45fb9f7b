/* A replica merges versions, agrees on watermarks, writes checkpoints and is vacuumed, while the power fails or the process dies
 * at each disk call in turn. Whatever the files hold afterwards, the digest state must be true of them. */
#include <inttypes.h>

#include "needle/check.h"
#include "tests/support/replica_rig.h"
#include "tests/support/simdisk.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"

#define KEYS 6u
#define T(seconds) ((1700000000 + (seconds)) * RRIG_SECOND_NS)
#define WATERMARK_NS T(25)

/* What the keys are after each merge.  No header lies across two sectors: no checksum covers it, so opening may take a torn one
 * for a needle with another key or cookie. */
static const struct rrig_version rounds[][KEYS] = {
    {{.key = 1}, {.key = 2}, {.key = 3}, {.key = 4}, {.key = 5}, {.key = 6}},
    {{1, T(12), true, 900, false}, {2, T(11), true, 20040, false}, {3, T(10), true, 0, false},
     {4, T(13), true, 50, false}, {5, .time_ns = T(14)}, {6, T(9), true, 7, false}},
    {{1, .time_ns = T(20)}, {2, T(21), true, 1500, false}, {3, T(29), true, 3, false},
     {4, .time_ns = T(28)}, {5, .time_ns = T(27)}, {6, T(22), true, 0, false}},
    {{1, T(31), true, 600, false}, {2, .time_ns = T(33)}, {3, .time_ns = T(32)},
     {4, T(30), true, 2000, false}, {5, .time_ns = T(35)}, {6, T(34), true, 9, false}},
};

static uint64_t seed;

/* How far it came. */
struct progress {
    uint32_t round;
    bool forgot, in_vacuum, ended;
};

static bool merge_next(struct rrig *c, struct progress *p)
{
    bool done = rrig_merge(c, 0, rounds[p->round + 1], KEYS) == 0;

    p->round += done;
    return done;
}

static void work(struct rrig *c, const struct simdisk *sim, struct progress *p)
{
    p->forgot = merge_next(c, p) && store_replica_forget(c->e.store, VOLUME, T(5)) == 0;
    p->in_vacuum = p->forgot && merge_next(c, p) && store_replica_agree(c->e.store, VOLUME, 1, WATERMARK_NS) == 0;
    if (!p->in_vacuum || rrig_vacuum(c) != 0 || simdisk_dead(sim))
        return;
    p->in_vacuum = false;
    p->ended = merge_next(c, p) && rrig_checkpoint(c) == 0 && !simdisk_dead(sim);
}

static void check_key(struct rrig *c, const struct replica_facts *facts, uint32_t round, uint32_t i)
{
    struct rrig_version v = rounds[round][i];

    if (!rrig_serves(c, v))
        assert_true(round + 1 < ARRAY_LEN(rounds) && rrig_serves(c, rounds[round + 1][i]));
    else if (!v.live && v.time_ns != 0 && rrig_tombstone(c, v.key, v.time_ns - 1) == 0)
        assert_true(v.time_ns <= facts->agreed_ns && v.time_ns <= facts->forgot_ns);
    assert_true(facts->newest_ns >= v.time_ns);
}

static void check(const char *dir, const struct progress *p)
{
    struct rrig c = {.version = NEEDLE_V3, .guard.generation = 1};
    const struct rrig_version *last = rounds[ARRAY_LEN(rounds) - 1];
    struct replica_facts facts;
    uint64_t digest = 0;
    bool differed;

    rrig_open(&c, dir, NEEDLE_MAP_MEMORY);
    facts = rrig_facts(&c);
    assert_true(facts.summed || p->in_vacuum);
    assert_true(facts.agreed_ns == 0 || (facts.agreed_ns == WATERMARK_NS && p->round >= 2));
    assert_in_range(facts.forgot_ns, p->forgot ? T(5) : 0, WATERMARK_NS);
    for (uint32_t i = 0; i < KEYS; i++) {
        check_key(&c, &facts, p->round, i);
        digest += rrig_hash(&c, last[i]);
    }
    assert_int_equal(store_replica_compute_digest(c.e.store, VOLUME, NULL, NULL, &differed), 0);
    assert_false(differed);
    /* A backfill makes the replica complete. */
    (void)rrig_merge(&c, facts.newest_ns, last, KEYS);
    assert_int_equal(rrig_facts(&c).digest, digest);
    engine_close(&c.e);
}

/* False: the work ended before that call. */
static bool crash_at(uint64_t call)
{
    static const enum simdisk_mode modes[] = {SIMDISK_KEEP_ALL, SIMDISK_DROP_ALL, SIMDISK_RANDOM, SIMDISK_RANDOM};
    struct rrig c = {.version = NEEDLE_V3, .guard.generation = 1};
    char *dir = tmpdir_new("copy-crash"), *after = tmpdir_new("copy-crashed");
    struct simdisk *sim = simdisk_new(dir);
    struct progress p = {0};

    simdisk_activate(sim);
    rrig_open(&c, dir, NEEDLE_MAP_MEMORY);
    simdisk_crash_after(sim, call);
    work(&c, sim, &p);
    assert_true(p.ended || simdisk_dead(sim));
    engine_close(&c.e);
    simdisk_activate(NULL);
    vrig_without_flushes();
    for (size_t i = 0; i < ARRAY_LEN(modes); i++) {
        tmpdir_remove(after);
        simdisk_crash(sim, seed << 20 | call << 4 | i, modes[i], after);
        check(after, &p);
    }
    simdisk_free(sim);
    tmpdir_free(after);
    tmpdir_free(dir);
    return !p.ended;
}

static void a_crash_at_each_call_leaves_a_true_digest_state(void **)
{
    uint64_t call = 1;

    while (crash_at(call))
        assert_true(++call < 1000);
    printf("%" PRIu64 " calls\n", call);
    assert_true(call > 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_crash_at_each_call_leaves_a_true_digest_state)};

    seed = rrig_init();
    printf("DFS_TEST_SEED=%" PRIu64 "\n", seed);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
