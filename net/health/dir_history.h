/* What a volume server's health report tells the masters about the directories that it had at earlier starts.  The Raft log has
 * only their ids.  The server writes it with disks_put_history().  While it runs, only the unlisted directories change,
 * and only by becoming fewer.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_DIR_HISTORY_H
#define DFS_NET_HEALTH_DIR_HISTORY_H

#include <stdint.h>

struct json_t;

/* The keys of two arrays of strings in the report. */
#define DIR_HISTORY_JOURNAL_IDS "JournalDirIds"
#define DIR_HISTORY_EMPTIED     "EmptiedDirs"
/* The key of an array of objects, and the keys in each of those. */
#define DIR_HISTORY_UNLISTED    "UnlistedDirs"
#define DIR_HISTORY_ID          "Id"
#define DIR_HISTORY_PATH        "Path"

#define DIR_HISTORY_IDS_MAX  4u
#define DIR_HISTORY_ID_MAX   40u
#define DIR_HISTORY_PATH_MAX 256u

/* A data directory that still has volumes, and that -dir no longer names. */
struct dir_history_unlisted {
    char id[DIR_HISTORY_ID_MAX];     /* "" if this element is unused */
    char path[DIR_HISTORY_PATH_MAX]; /* shortened to fit */
};

struct dir_history {
    char journal_ids[DIR_HISTORY_IDS_MAX][DIR_HISTORY_ID_MAX]; /* of its recent journal directories; "" if unused */
    uint32_t emptied_count;                                    /* directories that had lost their contents at its start */
    char emptied[DIR_HISTORY_PATH_MAX];                        /* the path of the first, shortened to fit */
    struct dir_history_unlisted unlisted[DIR_HISTORY_IDS_MAX]; /* the first ones */
};

/* What the report lacks is left empty. */
void dir_history_take(const struct json_t *report, struct dir_history *out);
/* Whether the directory with that id is or was a journal directory. */
bool dir_history_has_journal_dir(const struct dir_history *h, const char *uuid);

#endif
