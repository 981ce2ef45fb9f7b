/* How often the writers of this process have made a record smaller than they could have (writer.c).  Any thread. */
#ifndef DFS_GATEWAY_NBD_VDISK_RECORD_COUNTS_H
#define DFS_GATEWAY_NBD_VDISK_RECORD_COUNTS_H

#include "net/metrics.h"

extern struct vdisk_record_counts {
    struct metric_counter kept_small; /* so that it goes to the SSDs */
    struct metric_counter spread;     /* so that several volumes share the writes */
} vdisk_record_counts;

#endif
