/* Reads single stubs from the .dat of an erasure-coded volume, and the superblock that says where they are (stub_table.h). A *stub*
 * is a short stand-in for a record whose bytes are in shards. */
#include "volume/engine/records/stub_table.h"

#include "needle/err.h"
#include "volume/engine/records/gen_read.h"

int stub_decode_entry(const void *raw, uint64_t shard_set, const struct idx_row *row, struct stub *out)
{
    struct stub stub;

    if (stub_decode(raw, shard_set, &stub) != 0 || stub.key != row->key || stub.body_bytes != row->size)
        return DFS_ECORRUPT;
    *out = stub;
    return 0;
}

int stub_read_entry(int fd, uint64_t shard_set, const struct idx_row *row, struct stub *out)
{
    uint8_t raw[STUB_BYTES];
    int rc = disk_read(fd, raw, sizeof raw, needle_offset_bytes(row->offset), NULL);

    if (rc != 0)
        return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
    return stub_decode_entry(raw, shard_set, row, out);
}

int volume_gen_read_stub(const struct volume_gen *g, const struct idx_row *row, bool cached, struct stub *out)
{
    uint8_t raw[STUB_BYTES];
    int rc = volume_gen_read_either(g, raw, sizeof raw, needle_offset_bytes(row->offset), cached);

    if (rc == 0)
        rc = stub_decode_entry(raw, g->shard_set, row, out);
    if (rc != 0 && rc != DFS_EAGAIN)
        volume_suspect(g->volume, row->key);
    return rc == DFS_ESHORT ? DFS_ECORRUPT : rc;
}

/* Reads and decodes the superblock. It always reads as many bytes as the longer superblock of a coded volume has, so that one with
 * a damaged version byte is not taken for that of an ordinary volume. */
int superblock_read(int fd, struct superblock *out)
{
    uint8_t head[SUPERBLOCK_CODED_BYTES];
    size_t n = 0;
    int rc = disk_read(fd, head, sizeof head, 0, &n);

    return rc != 0 && rc != DFS_ESHORT ? rc : superblock_decode(bytes_of(head, rc == 0 ? sizeof head : n), out);
}
