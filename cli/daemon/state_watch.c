/* Repeats the search for directories until those of the master and the gateways are back. */
#include "cli/daemon/state_watch.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/mounts.h"
#include "net/sys/work.h"

#define EVERY_MS 2000u

struct state_watch {
    const struct config *listed;
    const struct found_dirs *at_start;
    state_watch_fn *on_return; /* NULL once the watch is being freed */
    void *arg;
    struct loop_timer timer;
    struct work_pool *pool;
    struct work work;
    struct found_dirs *later; /* the result of `work`; NULL while something is missing */
};

/* A new disk belongs to root until the operator has given it to the daemon's user. */
static bool has_returned(const struct found_dirs *f, enum command_id part)
{
    const char *path = found_dirs_of(f, part)->path;

    return !found_dirs_awaits(f, part) && (path_is_writable(path) || path_can_be_created(path));
}

static void search(struct work *work)
{
    struct state_watch *w = CONTAINER_OF(work, struct state_watch, work);
    struct found_dirs *later = NULL;
    bool has_all = found_dirs_new(w->listed, NULL, &later) == 0;

    for (size_t i = 0; has_all && i < VOLUME_STATE_DIRS; i++)
        has_all = !found_dirs_awaits(w->at_start, found_dirs_parts[i]) || has_returned(later, found_dirs_parts[i]);
    if (has_all)
        w->later = later;
    else
        found_dirs_free(later);
}

static void on_searched(struct work *work)
{
    struct state_watch *w = CONTAINER_OF(work, struct state_watch, work);

    if (w->on_return == NULL)
        return;
    if (w->later != NULL)
        w->on_return(w->later, w->arg);
    else
        loop_timer_set(&w->timer, EVERY_MS);
}

static void on_timer(void *arg)
{
    struct state_watch *w = arg;

    work_submit(w->pool, &w->work);
}

int state_watch_new(struct loop *loop, const struct config *listed, const struct found_dirs *at_start, state_watch_fn *on_return,
                    void *arg, struct state_watch **out)
{
    bool awaits = false;

    *out = NULL;
    for (size_t i = 0; i < VOLUME_STATE_DIRS; i++)
        awaits |= found_dirs_awaits(at_start, found_dirs_parts[i]);
    if (!awaits)
        return 0;
    struct state_watch *w = calloc(1, sizeof *w);
    int rc = w != NULL ? work_pool_new("dfs-state-watch", 1, &w->pool) : DFS_ENOMEM;
    if (rc != 0) {
        free(w);
        return rc;
    }
    w->listed = listed;
    w->at_start = at_start;
    w->on_return = on_return;
    w->arg = arg;
    w->work = (struct work){.loop = loop, .run = search, .done = on_searched};
    loop_timer_init(&w->timer, loop, on_timer, w);
    loop_timer_set(&w->timer, EVERY_MS);
    *out = w;
    return 0;
}

void state_watch_free(struct state_watch *w)
{
    if (w == NULL)
        return;
    w->on_return = NULL;
    work_pool_free(w->pool);
    loop_run_posted(w->work.loop);
    loop_timer_release(&w->timer);
    found_dirs_free(w->later);
    free(w);
}
