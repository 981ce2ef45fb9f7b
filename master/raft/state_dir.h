/* Reads and writes the master's state directory, through net/sys/disk.h.
 *
 *   state.lock      keeps a second master out; has a few bytes once anything was written beside it
 *   state           state_file.h; a damaged one is kept as state.damaged
 *   policies        policy_file.h; left by a restore of release 0961982d, and read only for a bootstrap from `state`
 *   raft/log        raftlog.h; one that is damaged or abandoned is kept as raft/log.aside
 *   raft/reserve    space that is released when the disk is full, so that a leader can still delete data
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
    bool used; /* the lock file is not empty */
    bool reserved;
    uint64_t reserve_ms; /* when it may be created again: a quota does not show in the free space */
};

/* What is to be written, in this order. */
struct state_dir_write {
    bool quarantine;          /* the existing log; cleared when done */
    struct raftlog_write log; /* empty = nothing */
    bool state;               /* STATE_TEXT_IN_LOG, which may replace ids that the log now has */
};

/* Creates a directory and those above it, if they are missing, so that they outlast a crash. */
int state_dir_create(const char *dir);
/* Creates the directory if it is missing, and locks it; `dir` is borrowed.  DFS_EBUSY: another master has it.  These three
 * functions log their failures.  Always call state_dir_close() afterwards. */
int state_dir_open(struct state_dir *f, const char *dir);
/* *ids as by state_file_parse(); an unrecognized state is DFS_ECORRUPT. */
int state_dir_read_state(struct state_dir *f, enum state_found *found, struct fsm_ids *ids);
/* Fills the zeroed log, and `state` as raftlog_replay() does.  Both stay empty if the log is missing or *damaged.  DFS_EVERSION:
 * a newer version wrote it.  dispensable: the file `state` has the ids, so a log that the disk cannot read counts as damaged. */
int state_dir_read_log(struct state_dir *f, struct raftlog *raftlog, struct fsm *state, bool dispensable, bool *damaged);

/* Everything is flushed when this returns 0.  After a failure the next write must rewrite the whole log. */
int state_dir_write(struct state_dir *f, struct state_dir_write *w);
/* Atomically replaces the Raft log with a seed: a log that has only this state, and belongs to no address.  The first master that
 * starts in the directory bootstraps a cluster from it. */
int state_dir_write_seed(struct state_dir *f, const struct fsm *state);
/* Quarantines the log of a directory that no master has open.  It returns 0 also if there is none. */
int state_dir_quarantine_log(const char *dir);
/* Whether no master has started on this log yet. */
bool state_dir_is_seed(const struct raftlog *raftlog);
/* Frees the reserve; false if there was none. */
bool state_dir_release_reserve(struct state_dir *f);
/* Unlocks it. */
void state_dir_close(struct state_dir *f);

#endif
