/* A write of another client than the writer waits until the writer has left or has proved to be alive. */
#include "gateway/nbd/writers.h"

#include <stdio.h>

#include "needle/err.h"
#include "net/sys/log.h"

/* A writer that is about to end, such as the source of a migration, gets so long before another client is rejected. */
#define GRACE_MS      5000u
#define RESPONSIVE_MS 2500u /* a host that is probed each second is alive if it has been silent for less */
#define REJECTION                                                                                                                  \
    "a second client (%.45s) may only read: a disk has one writer; for a live migration run `dfs nbd migrate` first, and for a "   \
    "cluster file system name the disk in the gateway's -sharedDisks"

/* A connection that has written, and preferably one that is not ending; or NULL.  All of them belong to one client. */
static struct writer *find_writer(const struct writers *set)
{
    struct writer *w, *found = NULL;

    LIST_FOREACH (w, &set->all, entry)
        if (w->state == WRITER_WRITES && (found == NULL || found->is_ending))
            found = w;
    return found;
}

void writer_join(struct writer *w, struct writers *set)
{
    if (set == NULL || set->is_shared)
        return;
    const struct writer *present = find_writer(set);

    w->set = set;
    w->is_successor = set->admits_successor;
    w->cohort = 2 * set->terms + (present == NULL || present->is_ending);
    LIST_INSERT_HEAD(&set->all, w, entry);
}

void writer_leave(struct writer *w)
{
    if (w->set != NULL)
        LIST_REMOVE(w, entry);
    w->set = NULL;
}

static void reject(struct writer *w)
{
    if (w->state == WRITER_REJECTED)
        return;
    w->state = WRITER_REJECTED;
    w->rejected_at_write = w->set->writes;
}

/* The source of a migration may write for the first time after the admission, which must then stay. */
static void begin_term(const struct writer *next)
{
    struct writers *set = next->set;
    struct writer *w;

    LIST_FOREACH (w, &set->all, entry)
        if (w->state == WRITER_WRITES)
            reject(w);
    set->admits_successor &= set->terms == 0 && !next->is_successor;
    set->rejected[0] = '\0';
    set->terms++;
}

/* Whether the writer has shown for GRACE_MS that it is alive.  The close of one that was held up takes a moment to arrive. */
static bool writer_stays(struct writer *contender, uint64_t now_ms)
{
    struct writer *w;
    bool responds = false;

    LIST_FOREACH (w, &contender->set->all, entry)
        if (w->state == WRITER_WRITES && !w->is_ending && w->probe(w) < RESPONSIVE_MS)
            responds = true;
    if (contender->state == WRITER_READS || !responds)
        contender->waits_since_ms = now_ms;
    contender->state = WRITER_WAITS;
    return now_ms >= contender->waits_since_ms + GRACE_MS;
}

static int deny(struct writer *w)
{
    if (w->state != WRITER_REJECTED) {
        log_warning("disk '%s': " REJECTION, w->set->disk, w->address);
        snprintf(w->set->rejected, sizeof w->set->rejected, "%s", w->address);
    }
    reject(w);
    return DFS_EDENIED;
}

/* For a connection that has not written, or has been replaced.  If the writer has gone on after a rejection, the rejected client
 * has outdated caches, and must not write even when the writer has left. */
static int contend(struct writer *w, uint64_t now_ms)
{
    struct writers *set = w->set;
    const struct writer *present = find_writer(set);

    if (present != NULL && present->cohort == w->cohort && strcmp(present->address, w->address) == 0)
        return 0;
    if (w->state == WRITER_REJECTED && w->rejected_at_write != set->writes)
        return deny(w);
    if (present != NULL && !set->admits_successor)
        return w->state == WRITER_REJECTED || writer_stays(w, now_ms) ? deny(w) : DFS_EAGAIN;
    begin_term(w);
    return 0;
}

int writer_admit(struct writer *w, uint64_t now_ms)
{
    if (w->set == NULL)
        return 0;
    int rc = w->state == WRITER_WRITES ? 0 : contend(w, now_ms);

    if (rc == 0) {
        w->state = WRITER_WRITES;
        w->set->writes++;
    }
    return rc;
}

void writers_report(const struct writers *set, struct journal_report *out)
{
    const struct writer *w, *present = find_writer(set);

    out->admits_successor = set->admits_successor;
    snprintf(out->writer, sizeof out->writer, "%s",
             set->is_shared    ? "any client, because the gateway's -sharedDisks names the disk"
             : present != NULL ? present->address
                               : "");
    if (set->rejected[0] != '\0')
        snprintf(out->second_writer, sizeof out->second_writer, REJECTION, set->rejected);
    LIST_FOREACH (w, &set->all, entry)
        if (w->state == WRITER_WAITS)
            snprintf(out->second_writer, sizeof out->second_writer,
                     "a second client (%s) waits until the writer's connection has ended or is found dead", w->address);
}
