/* Keeps the written pages in a buffer, which reads.c lays over the committed content. */
#include "gateway/fs/mount/private_pages.h"

#include "gateway/fs/base/lmdb.h"

void private_pages_begin(struct mount *m, struct open_file *f)
{
    f->has_private_pages = true;
    f->private_pages.pool = &m->buffers;
}

void private_pages_end(struct open_file *f)
{
    f->vnode->is_stale_in_kernel |= f->private_pages.range_count != 0;
    f->has_private_pages = false;
    dirty_release(&f->private_pages);
}

void private_pages_note_change(struct mount *m, uint64_t id)
{
    struct open_file *f;

    LIST_FOREACH (f, &m->unclaimed, unclaimed_link)
        if (f->unclaimed_database == id)
            private_pages_end(f);
}

/* Writes that overlap in part leave overwritten bytes in the buffer, which would fill it in time. */
static bool keep(struct open_file *f, uint64_t offset, struct bytes data)
{
    if (data.n > FS_NEEDLE_BYTES - f->private_pages.used || dirty_add(&f->private_pages, offset, data) != 0) {
        private_pages_end(f);
        return false;
    }
    (void)dirty_pack(&f->private_pages);
    return true;
}

/* The holder may have judged the file by its name alone, so the first page must show that it is LMDB's. */
static bool is_private(const struct open_file *f, uint64_t offset, struct bytes data)
{
    if (!f->has_private_pages || data.n == 0)
        return false;
    return f->private_pages.range_count != 0 || (offset == 0 && lmdb_has_magic(data));
}

bool private_pages_write(struct open_file *f, uint64_t offset, struct bytes data)
{
    return is_private(f, offset, data) && keep(f, offset, data) && f->unclaimed_database != 0;
}

void private_pages_note_write(struct open_file *f, uint64_t offset, struct bytes data)
{
    if (data.n != 0 && dirty_overlaps(&f->private_pages, offset, (uint32_t)data.n))
        (void)keep(f, offset, data);
}

void private_pages_note_size(struct open_file *f, uint64_t size)
{
    if (f != NULL)
        dirty_truncate(&f->private_pages, size);
}
