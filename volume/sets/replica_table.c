/* Maintains the replica table, from which every read and write learns whether the local replica may serve it.
 *
 * An entry combines three sources: the volume's replica set as the masters decided it, the state of the volume in the store
 * (look()), and what repair has reported. After any change, settle() derives three results from the entry, in this order:
 *
 *   1. The guard in the engine, which makes the writer thread reject the writes of older generations (set_guard()).
 *   2. The view, which has the replica's role and its peers (role_of() and show()). Requests read it with replica_table_view().
 *   3. The state that the next heartbeat reports to the leader (state_of()).
 *
 * A replica that the leader has removed from its set ("marked OUT") misses writes, and may not know that. So reads also need a
 * *lease*, which each response of the leader to a heartbeat renews. The leader marks a member OUT only after its lease has ended,
 * or after the member has stepped down. The server has one lease. It covers an entry only once the leader has responded to a
 * heartbeat that reported this entry (confirmed_by_leader).
 *
 * Any thread may change an entry while it holds the table's lock. A view is read without the lock, as a seqlock. The table is only
 * in memory: after a restart the sets come from the set files (set_updates.h), and there is no lease. The invariants are:
 *
 *   - The generation never decreases while the replica exists.
 *   - The guard has a generation before any view shows it.
 *   - A managed member that asks to be marked OUT first becomes SET_OUTSIDE, and stays so for that generation.
 *
 * Terms: the *leader* is the leading master, and a *heartbeat* is this server's periodic report to it. A set's *generation* grows
 * with each change of the set. A set is *unmanaged* if it has a single replica or one on SeaweedFS; its writes name no generation.
 * A member is either in sync ("full"), or *backfilling*: still copying the volume from an in-sync member. A member *steps down* by
 * asking to be marked OUT. A *loss* means that a replica lacks acknowledged writes, and is *open* while a peer may still supply
 * them. A *shard set* holds erasure-coded data of a volume. A *move* takes a replica to another directory of this server, and
 * *switches* when the new directory begins to serve. */
#include "volume/sets/replica_table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_replica.h"

#define OF_NO_USE (VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_DAMAGED | VOLUME_FLUSH_FAILED | VOLUME_READ_FAILED | VOLUME_DISK_FAILED)
#define STATE(name) DFS_PB__REPLICA_STATE__REPLICA_##name
#define LISTED(name) DFS_PB__SHARD_SET_STATE__SHARD_SET_STATE_##name
#define MOVE(name)  DFS_PB__MOVE_STATE__MOVE_STATE_##name

static_assert(STORE_LOCATIONS_MAX <= 64, "one bit for each data directory");

/* ---- state derived from an entry ---- */
/* Whether the local replica is an in-sync member of m. A set lists its m->full in-sync members first. */
static bool is_full(const struct members *m)
{
    return m != NULL && members_ours(m) < m->full;
}

static bool is_backfilling(const struct members *m)
{
    return members_ours(m) != NOT_OURS && !is_full(m);
}

static bool is_managed_member(const struct members *m)
{
    return is_backfilling(m) || (is_full(m) && !m->unmanaged);
}

uint32_t local_replica_generation(const struct local_replica *replica)
{
    return replica->set != NULL ? replica->set->generation : 0;
}

bool local_replica_serves(const struct local_replica *replica)
{
    return replica->shown.role == SET_IN_SYNC || replica->shown.role == SET_BACKFILLING;
}

/* Whether the replica has moved to another directory, but acts as the member that m still lists in the old one. That requires that
 * the old copy has received no write since the switch. */
static bool stands_in(const struct local_replica *replica, const struct members *m)
{
    const struct pending_move *p = &replica->move.switched;
    return replica->move.state == MOVE(SWITCHED) && p->vouched && is_full(m) &&
           strcmp(m->v[members_ours(m)]->uuid, p->from_uuid) == 0 && (replica->move.continuous || m->generation == p->generation);
}

uint32_t local_replica_dir(const struct local_replica *replica, const struct members *m)
{
    uint32_t i = members_ours(m);
    return i != NOT_OURS && (is_managed_member(m) || !replica->present || stands_in(replica, m)) ? m->v[i]->dir_index
                                                                                                 : replica->dir_index;
}

/* Whether the replica's files are in the directory in which the set m expects them, or have just moved from there (stands_in()). */
static bool is_at_home(const struct local_replica *replica, const struct members *m)
{
    return replica->present && (replica->dir_index == local_replica_dir(replica, m) || stands_in(replica, m));
}

/* Whether the set lists the directory that has the replica now. */
static bool names_its_dir(const struct local_replica *replica)
{
    return members_ours(replica->set) != NOT_OURS && replica->set->v[members_ours(replica->set)]->dir_index == replica->dir_index;
}

bool local_replica_may_move(const struct local_replica *replica)
{
    return replica->present && is_full(replica->set) && names_its_dir(replica) && !replica->stepped_down &&
           replica->set_task == SET_TASK_NONE;
}

bool local_replica_is_partial(const struct local_replica *replica, const struct members *m)
{
    return is_backfilling(m) || (replica->partial && !is_full(m));
}

bool local_replica_needs_creating(const struct local_replica *replica, const struct members *m)
{
    return is_backfilling(m) && (!is_at_home(replica, m) || replica->broken || replica->set_task != SET_TASK_NONE);
}

bool local_replica_uses_retired_shards(const struct local_replica *replica)
{
    DfsPb__ShardSetState state = members_shard_set_state(replica->set, replica->uses.by_superblock);
    return replica->uses.by_superblock != 0 && state != LISTED(CURRENT) && state != LISTED(OLD);
}

/* Whether the replica must be compared with its peers, because the leader waits for that to retire an old shard set. The comparison
 * is requested only once this replica no longer uses that shard set. */
static bool must_compare(const struct local_replica *replica)
{
    for (uint32_t i = 0; replica->set != NULL && i < ARRAY_LEN(replica->set->shard_sets); i++)
        if (replica->set->shard_sets[i].state >= LISTED(OLD) && replica->set->shard_sets[i].id != replica->uses.by_superblock)
            return !replica->compared;
    return false;
}

/* Whether the replica is too damaged to remain a member. The last in-sync member remains as long as its volume is open, and serves
 * whatever it can. */
static bool is_of_no_use(const struct local_replica *replica)
{
    bool last = replica->set == NULL || (is_full(replica->set) && replica->set->full == 1);
    return (replica->broken && !replica->open) || ((replica->broken || replica->unsaved) && !last);
}

/* Returns the state to report to the leader. The first condition that applies decides. */
static DfsPb__ReplicaState state_of(const struct local_replica *replica)
{
    if (replica->set_task == SET_TASK_CREATE)
        return STATE(BACKFILLING);
    if (replica->reported_state == STATE(STUCK))
        return replica->reported_state;
    if (!is_at_home(replica, replica->set))
        return replica->deleted ? STATE(DELETED) : STATE(ABSENT);
    if (is_of_no_use(replica) || replica->reported_state == STATE(BROKEN))
        return STATE(BROKEN);
    if (replica->stepped_down)
        return STATE(STEPPED_DOWN);
    if (replica->brought || (replica->arriving && members_ours(replica->set) == NOT_OURS))
        return STATE(BROUGHT);
    if (is_backfilling(replica->set))
        return replica->reported_state == STATE(BACKFILLED) ? replica->reported_state : STATE(BACKFILLING);
    if (!replica->open || (is_managed_member(replica->set) && replica->set->full > 1 && !replica->checked))
        return STATE(UNVERIFIED);
    return replica->reported_state;
}

/* Returns the role of a replica for which this server has no set. The role is SET_UNKNOWN, which makes requests wait, while the
 * leader may still send a set. */
static enum set_role role_without_set(const struct replica_table *t, const struct local_replica *replica)
{
    bool may_have_had_one = (t->incomplete >> replica->dir_index & 1) != 0 || replica->agreed_ns != 0 ||
                            (replica->replicated && (t->had_log || t->masters == MASTERS_KEEP_SETS));
    bool waits = (replica->replicated && t->in_force) || (may_have_had_one && !replica->confirmed_by_leader);
    waits |= replica->move.state == MOVE(SWITCHED) && !replica->move.switched.vouched;
    return replica->present && waits ? SET_UNKNOWN : SET_UNMANAGED;
}

/* Whether the replica is an outdated copy that a move between directories has left. In an unmanaged set, a replica normally stays a
 * member when an operator puts its files into another directory, but such a leftover must not. */
static bool is_left_by_move(const struct replica_table *t, const struct local_replica *replica)
{
    return replica->present && replica->set->unmanaged && !names_its_dir(replica) && !stands_in(replica, replica->set) &&
           (replica->move.state == MOVE(SWITCHED) || store_is_draining(t->store, replica->dir_index));
}

static enum set_role role_of(const struct replica_table *t, const struct local_replica *replica)
{
    if (t->duplicate)
        return SET_UNKNOWN;
    if (t->masters == MASTERS_KEEP_NONE)
        return replica->partial ? SET_OUTSIDE : SET_UNMANAGED;
    if (replica->set_task != SET_TASK_NONE)
        return replica->set_task == SET_TASK_CREATE ? SET_UNKNOWN : SET_OUTSIDE;
    if (replica->move.state == MOVE(SWITCHED) && !replica->move.switched.source_removed && !replica->move.continuous &&
        !replica->confirmed_by_leader)
        return SET_UNKNOWN; /* the old copy may have got writes since the switch; only the leader can tell */
    if (replica->set == NULL)
        return role_without_set(t, replica);
    if (replica->stepped_down || members_ours(replica->set) == NOT_OURS || is_left_by_move(t, replica))
        return SET_OUTSIDE;
    return is_backfilling(replica->set) ? SET_BACKFILLING : replica->set->unmanaged ? SET_UNMANAGED : SET_IN_SYNC;
}

/* Tells the engine which generation writes must have. If the set could not be saved, the guard rejects all writes. */
static int set_guard(struct replica_table *t, struct local_replica *replica, enum set_role role)
{
    struct replica_guard g = {.generation = 0};
    if (replica->set == NULL)
        return 0;
    bool awaits = replica->set->awaits ||
                  replica->set->count > replica->set->full; /* keep the records of deletes until a returning member is in sync */
    if (role != SET_UNMANAGED)
        g = (struct replica_guard){replica->unsaved ? UINT32_MAX : replica->set->generation, replica->partial, awaits};
    int rc = store_replica_guard(t->store, replica->id, g);
    replica->guard_generation = rc == 0 ? g.generation : 0;
    return rc;
}

/* Publishes the entry's view to readers, and returns whether it changed. Unless `again` is set, an unchanged view is not written,
 * so that readers keep it in their CPU caches. */
static bool show(const struct replica_table *t, struct local_replica *replica, enum set_role role, bool again)
{
    const struct members *m = t->masters != MASTERS_KEEP_NONE ? replica->set : NULL;
    uint32_t ours = members_ours(m), generation = m != NULL ? m->generation : 0, count = 0;
    bool checked = role == SET_IN_SYNC && (replica->checked || (m != NULL && m->full == 1));
    bool is_sole_member = is_managed_member(m) && m->full == 1; /* no peer checks it, so reads wait until opening shows any loss */
    bool decided = (replica->set != NULL && !(is_sole_member && replica->present)) || replica->open || replica->broken;
    bool lacks_writes = loss_is_open(replica->loss) && role != SET_UNMANAGED;
    if (!again && replica->shown.role == role && replica->shown.generation == generation && replica->shown.checked == checked &&
        replica->shown.confirmed_by_leader == replica->confirmed_by_leader && replica->shown.decided == decided &&
        replica->shown.must_compare == must_compare(replica) && replica->shown.lacks_writes == lacks_writes)
        return false;
    CHECK((role != SET_IN_SYNC && role != SET_BACKFILLING) || (generation != 0 && replica->guard_generation >= generation));
    replica->shown.serial++;
    for (uint32_t i = 0; m != NULL && i < m->count; i++)
        if (i != ours)
            replica->shown.others[count++] = m->v[i];
    replica->shown.count = count;
    replica->shown.full = m != NULL ? m->full - is_full(m) : 0;
    replica->shown.may_degrade = m != NULL && m->may_degrade;
    replica->shown.replicas = m != NULL ? m->replicas : 0;
    replica->shown.must_compare = must_compare(replica);
    replica->shown.is_coded = m != NULL && m->shard_sets[0].id != 0;
    replica->shown.rank = is_full(m) ? ours : 0;
    replica->shown.role = role;
    replica->shown.generation = generation;
    replica->shown.checked = checked;
    replica->shown.lacks_writes = lacks_writes;
    replica->shown.confirmed_by_leader = replica->confirmed_by_leader;
    replica->shown.decided = decided;
    replica->shown.serial++;
    return true;
}

/* Completes a move between directories once the set names the new directory. */
static void settle_move(struct replica_table *t, struct local_replica *replica)
{
    if (replica->move.state != MOVE(SWITCHED))
        return;
    if (t->masters == MASTERS_KEEP_NONE ||
        (names_its_dir(replica) && replica->set->generation > replica->move.switched.generation && !replica->unsaved)) {
        store_move_confirm(t->store, replica->id);
        replica->move.state = MOVE(NONE);
        replica->unreported = true;
    }
    replica->move.continuous &= stands_in(replica, replica->set);
    if (replica->move.continuous)
        replica->move.switched.generation = replica->set->generation;
}

static void note_loss(struct replica_table *t, struct local_replica *replica)
{
    enum loss loss = replica->open ? store_loss(t->store, replica->id) : LOSS_NONE;

    if (loss == replica->loss)
        return;
    replica->loss = loss;
    replica->unreported = true;
    t->changed(t);
}

/* If the set's only in-sync member has a truncated data file, records that as a loss (store_loss.h), which its peers can supply.
 * Otherwise the set could not recover, because no backfill from a truncated replica can finish. */
static void concede_truncation(struct replica_table *t, struct local_replica *replica)
{
    bool is_only_source =
        is_managed_member(replica->set) && is_full(replica->set) && replica->set->full == 1 && replica->set->count > 1;

    if (!is_only_source || !replica->confirmed_by_leader || !replica->open || !replica->broken || loss_is_open(replica->loss))
        return;
    if (store_loss_concede_truncation(t->store, replica->id))
        note_loss(t, replica);
}

/* Handles a replica that has lost acknowledged writes. A member of a managed set steps down, but only once, because the leader
 * reinstates it when no peer is any better. In an unmanaged set the loss is closed, which ends the wait for those writes, because
 * no backfill can supply them. */
static void settle_loss(struct replica_table *t, struct local_replica *replica)
{
    if (!loss_is_open(replica->loss))
        return;
    if (role_of(t, replica) == SET_UNMANAGED && (replica->confirmed_by_leader || t->masters == MASTERS_KEEP_NONE)) {
        store_loss_close(t->store, replica->id, false);
        note_loss(t, replica);
    }
    if (!replica->loss_is_new || !is_managed_member(replica->set))
        return;
    replica->loss_is_new = false;
    if (is_backfilling(replica->set) || (replica->set->count == 1 && !replica->set->awaits))
        return;
    replica->stepped_down = true;
    snprintf(replica->why, sizeof replica->why, "it has lost acknowledged writes");
}

/* Derives the guard, the view and the reported state from the entry, and announces a change. With `again`, the view is published
 * and the entry is reported even if they seem unchanged. */
static void settle(struct replica_table *t, struct local_replica *replica, bool again)
{
    settle_move(t, replica);
    concede_truncation(t, replica);
    settle_loss(t, replica);
    if (is_managed_member(replica->set) && replica->set_task != SET_TASK_CREATE &&
        (!is_at_home(replica, replica->set) || is_of_no_use(replica)))
        replica->stepped_down = true;
    if (is_full(replica->set) && replica->set->full == 1 && replica->open && replica->confirmed_by_leader)
        replica->checked = true; /* it needs no comparison, because later members are backfilled from it */
    enum set_role role = role_of(t, replica);
    DfsPb__ReplicaState state = state_of(replica);
    CHECK(role != SET_IN_SYNC || (!replica->partial && is_at_home(replica, replica->set)));
    if (set_guard(t, replica, role) != 0)
        role = SET_UNKNOWN;                                        /* requests wait until the next scan retries */
    if (state == STATE(ABSENT) &&
        (replica->present || replica->opening == 0)) /* else the leader takes it as unmounted, and waits */
        snprintf(replica->why, sizeof replica->why, "its files %s",
                 replica->present ? "are in a different directory" : "were missing at startup");
    bool changed = show(t, replica, role, again) || state != replica->state;
    CHECK(!replica->stepped_down || !local_replica_serves(replica));
    replica->unreported |= again || state != replica->state;
    replica->state = state;
    if (changed)
        t->changed(t);
}

void local_replica_refresh(struct replica_table *t, struct local_replica *replica)
{
    settle(t, replica, false);
}

void replica_table_refresh_all(struct replica_table *t)
{
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;)
        local_replica_refresh(t, replica);
}

/* ---- changes to an entry ---- */
/* Excludes the entry from the lease until the leader has responded to a heartbeat that reports the entry anew. */
static void needs_confirmation(struct local_replica *replica)
{
    replica->confirmed_by_leader = false;
    replica->first_heartbeat = 0;
    replica->unreported = true;
}

void replica_table_confirm(struct replica_table *t, uint64_t heartbeat, bool in_force, uint64_t lease_until_ms)
{
    bool was_leased = clock_mono_ms() < t->lease_until_ms;
    t->in_force = in_force;
    t->responded = heartbeat;
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;) {
        bool due = !replica->confirmed_by_leader && replica->first_heartbeat != 0 && replica->first_heartbeat <= heartbeat;
        replica->confirmed_by_leader |= due;
        if (due || (replica->set == NULL && replica->replicated))
            local_replica_refresh(t, replica);
    }
    t->dirty |= t->incomplete;
    t->incomplete = 0;
    t->lease_until_ms = in_force ? lease_until_ms : 0;
    if (in_force && !was_leased)
        t->changed(t);
}

static bool is_in_sync(const struct members *m, const struct member_location *location)
{
    for (uint32_t i = 0; i < m->full; i++)
        if (m->v[i] == location)
            return true;
    return false;
}

/* Whether the change from the set `old` to m removes the local replica, and proves that the remaining in-sync members have every
 * write that the local one acknowledged. */
static bool makes_redundant(const struct members *old, const struct members *m)
{
    if (!is_full(old) || old->unmanaged || m->generation != old->generation + 1 || members_ours(m) != NOT_OURS || m->full == 0)
        return false;
    for (uint32_t i = 0; i < m->full; i++)
        if (!is_in_sync(old, m->v[i]))
            return false;
    return true;
}

/* Resets what held only for the old generation, before m replaces the current set. */
static void begin_generation(struct local_replica *replica, const struct members *m)
{
    if (replica->stepped_down) /* the leader may still be about to mark it OUT, as it asked */
        needs_confirmation(replica);
    /* Require a new comparison with the peers unless the replica stays in sync in a managed set. Also require it if no leader has
     * confirmed the old set: that set may come from a backup, so the last comparison may have used the wrong peers. */
    if (!is_full(m) || m->unmanaged || (replica->set != NULL ? !replica->confirmed_by_leader : m->generation > 1))
        replica->checked = false;
    if (loss_is_open(replica->loss)) /* compare again: a new member may have some of the lost writes */
        replica->checked = false;
    replica->set_task = (replica->kind != NULL || replica->set_task == SET_TASK_CREATE) && local_replica_needs_creating(replica, m)
                            ? SET_TASK_CREATE
                            : SET_TASK_NONE;
    replica->partial = local_replica_is_partial(replica, m);
    replica->brought &= members_ours(m) == NOT_OURS;
    replica->deleted &= !is_backfilling(m);
    /* Step down if the new set lists the replica as in sync although it has skipped puts for lack of space. That can happen if the
     * leader's decision was in flight during a restart, and the replica has skipped puts since. */
    replica->stepped_down = replica->skipped_ns != 0 && is_full(m) && m->full > 1;
    replica->skipped_ns = 0;
    replica->compared = false;
    replica->reported_state = STATE(HEALTHY);
    replica->done_bytes = replica->total_bytes = 0;
    replica->source = 0;
    if (replica->set != NULL && m->full < replica->set->full) /* an in-sync member has left, so the requests to mark one OUT end */
        replica->needs_out_until_ms = replica->put_needs_out_until_ms = 0;
    if (!replica->deleted)
        replica->since_ms = clock_mono_ms();
    replica->is_redundant = makes_redundant(replica->set, m);
    if (is_full(replica->set))
        replica->full_until_ms = clock_mono_ms();
    if (!replica->broken)
        replica->why[0] = '\0';
}

void local_replica_install(struct replica_table *t, struct local_replica *replica)
{
    CHECK(replica->coming->generation >= local_replica_generation(replica));
    if (replica->set == NULL || !members_equal(replica->set, replica->coming))
        begin_generation(replica, replica->coming);
    free(replica->set);
    replica->set = replica->coming;
    replica->coming = NULL;
    settle(t, replica, true);
}

void local_replica_set_state(struct replica_table *t, struct local_replica *replica, DfsPb__ReplicaState state, const char *why)
{
    if (replica->stepped_down)
        return;
    replica->stepped_down = members_ours(replica->set) != NOT_OURS && (state == STATE(STEPPED_DOWN) || state == STATE(BROKEN));
    replica->checked |= state == STATE(BACKFILLED);
    replica->reported_broken |= state == STATE(BROKEN);
    replica->broken |= replica->reported_broken;
    replica->reported_state = state;
    replica->unreported = true;
    snprintf(replica->why, sizeof replica->why, "%s", why);
    if (replica->stepped_down)
        log_info("the local replica of volume %" PRIu32 " leaves its replica set (generation %" PRIu32 "): %s", replica->id,
                 local_replica_generation(replica), why);
    local_replica_refresh(t, replica);
}

void local_replica_end_loss(struct replica_table *t, struct local_replica *replica, bool is_accepted)
{
    if (is_accepted)
        store_loss_accept(t->store, replica->id);
    else
        store_loss_close(t->store, replica->id, true);
    note_loss(t, replica);
    local_replica_refresh(t, replica);
}

static void disappeared(struct local_replica *replica)
{
    replica->present = replica->open = replica->broken = replica->reported_broken = replica->checked = replica->brought =
        replica->disk_failed = replica->stalled = false;
    replica->compared = replica->low_space = replica->loss_is_new = false;
    replica->loss = LOSS_NONE;
    replica->uses = (struct shard_set_uses){0};
    replica->move.state = MOVE(NONE);
    replica->since_ms = clock_mono_ms();
}

void local_replica_deleted(struct replica_table *t, struct local_replica *replica)
{
    disappeared(replica);
    replica->deleted = true;
    if (replica->set_task !=
        SET_TASK_CREATE) /* a pending removal would hit the next replica here, such as a restored one */
        replica->set_task = SET_TASK_NONE;
    replica->scrub.corrupt = 0; /* the count must not carry over to the next replica here */
    replica->partial = is_backfilling(replica->set);
    if (replica->set != NULL)
        t->dirty |= 1ull << local_replica_dir(replica, replica->set);
    local_replica_refresh(t, replica);
}

static void drop_set(struct replica_table *t, struct local_replica *replica)
{
    if (replica->set != NULL)
        t->dirty |= 1ull << local_replica_dir(replica, replica->set);
    (void)set_guard(t, replica, SET_UNMANAGED);
    free(replica->set);
    replica->set = NULL;
    replica->partial = replica->unsaved = replica->stepped_down = false;
    replica->reported_state = STATE(HEALTHY);
}

/* Notes that a move has switched the volume to the directory dir_index, if the store has such a move pending. */
static void note_switch(struct replica_table *t, struct local_replica *replica, uint32_t dir_index)
{
    if (!store_move_pending(t->store, replica->id, &replica->move.switched))
        return;
    replica->move.state = MOVE(SWITCHED);
    replica->move.to_dir = dir_index;
    replica->move.continuous = replica->present && replica->move.running;
    replica->unreported = true;
}

static void appeared(struct replica_table *t, struct local_replica *replica, uint32_t dir_index)
{
    replica->present = true;
    replica->dir_index = dir_index;
    replica->since_ms = clock_mono_ms();
    replica->checked = t->started && replica->set == NULL; /* a new volume has missed nothing; opened() checks that it is empty */
    if (replica->deleted) {                          /* a new replica has replaced a deleted one */
        replica->replaced_ms = replica->since_ms;
        drop_set(t, replica);
    }
    if (replica->deleted && replica->coming != NULL &&
        replica->coming->count == 0) { /* a pending empty set ends the old replica, not this one */
        free(replica->coming);
        replica->coming = NULL;
    }
    replica->deleted = false;
    needs_confirmation(replica);
}

/* Records that the volume was opened. Its files may have been replaced while it was closed, so it must be compared with its peers
 * again unless it is new and empty. */
static void opened(struct replica_table *t, struct local_replica *replica, const struct volume_info *v,
                   const struct replica_facts *facts)
{
    replica->checked &= !replica->open && v->file_count == 0;
    replica->open = true;
    replica->loss_is_new = loss_is_open(store_loss(t->store, replica->id));
    replica->compared = false;
    replica->opening = facts->opening;
    replica->unreported = true;
    t->changed(t);
    replica->agreed_ns = facts->agreed_ns;
    replica->since_ms = clock_mono_ms();
    if (replica->reported_state == STATE(BACKFILLED))
        replica->reported_state = STATE(BACKFILLING);
}

/* Records whether the replica's disk has failed or only hangs. `faults` has the bits of enum volume_no_write that make the replica
 * unusable, and VOLUME_DISK_STALLED. */
static void note_disk(const struct replica_table *t, struct local_replica *replica, unsigned faults)
{
    const unsigned of_disk = VOLUME_DISK_STALLED | VOLUME_DISK_FAILED;
    bool failed = (faults & VOLUME_DISK_FAILED) != 0;
    bool intact = (faults & ~of_disk) == 0 && !replica->reported_broken && replica->reported_state != STATE(STEPPED_DOWN);
    bool stalled = intact && (faults != 0 ? store_disk_error(t->store, replica->dir_index) == 0
                                          : replica->stalled && (replica->stepped_down || replica->unsaved));
    replica->unreported |= replica->disk_failed != failed || replica->stalled != stalled;
    replica->disk_failed = failed;
    replica->stalled = stalled;
}

/* Records whether the replica is low on space. When space returns, a backfill that was STUCK resumes in the same report, because
 * the leader abandons a backfill that is reported as STUCK without low_space. */
static void note_space(struct replica_table *t, struct local_replica *replica, unsigned no_write)
{
    bool low_space = replica->partial ? (no_write & VOLUME_DISK_LOW) != 0 : no_write == VOLUME_DISK_LOW;
    if (low_space == replica->low_space)
        return;
    if (!low_space && replica->reported_state == STATE(STUCK))
        replica->reported_state = STATE(BACKFILLING);
    replica->low_space = low_space;
    replica->unreported = true;
    t->changed(t);
}

bool local_replica_read_uses(struct replica_table *t, struct local_replica *replica)
{
    struct shard_set_uses uses;
    if (!replica->present || store_shard_set_uses(t->store, replica->id, &uses) != 0)
        return false;
    if (uses.by_superblock != replica->uses.by_superblock || uses.by_conversion != replica->uses.by_conversion) {
        replica->uses = uses;
        replica->compared = false;
        replica->unreported = true;
        t->changed(t);
    }
    return true;
}

/* Updates the entry from the volume's current state in the store. */
static void look(struct replica_table *t, struct local_replica *replica)
{
    struct volume_info v;
    struct replica_facts facts;
    if (!store_volume_info(t->store, replica->id, &v)) {
        if (replica->present)
            disappeared(replica);
    } else if ((v.no_write & VOLUME_CLOSING) == 0) { /* while it closes, its next state is not known */
        if (!replica->open || replica->dir_index != v.location_index)
            note_switch(t, replica, v.location_index);
        if (!replica->present || replica->dir_index != v.location_index)
            appeared(t, replica, v.location_index);
        if ((v.no_write & VOLUME_LOADING) == 0 && store_replica_facts(t->store, replica->id, &facts) == 0 &&
            (!replica->open || facts.opening != replica->opening))
            opened(t, replica, &v, &facts);
        note_loss(t, replica);
        (void)local_replica_read_uses(t, replica);
        replica->replicated = replica_placement_copies(v.placement) > 1 || replica->uses.by_superblock != 0;
        /* Ignore damage in a volume that an operator made read-only with chmod, or the leader would replace it by a writable
         * one. */
        unsigned no_write = v.no_write & ((v.no_write & VOLUME_PROTECTED) != 0 ? ~VOLUME_DAMAGED : ~0);
        note_disk(t, replica, no_write & (OF_NO_USE | VOLUME_DISK_STALLED));
        note_space(t, replica, no_write);
        replica->broken = (no_write & OF_NO_USE) != 0;
        if (replica->broken)
            snprintf(replica->why, sizeof replica->why, "%s", v.reason);
        replica->broken |= replica->reported_broken;
    }
    local_replica_refresh(t, replica);
}

/* ---- the table ---- */
/* Returns the entry with that id in the hash chain of the volume of_id, or NULL. An id of 0 finds a free entry. */
static struct local_replica *in_chain(struct replica_table *t, uint32_t of_id, uint32_t id)
{
    struct local_replica *replica = t->chains[of_id % REPLICA_TABLE_CHAINS];
    while (replica != NULL && replica->id != id)
        replica = replica->chain;
    return replica;
}

struct local_replica *replica_table_find(struct replica_table *t, uint32_t volume_id)
{
    return volume_id != 0 ? in_chain(t, volume_id, volume_id) : NULL;
}

struct local_replica *replica_table_next(struct replica_table *t, struct local_replica *replica)
{
    replica = replica != NULL ? replica->next : t->first;
    while (replica != NULL && replica->id == 0)
        replica = replica->next;
    return replica;
}

/* Reuses a free entry of the volume's chain, or allocates one. Entries never leave their chain, so readers need no lock. */
static struct local_replica *add(struct replica_table *t, uint32_t volume_id)
{
    struct local_replica *replica = in_chain(t, volume_id, 0);
    if (replica == NULL) {
        replica = t->count < REPLICA_TABLE_MAX ? calloc(1, sizeof *replica) : NULL;
        if (replica == NULL)
            return NULL;
        replica->chain = t->chains[volume_id % REPLICA_TABLE_CHAINS];
        replica->next = t->first;
        t->chains[volume_id % REPLICA_TABLE_CHAINS] = replica;
        t->first = replica;
        t->count++;
    }
    replica->id = volume_id;
    return replica;
}

struct local_replica *replica_table_get(struct replica_table *t, uint32_t volume_id)
{
    struct local_replica *replica = replica_table_find(t, volume_id);
    if (replica == NULL && volume_id != 0)
        replica = add(t, volume_id);
    if (replica != NULL)
        look(t, replica);
    return replica;
}

static void clear(struct local_replica *replica)
{
    free(replica->set);
    free(replica->coming);
    free(replica->kind);
    free(replica->move.why);
    memset((char *)replica + offsetof(struct local_replica, set), 0, sizeof *replica - offsetof(struct local_replica, set));
}

void local_replica_forget(struct replica_table *t, struct local_replica *replica)
{
    CHECK(!replica->present);
    drop_set(t, replica);
    clear(replica);
    show(t, replica, SET_UNMANAGED, true);
    replica->id = 0;
}

void replica_table_scan(struct replica_table *t)
{
    struct volume_info *v = NULL;
    uint32_t count = 0;
    (void)store_snapshot(t->store, &v, &count); /* a volume that is missed gets its entry with the first request */
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;)
        look(t, replica);
    for (uint32_t i = 0; i < count; i++)
        if (replica_table_find(t, v[i].id) == NULL)
            (void)replica_table_get(t, v[i].id);
    t->started = true;
    pthread_mutex_unlock(&t->lock);
    free(v);
}

void replica_table_verify(struct replica_table *t)
{
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;) {
        CHECK(replica_table_find(t, replica->id) == replica && replica->shown.serial % 2 == 0);
        CHECK(replica->present ? !replica->deleted : !replica->open);
        CHECK(replica->coming == NULL || replica->coming->generation >= local_replica_generation(replica));
        CHECK(replica->shown.generation == (t->masters != MASTERS_KEEP_NONE ? local_replica_generation(replica) : 0));
        if (!local_replica_serves(replica))
            continue;
        CHECK(is_managed_member(replica->set) && is_at_home(replica, replica->set) &&
              replica->guard_generation >= replica->set->generation);
        CHECK(!replica->stepped_down && replica->set_task == SET_TASK_NONE);
        CHECK(replica->state != STATE(STEPPED_DOWN) && replica->state != STATE(BROKEN) && replica->state != STATE(ABSENT));
    }
}

/* ---- views ---- */
static void read_shown(struct replica_table *t, struct local_replica *replica, struct set_view *out)
{
    out->role = (enum set_role)replica->shown.role;
    out->generation = replica->shown.generation;
    out->leased = replica->shown.confirmed_by_leader;
    out->checked = replica->shown.checked;
    out->lacks_writes = replica->shown.lacks_writes;
    out->must_compare = replica->shown.must_compare;
    out->is_coded = replica->shown.is_coded;
    out->replicas = replica->shown.replicas;
    out->rank = replica->shown.rank;
    out->full = replica->shown.full;
    out->count = replica->shown.count;
    out->min_replicas = replica->shown.may_degrade ? t->min_replicas : MIN_REPLICAS_ALL;
    out->stopped = 0;
    for (uint32_t i = 0; i < out->count; i++) {
        struct member_location *p = replica->shown.others[i];
        out->peers[i] = &atomic_load(&p->contact)->peer;
        out->stopped |= (uint32_t)p->stopped << i;
    }
}

/* Reads a view without the lock. Returns false if there is no entry, or if the entry changed meanwhile. Also returns false if the
 * view is not `decided`: it was made before the store had opened the volume, and may be outdated by now. */
static bool view_at_once(struct replica_table *t, uint32_t volume_id, struct set_view *out)
{
    struct local_replica *replica = replica_table_find(t, volume_id);
    if (replica == NULL)
        return false;
    uint32_t serial = replica->shown.serial;
    read_shown(t, replica, out);
    return serial % 2 == 0 && replica->shown.decided && replica->id == volume_id && replica->shown.serial == serial;
}

/* Reads a view after updating the entry from the store. This is the slow path, for the cases that view_at_once() declines. */
static void view_with_lock(struct replica_table *t, uint32_t volume_id, struct set_view *out)
{
    struct volume_info v;
    bool here = store_volume_info(t->store, volume_id, &v);
    *out = (struct set_view){.role = here && volume_id != 0 ? SET_UNKNOWN : SET_UNMANAGED};
    pthread_mutex_lock(&t->lock);
    struct local_replica *replica = here ? replica_table_get(t, volume_id) : replica_table_find(t, volume_id);
    if (replica != NULL)
        read_shown(t, replica, out);
    pthread_mutex_unlock(&t->lock);
}

void replica_table_view(struct replica_table *t, uint32_t volume_id, struct set_view *out)
{
    uint64_t until_ms = t->lease_until_ms; /* read first: a newer lease must not apply to an older role */
    if (!view_at_once(t, volume_id, out))
        view_with_lock(t, volume_id, out);
    /* The loop's cached time is not used, because the process may have been suspended since. */
    out->leased = out->leased && out->generation != 0 && clock_mono_ms() < until_ms;
    if (!out->leased)
        out->stopped = 0;
}

/* ---- lifecycle ---- */
void replica_table_init(struct replica_table *t, struct store *store, void (*changed)(struct replica_table *t))
{
    t->store = store;
    t->changed = changed;
    pthread_mutex_init(&t->lock, NULL);
    shard_table_init(&t->shards);
    for (uint32_t i = 0; i < store_location_count(store); i++) {
        struct cluster_mark mark;
        store_cluster(store, i, &mark);
        t->had_log |= mark.term > 0;
    }
}

void replica_table_release(struct replica_table *t)
{
    for (struct local_replica *replica = t->first, *next; replica != NULL; replica = next) {
        next = replica->next;
        clear(replica);
        free(replica);
    }
    shard_table_release(&t->shards);
    member_locations_release(&t->member_locations);
    pthread_mutex_destroy(&t->lock);
}
