/* One HTTP request to the master, and the handlers that the table of routes names.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_MASTER_REQ_H
#define DFS_MASTER_API_MASTER_REQ_H

#include "master/api/master_api.h"
#include "master/assign/assign.h"
#include "master/base/relay.h"
#include "net/http/http_util.h"
#include "net/text/reporter.h"

struct master_req;

struct master_route {
    const char *path;
    enum permission permission;
    unsigned flags;
    enum handled_by by; /* a lookup is BY_ANY, and forwards what this master does not know */
    void (*run)(struct master_req *q);
};

struct master_req {
    struct http_req *http;
    struct master_api *api;
    const struct master_route *route;
    struct http_params params;
    char *form; /* body of a form post */
    struct bytes form_read;
    const struct bytes *body; /* the form or the upload, once it is whole; else NULL */
    uint32_t body_count;
    bool forwarded;
    struct assign assign;
    struct job_waiter job_wait;
    struct volume_layout *grow_layout;
    struct submit *submit;
    void (*reply)(struct master_req *q); /* of master_req_commit_machines() */
};

/* ---- master_req.c ---- */
/* Whether the client wants its JSON indented. */
bool master_req_pretty(const struct master_req *q);
/* gate_is_keyless() */
bool master_req_is_keyless(const struct master_req *q);
/* Responds with the document, and releases it. */
void master_reply_json(struct master_req *q, int status, struct jsonw *w);
/* {"error": "..."} with the precise reason as one word in X-Dfs-Reason. */
void master_reply_rejected(struct master_req *q, int status, const char *word, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* Forwards the request to the leader.  route->run() is called if this master is to handle it after all. */
void master_req_forward(struct master_req *q, enum handled_by by);

/* ---- master_http_files.c ---- */
/* The assign parameters of a request. */
int master_req_assign(struct master_req *q);
/* Responds to a successful assign. */
void master_reply_assigned(struct master_req *q, struct bytes fid, const char *url, const char *public_url, uint64_t count);
/* The same for the result in q->assign. */
void master_reply_assign(struct master_req *q);
/* Responds to q->assign, which failed with rc; with DFS_ESTALE it is forwarded to the next leader. */
void master_reply_unassigned(struct master_req *q, int rc);
void master_assign(struct master_req *q);
void master_lookup(struct master_req *q);
/* From SeaweedFS 0.76: volumeId may be repeated, each a comma list; responds with an object keyed by id. */
void master_batch_lookup(struct master_req *q);
/* The path without escapes and slashes in front, in the request's memory, when it begins as a file id does; else empty. */
struct bytes master_req_file(struct master_req *q);
/* Redirects such a path to a volume server. */
void master_redirect(struct master_req *q);

/* ---- replicas_http.c ---- */
/* Returns the planner, or responds with an error and returns NULL. */
struct repair *master_req_planner(struct master_req *q);
/* Opens a response and its array "Story"; the result adds sentences to that. */
struct reporter master_req_begin_story(const struct master_req *q, struct jsonw *w);
/* /vol/repair, /vol/balance, /vol/drain and /vol/accept, on the leader. */
void master_repair(struct master_req *q);
void master_balance(struct master_req *q);
void master_drain(struct master_req *q);
void master_accept(struct master_req *q);

/* ---- maintenance_http.c ---- */
/* Replaces *threshold if the request has a garbageThreshold.  Returns false after responding with an error. */
bool master_req_garbage_threshold(struct master_req *q, double *threshold);
/* /vol/vacuum/run, /vol/seal and /col/rm, on the leader. */
void master_vacuum_run(struct master_req *q);
void master_seal(struct master_req *q);
void master_collection_remove(struct master_req *q);

/* ---- restore_http.c ---- */
/* /vol/restore, on the leader. */
void master_restore(struct master_req *q);

/* ---- stop_http.c ---- */
/* /node/ok-to-stop, on the leader. */
void master_ok_to_stop(struct master_req *q);

/* ---- reach_http.c ---- */
/* /node/reach, on the leader. */
void master_node_reach(struct master_req *q);

/* ---- machines_http.c: the routes of master/machines/grant.h; only the second is served by any master ---- */
void master_machine_join(struct master_req *q);
void master_machine_grant(struct master_req *q);
void master_machine_report(struct master_req *q);

/* ---- keys_http.c ---- */
/* /cluster/token and /cluster/key, on the leader. */
void master_token(struct master_req *q);
void master_key(struct master_req *q);
/* Responds with the state of the key, and with the list of machines if the request asks for that. */
void master_reply_key_status(struct master_req *q);
/* Responds to a failure of machines_begin(), if rc is one.  Returns whether it is 0. */
bool master_req_has_begun(struct master_req *q, int rc, const char *why);
/* Commits the change of the machines, and then calls `reply`, or responds with the error. */
void master_req_commit_machines(struct master_req *q, void (*reply)(struct master_req *q));

/* ---- node_removal_http.c: /node/rm, on the leader ---- */
void master_node_remove(struct master_req *q);

/* ---- moves_http.c ---- */
/* /disk/drain and /vol/move, on the leader. */
void master_disk_drain(struct master_req *q);
void master_move(struct master_req *q);

/* ---- policy_http.c ---- */
/* /col/policy, on the leader. */
void master_policy(struct master_req *q);
/* Responds to /col/policy with that value of the parameter atLeast.  It changes nothing. */
void master_policy_raise(struct master_req *q, struct bytes at_least);

/* ---- coding_http.c ---- */
/* /ec/status, /ec/encode and /ec/discard, on the leader. */
void master_coding_status(struct master_req *q);
void master_coding_encode(struct master_req *q);
void master_coding_discard(struct master_req *q);

/* ---- journal_http.c ---- */
/* /journal and /journal/flush, on the leader. */
void master_journal(struct master_req *q);
void master_journal_flush(struct master_req *q);

/* ---- relay_assign.c ---- */
/* /dir/assign on a follower: responds from a block of ids, or else acts as master_req_forward(). */
void master_assign_forward(struct master_req *q);

/* ---- submit.c ---- */
/* POST /submit: assign, then hand the body on to the volume server.  The handler's steps; submit_whole() sets q->body, or responds
 * and is false. */
void submit_request(struct master_req *q);
int submit_body(struct master_req *q, struct bytes in, size_t *taken);
bool submit_whole(struct master_req *q);
void submit_run(struct master_req *q);
void submit_close(struct master_req *q);
/* /delete?fid=a&fid=b of release 0.76. */
void batch_delete(struct master_req *q);

#endif
