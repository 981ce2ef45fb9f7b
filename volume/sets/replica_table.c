/* Maintains the replica table, and derives each replica's role and reported state. Its invariants are:
 *
 *  - The generation never decreases while the replica exists.
 *  - The guard has a generation before any view shows it.
 *  - A managed member that asks to be marked OUT first becomes SET_OUTSIDE, and stays so for that generation. */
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

_Static_assert(STORE_LOCATIONS_MAX <= 64, "one bit for each data directory");

/* ---- state derived from an entry ---- */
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

uint32_t local_replica_generation(const struct local_replica *c)
{
    return c->set != NULL ? c->set->generation : 0;
}

bool local_replica_serves(const struct local_replica *c)
{
    return c->shown.role == SET_IN_SYNC || c->shown.role == SET_BACKFILLING;
}

/* Whether the replica has moved, and acts as the member in its source directory until the set follows. */
static bool stands_in(const struct local_replica *c, const struct members *m)
{
    const struct pending_move *p = &c->move.switched;
    return c->move.state == MOVE(SWITCHED) && p->vouched && is_full(m) && strcmp(m->v[members_ours(m)]->uuid, p->from_uuid) == 0 &&
           (c->move.continuous || m->generation == p->generation);
}

uint32_t local_replica_dir(const struct local_replica *c, const struct members *m)
{
    uint32_t i = members_ours(m);
    return i != NOT_OURS && (is_managed_member(m) || !c->present || stands_in(c, m)) ? m->v[i]->dir_index : c->dir_index;
}

static bool is_at_home(const struct local_replica *c, const struct members *m)
{
    return c->present && (c->dir_index == local_replica_dir(c, m) || stands_in(c, m));
}

static bool names_its_dir(const struct local_replica *c)
{
    return members_ours(c->set) != NOT_OURS && c->set->v[members_ours(c->set)]->dir_index == c->dir_index;
}

bool local_replica_may_move(const struct local_replica *c)
{
    return c->present && is_full(c->set) && names_its_dir(c) && !c->stepped_down && c->set_task == SET_TASK_NONE;
}

bool local_replica_is_partial(const struct local_replica *c, const struct members *m)
{
    return is_backfilling(m) || (c->partial && !is_full(m));
}

bool local_replica_needs_creating(const struct local_replica *c, const struct members *m)
{
    return is_backfilling(m) && (!is_at_home(c, m) || c->broken || c->set_task != SET_TASK_NONE);
}

bool local_replica_uses_retired_shards(const struct local_replica *c)
{
    DfsPb__ShardSetState state = members_shard_set_state(c->set, c->uses.by_superblock);
    return c->uses.by_superblock != 0 && state != LISTED(CURRENT) && state != LISTED(OLD);
}

/* A comparison is of use to the leader only once this replica has converted. */
static bool must_compare(const struct local_replica *c)
{
    for (uint32_t i = 0; c->set != NULL && i < ARRAY_LEN(c->set->shard_sets); i++)
        if (c->set->shard_sets[i].state >= LISTED(OLD) && c->set->shard_sets[i].id != c->uses.by_superblock)
            return !c->compared;
    return false;
}

/* The last in-sync member keeps serving whatever it can. */
static bool is_of_no_use(const struct local_replica *c)
{
    bool last = c->set == NULL || (is_full(c->set) && c->set->full == 1);
    return (c->broken && !c->open) || ((c->broken || c->unsaved) && !last);
}

static DfsPb__ReplicaState state_of(const struct local_replica *c)
{
    if (c->set_task == SET_TASK_CREATE)
        return STATE(BACKFILLING);
    if (c->reported_state == STATE(STUCK))
        return c->reported_state;
    if (!is_at_home(c, c->set))
        return c->deleted ? STATE(DELETED) : STATE(ABSENT);
    if (is_of_no_use(c) || c->reported_state == STATE(BROKEN))
        return STATE(BROKEN);
    if (c->stepped_down)
        return STATE(STEPPED_DOWN);
    if (c->brought || (c->arriving && members_ours(c->set) == NOT_OURS))
        return STATE(BROUGHT);
    if (is_backfilling(c->set))
        return c->reported_state == STATE(BACKFILLED) ? c->reported_state : STATE(BACKFILLING);
    if (!c->open || (is_managed_member(c->set) && c->set->full > 1 && !c->checked))
        return STATE(UNVERIFIED);
    return c->reported_state;
}

static enum set_role role_without_set(const struct replica_table *t, const struct local_replica *c)
{
    bool may_have_had_one = (t->incomplete >> c->dir_index & 1) != 0 || c->agreed_ns != 0 ||
                            (c->replicated && (t->had_log || t->masters == MASTERS_KEEP_SETS));
    bool waits = (c->replicated && t->in_force) || (may_have_had_one && !c->confirmed_by_leader);
    waits |= c->move.state == MOVE(SWITCHED) && !c->move.switched.vouched;
    return c->present && waits ? SET_UNKNOWN : SET_UNMANAGED;
}

/* An unmanaged set follows files that an operator has put into another directory, but not an outdated target or source. */
static bool is_left_by_move(const struct replica_table *t, const struct local_replica *c)
{
    return c->present && c->set->unmanaged && !names_its_dir(c) && !stands_in(c, c->set) &&
           (c->move.state == MOVE(SWITCHED) || store_is_draining(t->store, c->dir_index));
}

static enum set_role role_of(const struct replica_table *t, const struct local_replica *c)
{
    if (t->duplicate)
        return SET_UNKNOWN;
    if (t->masters == MASTERS_KEEP_NONE)
        return c->partial ? SET_OUTSIDE : SET_UNMANAGED;
    if (c->set_task != SET_TASK_NONE)
        return c->set_task == SET_TASK_CREATE ? SET_UNKNOWN : SET_OUTSIDE;
    if (c->move.state == MOVE(SWITCHED) && !c->move.switched.source_removed && !c->move.continuous && !c->confirmed_by_leader)
        return SET_UNKNOWN; /* its source may have been served since, which only the leader's generation shows */
    if (c->set == NULL)
        return role_without_set(t, c);
    if (c->stepped_down || members_ours(c->set) == NOT_OURS || is_left_by_move(t, c))
        return SET_OUTSIDE;
    return is_backfilling(c->set) ? SET_BACKFILLING : c->set->unmanaged ? SET_UNMANAGED : SET_IN_SYNC;
}

static int set_guard(struct replica_table *t, struct local_replica *c, enum set_role role)
{
    struct replica_guard g = {.generation = 0};
    if (c->set == NULL)
        return 0;
    bool awaits = c->set->awaits || c->set->count > c->set->full; /* a returning member needs the tombstones until it is IN */
    if (role != SET_UNMANAGED)
        g = (struct replica_guard){c->unsaved ? UINT32_MAX : c->set->generation, c->partial, awaits};
    int rc = store_replica_guard(t->store, c->id, g);
    c->guard_generation = rc == 0 ? g.generation : 0;
    return rc;
}

/* Publishes the view, and returns whether it changed. An unchanged view is not written, so readers keep its cache line. */
static bool show(const struct replica_table *t, struct local_replica *c, enum set_role role, bool again)
{
    const struct members *m = t->masters != MASTERS_KEEP_NONE ? c->set : NULL;
    uint32_t ours = members_ours(m), generation = m != NULL ? m->generation : 0, count = 0;
    bool checked = role == SET_IN_SYNC && (c->checked || (m != NULL && m->full == 1));
    bool is_sole_member = is_managed_member(m) && m->full == 1; /* it is not verified, so its loss must be known before a read */
    bool decided = (c->set != NULL && !(is_sole_member && c->present)) || c->open || c->broken;
    bool lacks_writes = loss_is_open(c->loss) && role != SET_UNMANAGED;
    if (!again && c->shown.role == role && c->shown.generation == generation && c->shown.checked == checked &&
        c->shown.confirmed_by_leader == c->confirmed_by_leader && c->shown.decided == decided &&
        c->shown.must_compare == must_compare(c) && c->shown.lacks_writes == lacks_writes)
        return false;
    CHECK((role != SET_IN_SYNC && role != SET_BACKFILLING) || (generation != 0 && c->guard_generation >= generation));
    c->shown.serial++;
    for (uint32_t i = 0; m != NULL && i < m->count; i++)
        if (i != ours)
            c->shown.others[count++] = m->v[i];
    c->shown.count = count;
    c->shown.full = m != NULL ? m->full - is_full(m) : 0;
    c->shown.may_degrade = m != NULL && m->may_degrade;
    c->shown.replicas = m != NULL ? m->replicas : 0;
    c->shown.must_compare = must_compare(c);
    c->shown.is_coded = m != NULL && m->shard_sets[0].id != 0;
    c->shown.rank = is_full(m) ? ours : 0;
    c->shown.role = role;
    c->shown.generation = generation;
    c->shown.checked = checked;
    c->shown.lacks_writes = lacks_writes;
    c->shown.confirmed_by_leader = c->confirmed_by_leader;
    c->shown.decided = decided;
    c->shown.serial++;
    return true;
}

static void settle_move(struct replica_table *t, struct local_replica *c)
{
    if (c->move.state != MOVE(SWITCHED))
        return;
    if (t->masters == MASTERS_KEEP_NONE || (names_its_dir(c) && c->set->generation > c->move.switched.generation && !c->unsaved)) {
        store_move_confirm(t->store, c->id);
        c->move.state = MOVE(NONE);
        c->unreported = true;
    }
    c->move.continuous &= stands_in(c, c->set);
    if (c->move.continuous)
        c->move.switched.generation = c->set->generation;
}

static void note_loss(struct replica_table *t, struct local_replica *c)
{
    enum loss loss = c->open ? store_loss(t->store, c->id) : LOSS_NONE;

    if (loss == c->loss)
        return;
    c->loss = loss;
    c->unreported = true;
    t->changed(t);
}

/* No backfill from a truncated replica can end.  So the last in-sync member becomes one with a loss, which its peers can supply. */
static void concede_truncation(struct replica_table *t, struct local_replica *c)
{
    bool is_only_source = is_managed_member(c->set) && is_full(c->set) && c->set->full == 1 && c->set->count > 1;

    if (!is_only_source || !c->confirmed_by_leader || !c->open || !c->broken || loss_is_open(c->loss))
        return;
    if (store_loss_concede_truncation(t->store, c->id))
        note_loss(t, c);
}

/* A member of a managed set steps down only once, because the leader reinstates it when no peer is any better.  Any other replica
 * has no peer that it could be backfilled from. */
static void settle_loss(struct replica_table *t, struct local_replica *c)
{
    if (!loss_is_open(c->loss))
        return;
    if (role_of(t, c) == SET_UNMANAGED && (c->confirmed_by_leader || t->masters == MASTERS_KEEP_NONE)) {
        store_loss_close(t->store, c->id, false);
        note_loss(t, c);
    }
    if (!c->loss_is_new || !is_managed_member(c->set))
        return;
    c->loss_is_new = false;
    if (is_backfilling(c->set) || (c->set->count == 1 && !c->set->awaits))
        return;
    c->stepped_down = true;
    snprintf(c->why, sizeof c->why, "it has lost acknowledged writes");
}

static void settle(struct replica_table *t, struct local_replica *c, bool again)
{
    settle_move(t, c);
    concede_truncation(t, c);
    settle_loss(t, c);
    if (is_managed_member(c->set) && c->set_task != SET_TASK_CREATE && (!is_at_home(c, c->set) || is_of_no_use(c)))
        c->stepped_down = true;
    if (is_full(c->set) && c->set->full == 1 && c->open && c->confirmed_by_leader)
        c->checked = true; /* later members are backfilled from this one */
    enum set_role role = role_of(t, c);
    DfsPb__ReplicaState state = state_of(c);
    CHECK(role != SET_IN_SYNC || (!c->partial && is_at_home(c, c->set)));
    if (set_guard(t, c, role) != 0)
        role = SET_UNKNOWN;                                        /* until the next scan */
    if (state == STATE(ABSENT) && (c->present || c->opening == 0)) /* without a reason, the leader waits for it as unmounted */
        snprintf(c->why, sizeof c->why, "its files %s", c->present ? "are in a different directory" : "were missing at startup");
    bool changed = show(t, c, role, again) || state != c->state;
    CHECK(!c->stepped_down || !local_replica_serves(c));
    c->unreported |= again || state != c->state;
    c->state = state;
    if (changed)
        t->changed(t);
}

void local_replica_refresh(struct replica_table *t, struct local_replica *c)
{
    settle(t, c, false);
}

void replica_table_refresh_all(struct replica_table *t)
{
    for (struct local_replica *c = NULL; (c = replica_table_next(t, c)) != NULL;)
        local_replica_refresh(t, c);
}

/* ---- changes to an entry ---- */
static void needs_confirmation(struct local_replica *c)
{
    c->confirmed_by_leader = false;
    c->first_heartbeat = 0;
    c->unreported = true;
}

void replica_table_confirm(struct replica_table *t, uint64_t heartbeat, bool in_force, uint64_t lease_until_ms)
{
    bool was_leased = clock_mono_ms() < t->lease_until_ms;
    t->in_force = in_force;
    t->responded = heartbeat;
    for (struct local_replica *c = NULL; (c = replica_table_next(t, c)) != NULL;) {
        bool due = !c->confirmed_by_leader && c->first_heartbeat != 0 && c->first_heartbeat <= heartbeat;
        c->confirmed_by_leader |= due;
        if (due || (c->set == NULL && c->replicated))
            local_replica_refresh(t, c);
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

/* Whether the step from `old` to m proves that the other replicas have every write that the local one acknowledged. */
static bool makes_redundant(const struct members *old, const struct members *m)
{
    if (!is_full(old) || old->unmanaged || m->generation != old->generation + 1 || members_ours(m) != NOT_OURS || m->full == 0)
        return false;
    for (uint32_t i = 0; i < m->full; i++)
        if (!is_in_sync(old, m->v[i]))
            return false;
    return true;
}

static void begin_generation(struct local_replica *c, const struct members *m)
{
    if (c->stepped_down) /* the OUT that it asked for may still be in flight */
        needs_confirmation(c);
    /* A set from disk that no leader has confirmed may come from a backup, so the check may have used the wrong peers. */
    if (!is_full(m) || m->unmanaged || (c->set != NULL ? !c->confirmed_by_leader : m->generation > 1))
        c->checked = false;
    if (loss_is_open(c->loss)) /* a new member may have some of the writes */
        c->checked = false;
    c->set_task =
        (c->kind != NULL || c->set_task == SET_TASK_CREATE) && local_replica_needs_creating(c, m) ? SET_TASK_CREATE : SET_TASK_NONE;
    c->partial = local_replica_is_partial(c, m);
    c->brought &= members_ours(m) == NOT_OURS;
    c->deleted &= !is_backfilling(m);
    /* An IN that was in flight during a restart does not cover the puts that were skipped since. */
    c->stepped_down = c->skipped_ns != 0 && is_full(m) && m->full > 1;
    c->skipped_ns = 0;
    c->compared = false;
    c->reported_state = STATE(HEALTHY);
    c->done_bytes = c->total_bytes = 0;
    c->source = 0;
    if (c->set != NULL && m->full < c->set->full) /* other changes of the set leave the stopped member in it */
        c->needs_out_until_ms = c->put_needs_out_until_ms = 0;
    if (!c->deleted)
        c->since_ms = clock_mono_ms();
    c->is_redundant = makes_redundant(c->set, m);
    if (is_full(c->set))
        c->full_until_ms = clock_mono_ms();
    if (!c->broken)
        c->why[0] = '\0';
}

void local_replica_install(struct replica_table *t, struct local_replica *c)
{
    CHECK(c->coming->generation >= local_replica_generation(c));
    if (c->set == NULL || !members_equal(c->set, c->coming))
        begin_generation(c, c->coming);
    free(c->set);
    c->set = c->coming;
    c->coming = NULL;
    settle(t, c, true);
}

void local_replica_set_state(struct replica_table *t, struct local_replica *c, DfsPb__ReplicaState state, const char *why)
{
    if (c->stepped_down)
        return;
    c->stepped_down = members_ours(c->set) != NOT_OURS && (state == STATE(STEPPED_DOWN) || state == STATE(BROKEN));
    c->checked |= state == STATE(BACKFILLED);
    c->reported_broken |= state == STATE(BROKEN);
    c->broken |= c->reported_broken;
    c->reported_state = state;
    c->unreported = true;
    snprintf(c->why, sizeof c->why, "%s", why);
    if (c->stepped_down)
        log_info("the local replica of volume %" PRIu32 " leaves its replica set (generation %" PRIu32 "): %s", c->id,
                 local_replica_generation(c), why);
    local_replica_refresh(t, c);
}

void local_replica_end_loss(struct replica_table *t, struct local_replica *c, bool is_accepted)
{
    if (is_accepted)
        store_loss_accept(t->store, c->id);
    else
        store_loss_close(t->store, c->id, true);
    note_loss(t, c);
    local_replica_refresh(t, c);
}

static void disappeared(struct local_replica *c)
{
    c->present = c->open = c->broken = c->reported_broken = c->checked = c->brought = c->disk_failed = c->stalled = false;
    c->compared = c->low_space = c->loss_is_new = false;
    c->loss = LOSS_NONE;
    c->uses = (struct shard_set_uses){0};
    c->move.state = MOVE(NONE);
    c->since_ms = clock_mono_ms();
}

void local_replica_deleted(struct replica_table *t, struct local_replica *c)
{
    disappeared(c);
    c->deleted = true;
    if (c->set_task != SET_TASK_CREATE) /* a pending removal would hit the next replica here, such as one that an undo restores */
        c->set_task = SET_TASK_NONE;
    c->scrub.corrupt = 0; /* the count must not carry over to the next replica here */
    c->partial = is_backfilling(c->set);
    if (c->set != NULL)
        t->dirty |= 1ull << local_replica_dir(c, c->set);
    local_replica_refresh(t, c);
}

static void drop_set(struct replica_table *t, struct local_replica *c)
{
    if (c->set != NULL)
        t->dirty |= 1ull << local_replica_dir(c, c->set);
    (void)set_guard(t, c, SET_UNMANAGED);
    free(c->set);
    c->set = NULL;
    c->partial = c->unsaved = c->stepped_down = false;
    c->reported_state = STATE(HEALTHY);
}

static void note_switch(struct replica_table *t, struct local_replica *c, uint32_t dir_index)
{
    if (!store_move_pending(t->store, c->id, &c->move.switched))
        return;
    c->move.state = MOVE(SWITCHED);
    c->move.to_dir = dir_index;
    c->move.continuous = c->present && c->move.running;
    c->unreported = true;
}

static void appeared(struct replica_table *t, struct local_replica *c, uint32_t dir_index)
{
    c->present = true;
    c->dir_index = dir_index;
    c->since_ms = clock_mono_ms();
    c->checked = t->started && c->set == NULL; /* a new volume has missed nothing: see opened() */
    if (c->deleted) {                          /* this is a different replica */
        c->replaced_ms = c->since_ms;
        drop_set(t, c);
    }
    if (c->deleted && c->coming != NULL && c->coming->count == 0) { /* nor does the end of the old set apply to it */
        free(c->coming);
        c->coming = NULL;
    }
    c->deleted = false;
    needs_confirmation(c);
}

static void opened(struct replica_table *t, struct local_replica *c, const struct volume_info *v, const struct replica_facts *facts)
{
    c->checked &= !c->open && v->file_count == 0;
    c->open = true;
    c->loss_is_new = loss_is_open(store_loss(t->store, c->id));
    c->compared = false;
    c->opening = facts->opening;
    c->unreported = true;
    t->changed(t);
    c->agreed_ns = facts->agreed_ns;
    c->since_ms = clock_mono_ms();
    if (c->reported_state == STATE(BACKFILLED))
        c->reported_state = STATE(BACKFILLING);
}

/* `faults`: the bits of enum volume_no_write that make it unusable, and VOLUME_DISK_STALLED. */
static void note_disk(const struct replica_table *t, struct local_replica *c, unsigned faults)
{
    const unsigned of_disk = VOLUME_DISK_STALLED | VOLUME_DISK_FAILED;
    bool failed = (faults & VOLUME_DISK_FAILED) != 0;
    bool intact = (faults & ~of_disk) == 0 && !c->reported_broken && c->reported_state != STATE(STEPPED_DOWN);
    bool stalled =
        intact && (faults != 0 ? store_disk_error(t->store, c->dir_index) == 0 : c->stalled && (c->stepped_down || c->unsaved));
    c->unreported |= c->disk_failed != failed || c->stalled != stalled;
    c->disk_failed = failed;
    c->stalled = stalled;
}

/* The leader abandons a backfill that is STUCK for any other reason than space, so both must change in one report. */
static void note_space(struct replica_table *t, struct local_replica *c, unsigned no_write)
{
    bool low_space = c->partial ? (no_write & VOLUME_DISK_LOW) != 0 : no_write == VOLUME_DISK_LOW;
    if (low_space == c->low_space)
        return;
    if (!low_space && c->reported_state == STATE(STUCK))
        c->reported_state = STATE(BACKFILLING);
    c->low_space = low_space;
    c->unreported = true;
    t->changed(t);
}

bool local_replica_read_uses(struct replica_table *t, struct local_replica *c)
{
    struct shard_set_uses uses;
    if (!c->present || store_shard_set_uses(t->store, c->id, &uses) != 0)
        return false;
    if (uses.by_superblock != c->uses.by_superblock || uses.by_conversion != c->uses.by_conversion) {
        c->uses = uses;
        c->compared = false;
        c->unreported = true;
        t->changed(t);
    }
    return true;
}

static void look(struct replica_table *t, struct local_replica *c)
{
    struct volume_info v;
    struct replica_facts facts;
    if (!store_volume_info(t->store, c->id, &v)) {
        if (c->present)
            disappeared(c);
    } else if ((v.no_write & VOLUME_CLOSING) == 0) { /* while it closes, its next state is not known */
        if (!c->open || c->dir_index != v.location_index)
            note_switch(t, c, v.location_index);
        if (!c->present || c->dir_index != v.location_index)
            appeared(t, c, v.location_index);
        if ((v.no_write & VOLUME_LOADING) == 0 && store_replica_facts(t->store, c->id, &facts) == 0 &&
            (!c->open || facts.opening != c->opening))
            opened(t, c, &v, &facts);
        note_loss(t, c);
        (void)local_replica_read_uses(t, c);
        c->replicated = replica_placement_copies(v.placement) > 1 || c->uses.by_superblock != 0;
        /* A replica that an operator made read-only with chmod must not be replaced by a writable one. */
        unsigned no_write = v.no_write & ((v.no_write & VOLUME_PROTECTED) != 0 ? ~VOLUME_DAMAGED : ~0);
        note_disk(t, c, no_write & (OF_NO_USE | VOLUME_DISK_STALLED));
        note_space(t, c, no_write);
        c->broken = (no_write & OF_NO_USE) != 0;
        if (c->broken)
            snprintf(c->why, sizeof c->why, "%s", v.reason);
        c->broken |= c->reported_broken;
    }
    local_replica_refresh(t, c);
}

/* ---- the table ---- */
static struct local_replica *in_chain(struct replica_table *t, uint32_t of_id, uint32_t id)
{
    struct local_replica *c = t->chains[of_id % REPLICA_TABLE_CHAINS];
    while (c != NULL && c->id != id)
        c = c->chain;
    return c;
}

struct local_replica *replica_table_find(struct replica_table *t, uint32_t volume_id)
{
    return volume_id != 0 ? in_chain(t, volume_id, volume_id) : NULL;
}

struct local_replica *replica_table_next(struct replica_table *t, struct local_replica *c)
{
    c = c != NULL ? c->next : t->first;
    while (c != NULL && c->id == 0)
        c = c->next;
    return c;
}

static struct local_replica *add(struct replica_table *t, uint32_t volume_id)
{
    struct local_replica *c = in_chain(t, volume_id, 0);
    if (c == NULL) {
        c = t->count < REPLICA_TABLE_MAX ? calloc(1, sizeof *c) : NULL;
        if (c == NULL)
            return NULL;
        c->chain = t->chains[volume_id % REPLICA_TABLE_CHAINS];
        c->next = t->first;
        t->chains[volume_id % REPLICA_TABLE_CHAINS] = c;
        t->first = c;
        t->count++;
    }
    c->id = volume_id;
    return c;
}

struct local_replica *replica_table_get(struct replica_table *t, uint32_t volume_id)
{
    struct local_replica *c = replica_table_find(t, volume_id);
    if (c == NULL && volume_id != 0)
        c = add(t, volume_id);
    if (c != NULL)
        look(t, c);
    return c;
}

static void clear(struct local_replica *c)
{
    free(c->set);
    free(c->coming);
    free(c->kind);
    free(c->move.why);
    memset((char *)c + offsetof(struct local_replica, set), 0, sizeof *c - offsetof(struct local_replica, set));
}

void local_replica_forget(struct replica_table *t, struct local_replica *c)
{
    CHECK(!c->present);
    drop_set(t, c);
    clear(c);
    show(t, c, SET_UNMANAGED, true);
    c->id = 0;
}

void replica_table_scan(struct replica_table *t)
{
    struct volume_info *v = NULL;
    uint32_t count = 0;
    (void)store_snapshot(t->store, &v, &count); /* a volume that is missed gets its entry with the first request */
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *c = NULL; (c = replica_table_next(t, c)) != NULL;)
        look(t, c);
    for (uint32_t i = 0; i < count; i++)
        if (replica_table_find(t, v[i].id) == NULL)
            (void)replica_table_get(t, v[i].id);
    t->started = true;
    pthread_mutex_unlock(&t->lock);
    free(v);
}

void replica_table_verify(struct replica_table *t)
{
    for (struct local_replica *c = NULL; (c = replica_table_next(t, c)) != NULL;) {
        CHECK(replica_table_find(t, c->id) == c && c->shown.serial % 2 == 0);
        CHECK(c->present ? !c->deleted : !c->open);
        CHECK(c->coming == NULL || c->coming->generation >= local_replica_generation(c));
        CHECK(c->shown.generation == (t->masters != MASTERS_KEEP_NONE ? local_replica_generation(c) : 0));
        if (!local_replica_serves(c))
            continue;
        CHECK(is_managed_member(c->set) && is_at_home(c, c->set) && c->guard_generation >= c->set->generation);
        CHECK(!c->stepped_down && c->set_task == SET_TASK_NONE);
        CHECK(c->state != STATE(STEPPED_DOWN) && c->state != STATE(BROKEN) && c->state != STATE(ABSENT));
    }
}

/* ---- views ---- */
static void read_shown(struct replica_table *t, struct local_replica *c, struct set_view *out)
{
    out->role = (enum set_role)c->shown.role;
    out->generation = c->shown.generation;
    out->leased = c->shown.confirmed_by_leader;
    out->checked = c->shown.checked;
    out->lacks_writes = c->shown.lacks_writes;
    out->must_compare = c->shown.must_compare;
    out->is_coded = c->shown.is_coded;
    out->replicas = c->shown.replicas;
    out->rank = c->shown.rank;
    out->full = c->shown.full;
    out->count = c->shown.count;
    out->min_replicas = c->shown.may_degrade ? t->min_replicas : MIN_REPLICAS_ALL;
    out->stopped = 0;
    for (uint32_t i = 0; i < out->count; i++) {
        struct member_location *p = c->shown.others[i];
        out->peers[i] = &atomic_load(&p->contact)->peer;
        out->stopped |= (uint32_t)p->stopped << i;
    }
}

static bool view_at_once(struct replica_table *t, uint32_t volume_id, struct set_view *out)
{
    struct local_replica *c = replica_table_find(t, volume_id);
    if (c == NULL)
        return false;
    uint32_t serial = c->shown.serial;
    read_shown(t, c, out);
    return serial % 2 == 0 && c->shown.decided && c->id == volume_id && c->shown.serial == serial;
}

/* The slow path, for an entry that is being changed or a volume that has appeared since the last scan. */
static void view_with_lock(struct replica_table *t, uint32_t volume_id, struct set_view *out)
{
    struct volume_info v;
    bool here = store_volume_info(t->store, volume_id, &v);
    *out = (struct set_view){.role = here && volume_id != 0 ? SET_UNKNOWN : SET_UNMANAGED};
    pthread_mutex_lock(&t->lock);
    struct local_replica *c = here ? replica_table_get(t, volume_id) : replica_table_find(t, volume_id);
    if (c != NULL)
        read_shown(t, c, out);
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
    for (struct local_replica *c = t->first, *next; c != NULL; c = next) {
        next = c->next;
        clear(c);
        free(c);
    }
    shard_table_release(&t->shards);
    member_locations_release(&t->member_locations);
    pthread_mutex_destroy(&t->lock);
}
