/* Keeps the gateway's id, and sends its name to the masters at intervals. */
#include "gateway/nbd/announcer.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/holder_id.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/version.h"

#define ID_FILE  "nbd.id"
#define ID_BYTES 8u
#define RETRY_MS 250u

void announcer_load_name(const char *dir, const char *address, struct gateway_name *out)
{
    char path[PATH_MAX], id[ID_BYTES], *stored = NULL;
    size_t n = 0;

    snprintf(out->text, sizeof out->text, "%.*s", (int)sizeof out->text - 1, address);
    snprintf(path, sizeof path, "%s/" ID_FILE, dir);
    out->id = disk_read_file(path, ID_BYTES, &stored, &n) == 0 && n == ID_BYTES ? be64_get(stored) : 0;
    free(stored);
    if (out->id != 0)
        return;
    out->id = holder_id_random();
    be64_put(id, out->id);
    int rc = disk_replace_file(path, id, sizeof id);
    if (rc != 0) {
        log_warning("cannot write '%s': %s; the masters will recognize this gateway only by its address", path, dfs_err_text(rc));
        out->id = UINT64_C(1) << 32 | crc32c(0, out->text, strlen(out->text));
    }
}

static void on_response(struct register_call *call, int rc)
{
    struct announcer *a = call->arg;
    bool is_outage = rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE;

    if (rc == 0)
        key_table_note_version(a->keys, call->keys_version);
    a->has_announced |= rc == 0;
    loop_timer_set(&a->timer, is_outage && !a->has_announced ? RETRY_MS : GATEWAY_ANNOUNCE_MS);
}

static void announce(void *arg)
{
    struct announcer *a = arg;
    const struct object_client *objects = a->client->objects;

    a->call = (struct register_call){
        .op = REGISTER_ANNOUNCE, .gateway = a->client->gateway, .force = !a->has_announced, .arg = a, .done = on_response};
    snprintf(a->call.report.release, sizeof a->call.report.release, DFS_VERSION);
    memcpy(a->call.reg.address, a->address, sizeof a->address);
    /* The gateway opens its client only when the masters' names resolve. */
    int rc = objects->masters != NULL ? register_call_start(objects, &a->call) : DFS_EUNAVAILABLE;
    if (rc != 0)
        on_response(&a->call, rc);
}

void announcer_start(struct announcer *a, const struct journal_client *client, struct key_table *keys, const char *address)
{
    *a = (struct announcer){.client = client, .keys = keys};
    snprintf(a->address, sizeof a->address, "%s", address);
    loop_timer_init(&a->timer, client->objects->loop, announce, a);
    loop_timer_set(&a->timer, 1); /* after the client has been opened */
}

void announcer_stop(struct announcer *a)
{
    register_call_cancel(&a->call);
    loop_timer_release(&a->timer);
}
