/* The rules that take a shard set from next to deleted, and that admit and release its holders.  Invariants, checked in
 * check_retirement() and in order_removals() of shard_review.c:
 * - A shard set is deleted only with its volume, or when every replica has reported in the present generation that it is unused.
 * - No shard set is closed, unlisted after that, or deleted while one that the volume needs cannot be decoded.
 * - A file is removed only if the record releases its holder, and the shard set is deleted or has that shard intact elsewhere. */
#include "master/sets/shard_rules.h"

#include <stdio.h>
#include <string.h>

#include "master/topology/injected_bugs.h"
#include "needle/check.h"

#define SHARD(name) DFS_PB__SHARD_STATE__SHARD_STATE_##name
#define TASK(name)  DFS_PB__SHARD_TASK_STATE__SHARD_TASK_STATE_##name

/* ---- what the replicas say ---- */

/* By a replica whose role is `last` or an earlier one. */
static bool is_used(const struct set_view *s, uint64_t id, enum replica_role last)
{
    if (INJECTED(MASTER_BUG_RETIRES_USED_SET))
        return false;
    FOREACH_REPLICA (replica, s)
        if (replica->role <= last && replica_report_uses(replica->report, id))
            return true;
    return false;
}

/* Whether the members' reports are complete and of the present generation, and no other replica can return with newer data. */
static bool all_have_reported(const struct set_view *s)
{
    FOREACH_REPLICA (replica, s)
        if (replica->role != ROLE_OUTSIDE && !replica_view_is_healthy(s, replica))
            return false;
    return s->set.count >= s->wanted && !(s->set.flags & SET_IS_UNCONFIRMED) && !s->unverified && !s->partial;
}

static bool all_have_compared(const struct set_view *s)
{
    FOREACH_REPLICA (replica, s)
        if (replica->role == ROLE_FULL && !replica->report->compared && !INJECTED(MASTER_BUG_RETIRES_USED_SET))
            return false;
    return true;
}

bool shard_rules_is_unused(const struct set_view *s, uint64_t id)
{
    if ((s->set.flags & SET_IS_DELETED) || INJECTED(MASTER_BUG_RETIRES_USED_SET))
        return true;
    return all_have_reported(s) && !s->undecodable && !is_used(s, id, ROLE_OUTSIDE);
}

/* The id is random, so another attempt may choose another member. */
uint32_t shard_rules_worker(const struct set_view *s, uint64_t id, uint32_t except)
{
    for (uint32_t i = 0; i < s->set.count; i++) {
        const struct replica_view *replica = &s->replicas[(id % s->set.count + i) % s->set.count];

        if (replica->location != except && replica_view_is_healthy(s, replica))
            return replica->location;
    }
    return 0;
}

/* ---- decisions ---- */

static bool has_waited(const struct shard_case *c, uint64_t since_ms, struct shard_decision *d)
{
    bool waited = c->now_ms >= since_ms + SHARD_RULES_WAIT_MS;

    d->again |= !waited;
    return waited;
}

static void put_state(struct shard_decision *d, enum shard_set_state state)
{
    uint64_t current = set_coding_find(&d->coding, SHARD_SET_CURRENT);

    d->recodes = set_coding_put(&d->coding, d->record.id, state);
    if (d->recodes && state == SHARD_SET_CURRENT && current != 0)
        set_coding_put(&d->coding, current, SHARD_SET_OLD);
}

/* In a full record, released holders would displace each other for ever, and none would be told to remove its file. */
static void put_holder(struct shard_decision *d, const struct holder_view *h, enum holder_role role)
{
    enum holder_role before = shard_record_role(&d->record, h->shard, h->location);
    bool displaces = before == HOLDER_OUTSIDE && d->record.count == FSM_HOLDERS_MAX;

    if (before != role && !(displaces && role == HOLDER_RELEASED))
        d->changes |= shard_record_put(&d->record, h->shard, h->location, role);
}

void shard_rules_delete(struct shard_record *r, unsigned flags)
{
    r->flags |= (uint8_t)(SHARD_SET_IS_DELETED | flags);
    r->encoder = r->verifier = 0;
    for (uint32_t i = 0; i < r->count; i++)
        r->holders[i].role = HOLDER_RELEASED;
}

/* ---- next ---- */

static void drop(struct shard_decision *d, const char *who, const char *what, const char *why)
{
    snprintf(d->failure, sizeof d->failure, "%s %s%s%s", who, what, why != NULL ? ": " : "", why != NULL ? why : "");
    put_state(d, SHARD_SET_UNLISTED);
}

static void drop_if_failed(const struct shard_case *c, struct shard_decision *d)
{
    const struct shard_task_report *task = c->shards->task;
    bool encodes = d->record.encoder != 0;
    const struct replica_view *worker = set_view_replica(c->volume, encodes ? d->record.encoder : d->record.verifier);

    if (worker == NULL || worker->role != ROLE_FULL || (c->volume->set.flags & SET_IS_UNMANAGED))
        drop(d, encodes ? "its encoder" : "its verifier", "has left the replica set", NULL);
    else if (task != NULL && task->state == TASK(FAILED))
        drop(d, worker->url, encodes ? "could not encode it" : "could not verify its shards", task->why);
    else if (!worker->heard && has_waited(c, worker->away_ms, d))
        drop(d, worker->url, "is offline", NULL);
    FOREACH_HOLDER (h, c->shards)
        if (!d->recodes && h->role == HOLDER_ADMITTED && !h->heard && has_waited(c, h->away_ms, d))
            drop(d, h->url, "is offline", NULL);
}

static void judge_next(const struct shard_case *c, struct shard_decision *d)
{
    const struct shard_set_view *v = c->shards;

    if (is_used(c->volume, d->record.id, ROLE_BACKFILLING)) { /* a lost log has made it current */
        put_state(d, SHARD_SET_CURRENT);
        return;
    }
    if (d->record.generation == 0 || (d->record.flags & SHARD_SET_IS_DELETED)) {
        drop(d, "the Raft log", "has lost its holders", NULL);
        return;
    }
    drop_if_failed(c, d);
    if (d->recodes || v->task == NULL || v->task->state != TASK(DONE))
        return;
    uint32_t verifier = shard_rules_worker(c->volume, d->record.id, d->record.encoder);

    if (v->intact != (1u << (d->record.data_shards + d->record.parity_shards)) - 1) {
        if (has_waited(c, c->changed_ms, d))
            drop(d, "a holder", "has lost its shard", NULL);
    } else if (d->record.encoder == 0) {
        put_state(d, SHARD_SET_CURRENT);
    } else if (verifier != 0) {
        d->record.encoder = 0;
        d->record.verifier = verifier;
        d->changes = true;
    } else if (has_waited(c, c->changed_ms, d)) {
        drop(d, "no other replica", "can verify its shards", NULL);
    }
}

/* ---- holders ---- */

static bool is_rebuilt(const struct holder_view *h)
{
    return h != NULL && h->rebuild != NULL && h->rebuild->state == TASK(DONE) && holder_view_is_usable(h);
}

/* A holder that is not admitted, but has a usable file: after a lost log, or because it has returned. */
static const struct holder_view *find_substitute(const struct shard_set_view *v, uint32_t shard)
{
    const struct holder_view *best = NULL;

    FOREACH_HOLDER (h, v)
        if (h->shard == shard && h->role > HOLDER_INCOMING && holder_view_is_usable(h) &&
            (best == NULL || h->state == SHARD(INTACT)))
            best = h;
    return best;
}

static void judge_shard(const struct shard_case *c, uint32_t shard, struct shard_decision *d)
{
    const struct holder_view *admitted = shard_set_view_holder(c->shards, shard, HOLDER_ADMITTED);
    const struct holder_view *successor = shard_set_view_holder(c->shards, shard, HOLDER_INCOMING);

    if (!is_rebuilt(successor)) {
        successor = admitted == NULL || !holder_view_is_usable(admitted) ? find_substitute(c->shards, shard) : NULL;
        if (successor != NULL && admitted != NULL && !admitted->heard && !has_waited(c, admitted->away_ms, d))
            successor = NULL;
    }
    const struct holder_view *keeper = successor != NULL ? successor : admitted;
    bool intact = keeper != NULL && keeper->state == SHARD(INTACT);

    if (successor != NULL && !shard_record_put(&d->record, shard, successor->location, HOLDER_ADMITTED))
        return;
    d->changes |= successor != NULL;
    FOREACH_HOLDER (h, c->shards) {
        if (h->shard != shard || h == keeper || h->role == HOLDER_INCOMING)
            continue;
        if (h->role != HOLDER_OUTSIDE && h->heard && h->state == SHARD(GONE))
            put_holder(d, h, HOLDER_OUTSIDE);
        else if (intact || h->state == SHARD(UNUSABLE))
            put_holder(d, h, HOLDER_RELEASED);
        else if (h == admitted || h->role == HOLDER_OUTSIDE)
            put_holder(d, h, HOLDER_FORMER);
    }
}

/* A directory that was given up is not waited for.  If it returns, its file is reported like any other. */
static bool may_have_file(const struct holder_view *h)
{
    return h->heard ? h->state != SHARD(GONE) : !h->dir_gone && !(h->draining && h->node == NULL);
}

static void forget_released(const struct shard_case *c, struct shard_decision *d)
{
    FOREACH_HOLDER (h, c->shards)
        if (h->role == HOLDER_RELEASED && !may_have_file(h))
            put_holder(d, h, HOLDER_OUTSIDE);
}

/* For a shard set that the volume lists.  If its record was lost or deleted, the holders' reports make a new one. */
static void judge_holders(const struct shard_case *c, struct shard_decision *d)
{
    uint32_t shards = d->record.data_shards + d->record.parity_shards;

    if (d->record.generation == 0 || (d->record.flags & SHARD_SET_IS_DELETED)) {
        if (c->shards->found == 0)
            return;
        d->record.flags = 0;
        FOREACH_HOLDER (h, c->shards)
            if (h->shard >= shards)
                put_holder(d, h, HOLDER_OUTSIDE);
    }
    d->changes |= (d->record.encoder | d->record.verifier) != 0;
    d->record.encoder = d->record.verifier = 0;
    for (uint32_t shard = 0; shard < shards; shard++)
        judge_shard(c, shard, d);
    forget_released(c, d); /* last, or judge_shard() would release the same holders again */
}

bool shard_rules_remove(const struct shard_case *c, const struct holder_view *h)
{
    const struct shard_set_view *v = c->shards;

    if (h->role != HOLDER_RELEASED || !h->heard || h->state == SHARD(GONE))
        return false;
    if (!(v->record.flags & SHARD_SET_IS_DELETED)) /* a holder that is admitted again may still be obeying its release */
        return (v->intact >> h->shard & 1) != 0 && shard_set_view_holder(v, h->shard, HOLDER_ADMITTED)->keeps_file;
    return (c->volume->set.flags & SET_IS_DELETED) ||
           (v->state == SHARD_SET_UNLISTED && !is_used(c->volume, v->record.id, ROLE_BACKFILLING));
}

/* ---- old and closed ---- */

static void judge_retirement(const struct shard_case *c, struct shard_decision *d)
{
    bool closed = c->shards->state == SHARD_SET_CLOSED;

    if (closed && is_used(c->volume, d->record.id, ROLE_BACKFILLING))
        put_state(d, SHARD_SET_OLD);
    else if (shard_rules_is_unused(c->volume, d->record.id) && all_have_compared(c->volume))
        put_state(d, closed ? SHARD_SET_UNLISTED : SHARD_SET_CLOSED);
}

/* ---- not listed ---- */

/* A shard set that no member uses gives up its position, and is deleted only by the usual rule.  A decodable current one stays. */
static void make_room(const struct shard_case *c, struct shard_decision *d)
{
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX && d->coding.ids[0] != 0 && d->coding.ids[1] != 0; i++)
        if (!is_used(c->volume, d->coding.ids[i], ROLE_BACKFILLING) &&
            !(d->coding.states[i] == SHARD_SET_CURRENT && c->current_decodable))
            set_coding_put(&d->coding, d->coding.ids[i], SHARD_SET_UNLISTED);
}

/* Either the member comes from a backup, or the log does, or the volume has returned after its deletion. */
static void judge_used(const struct shard_case *c, struct shard_decision *d)
{
    bool decodable = shard_set_view_is_decodable(c->shards);

    if (!decodable && !has_waited(c, c->changed_ms, d))
        return;
    if (decodable || (!c->has_sound_member && is_used(c->volume, d->record.id, ROLE_FULL))) {
        make_room(c, d);
        put_state(d, decodable && !c->current_decodable ? SHARD_SET_CURRENT : SHARD_SET_OLD);
    }
    d->replaces_users = !d->recodes && c->has_sound_member;
}

/* Whether an admitted holder is known to have no file, or a shard has no such holder.  An outage alone causes neither. */
static bool lacks_a_file(const struct shard_set_view *v)
{
    uint32_t files = 0;

    FOREACH_HOLDER (h, v)
        files += h->role == HOLDER_ADMITTED && !(h->heard && h->state == SHARD(GONE));
    return files == 0 || files < (uint32_t)v->record.data_shards + v->record.parity_shards;
}

/* An undo can make a shard set current again while its holders are still moving the files to their retention areas. */
bool shard_rules_restore(const struct shard_case *c)
{
    const struct shard_set_view *v = c->shards;

    return !(c->volume->set.flags & SET_IS_DELETED) && is_used(c->volume, v->record.id, ROLE_FULL) &&
           !shard_set_view_is_decodable(v) && lacks_a_file(v) && !c->has_sound_member;
}

/* A holder without a file may still get one from an encode, a rebuild or a repair that has not been cancelled yet, so the record
 * stays for a while.  It keeps all holders until it is erased, because they serve running downloads from their trash. */
static void judge_deleted(const struct shard_case *c, struct shard_decision *d)
{
    bool has_files = false;

    if (c->shards->count > FSM_HOLDERS_MAX)
        forget_released(c, d);
    FOREACH_HOLDER (h, c->shards) {
        if (h->role == HOLDER_OUTSIDE)
            put_holder(d, h, HOLDER_RELEASED);
        has_files |= may_have_file(h);
    }
    if (d->changes || has_files || !has_waited(c, c->changed_ms, d))
        return;
    d->record.count = 0;
    d->changes = true;
}

static void judge_unlisted(const struct shard_case *c, struct shard_decision *d)
{
    const struct set_view *s = c->volume;
    bool exists = s->set.generation != 0 && !(s->set.flags & SET_IS_DELETED);

    if (exists && is_used(s, d->record.id, ROLE_BACKFILLING)) {
        judge_used(c, d);
    } else if (d->record.flags & SHARD_SET_IS_DELETED) {
        judge_deleted(c, d);
    } else if (exists && c->begun && set_coding_find(&d->coding, SHARD_SET_NEXT) == 0) {
        put_state(d, SHARD_SET_NEXT);
    } else if (d->record.generation != 0 && shard_rules_is_unused(s, d->record.id)) {
        shard_rules_delete(&d->record, exists && (d->record.encoder | d->record.verifier) != 0 ? SHARD_SET_IS_UNUSED : 0);
        d->changes = true;
    }
}

static void check_retirement(const struct shard_case *c, const struct shard_decision *d)
{
    const struct set_coding *before = &c->volume->set.coding;
    enum shard_set_state from = c->shards->state, to = set_coding_state(&d->coding, d->record.id);

    if (d->changes && (d->record.flags & ~c->shards->record.flags & SHARD_SET_IS_DELETED))
        CHECK(from == SHARD_SET_UNLISTED && shard_rules_is_unused(c->volume, d->record.id));
    if (!d->recodes)
        return;
    if (from >= SHARD_SET_CURRENT && to != SHARD_SET_OLD) {
        CHECK(from == (to == SHARD_SET_CLOSED ? SHARD_SET_OLD : SHARD_SET_CLOSED));
        CHECK(shard_rules_is_unused(c->volume, d->record.id) && all_have_compared(c->volume));
    }
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++)
        if (before->ids[i] != 0 && set_coding_state(&d->coding, before->ids[i]) == SHARD_SET_UNLISTED)
            CHECK(!is_used(c->volume, before->ids[i], ROLE_BACKFILLING));
}

void shard_rules_judge(const struct shard_case *c, struct shard_decision *out)
{
    enum shard_set_state state = c->shards->state;

    *out = (struct shard_decision){.coding = c->volume->set.coding, .record = c->shards->record};
    if (state == SHARD_SET_UNLISTED)
        judge_unlisted(c, out);
    else if (state == SHARD_SET_NEXT)
        judge_next(c, out);
    else
        judge_holders(c, out);
    if (state >= SHARD_SET_OLD && !out->changes)
        judge_retirement(c, out);
    if (c->volume->set.flags & SET_IS_UNCONFIRMED)
        out->recodes = out->replaces_users = false;
    out->changes &= out->record.generation < UINT32_MAX;
    check_retirement(c, out);
    if (!out->changes)
        return;
    out->record.generation = (out->record.flags & SHARD_SET_IS_DELETED) && out->record.count == 0 ? 0 : out->record.generation + 1;
    CHECK(!out->recodes && shard_record_is_valid(&out->record));
}
