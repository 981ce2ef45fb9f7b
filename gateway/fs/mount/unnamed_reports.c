/* One report is under way at a time, so that a close never overtakes its open.  One that fails is not repeated: an
 * open file is renewed later, and a closed one expires. */
#include "gateway/fs/mount/unnamed_reports.h"

#include <stdlib.h>

#include "gateway/fs/mount/vnodes.h"

#define RENEWAL_MS (FS_UNNAMED_EXPIRY_MS / 4)

static void on_reported(struct operation *op, const struct outcome *)
{
    struct unnamed_reports *u = &op->mount->unnamed;

    operation_free(op);
    u->count -= u->sending;
    memmove(u->ids, u->ids + u->sending, u->count * sizeof *u->ids);
    u->reported += u->sending;
    u->sending = 0;
    if (u->count > 0)
        loop_timer_set(&u->timer, 0);
    operations_resume(&u->waiters, u->reported);
}

static void send_report(void *arg)
{
    struct mount *m = arg;
    struct unnamed_reports *u = &m->unnamed;
    uint64_t opened[FS_POLL_UNNAMED_MAX], closed[FS_POLL_UNNAMED_MAX];
    Fs__Poll *poll = FS_MESSAGE(Poll, poll, .unnamed_inodes = opened, .closed_inodes = closed);

    if (u->sending > 0 || u->count == 0)
        return;
    struct operation *op = operation_new(m, NULL, sizeof *op);

    if (op == NULL) /* the next tick tries again */
        return;
    u->sending = (uint32_t)min_u64(u->count, FS_POLL_UNNAMED_MAX);
    for (uint32_t i = 0; i < u->sending; i++) {
        const struct vnode *v = vnode_find(m, u->ids[i]);

        if (v != NULL && v->file != NULL && v->file->may_be_unnamed)
            opened[poll->n_unnamed_inodes++] = u->ids[i];
        else
            closed[poll->n_closed_inodes++] = u->ids[i];
    }
    operation_call(op, FS_CALL(POLL, poll, poll), on_reported);
}

void unnamed_reports_tick(struct mount *m)
{
    struct unnamed_reports *u = &m->unnamed;
    bool has_new_session = u->feed_id != m->feed_id || u->client != m->client;
    bool is_due = u->count == 0 && mount_now_ms(m) - u->renewed_ms >= RENEWAL_MS;
    struct open_file *f;

    if (has_new_session || is_due) {
        u->feed_id = m->feed_id;
        u->client = m->client;
        u->renewed_ms = mount_now_ms(m);
        LIST_FOREACH (f, &m->files, link)
            if (f->may_be_unnamed)
                vnode_report_unnamed(m, f->vnode);
    }
    send_report(m);
}

void unnamed_reports_init(struct mount *m)
{
    TAILQ_INIT(&m->unnamed.waiters);
    loop_timer_init(&m->unnamed.timer, m->loop, send_report, m);
}

void unnamed_reports_release(struct mount *m)
{
    loop_timer_release(&m->unnamed.timer);
    free(m->unnamed.ids);
}
