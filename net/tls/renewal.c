/* A certificate, its key and the CA are written one after the other.  They are loaded when they have not changed for one period,
 * and only if they fit together; until then the old context serves. */
#include "net/tls/renewal.h"

#include "net/sys/log.h"
#include "net/tls/context.h"
#include "net/tls/setup.h"

/* A failure is retried at every call: a certificate that is not valid yet becomes so without a change on disk. */
static bool renew(enum tls_use use, uint64_t *seen)
{
    struct tls_context *old = tls_context_get(use);
    uint64_t etag = tls_plan_etag(&old->plan);
    bool is_due = etag != old->etag && etag == *seen;
    struct tls_context *next = is_due ? tls_context_new(&old->plan, old) : NULL;

    if (next != NULL) {
        tls_context_replace(use, old, next);
        log_info("%s: reloaded the TLS files, which have changed on disk", old->plan.cert->name);
    }
    *seen = etag;
    tls_context_put(old);
    return !is_due || next != NULL;
}

const char *tls_renew(struct tls_renewal *r)
{
    bool has_failed = false;

    for (enum tls_use use = 0; use < TLS_USES; use++)
        has_failed |= tls_is_on(use) && !renew(use, &r->seen[use]);
    return has_failed ? tls_error_text() : NULL;
}
