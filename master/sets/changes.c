/* Batches set changes into Raft entries.  A failed entry may still take effect, so it stays in flight, and its servers get no
 * lease, until the same entry has been committed.  Applying it twice changes nothing. */
#include "master/sets/changes.h"

#include <stdlib.h>

#include "master/raft/fsm_room.h"
#include "master/sets/updates.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define BATCH_SETS_MAX (SET_CHANGES_BYTES_MAX / SET_CHANGE_BYTES(0))
#define BATCH_MOVES_MAX 1024u

struct move {
    uint32_t volume_id, location;
    enum replica_role from, to;
    uint8_t cause;
};

struct batch {
    LIST_ENTRY(batch) entry;
    struct controller *controller; /* NULL: abandoned */
    enum entry_op op;
    bool proposed;
    struct codec changes;
    uint32_t count, move_count;
    uint32_t volume_ids[BATCH_SETS_MAX];
    struct move moves[BATCH_MOVES_MAX];
};

static void detach(struct batch *b)
{
    LIST_REMOVE(b, entry);
    b->controller->batch_count--;
    b->controller = NULL;
}

static void batch_free(struct batch *b)
{
    codec_release(&b->changes);
    free(b);
}

/* A line for each cause, not for each of a server's thousand volumes. */
static void log_moves(const struct batch *b)
{
    static const char *const texts[] = {
        [CAUSE_LOST] = "has left the replica set, because its server is offline",
        [CAUSE_STEPPED_DOWN] = "has stepped down, and left the replica set",
        [CAUSE_RETIRED] = "is not needed, and has left the replica set",
        [CAUSE_GIVEN_UP] = "is no longer expected back",
        [CAUSE_BACK] = "is back, and is catching up",
        [CAUSE_BROUGHT] = "was created by VolumeCopy",
        [CAUSE_PLANNED] = "is being backfilled",
        [CAUSE_BACKFILLED] = "is a full member",
        [CAUSE_ACCEPTED] = "is accepted as it is",
        [CAUSE_MOVED] = "has moved to another data directory",
        [CAUSE_CREATED_DEGRADED] = "belongs to a new volume that is under-replicated",
    };

    for (uint32_t cause = 0; cause < ARRAY_LEN(texts); cause++) {
        const struct move *first = NULL;
        uint32_t count = 0;

        for (const struct move *m = b->moves; m < b->moves + b->move_count; m++)
            if (m->cause == cause && !(cause == CAUSE_MOVED && m->to == ROLE_OUTSIDE) && count++ == 0)
                first = m;
        if (first == NULL || texts[cause] == NULL)
            continue;
        const char *url = b->controller->fsm->locations[first->location - 1].server;

        if (count == 1)
            log_info("volume %u at %s %s", first->volume_id, url, texts[cause]);
        else
            log_info("volume %u at %s %s; likewise %u more", first->volume_id, url, texts[cause], count - 1);
    }
}

static void end_move(struct controller *controller, const struct move *m)
{
    struct location_note *p = soft_state_location(controller, m->location);
    struct set_record set;

    if (m->from == ROLE_FULL && --p->outs == 0 && p->owner != NULL)
        updates_wake(p->owner);
    fsm_sets_find(&controller->fsm->sets, m->volume_id, &set);
    if (controller->watch.changed != NULL && set_record_role(&set, m->location) == m->to)
        controller->watch.changed(controller->watch.arg, m->volume_id, m->location, m->from, m->to, m->cause);
}

static void end_batch(struct batch *b)
{
    struct controller *controller = b->controller;

    log_moves(b);
    for (uint32_t i = 0; i < b->count; i++) {
        struct volume_note *v = id_table_find(&controller->volumes, b->volume_ids[i]);

        v->changing = false;
        soft_state_touch(controller, v->id);
    }
    for (uint32_t i = 0; i < b->move_count; i++)
        end_move(controller, &b->moves[i]);
    detach(b);
}

static void on_proposed(void *arg, int rc, const char *why)
{
    struct batch *b = arg;

    (void)why; /* the Raft cluster has logged it */
    b->proposed = false;
    if (rc == 0 && b->controller != NULL)
        end_batch(b);
    if (b->controller == NULL)
        batch_free(b);
}

static void propose(struct batch *b)
{
    struct entry e = {.op = b->op, .changes = codec_written(&b->changes)};

    b->proposed = raft_cluster_propose(b->controller->raft, &e, on_proposed, b) == 0;
}

static struct batch **open_batch(struct controller *controller, enum entry_op op)
{
    return &controller->open_batches[op == ENTRY_SHARD_SETS];
}

static void close_batch(struct batch **open)
{
    if (*open != NULL)
        propose(*open);
    *open = NULL;
}

void changes_propose(struct controller *controller)
{
    close_batch(open_batch(controller, ENTRY_SETS));
    close_batch(open_batch(controller, ENTRY_SHARD_SETS));
}

void changes_retry(struct controller *controller)
{
    changes_propose(controller);
    for (struct batch *b = LIST_FIRST(&controller->batches); b != NULL; b = LIST_NEXT(b, entry))
        if (!b->proposed)
            propose(b);
}

void changes_abandon(struct controller *controller)
{
    *open_batch(controller, ENTRY_SETS) = *open_batch(controller, ENTRY_SHARD_SETS) = NULL;
    for (struct batch *b = LIST_FIRST(&controller->batches), *next; b != NULL; b = next) {
        next = LIST_NEXT(b, entry);
        detach(b);
        if (!b->proposed)
            batch_free(b);
    }
}

void changes_verify(const struct controller *controller)
{
    uint32_t batches = 0, changes = 0, outs = 0;

    for (const struct batch *b = LIST_FIRST(&controller->batches); b != NULL; b = LIST_NEXT(b, entry), batches++) {
        for (uint32_t i = 0; i < b->count; i++, changes++) {
            const struct volume_note *v = id_table_find(&controller->volumes, b->volume_ids[i]);

            CHECK(v != NULL && v->changing);
        }
        for (const struct move *m = b->moves; m < b->moves + b->move_count; m++) {
            CHECK(m->from != ROLE_FULL || controller->location_notes[m->location - 1].outs > 0);
            outs += m->from == ROLE_FULL;
        }
    }
    for (const struct volume_note *v = id_table_next(&controller->volumes, 0); v != NULL;
         v = id_table_next(&controller->volumes, v->id))
        changes -= v->changing;
    for (uint32_t i = 0; i < controller->location_count; i++)
        outs -= controller->location_notes[i].outs;
    CHECK(batches == controller->batch_count && batches <= CHANGES_BATCHES_MAX && changes == 0 && outs == 0);
}

/* Makes sure that the open batch of that kind has room for any one change. */
static int make_room(struct controller *controller, enum entry_op op)
{
    size_t most = op == ENTRY_SETS ? SET_CHANGE_BYTES(FSM_MEMBERS_MAX) + SET_CODING_BYTES : SHARD_CHANGE_BYTES(FSM_HOLDERS_MAX);
    struct batch *b = *open_batch(controller, op);

    if (b != NULL && b->changes.n + most <= SET_CHANGES_BYTES_MAX && b->move_count + 2 * FSM_MEMBERS_MAX <= BATCH_MOVES_MAX)
        return 0;
    close_batch(open_batch(controller, op));
    if (controller->batch_count >= CHANGES_BATCHES_MAX)
        return DFS_EBUSY;
    b = calloc(1, sizeof *b);
    if (b == NULL || (b->changes.out = malloc(SET_CHANGES_BYTES_MAX)) == NULL) {
        free(b);
        return DFS_ENOMEM;
    }
    b->changes.cap = SET_CHANGES_BYTES_MAX;
    b->controller = controller;
    LIST_INSERT_HEAD(&controller->batches, b, entry);
    controller->batch_count++;
    b->op = op;
    *open_batch(controller, op) = b;
    return 0;
}

static void add_move(struct batch *b, const struct set_view *s, const struct decision *decision, uint32_t location)
{
    const struct replica_view *replica = set_view_replica(s, location);
    struct move m = {s->set.volume_id, location, (uint8_t)set_record_role(&s->set, location),
                     (uint8_t)set_record_role(&decision->set, location), CAUSE_DISCOVERED};

    if (replica != NULL && decision->causes[replica - s->replicas] == CAUSE_CREATED_DEGRADED)
        m.from = ROLE_OUTSIDE; /* even if an unmanaged set has counted it meanwhile */
    if (m.from == m.to)
        return;
    m.cause = replica != NULL            ? decision->causes[replica - s->replicas]
              : m.to == ROLE_BACKFILLING ? CAUSE_PLANNED
                                         : CAUSE_DISCOVERED;
    if (decision->follows_move)
        m.cause = CAUSE_MOVED;
    soft_state_location(b->controller, location)->outs += m.from == ROLE_FULL;
    b->moves[b->move_count++] = m;
}

static int reject_for_room(uint32_t volume_id, const char *kind, uint32_t limit_bytes)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, 60000, &more))
        log_error("the Raft log has no room for the %s set of volume %u: the sets take %u MiB", kind, volume_id, limit_bytes >> 20);
    return DFS_ENOSPC;
}

/* Enters the volume in the open batch of that kind, to which the caller then appends the change. */
static int begin_change(struct controller *controller, enum entry_op op, uint32_t volume_id, struct batch **out)
{
    int rc = make_room(controller, op);
    struct volume_note *note = rc == 0 ? soft_state_volume(controller, volume_id) : NULL;

    if (note == NULL)
        return rc != 0 ? rc : DFS_ENOMEM;
    CHECK(controller->rules && !note->changing);
    note->changing = true;
    *out = *open_batch(controller, op);
    (*out)->volume_ids[(*out)->count++] = volume_id;
    soft_state_wake(controller);
    return 0;
}

int changes_add(struct controller *controller, const struct set_view *s, const struct decision *decision)
{
    struct set_record set = decision->set;
    struct batch *b;

    CHECK(decision->changes);
    if (!fsm_admits_set(&controller->fsm->sets, &s->set, &set))
        return reject_for_room(set.volume_id, "replica", FSM_SETS_BYTES_MAX);
    int rc = begin_change(controller, ENTRY_SETS, set.volume_id, &b);

    if (rc != 0)
        return rc;
    set_change_code(&b->changes, &(uint32_t){s->set.generation}, &set);
    for (uint32_t i = 0; i < s->set.count; i++)
        add_move(b, s, decision, s->set.members[i].location);
    for (uint32_t i = 0; i < set.count; i++)
        if (set_record_role(&s->set, set.members[i].location) == ROLE_OUTSIDE)
            add_move(b, s, decision, set.members[i].location);
    return 0;
}

int changes_add_shard_set(struct controller *controller, const struct shard_record *after)
{
    struct shard_record before, record = *after;
    struct set_record set;
    struct batch *b;

    fsm_sets_find(&controller->fsm->sets, record.volume_id, &set);
    if (record.flags & SHARD_SET_IS_DELETED)
        CHECK((set.flags & SET_IS_DELETED) || set_coding_state(&set.coding, record.id) == SHARD_SET_UNLISTED);
    fsm_shards_find(&controller->fsm->shards, record.volume_id, record.id, &before);
    if (!fsm_admits_shard_set(&controller->fsm->shards, &before, &record))
        return reject_for_room(record.volume_id, "shard", FSM_SHARDS_BYTES_MAX);
    int rc = begin_change(controller, ENTRY_SHARD_SETS, record.volume_id, &b);

    if (rc == 0)
        shard_change_code(&b->changes, &before.generation, &record);
    return rc;
}
