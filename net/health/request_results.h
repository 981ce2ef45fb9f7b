/* Judges a server by the results of its clients' requests, so that the status reports a fault that no other check knows.
 *
 * The server counts each valid request as it ends.  It counts neither a bad request nor one that exceeds a quota.  A success costs
 * one addition to a cell of the calling thread; only a failure takes a lock.  Reads and writes are judged separately, because many
 * reads would hide that all writes fail.
 *
 * Any thread may count, and `r` may then be NULL.  One thread calls request_results_judge(). */
#ifndef DFS_NET_HEALTH_REQUEST_RESULTS_H
#define DFS_NET_HEALTH_REQUEST_RESULTS_H

#include <stdint.h>

#include "net/health/traffic.h"

#define REQUEST_RESULTS_EVERY_MS 1000u
/* Most requests must have failed for this long. */
#define REQUEST_FAILING_MS       10000u
/* A client that leaves without a response after this long was failed by the server. */
#define REQUEST_ABANDONED_MS     2000u
#define REQUEST_ERROR_MAX        320u
#define REQUEST_VERDICT_MAX      (2 * REQUEST_ERROR_MAX + 256u)

struct findings;
struct request_results;

/* The last two are for file systems, whose contents and metadata take different paths. */
enum request_class { REQUEST_READ, REQUEST_WRITE, REQUEST_METADATA_READ, REQUEST_METADATA_WRITE, REQUEST_CLASSES };

struct request_failure {
    uint32_t cause;   /* equal for the errors that count as one */
    const char *text; /* borrowed for the call */
    uint64_t took_ms; /* how long the client has waited for it, or 0 */
    bool lacks_space; /* the cause is a full cluster or the quota of a collection, which a gateway cannot tell apart */
};

struct request_verdict {
    uint64_t failing_s;
    bool lacks_space;               /* as in the most frequent error */
    char text[REQUEST_VERDICT_MAX]; /* it continues a sentence that begins with the name of the server */
};

/* DFS_ENOMEM. */
int request_results_new(struct request_results **out);
/* NULL is allowed. */
void request_results_free(struct request_results *r);

/* Each counts one request that has ended. */
void request_results_succeed(struct request_results *r, enum request_class c);
void request_results_fail(struct request_results *r, enum request_class c, const struct request_failure *f);
/* The same for a request whose client has left without a response, after it had sent all of it. */
void request_results_abandon(struct request_results *r, enum request_class c, uint64_t took_ms);
/* These enclose every request of a server that may take long to fail one.  The time between two such failures is then not taken
 * for their end. */
void request_results_open(struct request_results *r, enum request_class c);
void request_results_close(struct request_results *r, enum request_class c);
/* Counts the data that clients have read and written.  It has no effect on the verdict. */
void request_results_add_bytes(struct request_results *r, uint64_t read_bytes, uint64_t written_bytes);
/* All that was counted since the start. */
struct traffic request_results_traffic(struct request_results *r);

/* Call it at least every REQUEST_RESULTS_EVERY_MS, with the monotonic time.  Returns true, and fills *out, while the server fails
 * most requests of some class. */
bool request_results_judge(struct request_results *r, uint64_t now_ms, struct request_verdict *out);
/* Adds the finding for a verdict.  `role` is a noun such as "volume server", and `server` its address. */
void request_verdict_report(const struct request_verdict *v, const char *role, const char *server, uint64_t now_s,
                            struct findings *out);

#endif
