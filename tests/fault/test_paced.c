/* What `paced` promises: a write is answered from memory, and a power cut takes at most one window of what was answered.
 *
 * Each run: three volumes, each written by one client that waits for its answers: new files, overwrites, deletes, now and then a
 * file that is longer than the window.  At a point given by the seed the simulated disk stops (simdisk.h); the store is opened on
 * what is left, and for each volume
 *
 *   - what is lost of the acknowledged writes and deletes, all volumes together, is no more than the window,
 *   - and lies in the last window of the volume: nothing that was deleted before that comes back,
 *   - and no file has a content that nobody wrote.
 *
 * The same runs on a disk that ignores fdatasync have to fail, or this test sees nothing.
 *
 * DFS_CRASH_RUNS and DFS_CRASH_SEED set how many and where to begin; a failure prints its seed. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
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
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/store_loss.h"

#define VOLUMES 3u
#define KEYS 400u
#define STEPS_MAX 2000u
#define WINDOW (4u << 20)
#define SMALL_MAX 200000u
#define LONG_BYTES (WINDOW + 1234567u)
#define MUTATIONS_MAX 900u
#define SLOW_SYNC_MS 100u
#define OVERWRITE_CUTS 20u
#define RECORD_MIN 40u /* bytes on the disk that even a tombstone takes */

/* One acknowledged write or delete. */
struct step {
    uint32_t key, version; /* versions of a key count up from 1 */
    bool deletes;
    size_t n;
    uint64_t end; /* bytes that this volume had acknowledged with it */
};

struct client {
    struct run *run;
    uint32_t volume;
    uint64_t rng;
    uint32_t sent[KEYS]; /* newest version that was sent */
    struct step steps[STEPS_MAX];
    uint32_t count;
    uint64_t acked;
    char data[LONG_BYTES];
};

struct run {
    uint64_t seed;
    struct simdisk *sim;
    struct engine e;
    struct client clients[VOLUMES];
};

static uint64_t draw(struct client *c, uint64_t n)
{
    c->rng ^= c->rng << 13;
    c->rng ^= c->rng >> 7;
    c->rng ^= c->rng << 17;
    return (c->rng >> 11) % n;
}

static void fill(const struct client *c, uint32_t key, uint32_t version, size_t n, char *out)
{
    engine_fill(out, n, (uint64_t)c->volume << 50 ^ (uint64_t)key << 20 ^ version);
}

static struct fid fid_of(const struct client *c, uint32_t key)
{
    return (struct fid){c->volume, 0xabcd, key + 1};
}

static void *client_main(void *arg)
{
    struct client *c = arg;

    while (c->count < STEPS_MAX && !simdisk_dead(c->run->sim)) {
        struct step s = {.key = (uint32_t)draw(c, KEYS)};
        int rc;

        s.version = ++c->sent[s.key];
        s.deletes = s.version > 1 && draw(c, 3) == 0;
        s.n = draw(c, 100) == 0 ? LONG_BYTES : 1 + draw(c, SMALL_MAX);
        if (s.deletes) {
            s.n = 0;
            rc = engine_delete(&c->run->e, fid_of(c, s.key));
        } else {
            fill(c, s.key, s.version, s.n, c->data);
            rc = engine_put(&c->run->e, fid_of(c, s.key), c->data, s.n);
        }
        if (simdisk_dead(c->run->sim)) /* nobody hears the answer */
            break;
        CHECK(rc == 0 || (s.deletes && rc == DFS_ENOTFOUND));
        if (rc != 0)
            continue;
        c->acked += s.n + RECORD_MIN;
        s.end = c->acked;
        c->steps[c->count++] = s;
    }
    return NULL;
}

/* ---- the judgement ---- */

/* What a key has after the cut: the version of its content; 0 = nothing; UINT32_MAX = an error or something that nobody wrote. */
static uint32_t found_version(struct client *c, struct engine *e, uint32_t key, bool *foreign)
{
    char *got = NULL;
    size_t n = 0;
    uint32_t version = UINT32_MAX;
    int rc = engine_get(e, fid_of(c, key), &got, &n);

    if (rc == DFS_ENOTFOUND)
        return 0;
    for (uint32_t v = c->sent[key]; rc == 0 && v > 0 && version == UINT32_MAX; v--) {
        fill(c, key, v, n < LONG_BYTES ? n : LONG_BYTES, c->data);
        if (n <= LONG_BYTES && memcmp(c->data, got, n) == 0)
            version = v;
    }
    *foreign = rc == 0 && version == UINT32_MAX;
    free(got);
    return version;
}

/* Whether the key's state after the cut has the effect of s, or of something newer. */
static bool is_kept(const struct client *c, const struct step *s, uint32_t found)
{
    if (found == UINT32_MAX) /* a torn put is an error, and does not undo the delete before it */
        return s->deletes && c->sent[s->key] > s->version;
    if (found > 0)
        return found >= s->version;
    if (s->deletes)
        return true;
    /* Nothing is there: deleted since, perhaps by one that was not answered any more? */
    for (const struct step *later = s + 1; later < c->steps + c->count; later++)
        if (later->key == s->key && later->deletes)
            return true;
    return c->sent[s->key] > s->version && s->version == c->sent[s->key] - 1;
}

static uint64_t judge_volume(struct run *r, struct client *c, struct engine *e, uint32_t *wrong, bool say)
{
    uint32_t *found = calloc(KEYS, sizeof *found);
    uint64_t lost = 0;

    CHECK(found != NULL);
    for (uint32_t key = 0; key < KEYS; key++) {
        bool foreign = false;
        if (c->sent[key] > 0)
            found[key] = found_version(c, e, key, &foreign);
        *wrong += foreign;
        if (foreign && say)
            print_error("seed %llu: %u,%u has a content that nobody wrote\n", (unsigned long long)r->seed, c->volume, key);
    }
    for (uint32_t i = 0; i < c->count; i++) {
        const struct step *s = &c->steps[i];
        if (is_kept(c, s, found[s->key]))
            continue;
        /* An error in place of a newer version is that one's loss. */
        bool newest = true;
        for (uint32_t j = i + 1; j < c->count && found[s->key] == UINT32_MAX; j++)
            newest &= c->steps[j].key != s->key;
        if (!newest)
            continue;
        lost += s->n + RECORD_MIN;
        if (c->acked - s->end + s->n <= WINDOW)
            continue;
        (*wrong)++;
        if (say)
            print_error("seed %llu: %u,%u: version %u (%s, %zu bytes) is lost, %llu bytes before the last answer; found %u\n",
                        (unsigned long long)r->seed, c->volume, s->key, s->version, s->deletes ? "deleted" : "put", s->n,
                        (unsigned long long)(c->acked - s->end), found[s->key]);
    }
    free(found);
    return lost;
}

static uint32_t judge(struct run *r, const char *dir, uint64_t *most_lost, bool say)
{
    struct store_options o;
    struct engine e;
    uint64_t lost = 0;
    uint32_t wrong = 0;

    engine_options(&o, dir);
    engine_open(&e, &o, 1);
    for (uint32_t i = 0; i < VOLUMES; i++) {
        lost += judge_volume(r, &r->clients[i], &e, &wrong, say);
        if (say) /* the disk has not lied */
            assert_int_equal(store_loss(e.store, r->clients[i].volume), LOSS_NONE);
    }
    engine_close(&e);
    if (lost > WINDOW) {
        wrong++;
        if (say)
            print_error("seed %llu: %llu acknowledged bytes are lost\n", (unsigned long long)r->seed, (unsigned long long)lost);
    }
    *most_lost = lost > *most_lost ? lost : *most_lost;
    return wrong;
}

/* ---- runs ---- */

static void paced_options(struct store_options *o, const char *dir)
{
    engine_options(o, dir);
    o->durability = DURABILITY_PACED;
    o->dirty_bytes = WINDOW;
    o->stage_bytes = 1u << 20;
}

static struct run *run_new(uint64_t seed, const char *root, unsigned lies)
{
    struct run *r = calloc(1, sizeof *r);
    struct store_options o;

    CHECK(r != NULL && disk_mkdir(root) == 0);
    r->seed = seed;
    r->sim = simdisk_new(root);
    simdisk_lie(r->sim, lies);
    simdisk_activate(r->sim);
    /* In every other run the disk is slower than the clients, so that it is the window that holds them. */
    fault_install(simdisk_ops());
    if (seed % 2 == 0)
        fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = ".dat", .every = 1, .delay_ms = SLOW_SYNC_MS});
    paced_options(&o, root);
    engine_open(&r->e, &o, VOLUMES);
    for (uint32_t i = 0; i < VOLUMES; i++) {
        r->clients[i].run = r;
        r->clients[i].volume = i + 1;
        r->clients[i].rng = (seed * VOLUMES + i) * 0x9e3779b97f4a7c15u + 77;
        CHECK(engine_allocate(&r->e, i + 1) == 0);
    }
    return r;
}

/* The store is still there and has no power: it ends, and the disk is the real one again. */
static void run_stop(struct run *r)
{
    engine_close(&r->e);
    fault_remove();
    simdisk_activate(NULL);
    simdisk_free(r->sim);
}

static uint32_t run_once(uint64_t seed, unsigned lies, uint64_t *most_lost, uint64_t *acked, bool say)
{
    char *base = tmpdir_new("paced"), *root = tmpdir_path(base, "disk"), *chance = tmpdir_path(base, "chance"),
         *bare = tmpdir_path(base, "bare");
    struct run *r = run_new(seed, root, lies);
    pthread_t thread[VOLUMES];
    uint32_t wrong;

    simdisk_crash_after(r->sim, 1 + draw(&r->clients[0], MUTATIONS_MAX));
    for (uint32_t i = 0; i < VOLUMES; i++)
        CHECK(pthread_create(&thread[i], NULL, client_main, &r->clients[i]) == 0);
    for (uint32_t i = 0; i < VOLUMES; i++) {
        CHECK(pthread_join(thread[i], NULL) == 0);
        *acked += r->clients[i].acked;
    }
    simdisk_crash(r->sim, seed, SIMDISK_RANDOM, chance);
    simdisk_crash(r->sim, seed, SIMDISK_DROP_ALL, bare);
    run_stop(r);
    wrong = judge(r, chance, most_lost, say) + judge(r, bare, most_lost, say);
    free(r);
    free(chance);
    free(bare);
    free(root);
    tmpdir_free(base);
    return wrong;
}

static uint64_t from_env(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL && text[0] != '\0' ? strtoull(text, NULL, 10) : otherwise;
}

static void a_cut_takes_one_window_at_most(void **)
{
    uint64_t runs = from_env("DFS_CRASH_RUNS", 200) / 10 + 5, first = from_env("DFS_CRASH_SEED", 1), most = 0, acked = 0;
    uint32_t wrong = 0;

    for (uint64_t i = 0; i < runs; i++)
        wrong += run_once(first + i, 0, &most, &acked, true);
    print_message("%llu cuts, %llu MB acknowledged, %llu KB lost at most\n", (unsigned long long)runs,
                  (unsigned long long)(acked >> 20), (unsigned long long)(most >> 10));
    assert_int_equal(wrong, 0);
    assert_true(most > 0); /* else it was not `paced` that was looked at */
}

static void a_window_that_is_never_flushed_is_seen(void **)
{
    uint64_t most = 0, acked = 0;

    for (uint64_t i = 0; i < 20; i++)
        if (run_once(1 + i, SIMDISK_LIE_FDATASYNC, &most, &acked, false) > 0)
            return;
    fail_msg("no window was flushed, and nothing was missed: the test is blind");
}

/* Writes the next version of one file in each volume. */
static void put_in_each_volume(struct run *r, size_t n)
{
    for (struct client *c = r->clients; c < r->clients + VOLUMES; c++) {
        struct step s = {.key = 7, .version = ++c->sent[7], .n = n};

        fill(c, s.key, s.version, n, c->data);
        assert_int_equal(engine_put(&r->e, fid_of(c, s.key), c->data, n), 0);
        c->steps[c->count++] = s;
    }
}

static void wait_until_flushed(struct run *r)
{
    uint64_t began_ms = clock_mono_ms();
    struct location_info info;

    do {
        clock_sleep_ms(10);
        store_location_info(r->e.store, 0, &info);
    } while (info.dirty_bytes > 0 && clock_mono_ms() - began_ms < 120000);
}

/* However few bytes they are: after a moment without a write everything is on the disk. */
static void a_moment_later_nothing_is_lost(void **)
{
    char *base = tmpdir_new("paced"), *root = tmpdir_path(base, "disk"), *bare = tmpdir_path(base, "bare");
    struct run *r = run_new(1, root, 0);
    uint64_t most = 0;

    put_in_each_volume(r, 1000);
    wait_until_flushed(r);
    simdisk_crash(r->sim, 1, SIMDISK_DROP_ALL, bare);
    run_stop(r);
    assert_int_equal(judge(r, bare, &most, true), 0);
    assert_int_equal(most, 0);
    free(r);
    free(bare);
    free(root);
    tmpdir_free(base);
}

static void an_overwrite_never_makes_a_flushed_file_unreadable(void **)
{
    char *base = tmpdir_new("paced"), *root = tmpdir_path(base, "disk"), *images[OVERWRITE_CUTS];
    struct run *r = run_new(1, root, 0);

    put_in_each_volume(r, 1000);
    wait_until_flushed(r);
    put_in_each_volume(r, SMALL_MAX);
    for (uint32_t i = 0; i < OVERWRITE_CUTS; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "cut%u", i);
        images[i] = tmpdir_path(base, name);
        simdisk_crash(r->sim, 1 + i, SIMDISK_RANDOM, images[i]);
    }
    run_stop(r);
    for (uint32_t i = 0; i < OVERWRITE_CUTS; i++) {
        struct store_options o;
        struct engine e;
        bool foreign;

        engine_options(&o, images[i]);
        engine_open(&e, &o, 1);
        for (struct client *c = r->clients; c < r->clients + VOLUMES; c++)
            assert_in_range(found_version(c, &e, 7, &foreign), 1, 2);
        engine_close(&e);
        free(images[i]);
    }
    free(r);
    free(root);
    tmpdir_free(base);
}

static atomic_bool stored;

static void *store_long(void *arg)
{
    struct client *c = arg;

    CHECK(engine_put(&c->run->e, fid_of(c, 1), c->data, LONG_BYTES) == 0);
    atomic_store(&stored, true);
    return NULL;
}

/* It comes from its staging file, not through the gate: the writer itself has to stop. */
static void a_long_file_is_held_to_the_window(void **)
{
    char *base = tmpdir_new("paced"), *root = tmpdir_path(base, "disk");
    struct run *r = run_new(2, root, 0);
    struct location_info info;
    uint64_t most = 0;
    pthread_t thread;

    atomic_store(&stored, false);
    assert_int_equal(pthread_create(&thread, NULL, store_long, &r->clients[0]), 0);
    while (!atomic_load(&stored)) {
        store_location_info(r->e.store, 0, &info);
        most = info.dirty_bytes > most ? info.dirty_bytes : most;
    }
    assert_int_equal(pthread_join(thread, NULL), 0);
    run_stop(r);
    assert_in_range(most, 1, WINDOW);
    free(r);
    free(root);
    tmpdir_free(base);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_file_is_held_to_the_window),
        cmocka_unit_test(a_cut_takes_one_window_at_most),
        cmocka_unit_test(a_window_that_is_never_flushed_is_seen),
        cmocka_unit_test(a_moment_later_nothing_is_lost),
        cmocka_unit_test(an_overwrite_never_makes_a_flushed_file_unreadable),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
