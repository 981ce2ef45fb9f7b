/* Works out what the loss of each data center and of each rack would stop: the majority of the masters, the reading of
 * replicas, journals and shards, and writes.  The results are notes, because the operator has chosen the layout; a replica
 * that violates it has another finding.
 *
 * The survey rides on the count of files (file_count.h), so it needs no walk of its own over the volumes.  It does nothing on a
 * follower, or in a cluster with one rack.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_SITE_LOSS_H
#define DFS_MASTER_HEALTH_SITE_LOSS_H

#include "master/health/cluster_findings.h"

struct site_survey;

/* The master is borrowed.  DFS_ENOMEM. */
int site_survey_new(struct monitor *monitor, struct site_survey **out);
/* NULL is allowed. */
void site_survey_free(struct site_survey *s);

/* One count: its start, each volume that has files, and its end, from which on check_site_loss() shows it. */
void site_survey_begin(struct site_survey *s);
void site_survey_add(struct site_survey *s, const struct topo_volume *v, uint64_t files);
void site_survey_end(struct site_survey *s);

/* Adds the notes.  Call it on the leader, after the checks that may find a fault.  Returns "3 data centers", or in a single
 * one "3 racks", if the cluster is known to survive the loss of any one of those, and otherwise "". */
struct phrase check_site_loss(const struct cluster_check *check, const struct site_survey *s);

#endif
