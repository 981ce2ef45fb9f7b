/* This master's Raft log in memory, and its file format.  It tracks what is on disk and what is still to be written;
 * state_dir.h does the I/O.
 *
 *   OFFSET  SIZE  THE FILE (big endian)
 *   0       8     "dfs-log\n"
 *   8       4     format: 1
 *   12      4     CRC-32C of these twelve bytes
 *   16      8     the mark: at least this many bytes of the file were flushed
 *   24      4     CRC-32C of the mark
 *   28            records: 4 bytes of length, 4 of CRC-32C, the fields (codec.h)
 *
 * The first record names the log's owner and holds the snapshot.  Each further one is one write: term, vote, commit index, and
 * entries that replace all from their first index on.  A bad record after the mark is a torn write, which was never acknowledged.
 * A bad record before the mark is corruption, and may have lost a promise (see struct raftlog).
 *
 * Pure; a raftlog is used by one thread. */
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

enum raftlog_kind : uint8_t {
    RAFTLOG_COMMAND, /* an entry of fsm.h */
    RAFTLOG_BARRIER, /* empty: a new leader commits inherited entries with an entry of its own term */
    RAFTLOG_MEMBERS,
};

struct raftlog_entry {
    uint64_t term;
    enum raftlog_kind kind;
    struct bytes data;
};

/* The state after the entries up to `index`. */
struct snapshot {
    uint64_t index, term;
    uint64_t members_index;
    struct member_list member_list;
    struct bytes state; /* fsm_encode(); empty in a raftlog, which keeps it decoded */
};

/* The decoded state of the snapshot.  Encoding doubles its memory, so that is done only to write or send it. */
struct raftlog_base {
    struct fsm state;
    uint32_t users; /* the log, and a write; immutable while there are two */
};

/* Zeroed, it is empty. */
struct raftlog_write {
    struct codec bytes;
    struct raftlog_base *base; /* NULL: `bytes` are appended to the file; else they are the whole file except this state */
    size_t base_at;            /* the offset of that state */
};

/* A zeroed raftlog is empty and belongs to no cluster.  It copies all bytes that it is given. */
struct raftlog {
    uint64_t raft_cluster_id, self_id;
    struct addr self;
    bool recovered; /* created by -recover, which was given at each start since */

    uint64_t term, vote;
    uint64_t commit; /* entries up to it are known to be committed; on the disk it may lag */
    struct snapshot snapshot;
    struct raftlog_base *base;     /* NULL without a snapshot */
    struct raftlog_entry *entries; /* [0] has index `before` + 1; some may be covered by the snapshot */
    uint64_t before;
    uint32_t count, cap;

    /* Write progress.  A promise is a new term, a vote, or a snapshot that replaces the log. */
    bool whole;             /* the next write rewrites the file */
    uint64_t taken, stored; /* the last entry handed to a write, and the last one flushed */
    uint64_t promises, promises_taken, promises_stored;
};

/* Readers validate everything that can be checked in isolation. */
void raftlog_entry_code(struct codec *c, struct raftlog_entry *e);
void snapshot_code(struct codec *c, struct snapshot *s);

/* Fills a zeroed raftlog, which stays zeroed on DFS_EVERSION, DFS_ECORRUPT or DFS_ENOMEM.  The file may have been only in the
 * page cache, so it must be rewritten before any promise in it counts. */
int raftlog_parse(struct bytes file, struct raftlog *raftlog);
void raftlog_release(struct raftlog *raftlog);

/* 0 when it is empty. */
uint64_t raftlog_last(const struct raftlog *raftlog);
/* before < index <= raftlog_last(); valid until the log changes. */
const struct raftlog_entry *raftlog_get(const struct raftlog *raftlog, uint64_t index);
/* The member list in effect at that index (or at the snapshot, if that is later).  Returns the index of its entry. */
uint64_t raftlog_members(const struct raftlog *raftlog, uint64_t index, struct member_list *out);
/* The state after all entries, committed or not, into a zeroed one.  Fails as fsm_apply_bytes() does. */
int raftlog_replay(const struct raftlog *raftlog, struct fsm *out);

/* Counts as a promise if it changes anything. */
void raftlog_set_vote(struct raftlog *raftlog, uint64_t term, uint64_t vote);
/* Makes e the last entry, at that index.  DFS_ECORRUPT: a gap, a decreasing term, or a committed index; DFS_ENOMEM. */
int raftlog_put(struct raftlog *raftlog, uint64_t index, const struct raftlog_entry *e);
/* Replaces the whole log with a snapshot.  Fails as fsm_apply_bytes() does, and changes nothing then. */
int raftlog_install(struct raftlog *raftlog, const struct snapshot *s);
/* Not while a write reads the snapshot. */
bool raftlog_may_compact(const struct raftlog *raftlog);
/* Advances the snapshot to that committed entry.  The last `trailing` entries stay in memory, for members that lag a little.
 * DFS_ENOMEM: the snapshot is lost, and nothing may be written any more. */
int raftlog_compact(struct raftlog *raftlog, uint64_t index, uint32_t trailing);

/* Whether a write is due, and whether all promises are on the disk. */
bool raftlog_dirty(const struct raftlog *raftlog);
bool raftlog_promises_stored(const struct raftlog *raftlog);
/* Fills the empty *out with the next write; out->bytes.rc reports failure.  Call raftlog_written() before the next one. */
void raftlog_take(struct raftlog *raftlog, struct raftlog_write *out);
/* Passes the whole file of a write with a base to `put`, in pieces and out of order.  Any thread, even after the log is
 * released.  DFS_ENOMEM, or the first failure of `put`. */
typedef int raftlog_piece_fn(void *arg, uint64_t at, struct bytes piece);
int raftlog_write_whole(struct raftlog_write *w, raftlog_piece_fn *put, void *arg);
/* Call on the log's thread.  Leaves w empty. */
void raftlog_write_release(struct raftlog_write *w);
/* After a failure nothing in the file is trusted: the next write rewrites all of it. */
void raftlog_written(struct raftlog *raftlog, bool flushed);
/* The value for RAFTLOG_MARK_AT once file_bytes are flushed. */
void raftlog_mark(uint64_t file_bytes, uint8_t out[RAFTLOG_MARK_BYTES]);

#endif
