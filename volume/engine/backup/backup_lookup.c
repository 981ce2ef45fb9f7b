/* Loads the live keys of a volume when it is first asked about. */
#include "volume/engine/backup/backup_lookup.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "volume/engine/backup/live_records.h"

struct live_keys {
    uint64_t *v; /* sorted */
    size_t count;
    bool is_loaded, is_used;
};

static int take_keys(struct live_records *r, struct live_keys *keys)
{
    int rc = live_records_mark(r, &(struct volume_state){.rows = r->count}, 1);

    if (rc != 0)
        return rc;
    keys->v = calloc(r->needed_rows + 1, sizeof *keys->v);
    if (keys->v == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < r->count; i++)
        if (r->is_needed[i])
            keys->v[keys->count++] = r->rows[i].key;
    qsort(keys->v, keys->count, sizeof *keys->v, order_by_u64);
    return 0;
}

/* A volume that cannot be read has no needles. */
static int load_keys(struct backup_lookup *l, size_t index)
{
    struct live_records r;
    int rc = live_records_open(&r, l->dir, &l->dir->volumes[index]);

    if (rc == 0)
        rc = take_keys(&r, &l->keys[index]);
    live_records_close(&r);
    if (rc == DFS_ENOMEM)
        return rc;
    l->keys[index].is_loaded = true;
    return 0;
}

int backup_lookup_find(struct backup_lookup *l, const struct fid *fid)
{
    const struct backup_dir *s = l->dir;
    size_t first = lower_bound_u32(s->volumes, sizeof *s->volumes, (uint32_t)s->count, fid->volume_id);

    if (l->keys == NULL)
        l->keys = calloc(s->count + 1, sizeof *l->keys);
    if (l->keys == NULL)
        return DFS_ENOMEM;
    for (size_t i = first; i < s->count && s->volumes[i].id == fid->volume_id; i++) {
        struct live_keys *keys = &l->keys[i];

        if (!keys->is_loaded && load_keys(l, i) != 0)
            return DFS_ENOMEM;
        if (keys->count == 0 || bsearch(&fid->key, keys->v, keys->count, sizeof *keys->v, order_by_u64) == NULL)
            continue;
        keys->is_used = true;
        return s->volumes[i].state == VOLUME_GONE ? DFS_ENOVOLUME : 0;
    }
    return DFS_ENOTFOUND;
}

bool backup_lookup_has_used(const struct backup_lookup *l, size_t index)
{
    return l->keys != NULL && l->keys[index].is_used;
}

void backup_lookup_release(struct backup_lookup *l)
{
    for (size_t i = 0; l->keys != NULL && i < l->dir->count; i++)
        free(l->keys[i].v);
    free(l->keys);
    l->keys = NULL;
}
