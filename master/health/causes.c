/* The links that events.h cannot derive from the kinds of two findings. */
#include "master/health/causes.h"

#include <string.h>

#include "master/health/space_shortage.h"
#include "net/health/events.h"

static bool has_left_replicas_stale(const struct findings *all, const struct finding *cause)
{
    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        if (f->kind == FINDING_STALE && strcmp(f->server, cause->server) == 0 && finding_explains(cause, f))
            return true;
    return false;
}

/* A full disk or an expired certificate takes replicas out of service only once they have missed writes. */
static void claim_stale_replicas(struct findings *all)
{
    for (struct finding *f = all->list; f < all->list + all->count; f++)
        if ((f->kind == FINDING_DISK_FULL || (f->faults & FAULT_EXPIRED) != 0) && has_left_replicas_stale(all, f))
            f->faults |= FAULT_REPLICAS;
}

static struct finding *find_stopped(struct findings *all, enum finding_kind kind)
{
    for (struct finding *f = all->list; f < all->list + all->count; f++)
        if (f->kind == kind && f->affects_clients)
            return f;
    return NULL;
}

static void fold_stopped_gateways(struct findings *all)
{
    struct finding *s3 = find_stopped(all, FINDING_S3_UNSERVED), *fs = find_stopped(all, FINDING_FS_UNSERVED);

    if (s3 == NULL || fs == NULL)
        return;
    finding_say(s3->what, "No gateway serves the file systems either.");
    findings_fold(all, s3, fs);
}

void causes_claim_findings(const struct cluster_check *check)
{
    claim_stale_replicas(check->out);
    fold_stopped_gateways(check->out);
    space_shortage_fold(check);
}

static bool has_competing_advice(const struct finding *cause, const struct finding *f)
{
    if (cause->kind == FINDING_DISK_FAILED)
        return f->kind == FINDING_MASTERS || f->kind == FINDING_READ_ONLY || f->kind == FINDING_CORRUPT;
    if (cause->kind == FINDING_CERTIFICATE) /* a write to that host may also have failed for another reason */
        return f->kind != FINDING_DEGRADED && !finding_quotes_errors(f);
    return false;
}

void causes_reword_findings(struct findings *all)
{
    for (struct finding *f = all->list; f < all->list + all->count; f++) {
        const struct finding *cause = findings_cause_of(all, f);

        if (cause != NULL && has_competing_advice(cause, f))
            f->advice[0] = '\0';
    }
}
