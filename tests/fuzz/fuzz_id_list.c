/* Lists of ids.  The parser ends on any input, finds no more ids than fit in it, and explains each rejection in printable text. */
#include <sys/mman.h>
#include <unistd.h>

#include "cli/files/id_list.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/printable.h"

#define ID_BYTES_MIN 11u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct id_list list = {.fd = memfd_create("list", MFD_CLOEXEC)};
    struct id_list_item item;
    size_t ids = 0;
    int rc;

    CHECK(list.fd != -1 && pwrite(list.fd, data, size, 0) == (ssize_t)size);
    while ((rc = id_list_next(&list, &item)) == 1) {
        CHECK(item.has_id ? item.fid.volume_id != 0 : item.object != NULL);
        ids += item.has_id;
        json_decref(item.object);
        CHECK(id_list_is_ready(&list));
    }
    CHECK(ids * ID_BYTES_MIN <= size && list.line <= size);
    CHECK(rc == 0 || (rc == DFS_EPROTO && list.why[0] != '\0' && printable_is_all(bytes_str(list.why))));
    close(list.fd);
    return 0;
}
