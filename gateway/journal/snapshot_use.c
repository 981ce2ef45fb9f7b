/* Repeats a JOURNAL_REQUEST_USE, which costs only a read of the root while the mark is fresh. */
#include "gateway/journal/snapshot_use.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/pin_change.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define RENEW_MS 600000u
#define RETRY_MS 30000u

struct snapshot_use {
    struct journal_client client;
    struct pin_change change;
    struct loop_timer timer;
};

static void on_marked(struct pin_change *change, int rc)
{
    struct snapshot_use *u = change->arg;
    bool has_failed = rc != 0 && rc != DFS_ENOTFOUND;

    if (has_failed)
        log_warning("cannot tell its plan that the snapshot '%s' is in use: %s", change->request.name, change->error);
    loop_timer_set(&u->timer, clock_interval_ms(has_failed ? RETRY_MS : RENEW_MS));
}

static void mark(void *arg)
{
    struct snapshot_use *u = arg;

    if (pin_change_start(&u->client, &u->change) != 0)
        loop_timer_set(&u->timer, RETRY_MS);
}

int snapshot_use_new(const struct journal_client *client, uint64_t journal_id, const char *pin, bool is_marked,
                     struct snapshot_use **out)
{
    *out = NULL;
    if (!plan_may_own(pin))
        return 0;
    struct snapshot_use *u = calloc(1, sizeof *u);

    if (u == NULL)
        return DFS_ENOMEM;
    u->client = *client;
    u->change = (struct pin_change){.journal_id = journal_id, .request.kind = JOURNAL_REQUEST_USE, .arg = u, .done = on_marked};
    snprintf(u->change.request.name, sizeof u->change.request.name, "%s", pin);
    loop_timer_init(&u->timer, client->objects->loop, mark, u);
    loop_timer_set(&u->timer, is_marked ? clock_interval_ms(RENEW_MS) : 0);
    *out = u;
    return 0;
}

void snapshot_use_free(struct snapshot_use *u)
{
    if (u == NULL)
        return;
    pin_change_cancel(&u->change);
    loop_timer_release(&u->timer);
    free(u);
}
