/* Decides whether a put can reach enough of a volume's replicas (the members of its replica set) for the option -minReplicas.
 *
 * `wanted` is the number of replicas that the volume should have, and `required` is the least number that -minReplicas accepts. If
 * both are equal, a put needs the complete set and fails without it. Otherwise a put may wait for the leading master to remove an
 * unreachable member (PUT_AWAIT_OUT), or to declare a member in sync after its backfill, in which it copies the volume from another
 * member (PUT_AWAIT_IN). set->peers lists the members other than the local one, and the first set->full of them are in sync. */
#include "volume/replica/put_rule.h"

#include <string.h>

#include "volume/engine/injected_bugs.h"

uint32_t put_rule_duplicates(const struct set_view *set, const char *self_url)
{
    uint32_t duplicates = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        bool seen = strcmp(set->peers[i]->at.url, self_url) == 0;

        for (uint32_t k = 0; k < i && !seen; k++)
            seen = strcmp(set->peers[i]->at.url, set->peers[k]->at.url) == 0;
        duplicates |= (uint32_t)seen << i;
    }
    return duplicates;
}

enum put_decision put_rule_decide(const struct set_view *set, uint32_t wanted, uint32_t unreachable)
{
    /* Both counts start with the local replica. */
    uint32_t required = min_replicas_required(set->min_replicas, wanted), members = 1, in_sync = 1;

    if (INJECTED(BUG_TOO_FEW_REPLICAS))
        required = 1;
    for (uint32_t i = 0; i < set->count; i++) {
        bool reachable = (unreachable >> i & 1) == 0;

        members += reachable;
        in_sync += reachable && i < set->full;
    }
    /* A member that is being backfilled counts toward `wanted`. It does not count toward `required`, because it cannot serve reads
     * if the member that it copies from is lost. */
    if (required >= wanted)
        return members >= wanted ? PUT_SEND : PUT_REJECT;
    if (members >= wanted || in_sync >= required)
        return unreachable == 0 ? PUT_SEND : PUT_AWAIT_OUT;
    return members >= required ? PUT_AWAIT_IN : PUT_REJECT;
}

bool put_rule_can_exclude(const struct set_view *set, uint32_t wanted, uint32_t excluded, bool with_local)
{
    uint32_t in_sync = with_local;

    for (uint32_t i = 0; i < set->full; i++)
        in_sync += (excluded >> i & 1) == 0;
    return in_sync >= min_replicas_required(set->min_replicas, wanted);
}
