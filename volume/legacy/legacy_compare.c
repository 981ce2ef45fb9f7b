/* Compares all members at once, and accesses the local replica through the same calls as the others. Comparing pairs would be
 * wrong: SeaweedFS gives a repaired file a new timestamp, with which an old version would win against the third member. */
#include "volume/legacy/legacy_compare.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "volume/base/budget.h"
#include "volume/base/node.h"
#include "volume/base/stamps.h"
#include "volume/legacy/legacy_replica.h"

#define CLOCKS_APART_NS_MAX 1000000000u
#define CALL_COST_BYTES 4096u

struct member {
    const struct peer *peer; /* NULL: this server */
    struct legacy_replica replica;
    size_t next;                  /* index of its next entry */
    const struct legacy_row *row; /* its entry for the current key, or NULL */
    struct legacy_meta meta;
};

struct comparison {
    const struct legacy_deps *deps;
    struct volume_info info;
    struct addr self;
    uint64_t quiet_ns; /* later versions may still be in flight to some member */
    uint64_t key;
    struct legacy_outcome *out;
    struct legacy_memory *before, after;
    uint32_t next_recheck;
    bool may_pass; /* a failure occurred that may be transient */
    struct member members[SET_MEMBERS_MAX + 1], *end;
};

static const char *url_of(const struct comparison *k, const struct member *m)
{
    return m->peer != NULL ? m->peer->at.url : k->deps->node->self_url;
}

static int failed_at(struct comparison *k, const struct member *m, int rc)
{
    snprintf(k->out->why, sizeof k->out->why, "%.100s: %s", url_of(k, m),
             m->replica.why[0] != '\0' ? m->replica.why : dfs_err_text(rc));
    return rc;
}

static void leave(struct comparison *k, const struct member *m, const char *why)
{
    if (k->out->left++ == 0)
        snprintf(k->out->why, sizeof k->out->why, "needle %" PRIx64 " on %.100s: %.256s", k->key, url_of(k, m), why);
}

/* A rejection affects only one file, but an unresponsive server or a vacuum ends the comparison. */
static int call_failed(struct comparison *k, struct member *m, int rc)
{
    struct legacy_status now;
    if (rc == DFS_EUNAVAILABLE || rc == DFS_ETIMEOUT || rc == DFS_ECANCELLED)
        return failed_at(k, m, rc);
    if (legacy_replica_status(&m->replica, &now) != 0 || now.revision != m->replica.status.revision)
        return failed_at(k, m, DFS_ESTALE);
    k->may_pass = true;
    if (rc == DFS_ESTALE && m->replica.why[0] == '\0') /* a client has changed it */
        k->out->young++;
    else
        leave(k, m, m->replica.why[0] != '\0' ? m->replica.why : dfs_err_text(rc));
    return 0;
}

/* ---- which version wins ---- */

/* SeaweedFS forgets an empty file when it opens a volume, and stores a delete that arrives through a tail as an empty file. */
static bool is_live(const struct member *m)
{
    return m->row != NULL && m->row->size > 0;
}

static bool same_content(const struct legacy_meta *a, const struct legacy_meta *b)
{
    return a->crc == b->crc && a->cookie == b->cookie;
}

/* Different sizes alone do not prove a missed write: SeaweedFS compresses text, so one upload may be stored in two ways. */
static bool rows_agree(const struct member *a, const struct member *b)
{
    if (!is_live(a) || !is_live(b))
        return is_live(a) == is_live(b);
    bool written_once = a->row->count == 1 && a->replica.status.revision == 0 && b->replica.status.revision == 0;
    return a->row->count == b->row->count && (written_once || a->row->size == b->row->size);
}

static bool versions_agree(const struct member *a, const struct member *b)
{
    return is_live(a) && is_live(b) ? same_content(&a->meta, &b->meta) : is_live(a) == is_live(b);
}

static bool all_agree(const struct comparison *k, bool (*agree)(const struct member *a, const struct member *b))
{
    for (const struct member *m = k->members + 1; m < k->end; m++)
        if (!agree(k->members, m))
            return false;
    return true;
}

static bool remembers_deletes_since(const struct member *m, uint64_t time_ns)
{
    if (m->peer != NULL && m->peer->is_legacy)
        return m->replica.status.revision == 0;
    return m->replica.status.forgot_ns == 0 ? m->replica.status.revision == 0
                                            : m->replica.status.forgot_ns + CLOCKS_APART_NS_MAX < time_ns;
}

/* Returns why the latest version must not replace that of m, or NULL. */
static const char *objection(const struct member *latest, const struct member *m)
{
    if (m->row != NULL && latest->meta.time_ns == m->meta.time_ns)
        return "the versions have the same timestamp, so the later one is unknown";
    if (!is_live(latest))
        return latest->row->size == 0 ? "another replica has an empty file under this key" : NULL;
    if (m->row == NULL) /* the modification time is the one that no repair has changed */
        return remembers_deletes_since(m, min_u64(latest->meta.time_ns, latest->meta.modified_s * 1000000000))
                   ? NULL : "it is missing, and may have been deleted before a vacuum";
    if (!is_live(m))
        return "it is deleted, and another replica has a later version";
    if (m->meta.cookie != latest->meta.cookie || m->meta.modified_s > latest->meta.modified_s)
        return "another replica stored its version later, but with a different cookie or an earlier modification time";
    return NULL;
}

static bool is_undisputed(struct comparison *k, const struct member *latest)
{
    for (const struct member *m = k->members; m < k->end; m++) {
        const char *why = versions_agree(latest, m) ? NULL : objection(latest, m);
        if (why != NULL) {
            leave(k, m, why);
            return false;
        }
    }
    return true;
}

/* ---- repair ---- */

/* DFS_ESTALE if the file was written or deleted since the index was read, or a vacuum has moved the records. */
static int check_unchanged(const struct comparison *k, struct member *m)
{
    struct legacy_status status;
    struct legacy_meta now;
    int rc = legacy_replica_status(&m->replica, &status);
    if (rc != 0 || status.revision != m->replica.status.revision)
        return rc != 0 ? rc : DFS_ESTALE;
    rc = legacy_replica_live(&m->replica, k->key, &now);
    if (rc == DFS_ENOTFOUND) {
        m->replica.why[0] = '\0';
        return is_live(m) ? DFS_ESTALE : 0;
    }
    return rc != 0 || (is_live(m) && same_content(&now, &m->meta)) ? rc : DFS_ESTALE;
}

struct repairing {
    struct comparison *k;
    struct member *source, *target;
    struct member *asked; /* the member that was called last */
};

/* An empty record deletes. */
static int put_version(void *arg, struct bytes record)
{
    struct repairing *d = arg;
    int rc = budget_spend(d->k->deps->budget, d->k->info.location_index, BUDGET_REPAIR, record.n);
    if (rc == 0)
        rc = check_unchanged(d->k, d->source);
    if (rc != 0)
        return rc;
    d->asked = d->target;
    rc = check_unchanged(d->k, d->target);
    if (rc != 0)
        return rc;
    struct legacy_replica *to = &d->target->replica;
    return record.n > 0 ? legacy_replica_write(to, record) : legacy_replica_delete(to, d->k->key, d->target->meta.cookie);
}

static void add_recheck(struct comparison *k, uint64_t key, const struct peer *source)
{
    struct legacy_memory *a = &k->after;
    if (a->recheck_count == 0 || a->rechecks[a->recheck_count - 1].key != key)
        a->rechecks[a->recheck_count++] = (struct legacy_recheck){key, source};
}

static int spread(struct comparison *k, struct member *source)
{
    for (struct member *m = k->members; m < k->end; m++) {
        struct repairing d = {k, source, m, source};
        if (versions_agree(source, m))
            continue;
        int rc =
            is_live(source) ? legacy_replica_read(&source->replica, source->row, put_version, &d) : put_version(&d, BYTES_NONE);
        if (rc == 0 || rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE)
            add_recheck(k, k->key, source->peer);
        if (rc != 0)
            return call_failed(k, d.asked, rc);
        k->out->repaired++;
    }
    return 0;
}

/* ---- one file ---- */

/* Returns the member from which the last comparison repaired this file, or NULL. */
static struct member *take_recheck(struct comparison *k)
{
    while (k->next_recheck < k->before->recheck_count && k->before->rechecks[k->next_recheck].key <= k->key) {
        const struct legacy_recheck *d = &k->before->rechecks[k->next_recheck++];
        for (struct member *m = k->members; m < k->end && d->key == k->key; m++)
            if (m->peer == d->source && m->row != NULL && m->row->size != 0)
                return m;
    }
    return NULL;
}

static int settle_needle(struct comparison *k, struct member *trusted)
{
    struct member *latest = NULL;
    for (struct member *m = k->members; m < k->end; m++) {
        m->meta = (struct legacy_meta){0};
        m->replica.why[0] = '\0';
        int rc = m->row != NULL && m->row->pos != 0 ? legacy_replica_meta(&m->replica, m->row, &m->meta) : 0;
        if (rc != 0)
            return call_failed(k, m, rc);
        if (m->row != NULL && (latest == NULL || m->meta.time_ns > latest->meta.time_ns))
            latest = m;
    }
    if (latest == NULL || all_agree(k, versions_agree) || latest->meta.has_ttl) /* a new timestamp would extend its life */
        return 0;
    if (latest->meta.time_ns >= k->quiet_ns) {
        k->out->young++;
        return 0;
    }
    return trusted != NULL ? spread(k, trusted) : is_undisputed(k, latest) ? spread(k, latest) : 0;
}

static int compare_needle(struct comparison *k)
{
    struct member *trusted = take_recheck(k);
    uint32_t open = k->out->young + k->out->left;
    if (k->key == 0 || (trusted == NULL && all_agree(k, rows_agree)))
        return 0;
    if (trusted == NULL && k->after.recheck_count + k->before->recheck_count - k->next_recheck >= LEGACY_RECHECKS_MAX) {
        k->out->again = true;
        return 0;
    }
    int rc = budget_spend(k->deps->budget, k->info.location_index, BUDGET_REPAIR, CALL_COST_BYTES);
    if (rc == 0)
        rc = settle_needle(k, trusted);
    if (trusted != NULL && (rc != 0 || k->out->young + k->out->left > open))
        add_recheck(k, k->key, trusted->peer);
    return rc;
}

/* ---- one volume ---- */

/* Advances to the smallest remaining key of any member. */
static bool next_key(struct comparison *k)
{
    bool found = false;
    k->key = UINT64_MAX;
    for (struct member *m = k->members; m < k->end; m++)
        if (m->next < m->replica.row_count) {
            k->key = min_u64(k->key, m->replica.rows[m->next].key);
            found = true;
        }
    for (struct member *m = k->members; m < k->end; m++)
        m->row = m->next < m->replica.row_count && m->replica.rows[m->next].key == k->key ? &m->replica.rows[m->next++] : NULL;
    return found;
}

static int compare_rows(struct comparison *k)
{
    int rc = 0;
    k->after.rechecks = calloc(LEGACY_RECHECKS_MAX, sizeof *k->after.rechecks);
    if (k->after.rechecks == NULL)
        return DFS_ENOMEM;
    while (rc == 0 && next_key(k))
        rc = compare_needle(k);
    for (uint32_t i = k->next_recheck; rc != 0 && i < k->before->recheck_count; i++)
        add_recheck(k, k->before->rechecks[i].key, k->before->rechecks[i].source);
    k->out->compared = true;
    k->out->again |= k->after.recheck_count > 0;
    if (k->after.recheck_count == 0)
        legacy_memory_release(&k->after);
    if (rc != 0 || k->may_pass || k->out->again || k->out->young > 0)
        k->after.lengths = 0;
    legacy_memory_release(k->before);
    *k->before = k->after;
    return rc;
}

static int add_length(struct comparison *k, struct member *m)
{
    int rc = legacy_replica_status(&m->replica, &m->replica.status);
    k->after.lengths =
        rand_mix64(k->after.lengths ^ m->replica.status.idx_bytes) + m->replica.status.dat_bytes + m->replica.status.revision;
    return rc;
}

static int load(struct comparison *k, struct member *m)
{
    uint64_t asked_ns = clock_wall_ns(), now_ns = 0;
    int rc = legacy_replica_clock(&m->replica, &now_ns);
    if (rc == 0 && (now_ns + CLOCKS_APART_NS_MAX < asked_ns || now_ns > clock_wall_ns() + CLOCKS_APART_NS_MAX)) {
        snprintf(m->replica.why, sizeof m->replica.why, "its clock differs from this server's by more than a second");
        return DFS_ESTALE;
    }
    if (rc == 0)
        rc = legacy_replica_load(&m->replica);
    k->out->rows += m->replica.status.idx_bytes / IDX_ROW_BYTES_4;
    return rc == 0 && m->replica.status.version != k->info.version ? DFS_EVERSION : rc;
}

static int each_member(struct comparison *k, int (*fn)(struct comparison *k, struct member *m))
{
    for (struct member *m = k->members; m < k->end; m++) {
        int rc = fn(k, m);
        if (rc != 0)
            return failed_at(k, m, rc);
    }
    return 0;
}

static void list_members(struct comparison *k, const struct set_view *set)
{
    const struct volume_options *o = &k->deps->node->o;
    k->self = k->deps->node->self_addr;
    k->self.grpc_port = o->port_grpc;
    if (!addr_text_is_any(o->ip_bind_cluster))
        snprintf(k->self.host, sizeof k->self.host, "%s", o->ip_bind_cluster);
    snprintf(k->self.name, sizeof k->self.name, "%s", o->ip);
    k->end = k->members;
    for (uint32_t i = 0; i <= set->count; i++) {
        const struct peer *peer = i < set->count ? set->peers[i] : NULL;
        const struct addr *at = peer != NULL ? &peer->at.addr : &k->self;
        *k->end++ = (struct member){.peer = peer, .replica = {.caller = k->deps->caller, .at = at, .volume_id = k->info.id}};
    }
}

int legacy_compare(const struct legacy_deps *deps, uint32_t volume_id, const struct set_view *set, struct legacy_memory *memory,
                   struct legacy_outcome *out)
{
    struct comparison k = {.deps = deps, .out = out, .before = memory};
    *out = (struct legacy_outcome){0};
    if (!store_volume_info(deps->store, volume_id, &k.info))
        return DFS_ENOVOLUME;
    k.quiet_ns = min_u64(clock_wall_ns(), stamps_oldest(deps->stamps, volume_id)) - LEGACY_QUIET_MS * 1000000ull;
    list_members(&k, set);
    int rc = each_member(&k, add_length);
    if (rc != 0 || clock_mono_ms() < memory->rests_until_ms || k.after.lengths == memory->lengths)
        return rc;
    rc = each_member(&k, load);
    if (rc == 0)
        rc = compare_rows(&k);
    for (struct member *m = k.members; m < k.end; m++)
        legacy_replica_release(&m->replica);
    return rc;
}

void legacy_memory_release(struct legacy_memory *memory)
{
    free(memory->rechecks);
    memory->rechecks = NULL;
    memory->recheck_count = 0;
}
