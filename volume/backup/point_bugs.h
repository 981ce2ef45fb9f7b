/* Known bugs of a mirror that the tests inject, to show that their checker detects each one. */
#ifndef DFS_VOLUME_BACKUP_POINT_BUGS_H
#define DFS_VOLUME_BACKUP_POINT_BUGS_H

#include "needle/injected.h"

enum point_bug_kind {
    POINT_BUG_COPY_BEFORE_PIN,    /* the volumes are copied before the journals are pinned */
    POINT_BUG_NO_TOMBSTONES,      /* after a vacuum, the files that the source no longer has stay live */
    POINT_BUG_COMPACT_TO_NEWEST,  /* compaction keeps only what the newest point needs */
    POINT_BUG_ACCEPTS_EVERY_LOSS, /* a restore succeeds although the backup lacks data */
};

#endif
