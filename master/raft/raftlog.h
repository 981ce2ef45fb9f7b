/* One master's copy of the log, in memory, and the bytes of its file.  It knows what the disk has and what is still to be written;
 * folder.h writes it.
 *
 *   OFFSET  SIZE  THE FILE (big endian)
 *   0       8     "dfs-log\n"
 *   8       4     format: 1
 *   12      4     CRC-32C of these twelve bytes
 *   16      8     the mark: so many bytes of the file were flushed at least
 *   24      4     CRC-32C of the mark
 *   28            records: 4 bytes of length, 4 of CRC-32C, the fields (codec.h)
 *
 * The first record says whose log it is and has the snapshot.  Each further one is one write: term, vote, commit index, and entries
 * that take the place of all from their first index on.  A bad record behind the mark was torn by a crash, and nobody was told of
 * it; one before the mark is damage, and with it a promise may be lost.
 *
 * Pure; a journal belongs to one thread. */
#ifndef DFS_MASTER_RAFT_RAFTLOG_H
#define DFS_MASTER_RAFT_RAFTLOG_H

#include "master/raft/fsm.h"
#include "master/raft/member_list.h"

#define RAFTLOG_MARK_AT     16u
#define RAFTLOG_MARK_BYTES  12u
#define RAFTLOG_FILE_MAX    (256u << 20)
/* A log begins as a snapshot of this index.  With 1 the library would look for entry 1 when a member joins. */
#define RAFTLOG_FIRST_INDEX 2u
/* Terms and indexes stay below it, so that adding to them never wraps. */
#define RAFTLOG_NUMBER_END  (1ull << 62)

enum raftlog_kind {
    RAFTLOG_COMMAND, /* an entry of agreed.h */
    RAFTLOG_BARRIER, /* nothing: a leader commits what it has inherited by an entry of its own term */
    RAFTLOG_MEMBERS,
};

struct raftlog_entry {
    uint64_t term;
    uint8_t kind; /* enum raftlog_kind */
    struct bytes data;
};

/* What the entries up to `index` have made. */
struct snapshot {
    uint64_t index, term;
    uint64_t members_index;
    struct member_list member_list;
    struct bytes state; /* fsm_encode(); empty in a journal, which has it decoded */
};

/* The state of a journal's snapshot.  Its bytes would take as much memory again, so they are made only to be written or sent. */
struct raftlog_base {
    struct fsm state;
    uint32_t users; /* the journal, and a write; with two it does not change */
};

/* Zeroed, it is empty. */
struct raftlog_write {
    struct codec bytes;
    struct raftlog_base *base; /* NULL: the bytes go behind the end of the file; else they are all of it but this state */
    size_t base_at;            /* where that belongs */
};

/* Zeroed, it is empty and of no group.  It has copies of all bytes that it is given. */
struct raftlog {
    uint64_t raft_cluster_id, self_id;
    struct addr self;
    bool recovered; /* -recover made it, and was given at each start since */

    uint64_t term, vote;
    uint64_t commit; /* entries up to it are known to be committed; on the disk it may lag */
    struct snapshot snapshot;
    struct raftlog_base *base;     /* NULL without a snapshot */
    struct raftlog_entry *entries; /* [0] has index `before` + 1; some may be covered by the snapshot */
    uint64_t before;
    uint32_t count, cap;

    /* How far the disk is.  A promise is a new term, a vote, or a snapshot in place of the log. */
    bool whole;                /* the next write makes the file anew */
    uint64_t taken, stored;    /* last entry that was given to a write, and that is flushed */
    uint64_t promises, promises_taken, promises_stored;
};

/* Readers check all that can be checked of one by itself. */
void raftlog_entry_code(struct codec *c, struct raftlog_entry *e);
void snapshot_code(struct codec *c, struct snapshot *s);

/* Fills a zeroed journal.  DFS_EVERSION, DFS_ECORRUPT, DFS_ENOMEM: it stays so.  What was read may have been in memory only, so it
 * is to be written anew before any promise in it counts. */
int raftlog_parse(struct bytes file, struct raftlog *j);
void raftlog_release(struct raftlog *j);

/* 0 when it is empty. */
uint64_t raftlog_last(const struct raftlog *j);
/* before < index <= raftlog_last(); valid until the journal changes. */
const struct raftlog_entry *raftlog_get(const struct raftlog *j, uint64_t index);
/* The roster that holds at that index (at the snapshot, if that is later); returns the index of the entry that made it. */
uint64_t raftlog_members(const struct raftlog *j, uint64_t index, struct member_list *out);
/* The state after all entries, committed or not, into a zeroed one.  Fails as fsm_apply_bytes() does. */
int raftlog_replay(const struct raftlog *j, struct fsm *out);

/* Notes a promise, if it is news. */
void raftlog_set_vote(struct raftlog *j, uint64_t term, uint64_t vote);
/* Makes it the last entry, with that index.  DFS_ECORRUPT: a gap, a falling term, or in place of a committed one; DFS_ENOMEM. */
int raftlog_put(struct raftlog *j, uint64_t index, const struct raftlog_entry *e);
/* A snapshot in place of everything.  Fails as fsm_apply_bytes() does, and changes nothing then. */
int raftlog_install(struct raftlog *j, const struct snapshot *s);
/* Not while a write reads the snapshot. */
bool raftlog_may_compact(const struct raftlog *j);
/* Moves the snapshot on to that committed entry; the last `trailing` ones stay in memory, for members that lag a little.
 * DFS_ENOMEM: the snapshot is lost, and nothing may be written any more. */
int raftlog_compact(struct raftlog *j, uint64_t index, uint32_t trailing);

/* Whether a write is due, and whether all promises are on the disk. */
bool raftlog_dirty(const struct raftlog *j);
bool raftlog_promises_stored(const struct raftlog *j);
/* The next write, into an empty one; out->bytes.rc tells of failure.  One at a time: raftlog_written() comes next. */
void raftlog_take(struct raftlog *j, struct raftlog_write *out);
/* Gives `put` the file that a write with a base stands for: in pieces, not in their order.  Any thread, also after the journal has
 * gone.  DFS_ENOMEM, or the first failure of `put`. */
typedef int raftlog_piece_fn(void *arg, uint64_t at, struct bytes piece);
int raftlog_write_whole(struct raftlog_write *w, raftlog_piece_fn *put, void *arg);
/* On the journal's thread.  It is empty again. */
void raftlog_write_release(struct raftlog_write *w);
/* After a failure nothing in the file is trusted: the next write is a whole one. */
void raftlog_written(struct raftlog *j, bool flushed);
/* What stands at RAFTLOG_MARK_AT once so many bytes are flushed. */
void raftlog_mark(uint64_t file_bytes, uint8_t out[RAFTLOG_MARK_BYTES]);

#endif
