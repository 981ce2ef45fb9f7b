/* Compares a reloaded -dir with the directories in use.  It checks every addition and removal before it makes the first. */
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/health/findings.h"
#include "net/sys/mounts.h"
#include "volume/base/node.h"
#include "volume/disks/slots.h"

#define NO_SLOT UINT32_MAX

static_assert(sizeof((struct dir_reload *)NULL)->why == DIR_WHY_MAX, "the reasons of the store are written into it");

struct plan {
    struct disks *disks;
    struct dir_reload *request;
    struct location_info dirs[STORE_LOCATIONS_MAX];
    uint32_t dir_count;
    bool kept[STORE_LOCATIONS_MAX], fenced[STORE_LOCATIONS_MAX];
    struct dir_spec added[STORE_LOCATIONS_MAX];
    uint32_t added_slots[STORE_LOCATIONS_MAX], added_count;
    bool skips_journal_dir;
};

/* ---- what changes ---- */

static uint32_t find_slot(const struct plan *p, const char *path, bool resolved)
{
    for (uint32_t i = 0; i < p->dir_count; i++)
        if (!p->kept[i] && location_is_listed(&p->dirs[i]) &&
            strcmp(path, resolved ? p->dirs[i].dir : p->dirs[i].dir_as_given) == 0)
            return i;
    return NO_SLOT;
}

/* The start may have found the directory of that path on another mount point. */
static uint32_t find_displaced_slot(const struct plan *p, const char *path)
{
    for (uint32_t i = 0; i < p->dir_count; i++) {
        const char *listed = p->disks->slots[i].listed;

        if (!p->kept[i] && location_is_listed(&p->dirs[i]) && listed != NULL && strcmp(path, listed) == 0)
            return i;
    }
    return NO_SLOT;
}

static void keep(struct plan *p, uint32_t index, const struct dir_spec *spec)
{
    const struct min_free *has = &p->dirs[index].min_free;
    struct dir_reload *r = p->request;

    p->kept[index] = true;
    if (p->disks->slots[index].listed != NULL) /* it has the options of another path */
        return;
    r->keeps_max |= spec->max_volumes != p->disks->slots[index].max_volumes;
    r->keeps_disk_type |= strcmp(spec->disk_type, store_disk_type(p->disks->deps.store, index)) != 0;
    r->keeps_min_free |= spec->min_free.bytes != has->bytes || spec->min_free.percent != has->percent;
}

/* An SSD that was unusable at the start must not prevent changes to -dir. */
static bool is_unopened_journal_dir(const struct plan *p, const struct dir_spec *spec)
{
    const struct disks_deps *deps = &p->disks->deps;

    return disk_type_is_journal(spec->disk_type) && store_journal_dir_error(deps->store) != NULL &&
           strcmp(spec->path, deps->node->o.journal_dir) == 0;
}

/* Only a path with a new spelling is resolved, so that a disk that hangs does not hold up the reload. */
static void compare(struct plan *p)
{
    const struct volume_options *o = p->request->options;
    struct dir_spec unknown[STORE_LOCATIONS_MAX];
    uint32_t unknown_count = 0;

    for (uint32_t i = 0; i < o->dir_count; i++) {
        struct dir_spec spec = {o->dirs[i], o->max_volumes[i], o->disk_types[i], o->min_free[i]};
        uint32_t index = find_slot(p, spec.path, false);

        if (index != NO_SLOT)
            keep(p, index, &spec);
        else if (is_unopened_journal_dir(p, &spec))
            p->skips_journal_dir = true;
        else
            unknown[unknown_count++] = spec;
    }
    for (uint32_t i = 0; i < unknown_count; i++) {
        char resolved[PATH_MAX];
        uint32_t index = find_displaced_slot(p, unknown[i].path);

        if (index == NO_SLOT && path_resolve(unknown[i].path, resolved))
            index = find_slot(p, resolved, true);
        if (index != NO_SLOT && !p->dirs[index].released)
            keep(p, index, &unknown[i]);
        else
            p->added[p->added_count++] = unknown[i];
    }
}

/* ---- checks ---- */

static int check_contents(struct plan *p, uint32_t index)
{
    const struct location_info *dir = &p->dirs[index];
    const char *server = p->disks->deps.node->self_url;
    char *why = p->request->why;
    struct slot_contents has;

    if (slot_examine(p->disks, index, false, &has) != 0)
        return dir_fail(why, DFS_ENOMEM, "out of memory");
    if (has.replicas + has.stake.shards > 0 && !has.has_failed)
        return dir_fail(why, DFS_EBUSY, "data directory '%s' still holds %s; drain it first: %s", dir->dir_as_given,
                        slot_phrase_held(&has).text,
                        advice_command("dfs disk drain %s %s -master %s", server, dir->dir, p->disks->deps.node->o.masters).text);
    if (has.needed > 0)
        return dir_fail(why, DFS_EBUSY, "the failed data directory '%s' may hold the only current replica of %s, such as %u; "
                        "mount or repair its disk, or copy their files to another. If that is impossible, give them up: %s",
                        dir->dir_as_given, phrase_count(has.needed, "volume", "volumes").text,
                        has.needed_id, advice_command("dfs disk replace -force -wait=false %s %s", server, dir->dir).text);
    if (has.stake.needed)
        return dir_fail(why, DFS_EBUSY, "the failed data directory '%s' holds shard %s, and too few other shards are confirmed to "
                        "rebuild it; start all volume servers, or repair its disk. If that is impossible, give it up: %s",
                        dir->dir_as_given, has.stake.needed_name,
                        advice_command("dfs disk replace -force -wait=false %s %s", server, dir->dir).text);
    if (has.unserved > 0)
        return dir_fail(why, DFS_EBUSY, "data directory '%s' holds %s that the server does not serve (see /status): move those "
                        "files away first", dir->dir_as_given, phrase_count(has.unserved, "volume", "volumes").text);
    return 0;
}

/* A fence makes the directory's moves fail, so a reload that comes during a drain is rejected before it sets one. */
static int check_removal(struct plan *p, uint32_t index)
{
    const struct location_info *dir = &p->dirs[index];
    const char *state_dir = slot_state_dir(p->disks, dir);

    if (state_dir != NULL)
        return dir_fail(p->request->why, DFS_EBUSY, "data directory '%s' cannot be removed without a restart: the master or a "
                        "gateway uses '%s'", dir->dir_as_given, state_dir);
    int rc = check_contents(p, index);
    if (rc != 0 || p->request->is_dry_run)
        return rc;
    store_dir_fence(p->disks->deps.store, index, true);
    p->fenced[index] = true;
    return check_contents(p, index);
}

static bool is_free(const struct plan *p, uint32_t index, uint32_t chosen)
{
    for (uint32_t i = 0; i < chosen; i++)
        if (p->added_slots[i] == index)
            return false;
    return index >= p->dir_count || (p->dirs[index].state == DIR_CLOSED && !p->dirs[index].awaited);
}

static int choose_slot(struct plan *p, uint32_t n)
{
    const char *path = p->added[n].path;
    char resolved[PATH_MAX];
    uint32_t index = 0;

    if (!path_resolve(path, resolved))
        resolved[0] = '\0';
    for (const struct location_info *dir = p->dirs; dir < p->dirs + p->dir_count; dir++)
        if ((dir->state == DIR_CLOSING || dir->awaited) && strcmp(dir->dir, resolved) == 0)
            return dir_fail(p->request->why, DFS_EBUSY, "data directory '%s' cannot be added yet: %s", path,
                            dir->awaited ? "its disk is being replaced" : "files on the disk that was there are still in use");
    while (index < STORE_LOCATIONS_MAX && !is_free(p, index, n))
        index++;
    if (index == STORE_LOCATIONS_MAX)
        return dir_fail(p->request->why, DFS_ENOSPC, "data directory '%s' cannot be added before another one has been removed",
                        path);
    p->added_slots[n] = index;
    return 0;
}

/* ---- the changes ---- */

static int add(struct plan *p, uint32_t n, struct disk_location *loc)
{
    struct slot *slot = &p->disks->slots[p->added_slots[n]];

    slot->listed = NULL;
    slot->record.is_displaced = false;
    return slot_fill(p->disks, p->added_slots[n], loc, &p->added[n], p->request->why);
}

static int add_all(struct plan *p)
{
    struct disk_location *opened[STORE_LOCATIONS_MAX];
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < p->added_count; i++)
        rc = choose_slot(p, i);
    if (rc != 0)
        return rc;
    if (p->request->is_dry_run)
        return slots_check(p->disks, p->added, p->added_count, p->request->why);
    rc = slots_open(p->disks, p->added, p->added_count, opened, p->request->why);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < p->added_count; i++) {
        if (rc == 0)
            rc = add(p, i, opened[i]);
        else
            store_dir_discard(opened[i]);
    }
    return rc;
}

static void run_reload(struct work *w)
{
    struct dir_reload *r = CONTAINER_OF(w, struct dir_reload, work);
    struct store *store = r->disks->deps.store;
    struct plan p = {.disks = r->disks, .request = r, .dir_count = store_location_count(store)};
    int rc = 0;

    for (uint32_t i = 0; i < p.dir_count; i++)
        store_location_info(store, i, &p.dirs[i]);
    compare(&p);
    for (uint32_t i = 0; rc == 0 && i < p.dir_count; i++)
        if (!p.kept[i] && !p.dirs[i].released)
            rc = check_removal(&p, i);
    if (rc == 0)
        rc = add_all(&p);
    if (r->is_dry_run)
        return;
    for (uint32_t i = 0; i < p.dir_count; i++) {
        if (rc == 0 && p.fenced[i] && slot_release(p.disks, i) != 0)
            rc = dir_fail(r->why, DFS_ENOMEM, "out of memory");
        if (rc != 0 && p.fenced[i])
            store_dir_fence(store, i, false);
        if (rc == 0 && !p.kept[i] && p.dirs[i].awaited)
            (void)slot_set_replacement(p.disks, i, NULL);
    }
    if (rc == 0) /* the records of the directories that were removed */
        r->disks->watching = r->disks->unsaved = true;
    if (rc == 0 && !p.skips_journal_dir)
        store_clear_journal_dir_error(store);
}

static void done_reload(struct work *w)
{
    struct dir_reload *r = CONTAINER_OF(w, struct dir_reload, work);

    r->done(r);
}

void disks_reload(struct disks *d, struct dir_reload *r)
{
    r->disks = d;
    r->why[0] = '\0';
    r->keeps_max = r->keeps_disk_type = r->keeps_min_free = false;
    r->work = (struct work){.loop = r->loop, .run = run_reload, .done = done_reload};
    if (slots_submit(d, &r->work))
        return;
    (void)dir_fail(r->why, DFS_EUNAVAILABLE, "the server is stopping");
    r->done(r);
}
