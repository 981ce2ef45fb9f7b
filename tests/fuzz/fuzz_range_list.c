/* The query of a range list.  What the parser accepts is within the limits, and is parsed alike after it has been formatted. */
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/range_list.h"
#include "net/text/ascii.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct range_list list, again;
    struct fid_path file;
    struct bytes path;
    char text[RANGE_LIST_TARGET_MAX];
    uint64_t bytes = 0;
    int rc = range_list_parse(bytes_of((const char *)data, size), &list);

    CHECK(rc == 0 || rc == DFS_EINVAL);
    if (rc != 0)
        return 0;
    CHECK(list.count >= 1 && list.count <= RANGE_LIST_MAX);
    for (uint32_t i = 0; i < list.count; i++) {
        CHECK(list.ranges[i].bytes > 0 && (uint64_t)list.ranges[i].first + list.ranges[i].bytes <= UINT32_MAX);
        bytes += list.ranges[i].bytes;
    }
    CHECK(bytes == list.bytes && bytes <= RANGE_LIST_BYTES_MAX);

    struct bytes query = range_list_target(&list, text);

    CHECK(query.n < sizeof text && bytes_split(&query, '?', &path));
    CHECK(fid_parse_path(path, &file) == 0 && file.fid.key == list.ranges[0].fid.key);
    CHECK(range_list_parse(query, &again) == 0 && again.count == list.count);
    CHECK(memcmp(again.ranges, list.ranges, list.count * sizeof *list.ranges) == 0);
    return 0;
}
