/* Ranks the reports of failing work, and puts them into words. */
#include "master/sets/evidence.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"

#define KIND(name) DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_##name

static const struct {
    uint8_t rank; /* higher for a report that comes closer to the cause */
    const char *inbound, *outbound, *remedy;
} kinds[] = {
    [KIND(NO_RESPONSE)] = {0, "gets no response from its port", "it gets no response from",
                           "Check the firewalls and the network link of that node, and whether it is out of memory or file "
                           "descriptors."},
    [KIND(WRITES_TIME_OUT)] = {1, "gets responses to probes, but none to its work, from its port",
                               "it gets responses to probes, but none to its work, from",
                               "See the log of that node, or restart it."},
    [KIND(WRITES_REJECTED)] = {2, "has its work rejected at its port", "its work is rejected by",
                               "See the log of that node, or restart it."},
    [KIND(LARGE_PACKETS)] = {3, "can exchange small packets, but no large ones, with its port",
                             "it can exchange small packets, but no large ones, with",
                             "Check the MTU of that node's network interface, and that of its switch port."},
    [KIND(PACKET_LOSS)] = {4, "loses many packets on the way to or from its port", "it loses many packets on the way to or from",
                           "Check the cable, the network interface and the switch port of that node."},
    [KIND(WRONG_KEY)] = {5, "has its key or certificate rejected at its port", "its key or certificate is rejected by",
                         "Give that node the same cluster key as the others, and a certificate of the same CA for its address."},
};

DfsPb__PeerFaultKind evidence_kind(uint64_t number)
{
    return number < ARRAY_LEN(kinds) ? (DfsPb__PeerFaultKind)number : KIND(WRITES_REJECTED);
}

/* Of two equal reports, the one about the node's own port names what to look at. */
void evidence_offer(struct evidence *e, DfsPb__PeerFaultKind kind, bool is_inbound, const char *caller, const char *callee,
                    const char *detail)
{
    if (e->is_current && 2 * kinds[kind].rank + is_inbound <= 2 * kinds[e->kind].rank + e->is_inbound)
        return;
    e->kind = kind;
    e->is_inbound = is_inbound;
    e->is_current = true;
    snprintf(e->caller, sizeof e->caller, "%s", caller);
    snprintf(e->callee, sizeof e->callee, "%s", callee);
    snprintf(e->detail, sizeof e->detail, "%s", detail);
}

void evidence_describe(const struct evidence *e, char *out, size_t cap)
{
    const char *colon = strrchr(e->callee, ':');
    char detail[sizeof e->detail + sizeof " ()"] = "";

    if (e->detail[0] != '\0')
        snprintf(detail, sizeof detail, " (%s)", e->detail);
    if (e->is_inbound)
        snprintf(out, cap, "%.120s %s %.5s%s", e->caller, kinds[e->kind].inbound, colon != NULL ? colon + 1 : "", detail);
    else
        snprintf(out, cap, "%s %.120s%s", kinds[e->kind].outbound, e->callee, detail);
}

const char *evidence_remedy(const struct evidence *e)
{
    return kinds[e->kind].remedy;
}
