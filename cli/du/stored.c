/* Has each volume server scan its data directories, and adds up the files by kind and collection. */
#include "cli/du/stored.h"

#include "cli/admin/list_walk.h"
#include "cli/admin/tool_run.h"
#include "cli/du/du.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"
#include "net/text/text_buffer.h"

#define PROBE_MS 5000u

struct collector {
    struct du_stored *stored;
    struct du_report *report;
    struct admin *admin;
    struct admin probe; /* has a short timeout, whereas a scan needs a long one */
    json_t *largest;    /* for each volume or shard, the most trash that one server has of it */
    uint32_t left_out;
    uint64_t silent_ms; /* spent on calls without a response */
    char why[1200];     /* about the first server that was left out */
};

static json_t *member_of(json_t *object, const char *name)
{
    if (json_object_get(object, name) == NULL)
        json_object_set_new(object, name, json_object());
    return json_object_get(object, name);
}

json_t *du_stored_sums(struct du_stored *stored, const char *kind, const char *collection)
{
    return member_of(member_of(stored->kinds, kind), collection);
}

/* Returns the new value. */
static uint64_t add_to(json_t *object, const char *name, uint64_t more)
{
    uint64_t sum = min_u64(survey_number(object, name) + more, INT64_MAX);

    json_object_set_new(object, name, json_integer((json_int_t)sum));
    return sum;
}

/* Returns by how much the value has risen. */
static uint64_t raise_to(json_t *object, const char *name, uint64_t least)
{
    uint64_t more = least - min_u64(least, survey_number(object, name));

    add_to(object, name, more);
    return more;
}

/* The replicas of a volume keep the same deleted blobs, but each is vacuumed at its own time. */
static void add_usage(struct collector *c, const json_t *usage)
{
    json_t *own = json_object(); /* like `largest`, for this server */
    const json_t *file;
    size_t i;

    json_array_foreach (usage, i, file) {
        json_t *sums = du_stored_sums(c->stored, survey_text(file, "Kind"), survey_text(file, "Collection"));
        const char *part = survey_text(file, "Part");

        add_to(sums, "Bytes", survey_number(file, "Bytes"));
        add_to(sums, "GarbageBytes", survey_number(file, "GarbageBytes"));
        add_to(sums, "TrashBytes", raise_to(c->largest, part, add_to(own, part, survey_number(file, "TrashBytes"))));
        raise_to(sums, "ExpiresAt", survey_number(file, "ExpiresAt"));
    }
    json_decref(own);
}

static void leave_out(struct collector *c, const char *server, const char *why)
{
    if (c->left_out++ == 0)
        snprintf(c->why, sizeof c->why, "%.100s: %s", server, why);
}

/* The response grows with the server's volumes, beyond what admin_call() keeps. */
static int keep_body(void *arg, struct bytes in)
{
    struct text_buffer *body = arg;

    text_append(body, in);
    return body->failed ? DFS_ETOOBIG : 0;
}

/* Returns whether the call has succeeded.  If not, the server is left out. */
static bool call(struct collector *c, struct admin *admin, const char *server, const char *path, struct text_buffer *body)
{
    struct admin_target target = admin_target(path);
    struct admin_request request = {.server = server, .method = HTTP_GET, .target = &target, .sink = keep_body, .arg = body};
    uint64_t began_ms = clock_mono_ms();

    text_release(body);
    admin->is_quiet = true;
    json_t *response = admin_call(admin, &request);

    admin->is_quiet = false;
    if (admin->http_status == 0)
        c->silent_ms += clock_mono_ms() - began_ms;
    if (response == NULL && !admin->is_too_old) {
        leave_out(c, server, admin->error);
        return false;
    }
    json_decref(response);
    return true;
}

static void ask_server(struct collector *c, const char *server)
{
    struct text_buffer body = {0};
    bool has_responded =
        call(c, &c->probe, server, "/stats/health", &body) && call(c, c->admin, server, "/stats/disk?usage=true", &body);
    json_t *document = has_responded ? json_loadb(body.data, body.len, 0, NULL) : NULL;

    if (has_responded && json_object_get(document, "Usage") == NULL)
        leave_out(c, server, "it runs an older version of dfs, or SeaweedFS, so only its volumes are counted");
    if (json_object_get(document, "UsageError") != NULL) {
        c->stored->is_complete = false;
        du_report_fail(c->report, server, survey_text(document, "UsageError"));
    }
    add_usage(c, json_object_get(document, "Usage"));
    json_decref(document);
    text_release(&body);
}

static bool take_node(void *arg, const json_t *node)
{
    struct collector *c = arg;
    const char *server = survey_text(node, "Node"), *state = survey_text(node, "State");

    if (strcmp(survey_text(node, "Role"), "volume") != 0 || strcmp(state, "rejected") == 0)
        return true;
    if (strcmp(state, "down") == 0 || strcmp(state, "unresponsive") == 0)
        leave_out(c, server, "it is down or does not respond");
    else if (c->silent_ms >= c->probe.options->timeout_ms / 2) /* a firewall may hide all servers */
        leave_out(c, server, "others do not respond");
    else
        ask_server(c, server);
    return true;
}

void du_stored_collect(struct du_stored *out, struct admin *admin, struct du_report *report)
{
    struct collector c = {.stored = out, .report = report, .admin = admin, .largest = json_object()};
    struct list_walk walk = {.target = admin_target("/node/ls"), .array = "Nodes", .take = take_node, .arg = &c};
    struct tool_options brief = *admin->options;

    brief.timeout_ms = (uint32_t)min_u64(brief.timeout_ms, PROBE_MS);
    *out = (struct du_stored){.kinds = json_object(), .is_complete = true};
    if (admin_open_for_servers(&c.probe, DU_TOOL, &brief) != 0 || list_walk_run(admin, &walk) != 0 || c.left_out > 0)
        out->is_complete = false;
    report->is_partial = !out->is_complete;
    if (c.left_out > 0)
        (void)tool_complain(DU_TOOL, "the data directories have no total, because %s cannot be scanned: %s",
                            phrase_count(c.left_out, "server", "servers").text, c.why);
    admin_close(&c.probe);
    json_decref(c.largest);
}
