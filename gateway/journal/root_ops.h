/* What tools do with journals that they do not hold: read a root, create one, and roll one back.  pin_change.h changes pins.
 *
 * The caller owns each operation, zeroes it, sets the fields above done(), and keeps it and what it points to until done().  A
 * start returns 0 if done() will be called, once and never inside the start; otherwise DFS_ENOMEM or DFS_EINVAL.  An operation
 * retries through outages for the client's timeout_ms.  After any failure `error` has one line.
 * One loop, that of the client. */
#ifndef DFS_GATEWAY_JOURNAL_ROOT_OPS_H
#define DFS_GATEWAY_JOURNAL_ROOT_OPS_H

#include "gateway/journal/root.h"

/* Reads a journal's register, its committed root and its pins, all of one version. */
struct root_read {
    const char *name;
    uint64_t id;         /* instead of the name, if not 0 */
    bool wants_manifest; /* also read the manifest of `pin`, or of the root's checkpoint if that is NULL */
    const char *pin;
    /* For the holder: the register is not fetched, `collections` stays empty, and outages are waited out without a limit. */
    const struct journal_register *known;
    void *arg;
    /* DFS_ENOTFOUND: there is no such journal or pin.  DFS_ECORRUPT: a needle is damaged or lost.  DFS_EVERSION, and the
     * errors of REGISTER_GET. */
    void (*done)(struct root_read *r, int rc);

    struct journal_register reg; /* reg.id is 0 if the register was not found */
    struct journal_report report;
    uint64_t lease_left_ms;
    struct journal_collections collections;
    struct journal_root root;
    struct bytes manifest; /* that of a removed journal is empty */
    char error[JOURNAL_ERROR_MAX]; /* during the read: why it waits */

    /* private */
    struct root_reader *state;
};

/* Starts the read. */
int root_read_start(const struct object_client *c, struct root_read *r);
/* Ends it without done().  Does nothing if it is not running. */
void root_read_cancel(struct root_read *r);
/* The waiting form (net/sys/await.h).  It sets `arg` and done(). */
int root_read_await(const struct object_client *c, struct root_read *r);
/* Frees `root` and `manifest`, after any outcome.  The read may then be started again. */
void root_read_release(struct root_read *r);

/* Enables journals in the cluster if necessary, stores a first checkpoint and root, and creates the register. */
struct journal_create {
    const char *name;
    enum journal_kind kind;
    uint64_t id;             /* 0: a random one is chosen and set here */
    const char *replication; /* NULL or "" for the masters' default */
    const char *collection;  /* of a disk; anything but a derived collection, also NULL, means the base */
    uint64_t parent_id;      /* for a clone, with the pin that the caller has already set in the parent */
    const char *parent_pin;
    struct journal_usage usage;
    struct bytes manifest;
    bool may_use_reserve; /* so that it succeeds in a full store too */
    void *arg;
    /* DFS_EEXIST: the name is taken.  DFS_ENOSPC: the store is full, or cannot place that replication. */
    void (*done)(struct journal_create *c, int rc);

    bool may_exist; /* after a failure: the masters may have created the register, so the pin in the parent must stay */
    char error[JOURNAL_ERROR_MAX];

    /* private */
    struct journal_creator *state;
};

/* Starts the creation. */
[[nodiscard]] int journal_create_start(const struct object_client *c, struct journal_create *create);
/* Ends it without done(), as a crash would.  Does nothing if it is not running. */
void journal_create_cancel(struct journal_create *create);

/* The needles that a checkpoint uses and the journal owns, without the manifest. */
struct needle_set {
    struct journal_needle *v;
    size_t count, cap;
};

/* Makes the checkpoint of a pin the current one again, in a single commit and without copying a needle.  That commit also sets an
 * undo pin on the checkpoint that it replaces.  A removed journal gets its name back.  It waits out outages without a limit. */
struct journal_rollback {
    uint64_t journal_id;
    uint64_t next_epoch;      /* one more than that of the released register from which the following fields were read */
    const char *pin;          /* the undo pin of the journal's removal is dropped by the same commit */
    struct bytes manifest;    /* of the pin */
    struct needle_set target; /* of the pin; both sets are changed in place */
    struct needle_set current;
    void *arg;
    /* DFS_EAGAIN: the journal may have a tail.  DFS_ETOOBIG: there is no room for the undo pin.
     * DFS_EDENIED: a guest has the disk.  DFS_EEXIST: another journal has the name of this removed one.  Those of
     * journal_ops.closed(). */
    void (*done)(struct journal_rollback *r, int rc);

    char error[JOURNAL_ERROR_MAX];
    struct journal *journal; /* until done(); journal_abort() ends the rollback as a crash would */
};

/* Starts the rollback. */
[[nodiscard]] int journal_rollback_start(const struct journal_client *client, struct journal_rollback *r);

#endif
