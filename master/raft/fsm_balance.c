/* Applies the entries about balancing. */
#include "master/raft/fsm_balance.h"

#include "needle/err.h"

static int put_pin(struct id_table *pins, uint32_t volume_id, uint32_t location)
{
    if (volume_id == 0) {
        if (location == 0)
            id_table_release(pins);
        return 0;
    }
    if (id_table_find(pins, volume_id) != NULL)
        id_table_remove(pins, volume_id);
    if (location == 0 || pins->count == FSM_PINS_MAX)
        return 0;
    struct fsm_pin *pin = id_table_get(pins, volume_id, sizeof *pin);

    if (pin == NULL)
        return DFS_ENOMEM;
    pin->location = location;
    return 0;
}

int fsm_balance_apply(struct fsm_balance *b, uint64_t field, uint64_t value)
{
    if (field == BALANCE_FIELD_PIN)
        return put_pin(&b->pins, (uint32_t)value, (uint32_t)(value >> 32));
    if (field == BALANCE_FIELD_RUN && value <= BALANCE_RUN_CANCELLED)
        b->run = (enum balance_run)value;
    if (field == BALANCE_FIELD_MODE && value <= BALANCE_MODE_OFF)
        b->mode = (enum balance_mode)value;
    if (field == BALANCE_FIELD_MODE && value == BALANCE_MODE_ON && b->run == BALANCE_RUN_CANCELLED)
        b->run = BALANCE_RUN_NONE;
    return 0;
}
