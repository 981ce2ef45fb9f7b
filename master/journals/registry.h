/* The leader's view of all journals: the registers of the Raft log, with the lease of each, and whether they may be used.
 *
 * The calls (calls.h) and the status read it.  On a master that is not the leader it has no leases.  Runs on the master's loop. */
#ifndef DFS_MASTER_JOURNALS_REGISTRY_H
#define DFS_MASTER_JOURNALS_REGISTRY_H

#include <stdint.h>

#include "master/journals/gateways.h"

#define REGISTRY_EVIDENCE_MAX 256u
/* A shorter wait, such as one for a silent volume server, is part of normal operation and is not shown. */
#define JOURNAL_WAIT_SHOWN_MS 3000u

struct journals;
struct lease;

/* Embedded in struct journals; zeroed, it is empty. */
struct journal_registry {
    struct lease *leases; /* by ascending journal id; only those that a call has needed */
    uint32_t lease_count, lease_cap;
    struct gateway_list gateways;
    uint64_t inherited_ms; /* an earlier leader can have renewed leases until then */
    uint64_t renewed_ms;   /* when this leader last renewed one */
    bool doubted;          /* the registers were shown to be outdated, and the Raft log does not say so yet */
    bool marking;          /* the entry that says so has been proposed */
    bool were_enabled;     /* a volume server remembers that a leader has named the collections of journals */
    char evidence[REGISTRY_EVIDENCE_MAX]; /* of the last registry_doubt() of this leader; or "" */
};

/* This master has become the leader, or has ceased to be. */
void registry_lead(struct journals *journals);
void registry_release(struct journal_registry *r);

/* A server or a holder knows of a state that is newer than the Raft log.  `evidence` is a clause that names it,
 * for the log and the status. */
void registry_doubt(struct journals *journals, const char *evidence);
/* Repeats the work of registry_doubt() if the Raft log did not take its entry.  Call it periodically. */
void registry_sweep(struct journals *journals);
/* Whether journal calls are rejected until `dfs journal rebuild` has run.  That includes a log that does not know of journals,
 * while volumes exist that may hold some. */
bool registry_needs_rebuild(struct journals *journals);

/* The lease of a register of the Raft log, valid until this function is called again.  NULL if out of memory. */
struct lease *registry_lease(struct journals *journals, const struct journal_register *reg);

/* A journal as calls and the status show it. */
struct journal_view {
    struct journal_register reg;  /* with the latest usage */
    struct journal_report report; /* zero unless the holder has renewed at this leader, and its lease has not ended */
    uint64_t lease_left_ms;
    bool has_report;
    bool was_unused; /* the holder's last report to this leader counted no clients */
};
void registry_view(const struct journals *journals, const struct journal_register *reg, struct journal_view *out);

/* How long a rebuild must wait until no holder believes in a lease.  Outdated registers do not show all leases, so the longest
 * possible one is assumed for them, unless `trust_registers` is set. */
uint64_t registry_longest_lease_ms(const struct journals *journals, bool trust_registers);

#endif
