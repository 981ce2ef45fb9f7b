/* The controller's public queries, and the changes that the planner and operators request. */
#include <string.h>

#include "master/sets/changes.h"
#include "master/sets/controller.h"
#include "master/sets/member_history.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

void controller_note_unavailable(struct controller *controller, const struct unavailable_volumes *list)
{
    controller->unavailable = *list;
    controller->unavailable_epoch = controller->leader_epoch;
}

void controller_watch(struct controller *controller, const struct controller_watch *w)
{
    controller->watch = *w;
}

void controller_watch_live(struct controller *controller, void (*on_live)(void *arg), void *arg)
{
    controller->on_live = on_live;
    controller->on_live_arg = arg;
}

bool controller_is_active(const struct controller *controller)
{
    return controller->rules;
}

bool controller_is_idle(const struct controller *controller)
{
    return !controller->unbound && controller->touched.count == 0 && controller->batch_count == 0;
}

uint32_t controller_location(struct controller *controller, const struct data_node *n, uint32_t dir)
{
    return controller->rules && n->session != NULL && dir < n->session->location_count ? n->session->locations[dir] : 0;
}

uint64_t controller_background_bytes_per_s(const struct data_node *n)
{
    return n->session != NULL ? n->session->background_bytes_per_s : 0;
}

static int get_idle_view(struct controller *controller, uint32_t volume_id, struct set_view *s)
{
    CHECK(controller->rules);
    return !set_view_get(controller, volume_id, s) ? DFS_ENOTFOUND : s->changing ? DFS_EBUSY : 0;
}

static int ask(struct controller *controller, uint32_t volume_id, uint32_t location,
               int (*rule)(const struct set_view *s, uint32_t location, struct decision *out))
{
    struct set_view s;
    struct decision decision;
    int rc = get_idle_view(controller, volume_id, &s);

    if (rc == 0)
        rc = rule(&s, location, &decision);
    return rc == 0 && decision.changes ? changes_add(controller, &s, &decision) : rc;
}

/* A server can have only one replica of a volume, in whichever directory.  If it is back without a member's directory, that member
 * must go OUT first, or the server would receive writes for two members. */
static bool can_take(const struct session *session, const struct set_view *s, uint32_t location)
{
    if (session == NULL || !controller_sees_live(session->node) ||
        rejected_replicas_find(&session->node->rejected, s->set.volume_id) != NULL)
        return false;
    FOREACH_REPLICA (replica, s) {
        if (replica->node == session->node && replica->location != location &&
            (replica->role != ROLE_EXPECTED || !replica->missing))
            return false;
        if (replica->dir_gone && replica->role <= ROLE_BACKFILLING && !(s->set.flags & SET_IS_UNMANAGED) &&
            strcmp(replica->url, session->node->url) == 0)
            return false;
    }
    return true;
}

int controller_backfill(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    return controller_replace(controller, volume_id, 0, location);
}

int controller_replace(struct controller *controller, uint32_t volume_id, uint32_t from, uint32_t location)
{
    struct set_view s;
    struct decision decision;
    int rc =
        location != 0 && location <= controller->fsm->location_count ? get_idle_view(controller, volume_id, &s) : DFS_ENOTFOUND;

    if (rc == 0)
        rc = can_take(soft_state_location(controller, location)->owner, &s, location) ? rules_replace(&s, from, location, &decision)
                                                                                      : DFS_EDENIED;
    return rc == 0 && decision.changes ? changes_add(controller, &s, &decision) : rc;
}

int controller_retire(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    int rc = ask(controller, volume_id, location, rules_retire);
    const struct session *session = rc == 0 ? soft_state_location(controller, location)->owner : NULL;
    struct replica_note *note = session != NULL ? soft_state_find(session, volume_id) : NULL;

    if (note != NULL && !note->retiring) {
        note->retiring = true;
        soft_state_touch(controller, volume_id);
    }
    return rc;
}

/* The ids start from the clock, because the server may remember one from an earlier leader. */
static void request_move_order(struct controller *controller, struct replica_note *note, DfsPb__OrderKind kind, uint32_t to)
{
    if (controller->last_move_id == 0)
        controller->last_move_id = (uint32_t)(clock_wall_ns() >> 10);
    note->move_id = ++controller->last_move_id;
    note->move_to = to;
    note->move_order = (uint8_t)kind;
    note->order = DFS_PB__ORDER_KIND__ORDER_NONE; /* an order of the same kind is sent again */
    soft_state_touch(controller, note->volume_id);
}

int controller_move(struct controller *controller, uint32_t volume_id, uint32_t from, uint32_t to)
{
    struct set_view s;
    const struct replica_view *replica = set_view_get(controller, volume_id, &s) ? set_view_replica(&s, from) : NULL;

    if (replica == NULL || to == 0 || to > controller->fsm->location_count)
        return DFS_ENOTFOUND;
    if (replica->move == MOVE_RUNNING)
        return replica->move_to == to ? 0 : DFS_EBUSY;
    if (replica_report_says_switched(replica->report)) /* its server has yet to learn that the last move has ended */
        return DFS_EBUSY;
    if (replica->heard && (to == from || soft_state_location(controller, to)->owner != replica->node->session))
        return DFS_EINVAL;
    int rc = ask(controller, volume_id, from, rules_move);

    if (rc == 0)
        request_move_order(controller, soft_state_find(replica->node->session, volume_id), DFS_PB__ORDER_KIND__ORDER_MOVE, to);
    return rc;
}

int controller_cancel_move(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    struct set_view s;
    const struct replica_view *replica = set_view_get(controller, volume_id, &s) ? set_view_replica(&s, location) : NULL;

    if (replica == NULL)
        return DFS_ENOTFOUND;
    if (replica->move != MOVE_NONE && replica->move_order != DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE)
        request_move_order(controller, soft_state_find(replica->node->session, volume_id), DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE,
                           0);
    return 0;
}

int controller_abandon(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    return ask(controller, volume_id, location, rules_abandon);
}

void controller_accept_loss(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    const struct session *session = soft_state_location(controller, location)->owner;
    struct replica_note *note = session != NULL ? soft_state_find(session, volume_id) : NULL;

    if (note == NULL || !note->report.lacks_writes)
        return;
    note->loss_order = DFS_PB__ORDER_KIND__ORDER_ACCEPT_LOSS;
    soft_state_touch(controller, volume_id);
}

int controller_accept(struct controller *controller, uint32_t volume_id, uint32_t location)
{
    int rc = ask(controller, volume_id, location, rules_accept);

    if (rc != 0)
        return rc;
    member_history_forget(controller, volume_id, location);
    controller_accept_loss(controller, volume_id, location);
    return 0;
}

int controller_write_off(struct controller *controller, uint32_t volume_id)
{
    struct set_view s;
    struct decision decision;
    int rc = get_idle_view(controller, volume_id, &s);

    if (rc == 0)
        rc = rules_write_off(&s, &decision);
    return rc == 0 && decision.changes ? changes_add(controller, &s, &decision) : rc;
}
