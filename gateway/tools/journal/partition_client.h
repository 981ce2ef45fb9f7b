/* Blocking calls to the partitions of a service, for commands.  The holder of a partition runs every request, so a gateway
 * must be running unless `takes_vacant` is set.  A function returns 0, or a code with one line in `admin.error`.  One thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_PARTITION_CLIENT_H
#define DFS_GATEWAY_TOOLS_JOURNAL_PARTITION_CLIENT_H

#include "gateway/map/partitions/partitions.h"
#include "gateway/tools/journal/journal_admin.h"

struct partition_client {
    struct journal_admin admin;      /* also for other work on the cluster; admin.sync reads and deletes needles */
    struct partitions *partitions;   /* partitions_view() is complete after the first call that succeeds */
    struct partitions *file_systems; /* those that a client of S3 has opened for a file bucket, or NULL */
    /* The caller may set it.  This process then takes or creates a partition that has no holder, for one call at a time.  Such a
     * call has no ticket, so it must be safe to repeat. */
    bool takes_vacant;
    int (*serve_vacant)(uint32_t index, struct map_txn *t, struct bytes request); /* needed with it; see map_call.run() */

    /* private */
    const char *service;
    char *response;
};

/* service: "s3" or "fs".  tool: such as "s3 key".  They and `masters` are borrowed until the close, and *c must not move.  Sends
 * nothing yet.  After a failure there is nothing to close. */
int partition_client_open(struct partition_client *c, const char *service, const char *tool, const char *masters,
                          uint32_t timeout_ms);
void partition_client_close(struct partition_client *c);

/* Reads the number of partitions and the collections, without a gateway. */
int partition_client_read_label(struct partition_client *c, uint32_t *count, struct journal_collections *collections);
/* Runs a request at the holder of a partition; see struct partition_call for `changes` and the errors.  The response is valid
 * until the next call or the close. */
int partition_client_call(struct partition_client *c, uint32_t index, struct bytes request, bool changes, struct bytes *response);
/* Like partition_client_call(), for any kind of call and any partitions on the client's loop.  It sets the timeout and done() of a
 * copy of the call, and does not look for the masters first. */
int partition_client_send(struct partition_client *c, struct partitions *partitions, const struct partition_call *call,
                          struct bytes *response);

/* Tells a terminal after a few seconds that the command is waiting for `what`, followed by the quoted name. */
struct wait_notice {
    const char *what, *name;
    struct loop_timer timer; /* private */
};

/* These two bracket a wait.  It says nothing if the timeout ends first. */
void wait_notice_begin(struct wait_notice *n, struct loop *loop, uint32_t timeout_ms);
void wait_notice_end(struct wait_notice *n);

#endif
