/* The messages that describe snapshots of either kind, and one response of ListSnapshots.  The thread of the call. */
#ifndef DFS_CLI_CSI_SNAPSHOT_PAGE_H
#define DFS_CLI_CSI_SNAPSHOT_PAGE_H

#include "cli/csi/volume_spec.h"

/* It must not move, because the messages point into it. */
struct snapshot_description {
    Csi__SnapshotEntry entry;
    Csi__Snapshot snapshot;
    Csi__Timestamp created;
    struct volume_id id, source;
};

/* The caller sets the first two fields, and frees `entries`. */
struct snapshot_page {
    struct csi_call *call;
    const Csi__ListSnapshotsRequest *request;
    Csi__SnapshotEntry **entries;
    size_t count, cap;
    char *next; /* the id at which the next page begins; NULL until this one is full */
};

/* created_s: Unix time. */
void snapshot_describe(struct snapshot_description *d, const char *id, const char *source, uint64_t created_s, uint64_t size_bytes);

/* Makes room for one more, which is in the call's arena.  DFS_ENOMEM.  DFS_ECANCELLED: the call is abandoned. */
int snapshot_page_prepare(struct snapshot_page *page, struct snapshot_description **out);
/* Adds that, or sets `next`. */
void snapshot_page_add(struct snapshot_page *page, struct snapshot_description *d);

#endif
