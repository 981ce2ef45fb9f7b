/* Says whose turn a call takes at the holder (map_call.tenant).  A tenant is a bucket, or all mounts of one subvolume, or all
 * mounts of the whole file system.  Commands together are one more.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_TURNS_H
#define DFS_GATEWAY_FS_STORE_TURNS_H

#include "needle/bytes.h"

/* For partition_service.tenant_of().  It reads no row, and accepts any bytes. */
uint64_t fs_tenant_of_request(void *holder, uint64_t key, struct bytes request);

#endif
