/* The one place that decides whether a request gets in: HTTP and gRPC, master and volume server, every port.
 *
 * A route says what it needs (net/permission.h).  The caller's address, token, certificate and proof of the cluster's key are
 * answers to that; docs/security.md has them as a table.  The gate is asked once, when the head of a request is here, and answers
 * refusals itself.  Any thread, unless said otherwise. */
#ifndef DFS_NET_AUTH_GATE_H
#define DFS_NET_AUTH_GATE_H

#include <stdatomic.h>
#include <stdbool.h>

#include "needle/bytes.h"
#include "net/auth/node_identity.h"
#include "net/auth/whitelist.h"
#include "net/permission.h"

struct grpc_call;
struct http_head;
struct http_req;
struct jsonw;
struct text_buffer;

enum gate_port { PORT_MAIN, PORT_PUBLIC, PORT_METRICS, PORT_ADMIN };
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
    const char *white_list;
    bool http_exposed, grpc_exposed; /* other machines can reach that port */
    bool has_admin_port;
    struct node_identity identity; /* the host is borrowed; gate_init() chooses the node id */
};

/* One for each daemon. */
struct gate {
    struct gate_options o;
    struct whitelist white_list; /* of the start: see gate_allowlist() */
    _Atomic uint64_t rejected[GATE_REJECTIONS];
    _Atomic uint64_t tolerated; /* requests that got in only because a key is optional */
};

/* What the settings of security say, for all gates of the process. */
struct gate_settings {
    bool ui;                    /* access.ui */
    bool replicate_by_token;    /* SeaweedFS's programs have no more to show for that */
    bool master_http_certified; /* the port takes nobody without a certificate */
};
/* Main thread, before the first gate_init(). */
void gate_configure(const struct gate_settings *s);
/* Replaces the white list of all gates.  Fails as whitelist_add() does, and changes nothing then.  Main thread. */
int gate_replace_allowlist(const char *text);
/* The list in effect; valid until gate_release(). */
const struct whitelist *gate_allowlist(const struct gate *g);

/* Logs what stays open.  Fails as whitelist_add() does, after a line in the log. */
int gate_init(struct gate *g, const struct gate_options *o);
/* Also for a gate that is only zeroed. */
void gate_release(struct gate *g);

struct gate_request {
    enum permission permission;
    enum gate_port port;
    struct bytes file;   /* the decoded path, where a token may be needed */
    bool as_manifest;    /* that file is to be written as a chunk manifest */
    bool has_dfs_terms;  /* a replica write asks for more than SeaweedFS does */
    bool has_issued_key; /* net/http/cluster_key.h; counts only without a key file */
    struct bytes client; /* the address for which a master says that it passes the request on, or none */
};
/* False: the request has been answered, and counted.  On the request's loop. */
bool gate_admits(struct gate *g, struct http_req *r, const struct gate_request *q);
/* The same once more, when the form of an admitted request is whole; empty if it has none. */
bool gate_admits_form(struct gate *g, struct http_req *r, struct bytes form);
/* Whether the response to an admitted request to a master may carry a token: not if a web page could read it. */
bool gate_gives_tokens(const struct http_head *head);
/* The same as gate_admits() for a call, by the need of its method.  from_server: as has_issued_key. */
bool gate_admits_call(struct gate *g, struct grpc_call *call, bool from_server);
/* And for a message of that call which a master passes on for a client at that address; "" for any other. */
bool gate_admits_forwarded(struct gate *g, struct grpc_call *call, const char *client);

/* The member "Security" of a status: what is on, what stays open, how many were refused. */
void gate_status(const struct gate *g, struct jsonw *w);
void gate_metrics(const struct gate *g, struct text_buffer *out);

/* Whether the cluster key or a signing key of this process is marked `optional`, and so keeps nobody out.  Any thread. */
bool gate_has_optional_key(void);

#endif
