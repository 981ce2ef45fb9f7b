/* Fetches the live stubs of a backfill's source, page by page, into a conversion of the local replica. */
#include "volume/repair/seed.h"

#include <inttypes.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/store_coded.h"

static int fetch_stubs(void *arg, struct stub_page *page)
{
    DfsPb__PeerRequest request = DFS_PB__PEER_REQUEST__INIT;
    const DfsPb__PeerResponse *response;
    struct pair_call call = {0};
    struct pair *p = arg;

    request.shard_set_id = page->shard_set;
    request.offset = page->position;
    int rc = pair_call(p, PEER_SERVICE "Stubs", &request, &call, &response);

    if (rc == 0 && (response->records.len % STUB_BYTES != 0 || response->records.len > STUB_PAGE_MAX * STUB_BYTES ||
                    (response->next_offset != 0 && response->next_offset <= page->position)))
        rc = pair_bad_response(p);
    if (rc == 0) {
        page->position = response->next_offset;
        page->count = (uint32_t)(response->records.len / STUB_BYTES);
        if (page->count > 0)
            memcpy(page->stubs, response->records.data, response->records.len);
    }
    pair_call_end(&call);
    if (rc != 0)
        return rc;
    p->done_bytes += (uint64_t)page->count * STUB_BYTES; /* the leader cancels a backfill that shows no progress */
    sets_report_progress(p->repairer->deps.sets, p->id, min_u64(p->done_bytes, p->total_bytes), p->total_bytes);
    return pair_pace(p, (uint64_t)page->count * STUB_BYTES);
}

static int check_pair(void *p)
{
    return pair_holds(p);
}

static int on_progress(void *p, uint64_t)
{
    return pair_holds(p);
}

bool seed_is_worthwhile(const struct pair *p)
{
    return p->theirs.shard_set_id != 0 && p->mine.shard_set_id == 0 && p->mine.agreed_ns == 0 &&
           p->mine.live_bytes < p->theirs.live_bytes / 2;
}

int seed_replica(struct pair *p)
{
    struct conversion c = {
        .volume_id = p->id,
        .shard_set = p->theirs.shard_set_id,
        .progress = on_progress,
        .confirm = check_pair,
        .seed = fetch_stubs,
        .generation = p->view.generation,
        .arg = p,
    };
    struct vacuum_outcome out;
    int rc = store_convert(p->store, &c, &out);

    if (rc == 0 || rc == DFS_EAGAIN)
        return rc;
    const char *why = out.why[0] != '\0' ? out.why : dfs_err_text(rc);

    if (dfs_err_retryable(rc))
        return pair_fail(p, DFS_EAGAIN, "cannot store the stubs of %s: %s", pair_url(p), why);
    log_warning("volume %" PRIu32 ": cannot store the stubs of %s, so whole records are fetched: %s", p->id, pair_url(p), why);
    return 0;
}
