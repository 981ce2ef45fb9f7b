/* The cost of a row follows from the row alone, so whoever deletes it subtracts what was added for it, or more if it is older than
 * the count. */
#include "gateway/fs/store/quotas.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/base/metadata_limit.h"
#include "gateway/fs/store/backlog_room.h"
#include "gateway/fs/store/placement.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "net/sys/rand.h"

/* ---- costs ---- */

static uint64_t dead_bytes(const Fs__InodeRow *row)
{
    uint64_t stored_bytes = row->needle_bytes + row->inline_bytes;

    return stored_bytes - min_u64(stored_bytes, row->inode->live_bytes);
}

uint64_t fs_inode_cost(const Fs__InodeRow *row)
{
    uint64_t cost = FS_INODE_COST + row->inode->target.len + row->info.len + row->entries * FS_NAME_COST + row->content_cost;

    cost += (uint64_t)row->inode->xattrs * FS_XATTR_COST + row->xattr_name_bytes + row->xattr_value_bytes;
    if (row->inode->links == 0)
        cost += dead_bytes(row);
    return cost;
}

uint64_t fs_trash_cost(const Fs__Garbage *g)
{
    if (g->kind != FS__GARBAGE__KIND__CONTENT)
        return FS_TRASH_COST + fs_directory_key_bytes(g->key);
    return FS_TRASH_COST + g->truncated->content_cost + dead_bytes(g->truncated);
}

uint64_t fs_needle_cost(const Fs__NeedleRow *row)
{
    uint32_t dead = row->size - row->live_bytes;

    return FS_NEEDLE_COST + (dead < FS_BLOCK_BYTES ? dead : 0);
}

/* ---- the trash ---- */

/* The lost name of a hard link may outlive its subvolume. */
int fs_trash_charge(struct fs_txn *t, uint64_t subvolume, int64_t bytes)
{
    struct fs_subvolume *s;
    int rc = fs_txn_load_counters(t);

    if (rc != 0)
        return rc;
    t->counters->trash_metadata_bytes += bytes;
    if (subvolume == 0)
        return 0;
    rc = fs_subvolume_find(t, subvolume, FS__STATE__SWEPT, &s);
    if (rc == 0)
        s->counters->trash_metadata_bytes += bytes;
    return rc == ENOENT ? 0 : rc;
}

static uint64_t not_negative(int64_t number)
{
    return number > 0 ? (uint64_t)number : 0;
}

uint64_t fs_trash_size(const Fs__Counters *c, struct fs_purged purged)
{
    uint64_t bytes = c->trash_bytes - min_u64(purged.bytes, c->trash_bytes);
    uint64_t metadata = not_negative(c->trash_metadata_bytes);

    return bytes + metadata - min_u64(purged.metadata_bytes + FS_METADATA_BASE_BYTES, metadata);
}

bool fs_trash_exceeds(const struct fs_txn *t, const Fs__Subvolume *row, uint64_t quota_bytes, uint64_t size)
{
    return quota_bytes != 0 && size / 2 > quota_bytes && size > fs_collection_scarcest(t, row)->space.room_bytes;
}

/* ---- counters ---- */

/* Covers the counters that every release keeps. */
static uint64_t seal_of(const Fs__Counters *c)
{
    uint64_t seal = rand_mix64(c->bytes) ^ c->files;

    seal = rand_mix64(seal) ^ c->trash_bytes;
    return rand_mix64(seal) ^ c->trash_files;
}

void fs_counters_adopt(Fs__Counters *c)
{
    if (c->metadata_seal == seal_of(c))
        return;
    c->metadata_bytes = 0;
    c->trash_metadata_bytes = 0;
}

void fs_counters_seal(Fs__Counters *c)
{
    c->metadata_bytes = (int64_t)not_negative(c->metadata_bytes);
    c->trash_metadata_bytes = (int64_t)not_negative(c->trash_metadata_bytes);
    c->metadata_seal = seal_of(c);
}

/* ---- limits ---- */

bool fs_account_has_changed(const struct fs_account *a)
{
    const Fs__Counters *now = a->now, *before = a->before;

    return now->bytes != before->bytes || now->files != before->files || now->metadata_bytes != before->metadata_bytes ||
           now->trash_bytes != before->trash_bytes || now->trash_files != before->trash_files ||
           now->trash_metadata_bytes != before->trash_metadata_bytes;
}

/* A backlog had its room when it was buffered.  It keeps that even if a quota is lowered, or a restore passes it. */
static bool ignores_quotas(const struct fs_txn *t)
{
    if (t->is_backlog)
        return !INJECTED(FS_BUG_QUOTA_DROPS_BACKLOG);
    return t->call != NULL && t->call->ignores_quotas && t->client == 0 && t->key == NULL && !fs_txn_is_for_bucket(t);
}

/* A mount can always remove and truncate.  A command restores what an older release may have stored without a limit. */
static bool is_metadata_limited(const struct fs_txn *t)
{
    if (fs_txn_is_for_bucket(t))
        return !t->only_removes;
    if (t->client == 0)
        return false;
    Fs__Call__OpCase op = t->call->op_case;

    if (op == FS__CALL__OP_RENAME)
        return t->call->rename->whiteout != NULL;
    return op != FS__CALL__OP_UNLINK && op != FS__CALL__OP_RESIZE;
}

struct fs_unnamed_usage fs_txn_count_unnamed(const struct fs_txn *t, uint64_t subvolume)
{
    struct fs_unnamed_usage usage = fs_unnamed_usage_of(&t->holder->unnamed, subvolume);

    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed) {
        bool is_inside = subvolume == 0 || n->inode->subvolume == subvolume;

        if (!is_inside || !fs_unnamed_has(&t->holder->unnamed, n->id))
            continue;
        if (fs_node_is_in_trash(n))
            usage.bytes += n->inode->live_bytes;
        else
            usage.files--;
        usage.bytes -= min_u64(usage.bytes, n->stored_live_bytes);
    }
    return usage;
}

static bool exceeds_quotas(const struct fs_txn *t, const struct fs_account *a)
{
    struct fs_unnamed_usage before = fs_unnamed_usage_of(&t->holder->unnamed, a->subvolume);
    struct fs_unnamed_usage now = fs_txn_count_unnamed(t, a->subvolume);

    return fs_exceeds(a->quota_bytes, a->before->bytes + before.bytes, a->now->bytes + now.bytes) ||
           fs_exceeds(a->quota_files, a->before->files + before.files, a->now->files + now.files);
}

/* An open file without a name grows in the trash. */
static bool has_grown(const struct fs_txn *t, const struct fs_account *a, struct fs_unnamed_usage unnamed)
{
    if (a->now->bytes > a->before->bytes || a->now->files > a->before->files)
        return true;
    if (unnamed.bytes > fs_unnamed_usage_of(&t->holder->unnamed, a->subvolume).bytes)
        return true;
    return is_metadata_limited(t) && a->now->metadata_bytes > a->before->metadata_bytes;
}

int fs_account_check(struct fs_txn *t, const struct fs_account *a)
{
    const Fs__Counters *now = a->now, *before = a->before;
    uint64_t limit = fs_metadata_limit(a->quota_bytes, a->quota_files);

    if (ignores_quotas(t))
        return 0;
    if (exceeds_quotas(t, a))
        return EDQUOT;
    if (is_metadata_limited(t) && fs_exceeds(limit, not_negative(before->metadata_bytes), not_negative(now->metadata_bytes)))
        return EDQUOT;
    if (t->holder->periods.count == 0 || t->call == NULL)
        return 0;
    struct fs_unnamed_usage unnamed = fs_txn_count_unnamed(t, a->subvolume);

    return has_grown(t, a, unnamed) ? fs_account_spare_backlogs(t, a, unnamed) : 0;
}

static bool grows(const struct fs_txn *t, const struct fs_account *a)
{
    const Fs__Counters *now = a->now, *before = a->before;

    if (now->bytes + now->trash_bytes > before->bytes + before->trash_bytes)
        return true;
    if (!is_metadata_limited(t) || now->trash_metadata_bytes <= (int64_t)FS_METADATA_BASE_BYTES)
        return false;
    return now->metadata_bytes > before->metadata_bytes || now->trash_metadata_bytes > before->trash_metadata_bytes;
}

bool fs_account_overruns_trash(struct fs_txn *t, const struct fs_account *a)
{
    Fs__Counters *now = a->now;
    uint64_t size = fs_trash_size(now, (struct fs_purged){0});
    const Fs__Subvolume *row = a->subvolume != 0 ? fs_placement_peek(t, a->subvolume) : NULL;

    if (!fs_trash_exceeds(t, row, a->quota_bytes, size)) {
        now->excess_since_ms = 0;
        return false;
    }
    if (now->excess_since_ms == 0 || size < fs_trash_size(a->before, (struct fs_purged){0}) / 2) {
        now->excess_since_ms = t->rows.now_ms;
        return false;
    }
    if (t->is_backlog || !grows(t, a))
        return false;
    if (t->rows.now_ms >= now->excess_since_ms + FS_EXCESS_GRACE_MS)
        return true;
    /* A fast writer could fill the store before the grace has ended. */
    uint64_t room_bytes = fs_collection_scarcest(t, row)->space.room_bytes;
    bool can_wait = t->client != 0 || fs_txn_is_for_bucket(t);
    bool must_wait = can_wait && size > FS_METADATA_BASE_BYTES && size / 2 > room_bytes;

    t->result.awaits_room = must_wait;
    return must_wait;
}
