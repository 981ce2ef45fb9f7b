/* Loads the live keys among the last entries of an index, and those of more entries when it misses a key. */
#include "volume/backup/backup_lookup.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "volume/backup/live_records.h"

#define FIRST_TAIL_ROWS 4096u
#define TAIL_GROWTH     16u

struct live_keys {
    uint64_t *v; /* sorted */
    size_t count;
    uint64_t tail_rows; /* that were read for them */
    bool is_complete, is_used;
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

static uint64_t start_of_tail(const struct backup_volume *volume, uint64_t tail_rows)
{
    if (volume->offset_width != 4 && volume->offset_width != 5)
        return 0;
    uint64_t row_bytes = idx_row_bytes((unsigned)volume->offset_width);
    uint64_t rows = volume->bytes[ARRIVAL_IDX] / row_bytes;

    return (rows - min_u64(rows, tail_rows)) * row_bytes;
}

/* A volume that cannot be read has no needles. */
static int load_more_keys(struct backup_lookup *l, size_t index)
{
    const struct backup_volume *volume = &l->dir->volumes[index];
    struct live_keys *keys = &l->keys[index];
    uint64_t tail_rows = max_u64(FIRST_TAIL_ROWS, keys->tail_rows * TAIL_GROWTH);
    uint64_t start = start_of_tail(volume, tail_rows);
    struct live_records r;

    free(keys->v);
    *keys = (struct live_keys){.is_used = keys->is_used};
    int rc = live_records_open_tail(&r, l->dir, volume, start, 0);
    if (rc == 0)
        rc = take_keys(&r, keys);
    live_records_close(&r);
    if (rc == DFS_ENOMEM)
        return rc;
    keys->tail_rows = tail_rows;
    keys->is_complete = start == 0 || rc != 0;
    return 0;
}

static int find_in_volume(struct backup_lookup *l, size_t index, uint64_t key)
{
    struct live_keys *keys = &l->keys[index];

    while (keys->count == 0 || bsearch(&key, keys->v, keys->count, sizeof *keys->v, order_by_u64) == NULL) {
        int rc = keys->is_complete ? DFS_ENOTFOUND : load_more_keys(l, index);

        if (rc != 0)
            return rc;
    }
    keys->is_used = true;
    return l->dir->volumes[index].state == VOLUME_GONE ? DFS_ENOVOLUME : 0;
}

static size_t first_with_id(const struct backup_dir *backup, uint32_t volume_id)
{
    return lower_bound_u32(backup->volumes, sizeof *backup->volumes, (uint32_t)backup->count, volume_id);
}

static bool has_id_at(const struct backup_dir *backup, size_t index, uint32_t volume_id)
{
    return index < backup->count && backup->volumes[index].id == volume_id;
}

int backup_lookup_find(struct backup_lookup *l, const struct fid *fid)
{
    const struct backup_dir *backup = l->dir;
    int rc = DFS_ENOTFOUND;

    if (l->keys == NULL)
        l->keys = calloc(backup->count + 1, sizeof *l->keys);
    if (l->keys == NULL)
        return DFS_ENOMEM;
    for (size_t i = first_with_id(backup, fid->volume_id); has_id_at(backup, i, fid->volume_id) && rc == DFS_ENOTFOUND; i++)
        rc = find_in_volume(l, i, fid->key);
    return rc;
}

static const struct backup_volume *find_markable(const struct backup_dir *backup, uint32_t volume_id)
{
    size_t at = first_with_id(backup, volume_id);

    if (!has_id_at(backup, at, volume_id) || has_id_at(backup, at + 1, volume_id))
        return NULL;
    const struct backup_volume *volume = &backup->volumes[at];
    return volume->state == VOLUME_CURRENT && volume->has_crc != 0 && volume->bytes[ARRIVAL_DAT] != 0 ? volume : NULL;
}

bool backup_lookup_mark(const struct backup_lookup *l, uint32_t volume_id, struct index_mark *out)
{
    const struct backup_volume *volume = find_markable(l->dir, volume_id);

    if (volume == NULL)
        return false;
    *out =
        (struct index_mark){.volume_id = volume_id, .crc = (uint32_t)volume->crc[ARRIVAL_IDX], .bytes = volume->bytes[ARRIVAL_IDX]};
    return true;
}

/* The mark's CRC, continued over the later entries, gives that of the whole index only if that begins with the marked entries. */
int backup_lookup_list_deleted(const struct backup_lookup *l, const struct index_mark *mark, struct key_runs *out)
{
    const struct backup_volume *volume = find_markable(l->dir, mark->volume_id);
    struct live_records r;

    if (volume == NULL)
        return DFS_ESTALE;
    int rc = live_records_open_tail(&r, l->dir, volume, mark->bytes, mark->crc);
    if (rc == 0 && r.is_index_changed)
        rc = DFS_ESTALE;
    for (size_t i = 0; i < r.count && rc == 0; i++)
        if (idx_row_deletes(&r.rows[i]))
            rc = key_runs_add(out, &(struct fid){.volume_id = volume->id, .key = r.rows[i].key}, 1);
    live_records_close(&r);
    return rc;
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
