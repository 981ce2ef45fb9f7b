/* A change decides about its client's period before the transaction ends, because that is written to the row.  The table of periods
 * and the leases follow only when nothing can reject the change any longer. */
#include "gateway/fs/store/buffering.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/store/backlog_room.h"
#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/lease_checks.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"

#define RANGE_IDS (2 * FS_BACKLOG_CHANGES_MAX) /* a client with fewer gets a further range */
#define ID_STEP   (UINT64_C(1) << FS_TAG_BITS)
#define LIMIT_S   2u /* a limited mount buffers so many seconds of its limit */

/* ---- the conditions ---- */

static bool has_space(const struct fs_txn *t, const Fs__Subvolume *row)
{
    return !fs_space_rejects_names(t) && fs_space_deferrable_bytes(t, fs_collection_of(t, row)) != 0;
}

/* Sets *out to whether every change that the call's client could buffer now will be accepted. */
static int may_buffer(struct fs_txn *t, bool *out)
{
    struct fs_subvolume *s = NULL;
    int rc = fs_txn_load_counters(t);

    *out = false;
    if (rc == 0 && t->client_subvolume != 0)
        rc = fs_subvolume_follow(t, t->client_subvolume, &s);
    if (rc != 0)
        return rc;
    const struct fs_account total = {
        .quota_bytes = t->system->quota_bytes, .quota_files = t->system->quota_files, .now = t->counters};

    if (!fs_directory_leases_apply(t) || !has_space(t, s != NULL ? s->row : NULL) || !fs_account_has_room_for_backlog(t, &total))
        return 0;
    if (s == NULL) {
        *out = true;
        return 0;
    }
    const struct fs_account own = {
        .subvolume = s->row->id, .quota_bytes = s->row->quota_bytes, .quota_files = s->row->quota_files, .now = s->counters};

    *out = fs_account_has_room_for_backlog(t, &own) && !fs_limit_is_reached(t);
    return 0;
}

/* A period stays in one subvolume, so that it delays no other.  The root is on the path of every subvolume. */
static bool is_eligible(const struct fs_txn *t, const struct fs_node *n)
{
    if (!S_ISDIR(n->inode->mode) || n->inode->links == 0 || n->inode->subvolume != t->client_subvolume)
        return false;
    return n->id != FS_ROOT_ID || !t->system->has_subvolumes;
}

static bool changes_names(const Fs__Call *call)
{
    return call->op_case == FS__CALL__OP_CREATE || call->op_case == FS__CALL__OP_UNLINK || call->op_case == FS__CALL__OP_RENAME;
}

static bool would_get_directory(const struct fs_txn *t)
{
    if (!changes_names(t->call))
        return false;
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed)
        if (is_eligible(t, n) && (n->is_new || fs_directory_may_be_exclusive(t, n->id)))
            return true;
    return false;
}

/* ---- ids ---- */

int fs_buffering_take_id(struct fs_txn *t, uint64_t id)
{
    Fs__Client *row = t->client_row;

    for (size_t i = 0; i < row->n_ids; i++) {
        Fs__IdRange *range = row->ids[i];
        uint64_t skipped = (id - range->first_id) / ID_STEP;

        if (id < range->first_id || (id - range->first_id) % ID_STEP != 0 || skipped >= range->count)
            continue;
        range->first_id = id + ID_STEP;
        range->count -= (uint32_t)skipped + 1;
        size_t used_up = i + (range->count == 0);

        row->ids += used_up;
        row->n_ids -= used_up;
        t->has_changed_client = true;
        return 0;
    }
    return EINVAL;
}

/* The client has ids for a full backlog beside that which is under way.  Without any, it simply buffers no Create. */
static int top_up_ids(struct fs_txn *t)
{
    Fs__Client *row = t->client_row;
    uint64_t count = 0;

    for (size_t i = 0; i < row->n_ids; i++)
        count += row->ids[i]->count;
    if (count >= RANGE_IDS || t->counters->last_number >= fs_inode_number(UINT64_MAX) - RANGE_IDS)
        return 0;
    Fs__IdRange **ranges = arena_array(&t->arena, row->n_ids + 1, sizeof(Fs__IdRange *));
    Fs__IdRange *range = FS_NEW(t, id_range);

    if (ranges == NULL || range == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < row->n_ids; i++)
        ranges[i] = row->ids[i];
    range->first_id = fs_name_reserve_ids(t, RANGE_IDS);
    range->count = RANGE_IDS;
    ranges[row->n_ids] = range;
    row->ids = ranges;
    row->n_ids++;
    t->has_changed_client = true;
    return 0;
}

/* ---- the row ---- */

static void set_period(struct fs_txn *t, bool is_open)
{
    Fs__Client *row = t->client_row;

    fs_period_note_end(&t->holder->periods, t->client);
    row->buffers = true;
    row->period = t->call->period;
    row->is_in_period = is_open;
    row->has_lapsed = false;
    t->has_changed_client = true;
}

/* For a period that is later than that in the row, and so ends it. */
static int try_to_open(struct fs_txn *t)
{
    Fs__Client *row = t->client_row;
    bool is_wanted = t->call->op_case == FS__CALL__OP_BATCH || would_get_directory(t);
    bool opens = false;

    if (is_wanted && !fs_periods_are_paused(&t->holder->periods, t->client_subvolume)) {
        int rc = may_buffer(t, &opens);

        if (rc != 0)
            return rc;
    }
    if (opens) {
        set_period(t, true);
    } else if (row->is_in_period) {
        fs_period_note_end(&t->holder->periods, t->client);
        row->is_in_period = false;
        t->has_changed_client = true;
    }
    return 0;
}

static bool is_in_own_period(const struct fs_txn *t)
{
    return t->client_row != NULL && t->client_row->is_in_period && t->client_row->period == t->call->period;
}

static bool ends_period(const struct fs_txn *t)
{
    const Fs__Call *call = t->call;

    return call->op_case == FS__CALL__OP_BATCH && call->batch->ends_period && t->result.applied == call->batch->n_calls;
}

int fs_buffering_update_row(struct fs_txn *t)
{
    int rc = 0;

    if (t->call->period == 0 || t->client_row == NULL)
        return 0;
    if (ends_period(t) && t->call->period >= t->client_row->period)
        set_period(t, false);
    else if (t->call->period > t->client_row->period)
        rc = try_to_open(t);
    if (rc == 0 && is_in_own_period(t))
        rc = top_up_ids(t);
    if (rc != 0 || !t->has_changed_client || INJECTED(FS_BUG_PERIOD_NOT_STORED))
        return rc;
    t->has_changed_client = false;
    return fs_client_save(t, t->client, t->client_row);
}

/* ---- results ---- */

static uint32_t within_limit(uint32_t most, uint64_t per_second)
{
    return per_second != 0 ? (uint32_t)min_u64(most, LIMIT_S * min_u64(per_second, most)) : most;
}

static int begin_response(struct fs_txn *t)
{
    Fs__Buffering *b = FS_NEW(t, buffering);

    if (b == NULL)
        return DFS_ENOMEM;
    b->period = t->call->period;
    b->reports_opens = fs_foreign_are_watched(t, t->client_subvolume);
    b->max_changes = within_limit(FS_BACKLOG_CHANGES_MAX, fs_limit_of(t).iops);
    b->max_bytes = within_limit(FS_BACKLOG_BYTES_MAX, fs_limit_of(t).bytes_per_s);
    b->directories = arena_array(&t->arena, t->node_count, sizeof *b->directories);
    t->result.buffering = b;
    return b->directories != NULL ? 0 : DFS_ENOMEM;
}

static void list_directory(struct fs_txn *t, uint64_t id)
{
    Fs__Buffering *b = t->result.buffering;

    b->directories[b->n_directories] = id;
    b->n_directories++;
}

int fs_buffering_claim_directory(struct fs_txn *t, const struct fs_node *directory)
{
    const struct fs_period *p = fs_period_find(&t->holder->periods, t->client);

    if (p == NULL || p->number != t->call->period || p->state != FS_PERIOD_OPEN || !is_eligible(t, directory))
        return 0;
    uint32_t wait_ms = fs_directory_clear(t, directory->id, directory->inode->subvolume);

    if (wait_ms != 0)
        return fs_leases_wait(t, wait_ms);
    if (!fs_directory_may_be_exclusive(t, directory->id))
        return 0;
    int rc = begin_response(t);

    if (rc == 0 && fs_directory_make_exclusive(t, directory->id, p->number))
        list_directory(t, directory->id);
    return rc;
}

/* The mount has been buffering in them already, so their changes need protection even without a lease. */
static void lease_buffered_directories(struct fs_txn *t, struct fs_period *p)
{
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed) {
        if (!n->is_new || !is_eligible(t, n))
            continue;
        if (!fs_directory_grant(t, n->id, n->inode->subvolume) || !fs_directory_make_exclusive(t, n->id, p->number))
            fs_period_cover_subvolume(&t->holder->periods, p);
    }
}

/* The last batch of a period gets shared leases on them.  The mount's kernel has names there, which only a recall expires. */
static void share_buffered_directories(struct fs_txn *t)
{
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed)
        if (n->is_new && is_eligible(t, n))
            (void)fs_directory_grant(t, n->id, n->inode->subvolume);
}

static int respond_change(struct fs_txn *t, const struct fs_period *p)
{
    int rc = begin_response(t);

    if (rc != 0)
        return rc;
    t->result.buffering->ids = t->client_row->ids;
    t->result.buffering->n_ids = t->client_row->n_ids;
    if (!changes_names(t->call))
        return 0;
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed) {
        if (!is_eligible(t, n) || !(n->is_new || fs_directory_may_be_exclusive(t, n->id)))
            continue;
        if (fs_directory_make_exclusive(t, n->id, p->number))
            list_directory(t, n->id);
    }
    return 0;
}

/* Only a Poll and a change look at the counters, for which a call may have to wait. */
static int review(struct fs_txn *t, struct fs_period *p)
{
    bool may_go_on = true;
    int rc = 0;

    if (p->state == FS_PERIOD_OPEN && (t->call->op_case == FS__CALL__OP_POLL || fs_call_changes(t->call)))
        rc = may_buffer(t, &may_go_on);
    if (rc == 0 && !may_go_on)
        fs_period_recall(&t->holder->periods, p);
    return rc;
}

int fs_buffering_respond(struct fs_txn *t)
{
    bool is_batch = t->call->op_case == FS__CALL__OP_BATCH;
    struct fs_period *p = fs_period_find(&t->holder->periods, t->client);
    int rc = 0;

    if (t->client == 0 || !t->client_row->is_in_period) {
        if (ends_period(t))
            share_buffered_directories(t);
        t->result.feed->recalled_period = is_batch && !ends_period(t) ? t->call->period : 0;
        return 0;
    }
    if (p == NULL || p->number != t->client_row->period)
        rc = fs_period_add(t, &p);
    if (rc == 0)
        rc = review(t, p);
    if (rc != 0)
        return rc;
    if (is_batch && is_in_own_period(t) && p->state != FS_PERIOD_LAPSED)
        lease_buffered_directories(t, p);
    if (p->state != FS_PERIOD_OPEN) {
        t->result.feed->recalled_period = p->number;
        return 0;
    }
    return is_in_own_period(t) && (is_batch || changes_names(t->call)) ? respond_change(t, p) : 0;
}
