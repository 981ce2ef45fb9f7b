/* Decides whether a gateway sends its calls through another gateway.  When calls stall it pings the holder, which tells a broken
 * link from a slow holder.  Calls are forwarded for as long as the pings fail. */
#include <stdio.h>
#include <string.h>

#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"

#define PING_TIMEOUT_MS 700u
#define PING_EVERY_MS   1000u

/* The addresses of the members, and then those of the holders, which are known even without a response from partition 0. */
static const char *gateway_at(const struct partitions *p, uint32_t position)
{
    if (position < p->placement.member_count)
        return p->placement.members[position].member.address;
    const struct partition *part = p->all[position - p->placement.member_count];

    return part != NULL ? part->address : "";
}

/* Nothing changes if there is no further gateway. */
static void use_next_gateway(struct partition *part)
{
    const struct partitions *p = part->set;
    struct forwarding *f = &part->forwarding;
    uint32_t count = p->placement.member_count + p->count;

    for (uint32_t i = 0; i < count; i++) {
        const char *address = gateway_at(p, f->turns++ % count);

        if (address[0] == '\0' || strcmp(address, part->address) == 0 || strcmp(address, f->through) == 0)
            continue;
        snprintf(f->through, sizeof f->through, "%s", address);
        calls_redirect(part);
        return;
    }
}

/* A ping tests the link to a gateway, so its result applies to all partitions which that gateway holds. */
static void share_route(const struct partition *part)
{
    const struct partitions *p = part->set;

    for (uint32_t i = 0; i < p->count; i++) {
        struct partition *other = p->all[i];

        if (other == NULL || other->holder != part->holder || is_forwarded(other) == is_forwarded(part))
            continue;
        memcpy(other->forwarding.through, part->forwarding.through, sizeof other->forwarding.through);
        if (is_forwarded(other)) {
            calls_redirect(other);
            partition_wake(other, 0);
        }
    }
}

static void on_ping_response(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    struct partition *part = CONTAINER_OF(c, struct partition, forwarding.ping);

    (void)entries;
    (void)count;
    if (rc == 0 && c->response.header.sender == part->holder) {
        part->forwarding.through[0] = '\0';
        share_route(part);
    } else if (calls_are_stalled(part)) {
        use_next_gateway(part);
        share_route(part);
    }
    peer_call_release(c);
    partition_wake(part, 0);
}

void forwarding_step(struct partition *part)
{
    struct forwarding *f = &part->forwarding;

    if (!is_gateway(part->set) || part->holder == 0 || f->ping.http != NULL || partition_now_ms(part) < f->next_ping_ms)
        return;
    if (!is_forwarded(part) && !calls_are_stalled(part))
        return;
    f->next_ping_ms = partition_now_ms(part) + PING_EVERY_MS;
    f->ping = (struct peer_call){.done = on_ping_response, .silence_ms = PING_TIMEOUT_MS};
    peer_message_add(&f->ping.message, &(struct peer_entry){.kind = PEER_PING});
    int rc = peer_call_start(part->set, &f->ping, part->address, part->index);
    if (rc != 0)
        on_ping_response(&f->ping, rc, NULL, 0);
}

void forwarding_end(struct partition *part)
{
    peer_call_release(&part->forwarding.ping);
    part->forwarding.through[0] = '\0';
}
