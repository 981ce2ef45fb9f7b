/* Chooses a watermark, closes it on both replicas of a pair, and compares their digests. */
#include "volume/repair/digest_compare.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

/* A watermark must be this old when it is closed, or a third member's write in flight would be rejected and need a retry. */
#define RIPE_NS               (100 * REPAIR_NS_PER_MS)
#define WRITING_PAUSE_MS 50u
#define WRITING_TRIES 200u
#define OTHER_WATERMARK_TRIES 3u

static int not_done(struct pair *p, const char *who, const DfsPb__ReplicaStatus *s)
{
    static const char *const because[] = {
        [OUTCOME(NO_MEMBER)] = "has a different replica set",
        [OUTCOME(NOT_OPEN)] = "has not opened the volume",
        [OUTCOME(NOT_SUMMED)] = "is computing its digest",
        [OUTCOME(WRITING)] = "has a write that has not finished",
        [OUTCOME(OTHER_WATERMARK)] = "has timestamps that do not match the clock",
    };

    if (s->outcome == OUTCOME(DONE))
        return 0;
    return (size_t)s->outcome < ARRAY_LEN(because) ? pair_fail(p, DFS_EAGAIN, "%s %s", who, because[s->outcome])
                                                   : pair_bad_response(p);
}

int digest_compare_done(struct pair *p)
{
    int rc = not_done(p, pair_url(p), &p->theirs);

    return rc != 0 ? rc : not_done(p, "this server", &p->mine);
}

static bool either(const struct pair *p, DfsPb__CompareOutcome outcome)
{
    return p->mine.outcome == outcome || p->theirs.outcome == outcome;
}

static int ask_peer(struct pair *p, DfsPb__Comparison *q)
{
    int rc = pair_compare(p, q, 1, &p->theirs);

    if (rc != 0)
        return rc;
    if (p->theirs.generation > p->view.generation)
        repair_ask_for_set(p->repairer, p->repair_volume, p->theirs.generation);
    if (p->theirs.outcome == OUTCOME(NO_MEMBER) || p->theirs.outcome == OUTCOME(NOT_OPEN))
        return digest_compare_done(p);
    if (p->theirs.generation != p->view.generation)
        return pair_bad_response(p);
    if (p->view.role == SET_BACKFILLING && !(p->theirs.leased && p->theirs.verified))
        return pair_fail(p, DFS_EAGAIN, "%s %s", pair_url(p),
                         p->theirs.leased ? "is not verified yet" : "has no lease from the leader");
    if (p->theirs.version != p->version)
        return pair_fail(p, DFS_EVERSION, "the replica on %s has volume version %u, this one has %u", pair_url(p),
                         p->theirs.version, p->version);
    return 0;
}

int digest_compare_step(struct pair *p, DfsPb__CompareStep step, uint64_t watermark_ns)
{
    DfsPb__Comparison q = compare_step_request(p->id, p->view.generation, step, watermark_ns);

    q.inherited_ns = p->inherited_ns;
    int rc = ask_peer(p, &q);
    if (rc != 0 || p->theirs.outcome == OUTCOME(WRITING))
        return rc;
    q.inherited_ns = p->theirs.inherited_ns;
    compare_step_run(p->repairer, NULL, &q, &p->mine);
    return either(p, OUTCOME(NO_MEMBER)) || either(p, OUTCOME(NOT_OPEN)) ? digest_compare_done(p) : pair_holds(p);
}

/* The watermark is not closed while an earlier write is in flight from or to this server. */
static int close_both(struct pair *p, uint64_t watermark_ns)
{
    int rc = 0;

    for (unsigned i = 0; i < WRITING_TRIES && rc == 0; i++) {
        if (stamps_oldest(p->repairer->deps.stamps, p->id) > watermark_ns) {
            rc = digest_compare_step(p, STEP(CLOSE), watermark_ns);
            if (rc != 0 || !either(p, OUTCOME(WRITING)))
                return rc;
        }
        clock_sleep_ms(WRITING_PAUSE_MS);
        rc = pair_holds(p);
    }
    return rc != 0 ? rc : pair_fail(p, DFS_EAGAIN, "a write has not finished");
}

/* A volume that is being written knows its past digests only at multiples of WATERMARK_STEP_NS. */
static uint64_t await_next_step(uint64_t now_ns)
{
    uint64_t left_ns = WATERMARK_STEP_NS - now_ns % WATERMARK_STEP_NS;

    clock_sleep_ms((left_ns + RIPE_NS) / REPAIR_NS_PER_MS);
    return now_ns + left_ns;
}

int digest_compare_at_watermark(struct pair *p, bool *equal)
{
    struct stamps *stamps = p->repairer->deps.stamps;
    uint64_t watermark_ns =
        max_u64(max_u64(p->watermark_ns, 1), max_u64(compare_latest_ns(&p->mine), compare_latest_ns(&p->theirs)));
    int rc = digest_compare_done(p);

    *equal = rc == 0 && p->view.role == SET_IN_SYNC && p->mine.digest == p->theirs.digest;
    if (rc != 0 || *equal)
        return rc;
    if (!stamp_is_credible(watermark_ns))
        return pair_fail(p, DFS_ECORRUPT, "this replica has a timestamp more than a year ahead of the clock");
    stamps_seen(stamps, watermark_ns);
    for (unsigned i = 0; rc == 0 && (i == 0 || either(p, OUTCOME(OTHER_WATERMARK))) && i < OTHER_WATERMARK_TRIES; i++) {
        uint64_t now_ns = max_u64(stamps_next(stamps), watermark_ns);

        if (i > 0 || now_ns - watermark_ns < RIPE_NS)
            watermark_ns = await_next_step(now_ns);
        rc = close_both(p, watermark_ns);
    }
    if (rc == 0)
        rc = digest_compare_done(p);
    if (rc == 0) {
        p->watermark_ns = watermark_ns;
        *equal = p->mine.digest == p->theirs.digest;
    }
    return rc;
}
