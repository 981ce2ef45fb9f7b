/* Reads and changes a replica on any server using only SeaweedFS's gRPC calls, so the server may run SeaweedFS.
 *
 * The calls block, and return the errors of grpc_caller.h. A dfs release without replica sets causes DFS_EUNSUPPORTED. */
#ifndef DFS_VOLUME_LEGACY_LEGACY_REPLICA_H
#define DFS_VOLUME_LEGACY_LEGACY_REPLICA_H

#include "needle/idx.h"
#include "net/grpc/grpc_caller.h"

/* Each index entry needs 24 bytes of memory. */
#define LEGACY_ROWS_MAX (16u << 20)

/* The last index entry of a key. */
struct legacy_row {
    uint64_t key, pos;
    int32_t size;   /* negative for a delete */
    uint32_t count; /* the number of entries for this key */
};

/* Set the first three fields, and zero the rest. */
struct legacy_replica {
    struct grpc_caller *caller;
    const struct addr *at; /* from a master, never from a request */
    uint32_t volume_id;
    char why[GRPC_WHY_MAX]; /* of the last failure */

    struct legacy_status {
        uint64_t idx_bytes, dat_bytes;
        uint64_t forgot_ns; /* only dfs reports it */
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

/* Fetches the current sizes of its files. */
int legacy_replica_status(struct legacy_replica *f, struct legacy_status *out);
/* Fetches the status and the index, and replaces those fetched before. DFS_ETOOBIG, DFS_ECORRUPT. */
int legacy_replica_load(struct legacy_replica *f);
void legacy_replica_release(struct legacy_replica *f);
/* Searches the fetched index, and returns NULL if the key is not in it. */
const struct legacy_row *legacy_replica_find(const struct legacy_replica *f, uint64_t key);

/* Fetches the metadata of the record or tombstone that an entry points to. */
int legacy_replica_meta(struct legacy_replica *f, const struct legacy_row *row, struct legacy_meta *out);
/* Fetches the current metadata of the key's live record, without its timestamp. DFS_ENOTFOUND. */
int legacy_replica_live(struct legacy_replica *f, uint64_t key, struct legacy_meta *out);
/* Passes the record of a live entry to use(), and returns its result. DFS_ECORRUPT: it is corrupt, or has another key. */
int legacy_replica_read(struct legacy_replica *f, const struct legacy_row *row, int (*use)(void *arg, struct bytes record),
                        void *arg);
/* Stores such a record. dfs keeps its timestamp, and returns DFS_EEXIST if it has a later version. SeaweedFS sets a new one. */
int legacy_replica_write(struct legacy_replica *f, struct bytes record);
/* Deletes the file on that server only. DFS_EDENIED: the server rejected the delete. */
int legacy_replica_delete(struct legacy_replica *f, uint64_t key, uint32_t cookie);
/* Fetches the time of the server's clock. */
int legacy_replica_clock(struct legacy_replica *f, uint64_t *now_ns);

#endif
