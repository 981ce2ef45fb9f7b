/* Proposes and removes the pins of volumes. */
#include "master/repair/pins.h"

#define PROPOSE_AGAIN_MS 2000u
#define SWEPT_PER_ROUND  64u

static const struct id_table *pins_of(const struct repair *r)
{
    return &raft_cluster_fsm(r->deps.raft)->balance.pins;
}

static void propose(struct repair *r, uint32_t volume_id, uint32_t location)
{
    struct entry e = ENTRY_BALANCE(BALANCE_FIELD_PIN, balance_pin_value(volume_id, location));

    (void)raft_cluster_propose(r->deps.raft, &e, NULL, NULL);
}

bool pins_have(const struct repair *r, uint32_t volume_id)
{
    return id_table_find(pins_of(r), volume_id) != NULL;
}

void pins_add(struct repair *r, struct work_item *item, uint32_t location)
{
    const struct fsm_pin *pin = id_table_find(pins_of(r), item->volume_id);
    bool is_due = pin != NULL ? pin->location != location : pins_of(r)->count < FSM_PINS_MAX;

    if (!is_due || location == 0 || planner_now_ms(r) < item->pin_again_ms)
        return;
    item->pin_again_ms = planner_now_ms(r) + PROPOSE_AGAIN_MS;
    propose(r, item->volume_id, location);
}

/* A volume in the work queue may still be on its way. */
static bool is_obsolete(const struct repair *r, const struct fsm_pin *pin)
{
    struct set_record set;

    if (!fsm_sets_find(&raft_cluster_fsm(r->deps.raft)->sets, pin->volume_id, &set) || (set.flags & SET_IS_DELETED) != 0)
        return true;
    return id_table_find(&r->work_items, pin->volume_id) == NULL && set_record_role(&set, pin->location) == ROLE_OUTSIDE;
}

void pins_sweep(struct repair *r)
{
    for (uint32_t i = 0; i < SWEPT_PER_ROUND; i++) {
        const struct fsm_pin *pin = id_table_next(pins_of(r), r->pin_cursor);

        r->pin_cursor = pin != NULL ? pin->volume_id : 0;
        if (pin == NULL)
            return;
        if (is_obsolete(r, pin))
            propose(r, pin->volume_id, 0);
    }
}
