/* Counts files by their number of replicas, from the heartbeats.  It works in slices, because there may be millions of volumes.
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_FILE_COUNT_H
#define DFS_MASTER_HEALTH_FILE_COUNT_H

#include "master/sets/node_health.h"
#include "master/topology/topology.h"
#include "net/health/findings.h"

struct monitor;
struct site_survey;

/* Zeroed, it is ready to start.  Files without any replica are not counted, because no server reports them. */
struct file_count {
    uint32_t cursor;
    uint64_t began_s, began_ms; /* wall clock; loop time */
    bool has_s3, has_fs, has_vdisks; /* the cluster does */
    struct data_share all, under_replicated;
    struct data_share safe;     /* it has several replicas */
    uint64_t sole_needles;      /* they have exactly one */
    uint32_t under_replicated_volumes;
    uint32_t least, most;       /* replicas, among the files that have several */
    bool has_legacy;            /* one of those is on a server that does not verify replicas */
};

struct data_phrase {
    char text[160];
    bool is_singular;
};

/* Adds needles of a collection with that role. */
void data_share_add(struct data_share *share, enum collection_role role, uint64_t needles);
/* "150 blobs", or "150 blobs, S3 data and virtual disk data". */
struct data_phrase data_share_phrase(const struct data_share *share, const struct file_count *c);

/* What the gateways store in this cluster: "S3 buckets", or "S3 buckets, file systems or virtual disks" with the word "or". */
struct data_phrase gateway_data_phrase(const struct file_count *c, const char *conjunction);

/* Counts about a thousand volumes.  True: the count is complete, and each server's node_health has its share.  The survey
 * is shown the same volumes. */
bool file_count_step(struct file_count *c, struct monitor *monitor, struct site_survey *sites);
/* Appends to a finding's text how many replicas the data has, and which server must not fail.  `report` has the numbers of S3
 * objects and virtual disks.  verified: the replicas were compared. */
void file_count_say(const struct file_count *c, const struct topology *t, const struct findings *report, bool verified, char *text);

#endif
