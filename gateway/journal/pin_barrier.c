/* Follows requests for pins through the renewal, the holder's queue and the commit. */
#include "gateway/journal/pin_barrier.h"

#include "gateway/journal/state.h"

static bool is_queued(const struct journal *j, const char *prefix)
{
    for (uint32_t i = 0; i < j->pin_requests.count; i++) {
        const struct journal_request *request = &j->pin_requests.v[i].request;

        if (request->kind != JOURNAL_REQUEST_UNPIN && strncmp(request->name, prefix, strlen(prefix)) == 0)
            return true;
    }
    return false;
}

static bool is_being_committed(const struct journal *j, const char *prefix)
{
    for (uint32_t i = 0; j->commit.has_pins && i < j->commit.pins.count; i++) {
        const struct journal_pin *pin = &j->commit.pins.v[i];

        if (strncmp(pin->name, prefix, strlen(prefix)) != 0)
            continue;
        const struct journal_pin *committed = journal_pins_find(&j->root.pins, pin->name);

        if (committed == NULL || committed->tag != pin->tag)
            return true;
    }
    return false;
}

bool pin_barrier_poll(struct journal *j, const char *prefix, struct pin_barrier *b)
{
    struct lease *l = &j->lease;

    if (b->epoch == 0) /* the masters may already have responded to a renewal that is under way */
        *b = (struct pin_barrier){.epoch = j->reg.epoch, .renewal = l->granted + (l->is_renewing ? 2 : 1)};
    if (b->epoch != j->reg.epoch) /* requests end with their epoch */
        return b->epoch < j->reg.epoch;
    if (l->granted >= b->renewal)
        return !is_queued(j, prefix) && !is_being_committed(j, prefix);
    l->next_ms = journal_now_ms(j);
    journal_wake(j);
    return false;
}
