/* Tracks each member's generation and watermark, to detect a replica that was restored from a backup. */
#include "master/sets/member_history.h"

/* A watermark reaches the disk with the next checkpoint, a minute later, and the previous one may be a month older.  So a backup
 * is told from a crash by how long the server has had a watermark, not by how far it has fallen back. */
#define SAVED_AFTER_MS 300000u

struct watermark {
    uint64_t ns, heard_ms;
};

struct member_history {
    uint32_t volume_id, generation;
    uint64_t saved_ns;
    struct watermark next, last; /* the oldest that may not be saved yet, and the newest */
    bool regressed;              /* sticky: it is then sent the newest set, and a sole member agrees with itself */
    bool was_stopped;            /* in this generation, and stayed a member */
};

static void follow_watermarks(struct member_history *p, struct watermark now)
{
    if (now.ns < p->last.ns) /* those were lost */
        p->next = p->last = now;
    if (now.heard_ms >= p->next.heard_ms + SAVED_AFTER_MS) {
        uint64_t durable_ns = now.heard_ms >= p->last.heard_ms + SAVED_AFTER_MS ? p->last.ns : p->next.ns;

        if (durable_ns > p->saved_ns)
            p->saved_ns = durable_ns;
        p->next = now;
    }
    if (now.ns > p->last.ns)
        p->last = now;
}

void member_history_note(struct replica_note *note)
{
    const struct session *session = note->session;
    const struct replica_report *r = &note->report;
    struct controller *controller = session->controller;
    bool intact = r->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY;
    struct set_record set;
    struct member_history *p;

    note->known_good &= intact || r->state == DFS_PB__REPLICA_STATE__REPLICA_INCONSISTENT;
    if (!controller->rules || note->dir >= session->location_count || !fsm_sets_find(&controller->fsm->sets, note->volume_id, &set))
        return;
    if ((set.flags & (SET_IS_UNMANAGED | SET_IS_DELETED)) || set_record_role(&set, session->locations[note->dir]) != ROLE_FULL) {
        member_history_forget(controller, note->volume_id, session->locations[note->dir]);
        return;
    }
    p = id_table_get(&soft_state_location(controller, session->locations[note->dir])->histories, note->volume_id, sizeof *p);
    if (p == NULL)
        return;
    p->regressed |= (r->generation != 0 && r->generation < p->generation) || (intact && r->agreed_ns < p->saved_ns);
    p->was_stopped &= r->generation == p->generation;
    p->generation = r->generation;
    if (intact && r->generation == set.generation && set_record_count(&set, ROLE_FULL) > 1) { /* compared with its peers */
        p->regressed = false;
        p->saved_ns = min_u64(p->saved_ns, r->agreed_ns);
    }
    follow_watermarks(p, (struct watermark){r->agreed_ns, session->heartbeat_ms});
}

void member_history_mark_known_good(struct set_view *s)
{
    if (set_record_count(&s->set, ROLE_FULL) < s->set.count)
        return;
    FOREACH_REPLICA (replica, s) {
        if (replica->role == ROLE_FULL && replica->reported && replica->report->state == DFS_PB__REPLICA_STATE__REPLICA_HEALTHY &&
            replica->report->generation == s->set.generation) {
            soft_state_find(replica->node->session, s->set.volume_id)->known_good = true;
            s->unverified = false;
        }
    }
}

bool member_history_regressed(struct controller *controller, uint32_t volume_id, const struct replica_view *replica)
{
    const struct member_history *p = id_table_find(&soft_state_location(controller, replica->location)->histories, volume_id);

    return p != NULL && replica->reported &&
           (p->regressed || (replica->replica != NULL && replica->report->agreed_ns < p->saved_ns));
}

void member_history_note_stop(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    struct member_history *p = id_table_find(&soft_state_location(controller, location)->histories, volume_id);

    if (p != NULL)
        p->was_stopped = true;
}

bool member_history_was_stopped(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    const struct member_history *p = id_table_find(&soft_state_location(controller, location)->histories, volume_id);

    return p != NULL && p->was_stopped;
}

void member_history_forget(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    struct id_table *histories = &soft_state_location(controller, location)->histories;

    if (id_table_find(histories, volume_id) != NULL)
        id_table_remove(histories, volume_id);
}
