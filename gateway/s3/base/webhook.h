/* A target as the holder of a partition sees it: its settings, which it reads from the first partition, its connections, and how
 * many requests it may get.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_BASE_WEBHOOK_H
#define DFS_GATEWAY_S3_BASE_WEBHOOK_H

#include "gateway/s3/base/background_call.h"
#include "gateway/s3/base/event.h"
#include "net/http/http_foreign.h"
#include "net/sys/backoff.h"

#define WEBHOOK_REQUESTS_MAX 64u
#define WEBHOOK_BACKOFF      ((struct backoff){.first_ms = 250, .limit_ms = 60000, .jitter = true})
#define WEBHOOK_ERROR_MAX    sizeof((struct s3_queue *)NULL)->error

enum webhook_verdict {
    WEBHOOK_ACCEPTED,
    WEBHOOK_REJECTED, /* the target works, and objects to this event */
    WEBHOOK_FAILED,
};

/* One request.  The caller zeroes it, writes `json`, and keeps it until done() or webhook_cancel(), which release `json`. */
struct webhook_post {
    struct jsonw json;
    /* Called once, and never inside webhook_post().  It may free the post.  Unless it is accepted, the webhook has an `error`. */
    void (*done)(struct webhook_post *post, enum webhook_verdict verdict);

    /* private */
    struct webhook *webhook;
    struct foreign_call call;
    uint32_t failures; /* of the webhook when it began */
    LIST_ENTRY(webhook_post) link;
};

struct webhook {
    S3__Target *target; /* NULL if it does not exist */
    uint64_t valid_ms;  /* until when `target` counts; 0 before the first lookup */
    uint32_t failures;  /* in a row */
    uint64_t successes;
    bool has_failed_lookup;
    char error[WEBHOOK_ERROR_MAX]; /* the last one */

    /* private */
    struct s3_gateway *gateway;
    const char *name;
    void (*refreshed)(struct webhook *w);
    struct background_call lookup;
    uint64_t asked_ms; /* when the last lookup began */
    bool is_looking_up;
    struct arena settings; /* has `target` and `headers` */
    const char *headers;
    struct foreign_host *host;
    LIST_HEAD(, webhook_post) posts;
    uint32_t post_count, window;
    uint64_t retry_ms;
};

/* The name is borrowed.  refreshed() is called after each lookup that has succeeded.  If the settings have changed, the posts under
 * way have had their done() with WEBHOOK_FAILED before that. */
void webhook_init(struct webhook *w, struct s3_gateway *g, const char *name, void (*refreshed)(struct webhook *w));
/* After all posts have ended.  It may be repeated. */
void webhook_release(struct webhook *w);

/* Whether `target` is recent: a second old at most, unless its lookup was slow.  Starts a lookup in time to keep it so. */
bool webhook_refresh(struct webhook *w);
/* Whether a target that exists may get another request now. */
bool webhook_has_room(const struct webhook *w);
void webhook_post(struct webhook *w, struct webhook_post *post);
/* Ends the post without done(). */
void webhook_cancel(struct webhook_post *post);

#endif
