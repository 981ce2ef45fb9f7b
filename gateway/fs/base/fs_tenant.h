/* The tenant for which the contents of files are moved.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_FS_TENANT_H
#define DFS_GATEWAY_FS_BASE_FS_TENANT_H

#include "net/load/tenant.h"

/* Writes the name of the subvolume's tenant, or that of the file system if `subvolume` is empty.  Returns out. */
const char *fs_tenant_name(const char *file_system, struct bytes subvolume, char out[TENANT_NAME_MAX]);

#endif
