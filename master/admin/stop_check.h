/* Decides whether some daemons may be stopped now: all data must stay readable, writes must go on, and the masters and
 * each service must remain available.  The daemons of a pending planned stop (planned_stops.h) count as stopped.  An answer
 * without such a plan reserves nothing, so two of them do not permit two stops at once.
 *
 * Runs on the leader's loop.  A check looks at every volume that has a replica or a shard on the targets, in one step. */
#ifndef DFS_MASTER_ADMIN_STOP_CHECK_H
#define DFS_MASTER_ADMIN_STOP_CHECK_H

#include "net/text/reporter.h"

#define STOP_TEXT_MAX 4096u

struct data_node;
struct disk_report;
struct jsonw;
struct policies;
struct stop_targets;

struct stop_verdict {
    unsigned obstacles; /* 0: they may be stopped */
    /* Lines that each end with a newline: the obstacles, and what else the operator should know. */
    char reasons[STOP_TEXT_MAX], notes[STOP_TEXT_MAX];
};

/* The owner sets all fields. */
struct stop_checker {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct planned_stops *stops;
    struct controller *controller;
    struct policies *policies;
    struct journals *journals;
    struct coding *coding;
    const struct key_reports *key_reports;
};

/* A lack of memory is an obstacle. */
void stop_check(const struct stop_targets *t, struct stop_verdict *out);
/* The same for the process of one volume server, which is about to be stopped permanently. */
void stop_check_retirement(struct stop_checker *checker, const struct data_node *n, struct stop_verdict *out);

/* Warns of the writes that a drain stops or has stopped.  `disk` is a directory of the server, or NULL for all of them. */
void stop_check_drain(struct policies *policies, const struct data_node *n, const struct disk_report *disk,
                      const struct reporter *reporter);

/* Reports the reasons and the notes. */
void stop_verdict_report(const struct stop_verdict *v, const struct reporter *reporter);
/* Adds "OkToStop" and "Obstacles" to the open object. */
void stop_verdict_json(const struct stop_verdict *v, struct jsonw *w);

#endif
