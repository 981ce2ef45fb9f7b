/* Asks a server a follow-up question when its response to a replicated write or delete was ambiguous.
 *
 * SeaweedFS responds alike (404, {"size":0}) to the delete of a missing file and of a missing volume, so its list of volumes is
 * checked. Many of its versions compress uncompressed text and report the size and checksum of the result, so the file is read
 * back. dfs servers need neither query. The caller embeds and zeroes the struct, and runs one query at a time, on its event
 * loop. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_QUERY_H
#define DFS_VOLUME_REPLICA_REPLICA_QUERY_H

#include "needle/fid.h"
#include "net/http/http_client.h"
#include "volume/replica/number_scan.h"

struct replica_query {
    void (*done)(struct replica_query *q, int rc); /* called once, asynchronously, if the query started */

    /* private */
    struct number_scan volumes;
    bool about_volume, withheld;
    uint64_t bytes, wanted_bytes;
    uint32_t crc, wanted_crc;
};

/* Asks whether the server has the volume. done gets 0, DFS_ENOVOLUME, or the error of the query. */
int replica_ask_volume(struct replica_query *q, struct http_client *c, const struct addr *at, uint32_t volume_id,
                       uint32_t deadline_ms);
/* Asks whether the server's file at `path` ("/3,01637037d6") has that length and CRC, as gzip if `compressed`. done gets 0 if so,
 * DFS_ECORRUPT if not, or the error of the query. */
int replica_ask_content(struct replica_query *q, struct http_client *c, const struct addr *at, struct bytes path, uint64_t bytes,
                        uint32_t crc, bool compressed, uint32_t deadline_ms);

#endif
