/* The part of a heartbeat that describes each data directory.  Internal to heartbeat_message.c. */
#ifndef DFS_VOLUME_HEARTBEAT_DISK_REPORTS_H
#define DFS_VOLUME_HEARTBEAT_DISK_REPORTS_H

#include "needle/label.h"
#include "net/pb/master.pb-c.h"
#include "volume/engine/store.h"

#define DISK_REPORTS_PATH_BYTES 1024u

/* Storage for the reports of one message. */
struct disk_reports {
    MasterPb__DiskReport reports[STORE_LOCATIONS_MAX], *pointers[STORE_LOCATIONS_MAX];
    char paths[STORE_LOCATIONS_MAX][DISK_REPORTS_PATH_BYTES], paths_as_given[STORE_LOCATIONS_MAX][DISK_REPORTS_PATH_BYTES];
};

/* Sets m->disks, which then points into `storage` and into the store.  `master_device` is that of volume_options.
 * Does not block. */
void disk_reports_fill(MasterPb__Heartbeat *m, struct store *s, uint64_t master_device,
                       const uint64_t garbage_bytes[STORE_LOCATIONS_MAX], struct disk_reports *storage);

#endif
