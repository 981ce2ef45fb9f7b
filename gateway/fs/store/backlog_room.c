/* Every open period counts as a full backlog, because the holder does not know what its mount has buffered. */
#include "gateway/fs/store/backlog_room.h"

#include "gateway/fs/base/metadata_limit.h"
#include "gateway/fs/store/lease_checks.h"

#define BACKLOG_METADATA_BYTES (UINT64_C(2) * FS_BACKLOG_BYTES_MAX) /* its inodes, names, link targets and extents */

static uint64_t backlogs_within(uint64_t quota, uint64_t used, uint64_t margin, uint64_t backlog)
{
    if (quota == 0)
        return UINT64_MAX;
    uint64_t left = quota - min_u64(used, quota);

    return (left - min_u64(margin, left)) / backlog;
}

/* How many full backlogs the account can take.  With `keeps_margin`, one of them must leave the margins free. */
static uint64_t room_for_backlogs(const struct fs_account *a, struct fs_unnamed_usage unnamed, bool keeps_margin)
{
    uint64_t metadata_bytes = a->now->metadata_bytes > 0 ? (uint64_t)a->now->metadata_bytes : 0;
    uint64_t by_bytes = backlogs_within(a->quota_bytes, a->now->bytes + unnamed.bytes,
                                        keeps_margin ? FS_BUFFERING_MARGIN_BYTES - FS_BACKLOG_BYTES_MAX : 0, FS_BACKLOG_BYTES_MAX);
    uint64_t by_files =
        backlogs_within(a->quota_files, a->now->files + unnamed.files,
                        keeps_margin ? FS_BUFFERING_MARGIN_FILES - FS_BACKLOG_CHANGES_MAX : 0, FS_BACKLOG_CHANGES_MAX);
    uint64_t by_metadata =
        backlogs_within(fs_metadata_limit(a->quota_bytes, a->quota_files), metadata_bytes,
                        keeps_margin ? FS_BUFFERING_MARGIN_BYTES - BACKLOG_METADATA_BYTES : 0, BACKLOG_METADATA_BYTES);

    return min_u64(min_u64(by_bytes, by_files), by_metadata);
}

static bool counts_toward(const struct fs_period *p, const struct fs_account *a)
{
    return a->subvolume == 0 || p->subvolume == a->subvolume;
}

bool fs_account_has_room_for_backlog(const struct fs_txn *t, const struct fs_account *a)
{
    const struct fs_periods *all = &t->holder->periods;
    uint64_t room = room_for_backlogs(a, fs_unnamed_usage_of(&t->holder->unnamed, a->subvolume), true);
    uint64_t others = 0;

    if (a->now->excess_since_ms != 0)
        return false;
    for (uint32_t i = 0; i < all->count && room <= all->count; i++)
        others += all->v[i].client != t->client && counts_toward(&all->v[i], a);
    return room > others;
}

int fs_account_spare_backlogs(struct fs_txn *t, const struct fs_account *a, struct fs_unnamed_usage unnamed)
{
    struct fs_periods *all = &t->holder->periods;
    uint64_t room = room_for_backlogs(a, unnamed, false);
    uint64_t backlogs = 0;
    uint32_t wait_ms = 0;

    for (uint32_t i = 0; i < all->count && room < all->count; i++)
        backlogs += counts_toward(&all->v[i], a);
    if (backlogs <= room)
        return 0;
    for (struct fs_period *p = all->v; p < all->v + all->count; p++) {
        if (!counts_toward(p, a) || !fs_period_is_in_force(all, p))
            continue;
        fs_period_recall(all, p);
        wait_ms = (uint32_t)max_u64(wait_ms, fs_period_retry_ms(all, p->recalled_ms));
    }
    return wait_ms != 0 ? fs_leases_wait(t, wait_ms) : EDQUOT;
}
