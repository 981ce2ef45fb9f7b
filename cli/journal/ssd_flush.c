/* Asks the leader to empty the journal directories, and waits until it has confirmed that. */
#include "cli/journal/ssd_flush.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/master_server.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/client/master_survey.h"
#include "net/client/sync_client.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/loop_call.h"
#include "net/sys/thread.h"
#include "volume/engine/store.h"

#define POLL_MS          50u
#define CALL_TIMEOUT_MS  1000u
#define LEADER_WAIT_MS   3000u /* long enough for an election; the last nodes of a cluster to stop have no leader */
#define DELETION_WAIT_MS 1000u
#define RESPONSE_MAX     1024u

/* ---- what this process knows by itself ---- */

struct ssd_contents {
    uint32_t volumes;
    bool may_have_records;
};

static struct ssd_contents own_contents(const struct ssd_flush *f)
{
    struct ssd_contents has = {0};
    struct volume_info *all = NULL;
    uint32_t count = 0;

    if (f->store == NULL)
        return has;
    if (store_snapshot(f->store, &all, &count) != 0)
        return (struct ssd_contents){.volumes = 1, .may_have_records = true};
    for (uint32_t i = 0; i < count; i++) {
        if (!disk_type_is_journal(store_disk_type(f->store, all[i].location_index)))
            continue;
        has.volumes++;
        has.may_have_records |= all[i].live_count > 0 || (all[i].no_write & (VOLUME_LOADING | VOLUME_BROKEN)) != 0;
    }
    free(all);
    return has;
}

static void ask_own_master(struct loop_call *call, void *master)
{
    loop_call_end(call, master_server_has_ssd_volumes(master) ? 0 : DFS_ENOTFOUND);
}

static bool cluster_has_ssd_volumes(const struct ssd_flush *f)
{
    if (own_contents(f).volumes > 0)
        return true;
    return f->master != NULL && loop_call(f->master_loop, ask_own_master, f->master) == 0;
}

/* ---- asking the leader ---- */

struct flush_call {
    struct master_call call;
    struct sync_wait outcome;
    char response[RESPONSE_MAX];
    json_int_t moving, stranded;
    char name[RESPONSE_MAX];
    char error[SYNC_ERROR_MAX];
};

static int take_response(struct flush_call *c, int status, struct bytes body)
{
    json_t *root = json_loadb(body.p, body.n, 0, NULL);
    int rc = 0;

    if (status == 200 && json_is_integer(json_object_get(root, "Moving"))) {
        c->moving = json_integer_value(json_object_get(root, "Moving"));
        c->stranded = json_integer_value(json_object_get(root, "Stranded"));
        snprintf(c->name, sizeof c->name, "%s", survey_text(root, "Name"));
    } else if (status >= 500) {
        snprintf(c->error, sizeof c->error, "the masters have no leader, or are starting");
        rc = DFS_EUNAVAILABLE;
    } else {
        snprintf(c->error, sizeof c->error, "the masters reject the request (status %d)", status);
        rc = DFS_EUNSUPPORTED;
    }
    json_decref(root);
    return rc;
}

static void on_response(struct master_call *call, int rc, int status, struct bytes body)
{
    struct flush_call *c = CONTAINER_OF(call, struct flush_call, call);

    sync_finish(&c->outcome, rc != 0 ? rc : take_response(c, status, body));
}

/* DFS_EUNSUPPORTED: asking again is useless. */
static int ask_leader(struct sync_client *client, struct flush_call *c)
{
    snprintf(c->error, sizeof c->error, "no leader of the masters responds");
    c->outcome = (struct sync_wait){0};
    c->call = (struct master_call){.path = SSD_FLUSH_ROUTE,
                                   .response = c->response,
                                   .response_cap = sizeof c->response,
                                   .is_urgent = true,
                                   .done = on_response};
    return sync_await(client, &c->outcome, master_call_start(sync_client_objects(client)->masters, &c->call));
}

/* Returns the result of the last call. */
static int await_checkpoints(const struct ssd_flush *f, struct sync_client *client, struct flush_call *c)
{
    uint64_t heard_ms = clock_mono_ms(), until_ms = heard_ms + f->timeout_ms;

    for (;; clock_sleep_ms(POLL_MS)) {
        int rc = ask_leader(client, c);
        uint64_t now_ms = clock_mono_ms();

        if (rc == 0)
            heard_ms = now_ms;
        if ((rc == 0 && c->moving == 0) || rc == DFS_EUNSUPPORTED || now_ms >= min_u64(until_ms, heard_ms + LEADER_WAIT_MS))
            return rc;
    }
}

/* A node that stops without a leader goes by the contents of its own directory.  So the holders get time to delete the records
 * that their checkpoints have replaced. */
static void await_deletions(const struct ssd_flush *f)
{
    uint64_t until_ms = clock_mono_ms() + DELETION_WAIT_MS;

    while (own_contents(f).may_have_records && clock_mono_ms() < until_ms)
        clock_sleep_ms(POLL_MS);
}

static void flush(struct ssd_flush *f)
{
    struct sync_client *client = NULL;
    struct flush_call c = {.moving = 0};
    int rc = sync_client_new(f->masters, CALL_TIMEOUT_MS, false, &client, c.error);

    if (rc == 0)
        rc = await_checkpoints(f, client, &c);
    sync_client_free(client);
    if (rc != 0) {
        if (own_contents(f).may_have_records)
            snprintf(f->why, sizeof f->why, "%s", c.error);
    } else if (c.moving > 0) {
        snprintf(f->why, sizeof f->why, "journals such as '%.200s' have not written a checkpoint within -stopTimeout", c.name);
    } else if (c.stranded > 0) {
        snprintf(f->why, sizeof f->why, "journals such as '%.200s' were not closed cleanly, and no gateway has opened them since",
                 c.name);
    } else {
        await_deletions(f);
        log_info("all writes of the journal directories are in the data directories");
    }
}

static void *flush_main(void *arg)
{
    struct ssd_flush *f = arg;

    pthread_setname_np(pthread_self(), "ssd-flush");
    if (cluster_has_ssd_volumes(f))
        flush(f);
    loop_post(f->loop, &f->done);
    return NULL;
}

void ssd_flush_start(struct ssd_flush *f)
{
    f->has_thread = thread_start(&f->thread, flush_main, f) == 0;
    if (f->has_thread)
        return;
    if (own_contents(f).may_have_records)
        snprintf(f->why, sizeof f->why, "%s", dfs_err_text(DFS_ENOTHREAD));
    loop_post(f->loop, &f->done);
}

void ssd_flush_release(struct ssd_flush *f)
{
    if (f->has_thread)
        pthread_join(f->thread, NULL);
    f->has_thread = false;
}
