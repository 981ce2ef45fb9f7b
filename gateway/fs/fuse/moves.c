#include "gateway/fs/fuse/moves.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "gateway/fs/fuse/invalidation.h"
#include "gateway/fs/fuse/own_inodes.h"
#include "needle/check.h"

struct move {
    struct work work;
    struct fuse_channel *channel;
    LIST_ENTRY(move) link;
    struct loop_timer timer;
    uint32_t thread;
    _Atomic uint32_t own_thread; /* that is looking the name up, or 0 */
    bool is_started, holds_lookup;
    struct mount_entry parent;
    fuse_req_t held; /* NULL before it has come, and after its response */
    char name[];
};

static void free_move(struct move *m)
{
    LIST_REMOVE(m, link);
    loop_timer_release(&m->timer);
    free(m);
}

static void respond(struct move *m)
{
    fuse_ino_t node = channel_node(m->channel, m->parent.id);
    const struct fuse_entry_param entry = {
        .ino = node, .generation = node_generation(node, m->parent.generation), .attr = m->parent.attributes};

    if (m->held == NULL)
        return;
    if (m->holds_lookup)
        libfuse.reply_entry(m->held, &entry);
    else
        libfuse.reply_attr(m->held, &m->parent.attributes, 0);
    m->held = NULL;
}

static void on_timeout(void *arg)
{
    struct move *m = arg;

    if (m->is_started)
        respond(m);
    else
        free_move(m);
}

static void look_up(struct work *w)
{
    struct move *m = CONTAINER_OF(w, struct move, work);
    int parent = own_inodes_open(m->channel, m->parent.id, m->parent.generation);
    struct statx ignored;

    if (parent == -1)
        return;
    m->own_thread = (uint32_t)gettid();
    (void)statx(parent, m->name, AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT, 0, &ignored);
    close(parent);
}

static void on_looked_up(struct work *w)
{
    struct move *m = CONTAINER_OF(w, struct move, work);

    m->channel->invalidations--;
    respond(m);
    free_move(m);
}

void moves_add(struct fuse_channel *c, uint32_t thread, uint64_t parent, const char *name)
{
    size_t name_bytes = strlen(name) + 1;
    struct move *m = malloc(sizeof *m + name_bytes);

    if (m == NULL)
        return;
    *m = (struct move){.work = {.run = look_up, .done = on_looked_up}, .channel = c, .thread = thread, .parent = {.id = parent}};
    memcpy(m->name, name, name_bytes);
    LIST_INSERT_HEAD(&c->moves, m, link);
    loop_timer_init(&m->timer, c->loop, on_timeout, m);
    loop_timer_set(&m->timer, OWN_INODES_WAIT_MS);
    channel_drop_attributes(c, parent);
}

bool moves_await_getattr(const struct fuse_channel *c, uint64_t id)
{
    const struct move *m;

    LIST_FOREACH (m, &c->moves, link)
        if (!m->is_started && m->parent.id == id)
            return true;
    return false;
}

bool moves_hold(const struct fuse_request *r, bool is_lookup)
{
    struct move *m;

    LIST_FOREACH (m, &r->channel->moves, link)
        if (!m->is_started && m->parent.id == r->core.entry.id && m->thread == r->core.thread)
            break;
    if (m == NULL)
        return false;
    m->parent = r->core.entry;
    if (!own_inodes_submit(r->channel, &m->work)) {
        free_move(m);
        return false;
    }
    m->is_started = true;
    m->holds_lookup = is_lookup;
    m->held = r->req;
    libfuse.req_interrupt_func(m->held, NULL, NULL); /* `r` is about to be freed */
    loop_timer_set(&m->timer, OWN_INODES_WAIT_MS);
    return true;
}

bool moves_have_thread(const struct fuse_channel *c, uint32_t thread)
{
    const struct move *m;

    LIST_FOREACH (m, &c->moves, link)
        if (thread != 0 && m->own_thread == thread)
            return true;
    return false;
}

void moves_stop(struct fuse_channel *c)
{
    struct move *m;

    LIST_FOREACH (m, &c->moves, link)
        respond(m);
}

void moves_release(struct fuse_channel *c)
{
    for (struct move *m = LIST_FIRST(&c->moves), *next; m != NULL; m = next) {
        next = LIST_NEXT(m, link);
        free_move(m);
    }
}
