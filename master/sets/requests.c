/* The controller's public queries, and the changes that the planner and operators request. */
#include <string.h>

#include "master/sets/changes.h"
#include "master/sets/controller.h"
#include "master/sets/member_history.h"
#include "needle/check.h"
#include "needle/err.h"

void controller_watch(struct controller *k, const struct controller_watch *w)
{
    k->watch = *w;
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
    struct set_view s;
    int rc = location != 0 && location <= k->fsm->location_count ? get_idle_view(k, volume_id, &s) : DFS_ENOTFOUND;

    if (rc != 0)
        return rc;
    return can_take(soft_state_location(k, location)->owner, &s, location) ? ask(k, volume_id, location, rules_backfill)
                                                                           : DFS_EDENIED;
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

int controller_abandon(struct controller *k, uint32_t volume_id, uint32_t location)
{
    return ask(k, volume_id, location, rules_abandon);
}

int controller_accept(struct controller *k, uint32_t volume_id, uint32_t location)
{
    int rc = ask(k, volume_id, location, rules_accept);

    if (rc == 0)
        member_history_forget(k, volume_id, location);
    return rc;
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
