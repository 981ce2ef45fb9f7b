/* Keeps the cache true while journals advance and volumes change. */
#include "cli/backup/check_cache.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/backup/key_runs.h"

#define FULL_CHECK_S (30u * 86400u)

/* ---- the journals ---- */

void checked_journal_clear(struct checked_journal *j)
{
    free(j->needles.v);
    *j = (struct checked_journal){.id = j->id};
}

static int remove_dead(struct checked_journal *j, const struct dead_runs *dead)
{
    struct key_runs removed = {0};
    int rc = 0;

    for (uint32_t i = 0; i < dead->count && rc == 0; i++)
        rc = key_runs_add(&removed, &dead->v[i].first, dead->v[i].count);
    key_runs_join(&removed);
    if (rc == 0)
        rc = key_runs_subtract(&j->needles, &removed);
    free(removed.v);
    return rc;
}

static bool is_full_check_due(const struct checked_journal *j)
{
    uint64_t now_s = clock_wall_s();

    return max_u64(now_s, j->full_check_s) - min_u64(now_s, j->full_check_s) >= FULL_CHECK_S;
}

void checked_journal_advance(struct checked_journal *j, const char *kept, const struct journal_root *root, const char *pin)
{
    bool is_valid = j->needles.count > 0 && strcmp(j->pin, kept) == 0 && !is_full_check_due(j);

    if (is_valid && strcmp(pin, kept) != 0)
        is_valid = remove_dead(j, &root->dead) == 0;
    if (!is_valid)
        checked_journal_clear(j);
    snprintf(j->pin, sizeof j->pin, "%s", pin);
}

static void free_journals(struct check_cache *c)
{
    check_cache_clear(c);
    free(c->journals);
}

int check_cache_align(struct check_cache *c, size_t count, uint64_t (*id_at)(const void *arg, size_t index), const void *arg)
{
    struct checked_journal *aligned = calloc(count + 1, sizeof *aligned);
    size_t at = 0;

    if (aligned == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++) {
        aligned[i].id = id_at(arg, i);
        while (at < c->count && c->journals[at].id < aligned[i].id)
            at++;
        if (at < c->count && c->journals[at].id == aligned[i].id) {
            aligned[i] = c->journals[at];
            c->journals[at].needles = (struct key_runs){0};
        }
    }
    free_journals(c);
    c->journals = aligned;
    c->count = count;
    return 0;
}

void check_cache_clear(struct check_cache *c)
{
    for (size_t i = 0; i < c->count; i++)
        checked_journal_clear(&c->journals[i]);
}

void check_cache_release(struct check_cache *c)
{
    free_journals(c);
    free(c->marks);
    *c = (struct check_cache){0};
}

/* ---- the volumes ---- */

struct volume_changes {
    uint32_t *appended; /* sorted; the volumes whose indexes have only grown since their marks */
    size_t count;
    struct key_runs deleted; /* joined; the keys of the tombstones that these have gained */
};

static int list_changes(const struct check_cache *c, struct backup_lookup *lookup, struct volume_changes *out)
{
    out->appended = calloc(c->mark_count + 1, sizeof *out->appended);
    if (out->appended == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < c->mark_count; i++)
        if (backup_lookup_list_deleted(lookup, &c->marks[i], &out->deleted) == 0)
            out->appended[out->count++] = c->marks[i].volume_id;
    key_runs_join(&out->deleted);
    return 0;
}

static bool has_keys(struct backup_lookup *lookup, uint32_t volume_id, uint64_t first, uint64_t end)
{
    for (uint64_t key = first; key < end; key++)
        if (backup_lookup_find(lookup, &(struct fid){.volume_id = volume_id, .key = key}) != 0)
            return false;
    return true;
}

static bool has_run(struct backup_lookup *lookup, const struct volume_changes *changes, const struct key_run *run)
{
    const struct key_runs *deleted = &changes->deleted;
    uint64_t first = key_run_first(run);

    if (bsearch(&run->volume_id, changes->appended, changes->count, sizeof *changes->appended, order_by_u32) == NULL)
        return has_keys(lookup, run->volume_id, first, run->end_key);
    for (size_t i = key_runs_find(deleted, run->volume_id, first); i < deleted->count; i++) {
        const struct key_run *d = &deleted->v[i];

        if (d->volume_id != run->volume_id || key_run_first(d) >= run->end_key)
            break;
        if (!has_keys(lookup, run->volume_id, max_u64(first, key_run_first(d)), min_u64(run->end_key, d->end_key)))
            return false;
    }
    return true;
}

bool check_cache_holds(const struct check_cache *c, struct backup_lookup *lookup)
{
    struct volume_changes changes = {0};
    bool holds = list_changes(c, lookup, &changes) == 0;

    for (const struct checked_journal *j = c->journals; j < c->journals + c->count; j++)
        for (size_t i = 0; i < j->needles.count && holds; i++)
            holds = has_run(lookup, &changes, &j->needles.v[i]);
    free(changes.appended);
    free(changes.deleted.v);
    return holds;
}

static int add_mark(struct check_cache *c, size_t *cap, const struct backup_lookup *lookup, uint32_t volume_id)
{
    size_t at = lower_bound_u32(c->marks, sizeof *c->marks, (uint32_t)c->mark_count, volume_id);
    struct index_mark mark;

    if (at < c->mark_count && c->marks[at].volume_id == volume_id)
        return 0;
    if (!backup_lookup_mark(lookup, volume_id, &mark))
        return 0;
    if (!ARRAY_RESERVE(c->marks, *cap, c->mark_count + 1))
        return DFS_ENOMEM;
    ARRAY_INSERT(c->marks, c->mark_count, at, mark);
    return 0;
}

/* The needles of a volume without a mark are all looked up again, so a failure only costs time. */
void check_cache_mark(struct check_cache *c, const struct backup_lookup *lookup)
{
    size_t cap = 0;
    int rc = 0;

    free(c->marks);
    c->marks = NULL;
    c->mark_count = 0;
    for (const struct checked_journal *j = c->journals; j < c->journals + c->count; j++)
        for (size_t i = 0; i < j->needles.count && rc == 0; i++)
            if (i == 0 || j->needles.v[i].volume_id != j->needles.v[i - 1].volume_id)
                rc = add_mark(c, &cap, lookup, j->needles.v[i].volume_id);
}
