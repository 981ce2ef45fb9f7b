/* Covers the broken links between gateways greedily, as links.c does for volume servers. */
#include "master/sets/gateway_links.h"

#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "needle/label.h"
#include "net/http/http_util.h"

/* A report outlasts two that are lost. */
#define REPORT_LIFE_MS 3500u
/* Within this time the other reports of a fault arrive, and those about a gateway that has restarted are withdrawn. */
#define CONFIRM_MS     2000u
/* A fault empties the lists of members, so the number of gateways from before it must last. */
#define CENSUS_LIFE_MS 60000u

static_assert(LINKED_GATEWAYS_MAX <= UINT8_MAX, "a fault names its peer in one byte");

/* ---- the table ---- */

/* all->count if there is none. */
static uint32_t index_of(const struct gateway_links *all, const char *address)
{
    uint32_t i = 0;

    while (i < all->count && strcmp(all->gateways[i].address, address) != 0)
        i++;
    return i;
}

const struct linked_gateway *gateway_links_find(const struct gateway_links *all, const char *address)
{
    uint32_t i = address[0] != '\0' ? index_of(all, address) : all->count;

    return i < all->count ? &all->gateways[i] : NULL;
}

/* NULL if the table is full. */
static struct linked_gateway *enter(struct gateway_links *all, enum gateway_service service, const char *address, uint64_t now_ms)
{
    uint32_t i = index_of(all, address);

    if (i == all->count) {
        i = index_of(all, "");
        if (i == LINKED_GATEWAYS_MAX)
            return NULL;
        all->count += i == all->count;
        all->gateways[i] = (struct linked_gateway){.service = service};
        snprintf(all->gateways[i].address, ADDR_TEXT_MAX, "%s", address);
    }
    all->gateways[i].named_ms = now_ms;
    return &all->gateways[i];
}

/* The reports that name it have expired by then. */
static void forget_unused(struct gateway_links *all, uint64_t now_ms)
{
    FOREACH_GATEWAY (g, all) {
        if (now_ms >= g->reported_ms + REPORT_LIFE_MS)
            g->fault_count = 0;
        if (now_ms >= g->named_ms + REPORT_LIFE_MS &&
            (g->hold_down.failed_ms == 0 || now_ms >= g->hold_down.until_ms + HOLD_DOWN_RELAPSE_MS))
            *g = (struct linked_gateway){0};
    }
    while (all->count > 0 && all->gateways[all->count - 1].address[0] == '\0')
        all->count--;
}

void gateway_links_note_call(struct gateway_links *all, enum gateway_service service, const char *address, uint64_t known,
                             uint64_t now_ms)
{
    struct gateway_census *census = &all->census[service];
    uint32_t i = index_of(all, address);

    if (i < all->count)
        all->gateways[i].heard_ms = now_ms;
    if (known >= census->count || (known != 0 && now_ms >= census->counted_ms + CENSUS_LIFE_MS)) {
        census->count = (uint32_t)min_u64(known, UINT16_MAX);
        census->counted_ms = now_ms;
    }
}

/* ---- reports ---- */

struct report {
    char address[ADDR_TEXT_MAX], peers[GATEWAY_FAULTS_MAX][ADDR_TEXT_MAX];
    uint64_t kinds[GATEWAY_FAULTS_MAX], known;
    uint32_t count;
};

static bool take_address(struct bytes text, char out[ADDR_TEXT_MAX])
{
    struct addr parsed;

    label_text(text, out, ADDR_TEXT_MAX);
    return strchr(out, ',') == NULL && addr_parse(bytes_str(out), &parsed) == 0;
}

static bool parse_report(const struct http_params *params, struct report *out)
{
    char name[32];

    for (out->count = 0; out->count < GATEWAY_FAULTS_MAX; out->count++) {
        snprintf(name, sizeof name, GATEWAY_FAULT_PEER, out->count);
        struct bytes peer = http_params_get(params, name);

        if (peer.n == 0)
            break;
        snprintf(name, sizeof name, GATEWAY_FAULT_KIND, out->count);
        if (!take_address(peer, out->peers[out->count]) || http_params_u64(params, name, 0, &out->kinds[out->count]) != 0)
            return false;
    }
    if (http_params_u64(params, GATEWAY_FAULT_KNOWN, 0, &out->known) != 0)
        return false;
    return take_address(http_params_get(params, "address"), out->address) || out->count == 0;
}

/* The gateway's report about that peer, or NULL. */
static const struct gateway_fault *fault_with(const struct gateway_links *all, const struct linked_gateway *g,
                                              const struct linked_gateway *peer)
{
    for (const struct gateway_fault *f = g->faults; f < g->faults + g->fault_count; f++)
        if (&all->gateways[f->peer] == peer)
            return f;
    return NULL;
}

int gateway_links_take_report(struct gateway_links *all, const struct http_params *params, uint64_t now_ms)
{
    struct bytes name = http_params_get(params, GATEWAY_FAULT_SERVICE);
    enum gateway_service service = bytes_eq(name, BYTES_LIT("fs")) ? SERVICE_FS : SERVICE_S3;
    struct report report;

    if (service == SERVICE_S3 && !bytes_eq(name, BYTES_LIT("s3")))
        return 0;
    if (!parse_report(params, &report))
        return DFS_EINVAL;
    bool needs_entry = report.count > 0 || gateway_links_find(all, report.address) != NULL;
    struct linked_gateway *g = needs_entry ? enter(all, service, report.address, now_ms) : NULL;

    gateway_links_note_call(all, service, report.address, report.known, now_ms);
    if (g == NULL)
        return 0;
    g->reported_ms = now_ms;
    g->fault_count = 0;
    for (uint32_t i = 0; i < report.count; i++) {
        const struct linked_gateway *peer = enter(all, service, report.peers[i], now_ms);

        if (peer != NULL && peer != g && peer->service == g->service && fault_with(all, g, peer) == NULL)
            g->faults[g->fault_count++] = (struct gateway_fault){(uint8_t)(peer - all->gateways), evidence_kind(report.kinds[i])};
    }
    return 0;
}

/* ---- the review ---- */

static bool has_just_called(const struct linked_gateway *g, uint64_t now_ms)
{
    return g->heard_ms != 0 && now_ms < g->heard_ms + REPORT_LIFE_MS;
}

bool linked_gateway_is_healthy(const struct linked_gateway *g, uint64_t now_ms)
{
    return has_just_called(g, now_ms) && !g->is_faulty && !g->is_on_faulty_node;
}

void gateway_links_forget_verdict(struct linked_gateway *g)
{
    g->heard_ms = g->chosen_ms = 0;
    g->is_faulty = false;
    g->hold_down = (struct hold_down){0};
}

/* A gateway that has ended is reported too, until its peers have noticed.  It needs no verdict, and its links do not count.  A
 * faulty one holds nothing, and so makes no calls. */
static bool runs(const struct linked_gateway *g, uint64_t now_ms)
{
    return has_just_called(g, now_ms) || g->is_faulty;
}

static void count_links(struct gateway_links *all)
{
    FOREACH_GATEWAY (g, all) {
        g->broken = 0;
        g->is_reported = false;
    }
    FOREACH_GATEWAY (g, all) {
        for (uint32_t i = 0; g->remains && i < g->fault_count; i++) {
            struct linked_gateway *peer = &all->gateways[g->faults[i].peer];

            if (!peer->remains)
                continue;
            g->broken++;
            peer->broken += fault_with(all, peer, g) == NULL; /* a link counts once, even if both ends report it */
            peer->is_reported = true;
        }
    }
}

static bool goes_before(const struct linked_gateway *a, const struct linked_gateway *b)
{
    if (a->broken != b->broken)
        return a->broken > b->broken;
    if ((a->chosen_ms != 0) != (b->chosen_ms != 0))
        return a->chosen_ms != 0;
    return a->is_reported && !b->is_reported;
}

/* The gateways do not lower their count while a fault lasts, so it may include those that have ended since. */
static uint32_t count_running(const struct gateway_census *census)
{
    return (uint32_t)max_u64(census->count - min_u64(census->count, census->ended), census->running);
}

/* Returns NULL if no gateway has enough broken links, if no other is better, or if fewer than half would remain. */
static struct linked_gateway *choose_one(struct gateway_links *all, enum gateway_service service, uint32_t chosen)
{
    struct linked_gateway *best = NULL;
    uint32_t listed = 0, on_faulty_nodes = 0, as_broken = 0;

    count_links(all);
    FOREACH_GATEWAY (g, all) {
        if (g->service != service)
            continue;
        on_faulty_nodes += g->is_on_faulty_node;
        listed += g->remains;
        if (g->remains && (best == NULL || goes_before(g, best)))
            best = g;
    }
    uint64_t left = max_u64(count_running(&all->census[service]), listed + on_faulty_nodes + chosen) - on_faulty_nodes - chosen;

    if (best == NULL || best->broken < (left == 2 || best->hold_down.is_failing ? 1 : 2) || left - 1 < chosen + 1)
        return NULL;
    FOREACH_GATEWAY (g, all)
        as_broken += g->service == service && g->remains && g->broken == best->broken;
    return left == 2 || as_broken < left ? best : NULL;
}

static void collect_evidence(const struct gateway_links *all, struct linked_gateway *g)
{
    g->evidence.is_current = false;
    for (const struct linked_gateway *other = all->gateways; other < all->gateways + all->count; other++) {
        const struct gateway_fault *theirs = fault_with(all, other, g), *own = fault_with(all, g, other);

        if (theirs != NULL)
            evidence_offer(&g->evidence, theirs->kind, true, other->address, g->address, "");
        if (own != NULL)
            evidence_offer(&g->evidence, own->kind, false, g->address, other->address, "");
    }
}

void gateway_links_review(struct gateway_links *all, uint64_t now_ms)
{
    struct linked_gateway *next;

    forget_unused(all, now_ms);
    FOREACH_GATEWAY (g, all) {
        g->remains = runs(g, now_ms) && !g->is_on_faulty_node && !g->is_excused;
        g->is_chosen = false;
    }
    for (enum gateway_service service = 0; service < GATEWAY_SERVICES; service++) {
        for (uint32_t chosen = 0; (next = choose_one(all, service, chosen)) != NULL; chosen++) {
            next->remains = false;
            next->is_chosen = true;
            collect_evidence(all, next);
        }
    }
    FOREACH_GATEWAY (g, all) {
        if (!g->is_chosen || g->chosen_ms == 0)
            g->chosen_ms = g->is_chosen ? now_ms : 0;
        bool is_failing = g->is_chosen && (g->is_faulty || now_ms >= g->chosen_ms + CONFIRM_MS);

        hold_down_note(&g->hold_down, is_failing, now_ms);
        g->is_faulty = is_failing || hold_down_is_on(&g->hold_down, now_ms);
    }
}
