/* Requests to an agent, as JSON and back. */
#include "bench/records/agent.h"

#include <jansson.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "needle/replica_placement.h"
#include "net/http/http_util.h"
#include "net/text/fields.h"

static const struct field plan_fields[] = {
    FIELD_OF(record_plan, jobs, "jobs", U32, .max = RECORD_JOBS_MAX),
    FIELD_OF(record_plan, record_bytes, "record_bytes", U64, .max = RECORD_BYTES_MAX),
    FIELD_OF(record_plan, needle_bytes, "needle_bytes", U64, .max = RECORD_BYTES_MAX),
    FIELD_OF(record_plan, file_bytes, "file_bytes", U64),
    FIELD_OF(record_plan, read_percent, "read_percent", U32, .max = 100),
    FIELD_OF(record_plan, seed, "seed", U64),
    {0},
};

static const struct field write_fields[] = {
    FIELD_OF(agent_plan, collection, "collection", STRING),
    FIELD_OF(agent_plan, replication, "replication", STRING),
    FIELD_OF(agent_plan, fsync, "fsync", FLAG),
    FIELD_OF(agent_plan, no_verify, "no_verify", FLAG),
    {0},
};

static const struct field order_fields[] = {
    FIELD_OF(agent_order, jobs, "jobs", U32, .max = RECORD_JOBS_MAX),
    FIELD_OF(agent_order, seconds, "seconds", REAL, .max = RECORD_RUNTIME_MAX_MS / 1000),
    FIELD_OF(agent_order, once, "once", FLAG),
    FIELD_OF(agent_order, start_ns, "start_ns", U64),
    {0},
};

void agent_plan_put(struct jsonw *w, const struct agent_plan *p)
{
    jsonw_object(w);
    jsonw_put_u64(w, "protocol", AGENT_PROTOCOL);
    jsonw_put_str(w, "session", p->session);
    jsonw_put_object(w, "plan");
    jsonw_put_str(w, "rw", record_rw_name(p->plan.rw));
    fields_put(w, plan_fields, &p->plan);
    jsonw_object_end(w);
    fields_put(w, write_fields, p);
    jsonw_object_end(w);
}

void agent_order_put(struct jsonw *w, const struct agent_order *o)
{
    jsonw_object(w);
    jsonw_put_str(w, "session", o->session);
    jsonw_put_str(w, "step", record_step_name(o->step));
    fields_put(w, order_fields, o);
    jsonw_object_end(w);
}

void agent_end_put(struct jsonw *w, const struct agent_end *e)
{
    jsonw_object(w);
    jsonw_put_str(w, "session", e->session);
    jsonw_put_bool(w, "keep", e->keep);
    jsonw_object_end(w);
}

/* ---- back ---- */

static struct bytes text_at(const json_t *object, const char *key)
{
    return bytes_str(json_string_value(json_object_get(object, key)));
}

static bool get_session(const json_t *doc, char out[AGENT_SESSION_MAX])
{
    struct bytes text = text_at(doc, "session");

    if (text.n == 0 || text.n >= AGENT_SESSION_MAX || !name_is_safe(text))
        return false;
    memcpy(out, text.p, text.n + 1);
    return true;
}

/* Each of the next three returns the name of a field that is missing or wrong, or NULL. */
static const char *get_plan(const json_t *doc, struct agent_plan *p)
{
    const json_t *plan = json_object_get(doc, "plan");
    struct replica_placement rp;

    if (json_integer_value(json_object_get(doc, "protocol")) != AGENT_PROTOCOL)
        return "protocol";
    if (!get_session(doc, p->session))
        return "session";
    const struct field *bad = fields_get(doc, write_fields, p);

    if (bad != NULL)
        return bad->name;
    if (!name_is_safe(bytes_str(p->collection)))
        return "collection";
    if (replica_placement_parse(bytes_str(p->replication), &rp) != 0)
        return "replication";
    if (record_rw_parse(text_at(plan, "rw"), &p->plan.rw) != 0)
        return "rw";
    bad = fields_get(plan, plan_fields, &p->plan);
    return bad != NULL ? bad->name : NULL;
}

static const char *get_order(const json_t *doc, struct agent_order *o)
{
    if (!get_session(doc, o->session))
        return "session";
    if (record_step_parse(text_at(doc, "step"), &o->step) != 0)
        return "step";
    const struct field *bad = fields_get(doc, order_fields, o);

    if (bad != NULL)
        return bad->name;
    return o->jobs == 0 ? "jobs" : NULL;
}

static const char *get_end(const json_t *doc, struct agent_end *e)
{
    const json_t *keep = json_object_get(doc, "keep");

    if (!get_session(doc, e->session))
        return "session";
    if (!json_is_boolean(keep))
        return "keep";
    e->keep = json_is_true(keep);
    return NULL;
}

static int reject_field(const char *name, char error[RECORD_ERROR_MAX])
{
    snprintf(error, RECORD_ERROR_MAX, "field '%s' is missing, or not what it should be", name);
    return DFS_EINVAL;
}

static json_t *load_object(struct bytes body, char error[RECORD_ERROR_MAX])
{
    json_t *doc = json_loadb(body.p, body.n, JSON_REJECT_DUPLICATES, NULL);

    if (json_is_object(doc))
        return doc;
    json_decref(doc);
    snprintf(error, RECORD_ERROR_MAX, "not a JSON object");
    return NULL;
}

int agent_plan_parse(struct bytes body, struct agent_plan *out, char error[RECORD_ERROR_MAX])
{
    json_t *doc = load_object(body, error);
    struct agent_plan p = {0};

    if (doc == NULL)
        return DFS_EINVAL;
    const char *bad = get_plan(doc, &p);

    json_decref(doc);
    if (bad != NULL)
        return reject_field(bad, error);
    if (record_plan_check(&p.plan, error) != 0)
        return DFS_EINVAL;
    *out = p;
    return 0;
}

int agent_order_parse(struct bytes body, struct agent_order *out, char error[RECORD_ERROR_MAX])
{
    json_t *doc = load_object(body, error);
    struct agent_order o = {0};

    if (doc == NULL)
        return DFS_EINVAL;
    const char *bad = get_order(doc, &o);

    json_decref(doc);
    if (bad != NULL)
        return reject_field(bad, error);
    *out = o;
    return 0;
}

int agent_end_parse(struct bytes body, struct agent_end *out, char error[RECORD_ERROR_MAX])
{
    json_t *doc = load_object(body, error);
    struct agent_end e = {0};

    if (doc == NULL)
        return DFS_EINVAL;
    const char *bad = get_end(doc, &e);

    json_decref(doc);
    if (bad != NULL)
        return reject_field(bad, error);
    *out = e;
    return 0;
}
