/* A tenant is whoever gets a share of the disks and gateways: a bucket, a disk, a subvolume, a file system, a collection
 * of blobs, repair or maintenance.  Its name is "KIND:NAME", such as "bucket:photos".  Any thread. */
#ifndef DFS_NET_LOAD_TENANT_H
#define DFS_NET_LOAD_TENANT_H

#include <stdint.h>

#include "needle/bytes.h"

/* A gateway names the tenant of a request to a volume server in this header, and replica writes copy it. */
#define TENANT_HEADER   "X-Dfs-Tenant"
#define TENANT_NAME_MAX 160u /* with its NUL */

#define TENANT_REPAIR      "repair"
#define TENANT_MAINTENANCE "maintenance"

/* S3 keys and clients' addresses are counted under such names too, but take no turns. */
enum tenant_kind { TENANT_BUCKET, TENANT_DISK, TENANT_SUBVOLUME, TENANT_FS, TENANT_COLLECTION, TENANT_KEY, TENANT_CLIENT };

/* Writes "KIND:NAME" and returns out.  Spaces and bytes outside printable ASCII become '?', and a long name is cut and ends in
 * a hash. */
const char *tenant_name(enum tenant_kind kind, struct bytes name, char out[TENANT_NAME_MAX]);
/* Whether the name begins with that kind. */
bool tenant_has_kind(struct bytes name, enum tenant_kind kind);
/* Whether a gateway may send this name: TENANT_MAINTENANCE, or a tenant_name() of a kind up to TENANT_FS. */
bool tenant_is_of_gateway(struct bytes name);
/* A hash of the name, by which queues tell tenants apart. */
uint64_t tenant_id(const char *name);

#endif
