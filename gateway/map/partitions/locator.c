/* Finds the holder for a tool with a key, which cannot read registers.  It asks one gateway until that fails or is of no help, and
 * then the next of those that the last response and the key name.  A mount without a key asks only for the list of gateways,
 * through which it may have to call. */
#include <stdio.h>

#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/timing.h"
#include "net/text/ascii.h"

#define REFRESH_MS          5000u  /* so that a tool knows of new gateways before the others are gone */
#define LIST_REFRESH_MS     60000u /* the same without a key, where registers name further gateways */
#define LOOKUPS_PER_GATEWAY 8u     /* while the holder does not respond */
#define FRESH_MS            1000u  /* a gateway names another as the holder only if it has read the register since */
/* A holder that has died is replaced well within this time.  One that is named for longer lives, so the way to it is blocked. */
#define BLOCKED_MS          25000u

/* ---- at a gateway ---- */

static void list_other(struct text_buffer *out, const char *address, const char *holder)
{
    if (strcmp(address, holder) != 0 && out->len + strlen(address) + 1 < PARTITION_GATEWAYS_MAX)
        text_printf(out, "%s%s", out->len != 0 ? "," : "", address);
}

struct map_ticket locator_serve(const struct partition *part, struct text_buffer *out)
{
    const struct partitions *p = part->set;
    const struct journal_client *own = p->options.client;
    bool holds = part->tenure == TENURE_HELD, is_fresh = partition_now_ms(part) < part->looked_up_ms + FRESH_MS;
    const char *holder = holds ? own->address : is_fresh ? part->address : "";

    text_append(out, bytes_str(holder));
    list_other(out, own->address, holder);
    for (uint32_t i = 0; i < p->placement.member_count; i++)
        list_other(out, p->placement.members[i].member.address, holder);
    if (holds)
        return (struct map_ticket){.session = own->holder, .counter = map_epoch(part->map)};
    return (struct map_ticket){.session = is_fresh ? part->holder : 0, .counter = part->epoch};
}

/* ---- at the tool ---- */

/* Copies the address with that index to `out` if there is one, and returns the number of addresses. */
static uint32_t pick(struct bytes list, uint32_t index, char out[ADDR_TEXT_MAX])
{
    uint32_t count = 0;

    for (struct bytes address; bytes_split(&list, ',', &address);)
        if (address.n != 0 && count++ == index)
            snprintf(out, ADDR_TEXT_MAX, "%.*s", (int)address.n, address.p);
    return count;
}

static uint32_t count_of(struct bytes list)
{
    char unused[ADDR_TEXT_MAX];

    return pick(list, UINT32_MAX, unused);
}

/* Returns true if that begins a new round. */
static bool turn_to_next(struct partitions *p)
{
    struct locator *l = &p->locator;
    struct bytes learned = bytes_str(l->learned), given = bytes_str(p->options.key->gateways);
    uint32_t first = count_of(learned), index = l->turns++ % (uint32_t)max_u64(first + count_of(given), 1);

    pick(index < first ? learned : given, index < first ? index : index - first, l->asked);
    return index == 0;
}

static void end_lookup(struct partition *part)
{
    peer_call_release(&part->set->locator.call);
    part->next_lookup_ms = partition_now_ms(part) + backoff_ms(PARTITION_BACKOFF, ++part->lookups);
    partition_wake(part, 0);
}

/* Before the first response, a round in which every gateway has failed ends the calls. */
static void take_failure(struct partition *part, int rc)
{
    struct locator *l = &part->set->locator;

    l->was_denied |= l->call.status == 403;
    peer_call_explain(&l->call, rc, l->asked, part->trouble);
    end_lookup(part);
    if (!turn_to_next(part->set) || l->learned[0] != '\0')
        return;
    if (l->was_denied)
        partition_set_trouble(
            part, "the gateways reject the key: it is damaged, belongs to another cluster, or needs `dfs fs key renew`");
    calls_fail(part, l->was_denied ? DFS_EDENIED : DFS_EUNAVAILABLE);
}

/* A gateway that is cut off from the masters may name an earlier holder.  Epochs go back only with a restore, after which calls
 * fail. */
static void take_holder(struct partition *part, const struct peer_entry *result)
{
    struct locator *l = &part->set->locator;
    uint64_t holder = result->ticket.session, epoch = result->ticket.counter;
    char first[ADDR_TEXT_MAX] = "";

    if (holder != 0 && holder != part->holder) /* a gateway that nobody has asked lately names none at first */
        l->named_ms = partition_now_ms(part);
    if (holder == 0)
        partition_set_trouble(part, "the gateway at %s knows no holder; see `dfs status`", l->asked);
    if (holder == 0 || (epoch <= part->epoch && part->holder != 0 && part->calls.failures == 0))
        return;
    pick(result->payload, 0, first);
    const char *address = holder == l->call.response.header.sender ? l->asked : first;

    if (holder != part->holder)
        partition_set_trouble(part, "its holder, %s, does not respond", address);
    part->epoch = epoch;
    calls_route(part, holder, address);
}

/* Only at the start.  Later, a tool waits for its holder as through any outage. */
static void fail_if_blocked(struct partition *part)
{
    struct locator *l = &part->set->locator;

    if (l->has_reached_holder || partition_now_ms(part) < l->named_ms + BLOCKED_MS)
        return;
    l->named_ms = partition_now_ms(part);
    partition_set_trouble(part, "this host reaches the gateway at %s, but not the holder at %s, and no gateway forwards its calls",
                          l->asked, part->address);
    calls_fail(part, DFS_EUNAVAILABLE);
}

static bool lists_gateways(const struct peer_entry *entries, uint32_t count)
{
    return count == 1 && entries->kind == PEER_RESULT && entries->rc == 0 && count_of(entries->payload) != 0;
}

static void on_located(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    struct partitions *p = CONTAINER_OF(c, struct partitions, locator.call);
    struct partition *part = p->all[p->options.key->index];
    struct locator *l = &p->locator;

    if (rc == 0 && !lists_gateways(entries, count))
        rc = DFS_EPROTO;
    if (rc != 0) {
        take_failure(part, rc);
        return;
    }
    if (l->learned[0] != '\0' && count_of(bytes_str(l->learned)) != count_of(entries->payload))
        log_info("the gateways are now %.*s", (int)entries->payload.n, entries->payload.p);
    snprintf(l->learned, sizeof l->learned, "%.*s", (int)entries->payload.n, entries->payload.p);
    part->looked_up_ms = partition_now_ms(part);
    l->refresh_ms = part->looked_up_ms + REFRESH_MS;
    if (p->options.on_gateways != NULL)
        p->options.on_gateways(p->options.gateways_arg, l->learned, l->asked);
    bool names_holder = entries->ticket.session != 0; /* end_lookup() frees the entries */

    take_holder(part, entries);
    end_lookup(part);
    if (names_holder)
        fail_if_blocked(part);
    if (part->lookups % LOOKUPS_PER_GATEWAY == 0)
        turn_to_next(p);
}

void locator_step(struct partition *part)
{
    struct partitions *p = part->set;
    struct locator *l = &p->locator;
    bool is_due = calls_need_lookup(part) || (!LIST_EMPTY(&part->calls.all) && partition_now_ms(part) >= l->refresh_ms);

    if (l->call.http != NULL || !is_due || !partition_time_has_come(part, part->next_lookup_ms))
        return;
    if (l->asked[0] == '\0')
        turn_to_next(p);
    l->call = (struct peer_call){.done = on_located, .silence_ms = attempt_timeout_ms(0, l->learned[0] == '\0' ? 1 : 0)};
    peer_message_add(&l->call.message, &(struct peer_entry){.kind = PEER_LOCATE});
    int rc = peer_call_start(p, &l->call, l->asked, part->index);
    if (rc == DFS_EAGAIN) /* its name is being resolved */
        end_lookup(part);
    else if (rc != 0)
        take_failure(part, rc);
}

static void on_listed(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    struct partitions *p = CONTAINER_OF(c, struct partitions, locator.call);
    struct locator *l = &p->locator;

    if (rc == 0 && lists_gateways(entries, count)) {
        snprintf(l->learned, sizeof l->learned, "%.*s", (int)entries->payload.n, entries->payload.p);
        l->refresh_ms = loop_now_ms(p->loop) + LIST_REFRESH_MS;
    }
    peer_call_release(c);
}

void locator_list_step(struct partition *part)
{
    struct locator *l = &part->set->locator;

    if (l->call.http != NULL || part->holder == 0 || LIST_EMPTY(&part->calls.all) || partition_now_ms(part) < l->refresh_ms)
        return;
    l->refresh_ms = partition_now_ms(part) + REFRESH_MS;
    l->call = (struct peer_call){.done = on_listed};
    peer_message_add(&l->call.message, &(struct peer_entry){.kind = PEER_LOCATE});
    if (peer_call_start(part->set, &l->call, first_hop(part), part->index) != 0)
        peer_call_release(&l->call);
}
