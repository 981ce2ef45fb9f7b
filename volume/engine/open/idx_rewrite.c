/* An .idx written anew beside the old one, then put in its place. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/open/volume_load.h"

#define NEW_SUFFIX ".idx.new"
/* The rows nobody could read. */
#define UNREADABLE_SUFFIX ".idx.unreadable"

/* The next opening checks entries beyond the checkpoint against the .dat, so a crash may tear them. */
static bool prefers_in_place(const struct load *l)
{
    struct disk_space space;

    if (!load_has_ckp(l) || l->width != l->width_out || l->idx_fd < 0)
        return false;
    return atomic_load(&l->v->reopen_free_bytes) != 0 ||
           (disk_space(l->v->location->dir, &space) == 0 && space.free_bytes / 2 < l->idx_bytes);
}

int idx_rewrite_open(struct load *l, struct idx_rewrite *w)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc;

    *w = (struct idx_rewrite){.load = l, .fd = -1, .is_in_place = prefers_in_place(l)};
    w->buf = malloc(IDX_PIECE_BYTES);
    if (w->buf == NULL)
        return DFS_ENOMEM;
    if (w->is_in_place)
        return 0;
    (void)snprintf(path, sizeof path, "%s" NEW_SUFFIX, l->v->base);
    rc = disk_open(path, O_RDWR | O_CREAT | O_TRUNC, &w->fd);
    if (rc != 0) {
        l->lacks_room |= rc == DFS_ENOSPC;
        log_error("cannot create '%s': %s", path, strerror(errno));
        free(w->buf);
        w->buf = NULL;
    }
    return rc;
}

static int add_to_tail(struct idx_rewrite *w)
{
    size_t at = (size_t)(w->bytes - w->load->ckp.idx_bytes);

    if (!ARRAY_RESERVE(w->tail, w->tail_cap, at + w->buf_n + 1))
        return DFS_ENOMEM;
    memcpy(w->tail + at, w->buf, w->buf_n);
    return 0;
}

static int flush(struct idx_rewrite *w)
{
    int rc = w->is_in_place ? add_to_tail(w) : disk_write(w->fd, w->buf, w->buf_n, w->bytes);

    if (rc != 0) {
        w->load->lacks_room |= rc == DFS_ENOSPC;
        log_error("cannot write '%s" NEW_SUFFIX "': %s", w->load->v->base, strerror(errno));
        return rc;
    }
    w->crc = crc32c(w->crc, w->buf, w->buf_n);
    w->bytes += w->buf_n;
    w->buf_n = 0;
    return 0;
}

int idx_rewrite_row(struct idx_rewrite *w, const struct idx_row *row)
{
    if (w->buf_n + IDX_ROW_BYTES_MAX > IDX_PIECE_BYTES) {
        int rc = flush(w);
        if (rc != 0)
            return rc;
    }
    w->buf_n += idx_row_encode(w->load->width_out, row, w->buf + w->buf_n);
    return 0;
}

static int copy_row(struct load *, const struct idx_row *row, void *arg)
{
    return idx_rewrite_row(arg, row);
}

int idx_rewrite_prefix(struct idx_rewrite *w, uint64_t n)
{
    if (!w->is_in_place)
        return load_each_row(w->load, 0, n, copy_row, w);
    w->bytes = n;
    return load_crc_of_idx(w->load, 0, n, &w->crc);
}

/* Rows that no program could read may still tell a person something: the old file is kept. */
static void keep_unreadable(const struct load *l)
{
    char from[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], to[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc;

    if (l->width != 0 || l->idx_bytes == 0)
        return;
    (void)snprintf(from, sizeof from, "%s.idx", l->v->base);
    (void)snprintf(to, sizeof to, "%s" UNREADABLE_SUFFIX, l->v->base);
    rc = disk_link(from, to);
    if (rc != 0 && rc != DFS_EEXIST)
        log_warning("cannot keep '%s' as '%s': %s", from, to, strerror(errno));
}

static int replace_file(struct idx_rewrite *w)
{
    struct load *l = w->load;
    char from[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], to[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    keep_unreadable(l);
    int rc = disk_sync(w->fd);

    if (rc == 0)
        rc = disk_rename(volume_path(l->v, NEW_SUFFIX, from), volume_path(l->v, ".idx", to));
    if (rc == 0)
        rc = disk_sync_folder(l->v->location->dir);
    if (rc != 0)
        return rc;
    disk_close(&l->idx_fd);
    l->idx_fd = w->fd;
    w->fd = -1;
    return 0;
}

static int replace_tail(const struct idx_rewrite *w)
{
    const struct load *l = w->load;
    int rc = disk_write(l->idx_fd, w->tail, (size_t)(w->bytes - l->ckp.idx_bytes), l->ckp.idx_bytes);

    if (rc == 0)
        rc = disk_truncate(l->idx_fd, w->bytes);
    return rc == 0 ? disk_sync(l->idx_fd) : rc;
}

int idx_rewrite_commit(struct idx_rewrite *w)
{
    struct load *l = w->load;
    int rc = flush(w);

    if (rc == 0)
        rc = w->is_in_place ? replace_tail(w) : replace_file(w);
    if (rc != 0) {
        l->lacks_room |= rc == DFS_ENOSPC;
        log_error("cannot replace '%s.idx': %s", l->v->base, strerror(errno));
        return rc;
    }
    l->idx_bytes = w->bytes;
    l->idx_crc = w->crc;
    l->width = l->width_out;
    idx_rewrite_discard(w);
    return 0;
}

void idx_rewrite_discard(struct idx_rewrite *w)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    if (w->fd >= 0) {
        (void)snprintf(path, sizeof path, "%s" NEW_SUFFIX, w->load->v->base);
        (void)disk_unlink(path);
    }
    disk_close(&w->fd);
    free(w->buf);
    free(w->tail);
    w->buf = w->tail = NULL;
}
