/* A session is looked up at the write, because its thread may have been killed by the time of an unlock. */
#include "gateway/fs/mount/writers.h"

void writers_note(const struct mount *m, struct open_file *f, uint32_t thread)
{
    struct file_writers *w = &f->writers;
    uint32_t session = 0;

    if (TAILQ_EMPTY(&f->batches) || w->has_unknown)
        return;
    if (m->options.callers != NULL)
        session = m->options.callers->session_of(thread);
    for (uint32_t i = 0; i < w->count; i++) {
        if (w->list[i].session == session) {
            w->list[i].thread = thread;
            return;
        }
    }
    if (session == 0 || w->count == FILE_WRITERS_MAX)
        w->has_unknown = true;
    else
        w->list[w->count++] = (struct file_writer){.thread = thread, .session = session};
}

/* A thread that has ended is judged by its session alone. */
static bool may_belong_to(const struct mount_callers *callers, const struct file_writer *w, uint32_t session)
{
    if (w->session == session)
        return true;
    return callers->session_of(w->thread) != 0 && callers->may_descend_from(w->thread, session);
}

bool writers_may_include(const struct mount *m, const struct open_file *f, uint32_t session)
{
    const struct file_writers *w = &f->writers;

    if (session == 0 || w->has_unknown)
        return true;
    for (uint32_t i = 0; i < w->count; i++)
        if (may_belong_to(m->options.callers, &w->list[i], session))
            return true;
    return false;
}
