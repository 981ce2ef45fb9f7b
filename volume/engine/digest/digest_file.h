/* Encodes the part of a replica's digest state that survives a restart (digest_state.h). These functions do no I/O. The *digest* is
 * the sum of the hashes of the live records, and is also kept for each *bucket* of keys. Replicas compare it as of a time, the
 * *watermark*, which is *agreed* once all had the same digest for it.
 *
 * The volume's .ckp file begins with the *checkpoint*, which says how much of the volume is intact on the disk. This part follows
 * it, and describes the index entries that the checkpoint covers. It spares a start from reading every record to compute the digest
 * again. */
#ifndef DFS_VOLUME_ENGINE_DIGEST_DIGEST_FILE_H
#define DFS_VOLUME_ENGINE_DIGEST_DIGEST_FILE_H

#include <stdint.h>

#include "volume/engine/digest/meta_sums.h"
#include "volume/engine/digest/time_marks.h"
#include "volume/engine/store_replica.h"

#define DIGEST_FILE_BYTES (80u + 16u * TIME_MARKS_MAX + 8u * DIGEST_BUCKETS + 16u + 2u * DIGEST_BUCKETS + 8u + 4u)

/* The fields of the digest state that survive a restart. */
struct digest_persistent {
    uint64_t newest_ns, agreed_ns, forgot_ns; /* latest version; agreed watermark; no later record of a delete was dropped */
    uint64_t inherited_ns;                    /* earlier records are hashed without their size and exact time */
    uint64_t awaited_ns;                      /* the agreed watermark when `awaiting` was set */
    bool awaiting; /* another replica is offline, so the records of deletes that it may lack are kept */
    bool summed; /* the digest is known; if false, the buckets hold only the changes */
    bool in_order;  /* no entry has ever arrived after one with a later time; false if that is unknown */
    bool converted; /* a change to or from erasure coding has reordered the index entries before the first of `marks` */
    struct time_marks marks;
    uint64_t buckets[DIGEST_BUCKETS];
    struct meta_sums meta_sums;
};

/* Identifies the new index (.idx) with which a vacuum is about to replace the volume's. The saved times are valid for it too. */
struct digest_successor {
    bool named;
    uint32_t idx_crc;
    uint64_t idx_bytes;
};

/* All that is stored: the persistent state, and what opening needs to decide whether it still fits the files. */
struct digest_file {
    struct digest_persistent kept;
    uint64_t closed_ns, live_count;
    /* CRC of the last bytes of the .dat that the checkpoint covers, because equal indexes do not prove equal records. */
    uint32_t end_crc;
    struct digest_successor successor;
};

/* Encodes f. The encoding has its own CRC, so the checkpoint before it is valid without it. */
void digest_file_encode(const struct digest_file *f, uint8_t out[DIGEST_FILE_BYTES]);
/* Decodes the state of a checkpoint that covers entry_count index entries. After DFS_ECORRUPT, *out must not be used. */
int digest_file_decode(struct bytes in, uint64_t entry_count, struct digest_file *out);

#endif
