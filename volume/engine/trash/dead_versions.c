/* Scans a volume's index for overwritten and deleted versions, and reads when each was written and replaced. */
#include "volume/engine/trash/dead_versions.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/hole.h"
#include "net/sys/file_system.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/store_space.h"

/* Non-live entries per partition of the keys. Adjacent keys stay together, because they are adjacent in the file. */
#define PARTITION_ENTRIES    (1u << 18)
#define NEIGHBOUR_BITS 10
#define CANCEL_CHECK_ENTRIES 1024u

struct scan {
    struct replica_view *view;
    const struct version_list *keys;
    uint64_t since_ns, partition, partitions;
    uint64_t recent_pos; /* all records before this offset are older than since_ns */
    uint64_t row, recent_entry;
    struct version_reader successors; /* a second reader, because successors are elsewhere in the file */
    struct version_list list;
};

/* Until the records are read, their offsets serve as their times. */
static int add_entry(struct scan *s, const struct idx_row *row)
{
    uint64_t pos = needle_offset_bytes(row->offset);

    return version_list_add(
        &s->list, &(struct file_version){.key = row->key, .written_ns = pos, .pos = pos, .size = row->size, .kind = VERSION_DEAD});
}

static int collect(void *arg, const struct idx_row *row)
{
    struct scan *s = arg;
    struct idx_row live;

    if (s->row++ >= s->recent_entry)
        s->recent_pos = min_u64(s->recent_pos, needle_offset_bytes(row->offset));
    if (row->key == 0 || row->offset.units8 == 0 || rand_mix64(row->key >> NEIGHBOUR_BITS) % s->partitions != s->partition ||
        (s->keys != NULL && version_list_of_key(s->keys, row->key).count == 0))
        return 0;
    int rc = replica_view_find(s->view, row->key, &live);
    if (rc == 0 && live.offset.units8 == row->offset.units8)
        return 0;
    if (rc == 0)
        rc = add_entry(s, &live);
    return rc == 0 || rc == DFS_ENOTFOUND ? add_entry(s, row) : rc;
}

static struct idx_row entry_of(const struct file_version *file)
{
    return (struct idx_row){file->key, needle_offset_of(file->pos), file->size};
}

/* The hole that an in-place vacuum has yet to fill is not a punched record. */
static bool is_punched(const struct replica_view *view, const struct file_version *file)
{
    struct needle_hole hole = needle_hole_of(file->pos, file->size);

    if (!collection_may_have_holes(volume_role(view->volume)) || hole.bytes == 0)
        return false;
    if (volume_gen_has_stub(view->gen, needle_offset_of(file->pos)) || deferred_covers(view->gen->deferred, file->pos))
        return false;
    int fd = view->gen->fd;
    uint64_t unit_bytes = disk_hole_unit_bytes(fd);
    struct file_range range = {hole.pos, hole.bytes};

    if (!file_range_is_punched(fd, range, unit_bytes))
        return false;
    struct file_range units = file_range_freed(range, unit_bytes);
    uint64_t units_end = units.pos + units.bytes;

    if (units.bytes == 0)
        return true;
    /* Compression makes holes of zeros too, so the partial blocks at both ends must confirm it. */
    return file_range_is_zero(fd, (struct file_range){hole.pos, units.pos - hole.pos}) &&
           file_range_is_zero(fd, (struct file_range){units_end, hole.pos + hole.bytes - units_end});
}

/* Skips a version that was replaced by an older one (it was never acknowledged) or by one with the same time (it was damaged). */
static bool read_dead_version(struct scan *s, struct file_version *file, const struct file_version *next)
{
    struct idx_row row = entry_of(file), next_entry = entry_of(next);
    struct version_id id, successor;

    if (file->key != next->key || file->pos == next->pos || next->pos < s->recent_pos || idx_row_deletes(&row))
        return false;
    if (is_punched(s->view, file))
        return false;
    if (version_read(&s->successors, &next_entry, &successor) != 0 || successor.time_ns < s->since_ns ||
        version_read(&s->view->reader, &row, &id) != 0)
        return false;
    *file = (struct file_version){file->key,  id.time_ns,  successor.time_ns, s->view->gen->revision, file->pos, id.cookie,
                               id.size, id.checksum, VERSION_DEAD};
    return id.time_ns < successor.time_ns;
}

static int scan_partition(struct scan *s, int (*fn)(void *arg, struct version_list *dead), void *arg)
{
    struct version_list *l = &s->list;

    s->row = l->count = 0;
    int rc = replica_view_each_entry(s->view, 0, s->view->entry_count, collect, s);
    version_list_sort(l);
    for (size_t i = 0; i < l->count && rc == 0; i++) {
        if (i + 1 == l->count || !read_dead_version(s, &l->v[i], &l->v[i + 1]))
            l->v[i].kind = VERSION_NONE;
        rc = (i + 1) % CANCEL_CHECK_ENTRIES == 0 ? fn(arg, &(struct version_list){0}) : replica_access_error(s->view->volume);
    }
    version_list_sort(l);
    return rc == 0 ? fn(arg, l) : rc;
}

int dead_versions_each(struct replica_view *view, uint64_t since_ns, const struct version_list *keys,
                       int (*fn)(void *arg, struct version_list *dead), void *arg)
{
    struct scan s = {.view = view, .keys = keys, .since_ns = since_ns, .recent_pos = UINT64_MAX, .successors.gen = view->gen};
    struct needle_map_stats stats;
    int rc = 0;

    s.recent_entry = since_ns == 0 ? 0 : replica_view_entry_after(view, since_ns - 1);
    if (view->gen->version != NEEDLE_V3 || s.recent_entry >= view->entry_count)
        return 0;
    needle_map_stats(view->gen->map, &stats);
    s.partitions = keys != NULL ? 1 : 1 + (view->entry_count - min_u64(view->entry_count, stats.live_count)) / PARTITION_ENTRIES;
    for (; s.partition < s.partitions && rc == 0; s.partition++)
        rc = scan_partition(&s, fn, arg);
    version_reader_release(&s.successors);
    free(s.list.v);
    return rc;
}
