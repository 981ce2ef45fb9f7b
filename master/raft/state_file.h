/* The format of the file `state`: one line of JSON, which is all that versions without a Raft log store.
 *
 * A master imports it, and replaces it with a text that those versions reject.  Any thread. */
#ifndef DFS_MASTER_RAFT_STATE_FILE_H
#define DFS_MASTER_RAFT_STATE_FILE_H

#include "master/raft/fsm.h"

#define STATE_FILE_MAX 65536u
#define STATE_TEXT_IN_LOG "{\"format\": 2, \"log\": \"raft/log\", \"needs\": \"a dfs that has groups of masters (level 1)\"}\n"

enum state_found {
    STATE_NONE,         /* no master ever wrote one here */
    STATE_GONE,         /* one did */
    STATE_DAMAGED,      /* empty, zeros, or truncated, as after a system crash; or it fails its checksum */
    STATE_UNRECOGNIZED, /* complete, but unknown: from a newer version, for example */
    STATE_IN_LOG,
    STATE_IDS,
};

/* *ids is filled with STATE_IDS only.  A state without a cluster key gets a new one. */
enum state_found state_file_parse(const char *text, struct fsm_ids *ids);

#endif
