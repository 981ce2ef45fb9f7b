/* Packs, unpacks and validates the parts of the repair messages. */
#include "volume/repair/wire.h"

#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/needle.h"

int wire_rows_pack(const struct replica_entry *rows, uint32_t count, ProtobufCBinaryData *out)
{
    out->len = (size_t)count * WIRE_ROW_BYTES;
    out->data = malloc(out->len + 1);
    if (out->data == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++) {
        uint8_t *p = out->data + i * WIRE_ROW_BYTES;

        be64_put(p, rows[i].key);
        be64_put(p + 8, rows[i].time_ns);
        be64_put(p + 16, rows[i].hash);
        be32_put(p + 24, rows[i].size);
        be32_put(p + 28, rows[i].checksum);
        p[32] = (uint8_t)rows[i].kind;
    }
    return 0;
}

int wire_rows_unpack(ProtobufCBinaryData in, uint32_t room, struct replica_entry *rows, uint32_t *count)
{
    size_t n = in.len / WIRE_ROW_BYTES;

    if (in.len % WIRE_ROW_BYTES != 0 || n > room)
        return DFS_EPROTO;
    for (size_t i = 0; i < n; i++) {
        const uint8_t *p = in.data + i * WIRE_ROW_BYTES;

        if (p[32] >= ENTRY_KIND_COUNT || be32_get(p + 24) > NEEDLE_BODY_MAX)
            return DFS_EPROTO;
        rows[i] =
            (struct replica_entry){be64_get(p), be64_get(p + 8), be64_get(p + 16), be32_get(p + 24), be32_get(p + 28), p[32], 0};
    }
    *count = (uint32_t)n;
    return 0;
}

DfsPb__EntryWalk wire_walk_pack(struct entry_walk *walk)
{
    DfsPb__EntryWalk out = DFS_PB__ENTRY_WALK__INIT;

    out.keys_only = walk->keys_only;
    out.since_ns = walk->since_ns;
    out.buckets = (ProtobufCBinaryData){sizeof walk->buckets, walk->buckets};
    out.files = walk->files;
    out.next = walk->next;
    out.end = walk->end;
    return out;
}

int wire_walk_unpack(const DfsPb__EntryWalk *in, struct entry_walk *out)
{
    if (in == NULL || in->buckets.len != sizeof out->buckets || in->next > in->end)
        return DFS_EPROTO;
    *out = (struct entry_walk){
        .since_ns = in->since_ns, .keys_only = in->keys_only, .files = in->files, .next = in->next, .end = in->end};
    memcpy(out->buckets, in->buckets.data, sizeof out->buckets);
    return 0;
}

uint32_t wire_response_crc(const DfsPb__PeerResponse *response)
{
    return crc32c(crc32c(0, response->entries.data, response->entries.len), response->records.data, response->records.len);
}

int wire_rows_of_keys(const DfsPb__PeerRequest *request, const DfsPb__PeerResponse *response, struct replica_entry *rows,
                      uint32_t *count)
{
    if (wire_rows_unpack(response->entries, (uint32_t)request->n_keys, rows, count) != 0 || *count == 0)
        return DFS_EPROTO;
    for (uint32_t i = 0; i < *count; i++)
        if (rows[i].key != request->keys[i] || rows[i].kind == ENTRY_TOMBSTONE)
            return DFS_EPROTO;
    return 0;
}

enum wire_records wire_records_are(uint8_t version, const struct replica_entry *rows, uint32_t count, uint64_t offset, size_t bytes)
{
    uint64_t whole = 0;

    for (uint32_t i = 0; i < count; i++)
        if (rows[i].kind == ENTRY_LIVE)
            whole += needle_record_bytes(version, rows[i].size);
    if (bytes == whole && (offset == 0 || whole == 0))
        return RECORDS_WHOLE;
    return count == 1 && bytes > 0 && offset < whole && bytes <= whole - offset ? RECORDS_PIECE : RECORDS_WRONG;
}
