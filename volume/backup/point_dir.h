/* A backup directory that gets recovery points: its conversion, new points, their expiry, and compaction.  Main thread; all calls
 * block.  Those that return an int print their errors, and return the exit status. */
#ifndef DFS_VOLUME_BACKUP_POINT_DIR_H
#define DFS_VOLUME_BACKUP_POINT_DIR_H

#include "volume/backup/backup_dir.h"

#define CLOCKS_DIFFER_S 3600u /* beyond this, the clock of one site is wrong */

struct point_dir {
    /* The caller sets these before the opening. */
    struct console *console;
    bool has_keep;   /* -keep; without it, the opening sets keep_s */
    uint64_t keep_s; /* 0: only the newest point is kept, and those that it holds */
    bool accepts;    /* -accept */
    const struct backup_hooks *hooks;

    /* The caller sets these for each run. */
    bool is_full;          /* it has failed for lack of space; point_dir_add() sets it too */
    uint64_t growth_bytes; /* what it has added to the previous point */

    struct backup_dir backup_dir;
    struct point_list points;
    struct point newest; /* of the intact ones; its number is 0 if there is none */
    bool is_expiry_stopped;
    bool is_info_unsaved;
    uint64_t next_search_ms; /* these two belong to point_space.h */
    size_t next_compacted;
};

/* Locks and reads the directory, which it creates if needed.  Always close it. */
int point_dir_open(struct point_dir *d, const char *dir);
void point_dir_close(struct point_dir *d);
/* Records the cluster and its ids, and first converts a backup that has no points.  run_s is the time of the run.  *is_foreign: the
 * backup is of another cluster. */
int point_dir_claim(struct point_dir *d, const struct backup_info *cluster, uint64_t run_s, bool *is_foreign);
/* The time for a run that begins now.  It waits for the next second if the newest point has this one. */
uint64_t point_dir_time(struct point_dir *d);
/* The number that the next point gets. */
uint64_t point_dir_next_number(const struct point_dir *d);
/* Prints the points that are kept because the later ones lack data.  Returns the time of the oldest, or 0. */
uint64_t point_dir_say_held(const struct point_dir *d);
/* Stores a point with the volumes that are not gone, and takes *p.  The caller has set its time, outage, key ceiling, saved
 * parts and holds.  `outdated_volumes` is as in struct backup_info. */
int point_dir_add(struct point_dir *d, struct point *p, bool is_complete, const char *outdated_volumes);
/* Removes the expired points, and calls point_space_reclaim().  source_s is the time at the source, or 0.
 * It does nothing while a restore reads the directory. */
void point_dir_tidy(struct point_dir *d, uint64_t source_s, uint64_t until_ms);

/* `dfs backup -list` and `dfs backup -accept`.  Neither needs the lock, so a mirror may be running. */
int point_dir_print(const char *dir, bool as_json, struct console *c);
int point_dir_accept(const char *dir, struct console *c);
/* Sets *time_s to the time of the point that has stopped expiry until `dfs backup -accept`, or to 0.  The caller holds the lock. */
int point_dir_find_halved(const char *dir, uint64_t *time_s, struct console *c);

#endif
