/* Chooses the way on which calls reach their holder: directly, or through another gateway.  When calls fall silent, a ping on the
 * present way tells a broken one from a slow holder.  If it fails, a round of pings tries each other gateway and then the direct
 * way, and the calls move to the first on which the holder responds.  So nothing moves while the holder itself is down. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "gateway/map/partitions/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define PING_TIMEOUT_MS 1000u /* the same on all ways, or a slow holder would make the calls move in circles */
#define PING_EVERY_MS   1000u
#define RECHECK_MS      2000u /* after the present way has proved to work */
#define PINGS_TO_RETURN 3u    /* in a row, so that a link that loses many packets does not get the calls back */

#define RANK_NONE UINT64_MAX

/* A ping tests the way to a gateway, so its result applies to all partitions which that gateway holds.  Returns the first of them
 * from that index on, or NULL. */
static struct partition *find_sibling(const struct partition *part, uint32_t index)
{
    for (; index < part->set->count; index++)
        if (part->set->all[index] != NULL && part->set->all[index]->holder == part->holder)
            return part->set->all[index];
    return NULL;
}

#define SIBLINGS_EACH(other, part)                                                                                                 \
    for (struct partition * (other) = find_sibling(part, 0); (other) != NULL; (other) = find_sibling(part, (other)->index + 1))

static void postpone_check(const struct partition *part, uint64_t delay_ms)
{
    SIBLINGS_EACH (other, part)
        other->forwarding.next_check_ms = partition_now_ms(part) + delay_ms;
}

/* ---- the other gateways ---- */

struct candidate {
    uint64_t rank;
    char address[ADDR_TEXT_MAX];
};

/* Each round has a random order, so that the callers spread.  The gateway that a tool asks for the holder responds, so it is first.
 */
static uint64_t rank_of(const struct partition *part, struct bytes address)
{
    uint8_t digest[crypto_shorthash_BYTES];

    static_assert(sizeof part->forwarding.order == crypto_shorthash_KEYBYTES, "the order is the key of a hash");
    if (bytes_eq(address, bytes_str(part->set->locator.asked)))
        return 1;
    crypto_shorthash(digest, (const uint8_t *)address.p, address.n, part->forwarding.order);
    return 2 + be64_get(digest) / 2;
}

static void consider(const struct partition *part, const char *addresses, struct candidate *next)
{
    for (struct bytes rest = bytes_str(addresses), address; bytes_split(&rest, ',', &address);) {
        if (address.n == 0 || bytes_eq(address, bytes_str(part->address)))
            continue;
        uint64_t rank = rank_of(part, address);

        if (rank > part->forwarding.tried_rank && rank < next->rank) {
            next->rank = rank;
            snprintf(next->address, sizeof next->address, "%.*s", (int)address.n, address.p);
        }
    }
}

/* After the last gateway it is the direct way.  The holders are known even without a response from any gateway. */
static struct candidate next_candidate(const struct partition *part)
{
    const struct partitions *p = part->set;
    struct candidate next = {.rank = RANK_NONE};

    for (uint32_t i = 0; i < p->placement.member_count; i++)
        consider(part, p->placement.members[i].member.address, &next);
    for (uint32_t i = 0; i < p->count; i++)
        if (p->all[i] != NULL)
            consider(part, p->all[i]->address, &next);
    consider(part, p->locator.learned, &next);
    consider(part, p->locator.asked, &next);
    return next;
}

/* ---- moving ---- */

static void log_move(const struct partition *part, const char *through)
{
    if (!is_gateway(part->set) && !part->set->options.waits_out_outages)
        return;
    if (through[0] != '\0' && !is_forwarded(part))
        log_info("the gateway at %s does not respond directly, so calls reach it through %s", part->address, through);
    else if (through[0] == '\0' && is_forwarded(part))
        log_info("calls reach the gateway at %s directly again", part->address);
}

static void use_way(struct partition *part, const char *through)
{
    log_move(part, through);
    SIBLINGS_EACH (other, part) {
        snprintf(other->forwarding.through, sizeof other->forwarding.through, "%s", through);
        other->forwarding.direct_pings = 0;
    }
}

/* The new way may be the old one, whose connections a firewall has forgotten. */
static void leave_broken_way(struct partition *part, const char *through)
{
    use_way(part, through);
    SIBLINGS_EACH (other, part)
        calls_doubt_batches(other);
}

/* ---- pings ---- */

/* Returns 0 if done() will be called.  `through` is empty for the direct way. */
static int start_ping(struct partition *part, struct peer_call *ping, const char *through)
{
    ping->silence_ms = PING_TIMEOUT_MS;
    ping->is_padded = true;
    ping->asks_to_forward = through[0] != '\0';
    peer_message_add(&ping->message, &(struct peer_entry){.kind = PEER_PING});
    return peer_call_start(part->set, ping, ping->asks_to_forward ? through : part->address, part->index);
}

/* Any result from the holder will do, and a key gets DFS_EUNSUPPORTED. */
static bool has_reached_holder(const struct partition *part, const struct peer_call *ping)
{
    return ping->response.header.sender == part->holder;
}

static void resend_overdue(const struct partition *part)
{
    SIBLINGS_EACH (other, part)
        calls_resend_overdue(other);
}

static void on_checked(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count);

/* Pings the next way of the round that a ping can be sent on. */
static void continue_round(struct partition *part)
{
    struct forwarding *f = &part->forwarding;

    while (f->tried_rank != RANK_NONE && calls_are_silent(part)) {
        struct candidate next = next_candidate(part);

        f->tried_rank = next.rank;
        memcpy(f->tried, next.address, sizeof f->tried);
        f->check = (struct peer_call){.done = on_checked, .needs_new_connection = true};
        if (start_ping(part, &f->check, f->tried) == 0) {
            postpone_check(part, PING_TIMEOUT_MS + PING_EVERY_MS);
            return;
        }
        peer_call_release(&f->check);
    }
    postpone_check(part, PING_EVERY_MS);
}

static void on_checked(struct peer_call *c, int rc, const struct peer_entry *, uint32_t)
{
    struct partition *part = CONTAINER_OF(c, struct partition, forwarding.check);
    struct forwarding *f = &part->forwarding;
    bool works = rc == 0 && has_reached_holder(part, c), is_present_way = f->tried_rank == 0;

    peer_call_release(c);
    if (works) {
        postpone_check(part, RECHECK_MS);
        if (is_present_way)
            resend_overdue(part);
        else
            leave_broken_way(part, f->tried);
        return;
    }
    if (is_present_way) {
        rand_bytes(f->order, sizeof f->order);
        f->wants_other_holders = !is_gateway(part->set);
    }
    continue_round(part);
}

static void check_present_way(struct partition *part)
{
    struct forwarding *f = &part->forwarding;

    postpone_check(part, PING_TIMEOUT_MS + PING_EVERY_MS);
    f->tried_rank = 0;
    f->check = (struct peer_call){.done = on_checked};
    int rc = start_ping(part, &f->check, f->through);

    if (rc != 0)
        on_checked(&f->check, rc, NULL, 0);
}

static void on_direct_ping(struct peer_call *c, int rc, const struct peer_entry *, uint32_t)
{
    struct partition *part = CONTAINER_OF(c, struct partition, forwarding.direct_ping);
    bool works = rc == 0 && has_reached_holder(part, c);

    peer_call_release(c);
    SIBLINGS_EACH (other, part)
        other->forwarding.direct_pings = works ? other->forwarding.direct_pings + 1 : 0;
    if (part->forwarding.direct_pings >= PINGS_TO_RETURN)
        use_way(part, "");
}

static void ping_directly(struct partition *part)
{
    struct forwarding *f = &part->forwarding;

    SIBLINGS_EACH (other, part)
        other->forwarding.next_direct_ms = partition_now_ms(part) + PING_EVERY_MS;
    f->direct_ping = (struct peer_call){.done = on_direct_ping};
    int rc = start_ping(part, &f->direct_ping, "");

    if (rc != 0)
        on_direct_ping(&f->direct_ping, rc, NULL, 0);
}

void forwarding_step(struct partition *part)
{
    const struct forwarding *f = &part->forwarding;
    uint64_t now_ms = partition_now_ms(part);

    if (part->holder == 0)
        return;
    if (f->check.http == NULL && now_ms >= f->next_check_ms && calls_are_silent(part))
        check_present_way(part);
    if (is_forwarded(part) && f->direct_ping.http == NULL && now_ms >= f->next_direct_ms)
        ping_directly(part);
}

void forwarding_end(struct partition *part)
{
    peer_call_release(&part->forwarding.check);
    peer_call_release(&part->forwarding.direct_ping);
    part->forwarding = (struct forwarding){0};
}
