/* Tests kills, restarts and power cuts in any order. Data that was acknowledged, or read in between, is never lost.
 * Each run opens one store on one disk repeatedly, in durability mode `group`. After each opening the test checks the contents,
 * then runs puts, overwrites, deletes, vacuums and checkpoints until the store is stopped cleanly, is killed or loses power.
 * That happens at a random disk call, which may belong to the opening. A killed process leaves its writes in the page cache; a
 * power cut keeps, drops or tears what was not flushed. Occasionally a flush fails and loses its data. After each opening, every
 * key must hold the newest version that was acknowledged or read, or a newer one that was sent.
 * One run in eight uses mode `none`, with kills and restarts only. As a check of the test itself, some run must fail if the
 * opening does not flush what it finds.
 * The same is done with two stores as replicas. Each write goes to both at once with one timestamp, as replication sends it, and
 * counts when both have it. They share one simulated disk, so they lose power at the same moment.
 * DFS_CRASH_RUNS and DFS_CRASH_SEED set the number of runs and the first seed. A failure prints its seed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/engine.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/volume.h"

#define VOLUME 3u
#define KEYS 24u
#define VERSIONS_MAX 300u
#define REPLICAS_MAX     2u
#define AT_ONCE 3u
#define CONTENT_MAX 200000u
#define LIVES_MIN 2u
#define LIVES_MORE 5u
#define READ_ONLY_ONE_IN 50u /* of the openings, at most */
#define BLIND_RUNS 200 /* of one that must see a fault */

enum ending { RESTART, KILL, POWER_CUT, ENDINGS };

struct key_state {
    uint32_t sent;
    uint32_t floor[REPLICAS_MAX]; /* newest version that was acknowledged, or read from that replica */
    bool deletes[VERSIONS_MAX];
};

struct totals {
    uint32_t lives[ENDINGS], acks, reads, failed_flushes, read_only, wrong;
};

struct run {
    uint64_t seed, rng;
    uint32_t replicas, disks;
    bool in_memory;      /* mode `none`: a killed process loses nothing, and the power stays on */
    bool lazy;           /* an opening flushes nothing, to see that the test notices */
    char *base, *root;
    struct simdisk *sim;
    struct engine e[REPLICAS_MAX];
    bool is_open[REPLICAS_MAX];
    struct key_state keys[KEYS];
    struct totals *totals;
    char content[AT_ONCE][CONTENT_MAX];
};

static uint64_t draw(struct run *r, uint64_t n)
{
    r->rng ^= r->rng << 13;
    r->rng ^= r->rng >> 7;
    r->rng ^= r->rng << 17;
    return (r->rng >> 11) % n;
}

/* ---- contents tell whose they are ---- */

static size_t content(uint32_t key, uint32_t version, char *out)
{
    uint64_t h = (key * 1000003ull + version) * 0x9e3779b97f4a7c15u;
    size_t n = h >> 60 == 0 ? 100000 + (h >> 20) % (CONTENT_MAX - 100000) : (h >> 20) % 3000;

    engine_fill(out, n, (uint64_t)key << 32 | version);
    return n;
}

/* The version that a content is of; 0 for none. */
static uint32_t version_of(const struct key_state *k, uint32_t key, const char *got, size_t n)
{
    static char want[CONTENT_MAX];

    for (uint32_t v = k->sent; v > 0; v--)
        if (!k->deletes[v] && content(key, v, want) == n && memcmp(want, got, n) == 0)
            return v;
    return 0;
}

static struct fid fid_of(uint32_t key)
{
    return (struct fid){VOLUME, 0xabcd, key + 1};
}

/* ---- looking ---- */

/* The oldest state at or after the floor in which there is no such file; UINT32_MAX: there is none. */
static uint32_t gone_since(const struct key_state *k, uint32_t floor)
{
    uint32_t v = floor;

    while (v != 0 && v <= k->sent && !k->deletes[v])
        v++;
    return v <= k->sent ? v : UINT32_MAX;
}

/* What a reader was told must not be taken back: the floor rises. */
static bool is_allowed(struct key_state *k, uint32_t replica, int rc, uint32_t version)
{
    uint32_t *floor = &k->floor[replica], gone;

    switch (rc) {
    case 0:
        if (version == 0 || version < *floor)
            return false;
        *floor = version;
        return true;
    case DFS_ENOTFOUND:
        gone = gone_since(k, *floor);
        if (gone != UINT32_MAX)
            *floor = gone;
        return gone != UINT32_MAX;
    case DFS_ECORRUPT: /* a record that was torn before anyone was told of it, and nothing else of that key */
        return k->sent > *floor && (*floor == 0 || k->deletes[*floor]);
    default:
        return false;
    }
}

static void look_at(struct run *r, uint32_t replica, const char *when)
{
    for (uint32_t key = 0; key < KEYS; key++) {
        struct key_state *k = &r->keys[key];
        uint32_t version, floor = k->floor[replica];
        char *got = NULL;
        size_t n = 0;
        int rc = engine_get(&r->e[replica], fid_of(key), &got, &n);

        if (simdisk_dead(r->sim)) {
            free(got);
            return;
        }
        version = rc == 0 ? version_of(k, key, got, n) : 0;
        free(got);
        r->totals->reads++;
        if (is_allowed(k, replica, rc, version))
            continue;
        r->totals->wrong++;
        if (r->lazy)
            continue;
        print_error("seed %llu, %s, copy %u: key %u: %s, version %u (0: nobody's); promised %u (%s), sent %u\n",
                    (unsigned long long)r->seed, when, replica, key, dfs_err_name(rc), version, floor,
                    floor != 0 && k->deletes[floor] ? "deleted" : "put", k->sent);
    }
}

/* ---- writing ---- */

struct change {
    uint32_t key, version;
    struct engine_op ops[REPLICAS_MAX];
};

static bool is_done(const struct engine_op *op)
{
    return op->rc == 0 || (op->rc == DFS_ENOTFOUND && op->kind == ENGINE_DELETE);
}

static void start_change(struct run *r, struct change *c, char *buf)
{
    struct key_state *k = &r->keys[c->key];
    struct engine_op op = {.fid = fid_of(c->key), .data = buf};

    c->version = ++k->sent;
    k->deletes[c->version] = draw(r, 4) == 0;
    op.kind = k->deletes[c->version] ? ENGINE_DELETE : ENGINE_PUT;
    op.n = content(c->key, c->version, buf);
    op.write.append_at_ns = r->replicas > 1 ? clock_wall_ns() : 0;
    for (uint32_t i = 0; i < r->replicas; i++) {
        c->ops[i] = op;
        engine_start(&r->e[i], 0, &c->ops[i]);
    }
}

/* Returns false if a replica rejected the write. */
static bool finish_change(struct run *r, struct change *c)
{
    bool done = true;

    for (uint32_t i = 0; i < r->replicas; i++) {
        (void)engine_wait(&c->ops[i]);
        done &= is_done(&c->ops[i]);
        engine_release(&c->ops[i]);
    }
    if (!done || simdisk_dead(r->sim)) /* without power, no client receives a response */
        return done;
    r->totals->acks++;
    for (uint32_t i = 0; i < r->replicas; i++)
        r->keys[c->key].floor[i] = c->version;
    return true;
}

/* Writes several keys at once. Replicas take them one by one, because their timestamps would otherwise have to be ordered. */
static bool write_some(struct run *r)
{
    struct change c[AT_ONCE];
    uint32_t n = r->replicas > 1 ? 1 : 1 + (uint32_t)draw(r, AT_ONCE), first = (uint32_t)draw(r, KEYS), started = 0;
    bool done = true;

    for (uint32_t i = 0; i < n; i++) {
        c[i].key = (first + i * 7) % KEYS;
        if (r->keys[c[i].key].sent + 1 >= VERSIONS_MAX)
            break;
        start_change(r, &c[i], r->content[i]);
        started++;
    }
    for (uint32_t i = 0; i < started; i++)
        done &= finish_change(r, &c[i]);
    return done;
}

static void vacuum(struct engine *e)
{
    if (store_vacuum_compact(e->store, VOLUME, 0, NULL, NULL, NULL) == 0)
        (void)store_vacuum_commit(e->store, VOLUME, 0, NULL);
}

static void checkpoint(struct engine *e)
{
    struct volume *v = store_get(e->store, VOLUME);

    if (v == NULL)
        return;
    atomic_store(&v->ckp_at_ms, 1); /* it is due */
    volume_unref(v);
    store_maintain(e->store);
}

/* ---- a life ---- */

static unsigned no_write_of(struct engine *e)
{
    struct volume *v = store_get(e->store, VOLUME);
    struct volume_info info = {.no_write = VOLUME_BROKEN};

    if (v != NULL)
        volume_info_get(v, &info);
    volume_unref(v);
    return info.no_write;
}

/* False: the process did not get so far, or takes no writes. */
static bool open_all(struct run *r, bool first)
{
    bool writable = true;

    for (uint32_t i = 0; i < r->replicas; i++) {
        struct store_options o;
        char name[12], *dir;
        int rc;

        (void)snprintf(name, sizeof name, "%u", i);
        dir = tmpdir_path(r->root, name);
        engine_options(&o, dir);
        o.zero_ahead_bytes = r->seed % 4 == 0 ? 0 : o.zero_ahead_bytes;
        o.durability = r->in_memory ? DURABILITY_NONE : DURABILITY_GROUP;
        simdisk_lie(r->sim, r->lazy && !first ? SIMDISK_LIE_FDATASYNC | SIMDISK_LIE_FSYNC : 0);
        rc = engine_try_open(&r->e[i], &o, 1);
        simdisk_lie(r->sim, 0);
        r->is_open[i] = rc == 0;
        free(dir);
        if (simdisk_dead(r->sim))
            return false;
        if (rc != 0 || (first && engine_allocate(&r->e[i], VOLUME) != 0)) {
            print_error("seed %llu: the store does not open\n", (unsigned long long)r->seed);
            r->totals->wrong++;
            return false;
        }
        if (!first)
            look_at(r, i, "opened");
        if (!r->lazy && store_loss(r->e[i].store, VOLUME) != LOSS_NONE && !simdisk_dead(r->sim)) {
            print_error("seed %llu: a crash is taken for a loss\n", (unsigned long long)r->seed);
            r->totals->wrong++;
        }
        if (no_write_of(&r->e[i]) != 0 && !simdisk_dead(r->sim)) {
            r->totals->read_only++;
            writable = false;
        }
    }
    return writable;
}

static void close_all(struct run *r)
{
    for (uint32_t i = 0; i < r->replicas; i++)
        if (r->is_open[i])
            engine_close(&r->e[i]);
    memset(r->is_open, 0, sizeof r->is_open);
}

/* The next disk is what the power cut left of this one. */
static void cut_power(struct run *r, enum simdisk_mode mode)
{
    char name[16], *into;

    (void)snprintf(name, sizeof name, "disk-%u", ++r->disks);
    into = tmpdir_path(r->base, name);
    simdisk_crash(r->sim, r->seed * 100 + r->disks, mode, into);
    close_all(r);
    simdisk_free(r->sim);
    tmpdir_remove(r->root);
    free(r->root);
    r->root = into;
    r->sim = simdisk_new(into);
    simdisk_activate(r->sim);
}

static void arm(struct run *r, enum ending ending, uint64_t calls)
{
    if (ending == KILL)
        simdisk_kill_after(r->sim, 1 + draw(r, calls));
    else if (ending == POWER_CUT)
        simdisk_crash_after(r->sim, 1 + draw(r, calls));
}

static void work(struct run *r)
{
    for (uint64_t steps = 3 + draw(r, 40); steps > 0 && !simdisk_dead(r->sim); steps--) {
        if (draw(r, 40) == 0 && !r->in_memory) {
            simdisk_fail_sync(r->sim, 1 + draw(r, 6));
            r->totals->failed_flushes++;
        }
        if (draw(r, 12) == 0)
            (draw(r, 2) == 0 ? vacuum : checkpoint)(&r->e[draw(r, r->replicas)]);
        else if (!write_some(r))
            return; /* no power, or a flush failed: a restart helps */
    }
}

static void live(struct run *r, uint64_t number)
{
    enum ending ending = (enum ending)draw(r, ENDINGS);
    /* Often nothing is done but reading: what was read must be there, though nobody has flushed since the opening. */
    bool early = draw(r, 4) == 0, reads_only = draw(r, 3) == 0;

    if (r->lazy) {
        ending = number % 2 == 0 ? KILL : POWER_CUT;
        early = false;
        reads_only = ending == POWER_CUT;
    }
    if (ending == POWER_CUT && r->in_memory)
        ending = KILL;

    r->totals->lives[ending]++;
    if (early)
        arm(r, ending, 20);
    if (open_all(r, false)) {
        if (!early)
            arm(r, ending, 150);
        if (!reads_only)
            work(r);
    }
    switch (ending) {
    case POWER_CUT:
        cut_power(r, draw(r, 2) == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM);
        return;
    case KILL:
        simdisk_kill(r->sim);
        close_all(r);
        simdisk_restart(r->sim);
        return;
    case RESTART:
    case ENDINGS:
        close_all(r);
    }
}

/* ---- runs ---- */

/* With a volume, which is open. */
static struct run *begin(uint64_t seed, uint32_t replicas, bool lazy, struct totals *t)
{
    struct run *r = calloc(1, sizeof *r);

    CHECK(r != NULL);
    r->seed = seed;
    r->rng = seed * 0x9e3779b97f4a7c15u + replicas;
    r->replicas = replicas;
    r->in_memory = seed % 8 == 0;
    r->lazy = lazy;
    r->totals = t;
    r->base = tmpdir_new("order");
    r->root = tmpdir_path(r->base, "disk-0");
    CHECK(disk_mkdir(r->root) == 0);
    for (uint32_t i = 0; i < replicas; i++) {
        char name[12], *dir;

        (void)snprintf(name, sizeof name, "%u", i);
        dir = tmpdir_path(r->root, name);
        CHECK(disk_mkdir(dir) == 0);
        free(dir);
    }
    r->sim = simdisk_new(r->root);
    simdisk_activate(r->sim);
    CHECK(open_all(r, true));
    return r;
}

static void end(struct run *r)
{
    close_all(r);
    simdisk_free(r->sim);
    tmpdir_free(r->base);
    free(r->root);
    free(r);
}

static void run_once(uint64_t seed, uint32_t replicas, bool lazy, struct totals *t)
{
    struct run *r = begin(seed, replicas, lazy, t);
    uint64_t lives;

    work(r);
    close_all(r);
    lives = LIVES_MIN + draw(r, LIVES_MORE);
    for (uint64_t i = 0; i < lives; i++)
        live(r, i);
    cut_power(r, r->in_memory ? SIMDISK_KEEP_ALL : SIMDISK_DROP_ALL);
    (void)open_all(r, false);
    end(r);
}

static uint64_t from_env(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL && text[0] != '\0' ? strtoull(text, NULL, 10) : otherwise;
}

static void runs(uint32_t replicas, uint64_t count)
{
    uint64_t first = from_env("DFS_CRASH_SEED", 1);
    struct totals t = {0};
    uint32_t openings;

    count = from_env("DFS_CRASH_RUNS", count);
    for (uint64_t i = 0; i < count; i++)
        run_once(first + i, replicas, false, &t);
    openings = t.lives[RESTART] + t.lives[KILL] + t.lives[POWER_CUT] + (uint32_t)count;
    print_message("%llu runs from seed %llu on, %u copies: %u restarts, %u kills, %u power cuts, %u failed flushes; %u writes "
                  "acknowledged, %u reads, %u of %u openings read-only\n",
                  (unsigned long long)count, (unsigned long long)first, replicas, t.lives[RESTART], t.lives[KILL],
                  t.lives[POWER_CUT] + (uint32_t)count, t.failed_flushes, t.acks, t.reads, t.read_only, openings);
    assert_int_equal(t.wrong, 0);
    assert_true((uint64_t)t.read_only * READ_ONLY_ONE_IN <= (uint64_t)openings * replicas);
}

static void one_store(void **)
{
    runs(1, 150);
}

static void two_replicas(void **)
{
    runs(2, 50);
}

/* The power goes as a vacuum is committed, so that the checkpoint is of before it.  Then a write is cut short: by a kill, after which
 * the next flush fails, or by the power. */
static void just_after_a_vacuum(void **)
{
    uint64_t count = from_env("DFS_CRASH_RUNS", 200);
    struct totals t[ENDINGS];

    memset(t, 0, sizeof t);
    for (uint64_t i = 0; i < count; i++) {
        enum ending ending = i % 2 == 0 ? KILL : POWER_CUT;
        struct run *r = begin(8 * i + 1, 1, false, &t[ending]);

        for (int n = 0; n < 20; n++)
            CHECK(write_some(r));
        checkpoint(&r->e[0]);
        arm(r, POWER_CUT, 16);
        vacuum(&r->e[0]);
        cut_power(r, SIMDISK_KEEP_ALL);
        CHECK(open_all(r, false));
        arm(r, ending, 12);
        while (!simdisk_dead(r->sim))
            (void)write_some(r);
        if (ending == KILL) {
            close_all(r);
            simdisk_restart(r->sim);
            simdisk_fail_sync(r->sim, 1);
        } else {
            cut_power(r, SIMDISK_RANDOM);
        }
        (void)open_all(r, false);
        cut_power(r, SIMDISK_DROP_ALL);
        (void)open_all(r, false);
        end(r);
    }
    assert_int_equal(t[KILL].wrong + t[POWER_CUT].wrong, 0);
    assert_int_equal(t[POWER_CUT].read_only, 0); /* a flush that fails permanently leaves no other choice */
}

static void an_opening_that_flushes_nothing_is_seen(void **)
{
    struct totals t = {0};

    for (int i = 0; i < BLIND_RUNS; i++) {
        run_once(from_env("DFS_CRASH_SEED", 1) + (uint64_t)i, 1, true, &t);
        if (t.wrong > 0) {
            print_message("seen in run %d\n", i + 1);
            return;
        }
    }
    fail_msg("%d runs without those flushes, and nothing was lost: the test is blind", BLIND_RUNS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_store),
        cmocka_unit_test(two_replicas),
        cmocka_unit_test(just_after_a_vacuum),
        cmocka_unit_test(an_opening_that_flushes_nothing_is_seen),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
