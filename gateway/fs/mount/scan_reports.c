/* Counts extents, which is an upper bound on requests.  The holder decides by the requests themselves. */
#include "gateway/fs/mount/scan_reports.h"

#include "gateway/fs/mount/operation.h"
#include "needle/check.h"

#define SEQUENTIAL_BYTES_MIN (256u << 10)
#define EXTENT_BYTES_MIN     (256u << 10) /* a part whose extents are smaller on average is reported */
#define EXTENTS_MIN          4u

void scan_reports_count(struct mount_handle *h, const struct file_layout *l, uint64_t from, uint64_t to)
{
    uint64_t index = from / FS_NEEDLE_BYTES;
    struct scanned_part *part = &h->scanned[index % ARRAY_LEN(h->scanned)];

    if (h->read_ahead.window.sequential_bytes < SEQUENTIAL_BYTES_MIN)
        return;
    if (part->offset != index * FS_NEEDLE_BYTES)
        *part = (struct scanned_part){.offset = index * FS_NEEDLE_BYTES};
    part->bytes += (uint32_t)(to - from);
    for (const struct file_extent *e = file_layout_find(l, from); e != NULL && e->offset < to; e = file_layout_next(l, e))
        part->extents += e->offset >= from && e->data == NULL;
}

static void on_reported(struct operation *op, const struct outcome *)
{
    operation_free(op);
}

static void report(struct mount *m, struct vnode *v, uint64_t offset)
{
    struct operation *op = operation_new(m, NULL, sizeof *op);
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = v->id, .offset = offset, .was_scanned = true);

    if (op == NULL)
        return;
    operation_use_vnode(op, v);
    operation_call(op, FS_CALL(GET_INODE, get_inode, get), on_reported);
}

/* The first reads of a scan are not yet known to be sequential, and the kernel may have some pages, so three quarters suffice. */
void scan_reports_send(struct mount *m, struct mount_handle *h)
{
    for (struct scanned_part *part = h->scanned; part < h->scanned + ARRAY_LEN(h->scanned); part++) {
        uint64_t length = min_u64(h->vnode->size - min_u64(h->vnode->size, part->offset), FS_NEEDLE_BYTES);

        if (part->bytes == 0 || part->bytes < length - length / 4)
            continue;
        bool is_fragmented = part->extents > max_u64(part->bytes / EXTENT_BYTES_MIN, EXTENTS_MIN);

        *part = (struct scanned_part){.offset = part->offset};
        if (is_fragmented && !m->is_snapshot && !m->is_stopping)
            report(m, h->vnode, part->offset);
    }
}
