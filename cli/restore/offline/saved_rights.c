/* Follows the rules of the holder, in gateway/s3/store/keys.c. */
#include "cli/restore/offline/saved_rights.h"

#include "gateway/s3/store/rows.h"
#include "needle/err.h"

/* `index` is the key of a row whose value is the id. */
static int get_by_index(struct saved_map *map, struct arena *a, struct bytes index, S3__AccessKey **out)
{
    struct row_key k;
    struct bytes id;
    int rc = saved_map_get(map, index, a, &id);

    if (rc != 0 || id.n > ROW_TEXT_MAX)
        return rc != 0 ? rc : DFS_ECORRUPT;
    return saved_map_get_message(map, row_of_text(&k, ROW_ACCESS_KEY, id), a, &s3__access_key__descriptor, out);
}

int saved_key_get(struct saved_map *map, struct arena *a, uint64_t number, S3__AccessKey **out)
{
    struct row_key k;

    return get_by_index(map, a, row_of_number(&k, ROW_KEY_NUMBER, number), out);
}

int saved_key_get_named(struct saved_map *map, struct arena *a, const char *name, S3__AccessKey **out)
{
    struct row_key k;

    return get_by_index(map, a, row_of_text(&k, ROW_KEY_NAME, bytes_str(name)), out);
}

static int set_row(struct map_edit *e, struct bytes key, S3__Right right)
{
    char value[sizeof(uint64_t)];

    be64_put(value, (uint64_t)right);
    if (right == S3__RIGHT__NO_RIGHT)
        return map_edit_delete(e, key);
    return map_edit_put_bytes(e, (struct saved_row){key, bytes_of(value, sizeof value)});
}

int saved_right_lower(struct map_edit *e, uint64_t key, uint64_t bucket, S3__Right right)
{
    struct row_key k;
    int rc = set_row(e, row_of_pair(&k, ROW_PERMIT, key, bucket), right);

    if (rc == 0)
        rc = set_row(e, row_of_pair(&k, ROW_PERMIT_INDEX, bucket, key), right);
    return rc != 0 || right != S3__RIGHT__NO_RIGHT ? rc : map_edit_delete(e, row_of_pair(&k, ROW_PERMIT_STAMP, key, bucket));
}
