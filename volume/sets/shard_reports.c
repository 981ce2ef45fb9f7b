/* Compares the store's shard files with what the leader has been told. */
#include "volume/sets/shard_reports.h"

#include <stdlib.h>

#include "needle/err.h"

#define STATE(name) DFS_PB__SHARD_STATE__SHARD_STATE_##name

/* A damaged file may name any volume, so its shard set decides.  A whole one that names another is not that shard. */
static void describe_locked(const struct shard_tasks *tasks, const struct shard_file_info *f, DfsPb__ShardReport *out)
{
    const struct known_shard_set *set = shard_table_find(&tasks->table->shards, f->place.set_id);
    bool whole = f->state == SHARD_FILE_WHOLE && (set == NULL || set->deleted || set->volume_id == f->volume_id);
    dfs_pb__shard_report__init(out);
    out->shard_set_id = f->place.set_id;
    out->shard = f->place.index;
    out->dir_index = f->place.dir_index;
    out->state = !whole ? STATE(UNUSABLE) : f->bad_blocks > 0 ? STATE(CORRUPT_BLOCKS) : STATE(INTACT);
    out->volume_id = whole ? f->volume_id : set != NULL ? set->volume_id : 0;
    out->data_shards = f->data_shards;
    out->parity_shards = f->parity_shards;
    out->shard_bytes = whole ? f->shard_bytes : f->file_bytes;
    out->corrupt_blocks = f->bad_blocks;
    out->offline = !f->available;
    if (set != NULL && known_shard_set_names(set, f->place.index, f->place.dir_index, DFS_PB__HOLDER_ROLE__HOLDER_ROLE_ADMITTED) &&
        !shard_tasks_is_removing_locked(tasks, f->place))
        out->kept_generation = set->generation;
}

static int order(const DfsPb__ShardReport *a, const DfsPb__ShardReport *b)
{
    if (a->dir_index != b->dir_index)
        return a->dir_index < b->dir_index ? -1 : 1;
    if (a->shard_set_id != b->shard_set_id)
        return a->shard_set_id < b->shard_set_id ? -1 : 1;
    return (a->shard > b->shard) - (a->shard < b->shard);
}

static bool differ(const DfsPb__ShardReport *a, const DfsPb__ShardReport *b)
{
    return a->state != b->state || a->volume_id != b->volume_id || a->shard_bytes != b->shard_bytes ||
           a->corrupt_blocks != b->corrupt_blocks || a->offline != b->offline || a->kept_generation != b->kept_generation;
}

/* The leader files reports by volume, so a file that changes its volume is first reported as gone. */
static void find_changes(struct shard_reports *r, DfsPb__ShardReport *now, uint32_t count)
{
    for (uint32_t was = 0, is = 0; was < r->told_count || is < count;) {
        int side = was == r->told_count ? 1 : is == count ? -1 : order(&r->told[was], &now[is]);
        if (side < 0 || (side == 0 && r->told[was].volume_id != now[is].volume_id)) {
            r->told[was].state = STATE(GONE);
            r->changes[r->change_count++] = &r->told[was];
        }
        if (side > 0 || (side == 0 && differ(&r->told[was], &now[is])))
            r->changes[r->change_count++] = &now[is];
        was += side <= 0;
        is += side >= 0;
    }
}

static void drop_changes(struct shard_reports *r)
{
    free(r->changes);
    free(r->told_before);
    r->changes = NULL;
    r->told_before = NULL;
    r->change_count = 0;
}

int shard_reports_collect(struct shard_reports *r, const struct shard_tasks *tasks, bool thorough)
{
    struct replica_table *t = tasks->table;
    uint64_t version = store_shards_version(t->store);
    bool loaded = store_shards_loaded(t->store);
    struct shard_file_info *files = NULL;
    uint32_t count = 0;
    drop_changes(r);
    if (!thorough && version == r->version && loaded == r->complete)
        return 0;
    int rc = store_shards_list(t->store, SHARD_ANY_DIR, &files, &count);
    DfsPb__ShardReport *now = calloc((size_t)count + 1, sizeof *now);
    r->changes = calloc((size_t)count + r->told_count + 1, sizeof *r->changes);
    if (rc != 0 || now == NULL || r->changes == NULL) {
        free(files);
        free(now);
        return DFS_ENOMEM;
    }
    pthread_mutex_lock(&t->lock);
    for (uint32_t i = 0; i < count; i++)
        describe_locked(tasks, &files[i], &now[i]);
    pthread_mutex_unlock(&t->lock);
    free(files);
    find_changes(r, now, count);
    r->told_before = r->told;
    r->told = now;
    r->told_count = count;
    r->version = version;
    r->complete = loaded;
    return 0;
}

void shard_reports_reset(struct shard_reports *r)
{
    drop_changes(r);
    free(r->told);
    *r = (struct shard_reports){.complete = false};
}
