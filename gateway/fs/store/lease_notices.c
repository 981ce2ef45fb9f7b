/* Delivers the notices of leases.h, directory_leases.h and sharing.h.  The event for which a call waits is its client's id. */
#include "gateway/fs/store/lease_notices.h"

#include "gateway/fs/store/clients.h"
#include "gateway/map/events.h"
#include "net/sys/clock.h"

void fs_lease_notices_signal(struct fs_txn *t, uint64_t after)
{
    const struct fs_leases *l = &t->holder->leases;

    for (uint32_t i = l->notice_count; i > 0 && l->notices[i - 1].number > after; i--)
        map_signal(t->rows.map, l->notices[i - 1].client);
}

static int respond_notice(struct fs_txn *t, const struct fs_lease_notice *notice)
{
    Fs__LeaseNotice *message = FS_NEW(t, lease_notice);

    if (message == NULL)
        return DFS_ENOMEM;
    message->feed_id = t->holder->feed.id;
    message->number = notice->number;
    message->inode = notice->inode;
    message->written_inode = notice->written_inode;
    return txn_append(&t->rows, &t->result.lease_notices, &t->result.n_lease_notices, message);
}

int fs_serve_watch_leases(struct fs_txn *t)
{
    const Fs__WatchLeases *watch = t->call->watch_leases;
    const struct fs_leases *l = &t->holder->leases;
    uint64_t after = watch->feed_id == t->holder->feed.id ? watch->number : 0;
    uint64_t now_ms = clock_mono_ms();
    Fs__Client *client;

    if (t->holder->is_snapshot)
        return EINVAL;
    int rc = fs_client_load(t, &client);

    for (uint32_t i = 0; i < l->notice_count && rc == 0; i++) {
        const struct fs_lease_notice *notice = &l->notices[i];

        if (notice->client == t->call->client && notice->number > after && now_ms < notice->until_ms)
            rc = respond_notice(t, notice);
    }
    if (rc == 0)
        rc = fs_directory_respond_notices(t, t->call->client, after);
    if (rc == 0 && t->result.n_lease_notices == 0)
        map_await(t->rows.map, t->call->client, FS_WATCH_MS);
    return rc;
}

int fs_serve_return_lease(struct fs_txn *t)
{
    const Fs__ReturnLease *returned = t->call->return_lease;

    if (returned->feed_id != t->holder->feed.id || t->holder->is_snapshot)
        return 0;
    if (returned->written_inode != 0)
        fs_sharing_confirm(t);
    else if (returned->directory != 0)
        fs_directory_return(t, returned->directory, returned->number);
    else
        fs_leases_return(&t->holder->leases, t->client, returned->number, clock_mono_ms());
    return 0;
}
