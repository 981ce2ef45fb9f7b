/* Evaluates JSON queries. Values are skipped, not parsed, so nesting needs no memory and numbers keep their spelling. */
#include "volume/grpc/json_query.h"

#include <fnmatch.h>
#include <jansson.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/text/json_scan.h"

/* ---- finding values ---- */

static struct bytes element(struct bytes inside, struct bytes digits)
{
    if (digits.n == 0 || strspn(digits.p, "0123456789") != digits.n)
        return BYTES_NONE;
    struct bytes value = json_scan_next(&inside);
    for (unsigned long i = strtoul(digits.p, NULL, 10); i > 0 && value.n > 0; i--)
        value = json_scan_next(&inside);
    return value;
}

static struct bytes value_at(struct bytes value, const char *path)
{
    while (value.n > 0 && (value.p[0] == '{' || value.p[0] == '[')) {
        struct bytes step = bytes_of(path, strcspn(path, ".")), inside = bytes_of(value.p + 1, value.n - 1);
        value = value.p[0] == '{' ? json_scan_member(inside, step) : element(inside, step);
        if (path[step.n] == '\0')
            return value;
        path += step.n + 1;
    }
    return BYTES_NONE;
}

/* ---- the filter ---- */

static bool order_passes(const char *operand, int order)
{
    static const char *const passing[3][3] = {{"<", "<=", "!="}, {"=", "<=", ">="}, {">", ">=", "!="}};
    const char *const *row = passing[order < 0 ? 0 : order == 0 ? 1 : 2];
    return strcmp(operand, row[0]) == 0 || strcmp(operand, row[1]) == 0 || strcmp(operand, row[2]) == 0;
}

static bool scalar_passes(const struct json_filter *f, const json_t *v)
{
    if (json_is_number(v)) {
        double here = json_number_value(v), wanted = strtod(f->value, NULL);
        return order_passes(f->operand, (here > wanted) - (here < wanted));
    }
    if (json_is_boolean(v))
        return order_passes(f->operand, strcmp(json_is_true(v) ? "true" : "false", f->value));
    if (!json_is_string(v))
        return false;
    if (strcmp(f->operand, "%") == 0 || strcmp(f->operand, "!%") == 0)
        return (fnmatch(f->value, json_string_value(v), 0) == 0) == (f->operand[0] == '%');
    return order_passes(f->operand, strcmp(json_string_value(v), f->value));
}

static bool passes(const struct json_filter *f, struct bytes document)
{
    if (f->path == NULL)
        return true;
    struct bytes value = value_at(document, f->path);
    if (value.n == 0 || f->operand[0] == '\0')
        return value.n > 0;
    if (value.p[0] == '{' || value.p[0] == '[')
        return false;
    json_t *v = json_loadb(value.p, value.n, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL, NULL);
    bool passed = scalar_passes(f, v);
    json_decref(v);
    return passed;
}

/* ---- the result ---- */

struct result {
    char *p;
    size_t n, cap, max;
    int rc; /* the first failure stays */
};

static void put(struct result *r, struct bytes b)
{
    if (r->rc == 0 && b.n > r->max - r->n)
        r->rc = DFS_ETOOBIG;
    if (r->rc != 0 || b.n == 0)
        return;
    if (r->p == NULL || b.n > r->cap - r->n) {
        r->cap = (size_t)min_u64(2 * (r->n + b.n), r->max);
        char *more = realloc(r->p, r->cap);
        if (more == NULL) {
            r->rc = DFS_ENOMEM;
            return;
        }
        r->p = more;
    }
    memcpy(r->p + r->n, b.p, b.n);
    r->n += b.n;
}

static void put_selections(struct result *r, const struct json_query *q, struct bytes document)
{
    put(r, BYTES_LIT("{"));
    for (size_t i = 0; i < q->selection_count && r->rc == 0; i++) {
        struct bytes value = value_at(document, q->selections[i]);
        put(r, bytes_str(i > 0 ? "," : ""));
        put(r, bytes_str(q->selections[i]));
        put(r, BYTES_LIT(":"));
        put(r, bytes_eq(value, BYTES_LIT("null")) ? BYTES_NONE : value);
    }
    put(r, BYTES_LIT("}"));
}

static bool is_bounded(const struct json_query *q)
{
    for (size_t i = 0; i < q->selection_count; i++)
        if (i == JSON_QUERY_SELECTIONS_MAX || strlen(q->selections[i]) > JSON_QUERY_TEXT_MAX)
            return false;
    return bytes_str(q->filter.path).n <= JSON_QUERY_TEXT_MAX && bytes_str(q->filter.value).n <= JSON_QUERY_TEXT_MAX;
}

int json_query_run(const struct json_query *q, struct bytes text, char **out, size_t *n)
{
    struct result r = {.max = q->bytes_max, .rc = is_bounded(q) ? 0 : DFS_ETOOBIG};
    for (struct bytes document = json_scan_next(&text); document.n > 0 && r.rc == 0; document = json_scan_next(&text))
        if (passes(&q->filter, document))
            put_selections(&r, q, document);
    if (r.rc != 0) {
        free(r.p);
        return r.rc;
    }
    *out = r.p;
    *n = r.n;
    return 0;
}
