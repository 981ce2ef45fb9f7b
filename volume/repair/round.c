/* Decides when a comparison round is due, and runs it for a batch of volumes. */
#include "volume/repair/round.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"

/* Writes and rollbacks older than a closed watermark must be retried, so the watermark lags by more than they take. */
#define WATERMARK_LAG_NS   (2000 * REPAIR_NS_PER_MS)
/* The first member cannot know of a write that never reached it, so another member starts a round after waiting this long. */
#define OTHERS_WAIT_MS 6000u
#define UNCHANGED_EVERY_MS (10u * 60u * 1000u)

/* A backfilling member does not have all the data yet, and still needs the tombstones of the others. */
static bool may_agree(const struct set_view *view)
{
    return view->leased && view->full == view->count;
}

bool round_due(struct repair_notes *notes, const struct set_view *view, const struct replica_facts *facts, uint64_t now_ms)
{
    uint64_t changed_ns = max_u64(facts->newest_ns, facts->forgot_ns);
    uint64_t reached_ns = may_agree(view) ? facts->agreed_ns : max_u64(facts->agreed_ns, notes->round_ns);

    if (view->full == 0 && !may_agree(view))
        return false;
    if (view->rank == 0)
        return changed_ns > reached_ns || notes->round_ms == 0 || facts->digest != notes->round_digest ||
               now_ms - notes->round_ms >= UNCHANGED_EVERY_MS;
    if (notes->lagging_ns <= reached_ns) {
        notes->lagging_ns = changed_ns;
        notes->lagging_since_ms = now_ms;
    }
    return now_ms - notes->lagging_since_ms >= OTHERS_WAIT_MS;
}

struct round_volume {
    struct repair_volume *repair_volume;
    uint64_t digest;
    bool unknown; /* a member has not reported its digest */
    bool cannot_agree; /* the watermark must not become agreed */
    bool news;    /* a member has changed since its agreed watermark */
};

struct round {
    struct pair *pair;
    uint32_t count;
    struct round_volume round_volumes[WIRE_COMPARISONS_MAX];
    DfsPb__Comparison comparisons[WIRE_COMPARISONS_MAX];
    DfsPb__ReplicaStatus statuses[WIRE_COMPARISONS_MAX];
};

static void hear(struct round_volume *e, const DfsPb__ReplicaStatus *s)
{
    if (s->outcome != OUTCOME(DONE) || !s->verified)
        e->unknown = true;
    else if (s->digest != e->digest)
        e->repair_volume->notes.differs = true;
    e->cannot_agree |= !s->leased || s->repairing;
    e->news |= s->agreed_ns == 0 || compare_latest_ns(s) > s->agreed_ns;
}

static void enter(struct round *r, struct repair_volume *t)
{
    const struct repair_deps *s = &r->pair->repairer->deps;
    const struct set_view *all = &r->pair->view;
    struct set_view view;
    DfsPb__ReplicaStatus mine;

    sets_view(s->sets, t->id, &view);
    if (view.role != SET_IN_SYNC || view.full != all->full || memcmp(view.peers, all->peers, view.full * sizeof(void *)) != 0)
        return;
    uint64_t watermark_ns = min_u64(stamps_next(s->stamps) - WATERMARK_LAG_NS, stamps_oldest(s->stamps, t->id) - 1);
    r->comparisons[r->count] =
        compare_step_request(t->id, view.generation, STEP(CLOSE), watermark_ns - watermark_ns % WATERMARK_STEP_NS);
    compare_step_run(r->pair->repairer, NULL, &r->comparisons[r->count], &mine);
    stamps_seen(s->stamps, mine.newest_ns);

    struct round_volume e = {.repair_volume = t, .digest = mine.digest, .cannot_agree = !may_agree(&view)};
    hear(&e, &mine);
    if (!e.unknown)
        r->round_volumes[r->count++] = e;
}

static void compare_with(struct round *r, uint32_t peer)
{
    pair_with(r->pair, peer);
    bool stopped = (r->pair->view.stopped >> peer & 1) != 0;
    int rc = stopped ? DFS_EUNAVAILABLE : pair_compare(r->pair, r->comparisons, r->count, r->statuses);
    for (uint32_t i = 0; i < r->count; i++) {
        if (rc == 0)
            hear(&r->round_volumes[i], &r->statuses[i]);
        else
            r->round_volumes[i].unknown = true;
    }
}

/* Keeps only the requests for those volumes whose watermark can become agreed. */
static void conclude(struct round *r)
{
    uint32_t agreeing = 0;

    for (uint32_t i = 0; i < r->count; i++) {
        const struct round_volume *e = &r->round_volumes[i];
        struct repair_notes *notes = &e->repair_volume->notes;

        notes->round_ms = e->unknown || notes->differs ? 0 : clock_mono_ms();
        if (notes->round_ms == 0)
            continue;
        notes->round_ns = r->comparisons[i].watermark_ns;
        notes->round_digest = e->digest;
        if (e->news && !e->cannot_agree) {
            r->comparisons[i].step = STEP(AGREE);
            r->comparisons[agreeing++] = r->comparisons[i];
        }
    }
    r->count = agreeing;
}

/* The local replica records the agreement last, so that the round is repeated if a peer was not reached. */
static int agree(struct round *r)
{
    int rc = 0;

    for (uint32_t i = 0; i < r->pair->view.full && rc == 0; i++) {
        pair_with(r->pair, i);
        r->pair->responded = true;
        rc = pair_compare(r->pair, r->comparisons, r->count, r->statuses);
    }
    for (uint32_t i = 0; i < r->count && rc == 0; i++)
        compare_step_run(r->pair->repairer, NULL, &r->comparisons[i], &r->statuses[i]);
    return rc;
}

int round_run(struct pair *p, struct repair_volume *const *volumes, uint32_t count)
{
    struct round *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->pair = p;
    for (uint32_t i = 0; i < count; i++)
        enter(r, volumes[i]);
    for (uint32_t i = 0; i < p->view.full && r->count > 0; i++)
        compare_with(r, i);
    conclude(r);
    int rc = r->count > 0 ? agree(r) : 0;
    free(r);
    return rc;
}
