/* Implements the sum, check, reconcile and backfill tasks that DESIGN.md describes. */
#include "volume/repair/tasks.h"

#include <inttypes.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/store_loss.h"
#include "volume/engine/store_space.h"
#include "volume/maintenance/scrub.h"
#include "volume/repair/digest_compare.h"
#include "volume/repair/merge_walk.h"
#include "volume/repair/reconcile.h"
#include "volume/repair/seed.h"
#include "volume/repair/trash_backfill.h"
#include "volume/sets/near_peers.h"

static void report(struct pair *p, DfsPb__ReplicaState state, const char *why)
{
    sets_report(p->repairer->deps.sets, p->id, p->view.generation, state, why);
}

/* Adopts the agreed watermark of a peer that this replica now equals, and records that tombstones up to forgot_ns may be
 * missing. Without both times, it would mistake a deleted file on an old replica for one that it has lost. */
static int take_over_past(struct pair *p, uint64_t forgot_ns)
{
    bool lacks = forgot_ns > p->mine.agreed_ns;
    /* Each forget saves both times. The watermark is set between two of them: saved alone, it would hide the gap from a retry. */
    int rc = lacks ? store_replica_forget(p->store, p->id, forgot_ns - 1) : 0;

    if (rc == 0)
        rc = store_replica_agree(p->store, p->id, p->view.generation, p->theirs.agreed_ns);
    return rc == 0 && lacks ? store_replica_forget(p->store, p->id, forgot_ns) : rc;
}

/* The message continues `why` with "on PEER". */
static int leave_as_broken(struct pair *p, const char *why)
{
    int rc = pair_fail(p, DFS_EAGAIN, "%s on %s", why, pair_url(p));

    log_warning("volume %u leaves its replica set to be quarantined: %s", p->id, p->why);
    report(p, REPLICA_STATE(BROKEN), p->why);
    return rc;
}

/* An operator may have replaced a member's files with those of another cluster's volume. A verified peer is trusted. */
static int reject_another_volume(struct pair *p)
{
    bool unrelated = false;
    int rc = merge_walk_probe(p, &unrelated);

    if (rc != 0 || !unrelated)
        return rc;
    if (!p->theirs.verified)
        return pair_fail(p, DFS_ECORRUPT,
                         "%s has a different volume with this id: stop the server with the wrong one, and move its "
                         "files away",
                         pair_url(p));
    return leave_as_broken(p, "it is not the same volume as the one with this id");
}

/* Follows a STEP_LOOK. A wrong clock has left a local timestamp that no write can exceed, and that no peer has accepted. */
static int reject_wrong_times(struct pair *p)
{
    if (stamp_is_credible(compare_latest_ns(&p->mine)) || p->theirs.outcome != OUTCOME(DONE) || !p->theirs.verified)
        return 0;
    return leave_as_broken(p, "it has a timestamp over a year ahead of the clock, unlike the replica");
}

/* ---- the digest ---- */

/* Computing the digest does not depend on the set, so it continues when the set changes. */
static int pace_sum(void *arg, uint64_t bytes)
{
    struct pair *p = arg;

    metric_add(&p->repairer->read_bytes, bytes);
    sets_view(p->repairer->deps.sets, p->id, &p->view);
    if (p->view.role == SET_IN_SYNC && !p->view.checked && !p->repair_volume->notes.check_needs_sum)
        return pair_fail(p, DFS_EAGAIN, "reads are waiting for its verification");
    return pair_pace(p, bytes);
}

static bool server_stops(void *arg)
{
    struct repairer *repairer = arg;

    return atomic_load(&repairer->stopping);
}

/* The scrub comes first, because it needs the old digest to determine on which replica a record has changed. */
int task_sum(struct pair *p)
{
    struct scrub_order order = {.volume_id = p->id, .cancelled = server_stops, .arg = p->repairer};
    bool unverified = atomic_load(&p->repair_volume->sum_unverified), differed = false;
    int rc = 0;

    p->long_queue = QUEUE_SUM;
    if (unverified)
        rc = repair_change_queue(p->repairer, p->repair_volume, QUEUE_SUM, p->dir_index)
                 ? scrub_now(p->repairer->deps.scrub, &order)
                 : DFS_EAGAIN;
    if (rc == 0)
        rc = store_replica_compute_digest(p->store, p->id, pace_sum, p, &differed);
    if (unverified && !dfs_err_retryable(rc))
        atomic_store(&p->repair_volume->sum_unverified, false);
    if (differed)
        log_warning("volume %u: the stored digest did not match the files", p->id);
    return rc;
}

/* ---- in-sync members ---- */

static int reconcile_in_sync(struct pair *p)
{
    uint64_t stored = p->stored, given = p->given, began_ms = clock_mono_ms();

    CHECK(p->view.role == SET_IN_SYNC && p->peer < p->view.full);
    if (INJECTED(BUG_ROLLBACKS_FORGOTTEN))
        return 0;
    p->long_queue = QUEUE_CATCH_UP;
    int rc = reconcile_replicas(p, false);
    if (p->stored != stored || p->given != given)
        log_info("volume %u differed from the replica on %s: %" PRIu64 " versions received, %" PRIu64 " sent, in %" PRIu64 " ms",
                 p->id, pair_url(p), p->stored - stored, p->given - given, clock_mono_ms() - began_ms);
    return rc;
}

/* For replicas that differ. An older agreed watermark alone proves nothing, because a crash loses the latest ones. A replica
 * that has versions after the peer's watermark, and misses no dropped tombstone, is reconciled as an equal, which loses no data. */
static bool comes_from_backup(const DfsPb__ReplicaStatus *copy, const DfsPb__ReplicaStatus *peer)
{
    return max_u64(copy->agreed_ns, copy->newest_ns) < peer->agreed_ns || compare_misses_tombstones(copy, peer);
}

static int await_check(struct pair *p)
{
    return pair_fail(p, DFS_EAGAIN, "%s is not verified yet", pair_url(p));
}

static int step_down(struct pair *p)
{
    int rc = pair_fail(p, DFS_EAGAIN, "it is older than the replica on %s, possibly after a restore from backup", pair_url(p));

    log_warning("volume %u leaves its replica set to be backfilled: %s", p->id, p->why);
    report(p, REPLICA_STATE(STEPPED_DOWN), p->why);
    return rc;
}

static int check_with_peer(struct pair *p)
{
    bool equal;
    int rc = digest_compare_step(p, STEP(LOOK), 0);

    if (rc == 0)
        rc = reject_wrong_times(p);
    if (rc != 0)
        return rc;
    /* Data from a release without digests must be served while they are computed. The first round compares it. A volume
     * that has been coded is no such data: its digest was lost, perhaps together with stubs. */
    bool unsummed = p->mine.outcome == OUTCOME(NOT_SUMMED) || p->theirs.outcome == OUTCOME(NOT_SUMMED);
    if (unsummed && p->theirs.agreed_ns == 0 && p->mine.shard_set_id == 0 && p->theirs.shard_set_id == 0 && !p->view.lacks_writes)
        return 0;
    p->repair_volume->notes.check_needs_sum |= unsummed;
    rc = digest_compare_at_watermark(p, &equal);
    if (rc == 0 && !equal)
        rc = reject_another_volume(p);
    if (rc != 0)
        return rc;
    bool backup = comes_from_backup(&p->mine, &p->theirs);
    if (equal) /* but files may have been written and deleted since the backup */
        return backup && p->mine.newest_ns < p->theirs.newest_ns ? take_over_past(p, p->theirs.agreed_ns) : 0;
    if (backup)
        return step_down(p);
    if (!p->theirs.verified && p->theirs.agreed_ns < p->mine.agreed_ns) /* nothing is fetched from it until it is verified */
        return comes_from_backup(&p->theirs, &p->mine) ? 0 : await_check(p);
    rc = reconcile_in_sync(p);
    if (rc != DFS_ECORRUPT && rc != DFS_EDENIED)
        return rc;
    p->repair_volume->notes.differs = true; /* but it has everything that can be obtained */
    return 0;
}

/* An unverified peer may come from a backup, and would resurrect deleted files. */
static int reconcile_with_peer(struct pair *p)
{
    bool equal;
    int rc = digest_compare_step(p, STEP(LOOK), 0);

    if (rc != 0)
        return rc;
    if (!p->theirs.verified)
        return await_check(p);
    rc = digest_compare_at_watermark(p, &equal);
    if (rc != 0 || equal)
        return rc;
    report(p, REPLICA_STATE(INCONSISTENT), NULL);
    return reconcile_in_sync(p);
}

/* A failure with one peer does not skip the others. */
static int with_in_sync_peers(struct pair *p, int (*with)(struct pair *p))
{
    int outcome = 0;

    for (uint32_t i = 0; i < p->view.full; i++) {
        pair_with(p, i);
        int rc = with(p);
        if (rc != 0)
            outcome = rc;
    }
    return outcome;
}

int task_check(struct pair *p)
{
    if (p->view.role != SET_IN_SYNC || p->view.checked)
        return 0;
    int rc = with_in_sync_peers(p, check_with_peer);
    if (rc == 0 && !sets_report_checked(p->repairer->deps.sets, p->id, p->view.generation, p->opening))
        return pair_fail(p, DFS_EAGAIN, "it uses a shard set that is retired");
    return rc;
}

int task_reconcile(struct pair *p)
{
    if (p->view.role != SET_IN_SYNC || !p->view.checked)
        return 0;
    int rc = with_in_sync_peers(p, reconcile_with_peer);
    if (rc == 0) {
        p->repair_volume->notes.differs = p->repair_volume->notes.scrubbed = false;
        report(p, REPLICA_STATE(HEALTHY), NULL);
        sets_report_compared(p->repairer->deps.sets, p->id, p->view.generation, p->opening);
    }
    return rc;
}

/* ---- a backfilling member ---- */

/* A near source may need a moment for a new generation, so it is waited for: these attempts take about two seconds. */
#define NEAR_ATTEMPTS 7u

static int try_source(struct pair *p, uint32_t peer)
{
    pair_with(p, peer);
    int rc = digest_compare_step(p, STEP(LOOK), 0);

    return rc == 0 ? digest_compare_done(p) : rc;
}

/* At first the leader's choice is used if it responds, and a far source only if no near one responds.  Otherwise
 * different volumes, and successive attempts, start with different sources.  Later all peers take turns, so that a
 * faulty source cannot block the backfill. */
static int find_source(struct pair *p)
{
    const struct repair_notes *notes = &p->repair_volume->notes;
    uint32_t turn = p->id + notes->waits + notes->failures, near_first[SET_MEMBERS_MAX];
    uint32_t near = set_peers_near_first(&p->view, turn, near_first);
    bool is_early = notes->failures == 0 && notes->near_setbacks < NEAR_ATTEMPTS;
    bool prefers_near = near > 0 && is_early;
    uint32_t advised;
    int rc = DFS_EAGAIN;

    if (is_early && sets_advised_source(p->repairer->deps.sets, p->id, &p->view, &advised)) {
        rc = try_source(p, advised);
        if (p->responded)
            return rc;
    }
    for (uint32_t i = 0; i < p->view.full && rc != 0; i++) {
        if (prefers_near && i == near && p->responded)
            break;
        rc = try_source(p, prefers_near ? near_first[i] : (turn + i) % p->view.full);
    }
    return rc;
}

/* Copies the source's read-only mark. A local mark is never removed, because it may be meant for this replica alone. A mark that
 * is not persistent is not copied: `weed shell` sets one on the source of a move, and clears it on no other replica. */
static int take_over_mark(struct pair *p)
{
    bool marked = p->theirs.mark == VOLUME_MARK_READONLY || p->theirs.mark == VOLUME_MARK_DELETES_ONLY;

    if (p->mine.mark != VOLUME_MARK_NONE || !marked || !p->theirs.mark_kept)
        return 0;
    return store_mark(p->store, p->id, (enum volume_mark)p->theirs.mark, true);
}

static int seed_and_compare(struct pair *p, bool *equal)
{
    int rc = seed_replica(p);

    if (rc == 0)
        rc = digest_compare_step(p, STEP(LOOK), 0);
    p->done_bytes = p->mine.live_bytes;
    return rc == 0 ? digest_compare_at_watermark(p, equal) : rc;
}

static int backfill(struct pair *p)
{
    struct repair_notes *notes = &p->repair_volume->notes;
    uint64_t began_ms = clock_mono_ms();
    bool equal, inherited = false;

    if (p->view.role != SET_BACKFILLING)
        return 0;
    int rc = find_source(p);
    if (rc == 0)
        rc = reject_wrong_times(p);
    if (rc != 0)
        return rc;
    sets_report_source(p->repairer->deps.sets, p->id, p->view.generation, p->peer);
    p->long_queue = p->mine.agreed_ns == 0 ? QUEUE_FULL_BACKFILL : QUEUE_CATCH_UP;
    p->done_bytes = p->mine.live_bytes;
    p->total_bytes = p->theirs.live_bytes;
    p->watermark_ns = notes->skipped_ns;
    rc = digest_compare_at_watermark(p, &equal);
    if (rc == 0 && !equal)
        rc = reject_another_volume(p);
    if (rc == 0 && seed_is_worthwhile(p))
        rc = seed_and_compare(p, &equal);
    if (rc == 0)
        rc = reconcile_replicas(p, equal);
    if (rc == 0)
        rc = trash_backfill(p, &inherited);
    if (rc == 0 && inherited) /* copying the trash may have taken a long time */
        rc = digest_compare_at_watermark(p, &equal);
    if (rc == 0 && inherited)
        rc = reconcile_replicas(p, equal);
    if (rc != 0)
        return rc;
    CHECK(p->mine.digest == p->theirs.digest && p->theirs.leased && p->theirs.generation == p->view.generation);
    rc = take_over_past(p, p->theirs.forgot_ns);
    if (rc == 0)
        rc = take_over_mark(p);
    if (rc == 0)
        rc = store_loss_set_open(p->store, p->id, p->theirs.lacks_writes);
    if (rc != 0)
        return rc;
    store_refresh_space(p->store, p->dir_index); /* the leader plans the next copy by the next heartbeat */
    notes->skipped_ns = sets_report_backfilled(p->repairer->deps.sets, p->id, p->view.generation, p->opening, p->watermark_ns);
    if (notes->skipped_ns != 0)
        return pair_fail(p, DFS_EAGAIN, "it has had no space for a recent write");
    log_at(p->stored > 0 ? LOG_INFO : LOG_DEBUG, "volume %u was backfilled from %s: %" PRIu64 " versions in %" PRIu64 " ms", p->id,
           pair_url(p), p->stored, clock_mono_ms() - began_ms);
    notes->backfilled = true;
    metric_add(&p->repairer->backfills, 1);
    return 0;
}

int task_backfill(struct pair *p)
{
    struct repair_notes *notes = &p->repair_volume->notes;
    int rc = backfill(p);

    if (rc == 0 || (p->stored > 0 && set_peer_is_near(&p->view, p->peer)))
        notes->near_setbacks = 0;
    else if (!p->is_postponed)
        notes->near_setbacks++;
    return rc;
}
