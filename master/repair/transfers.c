/* Counts and admits transfers, by disk and by server. */
#include "master/repair/transfers.h"

#include "master/sets/controller.h"

uint32_t transfers_server_limit(const struct data_node *n)
{
    return n->keeps_sets ? SERVER_TRANSFERS_MAX : DISK_TRANSFERS_MAX;
}

bool transfers_may_enter(const struct repair_node *node, uint32_t dir)
{
    if (dir == DIR_NONE)
        return node->now.in < DISK_TRANSFERS_MAX;
    return node->now.in < transfers_server_limit(node->node) && repair_node_load(node, dir).in < DISK_TRANSFERS_MAX;
}

/* ---- sources ---- */

static bool may_send(const struct replica_view *replica, unsigned urgency)
{
    const struct repair_node *node = replica->node->repair_node;
    struct disk_load load = repair_node_load(node, replica->dir);
    uint32_t kept = load.kept_for != 0 && load.kept_for < urgency;

    return node->now.out < transfers_server_limit(replica->node) && load.out + kept < DISK_TRANSFERS_MAX;
}

bool transfers_have_source(const struct condition *condition, unsigned urgency)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && may_send(replica, urgency))
            return true;
    return false;
}

static bool all_may_send(const struct condition *condition, unsigned urgency)
{
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica) && !may_send(replica, urgency))
            return false;
    return true;
}

/* A transfer waits for a busy source rather than take one with a higher value.  A drained disk may be failing. */
static unsigned drawback(const struct replica_view *replica, const struct data_node *target)
{
    bool is_doubtful = replica->report->state != DFS_PB__REPLICA_STATE__REPLICA_HEALTHY || replica->report->corrupt > 0 ||
                       replica->report->disk_failed || replica->disk_draining || replica->node->is_slow;

    return 2u * !placement_same_data_center(replica->node, target) + is_doubtful;
}

static bool is_less_busy(const struct replica_view *a, const struct replica_view *b)
{
    const struct repair_node *x = a->node->repair_node, *y = b->node->repair_node;
    struct disk_load on_a = repair_node_load(x, a->dir), on_b = repair_node_load(y, b->dir);

    if (on_a.in + on_a.out != on_b.in + on_b.out)
        return on_a.in + on_a.out < on_b.in + on_b.out;
    return x->now.out < y->now.out;
}

/* NULL if all suitable members are busy. */
static const struct replica_view *choose_source(const struct condition *condition, const struct data_node *target, unsigned urgency)
{
    const struct replica_view *best = NULL;
    uint64_t least = UINT64_MAX;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica))
            least = min_u64(least, drawback(replica, target));
    FOREACH_REPLICA (view, &condition->set_view) {
        if (!replica_serves(view) || drawback(view, target) != least || !may_send(view, urgency))
            continue;
        if (best == NULL || is_less_busy(view, best))
            best = view;
    }
    return best;
}

/* Otherwise less urgent volumes could take the source and the target in turns, and both would never be free. */
static void keep_source(const struct replica_view *replica, unsigned urgency)
{
    struct disk_load *load = repair_node_edit_load(replica->node->repair_node, replica->dir);

    if (load != NULL && load->kept_for == 0)
        load->kept_for = (uint8_t)urgency;
}

bool transfer_admit(const struct condition *condition, unsigned urgency, struct transfer *t)
{
    bool may_enter = transfers_may_enter(t->target->repair_node, t->dir);

    t->source = 0;
    if (t->dir == DIR_NONE || !t->target->keeps_sets)
        return may_enter && all_may_send(condition, urgency);
    const struct replica_view *source = choose_source(condition, t->target, urgency);

    if (source == NULL)
        return false;
    if (!may_enter)
        keep_source(source, urgency);
    t->source = source->location;
    return may_enter;
}

/* ---- counting ---- */

struct transfer transfer_of(const struct condition *condition, const struct replica_view *replica, uint32_t advised)
{
    const struct set_record *set = &condition->set_view.set;
    struct transfer t = {replica->node, replica->dir, replica->node->keeps_sets ? advised : 0};
    uint32_t position = 0;

    for (uint32_t i = 0; i < set->count && replica->report->generation == set->generation; i++) {
        if (set->members[i].role != ROLE_FULL)
            continue;
        position++;
        if (position == replica->report->source)
            t.source = set->members[i].location;
    }
    return t;
}

static void book_target(const struct condition *condition, const struct transfer *t, uint64_t done_bytes)
{
    const struct replica_view *there = condition_replica_at(condition, t->target);
    const struct replica *reported = there != NULL ? there->replica : NULL;
    uint64_t bytes = condition->bytes - (reported != NULL ? min_u64(replica_weight(reported), condition->bytes) : 0);
    struct repair_node *node = t->target->repair_node;
    struct disk_load *load = repair_node_edit_load(node, t->dir);

    node->now.in++;
    node->now.done_bytes += done_bytes;
    promises_add(&node->now.promised, condition_disk_type(condition), (int64_t)bytes, reported == NULL);
    if (load == NULL)
        return;
    promises_add(&node->now.placed, condition_disk_type(condition), (int64_t)bytes, 0);
    load->in++;
    load->promised_bytes += bytes;
    node->dirs[t->dir].now.promised_slots += reported == NULL;
}

static void book_source(const struct replica_view *replica)
{
    struct disk_load *load = repair_node_edit_load(replica->node->repair_node, replica->dir);

    replica->node->repair_node->now.out++;
    if (load != NULL)
        load->out++;
}

void transfer_book(const struct condition *condition, const struct transfer *t, uint64_t done_bytes)
{
    const struct replica_view *source = t->source != 0 ? set_view_replica(&condition->set_view, t->source) : NULL;

    book_target(condition, t, done_bytes);
    if (source != NULL && replica_serves(source)) {
        book_source(source);
        return;
    }
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica_serves(replica))
            book_source(replica);
}
