/* The stub that stands for a version 3 record whose bytes are in a shard set.
 *
 * It has the record's fixed fields, so that a replica can compare, expire and delete the record without reading the shards.  The
 * catalog of a shard set and the table of a coded .dat hold stubs in the same form.  A stub's own CRC includes the id of the shard
 * set, so it is invalid for any other.  needle/FORMAT.md has the byte layout.  Pure; any thread. */
#ifndef DFS_NEEDLE_ERASURE_STUB_H
#define DFS_NEEDLE_ERASURE_STUB_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/needle.h"

#define STUB_BYTES            SUPERBLOCK_STUB_BYTES
/* Records up to this length stay whole on the replicas. */
#define STUB_WHOLE_RECORD_MAX 256u
/* The temporary files of a re-encode, and later those of the conversion, take at most this much for each live file. */
#define STUB_REENCODE_BYTES   112u

struct stub {
    uint64_t key;
    uint32_t cookie;
    uint32_t body_bytes; /* the record's Size */
    uint32_t data_bytes;
    uint32_t checksum; /* as the record stores it */
    bool masked;       /* the checksum is in the masked form */
    uint8_t flags;     /* enum needle_flag */
    struct ttl ttl;
    uint64_t append_at_ns;
    uint64_t last_modified_s;
    uint64_t content_offset; /* of the record in the shard set's content */
    uint32_t record_crc;     /* CRC-32C of all stub_record_bytes() of the record */
};

/* Whether a record of that Size is long enough to be encoded. */
bool stub_size_is_eligible(uint32_t body_bytes);
/* Whether a record is encoded: it is long enough, and is neither a chunk list nor a filler. */
bool stub_is_eligible(const struct needle *n);

/* Writes the stub for that shard set. */
void stub_encode(const struct stub *s, uint64_t set_id, uint8_t out[STUB_BYTES]);
/* DFS_ECORRUPT: the CRC is wrong, the stub belongs to another shard set, or its fields contradict each other. */
int stub_decode(const uint8_t in[STUB_BYTES], uint64_t set_id, struct stub *out);

/* The length of the record, including its padding. */
uint64_t stub_record_bytes(const struct stub *s);
/* The unmasked CRC-32C of the data, which is the ETag. */
uint32_t stub_data_crc(const struct stub *s);
/* The record's fields.  The name, type and pairs are empty even if the flags announce them, because only the record has them. */
struct needle stub_needle(const struct stub *s);
/* Whether `record` is exactly the record that the stub was made from. */
bool stub_matches_record(const struct stub *s, struct bytes record);

/* Verifies a record that arrives in pieces of any length, and makes its stub.  It is about 66 KB and owns no memory. */
struct stub_builder {
    /* private */
    uint64_t seen_bytes, record_bytes, trail_offset;
    uint32_t body_bytes, record_crc, data_crc;
    int rc;
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    uint8_t trail[NEEDLE_TRAILER_MAX];
};

/* Begins a record whose Size is expected to be body_bytes. */
void stub_builder_begin(struct stub_builder *b, uint32_t body_bytes);
/* Adds the next bytes of the record. */
void stub_builder_add(struct stub_builder *b, struct bytes piece);
/* Makes the stub.  DFS_ECORRUPT: the bytes were not one whole record of that Size with a correct checksum; DFS_EUNSUPPORTED: the
 * record is intact, but not eligible. */
int stub_builder_end(const struct stub_builder *b, uint64_t content_offset, struct stub *out);
/* Decodes the record that has been added; the texts in `out` point into b.  The errors are those of stub_builder_end(). */
int stub_builder_needle(const struct stub_builder *b, struct needle *out);

#endif
