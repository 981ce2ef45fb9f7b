/* Scans the names of a directory by pages. */
#include "gateway/fs/store/listing.h"

#include "gateway/fs/store/buffering.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/keys.h"
#include "gateway/fs/store/lease_checks.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/subvolume_rows.h"

#define PAGE_DATA_BYTES    (128u << 10) /* a page ends once its symbolic links and contents have so many */
#define PREFETCHED_EXTENTS 8u           /* enough for a batch that was deferred */

struct page {
    uint64_t directory;
    struct bytes after;
    uint64_t limit;
    bool wants_inodes, wants_layouts;
    bool is_prefetch; /* the lease on the directory is the only one that it grants */

    Fs__DirectoryEntry **entries;
    size_t count, data_bytes;
    bool is_at_end;
};

static int add_layout(struct fs_txn *t, struct page *p, const struct fs_node *n, Fs__DirectoryEntry *entry)
{
    int rc = fs_content_layout(t, n, 0, PREFETCHED_EXTENTS, &entry->layout);

    if (rc != 0)
        return rc;
    p->data_bytes += fs_inline_bytes(entry->layout->extents, entry->layout->n_extents);
    if (t->key != NULL)
        fs_key_prove_layout(t->key, entry->layout);
    return fs_limit_admit_read(t, n->id, entry->layout);
}

static int add_inode(struct fs_txn *t, struct page *p, Fs__DirectoryEntry *entry)
{
    struct fs_node *n;
    int rc = fs_node_follow(t, entry->id, &n);

    if (rc == 0 && n->row->directory != p->directory) /* it has or has had a further name */
        rc = fs_leases_admit_inode(t, n);
    if (rc != 0)
        return rc;
    entry->inode = p->is_prefetch ? fs_node_describe(t, n) : fs_node_export(t, n);
    if (entry->inode == NULL)
        return DFS_ENOMEM;
    p->data_bytes += entry->inode->target.len;
    if (!p->wants_layouts || !S_ISREG(n->inode->mode))
        return 0;
    rc = add_layout(t, p, n, entry);
    if (rc == DFS_EAGAIN) /* so that this attempt asks for no more blocks than the page will need */
        p->data_bytes += min_u64(n->row->inline_bytes, FS_DEFERRABLE_BYTES);
    return rc;
}

static int add_entry(struct fs_txn *t, struct page *p, struct bytes key, struct bytes value)
{
    Fs__DirectoryEntry *entry = FS_NEW(t, directory_entry);
    struct fs_name name;

    if (entry == NULL)
        return DFS_ENOMEM;
    int rc = fs_name_decode(key, value, &name);
    if (rc != 0)
        return rc;
    entry->name = fs_binary(name.name);
    entry->id = name.id;
    entry->type = name.type;
    if (p->wants_inodes)
        rc = fs_txn_defer(t, add_inode(t, p, entry));
    if (rc != 0)
        return rc;
    return txn_append(&t->rows, &p->entries, &p->count, entry);
}

static int read_page(struct fs_txn *t, struct page *p)
{
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes key, value;

    row_of_key(&from, FS_ROW_NAME, p->directory, p->after);
    int rc =
        map_scan(t->rows.map, row_add_byte(&from, 0), row_after(&to, row_of_number(&prefix, FS_ROW_NAME, p->directory)), &cursor);

    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0 || p->count == p->limit || p->data_bytes >= PAGE_DATA_BYTES)
            break;
        rc = add_entry(t, p, key, value);
    }
    p->is_at_end = rc == DFS_ENOTFOUND;
    return p->is_at_end ? 0 : rc;
}

int fs_list(struct fs_txn *t, const Fs__List *list)
{
    struct page p = {.directory = list->directory,
                     .after = fs_bytes(list->after),
                     .limit = list->limit != 0 ? min_u64(list->limit, FS_LIST_MAX) : FS_LIST_MAX,
                     .wants_inodes = list->wants_inodes};
    struct fs_node *directory;

    if (list->after.len > FS_NAME_MAX)
        return ENAMETOOLONG;
    int rc = fs_node_load(t, list->directory, &directory);
    if (rc == 0)
        rc = S_ISDIR(directory->inode->mode) ? fs_node_respond(t, directory) : ENOTDIR;
    rc = fs_txn_defer(t, rc);
    if (rc == 0)
        rc = read_page(t, &p);
    t->result.entries = p.entries;
    t->result.n_entries = p.count;
    t->result.has_more = !p.is_at_end;
    return rc;
}

int fs_serve_list(struct fs_txn *t)
{
    return fs_list(t, t->call->list);
}

/* ---- leases ---- */

/* Leaves the result without a lease if none is granted. */
static int respond_lease(struct fs_txn *t, const struct fs_node *directory)
{
    if (!S_ISDIR(directory->inode->mode) || directory->inode->links == 0)
        return 0;
    if (!fs_directory_grant(t, directory->id, directory->inode->subvolume))
        return 0;
    Fs__DirectoryLease *lease = FS_NEW(t, directory_lease);

    if (lease == NULL)
        return DFS_ENOMEM;
    lease->directory = fs_node_describe(t, directory);
    t->result.directory_lease = lease;
    return lease->directory != NULL ? 0 : DFS_ENOMEM;
}

int fs_lease_new_directory(struct fs_txn *t)
{
    if (t->call->op_case != FS__CALL__OP_CREATE || !S_ISDIR(t->call->create->mode) || !fs_directory_leases_apply(t))
        return 0;
    int rc = respond_lease(t, t->first_changed);

    if (rc == 0 && t->result.directory_lease != NULL)
        t->result.directory_lease->is_at_end = true;
    return rc;
}

/* Contents that nobody has asked for must not use up the limit of a subvolume. */
static int may_prefetch_contents(struct fs_txn *t, uint64_t subvolume, bool *out)
{
    struct fs_subvolume *s;

    *out = subvolume == 0;
    if (subvolume == 0)
        return 0;
    int rc = fs_subvolume_follow(t, subvolume, &s);

    if (rc == 0)
        *out = s->row->rate_bytes == 0 && s->row->iops == 0;
    return rc;
}

static int prefetch(struct fs_txn *t, const struct fs_node *directory, Fs__DirectoryLease *lease)
{
    const Fs__DirectoryRequest *request = t->call->directory_request;
    struct page p = {.directory = directory->id,
                     .after = fs_bytes(request->after),
                     .limit = min_u64(request->limit, FS_LIST_MAX),
                     .wants_inodes = true,
                     .is_prefetch = true};
    int rc = 0;

    lease->after = request->after;
    lease->wants_layouts = request->wants_layouts;
    if (request->wants_layouts)
        rc = may_prefetch_contents(t, directory->inode->subvolume, &p.wants_layouts);
    if (rc == 0 && p.limit != 0 && p.wants_layouts == request->wants_layouts)
        rc = read_page(t, &p);
    lease->entries = p.entries;
    lease->n_entries = p.count;
    lease->is_at_end = p.is_at_end;
    return rc;
}

int fs_serve_directory_request(struct fs_txn *t)
{
    const Fs__DirectoryRequest *request = t->call->directory_request;
    Fs__Call__OpCase op = t->call->op_case;
    struct fs_node *directory;

    if (request == NULL || !fs_directory_leases_apply(t))
        return 0;
    if (request->after.len > FS_NAME_MAX || (op != FS__CALL__OP_LOOKUP && op != FS__CALL__OP_GET_INODE && op != FS__CALL__OP_LIST))
        return EINVAL;
    /* The row of a busy directory is often in a pending record, for which the call would wait. */
    if (!fs_directory_is_held(t, request->directory) && !fs_directory_is_quiet(t, request->directory))
        return 0;
    int rc = fs_node_load(t, request->directory, &directory);

    if (rc == 0)
        rc = respond_lease(t, directory);
    if (rc == 0 && t->result.directory_lease != NULL)
        rc = prefetch(t, directory, t->result.directory_lease);
    if (rc == 0 && t->result.directory_lease != NULL && request->wants_exclusive)
        rc = fs_buffering_claim_directory(t, directory);
    return rc == ESTALE || rc == DFS_ECORRUPT ? 0 : fs_txn_defer(t, rc);
}
