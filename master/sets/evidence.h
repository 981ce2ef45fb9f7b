/* The most telling report of failing work in which a node takes part, as the status shows it.  Pure; any thread. */
#ifndef DFS_MASTER_SETS_EVIDENCE_H
#define DFS_MASTER_SETS_EVIDENCE_H

#include <stddef.h>
#include <stdint.h>

#include "net/addr.h"
#include "net/pb/sets.pb-c.h"

#define EVIDENCE_DETAIL_MAX 128u

/* Zeroed, there is none. */
struct evidence {
    char caller[ADDR_TEXT_MAX], callee[ADDR_TEXT_MAX]; /* "host:port"; the callee has the port that fails */
    char detail[EVIDENCE_DETAIL_MAX];
    DfsPb__PeerFaultKind kind;
    bool is_inbound; /* the node is the callee */
    bool is_current; /* the owner clears this, so that the next offer replaces the report even if it says less */
};

/* The kind for a number from the network.  That of a later version counts as a failure without a known cause. */
DfsPb__PeerFaultKind evidence_kind(uint64_t number);
/* Keeps the report if it says more than the present one.  The texts are copied. */
void evidence_offer(struct evidence *e, DfsPb__PeerFaultKind kind, bool is_inbound, const char *caller, const char *callee,
                    const char *detail);
/* Writes a clause that can follow "because", in which "it" is the node. */
void evidence_describe(const struct evidence *e, char *out, size_t cap);
/* A static sentence for the operator. */
const char *evidence_remedy(const struct evidence *e);

#endif
