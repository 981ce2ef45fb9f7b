/* Batches set changes into Raft entries.  A failed entry may still take effect, so it stays in flight, and its servers get no
 * lease, until the same entry has been committed.  Applying it twice changes nothing. */
#include "master/sets/changes.h"

#include <stdlib.h>

#include "master/sets/updates.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define BATCH_SETS_MAX (SET_CHANGES_BYTES_MAX / SET_CHANGE_BYTES(0))
#define BATCH_MOVES_MAX 1024u

struct move {
    uint32_t volume_id, location;
    uint8_t from, to; /* enum replica_role */
    uint8_t cause;
};

struct batch {
    LIST_ENTRY(batch) entry;
    struct controller *controller; /* NULL: abandoned */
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

static void end_move(struct controller *k, const struct move *m)
{
    struct location_note *p = soft_state_location(k, m->location);
    struct set_record set;

    if (m->from == ROLE_FULL && --p->outs == 0 && p->owner != NULL)
        updates_wake(p->owner);
    fsm_sets_find(&k->fsm->sets, m->volume_id, &set);
    if (k->watch.changed != NULL && set_record_role(&set, m->location) == m->to)
        k->watch.changed(k->watch.arg, m->volume_id, m->location, m->from, m->to, m->cause);
}

static void end_batch(struct batch *b)
{
    struct controller *k = b->controller;

    log_moves(b);
    for (uint32_t i = 0; i < b->count; i++) {
        struct volume_note *v = id_table_find(&k->volumes, b->volume_ids[i]);

        v->changing = false;
        soft_state_touch(k, v->id);
    }
    for (uint32_t i = 0; i < b->move_count; i++)
        end_move(k, &b->moves[i]);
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
    struct entry e = {.op = ENTRY_SETS, .changes = codec_written(&b->changes)};

    b->proposed = raft_cluster_propose(b->controller->raft, &e, on_proposed, b) == 0;
}

void changes_propose(struct controller *k)
{
    if (k->batch != NULL)
        propose(k->batch);
    k->batch = NULL;
}

void changes_retry(struct controller *k)
{
    changes_propose(k);
    for (struct batch *b = LIST_FIRST(&k->batches); b != NULL; b = LIST_NEXT(b, entry))
        if (!b->proposed)
            propose(b);
}

void changes_abandon(struct controller *k)
{
    k->batch = NULL;
    for (struct batch *b = LIST_FIRST(&k->batches), *next; b != NULL; b = next) {
        next = LIST_NEXT(b, entry);
        detach(b);
        if (!b->proposed)
            batch_free(b);
    }
}

/* Makes sure that k->batch has room for any one change. */
static int make_room(struct controller *k)
{
    struct batch *b = k->batch;

    if (b != NULL && b->changes.n + SET_CHANGE_BYTES(FSM_MEMBERS_MAX) + SET_CODING_BYTES <= SET_CHANGES_BYTES_MAX &&
        b->move_count + 2 * FSM_MEMBERS_MAX <= BATCH_MOVES_MAX)
        return 0;
    changes_propose(k);
    if (k->batch_count >= CHANGES_BATCHES_MAX)
        return DFS_EBUSY;
    b = calloc(1, sizeof *b);
    if (b == NULL || (b->changes.out = malloc(SET_CHANGES_BYTES_MAX)) == NULL) {
        free(b);
        return DFS_ENOMEM;
    }
    b->changes.cap = SET_CHANGES_BYTES_MAX;
    b->controller = k;
    LIST_INSERT_HEAD(&k->batches, b, entry);
    k->batch_count++;
    k->batch = b;
    return 0;
}

static void add_move(struct batch *b, const struct set_view *s, const struct decision *v, uint32_t location)
{
    const struct replica_view *c = set_view_replica(s, location);
    struct move m = {s->set.volume_id, location, (uint8_t)set_record_role(&s->set, location),
                     (uint8_t)set_record_role(&v->set, location), CAUSE_DISCOVERED};

    if (m.from == m.to)
        return;
    m.cause = c != NULL ? v->causes[c - s->replicas] : m.to == ROLE_BACKFILLING ? CAUSE_PLANNED : CAUSE_DISCOVERED;
    if (v->follows_move)
        m.cause = CAUSE_MOVED;
    soft_state_location(b->controller, location)->outs += m.from == ROLE_FULL;
    b->moves[b->move_count++] = m;
}

static int reject_for_room(uint32_t volume_id)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, 60000, &more))
        log_error("the Raft log has no room for the replica set of volume %u: the sets take %u MiB", volume_id,
                  FSM_SETS_BYTES_MAX >> 20);
    return DFS_ENOSPC;
}

int changes_add(struct controller *k, const struct set_view *s, const struct decision *v)
{
    struct set_record set = v->set;
    struct volume_note *note;
    int rc = fsm_sets_have_room(&k->fsm->sets, &s->set, &set) ? make_room(k) : reject_for_room(set.volume_id);

    CHECK(k->rules && v->changes && !s->changing);
    if (rc != 0)
        return rc;
    note = soft_state_volume(k, set.volume_id);
    if (note == NULL)
        return DFS_ENOMEM;
    note->changing = true;
    set_change_code(&k->batch->changes, &(uint32_t){s->set.generation}, &set);
    k->batch->volume_ids[k->batch->count++] = set.volume_id;
    for (uint32_t i = 0; i < s->set.count; i++)
        add_move(k->batch, s, v, s->set.members[i].location);
    for (uint32_t i = 0; i < set.count; i++)
        if (set_record_role(&s->set, set.members[i].location) == ROLE_OUTSIDE)
            add_move(k->batch, s, v, set.members[i].location);
    soft_state_wake(k);
    return 0;
}
