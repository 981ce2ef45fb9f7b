/* Tells the leader in which volumes the tail of a journal may be.  A register does not say that, so the leader reads its root.
 *
 * The status needs this for a journal that no gateway is trying to open, and a node that stops needs it to know when nothing
 * depends on the journal directories (-journalDir) any more.  Roots are read one at a time, and only while the cluster has journal
 * directories or lacks a volume.  Runs on the master's loop. */
#ifndef DFS_MASTER_JOURNALS_ROOT_WATCH_H
#define DFS_MASTER_JOURNALS_ROOT_WATCH_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/cluster/journal_register.h"

#define SSD_FLUSH_ROUTE "/journal/flush"

struct journal_view;
struct journals;
struct root_watch;
struct topology;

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

/* Sets *volumes to the distinct volumes in which a root lists ids for records.  The caller frees it.  `needle` may have any
 * content.  Returns 0 or an error.  The format of roots belongs to the gateways, so the process supplies this. */
typedef int tail_volumes_fn(struct bytes needle, uint32_t **volumes, uint32_t *count);

/* Sets journals->roots.  DFS_ENOMEM. */
int root_watch_new(struct journals *journals);
/* Without this call the master reads no roots.  Call it before the master's loop runs. */
void root_watch_set_decoder(struct journals *journals, tail_volumes_fn *decode);
/* Cancels the read in progress, before journals->client is freed.  This and the next accept NULL. */
void root_watch_stop(struct root_watch *w);
/* Frees it, after the HTTP servers. */
void root_watch_free(struct root_watch *w);
/* Starts the next read if one is due.  Call it periodically, also on a follower. */
void root_watch_step(struct journals *journals);

/* What is known of the register's present root. */
struct root_facts root_watch_facts(const struct journals *journals, const struct journal_register *reg);
/* Whether a root that the status needs has not been read yet. */
bool root_watch_is_behind(const struct journals *journals);
/* Whether the journal's holder reports to this leader, and has read the tail.  It then needs none of the tail's volumes. */
bool journal_view_is_served(const struct journal_view *view);

/* The journals that may have records in journal directories. */
struct ssd_tails {
    uint32_t moving;             /* their holders are expected to write a checkpoint */
    uint32_t stranded;           /* they have no holder */
    char name[JOURNAL_NAME_MAX]; /* of one of them, or "" */
};

/* Tells all holders, for the next few seconds, to move their records to the data directories, and counts those that remain. */
void root_watch_flush_ssds(struct journals *journals, struct ssd_tails *out);
/* Whether that request is in force. */
bool root_watch_is_flushing(const struct journals *journals);
/* Whether a server with volumes in a journal directory has started since the last such request.  That ends the request, because
 * the server will make its own when it stops. */
bool root_watch_is_stop_over(const struct journals *journals);
/* Call it when this master becomes the leader.  The former leader may have received a request until now.  If a master is
 * stopping, its request stays in force. */
void root_watch_lead(struct journals *journals);

/* Whether an online volume server has volumes in a journal directory (-journalDir). */
bool root_watch_has_ssd_volumes(const struct topology *t);

/* How the journals depend on a volume that holds only the records of tails. */
enum tail_use {
    TAIL_UNUSED,  /* no root lists it */
    TAIL_PENDING, /* a root has yet to be read, or a holder has yet to drop its range there */
    TAIL_NEEDED,  /* a journal cannot be opened without it, or that cannot be ruled out */
};

/* Decides that from the roots that the leader has read. */
enum tail_use root_watch_tail_use(struct journals *journals, uint32_t volume_id);
/* For the next few seconds, the leader reads all roots, and the holders drop their ranges in the journal directories. */
void root_watch_request_flush(struct journals *journals);

#endif
