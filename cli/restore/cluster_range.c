/* A server first reads only the range.  If that is corrupt, the servers verify the whole needle, which finds an intact replica. */
#include "cli/restore/cluster_range.h"

#include "gateway/journal/fetch.h"
#include "needle/err.h"

static int fetch_range(struct journal_admin *a, const struct backup_range *range, bool is_unverified)
{
    char fid[FID_TEXT_MAX];
    struct fetch f = {.req = {.fid = range->fid,
                              .buffer = range->buffer,
                              .offset = range->offset,
                              .length = range->length,
                              .is_unverified = is_unverified,
                              .fails_if_denied = true,
                              .patience_ms = a->timeout_ms}};
    int rc = journal_fetch_await(a->client.objects, &f);

    journal_fetch_release(&f);
    if (rc != 0)
        return journal_admin_fail(a, rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc, "%s", f.op.error);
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
