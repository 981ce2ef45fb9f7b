/* Fuzzes a peer's response. The first byte gives the volume's version and the requested offset, and the rest is a PeerResponse.
 * Accepted data lies within the message, and its index entries encode to the same bytes. */
#include <stdlib.h>

#include "needle/check.h"
#include "volume/repair/fetch.h"

#define ROWS_MAX 64u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_records(uint8_t version, uint64_t offset, const struct replica_entry *rows, uint32_t count,
                          ProtobufCBinaryData all)
{
    enum wire_records are = wire_records_are(version, rows, count, offset, all.len);
    size_t at = 0;

    if (are == RECORDS_PIECE)
        CHECK(rows[0].kind == ENTRY_LIVE && offset + all.len <= needle_record_bytes(version, rows[0].size));
    for (uint32_t i = 0; i < count && are == RECORDS_WHOLE; i++) {
        size_t n = needle_record_bytes(version, rows[i].size);
        struct needle needle;

        if (rows[i].kind != ENTRY_LIVE)
            continue;
        CHECK(at + n <= all.len);
        if (fetch_is_intact(version, &rows[i], bytes_of(all.data + at, n), &needle))
            CHECK(needle.key == rows[i].key);
        at += n;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    ProtobufCMessage *message = size > 0 ? grpc_unpack(&dfs_pb__peer_response__descriptor, bytes_of(data + 1, size - 1)) : NULL;
    const DfsPb__PeerResponse *response = (const DfsPb__PeerResponse *)message;
    struct replica_entry rows[ROWS_MAX];
    struct entry_walk walk;
    ProtobufCBinaryData again;
    uint32_t count;

    if (message == NULL)
        return 0;
    (void)wire_response_crc(response);
    if (wire_walk_unpack(response->walk, &walk) == 0)
        CHECK(walk.next <= walk.end);
    if (wire_rows_unpack(response->entries, ROWS_MAX, rows, &count) == 0 && wire_rows_pack(rows, count, &again) == 0) {
        CHECK(bytes_eq(bytes_of(again.data, again.len), bytes_of(response->entries.data, response->entries.len)));
        free(again.data);
        check_records((uint8_t)(1 + data[0] % 3), data[0] / 4u, rows, count, response->records);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return 0;
}
