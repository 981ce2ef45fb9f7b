/* Sets, copies or drops a pin of any journal, and waits until the committed root shows it.  If the journal has a holder, the
 * request goes to that holder.  Otherwise the journal is taken for a moment, without its user; its garbage is then collected too,
 * and a removed journal that has lost its last pin is removed completely, with its own pin in its parent.  One loop, that of the
 * client. */
#ifndef DFS_GATEWAY_JOURNAL_PIN_CHANGE_H
#define DFS_GATEWAY_JOURNAL_PIN_CHANGE_H

#include "gateway/journal/root.h"

/* The caller owns it, zeroes it, sets the fields down to done(), and keeps it until done(). */
struct pin_change {
    uint64_t journal_id;
    struct journal_request request; /* about a pin, or for plan_change.h and snapshot_use.h about a plan */
    void *arg;
    /* Once, never inside the start.  It is no error if a pin to be set exists, or a pin to be dropped or its journal does not.
     * DFS_EAGAIN, only for JOURNAL_REQUEST_PIN: the last holder crashed, so the caller must open the journal with its user, and
     * call journal_apply_request().  DFS_ENOTFOUND: no such journal or source.  DFS_ETOOBIG: see journal_pins_limit().
     * DFS_EINVAL: see pin_may_copy().  Those of root_read. */
    void (*done)(struct pin_change *p, int rc);

    char error[JOURNAL_ERROR_MAX];
    struct journal *journal; /* while the change has opened it, and otherwise NULL */

    /* private */
    struct pin_changer *state;
};

/* The client's holder id is not used, so the caller may itself hold the journal.  Returns 0 if done() will be called;
 * DFS_ENOMEM. */
[[nodiscard]] int pin_change_start(const struct journal_client *client, struct pin_change *p);
/* Ends the change without done(); it may still take effect.  Does nothing if it is not running. */
void pin_change_cancel(struct pin_change *p);
/* The waiting form (net/sys/await.h).  It sets `arg` and done(), and ends the change with DFS_ETIMEOUT after that time. */
[[nodiscard]] int pin_change_await(const struct journal_client *client, struct pin_change *p, uint64_t patience_ms);

#endif
