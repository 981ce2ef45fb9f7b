/* Finds the data and the holes of a file.  A hole consists of whole blocks, because archivers rely on that alignment. */
#include <stdlib.h>

#include "gateway/fs/mount/commits.h"
#include "gateway/fs/mount/held_writes.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"

#define EXTENTS_PER_CALL 256u

struct search {
    struct operation op;
    bool wants_data;
    uint64_t offset;
    uint64_t block; /* the start of the first one that has not been looked at */
};

static uint64_t block_of(uint64_t offset)
{
    return offset / FS_BLOCK_BYTES * FS_BLOCK_BYTES;
}

/* The end of a file counts as a hole. */
static void end_search(struct search *s, uint64_t found, uint64_t size)
{
    s->op.request->offset = min_u64(max_u64(found, s->offset), size);
    operation_end(&s->op, s->offset >= size || (s->wants_data && found >= size) ? ENXIO : 0);
}

/* Returns whether it has ended the operation.  A layout ends where a further extent begins, or at the limit of a file's size. */
static bool search_layout(struct search *s, const struct file_layout *l, uint64_t size)
{
    while (s->block < min_u64(l->end, size)) {
        const struct file_extent *e = file_layout_find(l, s->block);
        uint64_t data = block_of(max_u64(s->block, e != NULL ? e->offset : l->end));

        if (s->wants_data || data > s->block) {
            end_search(s, s->wants_data ? data : s->block, size);
            return true;
        }
        s->block = block_of(e != NULL ? e->offset + e->length - 1 : l->end) + FS_BLOCK_BYTES;
    }
    if (s->block < size)
        return false;
    end_search(s, size, size);
    return true;
}

static void continue_search(struct operation *op);

static void on_layout(struct operation *op, const struct outcome *outcome)
{
    struct search *s = CONTAINER_OF(op, struct search, op);
    struct file_layout *l;
    int error = outcome_decode_layout(outcome, s->block, &l);

    if (error != 0) {
        operation_end(op, error);
        return;
    }
    if (!search_layout(s, l, min_u64(outcome->result->inodes[0]->size, FS_FILE_BYTES_MAX)))
        continue_search(op);
    free(l);
}

static void continue_search(struct operation *op)
{
    struct search *s = CONTAINER_OF(op, struct search, op);
    Fs__GetInode *get =
        FS_MESSAGE(GetInode, get_inode, .inode = op->vnode->id, .offset = s->block, .extent_limit = EXTENTS_PER_CALL);

    operation_call(op, FS_CALL(GET_INODE, get_inode, get), on_layout);
}

static void end_without_holes(struct search *s)
{
    uint64_t size = (uint64_t)vnode_entry(s->op.mount, s->op.vnode).attributes.st_size;

    end_search(s, s->wants_data ? s->offset : size, size);
}

static void begin_search(struct operation *op)
{
    if (held_writes_error(op->vnode) != 0)
        end_without_holes(CONTAINER_OF(op, struct search, op));
    else
        continue_search(op);
}

/* The kernel may have pages of a shared mapping that it has not written yet. */
static bool may_have_unwritten_pages(const struct vnode *v)
{
    const struct mount_handle *h;

    LIST_FOREACH (h, &v->file->handles, link)
        if (h->is_writable && !h->appends && !h->is_released)
            return true;
    return false;
}

void mount_seek(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, bool wants_data)
{
    struct search *s = operation_on_handle(m, r, h, sizeof *s);

    if (s == NULL)
        return;
    s->wants_data = wants_data;
    s->offset = offset;
    s->block = block_of(offset);
    if (offset >= FS_FILE_BYTES_MAX || may_have_unwritten_pages(h->vnode))
        end_without_holes(s);
    else
        commits_await(&s->op, begin_search);
}
