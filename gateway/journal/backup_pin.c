/* The pins of one directory expire together, by the age of the newest, because a run also relies on those of earlier runs.  They
 * outlast the next regular run, which falls back on them during an outage. */
#include "gateway/journal/backup_pin.h"

#include "net/clock/cluster_clock.h"

#define DAY_S        86400u
#define WEEKLY_PIN_S (8u * DAY_S)

bool backup_pin_has_expired(const struct journal_pins *pins, const struct journal_pin *pin, bool is_store_full)
{
    size_t prefix_bytes = strlen(BACKUP_PIN_PREFIX);
    uint64_t now_s = cluster_clock_expiry_s(), age_s = UINT64_MAX;
    bool is_running = false, is_weekly = false;

    if (strncmp(pin->name, BACKUP_PIN_PREFIX, prefix_bytes) != 0)
        return false;
    prefix_bytes += strcspn(pin->name + prefix_bytes, ":") + 1;
    for (const struct journal_pin *p = pins->v; p < pins->v + pins->count; p++) {
        if (strncmp(p->name, pin->name, prefix_bytes) != 0)
            continue;
        age_s = min_u64(age_s, now_s - min_u64(now_s, p->created_s));
        is_running |= journal_pin_has_suffix(p, PIN_SUFFIX_RUNNING);
        is_weekly |= journal_pin_has_suffix(p, PIN_SUFFIX_WEEKLY);
    }
    if (is_store_full)
        return !is_running || age_s >= DAY_S; /* the run may have been killed */
    if (is_running || is_weekly)
        return age_s >= WEEKLY_PIN_S;
    return age_s >= (journal_pin_has_suffix(pin, PIN_SUFFIX_MIRROR) ? DAY_S : NIGHTLY_PIN_S);
}
