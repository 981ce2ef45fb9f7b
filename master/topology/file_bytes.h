/* Estimates the blocks of a replica's files, which a local move and VolumeCopy take along.  The master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_FILE_BYTES_H
#define DFS_MASTER_TOPOLOGY_FILE_BYTES_H

#include "master/topology/disk_report.h"
#include "master/topology/volume_layout.h"

/* v is its volume, or NULL.  Deleted content of S3 and of file systems may have been punched out, which dfs 0.6.0 does
 * not report for each volume.  So it counts only up to the garbage that its directory reports. */
static inline uint64_t replica_file_bytes(const struct topo_volume *v, const struct replica *r)
{
    if (v == NULL || !collection_holds_content(volume_layout_role(v->layout)))
        return replica_disk_bytes(r);
    const struct disk_report *disk = data_node_disk(r->node, r->disk_id);
    uint64_t deleted_bytes = replica_disk_bytes(r) - replica_weight(r);

    if (disk != NULL)
        deleted_bytes = min_u64(deleted_bytes, disk->garbage_bytes);
    return replica_weight(r) + deleted_bytes;
}

#endif
