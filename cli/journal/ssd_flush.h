/* The step of an orderly stop in which the journals move their records from the journal directories (-journalDir) to the data
 * directories.  A checkpoint needs a majority of the masters and of the replicas, so a node takes this step for the whole cluster
 * while its own servers still run.  The last nodes to stop then find nothing left to move. */
#ifndef DFS_CLI_JOURNAL_SSD_FLUSH_H
#define DFS_CLI_JOURNAL_SSD_FLUSH_H

#include <pthread.h>
#include <stdint.h>

#include "net/sys/loop.h"

#define SSD_FLUSH_WHY_MAX 1024u

struct master_server;
struct store;

/* The caller zeroes it, and sets the fields above `why`. */
struct ssd_flush {
    const char *masters; /* borrowed */
    uint32_t timeout_ms;
    struct store *store;          /* of the volume server in this process, or NULL */
    struct master_server *master; /* in this process, or NULL */
    struct loop *master_loop;
    struct loop *loop; /* `done` is posted to it */
    struct loop_msg done;

    char why[SSD_FLUSH_WHY_MAX]; /* afterwards: why writes may be left in the journal directories, or "" */

    /* private */
    pthread_t thread;
    bool has_thread;
};

/* Starts the step on a thread of its own.  It ends at once in a cluster without journal directories.  The servers and their loops
 * must run until `done` arrives. */
void ssd_flush_start(struct ssd_flush *f);
/* Joins the thread, if there is one.  Call it after `done` has arrived. */
void ssd_flush_release(struct ssd_flush *f);

#endif
