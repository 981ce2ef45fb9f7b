/* A server first reads only the range.  If that is corrupt, the servers verify the whole needle, which finds an intact replica. */
#include "cli/restore/cluster_range.h"

#include "gateway/journal/fetch.h"
#include "needle/check.h"
#include "needle/err.h"

struct blocking_fetch {
    struct fetch fetch;
    struct sync_wait wait;
};

static void on_fetched(struct fetch *f, int rc)
{
    sync_finish(&CONTAINER_OF(f, struct blocking_fetch, fetch)->wait, rc);
}

static int fetch_range(struct journal_admin *a, const struct backup_range *range, bool is_unverified)
{
    char fid[FID_TEXT_MAX];
    struct blocking_fetch b = {.fetch.req = {.fid = range->fid,
                                             .buffer = range->buffer,
                                             .offset = range->offset,
                                             .length = range->length,
                                             .is_unverified = is_unverified,
                                             .fails_if_denied = true,
                                             .patience_ms = a->timeout_ms,
                                             .done = on_fetched}};

    journal_fetch_start(a->client.objects, &b.fetch);
    int rc = sync_await(a->sync, &b.wait, 0);

    journal_fetch_release(&b.fetch);
    if (rc != 0)
        return journal_admin_fail(a, rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc, "%s", b.fetch.op.error);
    if (range->is_intact(range))
        return 0;
    fid_format(&range->fid, fid);
    return journal_admin_fail(a, DFS_ECORRUPT, "%s has a wrong checksum", fid);
}

int cluster_range_read(struct journal_admin *a, const struct backup_range *range)
{
    if (range->length == 0)
        return journal_admin_fail(a, DFS_ECORRUPT, "the metadata names an empty range");
    int rc = fetch_range(a, range, true);

    if (rc == DFS_ECORRUPT)
        rc = fetch_range(a, range, false);
    return rc;
}
