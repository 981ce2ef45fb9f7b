/* A content has its row in the queue for as long as it has deferred bytes.  extents.c keeps the rows of its extents. */
#include "gateway/fs/store/deferred.h"

#include "gateway/fs/base/injected_bugs.h"

static int put_owner(struct fs_txn *t, uint64_t content, const Fs__DeferredContent *owner)
{
    struct row_key k;

    return txn_put(&t->rows, row_of_number(&k, FS_ROW_QUEUE, content), &owner->base);
}

int fs_deferred_add(struct fs_txn *t, struct fs_node *n, uint32_t bytes)
{
    bool is_queued = n->row->deferred_bytes != 0;

    n->row->deferred_bytes += bytes;
    t->counters->deferred_bytes += bytes;
    if (is_queued)
        return 0;
    return put_owner(t, n->row->content, FS_MESSAGE(DeferredContent, deferred_content, .inode = n->id));
}

void fs_deferred_subtract(struct fs_txn *t, Fs__InodeRow *row, uint64_t bytes)
{
    struct row_key k;

    if (bytes == 0)
        return;
    row->deferred_bytes -= min_u64(bytes, row->deferred_bytes);
    t->counters->deferred_bytes -= min_u64(bytes, t->counters->deferred_bytes);
    if (row->deferred_bytes == 0)
        map_delete(t->rows.map, row_of_number(&k, FS_ROW_QUEUE, row->content));
}

int fs_deferred_note_trash(struct fs_txn *t, const struct fs_garbage *g)
{
    const Fs__DeferredContent *owner =
        FS_MESSAGE(DeferredContent, deferred_content, .inode = g->row->inode, .trash_ms = g->time_ms, .trash_number = g->number);

    if (g->row->truncated->deferred_bytes == 0)
        return 0;
    return put_owner(t, g->row->truncated->content, owner);
}

void fs_deferred_wake_drain(const struct fs_txn *t, uint64_t least_bytes)
{
    const struct fs_store *store = t->holder->store;

    if (t->counters->deferred_bytes >= least_bytes && store->drain != NULL && !INJECTED(FS_BUG_NO_DRAIN))
        store->drain(store->drain_arg, t->holder->index, t->system->entry->id);
}
