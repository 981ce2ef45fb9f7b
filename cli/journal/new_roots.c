/* Prepares and stores the roots that a restore or a rebuild registers. */
#include "cli/journal/new_roots.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"

/* A clone without a pin was never registered, unless it has been used; a backup can also miss the parent of a new clone.  Dropping
 * one clone may orphan another, so the search then starts over. */
void new_roots_drop_orphans(struct saved_journals *roots, bool is_restore)
{
    for (uint32_t i = 0; i < roots->count;) {
        struct journal_root *root = &roots->roots[i++];

        if (root->is_removed || !saved_journals_lack_parent(roots, root) || (!is_restore && root->version != 0))
            continue;
        printf("Skipped %s, a clone %s.\n", journal_label(root->name, root->id).text,
               is_restore ? "whose parent is not in the backup" : "that was being created");
        journal_root_release(root);
        *root = roots->roots[--roots->count];
        i = 0;
    }
}

/* An interrupted `dfs nbd create` can leave a root with a name that another disk has. */
static void make_name_unique(const struct saved_journals *roots, struct journal_root *root)
{
    for (uint32_t i = 0; i < roots->count && !root->is_removed; i++) {
        const struct journal_root *other = &roots->roots[i];

        if (other == root || other->is_removed || strcmp(other->name, root->name) != 0 || other->version < root->version)
            continue;
        snprintf(root->name, sizeof root->name, "%.80s-%016" PRIx64, other->name, root->id);
        printf("Two journals are named '%s'. The one with fewer commits is now named '%s'.\n", other->name, root->name);
    }
}

void new_roots_make_names_unique(struct saved_journals *roots)
{
    for (uint32_t i = 0; i < roots->count; i++)
        make_name_unique(roots, &roots->roots[i]);
}

/* Sets *is_whole to whether the backup has all that the pin keeps.  Its other needles belong to the restored checkpoint. */
static int probe_pin(const struct journal_root *root, struct journal_pin *pin, const struct needle_access *access, bool *is_whole)
{
    struct fid_list needles = {0};
    int rc = fid_list_add(&needles, pin->manifest.fid, 1);

    if (rc == 0)
        rc = root_list_pinned(root, &(struct journal_pins){pin, 1}, &needles);
    if (rc == 0)
        rc = access->probe(access->arg, root, &needles, is_whole);
    free(needles.v);
    return rc;
}

/* The same for all snapshots together, because thousands of them may keep the same needles. */
static int probe_snapshots(const struct journal_root *root, const struct needle_access *access, bool *are_whole)
{
    struct fid_list needles = {0};
    int rc = root_list_snapshots(root, &needles);

    for (uint32_t i = 0; i < root->pins.count && rc == 0; i++)
        if (pin_is_snapshot(root->pins.v[i].name))
            rc = fid_list_add(&needles, root->pins.v[i].manifest.fid, 1);
    if (rc == 0 && needles.count > 0)
        rc = access->probe(access->arg, root, &needles, are_whole);
    free(needles.v);
    return rc;
}

/* A snapshot that was removed after the backup had pinned its disk may have lost needles before they were copied.  The trash is
 * not restored. */
int new_root_restore(const struct saved_journals *roots, struct journal_root *root, const struct needle_access *access)
{
    bool are_whole = false;
    int rc = root->is_removed ? 0 : probe_snapshots(root, access, &are_whole);

    root->epoch = restored_epoch(root);
    root->plans.summary.review_s = 0; /* the saved state may lack the newest snapshots */
    for (uint32_t i = root->pins.count; i-- > 0 && rc == 0;) {
        struct journal_pin *pin = &root->pins.v[i];
        uint64_t clone_id;
        bool keep = false;

        if (clone_pin_parse(pin->name, &clone_id))
            keep = saved_journals_find(roots, clone_id) != NULL;
        else if (are_whole)
            keep = pin_is_snapshot(pin->name);
        else if (pin_is_snapshot(pin->name) && !root->is_removed && (rc = probe_pin(root, pin, access, &keep)) == 0 && !keep)
            printf("Snapshot '%s@%s' is not restored, because the backup has only a part of it.\n", root->name, pin->name);
        if (!keep)
            root_drop_pin(root, i);
    }
    return rc;
}

/* Moves the dead runs of a saved root, which may be too many for a root, to dead lists. */
static int store_dead_lists(struct journal_root *root, const struct needle_access *access)
{
    struct dead_lists *lists = &root->lists;
    int rc = 0;

    free(lists->v);
    lists->cap = root->dead.count / DEAD_LIST_RUNS_MAX + 1;
    lists->v = calloc(lists->cap, sizeof *lists->v);
    if (lists->v == NULL)
        return DFS_ENOMEM;
    root->usage.pins = root->pins.count;
    root->usage.pinned_bytes = 0;
    for (uint32_t at = 0; at < root->dead.count && rc == 0; at += DEAD_LIST_RUNS_MAX) {
        uint32_t count = (uint32_t)min_u64(root->dead.count - at, DEAD_LIST_RUNS_MAX);
        struct dead_list *list = &lists->v[lists->count++];
        struct bytes needle = BYTES_NONE;

        for (uint32_t i = at; i < at + count; i++)
            list->pinned_bytes += journal_pins_keep(&root->pins, &root->dead.v[i]) ? root->dead.v[i].bytes : 0;
        root->usage.pinned_bytes += list->pinned_bytes;
        rc = dead_list_encode(root, root->dead.v + at, count, &needle);
        if (rc == 0)
            rc = access->store(access->arg, root, &needle, &list->fid);
    }
    root->dead.count = 0;
    return rc;
}

int new_root_store(struct journal_root *root, bool is_saved, const struct needle_access *access, struct journal_register *out)
{
    struct bytes needle = BYTES_NONE;
    int rc = is_saved ? store_dead_lists(root, access) : 0;

    if (rc == 0 && is_saved && root->pins.count > 0 && (rc = journal_pins_encode(root, &root->pins, &needle)) == 0)
        rc = access->store(access->arg, root, &needle, &root->pin_table);
    *out = (struct journal_register){
        .id = root->id, .kind = root->kind, .epoch = root->epoch, .version = root->version, .usage = root->usage};
    register_set_collections(out, root->collection, root->earlier_collections);
    out->plans = root->plans.summary;
    if (!root->is_removed)
        memcpy(out->name, root->name, sizeof out->name);
    if (rc == 0 && (rc = journal_root_encode(root, &needle)) == 0)
        rc = access->store(access->arg, root, &needle, &out->root);
    return rc;
}
