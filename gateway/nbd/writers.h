/* Decides which connections may write to a disk, so that it has one writer.  DESIGN.md gives the reasons.
 *
 * NBD does not identify clients.  Connections count as one client if they have the same address, and no client has begun or ceased
 * to write between their starts.  The export's loop only. */
#ifndef DFS_GATEWAY_NBD_WRITERS_H
#define DFS_GATEWAY_NBD_WRITERS_H

#include <stdint.h>
#include <sys/queue.h>

#include "net/cluster/journal_register.h"
#include "net/sys/sock.h"

/* The connections of one disk. */
struct writers {
    /* Set by the owner; the rest starts zeroed. */
    const char *disk;
    bool is_shared;        /* every client may write */
    bool admits_successor; /* the next other client that writes takes the writer's place, as in a migration */

    LIST_HEAD(, writer) all;
    uint64_t terms;                       /* how often a client has become the writer */
    uint64_t writes;                      /* that were admitted */
    char rejected[SOCK_ADDRESS_TEXT_MAX]; /* the last client that was rejected in this term, or "" */
};

/* Embedded in a connection.  A zeroed one belongs to no set, and may always write. */
struct writer {
    /* Set by the connection. */
    const char *address;
    /* Has TCP probe the client's host from now on, and returns for how long there has been no sign that the client is alive. */
    uint64_t (*probe)(struct writer *w);
    bool is_ending; /* the client has closed the connection, whose last requests are being read */

    /* private */
    struct writers *set;
    LIST_ENTRY(writer) entry;
    enum { WRITER_READS, WRITER_WRITES, WRITER_WAITS, WRITER_REJECTED } state;
    uint64_t cohort;
    bool is_successor; /* it has connected while one was admitted */
    uint64_t waits_since_ms;
    uint64_t rejected_at_write; /* the set's `writes` at the first rejection */
};

/* The set may be NULL. */
void writer_join(struct writer *w, struct writers *set);
/* The connection submits no further request.  It may be repeated. */
void writer_leave(struct writer *w);
/* Asks for the connection's next write.  DFS_EAGAIN: ask again soon.  DFS_EDENIED: another client is the writer. */
int writer_admit(struct writer *w, uint64_t now_ms);

/* Tells `dfs nbd info` who writes, and who may not. */
void writers_report(const struct writers *set, struct journal_report *out);

#endif
