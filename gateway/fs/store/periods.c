/* Keeps the table of open periods, lets them lapse, and recalls those of a scope. */
#include "gateway/fs/store/periods.h"

#include <stdlib.h>

#include "gateway/fs/store/txn.h"
#include "gateway/journal/pin_scope.h"
#include "gateway/map/events.h"
#include "needle/array.h"
#include "needle/order.h"
#include "net/sys/clock.h"

#define STALL_MS     2000u /* the holder's job runs every second; beyond this, it has been waiting */
#define RETRY_MIN_MS 5u    /* about the time of a batch */
#define RETRY_MAX_MS 200u
#define PAUSE_MS     2000u /* within which a command or a request for a pin is repeated */

/* ---- the table ---- */

void fs_periods_release(struct fs_periods *all)
{
    for (uint32_t i = 0; i < all->count; i++)
        fs_foreign_changes_release(&all->v[i].foreign);
    free(all->v);
    *all = (struct fs_periods){0};
}

static uint32_t position_of(const struct fs_periods *all, uint64_t client)
{
    return lower_bound_u64(all->v, sizeof *all->v, all->count, client);
}

struct fs_period *fs_period_find(const struct fs_periods *all, uint64_t client)
{
    uint32_t i = position_of(all, client);

    return i < all->count && all->v[i].client == client ? &all->v[i] : NULL;
}

static size_t scope_index(uint64_t subvolume)
{
    return fs_inode_number(fs_scope_of(subvolume)) % FS_PERIOD_SCOPES;
}

/* A clock that stands still while the holder cannot respond. */
static uint64_t running_ms(const struct fs_periods *all)
{
    return all->running_ms + min_u64(clock_mono_ms() - all->awake_ms, STALL_MS);
}

uint64_t fs_periods_commit_time_ms(const struct fs_periods *all)
{
    return all->commit_time_ms + (all->delays_changes ? 0 : running_ms(all) - all->running_ms);
}

/* Returns false, and does nothing, if the period is in that state or a later one. */
static bool advance(const struct fs_periods *all, struct fs_period *p, enum fs_period_state state)
{
    if (p->state >= state)
        return false;
    if (p->state == FS_PERIOD_OPEN) {
        p->recalled_ms = fs_periods_commit_time_ms(all);
        all->counts->period_recalls += state != FS_PERIOD_LAPSED;
    }
    p->state = state;
    return true;
}

static void drop(struct fs_periods *all, struct fs_period *p)
{
    all->ends++;
    all->whole.last_end = all->ends;
    all->scopes[scope_index(p->subvolume)].last_end = all->ends;
    fs_foreign_changes_release(&p->foreign);
    ARRAY_REMOVE(all->v, all->count, (size_t)(p - all->v));
}

static int add(struct fs_periods *all, uint64_t client, const Fs__Client *row, struct fs_period **out)
{
    struct fs_period *earlier = fs_period_find(all, client);

    if (earlier != NULL)
        drop(all, earlier);
    if (!ARRAY_RESERVE(all->v, all->cap, all->count + 1))
        return DFS_ENOMEM;
    const struct fs_period p = {.client = client, .number = row->period, .subvolume = row->subvolume, .heard_ms = running_ms(all)};
    uint32_t i = position_of(all, client);

    ARRAY_INSERT(all->v, all->count, i, p);
    *out = &all->v[i];
    return 0;
}

int fs_period_add(struct fs_txn *t, struct fs_period **out)
{
    return add(&t->holder->periods, t->client, t->client_row, out);
}

void fs_period_note_end(struct fs_periods *all, uint64_t client)
{
    struct fs_period *p = fs_period_find(all, client);

    if (p == NULL)
        return;
    p->may_have_ended = true;
    all->has_unsure_ends = true;
}

/* ---- following the rows ---- */

/* `row` is NULL if the client has none.  A period that the table lacks was opened by an earlier holder. */
static int follow_row(struct fs_periods *all, uint64_t client, const Fs__Client *row)
{
    struct fs_period *p = fs_period_find(all, client);

    if (row == NULL || !row->is_in_period) {
        if (p != NULL)
            drop(all, p);
        return 0;
    }
    if (p != NULL && p->number == row->period) {
        p->may_have_ended = false;
        return 0;
    }
    int rc = add(all, client, row, &p);

    if (rc != 0)
        return rc;
    p->foreign.is_incomplete = row->has_lapsed;
    p->foreign.lacks_exposures = row->exposed_period == row->period;
    if (row->has_lapsed)
        advance(all, p, FS_PERIOD_LAPSED);
    else
        fs_period_cover_subvolume(all, p);
    return 0;
}

/* A client whose row is damaged can send no backlog. */
static int follow_value(struct fs_periods *all, uint64_t client, struct bytes value)
{
    struct arena arena = {0};
    const Fs__Client *row = arena_unpack(&arena, &fs__client__descriptor, value);
    int rc = arena.failed ? DFS_ENOMEM : follow_row(all, client, row);

    arena_release(&arena);
    return rc;
}

static int scan_rows(struct fs_txn *t)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_CLIENT), &cursor);

    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc == 0 && key.n == ROW_HEAD_BYTES)
            rc = follow_value(&t->holder->periods, be64_get(key.p + 1), value);
    }
    return rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT ? 0 : rc;
}

static int confirm_ends(struct fs_txn *t)
{
    struct fs_periods *all = &t->holder->periods;

    for (uint32_t i = all->count; i > 0; i--) {
        uint64_t client = all->v[i - 1].client;
        struct row_key k;
        struct bytes value;

        if (!all->v[i - 1].may_have_ended)
            continue;
        int rc = map_get(t->rows.map, row_of_number(&k, FS_ROW_CLIENT, client), &value);

        if (rc == 0)
            rc = follow_value(all, client, value);
        else if (rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT)
            rc = follow_row(all, client, NULL);
        if (rc != 0)
            return rc;
    }
    all->has_unsure_ends = false;
    return 0;
}

int fs_periods_load(struct fs_txn *t)
{
    struct fs_periods *all = &t->holder->periods;
    bool may_have_periods = t->system != NULL && t->system->state == FS__STATE__ACTIVE;
    uint64_t system = may_have_periods ? t->system->entry->id : 0;

    if (all->is_loaded && all->system == system)
        return all->has_unsure_ends ? confirm_ends(t) : 0;
    fs_periods_release(all);
    all->awake_ms = clock_mono_ms();
    all->system = system;
    all->counts = &t->holder->store->leases;
    int rc = system != 0 ? scan_rows(t) : 0;

    all->is_loaded = rc == 0;
    return rc;
}

int fs_period_enter(struct fs_txn *t)
{
    struct fs_periods *all = &t->holder->periods;
    int rc = follow_row(all, t->client, t->client_row);
    struct fs_period *p = fs_period_find(all, t->client);

    if (p != NULL)
        p->heard_ms = running_ms(all);
    return rc;
}

int fs_periods_wake(struct fs_txn *t)
{
    struct fs_periods *all = &t->holder->periods;
    int rc = fs_periods_load(t);

    all->commit_time_ms = fs_periods_commit_time_ms(all);
    all->delays_changes = map_delays_changes(t->rows.map);
    all->running_ms = running_ms(all);
    all->awake_ms = clock_mono_ms();
    all->read_ends = all->ends;
    return rc;
}

void fs_periods_note_commit(struct fs_periods *all)
{
    all->durable_ends = all->read_ends;
}

void fs_periods_note_failure(struct fs_periods *all)
{
    all->is_unreadable = true;
}

/* ---- waiting for a period ---- */

void fs_period_recall(const struct fs_periods *all, struct fs_period *p)
{
    advance(all, p, FS_PERIOD_RECALLED);
}

void fs_period_cover_subvolume(struct fs_periods *all, struct fs_period *p)
{
    advance(all, p, FS_PERIOD_COVERING);
    all->has_covered_subvolumes = true;
}

void fs_period_lapse(const struct fs_periods *all, struct fs_period *p)
{
    if (advance(all, p, FS_PERIOD_LAPSED))
        all->counts->overdue_lapses++;
}

bool fs_period_is_in_force(const struct fs_periods *all, struct fs_period *p)
{
    bool is_silent = running_ms(all) - p->heard_ms >= FS_BUFFERING_SILENCE_MS;
    bool is_overdue = p->state != FS_PERIOD_OPEN && fs_periods_commit_time_ms(all) >= p->recalled_ms + FS_BUFFERING_RECALL_MS;

    if (is_silent && advance(all, p, FS_PERIOD_LAPSED))
        all->counts->silent_lapses++;
    if (is_overdue)
        fs_period_lapse(all, p);
    return p->state != FS_PERIOD_LAPSED;
}

uint32_t fs_period_retry_ms(const struct fs_periods *all, uint64_t since_ms)
{
    uint64_t now_ms = fs_periods_commit_time_ms(all);
    uint64_t waited_ms = now_ms - min_u64(since_ms, now_ms);

    if (all->delays_changes || clock_mono_ms() - all->awake_ms >= STALL_MS) /* that clock stands still */
        return RETRY_MAX_MS;
    return (uint32_t)min_u64(max_u64(waited_ms / 2, RETRY_MIN_MS), RETRY_MAX_MS);
}

/* Two backlogs whose periods are in force do not overlap, and would otherwise wait for each other after a takeover. */
uint32_t fs_periods_await_subvolume(struct fs_txn *t, uint64_t subvolume)
{
    struct fs_periods *all = &t->holder->periods;
    bool has_any = false;

    if (!all->has_covered_subvolumes)
        return 0;
    struct fs_period *own = fs_period_find(all, t->client);

    if (t->is_backlog && own != NULL && fs_period_is_in_force(all, own))
        return 0;
    for (struct fs_period *p = all->v; p < all->v + all->count; p++) {
        if (p->state != FS_PERIOD_COVERING || !fs_period_is_in_force(all, p))
            continue;
        if (p != own && p->subvolume == subvolume)
            return fs_period_retry_ms(all, p->recalled_ms);
        has_any = true;
    }
    all->has_covered_subvolumes = has_any;
    return 0;
}

/* ---- scopes ---- */

static struct fs_period_scope *state_of(struct fs_periods *all, uint64_t scope)
{
    return scope != 0 ? &all->scopes[scope_index(scope)] : &all->whole;
}

uint32_t fs_periods_recall_scope(struct fs_periods *all, uint64_t scope)
{
    uint32_t wait_ms = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        struct fs_period *p = &all->v[i];

        if ((scope != 0 && fs_scope_of(p->subvolume) != scope) || !fs_period_is_in_force(all, p))
            continue;
        fs_period_recall(all, p);
        wait_ms = (uint32_t)max_u64(wait_ms, fs_period_retry_ms(all, p->recalled_ms));
    }
    state_of(all, scope)->paused_until_ms = wait_ms != 0 ? clock_mono_ms() + PAUSE_MS : 0;
    return wait_ms;
}

bool fs_periods_are_paused(const struct fs_periods *all, uint64_t subvolume)
{
    uint64_t now_ms = clock_mono_ms();

    return now_ms < all->whole.paused_until_ms || now_ms < all->scopes[scope_index(subvolume)].paused_until_ms;
}

/* Starts the wait of a backup if none is waiting. */
static bool has_backup_waited(struct fs_periods *all)
{
    uint64_t now_ms = clock_mono_ms();

    if (all->backup_since_ms == 0 || now_ms >= all->backup_since_ms + FS_BACKUP_WAIT_MS + PAUSE_MS)
        all->backup_since_ms = now_ms;
    return now_ms >= all->backup_since_ms + FS_BACKUP_WAIT_MS;
}

/* A pin has only the records that are durable, and the last batch of a period that has left the table may not be yet. */
bool fs_periods_admit_pin(struct fs_holder *h, const char *name)
{
    struct fs_periods *all = &h->periods;
    bool is_snapshot = strchr(name, ':') == NULL;
    uint64_t subvolume = pin_scope(name);
    struct fs_period_scope *scope = state_of(all, subvolume);

    if (!all->is_loaded) /* the holder has just begun, or cannot read the row of its file system */
        return is_snapshot ? all->is_unreadable : clock_mono_ms() >= h->leases.inherited_until_ms;
    bool is_complete = fs_periods_recall_scope(all, subvolume) == 0 && scope->last_end <= all->durable_ends;

    if (!is_complete && (is_snapshot || !has_backup_waited(all))) {
        scope->paused_until_ms = clock_mono_ms() + PAUSE_MS;
        sweep_wake(h->sweep, FS_JOB_SPACE, 0);
        return false;
    }
    scope->paused_until_ms = 0;
    if (!is_snapshot)
        all->backup_since_ms = 0;
    return true;
}
