#include "gateway/s3/store/rows.h"

#include "needle/err.h"

struct bytes row_of_key_prefix(struct row_key *k, enum row_type type, uint64_t bucket, struct bytes key)
{
    row_of_key(k, type, bucket, key);
    return row_add_byte(k, 0);
}

struct bytes row_of_version(struct row_key *k, uint64_t bucket, struct bytes key, uint64_t version)
{
    row_of_key_prefix(k, ROW_VERSION, bucket, key);
    return row_add_number(k, ~version);
}

struct bytes row_of_upload(struct row_key *k, uint64_t bucket, struct bytes key, uint64_t upload)
{
    row_of_key_prefix(k, ROW_UPLOAD, bucket, key);
    return row_add_number(k, upload);
}

struct bytes row_of_part(struct row_key *k, enum row_type type, uint64_t bucket, uint64_t body, uint32_t number)
{
    row_of_pair(k, type, bucket, body);
    row_add_byte(k, (uint8_t)(number >> 8));
    return row_add_byte(k, (uint8_t)number);
}

struct bytes row_of_trash(struct row_key *k, enum row_type type, uint64_t bucket, struct bytes key, struct trash_stamp stamp)
{
    row_of_key_prefix(k, type, bucket, key);
    row_add_number(k, ~stamp.time_ms);
    return row_add_number(k, ~stamp.number);
}

struct bytes row_of_last_removal(struct row_key *k, const char *name)
{
    row_of_text(k, ROW_LAST_REMOVAL, bytes_of("\0", 2));
    return row_add_text(k, bytes_str(name));
}

int row_parse(struct bytes row, struct row_fields *out)
{
    if (row.n <= ROW_HEAD_BYTES)
        return DFS_ECORRUPT;
    char type = row.p[0];
    bool has_number = type == ROW_VERSION || type == ROW_UPLOAD, has_stamp = type == ROW_TRASH || type == ROW_REMOVED_ENTRY;
    size_t tail = has_stamp ? 17 : has_number ? 9 : 0, rest = row.n - ROW_HEAD_BYTES;
    const char *end = row.p + row.n;

    if (rest <= tail || rest - tail > S3_KEY_MAX || (tail != 0 && row.p[row.n - tail] != '\0'))
        return DFS_ECORRUPT;
    *out = (struct row_fields){.bucket = be64_get(row.p + 1), .key = bytes_of(row.p + ROW_HEAD_BYTES, rest - tail)};
    if (has_number)
        out->number = type == ROW_VERSION ? ~be64_get(end - 8) : be64_get(end - 8);
    if (has_stamp)
        out->stamp = (struct trash_stamp){.time_ms = ~be64_get(end - 16), .number = ~be64_get(end - 8)};
    return 0;
}
