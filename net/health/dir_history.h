/* What a volume server's health report tells the masters about the directories that it had at earlier starts.  The Raft log has
 * only their ids.  The server writes it with disks_put_history(), and it is constant while the server runs.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_DIR_HISTORY_H
#define DFS_NET_HEALTH_DIR_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

/* The keys of two arrays of strings in the report. */
#define DIR_HISTORY_JOURNAL_IDS "JournalDirIds"
#define DIR_HISTORY_EMPTIED     "EmptiedDirs"

#define DIR_HISTORY_IDS_MAX  4u
#define DIR_HISTORY_ID_MAX   40u
#define DIR_HISTORY_PATH_MAX 256u

struct dir_history {
    char journal_ids[DIR_HISTORY_IDS_MAX][DIR_HISTORY_ID_MAX]; /* of its recent journal directories; "" if unused */
    uint32_t emptied_count;                                    /* directories that had lost their contents at its start */
    char emptied[DIR_HISTORY_PATH_MAX];                        /* the path of the first, shortened to fit */
};

/* What the report lacks, as that of an earlier release does, is left empty. */
void dir_history_parse(struct bytes report, struct dir_history *out);
/* Whether the directory with that id is or was a journal directory. */
bool dir_history_has_journal_dir(const struct dir_history *h, const char *uuid);

#endif
