#include "gateway/tools/journal/pinned_map.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "gateway/map/map.h"
#include "gateway/tools/journal/needles.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define ROOT_TRIES        10u
#define CACHE_BYTES       (16u << 20)
#define TRANSACTION_BYTES (1u << 20) /* of the rows that one transaction takes */

static volatile sig_atomic_t caught_signal;

static void on_signal(int number)
{
    caught_signal = number;
}

/* The handler is reset when it runs, so a second signal ends the process at once. */
static void set_signal_handler(void (*handler)(int))
{
    const struct sigaction action = {.sa_handler = handler, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};

    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

int pinned_map_open(struct pinned_map *m, struct journal_admin *admin, const char *service, uint32_t partition)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_PIN};
    struct partition_name name = partition_name(service, partition);
    struct root_read read = {.name = name.text};

    *m = (struct pinned_map){.admin = admin, .service = service};
    set_signal_handler(on_signal);
    int rc = journal_admin_read(admin, &read);
    m->is_unused = rc == DFS_ENOTFOUND && read.reg.id == 0;
    for (uint32_t i = 0; rc == 0 && i < read.root.pins.count; i++)
        if (strncmp(read.root.pins.v[i].name, MAP_CHECK_PIN_PREFIX, strlen(MAP_CHECK_PIN_PREFIX)) == 0)
            rc = journal_admin_unpin(admin, read.reg.id, read.root.pins.v[i].name);
    m->journal_id = rc == 0 ? read.reg.id : 0;
    root_read_release(&read);
    snprintf(m->pin, sizeof m->pin, MAP_CHECK_PIN_PREFIX "%016" PRIx64, rand_u64());
    memcpy(request.name, m->pin, sizeof request.name);
    if (m->is_unused)
        return 0;
    return rc != 0 ? rc : journal_admin_apply(admin, m->journal_id, &request);
}

/* ---- transactions ---- */

struct reader {
    int (*run)(void *arg, struct map_txn *t);
    void *arg;
    bool repeats; /* until a transaction ends with DFS_ENOTFOUND */
    struct map_call call;
    struct sync_wait step;
};

static int run_transaction(struct map_call *call, struct map_txn *t)
{
    const struct reader *r = CONTAINER_OF(call, struct reader, call);

    return r->run(r->arg, t);
}

static void on_transaction_done(struct map_call *call, int rc, struct bytes)
{
    sync_finish(&CONTAINER_OF(call, struct reader, call)->step, rc);
}

static int run_transactions(struct journal_admin *a, struct reader *r, struct map *map)
{
    int rc;

    do {
        r->call = (struct map_call){.run = run_transaction, .done = on_transaction_done};
        r->step.is_done = false;
        rc = caught_signal == 0 ? map_start(map, &r->call) : DFS_ECANCELLED;
        if (rc == 0)
            rc = sync_wait_for(a->sync, &r->step, a->timeout_ms) ? r->step.rc : DFS_ETIMEOUT;
    } while (rc == 0 && r->repeats);
    return rc == DFS_ENOTFOUND && r->repeats ? 0 : rc;
}

static int read_manifest(struct journal_admin *a, struct bytes manifest, struct reader *r)
{
    struct map_cache *cache = NULL;
    struct map *map = NULL;
    int rc = map_cache_new(CACHE_BYTES, &cache);

    if (rc == 0)
        rc = map_open_checkpoint(&a->client, manifest, cache, &map);
    if (rc == 0)
        rc = run_transactions(a, r, map);
    map_free(map);
    map_cache_free(cache);
    return rc == 0 ? 0 : journal_admin_fail(a, rc, "cannot read its rows: %s", dfs_err_text(rc));
}

static int read_checkpoint(struct pinned_map *m, struct reader *r)
{
    struct root_read read = {.id = m->journal_id, .wants_manifest = true, .pin = m->pin};

    if (m->manifest.n > 0)
        return read_manifest(m->admin, m->manifest, r);
    int rc = journal_admin_read(m->admin, &read);
    if (rc == 0)
        rc = read_manifest(m->admin, read.manifest, r);
    root_read_release(&read);
    return rc;
}

int pinned_map_transact(struct pinned_map *m, int (*run)(void *arg, struct map_txn *t), void *arg)
{
    return read_checkpoint(m, &(struct reader){.run = run, .arg = arg});
}

/* ---- scanning ---- */

struct scan {
    int (*take)(void *arg, struct bytes row, struct bytes value);
    void *arg;
    struct bytes end;
    size_t next_bytes;
    char next[MAP_KEY_MAX + 1]; /* the lowest key that has not been taken */
};

/* The checkpoint never changes, so an attempt that follows a missing block goes on where the last one has stopped. */
static int scan_some(void *scan, struct map_txn *t)
{
    struct scan *s = scan;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = map_scan(t, bytes_of(s->next, s->next_bytes), s->end, &cursor);

    for (size_t bytes = 0; rc == 0 && bytes < TRANSACTION_BYTES && (rc = map_next(cursor, &row, &value)) == 0;) {
        if (row.n > MAP_KEY_MAX)
            return DFS_ECORRUPT;
        memcpy(s->next, row.p, row.n);
        s->next[row.n] = '\0';
        s->next_bytes = row.n + 1;
        bytes += row.n + value.n;
        rc = s->take(s->arg, row, value);
    }
    return rc;
}

int pinned_map_scan_range(struct pinned_map *m, struct bytes from, struct bytes to,
                          int (*take)(void *arg, struct bytes row, struct bytes value), void *arg)
{
    struct scan scan = {.take = take, .arg = arg, .end = to, .next_bytes = from.n};

    CHECK(from.n <= MAP_KEY_MAX);
    memcpy(scan.next, from.p, from.n);
    return read_checkpoint(m, &(struct reader){.run = scan_some, .arg = &scan, .repeats = true});
}

int pinned_map_scan(struct pinned_map *m, int (*take)(void *arg, struct bytes row, struct bytes value), void *arg)
{
    return pinned_map_scan_range(m, BYTES_LIT(""), BYTES_NONE, take, arg);
}

int pinned_map_scan_type(struct pinned_map *m, char type, int (*take)(void *arg, struct bytes row, struct bytes value), void *arg)
{
    const char next = (char)(type + 1);

    return pinned_map_scan_range(m, bytes_of(&type, 1), bytes_of(&next, 1), take, arg);
}

/* ---- the root ---- */

/* A commit may dissolve a dead list while it is being read. */
int pinned_map_read_root(struct pinned_map *m, struct root_read *out)
{
    int rc = DFS_ENOTFOUND;

    *out = (struct root_read){.id = m->journal_id};
    for (unsigned i = 0; i < ROOT_TRIES && rc == DFS_ENOTFOUND; i++) {
        root_read_release(out);
        if ((rc = journal_admin_read(m->admin, out)) == 0)
            rc = root_load_dead_lists(m->admin, &out->root);
    }
    if (rc == 0 && journal_pins_find(&out->root.pins, m->pin) == NULL)
        return journal_admin_fail(m->admin, DFS_ESTALE, "another `dfs %s check` has taken over", m->service);
    return rc;
}

int pinned_map_close(struct pinned_map *m)
{
    int rc = m->journal_id != 0 ? journal_admin_unpin(m->admin, m->journal_id, m->pin) : 0;

    set_signal_handler(SIG_DFL);
    if (caught_signal != 0)
        raise(caught_signal);
    return rc;
}
