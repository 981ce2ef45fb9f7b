/* The journal registers in the masters' replicated state, and the changes that the Raft log makes to them.
 *
 * Every change carries its own condition, so a change that is repeated or delayed is harmless.  Leases are not part of this state;
 * only the leader tracks them (master/journals/DESIGN.md).  Pure; one thread at a time. */
#ifndef DFS_MASTER_RAFT_FSM_JOURNALS_H
#define DFS_MASTER_RAFT_FSM_JOURNALS_H

#include <stdint.h>

#include "master/raft/codec.h"
#include "net/cluster/journal_register.h"

#define FSM_JOURNALS_MAX 8192u
/* The ids of this many removed journals are remembered, so that a delayed JOURNAL_CREATE cannot revive one.  A
 * JOURNAL_REMOVE of an id that was never created counts too. */
#define FSM_JOURNALS_REMOVED 64u

struct fsm_journal {
    struct journal_register reg;
    bool rebuilt; /* the current rebuild has stored it */
};

/* Zeroed, it is the state of a cluster that has never had a journal. */
struct fsm_journals {
    char log_collection[JOURNAL_NAME_MAX]; /* both are "" until journals are enabled */
    char data_collection[JOURNAL_NAME_MAX];
    char s3_collection[JOURNAL_NAME_MAX]; /* "" until S3 is used */
    char fs_collection[JOURNAL_NAME_MAX]; /* the same for file systems; from FEATURE_FILE_SYSTEMS on */
    bool stale;      /* the Raft log has lost entries, so registers and leases may be outdated */
    bool rebuilding; /* between JOURNAL_REBUILD_BEGIN and JOURNAL_REBUILD_END */
    bool tentative;  /* the current rebuild has named the collections, which may turn out to be a user's */
    bool searched;   /* a rebuild has found no journal in the collections that it named */
    uint64_t removed[FSM_JOURNALS_REMOVED]; /* newest first; 0 is unused */
    struct fsm_journal *all;                /* by ascending id */
    uint32_t count, cap;
};

/* Beside each action: the fields of the change that it reads.  The values are stored in the Raft log. */
enum journal_action {
    JOURNAL_ENABLE = 1, /* the collections; each counts only if it has no name yet */
    JOURNAL_CREATE,     /* reg: id, name, kind, root, usage */
    JOURNAL_TAKE,       /* reg: id, the epoch to replace, holder, address, lease_ms; attachment unless its serial is 0 */
    JOURNAL_COMMIT,     /* reg: id, epoch, holder, the version to replace, root, usage; release, drop_name */
    JOURNAL_REMOVE,     /* reg: id, epoch, holder, version */
    JOURNAL_MARK_STALE,
    JOURNAL_REBUILD_BEGIN, /* the collections, which count only if journals are not enabled */
    JOURNAL_REBUILD_PUT,   /* reg, and s3_collection and fs_collection unless they are "" */
    JOURNAL_REBUILD_END,
    JOURNAL_RENAME, /* as JOURNAL_COMMIT, and reg.name; from FEATURE_FILE_SYSTEMS on */
    JOURNAL_ATTACH, /* reg: id, epoch, attachment, which replaces the one whose serial is one less; likewise */
    JOURNAL_LIMIT,  /* reg: id, limit; keeps_rate, keeps_iops; from FEATURE_DISK_LIMITS on */
};

struct journal_change {
    enum journal_action action;
    struct journal_register reg;
    bool release, drop_name, keeps_rate, keeps_iops;
    char log_collection[JOURNAL_NAME_MAX], data_collection[JOURNAL_NAME_MAX];
    char s3_collection[JOURNAL_NAME_MAX], fs_collection[JOURNAL_NAME_MAX];
};

/* Encodes or decodes the body of an entry: a change; in snapshots, everything but the registers; and one register. */
void journal_change_code(struct codec *c, struct journal_change *change);
void fsm_journals_code_header(struct codec *c, struct fsm_journals *j);
void fsm_journal_code(struct codec *c, struct fsm_journal *journal);

static inline bool fsm_journals_enabled(const struct fsm_journals *j)
{
    return j->log_collection[0] != '\0';
}

/* Whether the registers must not be used until a rebuild has ended. */
static inline bool fsm_journals_need_rebuild(const struct fsm_journals *j)
{
    return j->stale || j->rebuilding;
}

/* The index in `all` of the first register whose id is at least `id`; count if there is none. */
uint32_t fsm_journals_position(const struct fsm_journals *j, uint64_t id);
/* NULL if there is none; valid until the next entry is applied.  The lookup by name is linear, and never finds "". */
const struct journal_register *fsm_journals_find(const struct fsm_journals *j, uint64_t id);
const struct journal_register *fsm_journals_find_name(const struct fsm_journals *j, const char *name);

/* What applying the change would do.  DFS_EAGAIN: it would take effect.  0: it has already taken effect.  Otherwise its condition
 * fails: DFS_ELOADING (a rebuild is needed), DFS_ESTALE, DFS_ENOTFOUND, DFS_EEXIST (the name is in use), DFS_ETOOBIG
 * (FSM_JOURNALS_MAX). */
int fsm_journals_check(const struct fsm_journals *j, const struct journal_change *change);
/* Applies the change if fsm_journals_check() allows it, and otherwise does nothing.  Fails only with DFS_ENOMEM. */
int fsm_journals_apply(struct fsm_journals *j, const struct journal_change *change);
/* Records that the Raft log has lost entries.  A rebuild that is in progress must begin again. */
void fsm_journals_mark_stale(struct fsm_journals *j);

/* These apply the entries of a snapshot.  DFS_ENOMEM. */
void fsm_journals_restore_header(struct fsm_journals *j, const struct fsm_journals *header);
int fsm_journals_restore(struct fsm_journals *j, const struct fsm_journal *journal);
void fsm_journals_release(struct fsm_journals *j);

#endif
