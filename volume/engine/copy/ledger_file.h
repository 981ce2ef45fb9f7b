/* The part of a volume's ledger (ledger.h) that stands in B.ckp, behind the checkpoint that it belongs to.  Pure. */
#ifndef DFS_VOLUME_ENGINE_COPY_LEDGER_FILE_H
#define DFS_VOLUME_ENGINE_COPY_LEDGER_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/copy/labels.h"
#include "volume/engine/copy/time_marks.h"
#include "volume/engine/store_copy.h"

#define LEDGER_FILE_BYTES (80u + 16u * TIME_MARKS_MAX + 8u * COPY_BUCKETS + 16u + 2u * COPY_BUCKETS + 8u + 4u)

struct ledger_kept {
    uint64_t newest_ns, agreed_ns, forgot_ns; /* as in copy_facts */
    uint64_t inherited_ns;                    /* the same */
    uint64_t awaited_ns;                      /* the agreed cut when `awaiting` began */
    bool awaiting;
    bool summed;                              /* else the buckets have only what has changed */
    struct time_marks marks;
    uint64_t buckets[COPY_BUCKETS];
    struct labels labels;
};

/* The .idx of a vacuum that is about to take the volume's place: the ledger's times hold for that one, too. */
struct ledger_heir {
    bool named;
    uint32_t idx_crc;
    uint64_t idx_bytes;
};

struct ledger_file {
    struct ledger_kept kept;
    uint64_t closed_ns, live_count;
    uint32_t end_crc; /* of the last bytes of the .dat that the checkpoint covers: equal rows do not prove equal records */
    struct ledger_heir heir;
};

/* With a CRC of its own: the checkpoint in front counts without it. */
void ledger_file_encode(const struct ledger_file *f, uint8_t out[LEDGER_FILE_BYTES]);
/* rows: those that the checkpoint covers.  DFS_ECORRUPT, and *out is not to be used. */
int ledger_file_decode(struct bytes in, uint64_t rows, struct ledger_file *out);

#endif
