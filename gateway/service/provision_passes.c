/* Keeps track of which declarations are applied, and logs their changes and failures. */
#include "gateway/service/provision_passes.h"

#include <stdlib.h>

#include "needle/err.h"

#define RETRY_MS        5000u
#define LOG_INTERVAL_MS 60000u

static void end_pass(struct provision_passes *p)
{
    p->position = 0;
    p->is_retry = true;
    p->has_pass_failed = false;
    if (p->pending != 0)
        loop_timer_set(&p->timer, RETRY_MS);
    if (p->on_pass_ended != NULL)
        p->on_pass_ended(p);
}

static void apply_next(void *arg)
{
    struct provision_passes *p = arg;

    while (p->position < p->count && p->is_applied[p->position])
        p->position++;
    p->has_failed = false;
    if (p->position < p->count)
        p->apply(p);
    else
        end_pass(p);
}

int provision_passes_init(struct provision_passes *p, struct loop *loop, uint32_t count)
{
    p->is_applied = count != 0 ? calloc(count, sizeof *p->is_applied) : NULL;
    if (p->is_applied == NULL && count != 0)
        return DFS_ENOMEM;
    p->count = count;
    p->pending = count;
    loop_timer_init(&p->timer, loop, apply_next, p);
    return 0;
}

void provision_passes_release(struct provision_passes *p)
{
    loop_timer_release(&p->timer);
    free(p->is_applied);
    p->is_applied = NULL;
}

void provision_passes_start(struct provision_passes *p)
{
    loop_timer_set(&p->timer, 0);
}

void provision_passes_repeat(struct provision_passes *p, uint32_t delay_ms)
{
    loop_timer_set(&p->timer, delay_ms);
}

bool provision_passes_report(struct provision_passes *p, const char *where, const char *why)
{
    bool is_shown = p->is_retry && !p->has_pass_failed;
    uint64_t more;

    if (log_every(&p->gate, LOG_INTERVAL_MS, &more) || !p->is_retry)
        log_error("%s: cannot provision %s, and will try again: %s", where, p->subject, why);
    p->has_failed = true;
    p->has_pass_failed = true;
    return is_shown;
}

void provision_passes_finish(struct provision_passes *p)
{
    if (!p->has_failed) {
        if (p->has_changed)
            log_info("%s: provisioned %s", p->where, p->subject);
        p->is_applied[p->position] = true;
        p->pending--;
    }
    p->has_changed = false;
    p->position++;
    loop_timer_set(&p->timer, 0);
}
