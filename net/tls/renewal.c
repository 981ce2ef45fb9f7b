/* Polls the files of each TLS context.  stat() follows links, so this also sees Kubernetes replace a secret's directory, and it
 * works on network file systems, where inotify does not.
 *
 * A certificate, its key and the CA are written one after the other.  They are loaded when they have not changed for one period,
 * and only if they fit together; until then the old context serves.  The thread is never joined, because a disk may hang. */
#include "net/tls/renewal.h"

#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"
#include "net/tls/context.h"
#include "net/tls/setup.h"

#define PERIOD_MS 1000u

/* Values of tls_plan_etag(). */
struct watch {
    uint64_t seen;     /* in the last period */
    uint64_t reported; /* of files whose failure is in the log */
};

/* A failure is retried in every period: a certificate that is not valid yet becomes so without a change on disk. */
static void renew(enum tls_use use, struct watch *w)
{
    struct tls_context *old = tls_context_get(use);
    uint64_t etag = tls_plan_etag(&old->plan);

    if (etag != old->etag && etag == w->seen) {
        struct tls_context *next = tls_context_new(&old->plan, old);

        if (next != NULL) {
            tls_context_replace(use, old, next);
            log_info("%s: reloaded the TLS files, which have changed on disk", old->plan.cert->name);
        } else if (w->reported != etag) {
            w->reported = etag;
            log_warning("the TLS files have changed on disk, but the old ones stay in use: %s", tls_error_text());
        }
    }
    w->seen = etag;
    tls_context_put(old);
}

static void *watch_files(void *unused)
{
    struct watch watches[TLS_USES] = {0};

    (void)unused;
    pthread_setname_np(pthread_self(), "dfs-tls-files");
    for (;;) {
        clock_sleep_ms(PERIOD_MS);
        for (enum tls_use use = 0; use < TLS_USES; use++)
            if (tls_is_on(use))
                renew(use, &watches[use]);
    }
    return NULL;
}

int tls_renewal_start(void)
{
    bool any_on = false;
    pthread_t thread;

    for (enum tls_use use = 0; use < TLS_USES; use++)
        any_on |= tls_is_on(use);
    if (!any_on)
        return 0;
    int rc = thread_start(&thread, watch_files, NULL);
    if (rc == 0)
        pthread_detach(thread);
    return rc;
}
