/* Finds the cause of each finding from its kind, its place and its time. */
#include "net/health/events.h"

#include <stdio.h>
#include <string.h>

/* A consequence may be noticed this long before its cause. */
#define EARLIER_S 60u

/* What holds for every finding of a kind.  The checks add what they know of a single one. */
static const struct {
    unsigned faults;
    unsigned follows_there;    /* if the finding has a place */
    unsigned follows_anywhere; /* if it is a problem of the whole cluster */
} rules[FINDING_KINDS] = {
    [FINDING_DOMAIN_DOWN] = {.faults = FAULT_DOWN | FAULT_DOMAIN},
    [FINDING_SERVER_DOWN] = {.faults = FAULT_DOWN},
    [FINDING_UNREACHABLE] = {.follows_there = FAULT_DOWN | FAULT_CLOCK | FAULT_NODE},
    [FINDING_DISK_FAILED] = {.faults = FAULT_DISK | FAULT_REPLICAS},
    [FINDING_DIRECTORY_MISSING] = {.faults = FAULT_DISK | FAULT_REPLICAS},
    [FINDING_BROKEN] = {.faults = FAULT_REPLICAS},
    [FINDING_UNREADABLE] = {.follows_anywhere = FAULT_REPLICAS},
    [FINDING_STALE] = {.follows_there = FAULT_EXCLUDED | FAULT_DISK | FAULT_FULL | FAULT_NODE},
    [FINDING_UNDER_REPLICATED] = {.follows_anywhere = FAULT_REPLICAS},
    [FINDING_FEW_SHARDS] = {.follows_anywhere = FAULT_DOWN | FAULT_DISK},
    [FINDING_DEGRADED] = {.follows_anywhere = FAULT_REPLICAS},
    [FINDING_DISK_FULL] = {.faults = FAULT_FULL},
    [FINDING_READ_ONLY] = {.follows_there = FAULT_DISK | FAULT_FULL},
    [FINDING_NO_WRITES] = {.follows_there = FAULT_CLOCK | FAULT_NODE,
                           .follows_anywhere = FAULT_DOWN | FAULT_REPLICAS | FAULT_FULL | FAULT_NODE},
    [FINDING_VDISK_WAITING] = {.follows_anywhere = FAULT_REPLICAS | FAULT_FULL | FAULT_NODE},
    [FINDING_VDISK_LEASE] = {.follows_there = FAULT_DOWN | FAULT_NODE},
    [FINDING_S3_UNSERVED] = {.follows_there = FAULT_NODE},
    [FINDING_S3_WAITING] = {.follows_anywhere = FAULT_REPLICAS | FAULT_FULL | FAULT_NODE},
    [FINDING_FS_UNSERVED] = {.follows_there = FAULT_NODE},
    [FINDING_FS_WAITING] = {.follows_anywhere = FAULT_REPLICAS | FAULT_FULL | FAULT_NODE},
    [FINDING_MASTERS] = {.follows_there = FAULT_NODE},
    [FINDING_SLOW] = {.faults = FAULT_SLOW, .follows_there = FAULT_NODE},
    [FINDING_FAILING_REQUESTS] = {.follows_there = FAULT_EXCLUDED | FAULT_DISK | FAULT_FULL | FAULT_NODE},
};

void finding_follows_server(struct finding *f, unsigned faults, const char *address)
{
    f->follows = faults;
    snprintf(f->origin, sizeof f->origin, "%s", address);
}

void finding_follows_host(struct finding *f, unsigned faults, const char *address)
{
    struct addr at;

    if (addr_parse(bytes_str(address), &at) == 0)
        finding_follows_server(f, faults, at.host);
}

const char *finding_place(const struct finding *f)
{
    return f->origin[0] != '\0' ? f->origin : f->server;
}

static bool is_within(const char *address, const char *place)
{
    struct addr at;

    if (place[0] == '\0' || strcmp(address, place) == 0)
        return true;
    return addr_parse(bytes_str(address), &at) == 0 && strcmp(at.host, place) == 0;
}

static unsigned faults_followed_by(const struct finding *f)
{
    if (finding_place(f)[0] != '\0')
        return f->follows | rules[f->kind].follows_there;
    if (f->severity != SEVERITY_FINE)
        return f->follows | rules[f->kind].follows_anywhere;
    return f->follows;
}

bool finding_can_follow(const struct finding *f, unsigned faults)
{
    return (faults_followed_by(f) & faults) != 0;
}

bool finding_quotes_errors(const struct finding *f)
{
    return f->kind == FINDING_FAILING_REQUESTS || f->kind == FINDING_VDISK_WAITING || f->kind == FINDING_S3_WAITING ||
           f->kind == FINDING_FS_WAITING;
}

/* Whether the finding quotes the error of a write, and that blames a replica on the host of `address`, as "[host:port]". */
static bool blames_replica_on(const struct finding *f, const char *address)
{
    const char *colon = strrchr(address, ':');
    char start[sizeof f->server + 2];

    if (!finding_quotes_errors(f) || colon == NULL)
        return false;
    snprintf(start, sizeof start, "[%.*s:", (int)(colon - address), address);
    return strstr(f->what, start) != NULL;
}

/* No new connection to any server of that host works, although those that are open do. */
static bool is_cut_off_by_certificate(const struct finding *cause, const struct finding *f)
{
    bool has_missed_writes = f->kind == FINDING_STALE && f->advice[0] == '\0'; /* and has not lost them on its disk */
    bool is_outage = f->is_faulty_node || f->kind == FINDING_SERVER_DOWN || f->kind == FINDING_UNREACHABLE ||
                     f->kind == FINDING_MASTERS || has_missed_writes;
    struct addr at;

    if ((cause->faults & FAULT_EXPIRED) == 0 || cause->severity < f->severity || cause->since_s > f->since_s + EARLIER_S)
        return false;
    if (blames_replica_on(f, cause->server))
        return true;
    if (!is_outage || finding_place(f)[0] == '\0' || addr_parse(bytes_str(cause->server), &at) != 0)
        return false;
    return is_within(finding_place(f), at.host);
}

bool finding_explains(const struct finding *cause, const struct finding *f)
{
    unsigned faults = (cause->faults | rules[cause->kind].faults) & faults_followed_by(f);
    /* A rack is lost only with its last server, and includes those that went down long before.  Likewise a verdict may come long
     * after the first complaints about its node. */
    bool may_be_late = (faults & FAULT_DOMAIN) != 0 || ((faults & FAULT_NODE) != 0 && finding_place(f)[0] != '\0');
    bool is_too_late = cause->since_s > f->since_s + EARLIER_S && !may_be_late;

    if (is_cut_off_by_certificate(cause, f))
        return true;
    if (cause == f || faults == 0)
        return false;
    if (cause->severity == SEVERITY_FINE || cause->severity < f->severity || is_too_late)
        return false;
    return finding_place(cause)[0] != '\0' && is_within(finding_place(cause), finding_place(f));
}

/* Returns the root of the only event that explains finding i, or else i. */
static uint32_t find_root(const struct findings *all, const uint32_t *roots, uint32_t i)
{
    uint32_t root = i;

    for (uint32_t k = 0; k < all->count; k++) {
        if (roots[k] == i || !finding_explains(&all->list[k], &all->list[i]))
            continue;
        if (root != i && root != roots[k])
            return i;
        root = roots[k];
    }
    return root;
}

static void move_event(const struct findings *all, uint32_t *roots, uint32_t from, uint32_t to)
{
    for (uint32_t k = 0; k < all->count; k++)
        if (roots[k] == from)
            roots[k] = to;
}

/* Moves each event that another one explains into that one.  Returns whether any has moved. */
static bool merge_events(const struct findings *all, uint32_t *roots)
{
    bool has_merged = false;

    for (uint32_t i = 0; i < all->count; i++) {
        if (roots[i] != i)
            continue;
        uint32_t root = find_root(all, roots, i);

        move_event(all, roots, i, root);
        has_merged |= root != i;
    }
    return has_merged;
}

/* Sets for each finding the index of the cause of its event. */
static void read_roots(const struct findings *all, uint32_t *roots)
{
    for (uint32_t i = 0; i < all->count; i++) {
        const struct finding *cause = findings_cause_of(all, &all->list[i]);

        roots[i] = cause != NULL ? (uint32_t)(cause - all->list) : i;
    }
}

static void write_roots(struct findings *all, const uint32_t *roots)
{
    for (uint32_t i = 0; i < all->count; i++)
        all->list[i].event = 0;
    for (uint32_t i = 0; i < all->count; i++) {
        all->list[i].is_consequence = roots[i] != i;
        if (roots[i] == i)
            continue;
        all->list[i].event = roots[i] + 1;
        all->list[roots[i]].event = roots[i] + 1;
    }
}

void findings_fold(struct findings *all, const struct finding *cause, const struct finding *f)
{
    uint32_t roots[FINDINGS_MAX] = {0};

    read_roots(all, roots);
    move_event(all, roots, roots[f - all->list], roots[cause - all->list]);
    write_roots(all, roots);
}

/* The servers of a host share its certificate files, and each reports them. */
static bool is_same_certificate(const struct finding *a, const struct finding *b)
{
    struct addr at;

    if (a->kind != FINDING_CERTIFICATE || b->kind != FINDING_CERTIFICATE || ((a->faults ^ b->faults) & FAULT_EXPIRED) != 0)
        return false;
    return addr_parse(bytes_str(a->server), &at) == 0 && is_within(b->server, at.host);
}

void findings_group(struct findings *all)
{
    uint32_t roots[FINDINGS_MAX] = {0};

    read_roots(all, roots);
    for (uint32_t i = 0; i < all->count; i++)
        for (uint32_t k = 0; k < i; k++)
            if (is_same_certificate(&all->list[k], &all->list[i]))
                move_event(all, roots, roots[i], roots[k]);
    while (merge_events(all, roots))
        continue;
    write_roots(all, roots);
}

const struct finding *findings_cause_of(const struct findings *all, const struct finding *f)
{
    if (!f->is_consequence || f->event == 0)
        return NULL;
    for (const struct finding *cause = all->list; cause < all->list + all->count; cause++)
        if (cause->event == f->event && !cause->is_consequence)
            return cause;
    return NULL;
}
