/* Orders writes, rollbacks and versions from peers against the local version of their key (replica_rules.h). Writer thread. A
 * *peer* is another replica of the volume, and a *tombstone* records a delete. The *digest* is the sum of the hashes of the live
 * records, by which replicas are compared as of a time, the *watermark*. A *backfill* fills a new or outdated replica from a peer.
 *
 * A *version* is a record or a tombstone, and the one with the later timestamp wins. There are three kinds of newcomer:
 *   - A *write* must be later than the local version and than the closed watermark, up to which the replica accepts no more writes.
 *   - A *rollback* is a write that undoes one which failed on another replica. It applies only while the failed write is still the
 *     current version, and only if it restores what that write replaced here (rollback_log.h).
 *   - A *peer's version* comes from repair. It ignores the closed watermark, and may also replace a corrupt record with the same
 *     time.
 *
 * The time of a live record is in w->old. The time of a recent tombstone is in the table `recent` of the volume's digest state,
 * which has all tombstones after recent_from_ns. Volumes of formats 1 and 2 store no times, so that table also has their recent
 * writes. In such a volume, a peer's version wins only during a backfill, or against a corrupt record. */
#include "volume/engine/append/replica_rules.h"

#include "needle/err.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/records/version_id.h"

/* ---- the local version ---- */

/* Returns whether the records of w's volume store their append times. */
static bool has_times(const struct needle_write *w)
{
    return w->volume->sb.version == NEEDLE_V3;
}

/* Returns the time of the key's current version, live or not; 0 if there is none, or if it is no longer known. */
static uint64_t time_here(const struct needle_write *w)
{
    const struct digest_state *state = w->volume->digest_state;

    if (!w->old.live || !has_times(w))
        return key_table_get(&state->recent, w->fid.key);
    /* A time later than any that this replica has stored is corrupt, and counts as unknown. Otherwise its record would win
     * forever. */
    return w->old.append_at_ns <= state->kept.newest_ns ? w->old.append_at_ns : 0;
}

/* Returns whether w equals the local version, apart from the time. */
static bool is_alike(const struct needle_write *w)
{
    if (w->is_delete || !w->old.live)
        return w->is_delete && !w->old.live;
    return w->old.cookie == w->meta.cookie && w->old.value.size == w->meta.body_bytes && w->old.checksum == w->meta.checksum;
}

/* ---- writes ---- */

bool needle_undo_names(const struct needle_undo *u, uint64_t time_ns)
{
    for (uint32_t i = 0; i < u->count; i++)
        if (u->stamps_ns[i] == time_ns)
            return true;
    return false;
}

/* Returns whether the rollback w applies to the local version, whose time is time_ns. That version must be the write that w undoes,
 * and w must restore what that write replaced. A write that was sent several times, each with a new timestamp, may have replaced
 * its own earlier attempt. The log is therefore followed back to the version that the first attempt replaced. */
static bool rollback_applies(const struct needle_write *w, const struct rollback_log *rollbacks, uint64_t time_ns)
{
    const struct digest_state *state = w->volume->digest_state;
    const struct rollback_entry *e = NULL;

    if (digest_state_guard(state).backfilling || w->old.live == w->undo.of_delete)
        return false;
    for (uint32_t round = 0; round < w->undo.count && needle_undo_names(&w->undo, time_ns); round++) {
        e = rollback_log_find(rollbacks, atomic_load(&state->era), w->fid.key, time_ns);
        if (e == NULL || e->merged)
            return false;
        time_ns = e->old_ns;
    }
    if (e == NULL || e->old_live == w->is_delete)
        return false;
    if (!e->old_live)
        return w->undo.before_ns == 0;
    return has_times(w) ? e->old_ns == w->undo.before_ns : e->old_checksum == w->meta.checksum;
}

/* Decides whether a write or a rollback is stored. Returns 0 to store it, DFS_EEXIST if it repeats the local version, or DFS_ESTALE
 * if it is too old or a rollback does not apply. A write without a time gets one from this replica, so it is never too old. A write
 * with the time of the local version is a repetition if their contents are equal, and stale otherwise. */
static int decide_write(struct needle_write *w, const struct rollback_log *rollbacks)
{
    const struct digest_state *state = w->volume->digest_state;
    uint64_t at_ns = w->append_at_ns, here_ns = time_here(w);

    if (at_ns == 0 && w->old.same)
        return DFS_EEXIST;
    if (at_ns != 0) {
        if (at_ns <= atomic_load(&state->closed_ns) || at_ns < here_ns || (here_ns == 0 && at_ns <= state->recent_from_ns))
            return DFS_ESTALE;
        if (at_ns == here_ns)
            return is_alike(w) && !w->old.damaged ? DFS_EEXIST : DFS_ESTALE;
    }
    w->replaced_ns = w->old.live && has_times(w) ? here_ns : 0;
    return w->undo.count == 0 || rollback_applies(w, rollbacks, here_ns) ? 0 : DFS_ESTALE;
}

/* ---- versions from a peer ---- */

/* Returns whether the local version, whose time is here_ns, loses to any version from the peer. During a backfill, all local
 * versions up to the time yields_ns do, which the caller of the merge has set. */
static bool is_superseded(const struct needle_write *w, uint64_t here_ns)
{
    uint64_t yields_ns = w->merged->call->terms.yields_ns;

    return here_ns <= yields_ns && (has_times(w) || yields_ns != 0);
}

/* Decides between a local record and a peer's copy of the same version. The peer's copy is stored only if it is intact and the
 * local record is not. Returns DFS_EAGAIN if the merging thread must verify the local record first. */
static int decide_same_version(struct needle_write *w)
{
    const struct merged *m = w->merged;

    if (!m->intact)
        return DFS_EEXIST;
    if (w->old.damaged)
        return 0;
    if (!m->looked_at_old || m->old_offset.units8 != w->old.value.offset.units8 || m->old_revision != w->old.revision)
        return DFS_EAGAIN;
    if (m->old_intact)
        return DFS_EEXIST;
    w->old.damaged = !is_alike(w);
    return 0;
}

/* Decides on a peer's version of a key that is live here. The later time wins. A *rival* is a record with the same time, or with
 * the same size in a volume without times. In a volume with times, an intact rival wins if its checksum is greater, so that all
 * replicas choose the same record. */
static int decide_against_record(struct needle_write *w)
{
    uint64_t at_ns = w->append_at_ns, here_ns = time_here(w);
    bool rival = !w->is_delete &&
                 (has_times(w) ? w->meta.append_at_ns == w->old.append_at_ns : w->old.value.size == w->meta.body_bytes);

    if (rival && is_alike(w))
        return decide_same_version(w);
    if (is_superseded(w, here_ns) || (has_times(w) && at_ns > here_ns))
        return 0;
    if (!rival)
        return DFS_EEXIST;
    return has_times(w) && w->merged->intact && w->meta.checksum > w->old.checksum ? 0 : decide_same_version(w);
}

/* Decides on a peer's version of a key that is not live here. The version is stored unless a local tombstone is later than
 * m->after_ns. If `recent` does not reach back that far, this returns DFS_EAGAIN, and the merging thread searches the index. */
static int decide_against_tombstone(const struct needle_write *w)
{
    const struct digest_state *state = w->volume->digest_state;
    struct merged *m = w->merged;
    uint64_t here_ns = time_here(w);

    if (w->is_delete && w->append_at_ns == TOMBSTONE_TIME_MIN_NS)
        return DFS_EEXIST;
    if (!has_times(w))
        return is_superseded(w, here_ns) ? 0 : DFS_EEXIST;
    m->after_ns = w->is_delete ? w->append_at_ns - 1 : max_u64(w->append_at_ns, m->call->terms.yields_ns);
    if (here_ns != 0 || state->recent_from_ns <= m->after_ns)
        return here_ns > m->after_ns ? DFS_EEXIST : 0;
    if (m->tombstone_ns > m->after_ns)
        return DFS_EEXIST;
    if (m->looked_for_tombstone && m->recent_drops == state->recent_drops)
        return 0;
    m->recent_drops = state->recent_drops;
    return DFS_EAGAIN;
}

/* ---- both ---- */

bool replica_rules_apply(const struct needle_write *w)
{
    return w->generation != 0 || w->merged != NULL || digest_state_guard(w->volume->digest_state).generation != 0;
}

int replica_rules_check_terms(const struct volume *v, const struct merge_terms *terms)
{
    const struct digest_state *state = v->digest_state;

    return terms->generation == digest_state_guard(state).generation && terms->agreed_ns == state->kept.agreed_ns ? 0 : DFS_ESTALE;
}

int replica_rules_admit(const struct needle_write *w)
{
    if (w->merged != NULL)
        return replica_rules_check_terms(w->volume, &w->merged->call->terms);
    if (INJECTED(BUG_NO_GENERATION_CHECK))
        return 0;
    return w->generation >= digest_state_guard(w->volume->digest_state).generation ? 0 : DFS_EVERSION;
}

int replica_rules_decide(struct needle_write *w, const struct rollback_log *rollbacks)
{
    if (w->merged == NULL)
        return decide_write(w, rollbacks);
    return w->old.live ? decide_against_record(w) : decide_against_tombstone(w);
}

uint64_t replica_rules_time_to_pass(const struct volume *v)
{
    return max_u64(v->digest_state->kept.newest_ns, atomic_load(&v->digest_state->closed_ns));
}

/* Returns what storing w as `n` adds to the digest: the hash of the new record, minus that of the live record that it replaces. */
static uint64_t change_of_digest(const struct needle_write *w, const struct needle *n)
{
    struct version_id new = version_id_of(w->volume->sb.version, n);
    struct version_id old = {w->fid.key, w->old.append_at_ns, w->old.cookie, w->old.value.size, w->old.checksum};
    uint64_t inherited_ns = w->volume->digest_state->kept.inherited_ns, gone = w->old.live ? version_hash(&old, inherited_ns) : 0;

    if (w->is_delete)
        return -gone;
    return version_hash(&new, inherited_ns) - (!INJECTED(BUG_DIGEST_BLIND) ? gone : 0);
}

void replica_rules_stored(const struct needle_write *w, const struct needle *n, struct rollback_log *rollbacks)
{
    struct digest_state *state = w->volume->digest_state;
    uint64_t old_ns = time_here(w), old_max_ns = old_ns != 0 ? old_ns : state->recent_from_ns;

    if ((w->generation != 0 || w->merged != NULL) && w->undo.count == 0 && !digest_state_guard(state).backfilling)
        rollback_log_add(rollbacks, &(struct rollback_entry){atomic_load(&state->era), n->key, w->stamped_ns, old_ns,
                                                             w->old.checksum, w->old.live, w->merged != NULL});
    /* If this version is older than the one that it replaces, the digest as of a watermark before the replaced version can no
     * longer be computed. Record that limit. */
    if (old_max_ns > w->stamped_ns)
        state->steps_from_ns = max_u64(state->steps_from_ns, old_max_ns);
    if (w->old.live)
        digest_state_replace(state, n->key, &w->old.value, !w->old.damaged && w->old.append_at_ns <= state->kept.newest_ns);
    digest_state_add(state, n->key, w->stamped_ns, change_of_digest(w, n));
    meta_sums_add(&state->kept.meta_sums, w->volume->sb.version, n);
    if (has_times(w) ? w->is_delete : w->merged == NULL)
        digest_state_remember(state, n->key, w->stamped_ns, digest_state_guard(state).generation != 0 || w->generation != 0);
}
