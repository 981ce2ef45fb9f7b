/* Encodes the persistent part of a replica's digest state (digest_state.h). Pure.
 *
 * That part follows the checkpoint in the volume's file B.ckp, and describes the index entries that the checkpoint covers. It
 * spares a start from reading every record to compute the digest again. */
#ifndef DFS_VOLUME_ENGINE_DIGEST_DIGEST_FILE_H
#define DFS_VOLUME_ENGINE_DIGEST_DIGEST_FILE_H

#include <stdint.h>

#include "volume/engine/digest/meta_sums.h"
#include "volume/engine/digest/time_marks.h"
#include "volume/engine/store_replica.h"

#define DIGEST_FILE_BYTES (80u + 16u * TIME_MARKS_MAX + 8u * DIGEST_BUCKETS + 16u + 2u * DIGEST_BUCKETS + 8u + 4u)

/* The fields of the digest state that survive a restart. */
struct digest_persistent {
    uint64_t newest_ns, agreed_ns, forgot_ns; /* as in replica_facts */
    uint64_t inherited_ns;                    /* as in replica_facts */
    uint64_t awaited_ns;                      /* the agreed watermark when `awaiting` was set */
    bool awaiting; /* a peer is offline: replica_guard.awaits */
    bool summed; /* the digest is known; if false, the buckets hold only the changes */
    bool in_order;  /* no entry has ever arrived after one with a later time; false if that is unknown */
    bool converted; /* a conversion has reordered the entries before the first mark */
    struct time_marks marks;
    uint64_t buckets[DIGEST_BUCKETS];
    struct meta_sums meta_sums;
};

/* Identifies the .idx of a vacuum that is about to replace the volume's. The saved times are valid for that .idx too. */
struct digest_successor {
    bool named;
    uint32_t idx_crc;
    uint64_t idx_bytes;
};

/* All that is stored: the persistent state, and what opening needs to decide whether it still fits the files. */
struct digest_file {
    struct digest_persistent kept;
    uint64_t closed_ns, live_count;
    uint32_t end_crc; /* of the last bytes of the .dat that the checkpoint covers: equal entries do not prove equal records */
    struct digest_successor successor;
};

/* Encodes f. The encoding has its own CRC, so the checkpoint before it is valid without it. */
void digest_file_encode(const struct digest_file *f, uint8_t out[DIGEST_FILE_BYTES]);
/* Decodes the state of a checkpoint that covers entry_count index entries. After DFS_ECORRUPT, *out must not be used. */
int digest_file_decode(struct bytes in, uint64_t entry_count, struct digest_file *out);

#endif
