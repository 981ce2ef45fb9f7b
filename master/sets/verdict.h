/* The leader's one verdict on each node (DESIGN.md, "Partial failures").  A node is a process: a volume server with the master and
 * the gateways that run beside it, or a gateway of its own.  A faulty node gives up each role that the others can take over.  No
 * safety rests on a verdict, so a wrong one costs only time.  Only the leader has verdicts.  Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_VERDICT_H
#define DFS_MASTER_SETS_VERDICT_H

#include <stdint.h>

#include "net/cluster/journal_message.h"

#define VERDICT_TEXT_MAX  512u
/* How the own fault of a blocked master begins (master/heartbeat/probes.h). */
#define OWN_FAULT_BLOCKED "it cannot reach the gRPC ports of most volume servers"

struct controller;
struct data_node;
struct raft_cluster;
struct topology;

enum verdict_cause {
    VERDICT_NONE,
    VERDICT_LOST,        /* its volume server is not heard; the process may also have ended */
    VERDICT_FAILED_WORK, /* its work with other nodes fails */
    VERDICT_OWN_FAULT,   /* it says itself that it cannot work */
    VERDICT_SLOW,        /* its disks */
    VERDICT_CLOCK,
    VERDICT_HELD_DOWN, /* it has failed again and again, and must first pass its probes for some time */
};

struct verdict {
    enum verdict_cause cause;
    char node[ADDR_TEXT_MAX];        /* the URL of its volume server, or else the address of the gateway */
    char evidence[VERDICT_TEXT_MAX]; /* a clause that can follow "because" */
    char remedy[VERDICT_TEXT_MAX];   /* a sentence for the operator */
    bool is_running;                 /* something shows that its process runs, also if the cause is VERDICT_LOST */
    bool is_excluded_from_writes;    /* false if puts need its volume server, or if it has none */
    bool has_given_up_partitions;    /* false if no healthy gateway could take them, or if it has no gateway */
};

/* Each returns whether the node is faulty, and then fills in *out, which may be NULL.  The last two find the node by the address of
 * its master ("host:port"), or by the peer address of its gateway.  Slow disks count against a master only once they have
 * proved not to be merely busy. */
bool verdict_on_server(const struct controller *controller, const struct data_node *n, struct verdict *out);
bool verdict_on_master(const struct controller *controller, const char *address, struct verdict *out);
bool verdict_on_gateway(const struct controller *controller, const char *address, struct verdict *out);
/* Whether the leader finds the server's node faulty, and knows that it runs.  `out` may be NULL. */
bool node_is_faulty(const struct controller *controller, const struct data_node *n, struct verdict *out);
/* Whether the node of that master is held down or loses packets, so that requests to it succeed, but may each take seconds. */
bool verdict_finds_master_unsteady(const struct controller *controller, const char *address);
/* Whether a volume server has lately reported the loss of large packets on a link of that master's node. */
bool verdict_master_loses_large_packets(const struct controller *controller, const char *address);
/* Whether the node of that master is short of CPU time like most others, which explains why it fails their checks.  It
 * does not while the node loses large packets, because the checks need them too. */
bool verdict_excuses_master(const struct controller *controller, const char *address);
/* Fills in the next faulty gateway that has no volume server beside it.  *cursor starts at 0.  Returns false after the last. */
bool verdict_next_lone_gateway(const struct controller *controller, uint32_t *cursor, struct verdict *out);
/* Copies the URLs of the running servers that get no new data because their work fails, separated by commas, as far as they fit. */
void verdict_list_excluded_servers(const struct controller *controller, char urls[REGISTER_EXCLUDED_MAX]);
/* A number that changes whenever this master begins to avoid a slow server, and differs from those of other masters; or 0.  Writers
 * then replace all their ids (net/client/excluded_servers.h). */
uint64_t verdict_id_recall(const struct controller *controller);
/* Whether a server's own fault begins with OWN_FAULT_BLOCKED. */
bool verdict_hears_of_blocked_master(const struct topology *t);
/* Whether this leader has lost more than half of the volume servers that are known to run, or several of which no other host
 * complains, so that its own node is the likely cause. */
bool verdict_leader_is_cut_off(const struct controller *controller);

/* Call it on every master after a server's health report, which names the other daemons of its process. */
void verdict_note_health_report(const struct raft_cluster *raft, struct data_node *n);
/* Call it when a server has ended its heartbeats on purpose.  That its process goes on running then shows no fault. */
void verdict_note_leave(struct data_node *n);
/* Takes the faults in the parameters of /gateway/report.  DFS_EINVAL. */
int verdict_take_gateway_report(struct controller *controller, const struct http_params *params);
/* Call it for each RENEW and TAKE of a journal of that kind.  `known` is the number of gateways in the caller's report, or 0.
 * Copies the list of the service's excluded gateways, and returns whether the caller is not among them. */
bool verdict_admits_holder(struct controller *controller, enum journal_kind kind, const char *address, uint32_t known,
                           char excluded[REGISTER_EXCLUDED_MAX]);

#endif
