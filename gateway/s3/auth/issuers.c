/* A fetch has two calls: for the issuer's discovery document, and for the set of keys that it names.  An issuer has at most one
 * fetch at a time, for which its requests wait together.  It runs on the loop of the request that has started it. */
#include "gateway/s3/auth/issuers.h"

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_foreign.h"
#include "net/sys/log.h"
#include "net/sys/loop_signal.h"
#include "net/text/ascii.h"

#define DISCOVERY_PATH  "/.well-known/openid-configuration"
#define CALL_MS         5000u
#define FRESH_MS        600000u   /* after which keys are fetched again, so that one that the issuer has withdrawn ends */
#define USABLE_MS       86400000u /* for which they serve if that fails */
#define RETRY_MS        10000u    /* after a fetch that has failed */
#define UNKNOWN_KEY_MS  60000u    /* between the fetches for unknown key ids */
#define LOG_INTERVAL_MS 60000u

/* The result of a fetch.  Its issuer and the requests that use it hold references. */
struct fetched_keys {
    struct arena arena;
    struct key_set set;
    _Atomic uint32_t references;
};

struct waiter {
    struct s3_cleanup cleanup;
    struct s3_request *request;
    struct s3_issuers *owner;
    const char *key_id;
    s3_keys_step *next;
    struct fetched_keys *keys; /* once it is settled; NULL: the request fails */
    bool is_listed;            /* at its issuer, or as settled */
    LIST_ENTRY(waiter) link;
};

struct issuer {
    LIST_ENTRY(issuer) link;
    struct fetched_keys *keys; /* or NULL */
    bool has_failed;           /* the last fetch */
    uint64_t fresh_until_ms, usable_until_ms, retry_at_ms, search_at_ms;
    LIST_HEAD(, waiter) waiters;
    struct s3_issuers *fetcher; /* NULL unless a fetch is running; its loop uses the next two without the lock */
    struct foreign_host *host;
    struct foreign_call call;
    struct log_gate gate;
    const char *ca; /* follows the URL */
    char url[];
};

struct s3_issuers {
    struct loop *loop;
    struct s3_issuers *main; /* this one, or that of the main loop */
    LIST_HEAD(, waiter) settled;
    struct loop_signal has_settled;

    /* Used only in the main one. */
    pthread_mutex_t lock; /* for the issuers and all lists */
    LIST_HEAD(, issuer) list;
};

/* ---- requests ---- */

static void release_keys(struct fetched_keys *k)
{
    if (k != NULL && --k->references == 0) {
        arena_release(&k->arena);
        free(k);
    }
}

static void end_waiter(struct s3_cleanup *cleanup)
{
    struct waiter *w = CONTAINER_OF(cleanup, struct waiter, cleanup);

    pthread_mutex_lock(&w->owner->main->lock);
    if (w->is_listed)
        LIST_REMOVE(w, link);
    pthread_mutex_unlock(&w->owner->main->lock);
    release_keys(w->keys);
}

static bool lacks_key(const struct issuer *s, const char *key_id)
{
    return key_id[0] != '\0' && (s->keys == NULL || !key_set_has(s->keys->set, key_id));
}

static void settle_locked(struct issuer *s, struct waiter *w, uint64_t now_ms)
{
    if (now_ms < s->usable_until_ms && !(s->has_failed && lacks_key(s, w->key_id))) {
        w->keys = s->keys;
        w->keys->references++;
    }
}

static void resume(struct waiter *w)
{
    if (w->keys == NULL)
        s3_fail(w->request, S3_IDP_COMMUNICATION_ERROR);
    else
        w->next(w->request, w->keys->set);
}

static struct waiter *take_settled(struct s3_issuers *all)
{
    pthread_mutex_lock(&all->main->lock);
    struct waiter *w = LIST_FIRST(&all->settled);
    if (w != NULL) {
        LIST_REMOVE(w, link);
        w->is_listed = false;
    }
    pthread_mutex_unlock(&all->main->lock);
    return w;
}

static void resume_settled(void *all)
{
    for (struct waiter *w; (w = take_settled(all)) != NULL;) {
        struct s3_request *r = w->request;

        s3_enter(r);
        if (!s3_has_ended(r))
            resume(w);
        s3_leave(r);
    }
}

/* ---- fetching ---- */

/* `fault` is NULL, or says what is wrong with the `subject`.  Afterwards another loop may use or free the issuer. */
static void end_fetch(struct issuer *s, const char *subject, const char *fault)
{
    struct s3_issuers *all = s->fetcher;
    uint64_t now_ms = loop_now_ms(all->loop), more;

    foreign_host_free(s->host);
    s->host = NULL;
    if (fault != NULL && log_every(&s->gate, LOG_INTERVAL_MS, &more))
        log_warning("cannot fetch the keys of the issuer '%s': %s%s", s->url, subject, fault);
    pthread_mutex_lock(&all->main->lock);
    s->fetcher = NULL;
    s->has_failed = fault != NULL;
    if (fault == NULL) {
        s->fresh_until_ms = now_ms + FRESH_MS;
        s->usable_until_ms = now_ms + USABLE_MS;
    } else {
        s->retry_at_ms = now_ms + RETRY_MS;
    }
    for (struct waiter *w; (w = LIST_FIRST(&s->waiters)) != NULL;) {
        if (fault == NULL && lacks_key(s, w->key_id))
            s->search_at_ms = now_ms + UNKNOWN_KEY_MS;
        settle_locked(s, w, now_ms);
        LIST_REMOVE(w, link);
        LIST_INSERT_HEAD(&w->owner->settled, w, link);
        loop_signal_raise(&w->owner->has_settled);
    }
    pthread_mutex_unlock(&all->main->lock);
}

static void start_call(struct issuer *s, const char *url, void (*done)(struct foreign_call *, int, int, struct bytes))
{
    foreign_host_free(s->host);
    s->host = NULL;
    int rc = foreign_host_new(s->fetcher->loop, url, s->ca, &s->host);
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

    if (!check_response(s, subject, rc, status))
        return;
    struct fetched_keys *keys = calloc(1, sizeof *keys);
    if (keys == NULL) {
        end_fetch(s, "", dfs_err_text(DFS_ENOMEM));
        return;
    }
    keys->references = 1;
    const char *fault = key_set_parse(&keys->arena, response, &keys->set);
    if (keys->set.v != NULL && !keys->arena.failed) { /* a set without a usable key still withdraws the known ones */
        pthread_mutex_lock(&s->fetcher->main->lock);
        release_keys(s->keys);
        s->keys = keys;
        pthread_mutex_unlock(&s->fetcher->main->lock);
        end_fetch(s, subject, fault);
    } else {
        end_fetch(s, subject, fault != NULL ? fault : "does not fit into memory");
        release_keys(keys);
    }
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
    release_keys(s->keys);
    LIST_REMOVE(s, link);
    free(s);
}

/* Only the operator adds issuers, so a list is enough.  Those that have nothing to remember are freed on the way. */
static struct issuer *find_issuer_locked(struct s3_issuers *all, const S3__Trust *trust, uint64_t now_ms)
{
    size_t url_bytes = strlen(trust->issuer) + 1, ca_bytes = strlen(trust->ca) + 1;
    struct issuer *s, *next;

    for (s = LIST_FIRST(&all->list); s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        if (strcmp(s->url, trust->issuer) == 0 && strcmp(s->ca, trust->ca) == 0)
            return s;
        if (s->fetcher == NULL && now_ms >= max_u64(s->usable_until_ms, s->retry_at_ms))
            free_issuer(s);
    }
    if ((s = calloc(1, sizeof *s + url_bytes + ca_bytes)) == NULL)
        return NULL;
    memcpy(s->url, trust->issuer, url_bytes);
    s->ca = memcpy(s->url + url_bytes, trust->ca, ca_bytes);
    LIST_INSERT_HEAD(&all->list, s, link);
    return s;
}

/* Lists the waiter or settles it.  Returns whether its loop must start a fetch. */
static bool admit_locked(struct issuer *s, struct waiter *w, uint64_t now_ms)
{
    bool is_stale = now_ms >= s->fresh_until_ms, is_unknown = lacks_key(s, w->key_id);
    bool fetches = s->fetcher == NULL && now_ms >= s->retry_at_ms && (is_stale || (is_unknown && now_ms >= s->search_at_ms));
    /* Once an issuer has failed, a token whose key is known does not wait for it again. */
    bool needs_fetch = is_unknown || now_ms >= s->usable_until_ms || (is_stale && !s->has_failed);

    if (fetches)
        s->fetcher = w->owner;
    if (fetches && !is_stale)
        s->search_at_ms = now_ms + UNKNOWN_KEY_MS;
    w->is_listed = needs_fetch && s->fetcher != NULL;
    if (w->is_listed)
        LIST_INSERT_HEAD(&s->waiters, w, link);
    else
        settle_locked(s, w, now_ms);
    return fetches;
}

void s3_find_issuer_keys(struct s3_request *r, const S3__Trust *trust, const char *key_id, s3_keys_step *next)
{
    struct s3_issuers *all = r->gateway->issuers;
    struct waiter *w = s3_alloc(r, sizeof *w);
    uint64_t now_ms = loop_now_ms(all->loop);

    if (w == NULL)
        return;
    *w = (struct waiter){.cleanup.run = end_waiter, .request = r, .owner = all, .key_id = key_id, .next = next};
    s3_add_cleanup(r, &w->cleanup);
    pthread_mutex_lock(&all->main->lock);
    struct issuer *s = find_issuer_locked(all->main, trust, now_ms);
    bool fetches = s != NULL && admit_locked(s, w, now_ms), waits = w->is_listed;
    pthread_mutex_unlock(&all->main->lock);
    if (s == NULL)
        s3_fail(r, S3_SLOW_DOWN);
    else if (!waits)
        resume(w);
    if (fetches)
        start_fetch(s);
}

int s3_issuers_new(struct loop *loop, struct s3_issuers *main, struct s3_issuers **out)
{
    struct s3_issuers *all = calloc(1, sizeof *all);

    if (all == NULL)
        return DFS_ENOMEM;
    all->loop = loop;
    all->main = main != NULL ? main : all;
    loop_signal_init(&all->has_settled, loop, resume_settled, all);
    pthread_mutex_init(&all->lock, NULL);
    *out = all;
    return 0;
}

/* A fetch on any loop may still deliver its result while messages are run, so the first call ends them all. */
void s3_issuers_free(struct s3_issuers *all)
{
    if (all == NULL)
        return;
    for (struct issuer *s = LIST_FIRST(&all->main->list), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        free_issuer(s);
    }
    loop_signal_release(&all->has_settled);
    pthread_mutex_destroy(&all->lock);
    free(all);
}
