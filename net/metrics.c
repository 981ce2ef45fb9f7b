/* Counters and histograms in cells per thread, and the writer of the Prometheus text format. */
#include "net/metrics.h"

#include "needle/utf8.h"
#include "net/text/ascii.h"

#define METRICS_FIRST_BOUND_NS UINT64_C(100000)

static_assert(sizeof(((struct metric_histogram *)0)->cell[0]) % 64 == 0, "cells of two threads never share a cache line");

/* ---- counting ---- */

/* Threads are numbered as they first count something. */
static uint32_t cell_index(void)
{
    static uint32_t threads;
    static thread_local uint32_t mine; /* index + 1 */
    if (mine == 0)
        mine = __atomic_fetch_add(&threads, 1, __ATOMIC_RELAXED) % METRICS_CELLS + 1;
    return mine - 1;
}

void metric_add(struct metric_counter *c, uint64_t n)
{
    __atomic_fetch_add(&c->cell[cell_index()].v, n, __ATOMIC_RELAXED);
}

uint64_t metric_value(const struct metric_counter *c)
{
    uint64_t v = 0;
    for (size_t i = 0; i < METRICS_CELLS; i++)
        v += __atomic_load_n(&c->cell[i].v, __ATOMIC_RELAXED);
    return v;
}

static uint64_t bound_ns(size_t bucket)
{
    return METRICS_FIRST_BOUND_NS << bucket;
}

/* The first bucket whose bound is not below ns. */
static size_t bucket_of(uint64_t ns)
{
    if (ns <= METRICS_FIRST_BOUND_NS)
        return 0;
    uint64_t steps = (ns - 1) / METRICS_FIRST_BOUND_NS; /* >= 1; bound k is reached at steps < 2^k */
    size_t k = 64 - (size_t)__builtin_clzll(steps);
    return k < METRICS_BUCKETS ? k : METRICS_BUCKETS;
}

void metric_observe_ns(struct metric_histogram *h, uint64_t ns)
{
    uint32_t i = cell_index();
    __atomic_fetch_add(&h->cell[i].bucket[bucket_of(ns)], 1, __ATOMIC_RELAXED);
    __atomic_fetch_add(&h->cell[i].sum_ns, ns, __ATOMIC_RELAXED);
}

void histogram_snapshot_add(struct histogram_snapshot *t, const struct metric_histogram *h)
{
    for (size_t i = 0; i < METRICS_CELLS; i++) {
        for (size_t k = 0; k <= METRICS_BUCKETS; k++) {
            uint64_t n = __atomic_load_n(&h->cell[i].bucket[k], __ATOMIC_RELAXED);
            t->bucket[k] += n;
            t->count += n;
        }
        t->sum_ns += __atomic_load_n(&h->cell[i].sum_ns, __ATOMIC_RELAXED);
    }
}

struct histogram_snapshot histogram_snapshot_since(const struct histogram_snapshot *now, const struct histogram_snapshot *then)
{
    struct histogram_snapshot t = {.count = now->count - then->count, .sum_ns = now->sum_ns - then->sum_ns};
    for (size_t k = 0; k <= METRICS_BUCKETS; k++)
        t.bucket[k] = now->bucket[k] - then->bucket[k];
    return t;
}

uint64_t histogram_snapshot_quantile_ns(const struct histogram_snapshot *t, double q)
{
    uint64_t seen = 0;
    if (t->count == 0)
        return 0;
    double want = q * (double)t->count;
    for (size_t k = 0; k < METRICS_BUCKETS; k++) {
        seen += t->bucket[k];
        if (seen > 0 && (double)seen >= want)
            return bound_ns(k);
    }
    return bound_ns(METRICS_BUCKETS - 1);
}

static struct histogram_snapshot snapshot_of(const struct metric_histogram *h)
{
    struct histogram_snapshot t = {0};
    histogram_snapshot_add(&t, h);
    return t;
}

uint64_t metric_observed(const struct metric_histogram *h)
{
    return snapshot_of(h).count;
}

uint64_t metric_observed_ns(const struct metric_histogram *h)
{
    return snapshot_of(h).sum_ns;
}

uint64_t metric_quantile_ns(const struct metric_histogram *h, double q)
{
    struct histogram_snapshot t = snapshot_of(h);
    return histogram_snapshot_quantile_ns(&t, q);
}

/* ---- text ---- */

struct metric_family metric_family(struct text_buffer *out, enum metric_type type, const char *name, const char *help)
{
    static const char *const types[] = {[METRIC_COUNTER] = "counter", [METRIC_GAUGE] = "gauge", [METRIC_HISTOGRAM] = "histogram"};

    text_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, types[type]);
    return (struct metric_family){out, name};
}

static void put_escaped(struct text_buffer *out, struct bytes value)
{
    for (size_t i = 0; i < value.n;) {
        char c = value.p[i], escaped[3] = {'\\', c == '\n' ? 'n' : c};
        size_t len = utf8_length((const unsigned char *)value.p + i, value.n - i);

        if (len == 0) /* Prometheus would reject the whole response */
            text_append(out, bytes_of(escaped, (size_t)(ascii_put_percent(escaped, c) - escaped)));
        else
            text_append(out, c == '\\' || c == '"' || c == '\n' ? bytes_of(escaped, 2) : bytes_of(value.p + i, len));
        i += len > 0 ? len : 1;
    }
}

/* le: the upper bound of a histogram bucket, or NULL. */
static void put_sample(struct metric_family f, const char *suffix, const char *const *labels, const char *le, const char *value)
{
    char separator = '{';

    text_printf(f.out, "%s%s", f.name, suffix);
    for (; labels != NULL && *labels != NULL; labels += 2, separator = ',') {
        text_printf(f.out, "%c%s=\"", separator, labels[0]);
        put_escaped(f.out, bytes_str(labels[1]));
        text_append(f.out, BYTES_LIT("\""));
    }
    if (le != NULL)
        text_printf(f.out, "%cle=\"%s\"", separator, le);
    text_printf(f.out, "%s %s\n", separator == ',' || le != NULL ? "}" : "", value);
}

struct metric_number metric_number(uint64_t n)
{
    struct metric_number out;

    number_text_u64(n, out.text);
    return out;
}

/* Exact, without trailing zeros: "0.0001", "838.8608", "12". */
static struct metric_number seconds_of(uint64_t ns)
{
    struct metric_number out;
    size_t n = number_text_u64(ns / 1000000000, out.text);
    uint64_t part = ns % 1000000000;

    if (part != 0)
        out.text[n++] = '.';
    for (uint64_t unit = 100000000; part != 0; unit /= 10) {
        out.text[n++] = (char)('0' + part / unit);
        part %= unit;
    }
    out.text[n] = '\0';
    return out;
}

void metric_put(struct metric_family f, const char *const *labels, uint64_t value)
{
    put_sample(f, "", labels, NULL, metric_number(value).text);
}

void metric_put_double(struct metric_family f, const char *const *labels, double value)
{
    char text[NUMBER_TEXT_MAX];

    number_text_double(value, text);
    put_sample(f, "", labels, NULL, text);
}

void metric_put_seconds(struct metric_family f, const char *const *labels, uint64_t ns)
{
    put_sample(f, "", labels, NULL, seconds_of(ns).text);
}

void metric_put_histogram(struct metric_family f, const char *const *labels, const struct metric_histogram *h)
{
    struct histogram_snapshot all = snapshot_of(h);
    uint64_t seen = 0;

    for (size_t k = 0; k <= METRICS_BUCKETS; k++) {
        seen += all.bucket[k];
        put_sample(f, "_bucket", labels, k < METRICS_BUCKETS ? seconds_of(bound_ns(k)).text : "+Inf", metric_number(seen).text);
    }
    put_sample(f, "_sum", labels, NULL, seconds_of(all.sum_ns).text);
    put_sample(f, "_count", labels, NULL, metric_number(seen).text);
}

void metric_put_linear_histogram(struct metric_family f, const struct metric_counter *buckets, size_t bounds, uint64_t sum)
{
    uint64_t seen = 0;

    for (size_t k = 0; k <= bounds; k++) {
        seen += metric_value(&buckets[k]);
        put_sample(f, "_bucket", NULL, k < bounds ? metric_number(k + 1).text : "+Inf", metric_number(seen).text);
    }
    put_sample(f, "_sum", NULL, NULL, metric_number(sum).text);
    put_sample(f, "_count", NULL, NULL, metric_number(seen).text);
}

void metric_put_counter(struct text_buffer *out, const char *name, const char *help, uint64_t value)
{
    metric_put(metric_family(out, METRIC_COUNTER, name, help), NULL, value);
}

void metric_put_gauge(struct text_buffer *out, const char *name, const char *help, uint64_t value)
{
    metric_put(metric_family(out, METRIC_GAUGE, name, help), NULL, value);
}
