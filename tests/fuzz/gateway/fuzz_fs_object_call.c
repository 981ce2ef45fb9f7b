/* Calls of a bucket to the holder of a file system.  The input is a sequence of encoded S3 calls, each after two bytes with its
 * length.  Each also becomes the headers and the tags that a mount writes.  No call may find a row corrupt, break an invariant of
 * the rows, or change anything outside the bucket's subvolume. */
#include "gateway/fs/store/xattrs.h"
#include "net/http/http_parse.h"
#include "tests/support/fs_object_rig.h"

#define CALLS_MAX 32u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_metadata(uint64_t file, struct bytes query)
{
    static const char *const xattrs[] = {FS_S3_HEADERS_XATTR, FS_S3_TAGS_XATTR};
    S3__GetObject get = S3__GET_OBJECT__INIT;

    for (size_t i = 0; i < ARRAY_LEN(xattrs); i++)
        RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = file, .name = rig_text(xattrs[i]), .value = fs_binary(query));
    get.key = (char *)"m";
    const S3__Object *object = rig_s3(S3_CALL(GET_OBJECT, get_object, &get))->object;

    for (size_t i = 0; object != NULL && i < object->n_headers; i++)
        CHECK(http_is_token(bytes_str(object->headers[i]->name)) && http_is_value(bytes_str(object->headers[i]->value)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    rig_start_bucket();
    uint64_t file = rig_make(rig_bucket.subvolume, "m", S_IFREG);
    uint64_t outside = rig_make(FS_ROOT_ID, "outside", S_IFREG);
    uint64_t outside_version = rig_inode(outside)->version;
    uint64_t root_version = rig_inode(FS_ROOT_ID)->version;

    rig_make(rig_bucket.subvolume, "p", S_IFIFO);
    CHECK(rig_put(rig_new_put("d/e/f", 2, 10))->error == 0);
    CHECK(rig_put(rig_new_put("g/", 0, 0))->error == 0);
    for (uint32_t i = 0; i < CALLS_MAX && size >= 2; i++) {
        struct bytes request = bytes_of(data + 2, min_u64(be16_get(data), size - 2));
        S3__Call *call = arena_unpack(&rig.arena, &s3__call__descriptor, request);

        memory_map.miss_at = (uint32_t)(size % 16);
        const Fs__Result *result = call != NULL ? rig_try_s3(call) : NULL;

        if (result != NULL && result->error == 0)
            rig_s3_result(result);
        check_metadata(file, request);
        arena_release(&rig.arena);
        data += 2 + request.n;
        size -= 2 + request.n;
    }
    CHECK(rig_inode(outside)->version == outside_version && rig_inode(FS_ROOT_ID)->version == root_version);
    rig_check();
    rig.now_ms += 2 * RIG_DAY_MS;
    rig_sweep();
    rig_check();
    rig_stop();
    return 0;
}
