/* Applies the rules of the holder (gateway/fs/store/txn.c and subvolume_rows.c) to rows instead of transactions. */
#include "cli/restore/offline/subvolume_counts.h"

#include <stdlib.h>

#include "gateway/fs/store/open_uploads.h"
#include "gateway/fs/store/quotas.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "needle/array.h"
#include "needle/order.h"

struct counted_subvolume {
    uint64_t id;       /* first, for order_by_u64() */
    Fs__Subvolume row; /* only its numbers are valid */
    Fs__Counters counters;
    bool is_changed;
};

/* What one row adds to the counters of its subvolume and of the file system. */
struct share {
    uint64_t subvolume, inode;
    uint64_t files, bytes, metadata_bytes, deferred_bytes;
    bool is_trash;
    Fs__Subvolume *settings; /* if the row is that of a subvolume */
};

static struct counted_subvolume *find(const struct subvolume_counts *c, uint64_t id)
{
    return c->count > 0 ? bsearch(&id, c->v, c->count, sizeof *c->v, order_by_u64) : NULL;
}

static int decode_counters(struct arena *a, struct bytes value, Fs__Counters *out)
{
    const Fs__Counters *stored = arena_unpack(a, &fs__counters__descriptor, value);

    if (stored == NULL)
        return a->failed ? DFS_ENOMEM : DFS_ECORRUPT;
    *out = *stored;
    out->base.n_unknown_fields = 0; /* they are in the arena */
    fs_counters_adopt(out);
    return 0;
}

static int load_subvolume(struct subvolume_counts *c, struct arena *a, struct bytes key, struct bytes value)
{
    Fs__Subvolume *row;
    int rc = fs_subvolume_decode(a, key, value, &row);

    if (rc != 0)
        return rc;
    if (!ARRAY_RESERVE(c->v, c->cap, c->count + 1))
        return DFS_ENOMEM;
    c->v[c->count++] = (struct counted_subvolume){.id = row->id, .row = *row, .counters = FS__COUNTERS__INIT};
    return 0;
}

int subvolume_counts_load(struct subvolume_counts *c, struct arena *a, struct bytes key, struct bytes value)
{
    if (key.p[0] == FS_ROW_COUNTERS)
        return decode_counters(a, value, &c->total);
    if (key.p[0] == FS_ROW_SUBVOLUME)
        return load_subvolume(c, a, key, value);
    struct counted_subvolume *s = key.n == ROW_HEAD_BYTES ? find(c, be64_get(key.p + 1)) : NULL;

    return s != NULL ? decode_counters(a, value, &s->counters) : 0;
}

/* ---- rows ---- */

static int share_of_inode(struct arena *a, struct bytes key, struct bytes value, struct share *out)
{
    Fs__InodeRow *r;
    int rc = key.n == ROW_HEAD_BYTES ? fs_inode_decode(a, value, &r) : DFS_ECORRUPT;

    if (rc != 0)
        return rc;
    *out = (struct share){.subvolume = r->inode->subvolume,
                          .inode = be64_get(key.p + 1),
                          .files = 1,
                          .bytes = r->inode->live_bytes,
                          .metadata_bytes = fs_inode_cost(r),
                          .deferred_bytes = r->deferred_bytes,
                          .is_trash = r->inode->links == 0};
    return 0;
}

static int share_of_garbage(struct arena *a, struct bytes key, struct bytes value, struct share *out)
{
    struct fs_garbage g;
    int rc = fs_garbage_decode(a, key, value, &g);

    if (rc != 0 || g.time_ms == 0)
        return rc;
    *out = (struct share){.subvolume = g.row->subvolume, .metadata_bytes = fs_trash_cost(g.row), .is_trash = true};
    if (g.row->kind == FS__GARBAGE__KIND__CONTENT) {
        out->files = 1;
        out->bytes = g.row->truncated->inode->live_bytes;
        out->deferred_bytes = g.row->truncated->deferred_bytes;
    }
    return 0;
}

static int share_of_upload(struct arena *a, struct bytes key, struct bytes value, struct share *out)
{
    struct fs_upload u = {0};
    int rc = fs_upload_key_decode(key, &u.name);

    if (rc == 0)
        rc = fs_upload_row_decode(a, u.name.id, value, &u.row);
    if (rc == 0)
        *out = (struct share){.subvolume = u.name.subvolume, .bytes = u.row->bytes, .metadata_bytes = fs_upload_cost(&u)};
    return rc;
}

/* `root` is that of the counters' owner.  It is no file of its own, but has metadata. */
static void add_share(Fs__Counters *c, const struct share *s, uint64_t root, int sign)
{
    uint64_t times = s->inode != root ? (uint64_t)(int64_t)sign : 0;

    *(s->is_trash ? &c->trash_files : &c->files) += times * s->files;
    *(s->is_trash ? &c->trash_bytes : &c->bytes) += times * s->bytes;
    *(s->is_trash ? &c->trash_metadata_bytes : &c->metadata_bytes) += sign * (int64_t)min_u64(s->metadata_bytes, FS_FILE_BYTES_MAX);
}

static int share_of_subvolume(struct arena *a, struct bytes key, struct bytes value, struct share *out)
{
    int rc = fs_subvolume_decode(a, key, value, &out->settings);

    if (rc == 0)
        out->subvolume = out->settings->id;
    return rc;
}

/* The file system counts a subvolume by its state and its quotas, so one that changes is taken out until the end. */
int subvolume_counts_add(struct subvolume_counts *c, struct arena *a, struct bytes key, struct bytes value, int sign)
{
    struct share share = {0};
    int rc = 0;

    if (key.p[0] == FS_ROW_INODE)
        rc = share_of_inode(a, key, value, &share);
    else if (key.p[0] == FS_ROW_GARBAGE)
        rc = share_of_garbage(a, key, value, &share);
    else if (key.p[0] == FS_ROW_UPLOAD)
        rc = share_of_upload(a, key, value, &share);
    else if (key.p[0] == FS_ROW_SUBVOLUME)
        rc = share_of_subvolume(a, key, value, &share);
    struct counted_subvolume *s = find(c, share.subvolume);

    add_share(&c->total, &share, FS_ROOT_ID, sign);
    c->total.deferred_bytes += (uint64_t)(int64_t)sign * share.deferred_bytes;
    if (rc != 0 || s == NULL)
        return rc;
    if (!s->is_changed)
        fs_subvolume_count(&c->total, &s->row, &s->counters, UINT64_MAX);
    s->is_changed = true;
    add_share(&s->counters, &share, s->id, sign);
    if (share.settings != NULL && sign > 0)
        s->row = *share.settings;
    return 0;
}

int subvolume_counts_store(struct subvolume_counts *c, int (*put)(void *arg, struct bytes key, const ProtobufCMessage *value),
                           void *arg)
{
    struct row_key k;
    int rc = 0;

    for (size_t i = 0; i < c->count && rc == 0; i++) {
        struct counted_subvolume *s = &c->v[i];

        if (!s->is_changed)
            continue;
        fs_counters_seal(&s->counters);
        fs_subvolume_count(&c->total, &s->row, &s->counters, 1);
        rc = put(arg, row_of_number(&k, FS_ROW_SUBVOLUME_COUNTERS, s->id), &s->counters.base);
    }
    fs_counters_seal(&c->total);
    return rc != 0 ? rc : put(arg, row_begin(&k, FS_ROW_COUNTERS), &c->total.base);
}
