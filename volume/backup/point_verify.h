/* Verifies the volumes of a backup with recovery points against the CRCs in their metadata: a mirror does so between its runs, and
 * `dfs backup -verify` beside a mirror.  Neither repairs.  They mark a damaged volume (damage_mark.h), and the next run repairs it.
 * Main thread; all calls block. */
#ifndef DFS_VOLUME_BACKUP_POINT_VERIFY_H
#define DFS_VOLUME_BACKUP_POINT_VERIFY_H

#include "volume/backup/backup_dir.h"

/* How far one volume has been read.  Zeroed, it has none. */
struct point_verifier {
    struct backup_volume volume; /* as it was at the beginning, so what is appended later is left for the next time */
    enum arrival_file file;
    uint64_t pos;
    uint32_t crc;
};

/* Goes on with the volumes that are due, at a bounded rate.  Returns at until_ms of the monotonic clock, or when none is due. */
void point_verify_until(struct point_verifier *v, struct backup_dir *backup, uint64_t until_ms, struct console *c);
/* Whether another process has the lock of the directory. */
bool point_verify_is_beside(const char *dir);
/* Verifies all volumes at full speed, without that lock.  Returns the exit status. */
int point_verify_beside(const char *dir, struct console *c);

#endif
