/* Follows the leader's verdict on the gateways.  An excluded one gives up its partitions, takes none, and calls the other holders.
 * A holder gets the verdict with each renewal, and the others get it from the holder of partition 0.  Nothing here affects safety:
 * a gateway that misses its exclusion loses its leases all the same. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>

#include "needle/check.h"

/* A release spares the successor the rest of the lease.  One that takes longer gains nothing, and holds up this gateway's calls. */
#define RELEASE_MS     1500u
/* A relayed verdict may be older than one from the leader by this much. */
#define RELAY_DELAY_MS 1500u
/* The leader lists the gateway of a node that was down until it hears the node's volume server again. */
#define STARTUP_MS     5000u
#define DOUBT_MS       3000u

/* The verdict on a holder that cannot write ends once it holds nothing, so it must not get a partition back at once. */
static void abort_maps(void *arg)
{
    struct partitions *p = arg;

    for (uint32_t i = 0; i < p->count; i++) {
        struct partition *part = p->all[i];

        if (part == NULL || part->tenure != TENURE_CLOSING)
            continue;
        map_abort(part->map);
        placement_decline_offers(p);
    }
}

static void give_up_all(struct partitions *p)
{
    for (uint32_t i = 0; i < p->count; i++) {
        struct partition *part = p->all[i];

        if (part == NULL || (part->tenure != TENURE_OPENING && part->tenure != TENURE_HELD))
            continue;
        partition_set_trouble(part, "the leader has excluded this gateway, and no other one responds; see `dfs status`");
        holder_give_up(part);
    }
}

static void follow(struct partitions *p, bool is_excluded, const char *why)
{
    struct exclusion *e = &p->exclusion;
    bool was_excluded = e->is_excluded;

    e->heard_ms = loop_now_ms(p->loop);
    e->is_excluded = is_excluded;
    if (is_excluded && !was_excluded) {
        log_warning("this gateway gives up its partitions of '%s', because the leader has excluded it: %s", p->name,
                    why[0] != '\0' ? why : "see `dfs status`");
        loop_timer_set(&e->abort_timer, RELEASE_MS);
    } else if (was_excluded && !is_excluded) {
        log_info("this gateway is no longer excluded, and may hold partitions of '%s' again", p->name);
    }
    if (is_excluded)
        give_up_all(p);
}

void exclusion_take_verdict(struct partitions *p, const char *excluded_gateways, const char *rejection)
{
    snprintf(p->exclusion.gateways, sizeof p->exclusion.gateways, "%s", excluded_gateways);
    p->exclusion.direct_ms = loop_now_ms(p->loop);
    follow(p, members_is_excluded(p, p->options.client->address), rejection);
}

void exclusion_take_relayed(struct partitions *p, bool is_excluded)
{
    const struct exclusion *e = &p->exclusion;
    uint64_t now_ms = loop_now_ms(p->loop);

    if (now_ms >= e->direct_ms + RELAY_DELAY_MS && (!is_excluded || now_ms >= e->started_ms + STARTUP_MS))
        follow(p, is_excluded, "");
}

enum relayed_verdict exclusion_relay(const struct partitions *p, const char *address)
{
    if (!journal_has_lease(map_journal(p->all[0]->map)))
        return RELAYED_NOTHING;
    return members_is_excluded(p, address) ? RELAYED_EXCLUDED : RELAYED_HEALTHY;
}

bool exclusion_is_in_doubt(const struct partitions *p)
{
    return p->exclusion.is_excluded && loop_now_ms(p->loop) >= p->exclusion.heard_ms + DOUBT_MS;
}

void exclusion_init(struct partitions *p)
{
    p->exclusion.started_ms = loop_now_ms(p->loop);
    loop_timer_init(&p->exclusion.abort_timer, p->loop, abort_maps, p);
}

void exclusion_release(struct partitions *p)
{
    loop_timer_release(&p->exclusion.abort_timer);
}
