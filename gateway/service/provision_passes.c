/* Keeps track of which declarations are applied, and logs their changes and failures. */
#include "gateway/service/provision_passes.h"

#include <stdlib.h>

#include "needle/check.h"

#define RETRY_MS        5000u
#define LOG_INTERVAL_MS 60000u

static void apply(struct provision_passes *p, uint32_t index)
{
    p->has_changed = p->has_failed = false;
    p->apply(p, index);
    if (p->has_failed)
        return;
    if (p->has_changed)
        log_info("%s: provisioned %s", p->where, p->subject);
    p->is_applied[index] = true;
    p->pending--;
}

static void run_passes(struct fiber *fiber)
{
    struct provision_passes *p = CONTAINER_OF(fiber, struct provision_passes, fiber);
    int rc = await_result(p->loop, &p->start, 0);

    for (; rc == 0; rc = await_sleep(p->loop, RETRY_MS)) {
        for (uint32_t i = 0; i < p->count && !fiber_is_cancelled(); i++)
            if (!p->is_applied[i])
                apply(p, i);
        p->is_retry = true;
        p->has_pass_failed = false;
        if (p->on_pass_ended != NULL && !fiber_is_cancelled())
            p->on_pass_ended(p);
        if (p->pending == 0)
            return;
    }
}

int provision_passes_init(struct provision_passes *p, struct loop *loop, uint32_t count)
{
    p->is_applied = count != 0 ? calloc(count, sizeof *p->is_applied) : NULL;
    if (p->is_applied == NULL && count != 0)
        return DFS_ENOMEM;
    p->loop = loop;
    p->count = count;
    p->pending = count;
    p->fiber.run = run_passes;
    int rc = fiber_start(loop, &p->fiber);

    if (rc != 0)
        provision_passes_release(p);
    return rc;
}

void provision_passes_release(struct provision_passes *p)
{
    fiber_cancel(&p->fiber);
    free(p->is_applied);
    p->is_applied = NULL;
}

void provision_passes_start(struct provision_passes *p)
{
    sync_finish(&p->start, 0);
}

bool provision_passes_report(struct provision_passes *p, const char *where, const char *why)
{
    bool is_shown = p->is_retry && !p->has_pass_failed;
    uint64_t more;

    p->has_failed = true;
    p->has_pass_failed = true;
    if (fiber_is_cancelled())
        return false;
    if (log_every(&p->gate, LOG_INTERVAL_MS, &more) || !p->is_retry)
        log_error("%s: cannot provision %s, and will try again: %s", where, p->subject, why);
    return is_shown;
}
