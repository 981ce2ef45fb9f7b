/* The Raft cluster as the rest of the master sees it: the leader, the committed state, and a way to propose entries.
 *
 * A separate thread finds the other masters, bootstraps or joins a cluster, and maintains the log (see DESIGN.md).  A master
 * without peers is a cluster of one, which is the leader as soon as raft_cluster_open() returns, and opens no port until
 * raft_cluster_listen().
 *
 * Everything here runs on the master's loop.  Only raft_cluster_open() and raft_cluster_stop() block. */
#ifndef DFS_MASTER_RAFT_RAFT_CLUSTER_H
#define DFS_MASTER_RAFT_RAFT_CLUSTER_H

#include <stdint.h>

#include "master/raft/fsm.h"
#include "needle/label.h"
#include "net/addr.h"
#include "net/cluster/node_version.h"

#define RAFT_MASTERS_MAX  9u
/* A master that has lost its directory is a member twice until it has caught up. */
#define RAFT_MEMBERS_MAX  16u
#define RAFT_NOTICES_MAX  8u
#define RAFT_TEXT_MAX     512u
/* The default Raft port is the HTTP port plus this. */
#define RAFT_PORT_OFFSET  20000u
#define RAFT_CONFIRMED_MS 1000u

struct raft_cluster;
struct loop;

/* What a master's -leaderDataCenter says about that master.  The masters exchange these numbers. */
enum leader_preference : uint8_t { LEADER_PREFERRED_NOWHERE, LEADER_PREFERRED_HERE, LEADER_PREFERRED_ELSEWHERE };

/* The strings must outlive the raft_cluster. */
struct raft_options {
    const char *dir;
    struct addr self;
    const char *ip_bind;
    uint32_t raft_port; /* 0 = port + RAFT_PORT_OFFSET; the other masters use the same offset */
    const char *peers;  /* comma list */
    const char *key;    /* "" = a well-known default */
    uint32_t election_timeout_ms;
    uint32_t found; /* masters needed to bootstrap; 0 = all in the list */
    bool recover;
    bool has_new_key; /* -recover has replaced a lost cluster key */
    uint8_t min_replicas; /* this master's option (MIN_REPLICAS_OPTION()), which the others are told */
    char data_center[LABEL_MAX + 1]; /* "" = unknown */
    uint8_t leader_preference;
    bool probe_disk; /* otherwise only Raft's own writes reveal a bad disk */
};

enum master_role {
    MASTER_SEEKING,  /* belongs to no Raft cluster yet */
    MASTER_FOLLOWER, /* with a leader or without */
    MASTER_LEADER,   /* and has applied everything that earlier leaders committed */
    MASTER_REMOVED,  /* by an operator; it still learns who leads */
    MASTER_HALTED,   /* takes no part: `trouble` says why */
};

/* What a check finds at one port of another master (master/sets/port_check.h).  The masters exchange these numbers. */
enum port_state : uint8_t {
    PORT_WORKS,
    PORT_BREAKS,      /* its connections end without a response */
    PORT_UNREACHABLE, /* no connection is established */
    PORT_SILENT,      /* connections are established, but the master's loop does not take them */
    PORT_DROPS_LARGE, /* the loop takes a connection, but a padded call gets no response */
    PORT_STATES,
};

struct port_states {
    enum port_state http, grpc;
};

static inline bool ports_work(struct port_states p)
{
    return p.http == PORT_WORKS && p.grpc == PORT_WORKS;
}

/* How long a check may take.  The election timeout is the operator's word on how slow the network is. */
static inline uint32_t raft_check_limit_ms(uint32_t election_timeout_ms)
{
    return 5 * (election_timeout_ms > 500 ? election_timeout_ms : 500);
}

/* One master's last checks of the others.  Passes are listed only while the leader asks for a round. */
struct check_results {
    uint64_t term; /* whose leader has asked for the rounds */
    bool has_doubt; /* a check that it has begun on its own suspicion is slow to pass */
    uint32_t count;
    struct check_result {
        uint64_t id;       /* of the master that was checked */
        uint64_t round_ms; /* the round that was asked for when the check began, or 0 */
        struct port_states ports;
    } list[RAFT_MEMBERS_MAX];
};

/* What the master's loop knows about the masters. */
struct raft_observations {
    struct check_results results;
    /* Only on the leader (master/sets/verdict.h). */
    uint64_t faulty_ids[RAFT_MEMBERS_MAX]; /* the masters on whose nodes it has a verdict; the other places are 0 */
    uint64_t unsteady_ids[RAFT_MEMBERS_MAX]; /* likewise, by verdict_finds_master_unsteady() */
    uint64_t excused_ids[RAFT_MEMBERS_MAX];  /* likewise, by verdict_excuses_master() */
    bool is_cut_off;
    bool loses_large_packets; /* its own node, by verdict_master_loses_large_packets() */
};

/* Every master exchanges status with every other one, so followers know this as well as the leader. */
struct raft_member {
    char address[ADDR_TEXT_MAX]; /* "host:port.grpcPort" */
    uint16_t raft_port;
    uint64_t id;
    bool voter;            /* else a standby */
    bool self, up;         /* up: seen within the last two election timeouts, or one second if that is longer */
    bool cannot_write;     /* its disk is full or broken */
    bool only_listens;     /* it is not up, and its link to this master has ended, but the one to it has not */
    uint64_t down_since_s; /* wall clock; 0 while it is up */
    uint64_t last_index;   /* of its log, as last reported */
    uint32_t feature_version; /* the highest that it supports */
    uint8_t min_replicas;     /* its option (MIN_REPLICAS_OPTION()), as last reported */
    struct node_version version; /* as last reported; zeroed if it has not reported to this process */
    char data_center[LABEL_MAX + 1]; /* likewise */
    uint8_t leader_preference;       /* likewise */
    uint64_t incarnation;            /* likewise; random, and new at each start of its process */
    bool leaving;                    /* likewise; it is about to stop */
    bool has_other_allowlist;        /* it is up, and its own list is not the cluster's */
    char numeric_host[ADDR_HOST_MAX + 1]; /* of another master, as in struct addr; "" until its name is resolved */
    struct port_states ports;             /* they count as working unless it is up and fails the checks of most voters */
};

struct raft_view {
    enum master_role role;
    uint64_t leader_epoch;      /* 0 unless it is the leader; a new number each time it becomes one */
    uint64_t term;              /* of the log; volume servers are told sequencer_term() */
    char leader[ADDR_TEXT_MAX]; /* "host:port.grpcPort" of a leader that serves; "" = none */
    struct addr leader_at;      /* of another master: the resolved address to connect to */
    uint64_t since_s;           /* wall clock: since when there is this leader, or none */
    uint64_t last_index, applied_index;
    struct raft_member members[RAFT_MEMBERS_MAX];
    uint32_t member_count;
    uint32_t listed_count; /* the masters in -peers, with this one */
    /* Messages for an operator, with cause and remedy; each was also logged. */
    char trouble[RAFT_TEXT_MAX];                   /* why there is no leader or nothing can be committed; "" = healthy */
    char notices[RAFT_NOTICES_MAX][RAFT_TEXT_MAX]; /* a wrong key, another list of peers, another cluster */
    uint32_t notice_count;
    bool has_disk_notice;            /* the first is about this master's disk */
    char wrong_clock[ADDR_TEXT_MAX]; /* a master whose clock has one of the notices; or "" */
    char lost_commits_at[ADDR_TEXT_MAX]; /* a master that has committed entries which this log lacks; or "" */
    uint64_t lost_term_base;             /* that master's; the loss is recorded once this log has a higher one */
    uint64_t check_round_ms; /* the round of checks that the leader asks for (check_rounds.h); 0 = none */
    uint64_t acquitted_ms;   /* on the leader: when the last round began that has not found it faulty; 0 = none */
    bool is_accused;         /* on the leader: checks with most voters have failed, excused or not, and it has not passed since */
    uint32_t check_limit_ms; /* raft_check_limit_ms() */
    bool is_unsteady;        /* another master leads, and says that this node is held down or loses packets */
    uint64_t leader_changes;
    uint64_t refused_connections; /* at the Raft port */
};

/* Called once, on the loop, never from inside the call that it completes.  `why` is a message when rc is not 0.  DFS_ESTALE:
 * this master is not, or no longer, the leader; DFS_ECANCELLED after raft_cluster_stop(); DFS_ENOSPC, DFS_EIO: too few disks
 * accept the log.  A request that failed may still take effect. */
typedef void raft_done_fn(void *arg, int rc, const char *why);

/* Checks that the options are consistent; may resolve names.  DFS_EINVAL, with a message in `why`. */
int raft_options_check(const struct raft_options *o, char why[RAFT_TEXT_MAX]);

/* Locks and reads the state directory (DFS_EBUSY: another master uses it), and binds the Raft port if there are other masters.
 * Logs a failure; a full disk is not one.  on_change is called whenever the view or the committed state has changed, never from
 * inside a function of this header. */
int raft_cluster_open(const struct raft_options *o, struct loop *loop, void (*on_change)(void *arg), void *arg,
                      struct raft_cluster **out);
/* Starts the thread.  Nothing is written or sent before this.  DFS_ENOTHREAD. */
int raft_cluster_start(struct raft_cluster *cluster);
/* Call after the loop has ended.  Stops the thread, and completes all pending requests. */
void raft_cluster_stop(struct raft_cluster *cluster);
/* After raft_cluster_stop(). */
void raft_cluster_free(struct raft_cluster *cluster);

/* The pointers stay valid as long as g; the contents change between steps of the loop. */
const struct raft_view *raft_view(const struct raft_cluster *cluster);
const struct fsm *raft_cluster_fsm(const struct raft_cluster *cluster);

/* fn is called for each set that changes in the FSM, before the view is updated; with two NULLs if all may have changed.
 * shard_fn is called for each shard set that changes. */
void raft_cluster_watch_sets(struct raft_cluster *cluster, set_watch_fn *fn, shard_watch_fn *shard_fn, void *arg);
/* Makes a single master open its Raft port, because others are expected.  It logs a failure, and tries again. */
void raft_cluster_listen(struct raft_cluster *cluster);
/* Replaces raft_options.min_replicas. */
void raft_cluster_set_min_replicas_option(struct raft_cluster *cluster, uint8_t option);
/* Replaces raft_options.leader_preference. */
void raft_cluster_set_leader_preference(struct raft_cluster *cluster, enum leader_preference preference);
/* Makes the leader ask for a round of checks, unless one has begun at since_ms, a time of loop_now_ms(), or later. */
void raft_cluster_want_check(struct raft_cluster *cluster, uint64_t since_ms);
/* Replaces the previous observations with a copy of these.  DFS_ENOMEM, DFS_ECANCELLED. */
int raft_cluster_observe(struct raft_cluster *cluster, const struct raft_observations *o);
/* Whether this master is the leader in the view's epoch, and a majority has confirmed that within RAFT_CONFIRMED_MS. */
bool raft_cluster_is_confirmed(const struct raft_cluster *cluster);

/* The calls below return 0 and call `done` (which may be NULL) later, or DFS_ENOMEM or DFS_ECANCELLED and call nothing. */

/* Appends the entry, in call order, and only in the leader epoch that the view shows now.  With rc 0 it is on the disks of a
 * majority, and in raft_cluster_fsm().  Memory that the entry borrows must stay valid until `done`. */
int raft_cluster_propose(struct raft_cluster *cluster, const struct entry *e, raft_done_fn *done, void *arg);

/* These three are for the leader.  address is "host:port", optionally with a gRPC port; it is never connected to.
 * DFS_ENOTFOUND: no such master; DFS_EDENIED: the cluster would be left without a majority or a leader; DFS_EBUSY; DFS_ETIMEOUT.
 * Transfers leadership to that voter, or with "" to the best one.  Completes when another master serves. */
int raft_cluster_transfer(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg);
/* A leader that is told to remove itself transfers leadership and fails with DFS_ESTALE: ask the new leader. */
int raft_cluster_remove(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg);
/* Lets a running master that was removed join again.  New masters need no call. */
int raft_cluster_add(struct raft_cluster *cluster, const char *address, raft_done_fn *done, void *arg);

/* This master is about to stop, so no other master should transfer leadership to it. */
void raft_cluster_leaving(struct raft_cluster *cluster);
/* A volume server belongs to a cluster that was recovered from ours (uuid_succeeds()).  This master halts until it finds that
 * cluster's masters, and then joins them. */
void raft_cluster_superseded(struct raft_cluster *cluster);
/* How many volumes this master knows of: for the notice when two clusters meet. */
void raft_cluster_set_volume_count(struct raft_cluster *cluster, uint64_t volumes);

#endif
