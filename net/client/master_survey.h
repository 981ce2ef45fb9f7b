/* Finds the leader, or the best-informed master, for the administration commands and for backups.  Assigns and lookups need no
 * survey, because every master serves or forwards them (master_client.h).  All calls block; one thread. */
#ifndef DFS_NET_CLIENT_MASTER_SURVEY_H
#define DFS_NET_CLIENT_MASTER_SURVEY_H

#include <jansson.h>

#include "net/client/master_client.h"
#include "net/client/sync_client.h"
#include "net/grpc/grpc_caller.h"
#include "net/pb/master.pb-c.h"

#define SURVEY_RESPONSE_MAX 65536u

struct surveyed {
    struct survey *survey;
    char name[ADDR_TEXT_MAX]; /* "host:port" */
    struct addr at;           /* resolved */
    json_t *status;           /* its /cluster/status; NULL: `error` says why there is none */
    const json_t *group;      /* the member "Group" of that; NULL for SeaweedFS and for a dfs without Raft */
    const char *error;
    bool is_denied;  /* the error is that it requires the key or a listed address */
    bool is_expired; /* the error is that its certificate has expired */
    uint64_t expired_s; /* if so, when; see tls_take_expiry() */
    size_t response_bytes;
    char response[SURVEY_RESPONSE_MAX];
};

struct survey {
    struct loop *loop; /* not running; the caller may run it for calls of its own */
    struct http_client *client;
    struct loop_timer enough;
    uint32_t timeout_ms;
    bool has_closed_port;            /* a connection was refused, or has ended without a response */
    uint32_t listed, count, pending; /* count includes a leader that the list lacks */
    struct surveyed masters[MASTERS_MAX];
};

/* Queries a comma-separated list of masters, and then the leader that they name.  Each of the two steps takes at most timeout_ms,
 * and ends soon after a leader has responded.  Returns 0 even if no master responds; the caller frees *out.  DFS_EINVAL and
 * DFS_ETOOBIG: a bad list; DFS_ENOMEM.  A command may first wait for a port to open again (masters_may_reopen()). */
int survey_take(const char *masters, uint32_t timeout_ms, struct survey **out);
void survey_free(struct survey *s);

/* The master to believe: a Raft member before others, then the higher term, then the leader, then one that knows of a leader.
 * NULL if none has responded. */
const struct surveyed *survey_best(const struct survey *s);
/* The address of a master that has responded, with its gRPC port. */
struct addr survey_grpc_address(const struct surveyed *m);
/* A string member of a JSON object, which may be NULL; "" if there is none. */
const char *survey_text(const json_t *object, const char *key);

/* Zeroed before its first use.  The caller releases `status`. */
struct found_master {
    struct addr addr; /* for HTTP and gRPC */
    char name[ADDR_TEXT_MAX];
    json_t *status;
    char why[ADDR_TEXT_MAX + GRPC_WHY_MAX + 2]; /* of the last failure */
};

/* Takes a survey and keeps the best master.  needs_leader: waits up to ten seconds for an election.  After a failure
 * (DFS_EUNAVAILABLE, or as survey_take()) only out->why has changed. */
int survey_find_master(const char *masters, uint32_t timeout_ms, bool needs_leader, struct found_master *out);
/* The same with needs_leader, but it also waits up to timeout_ms for a master that is restarting. */
int survey_await_leader(const char *masters, uint32_t timeout_ms, struct found_master *out);
/* Receives a volume server, and whether it is in the site of this process (net/site.h). */
typedef int survey_server_fn(void *arg, const MasterPb__DataNodeInfo *node, bool is_near);
/* Calls fn for each volume server that the master lists, until fn returns a code, which is returned.  Other errors are those of
 * grpc_caller_call(), and are described in m->why.  timeout_ms 0 means a minute. */
int survey_each_server(struct found_master *m, struct grpc_caller *caller, uint32_t timeout_ms,
                       survey_server_fn *fn, void *arg);

/* Returns the first master whose admin port is reachable from here, and sets *out to that port.  NULL if there is none. */
const struct surveyed *survey_find_admin_port(const struct survey *s, struct sync_client *c, struct addr *out);

#endif
