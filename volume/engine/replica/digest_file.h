/* The part of a volume's ledger (ledger.h) that stands in B.ckp, behind the checkpoint that it belongs to.  Pure. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_DIGEST_FILE_H
#define DFS_VOLUME_ENGINE_REPLICA_DIGEST_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/replica/meta_sums.h"
#include "volume/engine/replica/time_marks.h"
#include "volume/engine/store_replica.h"

#define DIGEST_FILE_BYTES (80u + 16u * TIME_MARKS_MAX + 8u * DIGEST_BUCKETS + 16u + 2u * DIGEST_BUCKETS + 8u + 4u)

struct digest_persistent {
    uint64_t newest_ns, agreed_ns, forgot_ns; /* as in replica_facts */
    uint64_t inherited_ns;                    /* the same */
    uint64_t awaited_ns;                      /* the agreed cut when `awaiting` began */
    bool awaiting;
    bool summed;                              /* else the buckets have only what has changed */
    struct time_marks marks;
    uint64_t buckets[DIGEST_BUCKETS];
    struct meta_sums meta_sums;
};

/* The .idx of a vacuum that is about to take the volume's place: the ledger's times hold for that one, too. */
struct digest_successor {
    bool named;
    uint32_t idx_crc;
    uint64_t idx_bytes;
};

struct digest_file {
    struct digest_persistent kept;
    uint64_t closed_ns, live_count;
    uint32_t end_crc; /* of the last bytes of the .dat that the checkpoint covers: equal rows do not prove equal records */
    struct digest_successor successor;
};

/* With a CRC of its own: the checkpoint in front counts without it. */
void digest_file_encode(const struct digest_file *f, uint8_t out[DIGEST_FILE_BYTES]);
/* rows: those that the checkpoint covers.  DFS_ECORRUPT, and *out is not to be used. */
int digest_file_decode(struct bytes in, uint64_t rows, struct digest_file *out);

#endif
