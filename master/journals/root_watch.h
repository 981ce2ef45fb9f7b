/* Tells the leader in which volumes the tail of a journal may be.  A register does not say that, so the leader reads its root.
 *
 * The status needs this for a journal that no gateway is trying to open, and a node that stops needs it to know when nothing
 * depends on the journal directories (-journalDir) any more.  Roots are read one at a time, and only while the cluster has journal
 * directories or lacks a volume.  Runs on the master's loop. */
#ifndef DFS_MASTER_JOURNALS_ROOT_WATCH_H
#define DFS_MASTER_JOURNALS_ROOT_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "master/journals/journal_roots.h"
#include "net/cluster/journal_register.h"

struct journal_view;
struct root_watch;

enum root_state {
    ROOT_UNREAD,
    ROOT_UNAVAILABLE, /* the last read has failed, and will be repeated */
    ROOT_MISSING,     /* an up-to-date replica of its volume lacks it */
    ROOT_KNOWN,
};

/* Valid for the current step of the loop. */
struct root_facts {
    enum root_state state;
    const uint32_t *tail_volumes; /* those in which the root lists ids for records */
    uint32_t tail_volume_count;
};

/* Sets m->roots.  DFS_ENOMEM. */
int root_watch_new(struct master_server *m);
/* Cancels the read in progress, before m->client is freed.  This and the next accept NULL. */
void root_watch_stop(struct root_watch *w);
/* Frees it, after the HTTP servers. */
void root_watch_free(struct root_watch *w);
/* Starts the next read if one is due.  Call it periodically, also on a follower. */
void root_watch_step(struct master_server *m);

/* What is known of the register's present root. */
struct root_facts root_watch_facts(const struct master_server *m, const struct journal_register *reg);
/* Whether a root that the status needs has not been read yet. */
bool root_watch_is_behind(const struct master_server *m);
/* Whether the journal's holder reports to this leader, and has read the tail.  It then needs none of the tail's volumes. */
bool journal_view_is_served(const struct journal_view *view);

/* The journals that may have records in journal directories. */
struct ssd_tails {
    uint32_t moving;             /* their holders are expected to write a checkpoint */
    uint32_t stranded;           /* they have no holder */
    char name[JOURNAL_NAME_MAX]; /* of one of them, or "" */
};

/* Tells all holders, for the next few seconds, to move their records to the data directories, and counts those that remain. */
void root_watch_flush_ssds(struct master_server *m, struct ssd_tails *out);
/* Whether that request is in force. */
bool root_watch_is_flushing(const struct master_server *m);
/* Whether a server with volumes in a journal directory has started since the last such request.  That ends the request, because
 * the server will make its own when it stops. */
bool root_watch_is_stop_over(const struct master_server *m);
/* Call it when this master becomes the leader.  The former leader may have received a request until now.  If a master is
 * stopping, its request stays in force. */
void root_watch_lead(struct master_server *m);

#endif
