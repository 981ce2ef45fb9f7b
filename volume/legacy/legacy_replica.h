/* A copy on some server, read and changed by SeaweedFS's calls alone, so that the server may be one of SeaweedFS.
 *
 * Calls block, and bring the errors of grpc_caller.h; dfs from before sets answers DFS_EUNSUPPORTED. */
#ifndef DFS_VOLUME_LEGACY_LEGACY_REPLICA_H
#define DFS_VOLUME_LEGACY_LEGACY_REPLICA_H

#include "needle/idx.h"
#include "net/grpc/grpc_caller.h"

/* 24 bytes of memory each. */
#define LEGACY_ROWS_MAX (16u << 20)

/* The last row of a key. */
struct legacy_row {
    uint64_t key, pos;
    int32_t size;   /* negative: it deletes */
    uint32_t count; /* of rows that the key has */
};

/* Zeroed but for the first three. */
struct legacy_replica {
    struct grpc_caller *caller;
    const struct addr *at; /* from a master, never from a request */
    uint32_t volume_id;
    char why[GRPC_WHY_MAX]; /* of the last failure */

    struct legacy_status {
        uint64_t idx_bytes, dat_bytes;
        uint64_t forgot_ns; /* only dfs tells it */
        uint32_t revision, version, offset_width;
    } status;
    struct legacy_row *rows; /* by key */
    size_t row_count;
};

struct legacy_meta {
    uint64_t time_ns, modified_s;
    uint32_t cookie, crc;
    bool has_ttl;
};

/* How long its files are now. */
int legacy_replica_status(struct legacy_replica *f, struct legacy_status *out);
/* Fetches status and rows, in the place of those that it had.  DFS_ETOOBIG, DFS_ECORRUPT. */
int legacy_replica_load(struct legacy_replica *f);
void legacy_replica_release(struct legacy_replica *f);
/* Among the rows that were fetched; NULL when there is none. */
const struct legacy_row *legacy_replica_find(const struct legacy_replica *f, uint64_t key);

/* Of the record or tombstone that a row points at. */
int legacy_replica_meta(struct legacy_replica *f, const struct legacy_row *row, struct legacy_meta *out);
/* Of the key's live record as it is now, without its time.  DFS_ENOTFOUND. */
int legacy_replica_live(struct legacy_replica *f, uint64_t key, struct legacy_meta *out);
/* Shows the record of a live row to use(), and returns what that does.  DFS_ECORRUPT: it does not verify, or is another's. */
int legacy_replica_read(struct legacy_replica *f, const struct legacy_row *row, int (*use)(void *arg, struct bytes record),
                        void *arg);
/* Stores a record that was read so.  dfs keeps its time, and a later version: DFS_EEXIST.  SeaweedFS stamps it anew. */
int legacy_replica_write(struct legacy_replica *f, struct bytes record);
/* On that server alone.  DFS_EDENIED: it has refused. */
int legacy_replica_delete(struct legacy_replica *f, uint64_t key, uint32_t cookie);
/* What the server's clock says. */
int legacy_replica_clock(struct legacy_replica *f, uint64_t *now_ns);

#endif
