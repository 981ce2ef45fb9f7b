/* The passes over a list of declarations at a gateway's start.  Each pass takes those that are not applied yet, one at a time and
 * in order, and another follows after a pause until none is left.  They run on one fiber.  The service knows what a declaration is.
 * The gateway's loop, unless stated otherwise. */
#ifndef DFS_GATEWAY_SERVICE_PROVISION_PASSES_H
#define DFS_GATEWAY_SERVICE_PROVISION_PASSES_H

#include "net/sys/await.h"
#include "net/sys/log.h"

#define PROVISION_SUBJECT_MAX 200u

/* The caller owns it, zeroes it, and sets the callbacks before provision_passes_init(). */
struct provision_passes {
    /* Sets `where` and `subject`, and applies that declaration.  It is applied unless a failure is reported meanwhile. */
    void (*apply)(struct provision_passes *p, uint32_t index);
    void (*on_pass_ended)(struct provision_passes *p); /* may be NULL */

    uint32_t pending; /* the declarations that are not applied yet */

    /* Of the present declaration, for the log. */
    const char *where;
    char subject[PROVISION_SUBJECT_MAX]; /* such as "the bucket 'photos'" */
    bool has_changed;                    /* the service sets it when it writes something */
    bool has_failed;

    /* private */
    struct loop *loop;
    struct fiber fiber;
    struct sync_wait start;
    struct log_gate gate;
    bool *is_applied;
    uint32_t count;
    bool is_retry;        /* this is not the first pass */
    bool has_pass_failed; /* any declaration of this pass */
};

/* Main thread.  DFS_ENOMEM, after which there is nothing to release. */
int provision_passes_init(struct provision_passes *p, struct loop *loop, uint32_t count);
/* After the loop has ended.  It cancels the present declaration. */
void provision_passes_release(struct provision_passes *p);

/* The first pass begins in the loop's next turn.  Also on the main thread, before the loop runs. */
void provision_passes_start(struct provision_passes *p);
/* Logs a failure at the line `where`, so that the next pass repeats the declaration.  Returns whether it is the one to show in the
 * status: the first of a later pass.  The first pass may meet a cluster that starts, and further failures may be consequences. */
bool provision_passes_report(struct provision_passes *p, const char *where, const char *why);

#endif
