/* Samples the counts once a second.  An outage begins with a sample in which most requests have failed.  It ends when that is no
 * longer true of its last WINDOW samples, or when the failures have stopped. */
#include "net/health/request_results.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/health/findings.h"
#include "net/metrics.h"

#define WINDOW          (REQUEST_FAILING_MS / REQUEST_RESULTS_EVERY_MS)
/* The failures have stopped after this long without one: if requests succeed meanwhile, and if there are none. */
#define RECOVERED_MS    3000u
#define IDLE_MS         5000u
#define CAUSES_MAX      8u
#define CAUSE_ABANDONED UINT32_MAX

struct cause {
    uint32_t id;
    uint64_t weight; /* its count, in which older failures weigh less; 0: the entry is free */
    bool lacks_space;
    char text[REQUEST_ERROR_MAX]; /* of its last failure */
};

struct sample {
    uint64_t succeeded, failed;
};

/* Zeroed, there is none. */
struct outage {
    uint64_t began_ms;
    uint64_t failed_ms, succeeded_ms; /* of the last samples with a failure, and with a success */
    uint64_t took_ms;                 /* the longest wait for a failure in the first of those */
    struct sample total;
    struct sample window[WINDOW];
    uint64_t samples;
};

struct class_results {
    struct metric_counter succeeded;
    struct metric_counter open; /* a gauge */

    /* Under the lock.  The first two count from the last sample. */
    uint64_t failed, took_ms;
    uint64_t ever_failed;
    struct cause causes[CAUSES_MAX];

    /* The judging thread. */
    uint64_t sampled_successes;
    uint64_t worked_ms; /* of the last sample outside an outage that had a success */
    struct outage outage;
};

struct request_results {
    struct class_results classes[REQUEST_CLASSES];
    struct metric_counter read_bytes, written_bytes;
    pthread_mutex_t lock;
    uint64_t sampled_ms;
};

int request_results_new(struct request_results **out)
{
    struct request_results *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    pthread_mutex_init(&r->lock, NULL);
    *out = r;
    return 0;
}

void request_results_free(struct request_results *r)
{
    if (r == NULL)
        return;
    pthread_mutex_destroy(&r->lock);
    free(r);
}

/* ---- counting ---- */

void request_results_open(struct request_results *r, enum request_class c)
{
    if (r != NULL)
        metric_add(&r->classes[c].open, 1);
}

void request_results_close(struct request_results *r, enum request_class c)
{
    if (r != NULL)
        metric_add(&r->classes[c].open, (uint64_t)-1);
}

void request_results_succeed(struct request_results *r, enum request_class c)
{
    if (r != NULL)
        metric_add(&r->classes[c].succeeded, 1);
}

/* A new cause replaces the rarest one and inherits its weight, so a frequent cause is never lost (the Space-Saving algorithm). */
static struct cause *entry_for_locked(struct class_results *k, uint32_t id)
{
    struct cause *rarest = k->causes;

    for (struct cause *c = k->causes; c < k->causes + CAUSES_MAX; c++) {
        if (c->weight != 0 && c->id == id)
            return c;
        if (c->weight < rarest->weight)
            rarest = c;
    }
    rarest->id = id;
    return rarest;
}

void request_results_fail(struct request_results *r, enum request_class c, const struct request_failure *f)
{
    if (r == NULL)
        return;
    struct class_results *k = &r->classes[c];

    pthread_mutex_lock(&r->lock);
    struct cause *cause = entry_for_locked(k, f->cause);

    cause->weight++;
    cause->lacks_space = f->lacks_space;
    snprintf(cause->text, sizeof cause->text, "%s", f->text);
    k->failed++;
    k->ever_failed++;
    k->took_ms = max_u64(k->took_ms, f->took_ms);
    pthread_mutex_unlock(&r->lock);
}

void request_results_abandon(struct request_results *r, enum request_class c, uint64_t took_ms)
{
    struct request_failure f = {.cause = CAUSE_ABANDONED, .text = "the client stopped waiting for a response", .took_ms = took_ms};

    if (took_ms >= REQUEST_ABANDONED_MS)
        request_results_fail(r, c, &f);
}

void request_results_add_bytes(struct request_results *r, uint64_t read_bytes, uint64_t written_bytes)
{
    if (r == NULL)
        return;
    if (read_bytes != 0)
        metric_add(&r->read_bytes, read_bytes);
    if (written_bytes != 0)
        metric_add(&r->written_bytes, written_bytes);
}

struct traffic request_results_traffic(struct request_results *r)
{
    struct traffic t = {0};

    t.count[TRAFFIC_READ_BYTES] = metric_value(&r->read_bytes);
    t.count[TRAFFIC_WRITTEN_BYTES] = metric_value(&r->written_bytes);
    pthread_mutex_lock(&r->lock);
    for (enum request_class c = 0; c < REQUEST_CLASSES; c++) {
        const struct class_results *k = &r->classes[c];
        bool reads = c == REQUEST_READ || c == REQUEST_METADATA_READ;

        t.count[reads ? TRAFFIC_READS : TRAFFIC_WRITES] += metric_value(&k->succeeded) + k->ever_failed;
        t.count[reads ? TRAFFIC_FAILED_READS : TRAFFIC_FAILED_WRITES] += k->ever_failed;
    }
    pthread_mutex_unlock(&r->lock);
    return t;
}

/* ---- judging ---- */

static void extend_outage(struct outage *o, struct sample s, uint64_t took_ms, uint64_t now_ms)
{
    o->window[o->samples % WINDOW] = s;
    o->samples++;
    o->total.succeeded += s.succeeded;
    o->total.failed += s.failed;
    if (s.succeeded > 0)
        o->succeeded_ms = now_ms;
    if (s.failed > 0) {
        o->failed_ms = now_ms;
        o->took_ms = took_ms;
    }
}

static bool has_ended(const struct outage *o, bool has_open_requests, uint64_t now_ms)
{
    uint64_t quiet_ms = now_ms - o->failed_ms;
    struct sample recent = {0};

    for (uint32_t i = 0; i < WINDOW; i++) {
        recent.succeeded += o->window[i].succeeded;
        recent.failed += o->window[i].failed;
    }
    if (recent.succeeded > 0 && recent.succeeded >= recent.failed)
        return true;
    if (o->succeeded_ms > o->failed_ms)
        return quiet_ms >= RECOVERED_MS;
    if (has_open_requests) /* they may take as long to fail as the last one did */
        return quiet_ms > IDLE_MS + o->took_ms;
    return quiet_ms > IDLE_MS;
}

static void take_sample_locked(struct class_results *k, uint64_t now_ms)
{
    uint64_t successes = metric_value(&k->succeeded);
    struct sample s = {.succeeded = successes - k->sampled_successes, .failed = k->failed};
    struct outage *o = &k->outage;

    if (o->samples == 0)
        o->began_ms = max_u64(k->worked_ms, now_ms - min_u64(now_ms, k->took_ms));
    extend_outage(o, s, k->took_ms, now_ms);
    k->sampled_successes = successes;
    k->failed = 0;
    k->took_ms = 0;
    bool is_over = o->total.failed == 0 || has_ended(o, metric_value(&k->open) != 0, now_ms);

    for (struct cause *c = k->causes; c < k->causes + CAUSES_MAX; c++)
        c->weight -= is_over ? c->weight : c->weight / WINDOW;
    if (!is_over)
        return;
    if (o->succeeded_ms != 0)
        k->worked_ms = o->succeeded_ms;
    *o = (struct outage){0};
}

/* One request proves nothing, however long it has taken. */
static bool is_failing(const struct outage *o)
{
    return o->total.failed > 1 && o->failed_ms - o->began_ms >= REQUEST_FAILING_MS;
}

static const struct cause *most_frequent_locked(const struct class_results *k)
{
    const struct cause *most = k->causes;

    for (const struct cause *c = k->causes; c < k->causes + CAUSES_MAX; c++)
        if (c->weight > most->weight)
            most = c;
    return most;
}

static void add_to_verdict_locked(const struct class_results *k, const char *requests, uint64_t now_ms, struct request_verdict *v)
{
    const struct sample *total = &k->outage.total;
    const struct cause *cause = most_frequent_locked(k);
    size_t used = strlen(v->text), error_bytes = strlen(cause->text);

    if (error_bytes > 0 && cause->text[error_bytes - 1] == '.')
        error_bytes--;
    snprintf(v->text + used, sizeof v->text - used, "%s failed %s of its last %s %s. The most frequent error: %.*s.",
             used == 0 ? "has" : " It has also", phrase_number(total->failed).text,
             phrase_number(total->failed + total->succeeded).text, requests, (int)error_bytes, cause->text);
    v->failing_s = max_u64(v->failing_s, (now_ms - k->outage.began_ms) / 1000);
    v->lacks_space &= cause->lacks_space;
}

bool request_results_judge(struct request_results *r, uint64_t now_ms, struct request_verdict *out)
{
    static const char *const nouns[REQUEST_CLASSES] = {
        [REQUEST_READ] = "reads",
        [REQUEST_WRITE] = "writes",
        [REQUEST_METADATA_READ] = "reads of metadata",
        [REQUEST_METADATA_WRITE] = "changes of metadata",
    };
    bool is_due = now_ms >= r->sampled_ms + REQUEST_RESULTS_EVERY_MS * 9 / 10;

    *out = (struct request_verdict){.lacks_space = true};
    if (is_due)
        r->sampled_ms = now_ms;
    pthread_mutex_lock(&r->lock);
    for (enum request_class c = 0; c < REQUEST_CLASSES; c++) {
        struct class_results *k = &r->classes[c];

        if (is_due)
            take_sample_locked(k, now_ms);
        if (is_failing(&k->outage))
            add_to_verdict_locked(k, nouns[c], now_ms, out);
    }
    pthread_mutex_unlock(&r->lock);
    return out->text[0] != '\0';
}

void request_verdict_report(const struct request_verdict *v, const char *role, const char *server, uint64_t now_s,
                            struct findings *out)
{
    struct finding f = finding_of(FINDING_FAILING_REQUESTS, SEVERITY_AT_RISK, server);

    f.since_s = now_s - min_u64(now_s, v->failing_s);
    finding_say(f.what, "The %s %s %s", role, server, v->text);
    finding_say(f.advice, "Fix the other findings first. If there are none, read the log of this %s, and check its network.", role);
    findings_add(out, &f);
}
