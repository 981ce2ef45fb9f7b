/* Counts an upload like a file with a name, except that it is none of the `files`. */
#include "gateway/fs/store/open_uploads.h"

#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/trash.h"

#define IDLE_MS  (FS_UPLOAD_IDLE_DAYS * UINT64_C(86400000))
#define PAUSE_MS 3600000u /* between two passes, as long as there are uploads */

#define COUNTED_MAX 256u /* uploads in one call */

/* ---- one upload ---- */

uint64_t fs_upload_cost(const struct fs_upload *u)
{
    return FS_INODE_COST + u->name.key.n + u->row->object.len + u->row->content->content_cost;
}

static int decode(struct fs_txn *t, const struct fs_upload_name *name, struct bytes value, struct fs_upload *out)
{
    *out = (struct fs_upload){.name = *name};
    int rc = fs_upload_row_decode(&t->arena, name->id, value, &out->row);

    if (rc != 0)
        return rc;
    out->counted_bytes = out->row->bytes;
    out->counted_cost = fs_upload_cost(out);
    return 0;
}

int fs_upload_load(struct fs_txn *t, const struct fs_upload_name *name, struct fs_upload *out)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->rows.map, fs_upload_key(&k, name), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? ENOENT : rc;
    return decode(t, name, value, out);
}

int fs_upload_create(struct fs_txn *t, uint64_t subvolume, uint64_t bucket, struct bytes key, struct fs_upload *out)
{
    Fs__UploadRow *row = FS_NEW(t, upload_row);
    Fs__InodeRow *content = FS_NEW(t, inode_row);
    Fs__Inode *inode = FS_NEW(t, inode);

    if (row == NULL || content == NULL || inode == NULL)
        return DFS_ENOMEM;
    inode->subvolume = subvolume;
    content->inode = inode;
    content->content = map_unique(t->rows.map);
    row->content = content;
    *out = (struct fs_upload){.name = {.subvolume = subvolume, .bucket = bucket, .key = key, .id = content->content}, .row = row};
    sweep_wake(t->holder->sweep, FS_JOB_UPLOADS, PAUSE_MS);
    return 0;
}

static void count_in(Fs__Counters *c, const struct fs_upload *u, uint64_t bytes, uint64_t cost)
{
    c->bytes += bytes - u->counted_bytes;
    c->metadata_bytes += (int64_t)(cost - u->counted_cost);
}

/* From now on the counters have so much of the upload. */
static int count(struct fs_txn *t, struct fs_upload *u, uint64_t bytes, uint64_t cost)
{
    struct fs_subvolume *s = NULL;
    int rc = fs_txn_load_counters(t);

    if (u->name.subvolume != 0)
        rc = fs_both(rc, fs_subvolume_follow(t, u->name.subvolume, &s));
    if (rc != 0)
        return rc;
    count_in(t->counters, u, bytes, cost);
    if (s != NULL)
        count_in(s->counters, u, bytes, cost);
    u->counted_bytes = bytes;
    u->counted_cost = cost;
    return 0;
}

int fs_upload_save(struct fs_txn *t, struct fs_upload *u)
{
    struct row_key k;
    int rc = count(t, u, u->row->bytes, fs_upload_cost(u));

    if (rc != 0)
        return rc;
    u->row->active_ms = t->rows.date_ms;
    return txn_put(&t->rows, fs_upload_key(&k, &u->name), &u->row->base);
}

int fs_upload_close(struct fs_txn *t, struct fs_upload *u)
{
    struct row_key k;

    map_delete(t->rows.map, fs_upload_key(&k, &u->name));
    return count(t, u, 0, 0);
}

/* No client can read the parts of an open upload, so they need no time in the trash. */
int fs_upload_abort(struct fs_txn *t, struct fs_upload *u, uint32_t *budget)
{
    const Fs__Subvolume *unused;
    int rc = fs_placement_load(t, u->name.subvolume, &unused); /* for the collection that is about to get room */

    if (rc == 0)
        rc = fs_upload_close(t, u);
    if (rc != 0)
        return rc;
    return fs_trash_discard(t, u->name.subvolume, 0, u->row->content, budget);
}

/* ---- their sum ---- */

/* The rows are too large to keep them all in the transaction's arena. */
static int add_to_sum(struct bytes key, struct bytes value, Fs__UploadCount *sum)
{
    struct arena scratch = {0};
    struct fs_upload_name name;
    Fs__UploadRow *row;
    int rc = fs_upload_key_decode(key, &name);

    if (rc == 0)
        rc = fs_upload_row_decode(&scratch, name.id, value, &row);
    if (rc == 0) {
        sum->uploads++;
        sum->bytes += row->bytes;
    }
    arena_release(&scratch);
    return rc;
}

/* It reads the rows, because the stored counters do not include the uploads. */
int fs_serve_count_uploads(struct fs_txn *t)
{
    const Fs__CountUploads *call = t->call->count_uploads;
    struct row_key k, end;
    struct bytes prefix = call->is_whole ? row_begin(&k, FS_ROW_UPLOAD) : row_of_number(&k, FS_ROW_UPLOAD, call->subvolume);
    struct bytes from = call->position.len != 0 ? fs_bytes(call->position) : prefix;
    Fs__UploadCount *sum = FS_NEW(t, upload_count);
    struct map_cursor *cursor;
    struct bytes key, value;

    if (sum == NULL)
        return DFS_ENOMEM;
    if (from.n < prefix.n || from.n > ROW_KEY_MAX || memcmp(from.p, prefix.p, prefix.n) != 0)
        return EINVAL;
    t->result.upload_count = sum;
    int rc = map_scan(t->rows.map, from, row_after(&end, prefix), &cursor);

    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0 || sum->uploads == COUNTED_MAX)
            break;
        rc = add_to_sum(key, value, sum);
    }
    if (rc == 0)
        sum->position = fs_binary(key);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- the sweep ---- */

/* Aborts the upload of a row, unless it was active after `time_ms`.  FS_UNFINISHED. */
static int abort_row(struct fs_txn *t, struct bytes key, struct bytes value, uint64_t time_ms, uint32_t *budget, bool *stays)
{
    struct fs_upload_name name;
    struct fs_upload u;

    if (*budget == 0 || !fs_txn_has_room(t))
        return FS_UNFINISHED;
    --*budget;
    int rc = fs_upload_key_decode(key, &name);

    if (rc == 0)
        rc = decode(t, &name, value, &u);
    if (rc != 0)
        return rc;
    *stays = u.row->active_ms > time_ms;
    if (*stays)
        return 0;
    return fs_txn_defer(t, fs_upload_abort(t, &u, budget));
}

/* FS_UNFINISHED. */
static int abort_rows(struct fs_txn *t, struct bytes prefix, uint32_t *budget)
{
    struct map_cursor *cursor;
    struct bytes key, value;
    bool stays;
    int rc = txn_scan(&t->rows, prefix, &cursor);

    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc == 0)
            rc = abort_row(t, key, value, UINT64_MAX, budget, &stays);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_uploads_abort_all(struct fs_txn *t, uint64_t subvolume, uint32_t *budget)
{
    struct row_key k;

    return t->system->has_buckets ? abort_rows(t, row_of_number(&k, FS_ROW_UPLOAD, subvolume), budget) : 0;
}

int fs_uploads_abort_of_bucket(struct fs_txn *t, uint64_t subvolume, uint64_t bucket, uint32_t *budget)
{
    struct row_key k;

    return abort_rows(t, fs_upload_prefix(&k, subvolume, bucket, BYTES_LIT("")), budget);
}

/* A new holder aborts none, because the clients may have been waiting for it. */
int fs_uploads_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;
    uint32_t budget = step->limit;

    if (!fs_txn_has_system(t) || !t->system->has_buckets)
        return 0;
    uint64_t now_ms = sweep_expiry_time_ms(FS_UPLOAD_IDLE_DAYS);
    uint64_t idle_since_ms = step->settles_in_ms == 0 ? now_ms - min_u64(now_ms, IDLE_MS) : 0;
    int rc = sweep_scan(t->rows.map, row_begin(&k, FS_ROW_UPLOAD), step, &cursor);

    for (uint32_t visited = 0; rc == 0; visited++) {
        bool stays = false;

        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        rc = abort_row(t, key, value, idle_since_ms, &budget, &stays);
        if (rc == FS_UNFINISHED)
            return sweep_continue_at(step, key);
        if (rc == DFS_ECORRUPT)
            return sweep_fail_at(step, key, visited, rc);
        if (stays)
            step->wait_ms = PAUSE_MS;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
