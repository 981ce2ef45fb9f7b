/* Spreads the partitions over the gateways.  Every gateway sends heartbeats to the holder of partition 0, and learns the other
 * members from the response.  A gateway that holds at least two partitions more than another offers one to it, and it also offers
 * those that belong in another site (sites.c).  Nothing here affects safety, which rests on the registers alone. */
#include "gateway/map/partitions/state.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/clock/possible_times.h"
#include "net/cluster/release.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/rand.h"
#include "net/version.h"

#define HEARTBEAT_MS 1000u
#define HEARTBEAT_TIMEOUT_MS 10000u
#define ABSENT_RECHECK_MS    4000u          /* between two lookups of any partitions that did not exist */
#define SETTLE_MS 3000u          /* after a takeover, so that a failover ends before partitions move again */
#define SETTLE_GRACES 12u        /* more while CPU time is short: a failover then takes long, and each move stalls clients */
#define OFFER_PAUSE_MS 100u
#define OFFER_RETRY_MS 1000u
#define OFFER_VALID_MS 5000u
#define UNREACHABLE_MS (MEMBER_EXPIRY_MS + 2 * HEARTBEAT_MS)
#define DECLINE_MS 60000u /* after a partition could not be taken */
#define SITE_RETRY_MS 30000u /* if a partition comes back after it was handed over to another site */
#define ANY_LOAD UINT32_MAX  /* in an offer that the receiver accepts however many partitions it holds */

static void member_add(struct member *m, uint32_t index)
{
    m->held[index / 8] |= (uint8_t)(1u << index % 8);
}

static uint32_t member_load(const struct member *m)
{
    uint32_t load = 0;

    for (size_t i = 0; i < sizeof m->held; i++)
        load += (uint32_t)__builtin_popcount(m->held[i]);
    return load;
}

static bool has_tenure(const struct partitions *p, uint32_t index, enum tenure tenure)
{
    return p->all[index] != NULL && p->all[index]->tenure == tenure;
}

static uint32_t held_count(const struct partitions *p)
{
    uint32_t load = 0;

    for (uint32_t i = 0; i < p->count; i++)
        load += has_tenure(p, i, TENURE_HELD);
    return load;
}

struct partitions_view placement_view(const struct partitions *p)
{
    bool has_company = loop_now_ms(p->loop) < p->company_ms;

    return (struct partitions_view){
        .count = p->count,
        .gateways = 1 + (uint32_t)max_u64(p->placement.member_count, has_company),
        .held = held_count(p),
        .is_excluded = p->exclusion.is_excluded,
        .collections = &p->collections,
    };
}

/* ---- members ---- */

static void encode_self(const struct partitions *p, struct text_buffer *out)
{
    struct member self = {.id = p->options.client->holder};

    memcpy(self.address, p->options.client->address, sizeof self.address);
    for (uint32_t i = 0; i < p->count; i++)
        if (has_tenure(p, i, TENURE_HELD))
            member_add(&self, i);
    member_encode(&self, out);
}

/* ---- offers ---- */

static void plan_offer(struct partitions *p, uint64_t delay_ms)
{
    struct placement *s = &p->placement;

    if (!p->is_stopping && s->offer.http == NULL && !loop_timer_pending(&s->offer_timer))
        loop_timer_set(&s->offer_timer, delay_ms);
}

/* A gateway that has ended stays in the list for a few seconds, so only a longer series of failures is worth a warning. */
static void note_unreachable(struct partitions *p, int rc)
{
    struct placement *s = &p->placement;
    uint64_t now_ms = loop_now_ms(p->loop), suppressed;
    char why[TROUBLE_MAX];

    if (s->unreachable_ms == 0 || now_ms >= s->unreachable_ms + UNREACHABLE_MS)
        s->unreachable_since_ms = now_ms;
    s->unreachable_ms = now_ms;
    if (now_ms < s->unreachable_since_ms + UNREACHABLE_MS || !log_every(&s->offer_gate, TROUBLE_LOG_MS, &suppressed))
        return;
    peer_call_explain(&s->offer, rc, s->offered_to.address, why);
    log_warning("cannot hand over a partition: %s", why);
}

static void note_site_move(struct partition *part)
{
    log_info("handing the partition '%s' over to the gateway at %s because of its data center", part->name,
             part->set->placement.offered_to.address);
    part->left_site_ms = partition_now_ms(part);
    partition_home_note_move(&part->home, part->left_site_ms);
}

static void on_offer_response(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count)
{
    struct partitions *p = CONTAINER_OF(c, struct partitions, placement.offer);
    struct placement *s = &p->placement;
    struct known_member *receiver = members_find_known(s, s->offered_to.id);
    bool has_arrived = rc == 0 && count == 1 && c->response.header.sender == s->offered_to.id;

    s->was_declined = !has_arrived || entries[0].kind != PEER_RESULT || entries[0].rc != 0;
    if (!s->was_declined) {
        if (s->offers_for_site)
            note_site_move(p->all[s->offered_index]);
        holder_give_up(p->all[s->offered_index]);
        if (receiver != NULL)
            member_add(&receiver->member, s->offered_index);
    } else if (!has_arrived) {
        note_unreachable(p, rc);
    }
    peer_call_release(c);
    plan_offer(p, has_arrived ? OFFER_PAUSE_MS : OFFER_RETRY_MS);
}

/* The member with the fewest partitions.  After a failure it is any that has too few, so that one member cannot block the rest. */
static const struct member *choose_receiver(const struct partitions *p, uint32_t load, struct site_rule rule)
{
    const struct placement *s = &p->placement;
    const struct member *chosen = NULL;
    uint32_t candidates = 0;

    for (const struct known_member *k = s->members; k < s->members + s->member_count; k++) {
        if (member_load(&k->member) + 2 > load || !site_rule_admits(rule, &k->site) || members_is_excluded(p, k->member.address))
            continue;
        candidates++;
        if (chosen == NULL || (s->was_declined ? rand_below(candidates) == 0 : member_load(&k->member) < member_load(chosen)))
            chosen = &k->member;
    }
    return chosen;
}

static void send_offer(struct partition *part, const struct member *receiver, uint32_t load)
{
    struct partitions *p = part->set;
    struct placement *s = &p->placement;
    struct text_buffer home = {0};

    s->offered_to = *receiver;
    s->offered_index = part->index;
    s->offers_for_site = load == ANY_LOAD;
    s->offer = (struct peer_call){.done = on_offer_response};
    partition_home_encode(&part->home, s->offers_for_site, &home);
    peer_message_add(&s->offer.message, &(struct peer_entry){.kind = PEER_OFFER,
                                                             .ticket = {.session = receiver->id, .counter = load},
                                                             .payload = bytes_of(home.data, home.failed ? 0 : home.len)});
    text_release(&home);
    int rc = peer_call_start(p, &s->offer, receiver->address, part->index);
    if (rc != 0)
        on_offer_response(&s->offer, rc, NULL, 0);
}

static bool is_misplaced(const struct partition *part)
{
    if (part->left_site_ms != 0 && partition_now_ms(part) < part->left_site_ms + SITE_RETRY_MS)
        return false;
    return !site_rule_admits(sites_rule_for(part), &part->set->placement.site);
}

/* Returns false if there is nothing to offer.  After a failure any offer may be skipped, so that it cannot block the rest. */
static bool offer_to_other_site(struct partitions *p)
{
    const struct placement *s = &p->placement;

    for (uint32_t i = p->count; i-- > 0;) {
        if (!has_tenure(p, i, TENURE_HELD) || !is_misplaced(p->all[i]) || (s->was_declined && rand_below(2) == 0))
            continue;
        const struct member *receiver = choose_receiver(p, ANY_LOAD, sites_rule_for(p->all[i]));

        CHECK(receiver != NULL); /* a rule admits at least one gateway */
        send_offer(p->all[i], receiver, ANY_LOAD);
        return true;
    }
    return false;
}

/* Partition 0 is never moved for this purpose. */
static void offer_to_even_out(struct partitions *p)
{
    uint32_t load = held_count(p);

    for (uint32_t i = p->count - 1; i > 0; i--) {
        if (!has_tenure(p, i, TENURE_HELD))
            continue;
        struct site_rule rule = sites_rule_for(p->all[i]);
        const struct member *receiver = choose_receiver(p, load, rule);

        if (receiver != NULL)
            send_offer(p->all[i], receiver, load);
        if (receiver != NULL || rule.name == NULL) /* no other partition has more receivers */
            return;
    }
}

static void make_offer(void *arg)
{
    struct partitions *p = arg;

    if (p->placement.member_count > 0 && loop_now_ms(p->loop) >= p->placement.settled_ms && !offer_to_other_site(p))
        offer_to_even_out(p);
}

/* Both sides count their own partitions, so every move makes the spread more even, however old the list of members is. */
int placement_serve_offer(struct partition *part, const struct peer_entry *offer)
{
    struct partitions *p = part->set;
    uint64_t now_ms = partition_now_ms(part);

    if (offer->ticket.session != p->options.client->holder || p->is_stopping || !may_hold(p) || part->tenure != TENURE_NONE ||
        now_ms < p->placement.declines_ms || held_count(p) + 2 > offer->ticket.counter)
        return DFS_EBUSY;
    for (uint32_t i = 0; i < p->count; i++)
        if (has_tenure(p, i, TENURE_OPENING))
            return DFS_EBUSY;
    p->placement.declines_ms = now_ms + DECLINE_MS; /* until the masters have responded to this gateway */
    part->offered_ms = now_ms + OFFER_VALID_MS;
    partition_home_decode(&part->home, offer->payload, now_ms);
    part->next_lookup_ms = 0;
    partition_wake(part, 0);
    return 0;
}

void placement_looked_up(struct partition *part)
{
    struct placement *s = &part->set->placement;

    if (partition_now_ms(part) < part->offered_ms)
        s->declines_ms = min_u64(s->declines_ms, part->offered_ms);
}

void placement_decline_offers(struct partitions *p)
{
    p->placement.declines_ms = loop_now_ms(p->loop) + clock_interval_ms(DECLINE_MS);
}

void placement_open_failed(struct partition *part)
{
    part->offered_ms = 0;
    placement_decline_offers(part->set);
}

static void set_unclaimed(struct partition *part)
{
    part->is_unclaimed = true;
    partition_wake(part, 0);
}

/* The previous holder of partition 0 may have held partitions that were created after this gateway had looked for them. */
static void look_up_absent(struct partitions *p)
{
    for (uint32_t i = 1; i < p->count; i++)
        if (p->all[i] != NULL && !p->all[i]->exists)
            set_unclaimed(p->all[i]);
}

void placement_opened(struct partition *part)
{
    struct partitions *p = part->set;

    if (part->offered_ms != 0) {
        p->placement.declines_ms = 0;
    } else {
        p->placement.settled_ms =
            partition_now_ms(part) + clock_interval_ms(SETTLE_MS) + (uint64_t)SETTLE_GRACES * cpu_shortage_grace_ms();
        partition_home_forget(&part->home);
    }
    part->offered_ms = 0;
    if (part->index == 0) {
        p->placement.sites_check_ms = partition_now_ms(part) + MEMBER_EXPIRY_MS;
        p->placement.complete_ms = map_epoch(part->map) > 1 ? partition_now_ms(part) + MEMBER_EXPIRY_MS : 0;
        if (map_epoch(part->map) > 1)
            look_up_absent(p);
        loop_timer_set(&p->placement.heartbeat_timer, 0);
    }
}

/* ---- heartbeats ---- */

/* A report ends both a request and its response.  In a request, the sender's site and its release follow. */
enum { REPORT_AT_STEP = 1, REPORT_AT_NEED = 5, REPORT_BYTES };
/* In a response, the revision follows it once more, and then the verdict.  All of that must stay shorter than a member. */
enum { RESPONSE_AT_VERDICT = REPORT_BYTES + 1 };

static void encode_report(const struct partitions *p, struct text_buffer *out)
{
    uint8_t fields[REPORT_BYTES] = {p->options.revision};

    be32_put(fields + REPORT_AT_STEP, p->keyring.secrets.step);
    fields[REPORT_AT_NEED] = rotation_needs_old_secret(p);
    text_append(out, bytes_of(fields, sizeof fields));
}

static struct member_report decode_report(struct bytes in)
{
    if (in.n < REPORT_BYTES)
        return (struct member_report){0};
    return (struct member_report){
        .revision = (uint8_t)in.p[0], .step = be32_get(in.p + REPORT_AT_STEP), .needs_old_secret = in.p[REPORT_AT_NEED] != 0};
}

static enum member_release judge_release(struct bytes sent)
{
    char release[NODE_VERSION_WORD_MAX];

    label_text(sent, release, sizeof release);
    return release_is_too_old(release) ? MEMBER_TOO_OLD : MEMBER_SUPPORTED;
}

int placement_serve_heartbeat(struct partitions *p, struct bytes request, struct bytes *response)
{
    struct placement *s = &p->placement;
    struct member sender;

    if (!member_decode(&request, &sender))
        return DFS_EPROTO;
    struct bytes rest = request.n > REPORT_BYTES ? bytes_of(request.p + REPORT_BYTES, request.n - REPORT_BYTES) : BYTES_NONE;
    struct gateway_site site = gateway_site_decode(&rest);
    struct member_report report = decode_report(request);

    report.release = judge_release(rest);
    members_record(p, &sender, report, site);
    const uint8_t last_fields[] = {p->options.revision, (uint8_t)exclusion_relay(p, sender.address)};

    plan_offer(p, 0);
    text_release(&s->member_list);
    sites_encode_table(p, &s->member_list);
    encode_self(p, &s->member_list);
    for (uint32_t i = 0; i < s->member_count; i++)
        member_encode(&s->members[i].member, &s->member_list);
    encode_report(p, &s->member_list);
    text_append(&s->member_list, bytes_of(last_fields, sizeof last_fields));
    if (s->member_list.failed)
        return DFS_ENOMEM;
    *response = bytes_of(s->member_list.data, s->member_list.len);
    return 0;
}

/* A holder without a lease may never learn that it has lost the partition, and its responses would keep the others from looking. */
static void take_verdict(struct partitions *p, uint8_t verdict)
{
    if (verdict == RELAYED_NOTHING)
        set_unclaimed(p->all[0]);
    else
        exclusion_take_relayed(p, verdict == RELAYED_EXCLUDED);
}

static void on_heartbeat_response(struct partition_call *call, int rc, struct bytes response)
{
    struct partitions *p = CONTAINER_OF(call, struct partitions, placement.heartbeat);
    struct member m;

    if (rc != 0)
        return;
    struct bytes sites = sites_take_table(&response);

    p->placement.member_count = 0;
    while (member_decode(&response, &m))
        members_record(p, &m, (struct member_report){0}, sites_find(sites, m.id));
    /* The sender is the first.  If it is too old, only the other gateways can tell the masters. */
    if (p->placement.member_count != 0 && decode_report(response).revision < p->options.revision)
        p->placement.members[0].report.release = MEMBER_TOO_OLD;
    if (response.n > RESPONSE_AT_VERDICT)
        take_verdict(p, (uint8_t)response.p[RESPONSE_AT_VERDICT]);
    if (decode_report(response).step != p->keyring.secrets.step)
        peer_keyring_refresh(p);
    plan_offer(p, 0);
}

static void send_heartbeat(struct partitions *p)
{
    struct placement *s = &p->placement;

    if (s->heartbeat.exchange != NULL)
        return;
    text_release(&s->heartbeat_request);
    encode_self(p, &s->heartbeat_request);
    encode_report(p, &s->heartbeat_request);
    gateway_site_encode(&s->site, &s->heartbeat_request);
    text_append(&s->heartbeat_request, BYTES_LIT(DFS_VERSION));
    s->heartbeat = (struct partition_call){
        .request = bytes_of(s->heartbeat_request.data, s->heartbeat_request.len),
        .timeout_ms = HEARTBEAT_TIMEOUT_MS,
        .done = on_heartbeat_response,
    };
    if (!s->heartbeat_request.failed)
        (void)calls_start(p->all[0], &s->heartbeat, PEER_HEARTBEAT);
}

/* A partition that nobody calls needs a holder too, for the service's own work.  A gateway may create one, and end before it
 * reports that, so those that did not exist are looked up again in turn, at a rate that does not depend on their number. */
static void find_unclaimed(struct partitions *p)
{
    struct placement *s = &p->placement;
    struct partition *absent = NULL;

    for (uint32_t i = 1; i < p->count; i++) {
        struct partition *part = p->all[i];
        bool is_claimed = false;

        if (part == NULL || part->tenure != TENURE_NONE)
            continue;
        for (const struct known_member *k = s->members; k < s->members + s->member_count; k++) {
            if (!member_holds(&k->member, i))
                continue;
            part->exists = part->has_had_holder = true;
            is_claimed |= !members_is_excluded(p, k->member.address);
        }
        if (part->exists && !is_claimed)
            set_unclaimed(part);
        if (!part->exists && (absent == NULL || part->looked_up_ms < absent->looked_up_ms))
            absent = part;
    }
    if (absent != NULL && loop_now_ms(p->loop) >= s->recheck_ms) {
        s->recheck_ms = loop_now_ms(p->loop) + clock_interval_ms(ABSENT_RECHECK_MS);
        absent->is_rechecked = true;
        set_unclaimed(absent);
    }
}

/* A gateway that holds nothing rarely calls the masters, whose responses tell the time. */
static void ask_for_time_if_in_doubt(struct partitions *p)
{
    struct possible_times t = clock_possible_times();
    bool is_in_doubt = t.earliest_ns != t.latest_ns || !clocks_agree(clock_system_ns(), t.cluster_ns);

    if (is_in_doubt && has_tenure(p, 0, TENURE_NONE))
        set_unclaimed(p->all[0]);
}

static void on_heartbeat_timer(void *arg)
{
    struct partitions *p = arg;

    loop_timer_set(&p->placement.heartbeat_timer, HEARTBEAT_MS);
    ask_for_time_if_in_doubt(p);
    members_expire(p);
    peer_keyring_step(p);
    pings_step(p);
    if (exclusion_is_in_doubt(p))
        set_unclaimed(p->all[0]);
    sites_check_preference(p);
    if (has_tenure(p, 0, TENURE_HELD))
        find_unclaimed(p);
    else
        send_heartbeat(p);
}

void placement_init(struct partitions *p)
{
    sites_init(p);
    loop_timer_init(&p->placement.heartbeat_timer, p->loop, on_heartbeat_timer, p);
    loop_timer_init(&p->placement.offer_timer, p->loop, make_offer, p);
}

void placement_start(struct partitions *p)
{
    p->placement.sites_check_ms = loop_now_ms(p->loop) + MEMBER_EXPIRY_MS;
    loop_timer_set(&p->placement.heartbeat_timer, 0);
}

void placement_stop(struct partitions *p)
{
    struct placement *s = &p->placement;

    loop_timer_cancel(&s->heartbeat_timer);
    loop_timer_cancel(&s->offer_timer);
    calls_cancel(&s->heartbeat);
    peer_call_release(&s->offer);
    pings_stop(p);
}

void placement_release(struct partitions *p)
{
    struct placement *s = &p->placement;

    loop_timer_release(&s->heartbeat_timer);
    loop_timer_release(&s->offer_timer);
    text_release(&s->heartbeat_request);
    text_release(&s->member_list);
    free(s->members);
}
