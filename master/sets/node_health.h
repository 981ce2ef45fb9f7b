/* What the master keeps about the health of each volume server: its own findings, and the files that only it holds.  Belongs to
 * the master's loop. */
#ifndef DFS_MASTER_SETS_NODE_HEALTH_H
#define DFS_MASTER_SETS_NODE_HEALTH_H

#include "master/topology/rack_census.h"
#include "master/topology/topology.h"
#include "net/health/dir_history.h"
#include "net/health/findings.h"
#include "net/health/own_daemons.h"

struct master_node;

/* A part of the cluster's data.  The masters know its needles, but not which objects, disks or file systems they belong to. */
struct data_share {
    uint64_t needles; /* of all collections */
    uint64_t files;   /* those of users' collections */
    bool has_s3_content, has_fs_content, has_journals;
};

enum probe_outcome { PROBES_PENDING, PROBES_PASSED, PROBES_OF_LEADER_FAIL, PROBES_OF_PEERS_FAIL /* those that it makes */ };

/* The leader's probes of the server (master/heartbeat/probes.h). */
struct node_probe {
    enum probe_outcome outcome;   /* see node_health_probe_outcome() */
    uint64_t leader_epoch, up_ms; /* the leadership and the heartbeat stream that the results belong to */
    uint64_t due_ms;
    uint64_t epoch;                /* of the cluster when peer_list was computed */
    uint32_t peer_list;            /* id of the list that the server should probe */
    uint32_t failures;             /* consecutive failed pings */
    bool running;                  /* a ping is in flight */
    bool discard;                  /* it was sent before the last reset */
    bool responded;                /* a ping has succeeded */
    bool is_lost;                  /* the last ping got no response at all */
    bool implements_ping;          /* the last response was no UNIMPLEMENTED; only then is the HTTP port probed */
    char error[160];               /* of the last failed ping */
    char token_error[160];         /* why the server rejected the last sample token; or "" */
    bool has_reached[OWN_DAEMONS]; /* the peer port of that gateway, for `dfs join` (master/api/reach_http.c) */
    struct {
        uint64_t due_ms;
        uint32_t failures;
        uint32_t passes_unheard; /* in a row, while the server's heartbeats were missing */
        bool running, discard;   /* as above */
        bool done;               /* `rc` is valid */
        int rc;                  /* nonzero after repeated failures */
    } http;
};

/* Files that have no replica on another server. */
struct sole_files {
    struct data_share data;
    uint64_t by_choice; /* of its needles: their replication is 000 */
    uint32_t volume_id; /* of some of them */
};

struct node_health {
    struct sole_files sole, counting; /* the last count while it was up; the count in progress */
    uint64_t down_s;                  /* wall clock; 0 while it responds */
    uint64_t unrebuildable_bytes;     /* of its replicas, by its last trial in rebuild_room.c */
    bool clock_off;                   /* in its last report */
    uint8_t domains[2];               /* its data center and its rack, as the current count of site_loss.c numbers them */
    struct domain_name lost_domain;   /* while it is offline: its rack or data center if all of that is down, or else "" */
    struct node_probe probe;
    uint64_t report_ms;    /* when its last report arrived */
    uint64_t report_up_ms; /* the fields below belong to the stream that began then */
    uint32_t peer_list;    /* the list whose probes the report covers; 0: the server does not probe */
    struct capacity capacity;
    struct traffic traffic;
    struct dir_history dirs;
    struct own_daemons daemons;
    bool has_left;               /* it has ended its heartbeats on purpose since the last report */
    uint64_t master_incarnation; /* of the master among those, at the last report (master/sets/verdict.h) */
    uint32_t count;
    struct finding list[];
};

/* Creates it if necessary; NULL without memory.  Valid until node_health_take(). */
struct node_health *node_health_of(struct data_node *n);
/* Whether a health report has arrived on the server's current heartbeat stream. */
bool node_health_is_current(const struct data_node *n);
/* Stores the health report of a heartbeat; one that is NULL or invalid is ignored.  Returns the traffic since the previous
 * report on the same stream. */
struct traffic node_health_take(struct data_node *n, const struct json_t *json, uint32_t peer_list, const struct loop *loop);

/* Whether the server's heartbeats are on time at this moment. */
bool node_health_is_heard(const struct loop *loop, const struct master_node *self, const struct data_node *n);
/* Whether the server has gone on responding to probes since its heartbeats stopped arriving. */
bool node_health_passes_probes(const struct data_node *n);
/* Whether this leader reaches the server, and the server the peers that it has now.  PROBES_PENDING also if it is not heard. */
enum probe_outcome node_health_probe_outcome(const struct master_node *self, const struct data_node *n);
/* Whether a server has just registered, and some probes have no outcome yet. */
bool node_health_awaits_probes(const struct loop *loop, const struct master_node *self, const struct topology *t);
/* The server's report of peers that it cannot reach, or NULL.  It must have a node_health. */
const struct finding *node_health_unreached_peers(const struct data_node *n);

/* Whether the server is registered, but did not respond at the last health check. */
static inline bool node_health_is_unresponsive(const struct data_node *n)
{
    return n->health != NULL && n->health->down_s != 0;
}

/* Returns the next directory from *index on that the server's -dir no longer names, or NULL.  One that another server has opened
 * was only moved, and is left out. */
const struct dir_history_unlisted *node_health_next_unlisted(struct topology *t, const struct data_node *n, uint32_t *index);
/* Whether the server reports such a directory, or a data directory that is missing. */
bool node_health_has_absent_dir(struct topology *t, const struct data_node *n);
/* Whether the server has connected, and has not reported all its volumes and faults yet. */
bool node_health_is_starting(const struct loop *loop, const struct data_node *n);
/* Whether either of those two holds. */
bool node_health_may_lack_dir(const struct loop *loop, struct topology *t, const struct data_node *n);

/* A server that is up and shows where the master at "host:port" is: the one in its process, or else one on its host, if all
 * of those are in one rack.  NULL if there is none. */
const struct data_node *node_health_beside_master(const struct topology *t, const char *master);

/* If a gateway of that kind runs in the process of this master, or of a volume server that responds, says so in
 * f->advice and returns true.  `address` is that of the gateway, or NULL for any. */
bool node_health_advise_on_gateway(const struct topology *t, enum own_daemon kind, const char *address, struct finding *f);

/* Names a finding about a server in a few words, such as "disk full".  Static. */
const char *node_health_words(const struct finding *f);
/* The same for the worst problem that the server itself reports; NULL if it reports none. */
const char *node_health_problem(const struct data_node *n);
/* Whether the server reports that a fault has made some of its volumes read-only or unreadable. */
bool node_health_has_read_only_fault(const struct data_node *n);

#endif
