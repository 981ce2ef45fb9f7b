/* A second question to a server whose answer to a replica write or a delete leaves open what it has.
 *
 * SeaweedFS answers the delete of a missing file and of a missing volume alike (404, {"size":0}): its list of volumes tells them
 * apart.  Many of its versions compress a text that came as it is, and name size and checksum of their own: then the file is read
 * back.  dfs servers say both in their first answer.  Embedded in its owner, zeroed before use; one question at a time.  Loop
 * thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_QUERY_H
#define DFS_VOLUME_REPLICA_REPLICA_QUERY_H

#include "needle/fid.h"
#include "net/http/http_client.h"
#include "volume/replica/number_scan.h"

struct replica_query {
    void (*done)(struct replica_query *q, int rc); /* once, if started; never inside */

    /* private */
    struct number_scan volumes;
    bool about_volume, withheld;
    uint64_t bytes, wanted_bytes;
    uint32_t crc, wanted_crc;
};

/* Does the server have the volume?  done: 0, DFS_ENOVOLUME, or how the question failed. */
int replica_ask_volume(struct replica_query *q, struct http_client *c, const struct addr *at, uint32_t volume_id,
                       uint32_t deadline_ms);
/* Does it have these bytes under that path ("/3,01637037d6")?  compressed: they are gzip.  done: 0, DFS_ECORRUPT, or how the
 * question failed. */
int replica_ask_content(struct replica_query *q, struct http_client *c, const struct addr *at, struct bytes path, uint64_t bytes,
                        uint32_t crc, bool compressed, uint32_t deadline_ms);

#endif
