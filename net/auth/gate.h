/* Access control: the one place that admits or rejects requests, for HTTP and gRPC, on every port of both daemons.
 *
 * Each route requires a permission (net/permission.h).  The caller's address, token, certificate or proof of the cluster key can
 * grant it; dfs-security(7) has the table.  The gate is called once, when the request headers have arrived, and sends the error
 * response itself.
 *
 * A configured key guards every call between servers.  A generated key leaves SeaweedFS's calls to the allowlist, so a request can
 * be admitted without it.  Such a request is called keyless, and its handler must keep it from the gateways' collections.
 * Any thread, unless noted otherwise. */
#ifndef DFS_NET_AUTH_GATE_H
#define DFS_NET_AUTH_GATE_H

#include <stdatomic.h>

#include "needle/bytes.h"
#include "net/auth/node_identity.h"
#include "net/permission.h"

struct grpc_call;
struct http_head;
struct http_req;
struct jsonw;
struct text_buffer;

enum gate_port { PORT_MAIN, PORT_PUBLIC, PORT_METRICS, PORT_ADMIN, GATE_PORTS };
enum gate_rejection {
    REJECTED_ALLOWLIST,
    REJECTED_TOKEN,
    REJECTED_KEY,
    REJECTED_ADMIN,
    REJECTED_CLOSED,
    REJECTED_BROWSER,
    GATE_REJECTIONS
};

struct gate_options {
    bool of_master;
    const char *white_list; /* the daemon's own (net/auth/allowlist.h) */
    bool borrows_list;
    const char *bound_to[GATE_PORTS]; /* the addresses of the HTTP listeners; borrowed, and each may be NULL */
    const char *public_url;           /* likewise */
    bool http_exposed, grpc_exposed; /* other machines can reach that port */
    bool has_admin_port;
    struct node_identity identity; /* the host is borrowed; gate_init() chooses the node id */
};

/* One for each daemon. */
struct gate {
    struct gate_options o;
    bool is_on_loopback[GATE_PORTS];
    bool is_open; /* between gate_init() and gate_release() */
    _Atomic uint64_t rejected[GATE_REJECTIONS];
    _Atomic uint64_t tolerated; /* requests admitted only because a key is optional */
};

/* The security settings that apply to all gates of the process. */
struct gate_settings {
    bool ui;                    /* access.ui */
    bool replicate_by_token;    /* SeaweedFS sends only a token with replica writes */
    bool master_http_certified; /* the port requires a client certificate */
};
/* Main thread, before the first gate_init(). */
void gate_configure(const struct gate_settings *s);

#define GATE_STEP_MAX 160u
/* Whether a numeric address passes the daemon's allowlist. */
bool gate_lists_host(const struct gate *g, const char *host);
/* Whether an entry names it, which neither `private` nor a network of length 0 does. */
bool gate_names_host(const struct gate *g, const char *host);
/* The step after which the list names that address, such as "add 192.0.2.7 to whiteList on the masters".  Returns `out`. */
const char *gate_allowlist_step(const struct gate *g, const char *host, char out[GATE_STEP_MAX]);
/* Whether the sender of a request passes the allowlist, and so do the clients that a proxy has named in it. */
bool gate_lists_sender(struct gate *g, struct http_req *r);
/* Whether the daemon has an allowlist of its own. */
bool gate_has_own_list(const struct gate *g);
/* Whether an operator has chosen the allowlist, and it does not admit everybody. */
bool gate_is_restricted(const struct gate *g);

/* Logs what is left unprotected.  Fails as allowlist_check() does, after logging the error. */
int gate_init(struct gate *g, const struct gate_options *o);
/* Accepts a zeroed gate. */
void gate_release(struct gate *g);

/* A server proves the cluster key in all its requests.  It adds this query parameter to one for a file that a client has named, so
 * that its key does not give that client access to a gateway's data. */
#define GATE_FOR_CLIENT "forClient=true"
#define GATE_GATEWAYS_NEED_KEY "the data of virtual disks, S3 and file systems requires the cluster key"

struct gate_request {
    enum permission permission;
    enum gate_port port;
    struct bytes file;   /* the decoded path, where a token may be needed */
    struct bytes last_file; /* of a run that begins with `file`, or none; a token must cover both */
    bool as_manifest;    /* that file is to be written as a chunk manifest */
    bool is_for_gateway; /* a register or a gateway's needle: an enforced cluster key is required, whatever the permission */
    bool has_dfs_terms;  /* a replica write uses dfs's extensions */
    bool has_issued_key; /* net/http/cluster_key.h; it passes the allowlist, unless this process enforces a cluster key */
    struct bytes client; /* the client for which a master forwards the request, or none */
};
/* False: the request was rejected and counted, and its response was sent.  On the request's loop. */
bool gate_admits(struct gate *g, struct http_req *r, const struct gate_request *q);
/* How a daemon names the client of an admitted request to the leader: by its address, or as a holder of the cluster key or of a
 * token, or as a watcher, if the allowlist lacks that address.  Valid as long as the request. */
const char *gate_client_name(struct gate *g, struct http_req *r, enum permission permission);
/* Whether a generated key is enforced, so that there can be keyless requests. */
bool gate_admits_keyless(void);
/* Whether an admitted request to a master is keyless.  `client` is as in struct gate_request. */
bool gate_is_keyless(const struct http_req *r, struct bytes client);
/* Whether this process has a cluster key, and an admitted request does not speak for a holder of it.  A request that is made on
 * its behalf then needs GATE_FOR_CLIENT. */
bool gate_lacks_key(const struct http_req *r);
/* Whether an admitted read comes from a holder of the cluster key, or from a client that passes the allowlist.  Unless
 * gate_is_restricted(), that client must also have or need no write token for the file. */
bool gate_knows_writer(struct gate *g, struct http_req *r, struct bytes file);
/* The second check, once the form of an admitted request is complete.  `form` is empty if there is none. */
bool gate_admits_form(struct gate *g, struct http_req *r, struct bytes form);
/* Whether the response to an admitted request to a master may carry a token: not if a web page could read it. */
bool gate_gives_tokens(const struct http_head *head);
/* gate_admits() for a gRPC call, by the permission of its method.  from_server: as has_issued_key.  is_member may be NULL; it
 * is asked about a caller that the allowlist lacks, and admits it to all but PERM_ADMIN. */
bool gate_admits_call(struct gate *g, struct grpc_call *call, bool from_server, bool (*is_member)(struct grpc_call *call));
/* Whether the call has a certificate, or a proof that is valid now. */
bool gate_call_has_key(struct gate *g, struct grpc_call *call);
/* Checks a message of that call that a master forwards for the client at that address; "" if it is not forwarded. */
bool gate_admits_forwarded(struct gate *g, struct grpc_call *call, const char *client);
/* Checks a message in which a volume server asks for ids for the client at that address, who has sent it an upload without one.
 * The client must be one that this master's /dir/assign would admit; serves_http says whether the master has that route. */
bool gate_admits_uploader(struct gate *g, struct grpc_call *call, const char *client, bool serves_http);

/* Writes the "Security" member of a status: what is enabled, what is unprotected, and the counts of rejections. */
void gate_status(const struct gate *g, struct jsonw *w);
void gate_metrics(const struct gate *g, struct text_buffer *out);

/* Whether the cluster key or a signing key of this process is marked `optional`, and so is not enforced.  Any thread. */
bool gate_has_optional_key(void);
/* Whether this process enforces the cluster key, and tokens for both writes and reads.  Any thread. */
bool gate_enforces_all_keys(void);

#endif
