/* Compares each subvolume of a transaction with what was read, and derives all writes from the difference. */
#include "gateway/fs/store/subvolume_rows.h"

#include "gateway/fs/store/subvolume_survey.h"

#define EXCESS_PAUSE_MS 1000u /* so that a steady flow is swept in batches */

static int add(struct fs_txn *t, Fs__Subvolume *row, struct fs_subvolume **out)
{
    struct fs_subvolume *s = arena_alloc(&t->arena, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    *s = (struct fs_subvolume){.row = row, .stored = *row, .next = t->subvolumes};
    t->subvolumes = s;
    *out = s;
    return 0;
}

int fs_subvolume_read(struct fs_txn *t, uint64_t id, Fs__Subvolume **out)
{
    struct row_key k;
    struct bytes value;
    struct bytes key = row_of_number(&k, FS_ROW_SUBVOLUME, id);
    int rc = map_get(t->rows.map, key, &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? ENOENT : rc;
    return fs_subvolume_decode(&t->arena, key, value, out);
}

int fs_subvolume_load(struct fs_txn *t, uint64_t id, struct fs_subvolume **out)
{
    Fs__Subvolume *row;

    for (*out = t->subvolumes; *out != NULL; *out = (*out)->next)
        if ((*out)->row->id == id)
            return 0;
    int rc = fs_subvolume_read(t, id, &row);
    if (rc != 0)
        return rc;
    return add(t, row, out);
}

int fs_subvolume_find(struct fs_txn *t, uint64_t id, Fs__State last_state, struct fs_subvolume **out)
{
    struct row_key k;
    int rc = fs_subvolume_load(t, id, out);

    if (rc != 0)
        return rc;
    struct fs_subvolume *s = *out;
    if (s->row->state > last_state)
        return ENOENT;
    if (s->counters != NULL)
        return 0;
    rc = txn_get(&t->rows, row_of_number(&k, FS_ROW_SUBVOLUME_COUNTERS, id), &fs__counters__descriptor, &s->counters);
    if (rc != 0)
        return rc;
    if (s->counters == NULL)
        return DFS_ECORRUPT;
    fs_counters_adopt(s->counters);
    s->stored_counters = *s->counters;
    return 0;
}

int fs_subvolume_follow(struct fs_txn *t, uint64_t id, struct fs_subvolume **out)
{
    int rc = fs_subvolume_find(t, id, FS__STATE__SWEPT, out);

    return rc == ENOENT ? DFS_ECORRUPT : rc;
}

int fs_subvolume_create(struct fs_txn *t, uint64_t id, struct fs_subvolume **out)
{
    Fs__Subvolume *row = FS_NEW(t, subvolume);
    Fs__Counters *counters = FS_NEW(t, counters);

    if (row == NULL || counters == NULL)
        return DFS_ENOMEM;
    int rc = add(t, row, out);
    if (rc != 0)
        return rc;
    row->id = id;
    row->state = FS__STATE__ACTIVE;
    row->created_ms = t->rows.now_ms;
    (*out)->counters = counters;
    return 0;
}

int fs_subvolume_quota_bytes(struct fs_txn *t, uint64_t id, uint64_t *out)
{
    struct fs_subvolume *s;

    *out = t->system->quota_bytes;
    if (id == 0)
        return 0;
    int rc = fs_subvolume_load(t, id, &s);
    if (rc != 0)
        return rc == ENOENT ? DFS_ECORRUPT : rc;
    if (s->row->quota_bytes != 0)
        *out = s->row->quota_bytes;
    return 0;
}

bool fs_subvolume_has_excess(const struct fs_txn *t, const struct fs_subvolume *s)
{
    return fs_trash_exceeds(t, s->row, s->row->quota_bytes, fs_trash_size(s->counters, s->purged));
}

/* ---- the end ---- */

static bool is_detached(const Fs__Subvolume *row)
{
    return row->state == FS__STATE__REMOVED || row->state == FS__STATE__SWEEPING;
}

void fs_subvolume_count(Fs__Counters *total, const Fs__Subvolume *row, const Fs__Counters *c, uint64_t times)
{
    if (row->state == FS__STATE__ACTIVE) {
        total->subvolumes += times;
        if (fs_subvolume_is_nearly_full(row, c))
            total->full_subvolumes += times;
    } else if (is_detached(row)) {
        total->files -= times * (c->files + 1);
        total->trash_files += times * (c->files + 1);
        total->bytes -= times * c->bytes;
        total->trash_bytes += times * c->bytes;
        total->metadata_bytes -= (int64_t)times * c->metadata_bytes;
        total->trash_metadata_bytes += (int64_t)times * c->metadata_bytes;
    }
}

static int save_counters(struct fs_txn *t, struct fs_subvolume *s)
{
    const Fs__Counters *now = s->counters, *before = &s->stored_counters;
    const struct fs_account account = {.subvolume = s->row->id,
                                       .quota_bytes = s->row->quota_bytes,
                                       .quota_files = s->row->quota_files,
                                       .before = before,
                                       .now = s->counters};
    struct row_key k;

    if (s->stored.state != FS__STATE__NOT_CREATED && !fs_account_has_changed(&account) && now->clients == before->clients &&
        now->keys == before->keys)
        return 0;
    int rc = fs_account_check(t, &account);
    if (rc != 0)
        return rc;
    bool overruns = fs_account_overruns_trash(t, &account);

    if (now->excess_since_ms != 0)
        sweep_wake(t->holder->sweep, FS_JOB_SUBVOLUME_TRASH, EXCESS_PAUSE_MS);
    if (overruns)
        return EDQUOT;
    fs_subvolume_survey_wake(t);
    return txn_put(&t->rows, row_of_number(&k, FS_ROW_SUBVOLUME_COUNTERS, s->row->id), &now->base);
}

static void save_indexes(struct fs_txn *t, const struct fs_subvolume *s)
{
    struct row_key k;

    if (s->stored.state == FS__STATE__NOT_CREATED)
        map_put(t->rows.map, fs_subvolume_name_key(&k, s->row->name, s->row->id), BYTES_NONE);
    if (s->row->state == FS__STATE__SWEPT)
        map_delete(t->rows.map, fs_subvolume_name_key(&k, s->row->name, s->row->id));
    if (is_detached(&s->stored))
        map_delete(t->rows.map, fs_removal_key(&k, &s->stored));
    if (is_detached(s->row)) {
        map_put(t->rows.map, fs_removal_key(&k, s->row), BYTES_NONE);
        sweep_wake(t->holder->sweep, FS_JOB_SUBVOLUMES, 0);
    }
}

static int save(struct fs_txn *t, struct fs_subvolume *s)
{
    const Fs__Subvolume *now = s->row, *before = &s->stored;
    struct row_key k;

    fs_counters_seal(s->counters);
    fs_subvolume_count(t->counters, before, &s->stored_counters, UINT64_MAX);
    fs_subvolume_count(t->counters, now, s->counters, 1);
    if (now->state != before->state)
        save_indexes(t, s);
    if (now->state == FS__STATE__SWEPT) {
        map_delete(t->rows.map, row_of_number(&k, FS_ROW_SUBVOLUME, now->id));
        map_delete(t->rows.map, row_of_number(&k, FS_ROW_SUBVOLUME_COUNTERS, now->id));
        return 0;
    }
    int rc = save_counters(t, s);
    if (rc != 0)
        return rc;
    if (now->state == before->state && now->quota_bytes == before->quota_bytes && now->quota_files == before->quota_files &&
        now->swept_directory == before->swept_directory && now->rate_bytes == before->rate_bytes && now->iops == before->iops &&
        now->placement == before->placement)
        return 0;
    fs_collections_note(t, now);
    fs_subvolume_survey_wake(t);
    return txn_put(&t->rows, row_of_number(&k, FS_ROW_SUBVOLUME, now->id), &now->base);
}

int fs_subvolumes_save(struct fs_txn *t)
{
    int rc = 0;

    for (struct fs_subvolume *s = t->subvolumes; s != NULL && rc == 0; s = s->next)
        if (s->counters != NULL)
            rc = save(t, s);
    return rc;
}
