/* Finds what another process has done to a volume's files outside the bytes that a pass reads: an .idx that was removed or
 * replaced, and bytes that were appended to either file.  The next opening would believe those, and an appended tombstone would
 * delete a file.  Only the writer knows where the files should end, so all of this runs on its thread. */
#include <string.h>

#include "needle/err.h"
#include "net/sys/file_cache.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/open/volume_cut.h"
#include "volume/engine/records/file_check.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/scrub/scrub_run.h"

#define TAIL_BYTES 512u

/* Ignores zeros: the writer may have left them, and opening never mistakes them for records. */
static uint64_t appended_to_dat(const struct volume *v, const struct volume_gen *g)
{
    static const uint8_t zeros[TAIL_BYTES];
    uint64_t end = max_u64(v->append_pos, v->appends.zero_end), size;
    uint8_t tail[TAIL_BYTES];

    if (disk_size(g->fd, &size) != 0 || size <= end)
        return 0;
    size_t n = (size_t)min_u64(sizeof tail, size - end);

    return volume_gen_read(g, tail, n, size - n) == 0 && memcmp(tail, zeros, n) != 0 ? size - end : 0;
}

static int find_changes(struct volume *v, void *arg)
{
    const unsigned ends_unknown = VOLUME_DAMAGED | VOLUME_FLUSH_FAILED | VOLUME_OFFLINE;
    const struct volume_gen *g = volume_gen_peek(v);
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct file_changes *out = arg;
    struct stat own, named;

    *out = (struct file_changes){0};
    if (g == NULL || v->idx_fd < 0 || atomic_load(&v->swapping) || (atomic_load(&v->no_write) & ends_unknown) != 0)
        return 0;
    int rc = disk_fstat(v->idx_fd, &own);

    if (rc != 0) {
        out->idx_replaced = file_cache_lost_file(rc);
        return 0;
    }
    rc = disk_stat(volume_path(v, ".idx", path), &named);
    out->idx_replaced = rc == DFS_ENOTFOUND || (rc == 0 && (named.st_dev != own.st_dev || named.st_ino != own.st_ino));
    out->idx_truncated = (uint64_t)own.st_size < v->idx_bytes;
    if (!out->idx_truncated && !v->idx_behind) /* a failed write may have left some of its entries */
        out->idx_appended = (uint64_t)own.st_size - v->idx_bytes;
    if (!v->repair_put_off && v->appends.flight_count == 0)
        out->dat_appended = appended_to_dat(v, g);
    return 0;
}

int scrub_find_changes(struct volume *v, struct file_changes *out)
{
    return volume_try_on_writer(v, find_changes, out);
}

/* The bytes may be records that a second writer has acknowledged, so they are truncated only when all of them have been saved. */
static int truncate_dat(struct volume *v, struct volume_gen *g)
{
    uint64_t size = 0, size_after = 0;
    int rc = disk_size(g->fd, &size);

    if (rc == 0 && (size <= v->append_pos || size - v->append_pos > volume_cut_room(v, atomic_load(&v->cut_bytes))))
        return size <= v->append_pos ? DFS_ESTALE : DFS_ENOSPC;
    if (rc == 0)
        rc = volume_cut_save(v, g->fd, v->append_pos, size);
    if (rc == 0)
        rc = disk_size(g->fd, &size_after);
    if (rc == 0)
        rc = size_after == size ? volume_cut(v, g->fd, v->append_pos) : DFS_EBUSY;
    return rc != 0 ? rc : volume_gen_sync_or_mark(g);
}

static int remove_appended(struct volume *v, void *arg)
{
    const struct volume_gen *g = volume_gen_peek(v);
    struct file_changes changes;
    int rc = 0;

    if (g != arg)
        return DFS_ESTALE;
    (void)find_changes(v, &changes);
    (void)volume_file_check_open(v, g, v->append_pos, false);
    if ((atomic_load(&v->no_write) & (VOLUME_PROTECTED | VOLUME_OFFLINE)) != 0)
        return DFS_EREADONLY;
    if (changes.dat_appended > 0)
        rc = truncate_dat(v, arg);
    if (rc == 0 && changes.idx_appended > 0) {
        rc = disk_truncate(v->idx_fd, v->idx_bytes);
        if (rc == 0 && (rc = disk_datasync(v->idx_fd)) != 0)
            volume_flush_failed(v, "cannot sync '%s.idx': %s", v->base, dfs_err_text(rc));
    }
    return rc;
}

int scrub_remove_appended(struct scrub_run *r)
{
    return volume_on_writer(r->volume, remove_appended, r->gen);
}

bool store_files_changed(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    struct file_changes c;
    bool open = v != NULL && (atomic_load(&v->no_write) & (VOLUME_LOADING | VOLUME_BROKEN)) == 0;
    bool known = open && scrub_find_changes(v, &c) == 0;

    volume_unref(v);
    return known && (c.idx_replaced || c.idx_truncated || c.idx_appended > 0 || c.dat_appended > 0);
}
