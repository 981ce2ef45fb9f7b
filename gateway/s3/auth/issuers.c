/* A fetch has two calls: for the issuer's discovery document, and for the set of keys that it names.  An issuer has at most one
 * fetch at a time, for which its requests wait together. */
#include "gateway/s3/auth/issuers.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_foreign.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define DISCOVERY_PATH  "/.well-known/openid-configuration"
#define CALL_MS         5000u
#define FRESH_MS        600000u   /* after which keys are fetched again, so that one that the issuer has withdrawn ends */
#define USABLE_MS       86400000u /* for which they serve if that fails */
#define RETRY_MS        10000u    /* after a fetch that has failed */
#define UNKNOWN_KEY_MS  60000u    /* between the fetches for unknown key ids */
#define LOG_INTERVAL_MS 60000u

struct waiter {
    struct s3_cleanup cleanup;
    struct s3_request *request;
    const char *key_id;
    s3_keys_step *next;
    bool is_waiting;
    LIST_ENTRY(waiter) link;
};

struct issuer {
    LIST_ENTRY(issuer) link;
    struct loop *loop;
    struct arena arena; /* has the keys */
    struct key_set keys;
    bool has_failed; /* the last fetch */
    uint64_t fresh_until_ms, usable_until_ms, retry_at_ms, search_at_ms;
    struct foreign_host *host; /* NULL unless a call is running */
    struct foreign_call call;
    LIST_HEAD(, waiter) waiters;
    struct log_gate gate;
    const char *ca; /* follows the URL */
    char url[];
};

struct s3_issuers {
    struct loop *loop;
    LIST_HEAD(, issuer) list;
};

/* ---- requests ---- */

static void stop_waiting(struct s3_cleanup *cleanup)
{
    struct waiter *w = CONTAINER_OF(cleanup, struct waiter, cleanup);

    if (w->is_waiting)
        LIST_REMOVE(w, link);
    w->is_waiting = false;
}

static bool lacks_key(const struct issuer *s, const char *key_id)
{
    return key_id[0] != '\0' && !key_set_has(s->keys, key_id);
}

static void resume(struct issuer *s, struct waiter *w)
{
    if (loop_now_ms(s->loop) >= s->usable_until_ms || (s->has_failed && lacks_key(s, w->key_id)))
        s3_fail(w->request, S3_IDP_COMMUNICATION_ERROR);
    else
        w->next(w->request, s->keys);
}

/* ---- fetching ---- */

/* `fault` is NULL, or says what is wrong with the `subject`. */
static void end_fetch(struct issuer *s, const char *subject, const char *fault)
{
    uint64_t now_ms = loop_now_ms(s->loop), more;

    foreign_host_free(s->host);
    s->host = NULL;
    s->has_failed = fault != NULL;
    if (fault == NULL) {
        s->fresh_until_ms = now_ms + FRESH_MS;
        s->usable_until_ms = now_ms + USABLE_MS;
    } else {
        s->retry_at_ms = now_ms + RETRY_MS;
        if (log_every(&s->gate, LOG_INTERVAL_MS, &more))
            log_warning("cannot fetch the keys of the issuer '%s': %s%s", s->url, subject, fault);
    }
    for (struct waiter *w; (w = LIST_FIRST(&s->waiters)) != NULL;) {
        struct s3_request *r = w->request;

        stop_waiting(&w->cleanup);
        if (fault == NULL && lacks_key(s, w->key_id))
            s->search_at_ms = now_ms + UNKNOWN_KEY_MS;
        s3_enter(r);
        if (!s3_has_ended(r))
            resume(s, w);
        s3_leave(r);
    }
}

static void start_call(struct issuer *s, const char *url, void (*done)(struct foreign_call *, int, int, struct bytes))
{
    foreign_host_free(s->host);
    s->host = NULL;
    int rc = foreign_host_new(s->loop, url, s->ca, &s->host);
    if (rc != 0) {
        end_fetch(s, "", dfs_err_text(rc));
        return;
    }
    s->call = (struct foreign_call){
        .method = HTTP_GET,
        .headers = BYTES_LIT("Accept: application/json, application/jwk-set+json\r\n"),
        .timeout_ms = CALL_MS,
        .response_max = KEY_SET_TEXT_MAX,
        .done = done,
    };
    foreign_start(s->host, &s->call);
}

/* Ends the fetch unless the call has succeeded. */
static bool check_response(struct issuer *s, const char *subject, int rc, int status)
{
    char fault[160];

    if (rc == 0 && status == 200)
        return true;
    if (rc != 0)
        snprintf(fault, sizeof fault, "cannot be read: %s", s->call.error);
    else
        snprintf(fault, sizeof fault, "has the HTTP status %d%s", status,
                 status / 100 == 3 ? ", and redirects are not followed" : "");
    end_fetch(s, subject, fault);
    return false;
}

static void on_key_set(struct foreign_call *call, int rc, int status, struct bytes response)
{
    static const char subject[] = "its set of keys ";
    struct issuer *s = CONTAINER_OF(call, struct issuer, call);
    struct arena arena = {0};
    struct key_set keys = {0};

    if (!check_response(s, subject, rc, status))
        return;
    const char *fault = key_set_parse(&arena, response, &keys);
    bool is_set = keys.v != NULL && !arena.failed; /* one without a usable key still withdraws the known ones */
    arena_release(is_set ? &s->arena : &arena);
    if (is_set) {
        s->arena = arena;
        s->keys = keys;
    }
    end_fetch(s, subject, fault);
}

static bool is_https(const char *url)
{
    return bytes_has_iprefix(bytes_str(url), BYTES_LIT("https:"));
}

static void on_discovery(struct foreign_call *call, int rc, int status, struct bytes response)
{
    static const char subject[] = "its document " DISCOVERY_PATH " ";
    struct issuer *s = CONTAINER_OF(call, struct issuer, call);

    if (!check_response(s, subject, rc, status))
        return;
    json_t *root = json_loadb(response.p, response.n, JSON_REJECT_DUPLICATES, NULL);
    const char *issuer = json_string_value(json_object_get(root, "issuer"));
    const char *url = json_string_value(json_object_get(root, "jwks_uri"));
    if (issuer == NULL || strcmp(issuer, s->url) != 0)
        end_fetch(s, subject, "does not name exactly this issuer");
    else if (url == NULL || foreign_url_error(url) != NULL)
        end_fetch(s, subject, "has no valid jwks_uri");
    else if (is_https(s->url) && !is_https(url))
        end_fetch(s, subject, "has a jwks_uri without HTTPS");
    else
        start_call(s, url, on_key_set);
    json_decref(root);
}

static void start_fetch(struct issuer *s)
{
    char url[FOREIGN_URL_MAX + sizeof DISCOVERY_PATH];
    size_t n = strnlen(s->url, FOREIGN_URL_MAX);

    snprintf(url, sizeof url, "%.*s" DISCOVERY_PATH, (int)(n - (n > 0 && s->url[n - 1] == '/')), s->url);
    start_call(s, url, on_discovery);
}

/* ---- the issuers ---- */

static void free_issuer(struct issuer *s)
{
    foreign_cancel(&s->call);
    foreign_host_free(s->host);
    arena_release(&s->arena);
    LIST_REMOVE(s, link);
    free(s);
}

/* Only the operator adds issuers, so a list is enough.  Those that have nothing to remember are freed on the way. */
static struct issuer *find_issuer(struct s3_issuers *all, const S3__Trust *trust)
{
    size_t url_bytes = strlen(trust->issuer) + 1, ca_bytes = strlen(trust->ca) + 1;
    struct issuer *s, *next;

    for (s = LIST_FIRST(&all->list); s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        if (strcmp(s->url, trust->issuer) == 0 && strcmp(s->ca, trust->ca) == 0)
            return s;
        if (s->host == NULL && LIST_EMPTY(&s->waiters) && loop_now_ms(all->loop) >= max_u64(s->usable_until_ms, s->retry_at_ms))
            free_issuer(s);
    }
    if ((s = calloc(1, sizeof *s + url_bytes + ca_bytes)) == NULL)
        return NULL;
    s->loop = all->loop;
    memcpy(s->url, trust->issuer, url_bytes);
    s->ca = memcpy(s->url + url_bytes, trust->ca, ca_bytes);
    LIST_INSERT_HEAD(&all->list, s, link);
    return s;
}

void s3_find_issuer_keys(struct s3_request *r, const S3__Trust *trust, const char *key_id, s3_keys_step *next)
{
    struct issuer *s = find_issuer(r->gateway->issuers, trust);
    struct waiter *w = arena_alloc(&r->arena, sizeof *w);
    uint64_t now_ms = loop_now_ms(r->gateway->loop);

    if (s == NULL || w == NULL) {
        s3_fail(r, S3_SLOW_DOWN);
        return;
    }
    *w = (struct waiter){.cleanup.run = stop_waiting, .request = r, .key_id = key_id, .next = next};
    bool is_stale = now_ms >= s->fresh_until_ms, is_unknown = lacks_key(s, key_id);
    bool fetches = s->host == NULL && now_ms >= s->retry_at_ms && (is_stale || (is_unknown && now_ms >= s->search_at_ms));
    /* Once an issuer has failed, a token whose key is known does not wait for it again. */
    bool needs_fetch = is_unknown || now_ms >= s->usable_until_ms || (is_stale && !s->has_failed);

    w->is_waiting = needs_fetch && (fetches || s->host != NULL);
    if (w->is_waiting) {
        LIST_INSERT_HEAD(&s->waiters, w, link);
        s3_add_cleanup(r, &w->cleanup);
    } else {
        resume(s, w);
    }
    if (fetches && !is_stale)
        s->search_at_ms = now_ms + UNKNOWN_KEY_MS;
    if (fetches)
        start_fetch(s);
}

int s3_issuers_new(struct loop *loop, struct s3_issuers **out)
{
    if ((*out = calloc(1, sizeof **out)) == NULL)
        return DFS_ENOMEM;
    (*out)->loop = loop;
    return 0;
}

void s3_issuers_free(struct s3_issuers *all)
{
    for (struct issuer *s = all != NULL ? LIST_FIRST(&all->list) : NULL, *next; s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        free_issuer(s);
    }
    free(all);
}
