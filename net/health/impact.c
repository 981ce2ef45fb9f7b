/* Maps each finding to what it stops. */
#include "net/health/impact.h"

#include "net/health/events.h"

enum impact { ALL_STOPPED, NO_LEADER, UNREADABLE, NO_WRITES, S3_STOPPED, FS_STOPPED, VDISK_STOPPED, FAILURES, IN_DOUBT, HARMLESS };

static const char *const sentences[IN_DOUBT] = {
    [ALL_STOPPED] = "If the masters are really down, nothing new can be stored, and S3, file systems and virtual disks stop.",
    [NO_LEADER] = "Existing blobs can be read, but everything else stops.",
    [UNREADABLE] = "Some data cannot be read.",
    [NO_WRITES] = "New data is rejected.",
    [S3_STOPPED] = "Some S3 requests fail or wait.",
    [FS_STOPPED] = "Some calls of mounts fail or wait.",
    [VDISK_STOPPED] = "Some virtual disks are stalled.",
    [FAILURES] = "Requests to some servers fail.",
};

static enum impact impact_of(const struct finding *f)
{
    if (f->severity == SEVERITY_FINE)
        return f->affects_clients ? IN_DOUBT : HARMLESS;
    if (f->kind == FINDING_NO_MASTER)
        return ALL_STOPPED;
    if (f->kind == FINDING_CERTIFICATE)
        return (f->faults & FAULT_EXPIRED) != 0 ? FAILURES : HARMLESS;
    if (f->kind == FINDING_SECURITY)
        return HARMLESS;
    if (f->severity == SEVERITY_UNREADABLE)
        return UNREADABLE;
    switch (f->kind) {
    case FINDING_NO_LEADER:
        return NO_LEADER;
    case FINDING_NO_WRITES:
        return f->server[0] == '\0' ? NO_WRITES : FAILURES;
    case FINDING_S3_UNSERVED:
    case FINDING_S3_WAITING:
    case FINDING_S3_BINDING:
        return S3_STOPPED;
    case FINDING_FS_UNSERVED:
    case FINDING_FS_WAITING:
        return FS_STOPPED;
    case FINDING_VDISK_WAITING:
    case FINDING_VDISK_LEASE:
        return VDISK_STOPPED;
    case FINDING_FAILING_REQUESTS:
        return FAILURES;
    case FINDING_BROKEN:
    case FINDING_CORRUPT:
    case FINDING_INDEX_FULL:
    case FINDING_UNKNOWN:
    case FINDING_VDISK_REBUILD:
        return IN_DOUBT;
    case FINDING_DIRECTORY_MISSING:
    case FINDING_OTHER:
    case FINDING_UNREACHABLE:
        return f->event != 0 ? HARMLESS : IN_DOUBT; /* the rest of its event tells */
    default:
        return HARMLESS;
    }
}

const char *findings_impact(const struct findings *all, const struct finding *cause, char out[FINDING_TEXT_MAX])
{
    bool has[HARMLESS + 1] = {false}, is_all_harmless = all->left_out == 0;

    out[0] = '\0';
    if (cause->severity == SEVERITY_FINE)
        return out;
    for (const struct finding *f = all->list; f < all->list + all->count; f++) {
        is_all_harmless &= impact_of(f) == HARMLESS;
        has[impact_of(f)] |= f == cause || findings_cause_of(all, f) == cause;
    }
    for (enum impact i = 0; i < IN_DOUBT; i++)
        if (has[i])
            finding_say(out, "%s", sentences[i]);
    if (is_all_harmless)
        finding_say(out, "All data can still be read, and new data is accepted.");
    return out;
}
