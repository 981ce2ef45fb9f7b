/* Names subvolumes as the commands do. */
#include "gateway/fs/base/fs_tenant.h"

#include <stdio.h>

#include "gateway/fs/base/call.h"

const char *fs_tenant_name(const char *file_system, struct bytes subvolume, char out[TENANT_NAME_MAX])
{
    char path[FS_SYSTEM_NAME_MAX + sizeof "/" + FS_SUBVOLUME_NAME_MAX];

    if (subvolume.n == 0)
        return tenant_name(TENANT_FS, bytes_str(file_system), out);
    snprintf(path, sizeof path, "%s/%.*s", file_system, (int)subvolume.n, subvolume.p);
    return tenant_name(TENANT_SUBVOLUME, bytes_str(path), out);
}
