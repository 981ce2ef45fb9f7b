/* Compares the result of a call with the tables of leases and periods.  The comments have the numbers of the invariants. */
#include "gateway/fs/store/lease_invariants.h"

#include "gateway/fs/store/lease_checks.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define VERIFIED_LEASES_MAX 1024u /* a walk over a larger table after each call would make a test quadratic */

/* 2 */
static void verify_no_exclusive_lease(const struct fs_txn *t, const struct fs_node *n)
{
    CHECK(!fs_directory_is_used_by_other(t, S_ISDIR(n->inode->mode) ? n->id : n->row->directory, true));
}

/* 3.  The root of the subvolumes has no backlog. */
static void verify_no_covering_period(const struct fs_txn *t, const struct fs_node *n)
{
    const struct fs_periods *all = &t->holder->periods;

    if ((S_ISDIR(n->inode->mode) ? n->id : n->row->directory) == FS_ROOT_ID && t->system->has_subvolumes)
        return;
    for (uint32_t i = 0; i < all->count; i++)
        CHECK(all->v[i].state != FS_PERIOD_COVERING || all->v[i].client == t->client || all->v[i].subvolume != n->inode->subvolume);
}

/* The transaction has loaded the inodes of its result already. */
static void verify_read(struct fs_txn *t)
{
    for (size_t i = 0; i < t->result.n_inodes; i++) {
        struct fs_node *n;

        CHECK(fs_node_follow(t, t->result.inodes[i]->id, &n) == 0);
        verify_no_exclusive_lease(t, n);
        verify_no_covering_period(t, n);
    }
}

/* 4 */
static void verify_directory_leases_have_ended(const struct fs_txn *t, const struct fs_node *n)
{
    if (S_ISDIR(n->inode->mode))
        CHECK(!fs_directory_is_used_by_other(t, n->id, false));
    if (n->stored_links != 0 && (!S_ISDIR(n->inode->mode) || fs_change_breaks_name(n)))
        CHECK(!fs_directory_is_used_by_other(t, n->stored_directory, false));
}

/* 5 */
static void verify_inode_leases_have_ended(const struct fs_txn *t, const struct fs_node *n)
{
    const struct fs_lease_request request = {.inode = n->id, .client = t->client, .now_ms = clock_mono_ms()};

    CHECK(!fs_change_breaks_name(n) || fs_leases_end_of_others_ms(&t->holder->leases, &request) <= request.now_ms);
}

static void verify_change(const struct fs_txn *t)
{
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed) {
        if (n->is_new || n->inode->version == n->stored_version)
            continue;
        verify_directory_leases_have_ended(t, n);
        verify_inode_leases_have_ended(t, n);
    }
}

/* 7 */
static void verify_period_is_in_row(const struct fs_txn *t)
{
    const Fs__Buffering *granted = t->result.buffering;

    CHECK(granted == NULL || (t->client_row->is_in_period && t->client_row->period == granted->period && !t->has_changed_client));
}

/* 9 */
static void verify_backlog_has_room(const struct fs_txn *t)
{
    CHECK(!t->is_backlog || (t->result.error != EDQUOT && t->result.error != ENOSPC));
}

void fs_leases_verify_call(struct fs_txn *t, bool is_rejected)
{
    const struct fs_holder *h = t->holder;

    if (h->is_snapshot || h->index == 0)
        return;
    if (!is_rejected && fs_call_changes(t->call))
        verify_change(t);
    else if (!is_rejected)
        verify_read(t);
    verify_period_is_in_row(t);
    verify_backlog_has_room(t);
    if (h->directories.by_pair.count <= VERIFIED_LEASES_MAX)
        fs_directory_leases_verify(t);
    if (h->leases.by_inode.count <= VERIFIED_LEASES_MAX)
        fs_leases_verify(&h->leases);
}
