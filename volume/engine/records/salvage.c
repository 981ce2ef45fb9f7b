/* Salvages a range with bad sectors (salvage.h). The read is split at the boundaries of pages, so an error costs only its own
 * page. */
#include "volume/engine/records/salvage.h"

#include <string.h>

#include "needle/bytes.h"
#include "needle/err.h"
#include "net/sys/memory.h"

int salvage_pages(salvage_read_fn *read_at, const void *file, void *buf, size_t n, uint64_t pos, uint8_t fill)
{
    for (size_t at = 0, part; at < n; at += part) {
        part = (size_t)min_u64(n - at, memory_page_bytes() - (pos + at) % memory_page_bytes());
        int rc = read_at(file, (char *)buf + at, part, pos + at);

        if (rc == DFS_EIO)
            memset((char *)buf + at, fill, part);
        else if (rc != 0)
            return rc;
    }
    return 0;
}
