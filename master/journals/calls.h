/* Carries out the calls on journal registers (enum register_op) at the leader.  DESIGN.md explains when it may respond to a call.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_JOURNALS_CALLS_H
#define DFS_MASTER_JOURNALS_CALLS_H

#include <stdint.h>
#include <sys/queue.h>

#include "master/base/sequencer.h"
#include "net/cluster/journal_message.h"
#include "net/sys/loop.h"

struct journals;

/* The caller owns it, zeroes it, and sets the first fields.  It must stay valid until done(). */
struct journal_call {
    struct journal_message request;
    /* For REGISTER_LIST the caller sets `page`.  DFS_EUNAVAILABLE in `rc` may mean that another master is now the leader. */
    struct journal_message response;
    void (*done)(struct journal_call *call); /* once, possibly inside journal_call_run(); response.keys ends with it */
    void *arg;

    /* private */
    struct journals *journals;
    uint64_t give_up_ms;
    bool synced, proposed;   /* an entry was committed after the call arrived; that entry was the call's own change */
    uint64_t takes_proposed; /* of the journal's lease, when the barrier was requested */
    struct attachment attachment; /* that a REGISTER_ATTACH has proposed for its own disk; otherwise its serial is 0 */
    struct sequencer_waiter barrier;
    LIST_ENTRY(journal_call) polling;
};

/* The calls that wait for the leader to become ready; embedded in struct journals. */
struct journal_calls {
    LIST_HEAD(, journal_call) polling;
    struct loop_timer timer;
};

/* Call it once, when `journals` has its parts. */
void journal_calls_init(struct journals *journals);
/* Ends the calls that still wait.  Call it after sequencer_stop() and raft_cluster_stop(). */
void journal_calls_stop(struct journals *journals);

/* Checks the request, carries it out and calls done().  The wait ends at the latest when this master stops being the leader. */
void journal_call_run(struct journals *journals, struct journal_call *call);

#endif
