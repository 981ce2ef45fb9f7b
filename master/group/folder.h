/* The files of a master, all through net/sys/disk.h.
 *
 *   state.lock      keeps a second master out; has a few bytes once anything was written beside it
 *   state           state_file.h; a damaged one is kept as state.damaged
 *   raft/log        journal.h; one that is damaged or given up is kept as raft/log.aside
 *   raft/reserve    blocks that are given back when the disk is full, so that there is a leader to make room with
 *
 * Every call blocks; one thread at a time. */
#ifndef DFS_MASTER_GROUP_FOLDER_H
#define DFS_MASTER_GROUP_FOLDER_H

#include "master/group/journal.h"
#include "master/group/state_file.h"

#define FOLDER_RESERVE_BYTES (8u << 20)

struct folder {
    const char *dir;
    int lock_fd, log_fd;
    uint64_t log_bytes;
    bool used; /* the lock says so */
    bool reserved;
    uint64_t reserve_ms; /* when it may be made again: a quota does not show in the free space */
};

/* What is to be written, in this order. */
struct folder_write {
    char state[STATE_TEXT_MAX]; /* "" = it stays */
    bool set_aside;             /* the log that is there; cleared when that is done */
    struct journal_write log;   /* empty = nothing */
};

/* Makes the folder when it is missing, and locks it; `dir` is borrowed.  DFS_EBUSY: another master has it.  These three log why
 * they fail.  folder_close() follows in any case. */
int folder_open(struct folder *f, const char *dir);
/* *ids as by state_file_parse(); a foreign state is DFS_ECORRUPT. */
int folder_read_state(struct folder *f, enum state_found *found, struct agreed_ids *ids);
/* Fills the zeroed journal, and `state` as journal_replay() does.  Both stay empty when there is no log, or a damaged one: *damaged
 * tells.  DFS_EVERSION: it is a newer program's.  dispensable: `state` has the ids, so a log that
 * the disk cannot read counts as damaged. */
int folder_read_log(struct folder *f, struct journal *j, struct agreed *state, bool dispensable, bool *damaged);

/* All of it is flushed when this returns 0.  After a failure the next log must be a whole one. */
int folder_write(struct folder *f, struct folder_write *w);
/* Gives the reserve back; false when there was none. */
bool folder_spend_reserve(struct folder *f);
/* Unlocks it. */
void folder_close(struct folder *f);

#endif
