/* The text of the file `state`: all that programs without a log keep, one line of JSON.
 *
 * A master takes it over when it founds a group.  At FEATURE_STATE_FILE it keeps it ahead of the log, so that such a program can be
 * started on the folder again; later it has a text there that these refuse.  Any thread. */
#ifndef DFS_MASTER_RAFT_STATE_FILE_H
#define DFS_MASTER_RAFT_STATE_FILE_H

#include "master/raft/fsm.h"

#define STATE_FILE_MAX 65536u
#define STATE_TEXT_MAX 512u
#define STATE_TEXT_IN_LOG "{\"format\": 2, \"log\": \"raft/log\", \"needs\": \"a dfs that has groups of masters (level 1)\"}\n"

enum state_found {
    STATE_NONE,         /* no master ever wrote one here */
    STATE_GONE,         /* one did */
    STATE_DAMAGED,      /* empty, zeros, or cut: what a crash of the system leaves of a file */
    STATE_UNRECOGNIZED, /* whole, but not ours: of a newer version, for example */
    STATE_IN_LOG,
    STATE_IDS,
};

/* *ids is filled with STATE_IDS only.  A state without a cluster key gets a new one. */
enum state_found state_file_parse(const char *text, struct fsm_ids *ids);
/* Format 1. */
void state_file_format(const struct fsm_ids *ids, char out[STATE_TEXT_MAX]);

#endif
