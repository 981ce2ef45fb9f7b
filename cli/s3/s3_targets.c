#include "cli/s3/s3_targets.h"

#include <stdio.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "cli/s3/command_run.h"
#include "conf/option.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/event.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/findings_format.h"
#include "net/health/s3_summary.h"
#include "net/http/http_foreign.h"
#include "net/text/ascii.h"
#include "net/text/reporter.h"

static const char tool[] = "s3 target";

struct target_run {
    struct command_run run;
    S3__Target target;
    char url[FOREIGN_URL_MAX + 2]; /* one that was cut is still too long */
    S3__Result *targets;
    S3__Result *queues[PARTITIONS_MAX]; /* by partition; NULL after the last */
};

static void put_target(struct jsonw *w, const S3__Target *target)
{
    jsonw_put_str(w, "Name", target->name);
    jsonw_put_printf(w, "Arn", S3_TARGET_ARN_PREFIX "%s", target->name);
    jsonw_put_str(w, "Webhook", target->url);
    jsonw_put_str(w, "Buckets", target->buckets);
    if (target->is_held)
        jsonw_put_bool(w, "Held", true);
}

/* Buckets are assigned to the partitions in turn.  Asking any other partition would create it. */
static int read_queues(struct target_run *t)
{
    struct command_run *run = &t->run;
    S3__BucketEntry where = S3__BUCKET_ENTRY__INIT;
    S3__Name name = S3__NAME__INIT;
    int rc = command_call(run, NULL, S3_CALL(LIST_TARGETS, list_targets, &(S3__Empty)S3__EMPTY__INIT), &t->targets);

    name.name = t->target.name;
    for (; rc == 0 && where.partition < min_u64(t->targets->id, partitions_view(run->client.partitions).count); where.partition++)
        rc = command_call(run, &where, S3_CALL(LIST_QUEUES, list_queues, &name), &t->queues[where.partition]);
    return rc;
}

/* ---- new ---- */

static int store_target(struct command_run *run)
{
    struct target_run *t = CONTAINER_OF(run, struct target_run, run);
    S3__PutTarget put = S3__PUT_TARGET__INIT;
    S3__Result *result = NULL;
    int rc;

    run->client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    put.target = &t->target;
    put.replaces = run->options->force;
    do
        rc = holder_call(&run->client, &run->arena, NULL, S3_CALL(PUT_TARGET, put_target, &put), &result);
    while (rc == DFS_ENOTFOUND && journal_admin_wait_for_gateway(&run->client.admin, NO_GATEWAY_YET));
    if (rc == S3_ENTITY_ALREADY_EXISTS)
        return command_fail(run, DFS_EEXIST, "the target '%s' already exists with other settings; -force replaces them",
                            t->target.name);
    if (rc != 0)
        return rc;
    run->has_changed = true;
    put_target(&run->json, &t->target);
    if (!run->options->json)
        printf("%s the target '%s'; notification rules name it as " S3_TARGET_ARN_PREFIX "%s\n",
               result->existed ? "stored" : "created", t->target.name, t->target.name);
    return 0;
}

/* Leaves *out alone if the path is empty.  Returns 0, or 2 after a message. */
static int read_text(struct command_run *run, const char *path, char **out)
{
    struct bytes text;

    if (path[0] == '\0')
        return 0;
    if (command_read_file(run, path, S3_TARGET_CA_MAX, &text) != 0)
        return tool_usage(tool, run->client.admin.error);
    if (text.n == 0 && strcmp(path, "-") == 0)
        return tool_usage(tool, "standard input is empty; only one of -token and -ca can read it");
    *out = (char *)text.p;
    return 0;
}

static int check_and_store(struct target_run *t)
{
    const S3__Target *target = &t->target;
    const char *why;

    if ((why = foreign_url_error(target->url)) != NULL)
        return tool_usagef(tool, "-webhook is not valid: %s", why);
    if ((why = s3_target_fault(target)) != NULL)
        return tool_usage(tool, why);
    if (target->ca[0] != '\0' && !bytes_has_iprefix(bytes_str(target->url), BYTES_LIT("https:")))
        return tool_usage(tool, "-ca needs an https:// webhook");
    if (target->ca[0] != '\0' && (why = foreign_ca_error(target->ca)) != NULL)
        return tool_usagef(tool, "-ca is not valid: %s", why);
    return command_run_step(tool, &t->run, store_target);
}

static int create_target(struct target_run *t)
{
    const struct tool_options *o = t->run.options;

    if (o->webhook[0] == '\0' || o->buckets[0] == '\0')
        return tool_usage(tool, "`new` needs -webhook URL and -buckets PATTERN");
    /* It is not guessed that a token may travel without TLS. */
    bool implies_http = strstr(o->webhook, "://") == NULL && o->token_file[0] == '\0';

    snprintf(t->url, sizeof t->url, "%s%s", implies_http ? "http://" : "", o->webhook);
    t->target.url = t->url;
    t->target.buckets = (char *)o->buckets;
    int status = read_text(&t->run, o->token_file, &t->target.token);
    if (status == 0)
        status = read_text(&t->run, o->ca_file, &t->target.ca);
    if (status == 0)
        status = check_and_store(t);
    arena_release(&t->run.arena);
    return status;
}

/* ---- remove ---- */

static int remove_target(struct command_run *run)
{
    struct target_run *t = CONTAINER_OF(run, struct target_run, run);
    S3__Name name = S3__NAME__INIT;
    S3__Result *result = NULL;
    uint64_t queued = 0;
    int rc = run->options->force ? 0 : read_queues(t);

    for (size_t p = 0; rc == 0 && p < PARTITIONS_MAX && t->queues[p] != NULL; p++)
        for (size_t i = 0; i < t->queues[p]->n_queues; i++)
            queued += t->queues[p]->queues[i]->queue != NULL ? t->queues[p]->queues[i]->queue->length : 0;
    name.name = t->target.name;
    if (queued != 0)
        return command_fail(run, DFS_EBUSY,
                            "the target '%s' has %s queued; wait until they are delivered. Otherwise -force "
                            "removes it and drops them",
                            name.name, phrase_count(queued, "event", "events").text);
    if (rc != 0 || (rc = command_call(run, NULL, S3_CALL(REMOVE_TARGET, remove_target, &name), &result)) != 0)
        return rc;
    if (!result->existed)
        return command_fail(run, DFS_ENOTFOUND, "there is no target '%s'", name.name);
    run->has_changed = true;
    jsonw_put_str(&run->json, "Removed", name.name);
    if (!run->options->json)
        printf("removed the target '%s'; the events of rules that still name it count as lost\n", name.name);
    return 0;
}

/* ---- resume ---- */

static int resume_target(struct command_run *run, char *target)
{
    S3__Name name = S3__NAME__INIT;
    S3__Result *result = NULL;

    name.name = target;
    int rc = command_call(run, NULL, S3_CALL(RESUME_TARGET, resume_target, &name), &result);
    if (rc != 0)
        return rc;
    if (!result->existed)
        return command_fail(run, DFS_ENOTFOUND, "there is no target '%s'", target);
    run->has_changed = true;
    jsonw_string(&run->json, bytes_str(target));
    if (!run->options->json)
        printf("the target '%s' gets its events\n", target);
    return 0;
}

static int resume_all(struct command_run *run)
{
    S3__Result *list = NULL;
    int rc = command_call(run, NULL, S3_CALL(LIST_TARGETS, list_targets, &(S3__Empty)S3__EMPTY__INIT), &list);

    for (size_t i = 0; rc == 0 && i < list->n_targets; i++)
        if (list->targets[i]->is_held)
            rc = resume_target(run, list->targets[i]->name);
    if (rc == 0 && !run->has_changed && !run->options->json)
        puts("No target is held.");
    return rc;
}

static int resume_targets(struct command_run *run)
{
    struct target_run *t = CONTAINER_OF(run, struct target_run, run);
    int rc;

    run->client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    jsonw_put_array(&run->json, "Resumed");
    if (t->target.name[0] != '\0')
        rc = resume_target(run, t->target.name);
    else
        rc = resume_all(run);
    jsonw_array_end(&run->json);
    return rc;
}

/* ---- list ---- */

static void show_queue(struct command_run *run, const S3__QueueStatus *status)
{
    const S3__Queue *stored = status->queue;
    struct s3_queue q = {.length = stored->length, .lag_ms = status->lag_ms, .rejected = stored->rejected, .lost = stored->lost};
    char words[S3_SUMMARY_TEXT_MAX];

    snprintf(q.bucket, sizeof q.bucket, "%s", stored->bucket);
    snprintf(q.target, sizeof q.target, "%s", status->target);
    snprintf(q.error, sizeof q.error, "%s", status->error);
    jsonw_object(&run->json);
    fields_put(&run->json, s3_queue_fields, &q);
    jsonw_object_end(&run->json);
    if (!run->options->json)
        printf("bucket %s to target %s: %s\n", q.bucket, q.target, s3_queue_describe(&q, words));
}

static int list_targets(struct command_run *run)
{
    struct target_run *t = CONTAINER_OF(run, struct target_run, run);
    int rc = read_queues(t);

    if (rc != 0)
        return rc;
    jsonw_put_array(&run->json, "Targets");
    for (size_t i = 0; i < t->targets->n_targets; i++) {
        const S3__Target *target = t->targets->targets[i];

        jsonw_object(&run->json);
        put_target(&run->json, target);
        jsonw_object_end(&run->json);
        if (!run->options->json)
            printf("target %s (" S3_TARGET_ARN_PREFIX "%s) for the buckets %s: %s%s\n", target->name, target->name, target->buckets,
                   target->url, target->is_held ? " (" S3_QUEUE_HELD ")" : "");
    }
    jsonw_array_end(&run->json);
    if (t->targets->n_targets == 0 && !run->options->json)
        puts("There are no targets.");
    jsonw_put_array(&run->json, "Queues");
    for (size_t p = 0; p < PARTITIONS_MAX && t->queues[p] != NULL; p++)
        for (size_t i = 0; i < t->queues[p]->n_queues; i++)
            if (t->queues[p]->queues[i]->queue != NULL)
                show_queue(run, t->queues[p]->queues[i]);
    jsonw_array_end(&run->json);
    return 0;
}

int tool_s3_target(const struct tool_options *o, int argc, char **argv)
{
    struct target_run t = {.run.options = o, .target = S3__TARGET__INIT};
    bool is_new = argc == 2 && command_is_verb(argv[0], "new"), is_list = argc == 1 && command_is_verb(argv[0], "list");
    bool is_resume = (argc == 1 || argc == 2) && strcmp(argv[0], "resume") == 0;

    if (!is_new && !is_list && !is_resume && (argc != 2 || !command_is_verb(argv[0], "remove")))
        return tool_usage(tool, "expected `new NAME`, `list`, `resume [NAME]` or `remove NAME`");
    if (!is_new && (o->webhook[0] != '\0' || o->buckets[0] != '\0' || o->token_file[0] != '\0' || o->ca_file[0] != '\0'))
        return tool_usage(tool, "-webhook, -buckets, -token and -ca apply only to `dfs s3 target new`");
    if (is_list)
        return command_run_step(tool, &t.run, list_targets);
    if (is_resume && argc == 1)
        return command_run_step(tool, &t.run, resume_targets);
    if (!s3_is_plain_name(argv[1]))
        return tool_usage(tool, "the name of a target has " S3_PLAIN_NAME_RULE);
    t.target.name = argv[1];
    if (is_resume)
        return command_run_step(tool, &t.run, resume_targets);
    return is_new ? create_target(&t) : command_run_step(tool, &t.run, remove_target);
}
