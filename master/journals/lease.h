/* What the leader keeps in memory for one journal: its lease, its holder's last report, and the requests that wait for the holder.
 *
 * These rules guarantee that once a TAKE is committed, the previous holder no longer believes in its lease (tests/model has the
 * model).  Times are readings of the monotonic clock that were taken after the call arrived.  Pure; one thread at a time. */
#ifndef DFS_MASTER_JOURNALS_LEASE_H
#define DFS_MASTER_JOURNALS_LEASE_H

#include <stdint.h>

#include "net/cluster/journal_register.h"
#include "net/cluster/open_failure.h"

/* A forced TAKE blocks renewals until this long after the lease has ended, so that its caller has time to repeat it. */
#define LEASE_FORCE_MS 3000u
/* A tool's request is dropped after this time, because the tool may have given up. */
#define LEASE_REQUEST_MS 5000u

/* A client that names itself keeps its disk from others for so long after it was last connected, or has asked to reconnect. */
#define LEASE_CLIENT_SILENCE_MS 60000u

/* A client that has left the holder for another gateway stops the renewals until this long after the lease has ended, or after its
 * last TAKE.  Between two of those it may wait for a gateway that is down. */
#define LEASE_MOVE_MS 10000u

/* A relay has asked for its disk at a gateway that must wait for the lease.  Zeroed if none has. */
struct lease_move {
    uint64_t client_id, connection;
    uint64_t since_ms, until_ms;
    bool is_announced; /* a renewal has asked the holder to release the disk */
};

/* The last report that the journal cannot be opened (open_failures.h). */
struct open_failure {
    enum open_failure_cause cause;
    struct fid root; /* these two as the sender has read them */
    uint64_t epoch;
    uint64_t reported_ms;
    char address[ADDR_TEXT_MAX]; /* of the sender, or "" */
    char error[JOURNAL_WAIT_TEXT_MAX];
};

struct lease {
    uint64_t journal_id;
    uint64_t epoch;           /* to which the fields below belong */
    uint64_t until_ms;        /* the holder may believe in the lease until then */
    uint64_t forced_until_ms; /* no renewal is granted until then */
    uint64_t source_until_ms; /* the source of a migration counts as having its guest until then */
    struct lease_move move;
    /* These two outlast the epoch.  No gateway takes the disk from the attached one before the first.  Until the second, one that
     * tries is rejected instead of being told to wait. */
    uint64_t reserved_until_ms, expected_until_ms;
    uint64_t client_until_ms; /* outlasts the epoch too: nobody takes the disk from an attached client before then */
    /* The TAKEs that this leader has proposed, and how many of them can no longer take effect.  Neither count ever falls. */
    uint64_t takes_proposed, takes_settled;

    uint64_t report_ms;      /* 0: no report has arrived in this epoch */
    uint64_t report_version; /* of the register, when the report arrived */
    struct journal_report report;
    struct open_failure failure; /* outlasts the epoch */

    uint32_t request_count;
    struct lease_request {
        struct journal_request request;
        uint64_t until_ms;
    } *requests; /* NULL, or room for JOURNAL_REQUESTS_MAX */
};

/* Starts over for the register's current epoch.  The lease counts as renewed at inherited_ms, the latest time at which an earlier
 * leader can have renewed it.  *l is zeroed, or was used for the same journal. */
void lease_reset(struct lease *l, const struct journal_register *reg, uint64_t inherited_ms);
void lease_release(struct lease *l);

/* 0 if the journal is released or its lease has ended. */
uint64_t lease_left_ms(const struct lease *l, const struct journal_register *reg, uint64_t now_ms);

/* Extends the lease of the register's holder.  confirmed: raft_cluster_is_confirmed(), read after the call arrived.  DFS_EBUSY: a
 * takeover is pending; DFS_EAGAIN: the leader is not confirmed. */
int lease_renew(struct lease *l, const struct journal_register *reg, bool confirmed, uint64_t now_ms);

/* Returns 0 if a TAKE by `taker` may be proposed now, and from then on grants no renewal until lease_settle_takes().  Otherwise
 * returns DFS_EBUSY, and with `force` blocks renewals, so that the lease ends. */
int lease_begin_take(struct lease *l, const struct journal_register *reg, uint64_t taker, bool force, uint64_t now_ms);
/* Reports that an entry has been committed which was proposed when takes_proposed had this value.  The log is applied in order, so
 * those TAKEs have taken effect or never will. */
void lease_settle_takes(struct lease *l, uint64_t takes_proposed);

/* Notes that the TAKE for this connection of a client must wait for the lease. */
void lease_note_move(struct lease *l, const struct gateway_name *client, uint64_t now_ms);
/* Whether a holder that serves this connection of a client must get no renewal, because the client has left it.  The holder first
 * gets one more, which gives it the time to release the disk. */
bool lease_is_abandoned(const struct lease *l, const struct gateway_name *client, uint64_t now_ms);
/* Call it when a renewal is granted.  A client that is back at the holder ends its move. */
void lease_note_client(struct lease *l, const struct gateway_name *client);

/* Queues a request for the holder.  It is dropped if it is already queued, the queue is full or memory is short: the tool repeats
 * it. */
void lease_add_request(struct lease *l, const struct journal_request *request, uint64_t now_ms);
/* Empties the queue into `out`, and returns how many of its requests had not expired. */
uint32_t lease_take_requests(struct lease *l, uint64_t now_ms, struct journal_request out[JOURNAL_REQUESTS_MAX]);

#endif
