/* Runs the steps of a comparison (look, close, agree, sum) on the local replica. */
#include "volume/repair/compare_step.h"

#include "needle/err.h"
#include "volume/engine/store_coded.h"

DfsPb__Comparison compare_step_request(uint32_t volume_id, uint32_t generation, DfsPb__CompareStep step, uint64_t watermark_ns)
{
    DfsPb__Comparison q = DFS_PB__COMPARISON__INIT;

    q.volume_id = volume_id;
    q.generation = generation;
    q.step = step;
    q.watermark_ns = watermark_ns;
    return q;
}

uint32_t compare_peer_index(const struct set_view *view, const char *member)
{
    uint32_t i = 0;

    while (i < view->count && strcmp(view->peers[i]->at.url, member) != 0)
        i++;
    return i;
}

static bool both_are_members(struct repairer *repairer, const char *member, const DfsPb__Comparison *q, DfsPb__ReplicaStatus *out)
{
    struct set_view view;

    sets_view(repairer->deps.sets, q->volume_id, &view);
    out->generation = view.generation;
    out->leased = view.leased;
    out->verified = view.checked;
    out->lacks_writes = view.lacks_writes;
    if (view.generation != q->generation)
        return false;
    if (member == NULL)
        return view.role == SET_IN_SYNC || view.role == SET_BACKFILLING;
    return view.role == SET_IN_SYNC && compare_peer_index(&view, member) < (q->step == STEP(AGREE) ? view.full : view.count);
}

static bool describe(struct store *store, uint32_t volume_id, DfsPb__ReplicaStatus *out)
{
    struct volume_info info;

    if (!store_volume_info(store, volume_id, &info))
        return false;
    out->version = info.version;
    out->shard_set_id = info.shard_set;
    /* If stubs are lost, that explains the files that the replica lacks, and it must get them back. */
    out->vacuumed = info.compact_revision != 0 && !store_has_lost_stubs(store, volume_id);
    out->live_bytes = info.file_bytes - min_u64(info.deleted_bytes, info.file_bytes);
    if ((info.no_write & (VOLUME_MARKED | VOLUME_MARKED_PUTS)) != 0) {
        out->mark = (info.no_write & VOLUME_MARKED) != 0 ? VOLUME_MARK_READONLY : VOLUME_MARK_DELETES_ONLY;
        out->mark_kept = store_read_only_is_persistent(store, volume_id);
    }
    return true;
}

static int take_step(const struct repair_deps *s, struct repair_volume *t, const DfsPb__Comparison *q, DfsPb__ReplicaStatus *out)
{
    if (!stamp_is_credible(max_u64(q->watermark_ns, q->inherited_ns)))
        return DFS_ESTALE;
    stamps_seen(s->stamps, q->watermark_ns);
    switch (q->step) {
    case STEP(LOOK):
        /* This also waits for the writer: newest_ns must cover writes of older generations, which bypass a backfilling member. */
        return store_replica_inherit(s->store, t->id, q->inherited_ns);
    case STEP(CLOSE):
        return stamps_oldest(s->stamps, t->id) <= q->watermark_ns
                   ? DFS_EBUSY
                   : store_replica_close(s->store, t->id, q->watermark_ns, &out->digest);
    case STEP(AGREE):
        return store_replica_agree(s->store, t->id, q->generation, q->watermark_ns);
    case STEP(SUM):
        atomic_store(&t->sum_unverified, true);
        return 0;
    default:
        return DFS_EUNSUPPORTED;
    }
}

static DfsPb__CompareOutcome outcome_of(const struct repair_deps *s, struct repair_volume *t, const DfsPb__Comparison *q,
                                        DfsPb__ReplicaStatus *out)
{
    struct replica_facts facts;

    out->repairing = atomic_load(&t->repairing_threads) > 0; /* must be read before the digest */
    int rc = take_step(s, t, q, out);
    if (store_replica_facts(s->store, t->id, &facts) != 0 || !describe(s->store, t->id, out))
        return OUTCOME(NOT_OPEN);
    out->newest_ns = facts.newest_ns;
    out->agreed_ns = facts.agreed_ns;
    out->forgot_ns = facts.forgot_ns;
    out->opened_ns = facts.opened_ns;
    out->inherited_ns = facts.inherited_ns;
    if (q->step == STEP(LOOK))
        out->digest = facts.digest;
    if (!facts.summed || atomic_load(&t->sum_unverified))
        return OUTCOME(NOT_SUMMED);
    if (rc == DFS_EBUSY)
        return OUTCOME(WRITING);
    if (rc == DFS_ESTALE)
        return OUTCOME(OTHER_WATERMARK);
    return rc == 0 ? OUTCOME(DONE) : OUTCOME(NOT_OPEN);
}

void compare_step_run(struct repairer *repairer, const char *member, const DfsPb__Comparison *q, DfsPb__ReplicaStatus *out)
{
    dfs_pb__replica_status__init(out);
    if (!both_are_members(repairer, member, q, out))
        return;

    struct repair_volume *t = repair_volume_get(repairer, q->volume_id);
    out->outcome = t != NULL ? outcome_of(&repairer->deps, t, q, out) : OUTCOME(NOT_OPEN);
    /* The step may have taken a long time, and the lease must still be valid at its end. */
    if (!both_are_members(repairer, member, q, out))
        out->outcome = OUTCOME(NO_MEMBER);
}
