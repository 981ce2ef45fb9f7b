/* The files of a master, all through net/sys/disk.h.
 *
 *   state.lock      keeps a second master out; has a few bytes once anything was written beside it
 *   state           state_file.h; a damaged one is kept as state.damaged
 *   raft/log        journal.h; one that is damaged or given up is kept as raft/log.aside
 *   raft/reserve    blocks that are given back when the disk is full, so that there is a leader to make room with
 *
 * Every call blocks; one thread at a time. */
#ifndef DFS_MASTER_RAFT_STATE_DIR_H
#define DFS_MASTER_RAFT_STATE_DIR_H

#include "master/raft/raftlog.h"
#include "master/raft/state_file.h"

#define STATE_DIR_RESERVE_BYTES (8u << 20)

struct state_dir {
    const char *dir;
    int lock_fd, log_fd;
    uint64_t log_bytes;
    bool used; /* the lock says so */
    bool reserved;
    uint64_t reserve_ms; /* when it may be made again: a quota does not show in the free space */
};

/* What is to be written, in this order. */
struct state_dir_write {
    char state[STATE_TEXT_MAX]; /* "" = it stays */
    bool quarantine;            /* the log that is there; cleared when that is done */
    struct raftlog_write log;   /* empty = nothing */
};

/* Makes the folder when it is missing, and locks it; `dir` is borrowed.  DFS_EBUSY: another master has it.  These three log why
 * they fail.  state_dir_close() follows in any case. */
int state_dir_open(struct state_dir *f, const char *dir);
/* *ids as by state_file_parse(); a foreign state is DFS_ECORRUPT. */
int state_dir_read_state(struct state_dir *f, enum state_found *found, struct fsm_ids *ids);
/* Fills the zeroed journal, and `state` as raftlog_replay() does.  Both stay empty when there is no log, or a damaged one: *damaged
 * tells.  DFS_EVERSION: it is a newer program's.  dispensable: `state` has the ids, so a log that
 * the disk cannot read counts as damaged. */
int state_dir_read_log(struct state_dir *f, struct raftlog *j, struct fsm *state, bool dispensable, bool *damaged);

/* All of it is flushed when this returns 0.  After a failure the next log must be a whole one. */
int state_dir_write(struct state_dir *f, struct state_dir_write *w);
/* Gives the reserve back; false when there was none. */
bool state_dir_release_reserve(struct state_dir *f);
/* Unlocks it. */
void state_dir_close(struct state_dir *f);

#endif
