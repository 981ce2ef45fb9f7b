/* The group of masters, as the rest of the master sees it: who leads, what is agreed on, and a way to have more agreed on.
 *
 * Behind it a thread of its own finds the other masters, founds or joins a group, and keeps the log (DESIGN.md in this folder).  A
 * master without peers is a group of one that opens no port and leads from raft_cluster_open() on.
 *
 * Everything here belongs to the master's loop; nothing but raft_cluster_open() and raft_cluster_stop() blocks. */
#ifndef DFS_MASTER_RAFT_RAFT_CLUSTER_H
#define DFS_MASTER_RAFT_RAFT_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "master/raft/fsm.h"
#include "net/addr.h"

#define RAFT_MASTERS_MAX  9u
/* A master that has lost its folder is a member twice until it has caught up. */
#define RAFT_MEMBERS_MAX  16u
#define RAFT_NOTICES_MAX  8u
#define RAFT_TEXT_MAX     512u
/* The masters talk at the HTTP port plus this when nothing else is said. */
#define RAFT_PORT_OFFSET  20000u
#define RAFT_CONFIRMED_MS 1000u

struct raft_cluster;
struct loop;

/* Strings are borrowed for the group's life. */
struct raft_options {
    const char *dir;
    struct addr self;
    const char *ip_bind;
    uint32_t raft_port; /* 0 = port + RAFT_PORT_OFFSET; those of the others lie as far from their HTTP ports */
    const char *peers;  /* comma list */
    const char *key;    /* "" = one that everybody knows */
    uint32_t election_timeout_ms;
    uint32_t found; /* so many masters may found a group; 0 = all of the list */
    bool recover;
    bool probe_disk; /* otherwise only the group's own writes show a bad disk */
};

enum master_role {
    MASTER_SEEKING,  /* belongs to no group yet */
    MASTER_FOLLOWER, /* with a leader or without */
    MASTER_LEADER,   /* and has applied all that any leader before it has committed */
    MASTER_REMOVED,  /* by an operator; it still learns who leads */
    MASTER_HALTED,   /* takes no part: `trouble` says why */
};

/* Every master hears from every other one, so followers know this as well as the leader. */
struct raft_member {
    char address[ADDR_TEXT_MAX]; /* "host:port.grpcPort" */
    uint16_t raft_port;
    uint64_t id;
    bool voter;            /* else a standby */
    bool self, up;         /* up: it was heard within the last two election timeouts, one second at least */
    bool cannot_write;     /* its disk is full or broken */
    uint64_t down_since_s; /* wall clock; 0 while it is up */
    uint64_t last_index;   /* of its log, when it was last heard */
    uint32_t feature_version; /* that it understands */
};

struct raft_view {
    enum master_role role;
    uint64_t leader_epoch;      /* 0 unless it leads, and another number each time that it begins to */
    uint64_t term;              /* of the log; volume servers are told sequencer_term() */
    char leader[ADDR_TEXT_MAX]; /* "host:port.grpcPort" of a leader that serves; "" = none */
    struct addr leader_at;      /* of another master: the same with the host in numbers, to connect to */
    uint64_t since_s;           /* wall clock: since when it leads, or nobody does */
    uint64_t last_index, applied_index;
    struct raft_member members[RAFT_MEMBERS_MAX];
    uint32_t member_count;
    /* Sentences for an operator, with cause and way out; each was logged. */
    char trouble[RAFT_TEXT_MAX];                   /* why there is no leader, or nothing can be agreed on; "" = all is well */
    char notices[RAFT_NOTICES_MAX][RAFT_TEXT_MAX]; /* a wrong key, another list of peers, another cluster */
    uint32_t notice_count;
    uint64_t leader_changes;
    uint64_t refused_connections; /* at the Raft port */
};

/* Called once, on the loop, never inside the call that it ends; `why` is a sentence when rc is not 0.  DFS_ESTALE: this master
 * does not lead, or no longer; DFS_ECANCELLED after raft_cluster_stop(); DFS_ENOSPC, DFS_EIO: too few disks take the log.  What has
 * failed may take effect all the same. */
typedef void raft_done_fn(void *arg, int rc, const char *why);

/* Whether the options make sense together; may look names up.  DFS_EINVAL with a sentence. */
int raft_options_check(const struct raft_options *o, char why[RAFT_TEXT_MAX]);

/* Locks and reads the folder (DFS_EBUSY: another master runs there), and binds the port if there are other masters.
 * One log line says why it failed; a disk that is full is no failure.  on_change is called whenever the view or the agreed state
 * has changed, never inside a call of this header. */
int raft_cluster_open(const struct raft_options *o, struct loop *loop, void (*on_change)(void *arg), void *arg,
                      struct raft_cluster **out);
/* Starts the thread: only now is anything written, or said to another master.  DFS_ENOTHREAD. */
int raft_cluster_start(struct raft_cluster *g);
/* The loop has ended: so does the thread, and whoever waits is called. */
void raft_cluster_stop(struct raft_cluster *g);
/* After raft_cluster_stop(). */
void raft_cluster_free(struct raft_cluster *g);

/* The pointers are good for the group's life; what they point to changes between steps of the loop. */
const struct raft_view *raft_view(const struct raft_cluster *g);
const struct fsm *raft_cluster_fsm(const struct raft_cluster *g);

/* fn is called for each set that changes in raft_cluster_fsm(), before the view follows; with two NULLs when all may have changed.
 */
void raft_cluster_watch_sets(struct raft_cluster *g, set_watch_fn *fn, void *arg);
/* Has the leader go to FEATURE_SETS as soon as all members understand that. */
void raft_cluster_want_sets(struct raft_cluster *g);
/* Whether it leads in the view's reign, and a majority has answered what it sent within the last RAFT_CONFIRMED_MS. */
bool raft_cluster_is_confirmed(const struct raft_cluster *g);

/* The calls below return 0 and call `done` (which may be NULL) later, or DFS_ENOMEM or DFS_ECANCELLED and call nothing. */

/* Has the entry appended, in the order of these calls and only in the reign that the view shows now.  With rc 0 it is on the disks
 * of a majority, and in raft_cluster_fsm().  What it borrows stays until `done`. */
int raft_cluster_propose(struct raft_cluster *g, const struct entry *e, raft_done_fn *done, void *arg);

/* The leader's.  address: "host:port", with a gRPC port or without; it is never connected to.  DFS_ENOTFOUND: no such master;
 * DFS_EDENIED: it would leave the group without a majority or a leader; DFS_EBUSY; DFS_ETIMEOUT.
 * Hands over to that voter, or with "" to the best one; done when another master serves. */
int raft_cluster_transfer(struct raft_cluster *g, const char *address, raft_done_fn *done, void *arg);
/* A leader that is to remove itself hands over, and ends with DFS_ESTALE: ask the new one. */
int raft_cluster_remove(struct raft_cluster *g, const char *address, raft_done_fn *done, void *arg);
/* Lets a master that runs and was removed join again.  New ones need no call. */
int raft_cluster_add(struct raft_cluster *g, const char *address, raft_done_fn *done, void *arg);

/* This master is about to stop: no other one hands over to it. */
void raft_cluster_leaving(struct raft_cluster *g);
/* A volume server belongs to a cluster that was recovered from ours (uuid_succeeds()): this master halts until it finds that
 * group, and then joins it. */
void raft_cluster_superseded(struct raft_cluster *g);
/* How many volumes this master knows of: for the notice when two clusters meet. */
void raft_cluster_set_volume_count(struct raft_cluster *g, uint64_t volumes);

#endif
