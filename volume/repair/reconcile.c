/* Runs the passes of a reconciliation until the digests match, or until no pass makes progress. */
#include "volume/repair/reconcile.h"

#include <inttypes.h>

#include "needle/err.h"
#include "needle/superblock.h"
#include "net/sys/log.h"
#include "volume/repair/digest_compare.h"
#include "volume/repair/merge_walk.h"

#define PASSES_MAX  8u
/* This many passes may skip the buckets, as long as they find differences in the recent records (the tail). */
#define TAIL_PASSES 2u
/* The digests are suspect only after this many passes without a repair: a client may have overwritten the difference. */
#define IDLE_PASSES 3u

static uint64_t repaired(const struct pair *p)
{
    return p->stored + p->given;
}

static struct replica_history past_of(const DfsPb__ReplicaStatus *s)
{
    return (struct replica_history){s->agreed_ns, s->forgot_ns, s->opened_ns, s->vacuumed};
}

static void follow_statuses(const struct pair *p, struct verdict_rules *rules)
{
    rules->mine = past_of(&p->mine);
    rules->theirs = past_of(&p->theirs);
    rules->inherited_ns = p->mine.inherited_ns;
}

/* An unverified replica sends nothing if the peer may have vacuumed tombstones before this replica read them. */
static int merge_side(struct pair *p, struct verdict_rules *rules, enum merge_side side, const struct entry_walk *walk)
{
    if (side == MERGE_LOCAL && !rules->backfilling && !p->view.checked) {
        int rc = digest_compare_step(p, STEP(LOOK), 0);

        if (rc != 0)
            return rc;
        if (compare_misses_tombstones(&p->mine, &p->theirs))
            return pair_fail(p, DFS_EAGAIN, "%s has vacuumed its replica in the meantime", pair_url(p));
    }
    return merge_walk(p, rules, side, *walk);
}

/* A backfilling replica without an agreed watermark fetches the keys that it lacks, without reading local records. The bucket
 * comparison later removes the keys that it should not have. */
static int reconcile_tail(struct pair *p, struct verdict_rules *rules, uint64_t since_ns)
{
    struct entry_walk walk = {.since_ns = since_ns, .keys_only = since_ns == 0};
    int rc = 0;

    memset(walk.buckets, 0xff, sizeof walk.buckets);
    /* The walk of the source would take a key whose delete it has lost for one that this replica lacks. */
    if (rules->backfilling && !rules->timeless && since_ns < p->theirs.opened_ns)
        rc = merge_walk(p, rules, MERGE_LOCAL_DELETES, walk);
    if (rc != 0)
        return rc;
    if (since_ns == 0)
        return rules->backfilling ? merge_walk(p, rules, MERGE_PEER, walk) : 0;
    if (rules->timeless)
        return 0;
    if (p->theirs.newest_ns > since_ns)
        rc = merge_walk(p, rules, MERGE_PEER, walk);
    if (rc == 0 && !rules->backfilling && p->mine.newest_ns > since_ns)
        rc = merge_side(p, rules, MERGE_LOCAL, &walk);
    return rc;
}

/* Removes the buckets that are now equal from the walk. */
static int drop_equal_buckets(struct pair *p, struct entry_walk *walk)
{
    DfsPb__PeerRequest request = DFS_PB__PEER_REQUEST__INIT;
    const DfsPb__PeerResponse *response;
    struct pair_call call;
    uint64_t mine[DIGEST_BUCKETS];
    int rc = pair_call(p, PEER_SERVICE "Buckets", &request, &call, &response);

    if (rc == 0)
        rc = store_replica_buckets(p->store, p->id, mine);
    if (rc == 0 && response->n_buckets != DIGEST_BUCKETS)
        rc = pair_bad_response(p);
    for (uint32_t i = 0; i < DIGEST_BUCKETS && rc == 0; i++)
        if (mine[i] == response->buckets[i])
            walk->buckets[i / 8] &= (uint8_t) ~(1u << (i % 8));
    pair_call_end(&call);
    return rc;
}

static int merge_buckets(struct pair *p, struct verdict_rules *rules, enum merge_side side, struct entry_walk *walk)
{
    static const uint8_t none[sizeof walk->buckets];
    int rc = drop_equal_buckets(p, walk);

    return rc != 0 || memcmp(walk->buckets, none, sizeof none) == 0 ? rc : merge_side(p, rules, side, walk);
}

/* A lookup by key shows no tombstones, so the side whose tombstones the writer would not enforce is walked first. */
static int reconcile_buckets(struct pair *p, struct verdict_rules *rules)
{
    bool mine_first = rules->backfilling || (rules->timeless && !rules->peer_first);
    struct entry_walk walk = {0};

    memset(walk.buckets, 0xff, sizeof walk.buckets);
    int rc = drop_equal_buckets(p, &walk); /* an extra check: writes in flight make buckets differ briefly */
    if (rc == 0)
        rc = digest_compare_step(p, STEP(LOOK), 0); /* a vacuum may have dropped tombstones before the tail was read */
    if (rc != 0)
        return rc;
    follow_statuses(p, rules);
    rc = merge_buckets(p, rules, mine_first ? MERGE_LOCAL : MERGE_PEER, &walk);
    return rc == 0 ? merge_buckets(p, rules, mine_first ? MERGE_PEER : MERGE_LOCAL, &walk) : rc;
}

/* A record has changed on disk since it was added to the digest, so both replicas are scrubbed. An unreadable record does not
 * stop a backfill, which copies its remains after the scrub. */
static int mark_digests_unverified(struct pair *p)
{
    struct repair_notes *notes = &p->repair_volume->notes;

    if (p->unfit_key != 0 && (notes->scrubbed || p->view.role != SET_BACKFILLING))
        return pair_fail(p, DFS_ECORRUPT, "the record of key %" PRIx64 " cannot be read on %s, and no other peer has it",
                         p->unfit_key, pair_url(p));
    if (notes->scrubbed)
        return pair_fail(p, DFS_ECORRUPT,
                         "it differs from the replica on %s, and it is unknown which of the two has the intact records",
                         pair_url(p));
    int rc = digest_compare_step(p, STEP(SUM), 0);
    if (rc != 0)
        return rc;
    notes->scrubbed = true;
    log_warning("volume %u: its digest differs from that on %s although the index entries match; scrubbing both replicas", p->id,
                pair_url(p));
    return pair_fail(p, DFS_ECORRUPT, "the digests are being recomputed");
}

int reconcile_replicas(struct pair *p, bool equal)
{
    struct verdict_rules rules = {.timeless = p->version != NEEDLE_V3,
                                  .peer_first = p->peer < p->view.rank,
                                  .backfilling = p->view.role == SET_BACKFILLING,
                                  .source_lost = p->repair_volume->notes.source_lost || p->theirs.lacks_writes,
                                  .by_hash = p->repair_volume->notes.scrubbed};
    uint64_t since_ns = rules.backfilling ? p->mine.agreed_ns : min_u64(p->mine.agreed_ns, p->theirs.agreed_ns);
    unsigned idle = 0;

    p->salvages = rules.backfilling && rules.by_hash;
    for (unsigned pass = 0; pass < PASSES_MAX; pass++) {
        uint64_t before = repaired(p);

        rules.watermark_ns = p->watermark_ns;
        follow_statuses(p, &rules);
        p->rejected = p->shards_offline = p->overwritten = false;
        p->undecided_key = 0;
        int rc = reconcile_tail(p, &rules, since_ns);
        if (rc != 0 || (equal && repaired(p) == before))
            return rc;
        bool tail_has_all_deletes = since_ns != 0 && p->theirs.forgot_ns <= since_ns;
        if (p->out_of_space ? !tail_has_all_deletes : repaired(p) == before || pass >= TAIL_PASSES)
            rc = reconcile_buckets(p, &rules);
        if (rc == 0 && p->out_of_space)
            return DFS_ENOSPC;
        since_ns = p->watermark_ns;
        if (rc == 0)
            rc = digest_compare_step(p, STEP(LOOK), 0);
        if (rc == 0)
            rc = digest_compare_at_watermark(p, &equal);
        if (rc != 0 || equal)
            return rc;
        idle = repaired(p) == before ? idle + 1 : 0;
        if (idle > 0 && p->shards_offline) /* a replica that passed its check without those files would respond 404 */
            return pair_fail(p, DFS_EAGAIN, "it lacks files whose shards are offline");
        if (idle > 0 && p->rejected)
            return DFS_EDENIED;
        if (idle > 0 && p->undecided_key != 0)
            return pair_fail(p, DFS_ECORRUPT,
                             "either this replica or the one on %s lacks key %" PRIx64 ", and may have deleted it "
                             "before a vacuum: write that file again, or delete it",
                             pair_url(p), p->undecided_key);
        if (idle >= IDLE_PASSES && !p->overwritten)
            return mark_digests_unverified(p);
    }
    return pair_fail(p, DFS_EAGAIN, "new differences from the replica on %s keep appearing", pair_url(p));
}
