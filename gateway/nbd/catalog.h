/* Finds and lists disks and snapshots without taking any, so that a holder is never disturbed.  A query waits out an outage of the
 * masters until it is freed.  The client's loop only; no callback runs inside a call of the user. */
#ifndef DFS_GATEWAY_NBD_CATALOG_H
#define DFS_GATEWAY_NBD_CATALOG_H

#include <stdint.h>

#include "gateway/journal/journal.h"
#include "gateway/nbd/disk_names.h"

#define EXPORT_NAME_MAX (2 * JOURNAL_NAME_MAX)

struct export_name {
    char text[EXPORT_NAME_MAX];
    struct disk_name parts;
};

/* Accepts any bytes.  False, and *out is unchanged, unless they are NAME or NAME@SNAP. */
bool export_name_parse(struct bytes text, struct export_name *out);

struct catalog_entry {
    uint64_t id;         /* of the journal */
    uint64_t checkpoint; /* of a snapshot; 0 for a disk */
    uint64_t size_bytes;
    uint64_t epoch;
    uint64_t holder; /* 0: none */
    const char *holder_address;
    const struct attachment *attachment; /* NULL for a snapshot */
};

struct catalog_query;

/* `found` is NULL after an error.  The arguments are valid until the query is freed, which the callback may do. */
typedef void catalog_found_fn(void *arg, int rc, const struct catalog_entry *found, const char *error);
/* Returns NULL if out of memory. */
struct catalog_query *catalog_lookup(const struct journal_client *client, const struct export_name *name, catalog_found_fn *done,
                                     void *arg);

/* A listing proceeds one disk at a time, so that it needs little memory.  It passes the disk and its snapshots to each_name(), and
 * then calls done(): with DFS_EAGAIN if catalog_list_more() may find more, and with 0 at the end.  If `disk` is not NULL, it passes
 * only the snapshots of that disk.  NULL: out of memory. */
struct catalog_query *catalog_list(const struct journal_client *client, const char *disk,
                                   void (*each_name)(void *arg, const char *name),
                                   void (*done)(void *arg, int rc, const char *error), void *arg);
void catalog_list_more(struct catalog_query *q);

/* Cancels the query if it is running.  NULL is allowed. */
void catalog_query_free(struct catalog_query *q);

#endif
