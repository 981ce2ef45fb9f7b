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
#ifndef DFS_MASTER_GROUP_JOURNAL_H
#define DFS_MASTER_GROUP_JOURNAL_H

#include "master/group/agreed.h"
#include "master/group/roster.h"

#define JOURNAL_MARK_AT 16u
#define JOURNAL_MARK_BYTES 12u
#define JOURNAL_FILE_MAX (256u << 20)
/* A log begins as a snapshot of this index.  With 1 the library would look for entry 1 when a member joins. */
#define JOURNAL_FIRST_INDEX 2u
/* Terms and indexes stay below it, so that adding to them never wraps. */
#define JOURNAL_NUMBER_END (1ull << 62)

enum journal_kind {
    JOURNAL_COMMAND, /* an entry of agreed.h */
    JOURNAL_BARRIER, /* nothing: a leader commits what it has inherited by an entry of its own term */
    JOURNAL_ROSTER,
};

struct journal_entry {
    uint64_t term;
    uint8_t kind; /* enum journal_kind */
    struct bytes data;
};

/* What the entries up to `index` have made. */
struct snapshot {
    uint64_t index, term;
    uint64_t roster_index;
    struct roster roster;
    struct bytes state; /* agreed_encode(); empty in a journal, which has it decoded */
};

/* The state of a journal's snapshot.  Its bytes would take as much memory again, so they are made only to be written or sent. */
struct journal_base {
    struct agreed state;
    uint32_t users; /* the journal, and a write; with two it does not change */
};

/* Zeroed, it is empty. */
struct journal_write {
    struct codec bytes;
    struct journal_base *base; /* NULL: the bytes go behind the end of the file; else they are all of it but this state */
    size_t base_at;            /* where that belongs */
};

/* Zeroed, it is empty and of no group.  It has copies of all bytes that it is given. */
struct journal {
    uint64_t group_id, self_id;
    struct addr self;
    bool recovered; /* -recover made it, and was given at each start since */

    uint64_t term, vote;
    uint64_t commit; /* entries up to it are known to be committed; on the disk it may lag */
    struct snapshot snapshot;
    struct journal_base *base;     /* NULL without a snapshot */
    struct journal_entry *entries; /* [0] has index `before` + 1; some may be covered by the snapshot */
    uint64_t before;
    uint32_t count, cap;

    /* How far the disk is.  A promise is a new term, a vote, or a snapshot in place of the log. */
    bool whole;                /* the next write makes the file anew */
    uint64_t taken, stored;    /* last entry that was given to a write, and that is flushed */
    uint64_t promises, promises_taken, promises_stored;
};

/* Readers check all that can be checked of one by itself. */
void journal_entry_code(struct codec *c, struct journal_entry *e);
void snapshot_code(struct codec *c, struct snapshot *s);

/* Fills a zeroed journal.  DFS_EVERSION, DFS_ECORRUPT, DFS_ENOMEM: it stays so.  What was read may have been in memory only, so it
 * is to be written anew before any promise in it counts. */
int journal_parse(struct bytes file, struct journal *j);
void journal_release(struct journal *j);

/* 0 when it is empty. */
uint64_t journal_last(const struct journal *j);
/* before < index <= journal_last(); valid until the journal changes. */
const struct journal_entry *journal_get(const struct journal *j, uint64_t index);
/* The roster that holds at that index (at the snapshot, if that is later); returns the index of the entry that made it. */
uint64_t journal_roster(const struct journal *j, uint64_t index, struct roster *out);
/* The state after all entries, committed or not, into a zeroed one.  Fails as agreed_apply_bytes() does. */
int journal_replay(const struct journal *j, struct agreed *out);

/* Notes a promise, if it is news. */
void journal_set_vote(struct journal *j, uint64_t term, uint64_t vote);
/* Makes it the last entry, with that index.  DFS_ECORRUPT: a gap, a falling term, or in place of a committed one; DFS_ENOMEM. */
int journal_put(struct journal *j, uint64_t index, const struct journal_entry *e);
/* A snapshot in place of everything.  Fails as agreed_apply_bytes() does, and changes nothing then. */
int journal_install(struct journal *j, const struct snapshot *s);
/* Not while a write reads the snapshot. */
bool journal_may_compact(const struct journal *j);
/* Moves the snapshot on to that committed entry; the last `trailing` ones stay in memory, for members that lag a little.
 * DFS_ENOMEM: the snapshot is lost, and nothing may be written any more. */
int journal_compact(struct journal *j, uint64_t index, uint32_t trailing);

/* Whether a write is due, and whether all promises are on the disk. */
bool journal_dirty(const struct journal *j);
bool journal_promises_kept(const struct journal *j);
/* The next write, into an empty one; out->bytes.rc tells of failure.  One at a time: journal_written() comes next. */
void journal_take(struct journal *j, struct journal_write *out);
/* Gives `put` the file that a write with a base stands for: in pieces, not in their order.  Any thread, also after the journal has
 * gone.  DFS_ENOMEM, or the first failure of `put`. */
typedef int journal_piece_fn(void *arg, uint64_t at, struct bytes piece);
int journal_write_whole(struct journal_write *w, journal_piece_fn *put, void *arg);
/* On the journal's thread.  It is empty again. */
void journal_write_release(struct journal_write *w);
/* After a failure nothing in the file is trusted: the next write is a whole one. */
void journal_written(struct journal *j, bool flushed);
/* What stands at JOURNAL_MARK_AT once so many bytes are flushed. */
void journal_mark(uint64_t file_bytes, uint8_t out[JOURNAL_MARK_BYTES]);

#endif
