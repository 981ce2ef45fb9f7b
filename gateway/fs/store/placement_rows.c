/* A change replaces the Placement of a row as a whole, so a different pointer means that the row must be written. */
#include "gateway/fs/store/placement_rows.h"

#include "gateway/fs/store/subvolume_rows.h"

int fs_placement_load(struct fs_txn *t, uint64_t subvolume, const Fs__Subvolume **out)
{
    struct fs_subvolume *s;

    *out = NULL;
    if (subvolume == 0 || !fs_has_collections(t))
        return 0;
    int rc = fs_subvolume_load(t, subvolume, &s);

    if (rc == 0)
        *out = s->row;
    return rc == ENOENT ? 0 : rc;
}

/* ---- changes ---- */

/* Lists the collections of `old` as earlier ones.  The oldest is forgotten if there are too many. */
static int list_earlier(struct fs_txn *t, const Fs__Placement *old, Fs__Placement *next)
{
    char **names = arena_array(&t->arena, old->n_earlier + 1, sizeof *names);
    size_t count = 0;

    if (names == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < old->n_earlier; i++)
        if (strcmp(old->earlier[i], old->collection) != 0)
            names[count++] = old->earlier[i];
    names[count++] = old->collection;
    next->n_earlier = min_u64(count, FS_EARLIER_COLLECTIONS_MAX);
    next->earlier = names + count - next->n_earlier;
    return 0;
}

int fs_placement_change(struct fs_txn *t, const char *name, const Fs__Counters *c, Fs__Placement **placement)
{
    const Fs__Placement *old = *placement != NULL ? *placement : FS_MESSAGE(Placement, placement, .collection = (char *)"");

    if (!fs_is_valid_collection(name))
        return EINVAL;
    if (strcmp(name, old->collection) == 0)
        return 0;
    Fs__Placement *next = FS_NEW(t, placement);

    if (next == NULL)
        return DFS_ENOMEM;
    next->collection = (char *)name;
    *placement = next;
    if (c->files + c->trash_files != 0 || c->bytes != 0) { /* the parts of an upload belong to no file */
        int rc = list_earlier(t, old, next);

        if (rc != 0)
            return rc;
        next->since = map_born(t->rows.map);
    }
    t->system->has_collections = true;
    return fs_txn_save_system(t);
}

int fs_placement_create(struct fs_txn *t, const char *name, Fs__Placement **placement)
{
    return fs_placement_change(t, name, FS_MESSAGE(Counters, counters), placement);
}

/* ---- results ---- */

static int find_current(struct fs_txn *t, uint64_t subvolume, char **out)
{
    const Fs__Subvolume *row;
    int rc = fs_placement_load(t, subvolume, &row);

    if (rc == 0)
        *out = (char *)fs_current_collection(t->system, row);
    return rc;
}

int fs_serve_get_collection(struct fs_txn *t)
{
    struct fs_subvolume *s;
    int rc = fs_subvolume_load(t, t->call->get_collection->subvolume, &s);

    if (rc == 0)
        t->result.collection = (char *)fs_current_collection(t->system, s->row);
    return rc;
}

int fs_placement_respond(struct fs_txn *t)
{
    if (!fs_has_collections(t) || t->result.n_inodes == 0 || !S_ISREG(t->result.inodes[0]->mode))
        return 0;
    return find_current(t, t->result.inodes[0]->subvolume, &t->result.collection);
}

int fs_placement_add_to_permit(struct fs_txn *t, Fs__Key *permit)
{
    permit->writes_by_subvolume = permit->subvolume == 0 && fs_has_collections(t);
    return find_current(t, permit->subvolume, &permit->collection);
}
