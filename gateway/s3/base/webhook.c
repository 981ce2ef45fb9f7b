/* The window of concurrent requests grows by one with each success while it is used up, so a webhook gets no more connections than
 * it needs.  After a failure it is one request, after a pause. */
#include "gateway/s3/base/webhook.h"

#include <stdio.h>

#include "gateway/s3/base/catalog.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/version.h"

#define FIRST_WINDOW 4u
#define TIMEOUT_MS   10000u
#define RESPONSE_MAX 16384u /* a longer response is cut off, and its status counts */
#define HEADERS      "Content-Type: application/json\r\nUser-Agent: dfs/" DFS_VERSION "\r\n"

static uint64_t now_ms(const struct webhook *w)
{
    return loop_now_ms(w->gateway->loop);
}

/* ---- requests ---- */

void webhook_cancel(struct webhook_post *post)
{
    foreign_cancel(&post->call);
    jsonw_release(&post->json);
    LIST_REMOVE(post, link);
    post->webhook->post_count--;
}

/* These statuses concern the address, the token or the load, and so would be the same for every event. */
static enum webhook_verdict verdict_of(int status)
{
    static const int general[] = {401, 403, 404, 405, 407, 408, 410, 421, 425, 429};

    for (size_t i = 0; i < ARRAY_LEN(general); i++)
        if (status == general[i])
            return WEBHOOK_FAILED;
    return status / 100 == 2 ? WEBHOOK_ACCEPTED : status / 100 == 4 ? WEBHOOK_REJECTED : WEBHOOK_FAILED;
}

/* Requests that were under way together count as one failure. */
static void note_failure(struct webhook *w, const struct webhook_post *post)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (post->failures != w->failures)
        return;
    if (log_every(&gate, 60000, &suppressed))
        log_warning("cannot send events to the target '%s': %s", w->name, w->error);
    w->window = 1;
    w->retry_ms = now_ms(w) + backoff_ms(WEBHOOK_BACKOFF, w->failures++);
}

static void on_response(struct foreign_call *call, int, int status, struct bytes)
{
    struct webhook_post *post = CONTAINER_OF(call, struct webhook_post, call);
    struct webhook *w = post->webhook;
    enum webhook_verdict verdict = verdict_of(status);

    if (status == 0)
        snprintf(w->error, sizeof w->error, "%s", call->error);
    else if (verdict != WEBHOOK_ACCEPTED)
        snprintf(w->error, sizeof w->error, "HTTP status %d%s", status,
                 status / 100 == 3 ? ", and redirects are not followed" : "");
    if (verdict == WEBHOOK_FAILED) {
        note_failure(w, post);
    } else {
        w->window += w->post_count >= w->window && w->window < WEBHOOK_REQUESTS_MAX;
        w->successes++;
        w->failures = 0;
        w->retry_ms = 0;
    }
    webhook_cancel(post);
    post->done(post, verdict);
}

bool webhook_has_room(const struct webhook *w)
{
    return w->post_count < w->window && now_ms(w) >= w->retry_ms;
}

void webhook_post(struct webhook *w, struct webhook_post *post)
{
    post->webhook = w;
    post->failures = w->failures;
    post->call.method = HTTP_POST;
    post->call.headers = bytes_str(w->headers);
    post->call.timeout_ms = TIMEOUT_MS;
    post->call.response_max = RESPONSE_MAX;
    post->call.done = on_response;
    CHECK(jsonw_done(&post->json, &post->call.body) == 0);
    LIST_INSERT_HEAD(&w->posts, post, link);
    w->post_count++;
    foreign_start(w->host, &post->call);
}

/* ---- settings ---- */

static void forget_target(struct webhook *w)
{
    w->valid_ms = 0; /* so that done() starts no other post */
    while (!LIST_EMPTY(&w->posts)) {
        struct webhook_post *post = LIST_FIRST(&w->posts);

        webhook_cancel(post);
        post->done(post, WEBHOOK_FAILED);
    }
    foreign_host_free(w->host);
    arena_release(&w->settings);
    w->host = NULL;
    w->target = NULL;
    w->window = FIRST_WINDOW;
    w->failures = 0;
    w->retry_ms = 0;
}

/* Keeps the outcome's arena. */
static int adopt_target(struct webhook *w, S3__Target *target, struct background_outcome *outcome)
{
    const char *scheme = strchr(target->token, ' ') != NULL ? "" : "Bearer ";

    w->headers = target->token[0] != '\0' ? arena_printf(&outcome->arena, HEADERS "Authorization: %s%s\r\n", scheme, target->token)
                                          : HEADERS;
    int rc = w->headers != NULL ? foreign_host_new(w->gateway->loop, target->url, target->ca, &w->host) : DFS_ENOMEM;
    if (rc != 0)
        return rc;
    w->target = target;
    w->settings = outcome->arena;
    outcome->arena = (struct arena){0};
    return 0;
}

static void on_lookup(struct background_call *c, struct background_outcome *outcome)
{
    struct webhook *w = CONTAINER_OF(c, struct webhook, lookup);
    int rc = outcome->rc == 0 && outcome->result->error != S3_OK ? DFS_EUNSUPPORTED : outcome->rc;
    S3__Target *target = rc == 0 && outcome->result->n_targets != 0 ? outcome->result->targets[0] : NULL;

    if (rc == 0 && (target == NULL || w->target == NULL || target->number != w->target->number)) {
        forget_target(w);
        rc = target != NULL ? adopt_target(w, target, outcome) : 0;
    }
    w->is_looking_up = false;
    w->has_failed_lookup = rc != 0;
    if (rc != 0) {
        snprintf(w->error, sizeof w->error, "cannot read the target's settings: %s", dfs_err_text(rc));
        return;
    }
    /* Events must also flow if every lookup takes more than a second. */
    w->valid_ms = max_u64(w->asked_ms + S3_CATALOG_TTL_MS, target != NULL ? now_ms(w) + S3_CATALOG_TTL_MS / 2 : 0);
    w->refreshed(w);
}

bool webhook_refresh(struct webhook *w)
{
    S3__Name name = S3__NAME__INIT;

    if (!w->is_looking_up && (w->asked_ms == 0 || now_ms(w) >= w->asked_ms + S3_CATALOG_TTL_MS / 2)) {
        name.name = (char *)w->name;
        w->asked_ms = now_ms(w);
        w->is_looking_up =
            background_call_start(&w->lookup, w->gateway, 0, S3_CALL(GET_TARGET, get_target, &name), TIMEOUT_MS) == 0;
    }
    return now_ms(w) < w->valid_ms;
}

void webhook_init(struct webhook *w, struct s3_gateway *g, const char *name, void (*refreshed)(struct webhook *w))
{
    *w = (struct webhook){.gateway = g, .name = name, .refreshed = refreshed, .lookup.done = on_lookup};
}

void webhook_release(struct webhook *w)
{
    CHECK(w->post_count == 0);
    background_call_cancel(&w->lookup);
    forget_target(w);
}
