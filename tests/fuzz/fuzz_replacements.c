/* Fuzzes dfs.replacing.  An entry that is found has a valid uuid, and the path that was asked for. */
#include <string.h>

#include "needle/check.h"
#include "net/cluster/uuid.h"
#include "volume/disks/replacements.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct replacement r;

    if (replacement_decode(bytes_of(data, size), "/b/dfs", &r) != 0)
        return 0;
    CHECK(uuid_is_text(bytes_str(r.uuid)) && r.mount_point[0] != '\0' && strcmp(r.path, "/b/dfs") == 0);
    return 0;
}
