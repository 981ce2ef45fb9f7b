/* The kinds of addresses that can be restored into a running cluster.  Main thread; all calls block. */
#ifndef DFS_CLI_RESTORE_KINDS_H
#define DFS_CLI_RESTORE_KINDS_H

#include "cli/restore/run.h"

struct manifest;

struct restore_kind {
    const char *scheme;
    const char *service;    /* for worker_open() */
    const char *one, *many; /* what the summary counts */
    /* Returns NULL if the address and the options suit each other, or else a constant text that says why not. */
    const char *(*check)(const char *address, const struct tool_options *o);
    /* These work on w->run->address, which has passed the check.  The worker of a listing is not open. */
    int (*restore)(struct worker *w);
    int (*list)(struct worker *w);
    /* Lists the buckets, file systems, disks or volumes. */
    int (*list_all)(struct worker *w);
};

extern const struct restore_kind restore_objects, restore_files, restore_disks, restore_blobs;
/* Its address is the name of the collection.  It has no scheme, no check and no listings. */
extern const struct restore_kind restore_collection;

/* Whether the cluster has the blob with the content that the backup has. */
bool restore_blob_is_same(struct worker *w, const struct fid *fid);
/* Parses the chunk manifest that the backup has under that id.  The caller releases it after a success.  Sets the cause. */
int restore_read_manifest(struct worker *w, const struct fid *fid, struct manifest *out);
/* Whether the needle holds content of an object or of a file system. */
bool restore_needle_is_of_gateway(const struct needle *n);

#endif
