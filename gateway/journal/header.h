/* The header with which every needle of a journal begins.  It says what the needle is and whose, and its checksum covers the whole
 * needle.  gateway/DESIGN.md has the layout.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_HEADER_H
#define DFS_GATEWAY_JOURNAL_HEADER_H

#include <stdint.h>

#include "needle/bytes.h"

#define JOURNAL_HEADER_BYTES 48u

/* The values are stored. */
enum journal_needle_kind {
    JOURNAL_RECORD = 1,
    JOURNAL_BLOB,
    JOURNAL_MANIFEST,
    JOURNAL_ROOT,
    JOURNAL_PIN_TABLE,
    JOURNAL_DEAD_LIST,
    JOURNAL_PROBE, /* tests whether a full store has space again */
};

struct journal_header {
    enum journal_needle_kind kind;
    uint64_t journal_id;
    uint64_t epoch;       /* of the writer; 0 for the tool that creates the journal */
    uint64_t number;      /* of a record; the version of a root; otherwise 0 */
    uint64_t last_failed; /* of a record: the highest record of this epoch for which a write has failed so far, or 0 */
    uint32_t payload_bytes;
    bool is_fs_root; /* a root of JOURNAL_KIND_FS, which releases without file systems see as the work of a newer release */
    bool has_collection; /* a root that names a derived collection; likewise */
    bool has_plans;      /* a root with snapshot plans; likewise */
};

/* Writes the header for a payload that consists of these pieces, and ignores h->payload_bytes. */
void journal_header_encode(const struct journal_header *h, const struct bytes *pieces, uint32_t count,
                           char out[JOURNAL_HEADER_BYTES]);
/* Identifies a needle by its first JOURNAL_HEADER_BYTES, without verifying the checksum.  A user's data never starts a needle, so
 * it cannot pass for a root.  DFS_ECORRUPT: it is no needle of a journal.  DFS_EVERSION: a newer release wrote it. */
int journal_header_peek(struct bytes start, struct journal_header *out);
/* The same for a whole needle, with its length and checksum verified.  *payload points into it. */
int journal_header_decode(struct bytes needle, struct journal_header *out, struct bytes *payload);

#endif
