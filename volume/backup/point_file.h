/* The recovery points of a backup directory, one file each: dfs.points/NUMBER-TIME.  DESIGN.md of cli/backup has the rules.
 *
 * OFFSET SIZE MEANING (big endian)
 *      0    8 "DFSPOINT"
 *      8    4 format: 2 if it has holds, or else 1
 *     12    4 the number of volumes
 *     16   48 number, time, complete time, outage time, key ceiling and live bytes, as in struct point
 *     64    8 the lengths of the saved journals and of the policies; 0 if there are none
 *     72      32 bytes for each volume, as in struct point_volume; the journals; the policies;
 *             20 bytes for each hold, as in struct point_hold
 *    end    4 CRC-32C of all bytes before
 *
 * All calls but the first two block. */
#ifndef DFS_VOLUME_BACKUP_POINT_FILE_H
#define DFS_VOLUME_BACKUP_POINT_FILE_H

#include <limits.h>

#include "volume/tools/console.h"
#include "volume/tools/tools.h"

#define POINTS_DIR_NAME      "dfs.points"
/* In that directory.  A restore locks the first, and so does whatever removes or rewrites data.  The second has the number of the
 * point that `dfs backup -accept` has accepted. */
#define POINTS_LOCK_NAME     "lock"
#define POINTS_ACCEPTED_NAME "accepted"

#define POINT_OUTAGE_S 600u /* journals wait so long for an outdated volume, which may never return */

/* A prefix of a volume's files.  The lengths include what compactions have dropped, so they stay valid. */
struct point_volume {
    uint32_t id, file_id;
    uint64_t rows, dat_bytes;
    uint64_t live_bytes; /* of the records that are live at the end of the prefix */
};

/* Zeroed, it is empty. */
struct point {
    uint64_t number;     /* from 1 on, in the order of the runs, whatever the clock says */
    uint64_t time_s;     /* when its run began */
    uint64_t complete_s; /* the time of the newest point up to this one in which everything was up to date; 0: there is none */
    uint64_t outage_s;   /* since when the points have had an outdated volume that journals need; 0: this one has none */
    uint64_t key_ceiling;
    uint64_t live_bytes; /* of files, objects and disks */
    bool is_corrupt;     /* only number and time are known */
    uint64_t needed_s;   /* not stored: the time of the last point that lacked data which this one has, or 0 */

    struct point_volume *volumes; /* by id */
    uint32_t count;
    struct bytes saved[SAVED_PARTS]; /* each is owned */
    struct point_holds holds;
};

/* The points in the order of their numbers, without volumes, saved parts and holds. */
struct point_list {
    struct point *v;
    size_t count, cap;
};

/* The caller frees out->p.  DFS_ENOMEM. */
int point_encode(const struct point *p, struct bytes *out);
/* Takes any bytes.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM; *out is empty then. */
int point_decode(struct bytes in, struct point *out);
/* Frees the volumes, the saved parts and the holds, and keeps the rest. */
void point_release(struct point *p);
/* Whether a disk or a partition is known to have lost data by this point.  Pure. */
bool point_has_loss(const struct point *p);
/* Whether the point is POINT_OUTAGE_S or more later than a time that is not 0.  Pure. */
bool point_is_overdue(const struct point *p, uint64_t since_s);
/* Whether it is incomplete, and the journals have stopped waiting for a volume, or since refused_s for a pin.  Pure. */
bool point_ends_wait(const struct point *p, uint64_t refused_s);

/* The path of a file in dfs.points, or of that directory if the name is "".  Both return out. */
const char *points_path(const char *dir, const char *name, char out[PATH_MAX]);
const char *point_path(const char *dir, const struct point *p, char out[PATH_MAX]);
/* Lists the points by their names alone.  The caller frees out->v, also after an error of disk_list(). */
int point_list_read(const char *dir, struct point_list *out);
/* Reads the listed point into *out, and copies its figures to *listed.  Errors as point_decode() and
 * disk_read_file().  Each sets listed->is_corrupt and is printed, except that DFS_EACCES is only printed, and that
 * DFS_ENOTFOUND (the point has just expired) and DFS_ENOMEM do neither.  The exit status stays as it is. */
int point_read(const char *dir, struct point *listed, struct point *out, struct console *c);
/* Reads the newest intact point whose time is at most at_s; 0 means any.  After printing an error, it returns
 * DFS_ENOTFOUND if no point is intact, and otherwise 1. */
int point_choose(const char *dir, uint64_t at_s, struct point *out, struct console *c);
/* Stores it atomically. */
int point_write(const char *dir, const struct point *p);
/* Removes dfs.points with all that is in it, durably.  It is no error if it does not exist. */
int points_remove_all(const char *dir);

#endif
