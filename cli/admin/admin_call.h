/* The HTTP calls of an administration command, to the leader or to a volume server.
 *
 *   struct admin_target target = admin_target("/vol/drain");
 *
 *   admin_target_text(&target, "server", server);
 *   admin_target_flag(&target, "apply", !o->dry_run);
 *   if ((status = admin_open(&a, "volume drain", o)) != 0)
 *       return status;
 *   status = admin_print(&a, admin_post(&a, &target));
 *   admin_close(&a);
 *
 * A call to the leader is repeated for ADMIN_PATIENCE_MS while the masters elect one or are starting, so it must be idempotent.
 * A call that fails prints one line on standard error.  All calls block; one thread. */
#ifndef DFS_CLI_ADMIN_ADMIN_CALL_H
#define DFS_CLI_ADMIN_ADMIN_CALL_H

#include "cli/admin/survey.h"

#define ADMIN_PATIENCE_MS 30000u
#define ADMIN_TARGET_MAX 4096u

/* A path with its query.  A target that does not fit is never sent. */
struct admin_target {
    size_t length; /* may exceed the buffer */
    bool has_query;
    char text[ADMIN_TARGET_MAX];
};

/* A target without a query yet. */
struct admin_target admin_target(const char *path);
/* Each appends one parameter: an escaped text, which is left out if it is NULL; a number; "true", or nothing. */
void admin_target_text(struct admin_target *t, const char *key, const char *value);
void admin_target_number(struct admin_target *t, const char *key, uint64_t value);
void admin_target_flag(struct admin_target *t, const char *key, bool value);

struct admin {
    const char *tool;
    const struct tool_options *options;
    struct sync_client *client;
    struct survey *survey; /* the latest in which a master responded */
    int http_status;       /* of the last call; 0 if it got no response */
    bool is_too_old;       /* the server does not know the route of the last call */
    bool is_quiet;         /* set by a caller that reports failures itself, from `error` */
    char error[1024];      /* of the last call that failed */
};

struct admin_request {
    const char *server; /* one server as "host:port"; NULL for the leader */
    enum http_method method;
    const struct admin_target *target;
    /* Receives the body of a 2xx response in pieces; a negative return ends the call without a message.  If NULL, the body must be
     * a JSON object of at most SYNC_ANSWER_MAX.  A call is not repeated once the sink has received a byte. */
    int (*sink)(void *arg, struct bytes in);
    void *arg;
};

/* Finds the masters.  Returns 0, and the caller then calls admin_close(); or prints an error and returns the exit status. */
int admin_open(struct admin *a, const char *tool, const struct tool_options *o);
/* The same for a command that calls only volume servers, and works without masters. */
int admin_open_for_servers(struct admin *a, const char *tool, const struct tool_options *o);
void admin_close(struct admin *a);

/* Returns the response, which the caller releases, or NULL after a failure.  It is an empty object for status 204 or a sink. */
json_t *admin_call(struct admin *a, const struct admin_request *request);
/* The same, to the leader. */
json_t *admin_get(struct admin *a, const struct admin_target *target);
json_t *admin_post(struct admin *a, const struct admin_target *target);

/* Prints the response with -json, or else its `Story`, and releases it.  Returns the exit status: 1 if the response is NULL. */
int admin_print(const struct admin *a, json_t *response);

enum admin_progress { ADMIN_RUNNING, ADMIN_DONE, ADMIN_FAILED };

/* Repeats the request until `judge` finds that the work has ended, and returns the exit status.  Prints the last response, and
 * earlier ones as progress: what has changed, at most every two seconds. */
int admin_follow(struct admin *a, const struct admin_request *request, enum admin_progress (*judge)(const json_t *response));
/* A judge for responses with the booleans `Done` and `Failed`. */
enum admin_progress admin_judge_done(const json_t *response);

#endif
