/* The controller's public queries, and the changes that the planner and operators request. */
#include <string.h>

#include "master/sets/changes.h"
#include "master/sets/controller.h"
#include "master/sets/member_history.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

void controller_note_unavailable(struct controller *k, const struct unavailable_volumes *list)
{
    k->unavailable = *list;
    k->unavailable_epoch = k->leader_epoch;
}

void controller_watch(struct controller *k, const struct controller_watch *w)
{
    k->watch = *w;
}

void controller_watch_live(struct controller *k, void (*on_live)(void *arg), void *arg)
{
    k->on_live = on_live;
    k->on_live_arg = arg;
}

bool controller_is_active(const struct controller *k)
{
    return k->rules;
}

bool controller_is_idle(const struct controller *k)
{
    return !k->unbound && k->touched.count == 0 && k->batch_count == 0;
}

uint32_t controller_location(struct controller *k, const struct data_node *n, uint32_t dir)
{
    return k->rules && n->session != NULL && dir < n->session->location_count ? n->session->locations[dir] : 0;
}

uint64_t controller_background_bytes_per_s(const struct data_node *n)
{
    return n->session != NULL ? n->session->background_bytes_per_s : 0;
}

static int get_idle_view(struct controller *k, uint32_t volume_id, struct set_view *s)
{
    CHECK(k->rules);
    return !set_view_get(k, volume_id, s) ? DFS_ENOTFOUND : s->changing ? DFS_EBUSY : 0;
}

static int ask(struct controller *k, uint32_t volume_id, uint32_t location,
               int (*rule)(const struct set_view *s, uint32_t location, struct decision *out))
{
    struct set_view s;
    struct decision v;
    int rc = get_idle_view(k, volume_id, &s);

    if (rc == 0)
        rc = rule(&s, location, &v);
    return rc == 0 && v.changes ? changes_add(k, &s, &v) : rc;
}

/* A server can have only one replica of a volume, in whichever directory.  If it is back without a member's directory, that member
 * must go OUT first, or the server would receive writes for two members. */
static bool can_take(const struct session *a, const struct set_view *s, uint32_t location)
{
    if (a == NULL || !controller_sees_live(a->node) || rejected_replicas_find(&a->node->rejected, s->set.volume_id) != NULL)
        return false;
    FOREACH_REPLICA (c, s) {
        if (c->node == a->node && c->location != location && (c->role != ROLE_EXPECTED || !c->missing))
            return false;
        if (c->dir_gone && c->role <= ROLE_BACKFILLING && !(s->set.flags & SET_IS_UNMANAGED) && strcmp(c->url, a->node->url) == 0)
            return false;
    }
    return true;
}

int controller_backfill(struct controller *k, uint32_t volume_id, uint32_t location)
{
    return controller_replace(k, volume_id, 0, location);
}

int controller_replace(struct controller *k, uint32_t volume_id, uint32_t from, uint32_t location)
{
    struct set_view s;
    struct decision v;
    int rc = location != 0 && location <= k->fsm->location_count ? get_idle_view(k, volume_id, &s) : DFS_ENOTFOUND;

    if (rc == 0)
        rc = can_take(soft_state_location(k, location)->owner, &s, location) ? rules_replace(&s, from, location, &v) : DFS_EDENIED;
    return rc == 0 && v.changes ? changes_add(k, &s, &v) : rc;
}

int controller_retire(struct controller *k, uint32_t volume_id, uint32_t location)
{
    int rc = ask(k, volume_id, location, rules_retire);
    const struct session *a = rc == 0 ? soft_state_location(k, location)->owner : NULL;
    struct replica_note *c = a != NULL ? soft_state_find(a, volume_id) : NULL;

    if (c != NULL && !c->retiring) {
        c->retiring = true;
        soft_state_touch(k, volume_id);
    }
    return rc;
}

/* The ids start from the clock, because the server may remember one from an earlier leader. */
static void request_move_order(struct controller *k, struct replica_note *c, DfsPb__OrderKind kind, uint32_t to)
{
    if (k->last_move_id == 0)
        k->last_move_id = (uint32_t)(clock_wall_ns() >> 10);
    c->move_id = ++k->last_move_id;
    c->move_to = to;
    c->move_order = (uint8_t)kind;
    c->order = DFS_PB__ORDER_KIND__ORDER_NONE; /* an order of the same kind is sent again */
    soft_state_touch(k, c->volume_id);
}

int controller_move(struct controller *k, uint32_t volume_id, uint32_t from, uint32_t to)
{
    struct set_view s;
    const struct replica_view *c = set_view_get(k, volume_id, &s) ? set_view_replica(&s, from) : NULL;

    if (c == NULL || to == 0 || to > k->fsm->location_count)
        return DFS_ENOTFOUND;
    if (c->move == MOVE_RUNNING)
        return c->move_to == to ? 0 : DFS_EBUSY;
    if (replica_report_says_switched(c->report)) /* its server has yet to learn that the last move has ended */
        return DFS_EBUSY;
    if (c->heard && (to == from || soft_state_location(k, to)->owner != c->node->session))
        return DFS_EINVAL;
    int rc = ask(k, volume_id, from, rules_move);

    if (rc == 0)
        request_move_order(k, soft_state_find(c->node->session, volume_id), DFS_PB__ORDER_KIND__ORDER_MOVE, to);
    return rc;
}

int controller_cancel_move(struct controller *k, uint32_t volume_id, uint32_t location)
{
    struct set_view s;
    const struct replica_view *c = set_view_get(k, volume_id, &s) ? set_view_replica(&s, location) : NULL;

    if (c == NULL)
        return DFS_ENOTFOUND;
    if (c->move != MOVE_NONE && c->move_order != DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE)
        request_move_order(k, soft_state_find(c->node->session, volume_id), DFS_PB__ORDER_KIND__ORDER_CANCEL_MOVE, 0);
    return 0;
}

int controller_abandon(struct controller *k, uint32_t volume_id, uint32_t location)
{
    return ask(k, volume_id, location, rules_abandon);
}

void controller_accept_loss(struct controller *k, uint32_t volume_id, uint32_t location)
{
    const struct session *a = soft_state_location(k, location)->owner;
    struct replica_note *c = a != NULL ? soft_state_find(a, volume_id) : NULL;

    if (c == NULL || !c->report.lacks_writes)
        return;
    c->loss_order = DFS_PB__ORDER_KIND__ORDER_ACCEPT_LOSS;
    soft_state_touch(k, volume_id);
}

int controller_accept(struct controller *k, uint32_t volume_id, uint32_t location)
{
    int rc = ask(k, volume_id, location, rules_accept);

    if (rc != 0)
        return rc;
    member_history_forget(k, volume_id, location);
    controller_accept_loss(k, volume_id, location);
    return 0;
}

int controller_write_off(struct controller *k, uint32_t volume_id)
{
    struct set_view s;
    struct decision v;
    int rc = get_idle_view(k, volume_id, &s);

    if (rc == 0)
        rc = rules_write_off(&s, &v);
    return rc == 0 && v.changes ? changes_add(k, &s, &v) : rc;
}
