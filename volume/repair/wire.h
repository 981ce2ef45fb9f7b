/* Encodes and validates the index entries, walks and records in peer.proto's messages. Nothing from a peer is trusted. Pure.
 *
 * An entry ("row") has these big-endian fields: key 8, time 8, hash 8, Size 4, checksum 4, enum entry_kind 1. */
#ifndef DFS_VOLUME_REPAIR_WIRE_H
#define DFS_VOLUME_REPAIR_WIRE_H

#include "net/pb/peer.pb-c.h"
#include "volume/engine/store_entries.h"

#define PEER_SERVICE            "/dfs_pb.Sister/"
#define WIRE_ROW_BYTES 33u
/* Limits for one message. */
#define WIRE_ROWS_MAX 8192u
#define WIRE_COMPARISONS_MAX 256u
#define WIRE_RECORD_BYTES_MAX (4u << 20)
#define WIRE_REQUEST_BYTES_MAX (WIRE_ROWS_MAX * WIRE_ROW_BYTES + 4096u)
#define WIRE_RESPONSE_BYTES_MAX (WIRE_REQUEST_BYTES_MAX + WIRE_RECORD_BYTES_MAX)

/* out->data is malloc'd.  DFS_ENOMEM. */
int wire_rows_pack(const struct replica_entry *rows, uint32_t count, ProtobufCBinaryData *out);
/* DFS_EPROTO: the entries are malformed, or there are more than `room`. */
int wire_rows_unpack(ProtobufCBinaryData in, uint32_t room, struct replica_entry *rows, uint32_t *count);

/* The message points into the walk. */
DfsPb__EntryWalk wire_walk_pack(struct entry_walk *walk);
/* DFS_EPROTO, also for NULL. */
int wire_walk_unpack(const DfsPb__EntryWalk *in, struct entry_walk *out);

/* Returns the correct value of the response's `crc` field. */
uint32_t wire_response_crc(const DfsPb__PeerResponse *response);
/* Unpacks the entries of a response to Find or Fetch. DFS_EPROTO unless there are some and they match the first requested keys. */
int wire_rows_of_keys(const DfsPb__PeerRequest *request, const DfsPb__PeerResponse *response, struct replica_entry *rows,
                      uint32_t *count);

enum wire_records {
    RECORDS_WRONG,
    RECORDS_WHOLE, /* one complete record for each ENTRY_LIVE */
    RECORDS_PIECE, /* a piece of the record of the only entry */
};
/* Classifies the `bytes` of records that come with these entries, in the response to a Fetch from that offset. */
enum wire_records wire_records_are(uint8_t version, const struct replica_entry *rows, uint32_t count, uint64_t offset,
                                   size_t bytes);

#endif
