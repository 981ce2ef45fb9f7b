/* Compares the index entries of two replicas page by page, and transfers the versions that win. */
#include "volume/repair/merge_walk.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/trash/trash.h"
#include "volume/repair/pull.h"

/* The limit on the records of one Take call, unless a single record is larger. */
#define TAKE_BYTES        (4u << 20)
/* Fewer variants than this come from retried writes, and are simply copied. */
#define VARIANTS_MAX          64u
#define VARIANT_BYTES_MAX     (256u << 20)
/* These limit the search for a file that both replicas have. */
#define PROBE_ROWS            32u
#define PROBE_PAGES           8u

struct merge_walk {
    struct pair *pair;
    struct verdict_rules *rules;
    struct entry_walk walk;
    uint32_t count; /* entries in this page */
    struct replica_entry mine[WIRE_ROWS_MAX], theirs[WIRE_ROWS_MAX], chosen[WIRE_ROWS_MAX];
    uint64_t keys[WIRE_ROWS_MAX];
    struct version_list past; /* the local history of the keys whose verdicts depend on it */
};

static int after_reading(struct pair *p, struct entry_page *page, int rc)
{
    if (rc != 0)
        return pair_fail(p, dfs_err_retryable(rc) ? DFS_EAGAIN : DFS_EIO, "cannot read this replica: %s", dfs_err_text(rc));
    return pair_pace(p, repair_count_read(p->repairer, page));
}

/* ---- a page with the entries of both replicas ---- */

static enum verdict verdict_if(const struct merge_walk *s, uint32_t i, bool succeeds)
{
    struct verdict_rules rules = *s->rules;

    rules.succeeds = succeeds;
    return verdict_of(&rules, &s->mine[i], &s->theirs[i]);
}

static enum verdict verdict_at(const struct merge_walk *s, uint32_t i)
{
    struct version_list past = version_list_of_key(&s->past, s->mine[i].key);
    bool succeeds = false;

    for (size_t k = 0; k < past.count; k++)
        succeeds |= past.v[k].written_ns == s->theirs[i].time_ns || past.v[k].died_ns == s->theirs[i].time_ns;
    return verdict_if(s, i, succeeds);
}

/* Whether both replicas have the same version under different cookies, and a scrub has not settled that.  One of the headers may
 * be destroyed, so each side is offered the other's record, which replaces only a damaged one. */
static bool has_disputed_header(const struct merge_walk *s, uint32_t i)
{
    const struct replica_entry *mine = &s->mine[i], *theirs = &s->theirs[i];

    if (!s->rules->by_hash || s->rules->timeless || mine->kind != ENTRY_LIVE || theirs->kind != ENTRY_LIVE)
        return false;
    return mine->time_ns == theirs->time_ns && mine->time_ns <= s->rules->watermark_ns && mine->hash != theirs->hash;
}

/* Reads the whole index, but only if a crash has lost the last agreed watermarks here and the source was reopened since. */
static int recall_past(struct merge_walk *s)
{
    struct version_list keys = {0};
    struct trash_query q = {.volume_id = s->pair->id, .any_age = true, .keys = &keys};
    int rc = 0;

    s->past.count = 0;
    for (uint32_t i = 0; i < s->count && s->rules->backfilling && rc == 0; i++)
        if (verdict_if(s, i, false) != verdict_if(s, i, true))
            rc = version_list_add(&keys, &(struct file_version){.key = s->mine[i].key, .kind = VERSION_LIVE});
    version_list_sort(&keys);
    if (rc == 0 && keys.count > 0)
        rc = trash_each(s->pair->store, &q, version_list_add, &s->past);
    version_list_sort(&s->past);
    free(keys.v);
    return rc;
}

/* Making all variants equal would rewrite the volume, so they are marked as inherited. The peer follows at the next step. */
static int count_variants(struct merge_walk *s)
{
    struct pair *p = s->pair;

    for (uint32_t i = 0; i < s->count; i++)
        if (verdict_are_variants(s->rules, &s->mine[i], &s->theirs[i])) {
            p->variants++;
            p->variant_bytes += s->mine[i].size;
        }
    if (p->variants < VARIANTS_MAX && p->variant_bytes < VARIANT_BYTES_MAX)
        return 0;
    log_info("volume %u: %s has the same files with different append times, which is normal for SeaweedFS; they are kept", p->id,
             pair_url(p));
    int rc = store_replica_inherit(p->store, p->id, s->rules->watermark_ns + 1);
    return rc != 0 ? rc : pair_fail(p, DFS_EAGAIN, "the digests are being recomputed");
}

/* Such a key gets no verdict, although it may be what the digests differ in. */
static bool is_overwritten(const struct merge_walk *s, uint32_t i)
{
    uint64_t mine_ns = s->mine[i].time_ns, theirs_ns = s->theirs[i].time_ns, watermark_ns = s->rules->watermark_ns;

    return mine_ns != 0 && theirs_ns != 0 && (mine_ns > watermark_ns) != (theirs_ns > watermark_ns);
}

/* The peer's tombstone wins at once: a later lookup by key would not show it, and the local record would look like a lost one. */
static int pull_winners(struct merge_walk *s, enum merge_side side)
{
    struct pair *p = s->pair;
    uint32_t count = 0, yielded = 0;
    uint64_t yielded_key = 0;
    int rc = 0;

    for (uint32_t i = 0; i < s->count && rc == 0; i++) {
        enum verdict verdict = verdict_at(s, i);
        bool yields = verdict == VERDICT_YIELD && (side == MERGE_LOCAL || s->theirs[i].kind == ENTRY_TOMBSTONE);
        bool is_disputed = verdict == VERDICT_LEAVE && !s->rules->backfilling && has_disputed_header(s, i);

        if (verdict == VERDICT_PULL || yields || is_disputed)
            s->chosen[count++] = s->theirs[i];
        else if (verdict == VERDICT_UNDECIDED)
            p->undecided_key = s->mine[i].key;
        else if (verdict == VERDICT_TORN)
            rc = pull_over_torn(p, s->theirs[i]);
        p->overwritten |= is_overwritten(s, i);
        if (yields && yielded++ == 0)
            yielded_key = s->mine[i].key;
    }
    if (rc == 0 && yielded > 0)
        log_warning("volume %u discards %u versions that %s does not have, starting with key %" PRIx64
                    ": they count as deleted or never "
                    "acknowledged, and stay in the .dat until its next vacuum",
                    p->id, yielded, pair_url(p), yielded_key);
    return rc == 0 ? pull_versions(p, s->chosen, count) : rc;
}

/* ---- the peer's entries ---- */

/* Rejects a page that does not advance, because the walk would never end. */
static int take_page(struct merge_walk *s, const DfsPb__PeerResponse *response)
{
    struct entry_walk now;

    if (wire_walk_unpack(response->walk, &now) != 0 ||
        wire_rows_unpack(response->entries, WIRE_ROWS_MAX, s->theirs, &s->count) != 0 || now.files == 0 ||
        (s->walk.files != 0 && (now.end != s->walk.end || now.next <= s->walk.next)))
        return pair_bad_response(s->pair);
    s->walk.files = now.files;
    s->walk.next = now.next;
    s->walk.end = now.end;
    s->pair->walking = now.next < now.end;
    return 0;
}

static int list_theirs(struct merge_walk *s)
{
    DfsPb__EntryWalk walk = wire_walk_pack(&s->walk);
    DfsPb__PeerRequest request = DFS_PB__PEER_REQUEST__INIT;
    const DfsPb__PeerResponse *response;
    struct pair_call call;

    request.walk = &walk;
    int rc = pair_call(s->pair, PEER_SERVICE "List", &request, &call, &response);
    if (rc == 0)
        rc = take_page(s, response);
    pair_call_end(&call);
    return rc;
}

/* No local lookup is needed then: tombstones after the agreed watermark beat all earlier records, and the writer judges the
 * rest. */
static bool only_missed_deletes(const struct merge_walk *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (s->theirs[i].kind != ENTRY_TOMBSTONE || s->theirs[i].time_ns <= s->pair->mine.agreed_ns)
            return false;
    return s->rules->backfilling;
}

/* A tombstone from a backup may be older than an acknowledged local file, which only the record's timestamp shows. */
static bool may_have_outdated_deletes(const struct merge_walk *s)
{
    uint64_t before_ns = min_u64(s->pair->theirs.opened_ns, s->pair->mine.newest_ns);

    for (uint32_t i = 0; i < s->count && !s->rules->timeless; i++)
        if (s->theirs[i].kind == ENTRY_TOMBSTONE && s->theirs[i].time_ns < before_ns)
            return true;
    return false;
}

static int their_page(struct merge_walk *s)
{
    struct pair *p = s->pair;
    int rc = list_theirs(s);

    if (rc != 0)
        return rc;
    struct entry_page page = {.volume_id = p->id, .count = s->count, .entries = s->mine};
    for (uint32_t i = 0; i < s->count; i++)
        s->mine[i] = (struct replica_entry){.key = s->theirs[i].key};
    bool needs_times = may_have_outdated_deletes(s);
    if (needs_times || !only_missed_deletes(s))
        rc = store_entries_find(p->store, s->walk.keys_only && !needs_times, &page);
    rc = after_reading(p, &page, rc);
    if (rc == 0)
        rc = count_variants(s);
    if (rc == 0)
        rc = recall_past(s);
    return rc == 0 ? pull_winners(s, MERGE_PEER) : rc;
}

/* ---- the local entries ---- */

static int find_theirs(struct merge_walk *s)
{
    DfsPb__PeerRequest request = DFS_PB__PEER_REQUEST__INIT;
    const DfsPb__PeerResponse *response;
    struct pair_call call;
    uint32_t count;

    for (uint32_t i = 0; i < s->count; i++)
        s->keys[i] = s->mine[i].key;
    request.keys = s->keys;
    request.n_keys = s->count;
    int rc = pair_call(s->pair, PEER_SERVICE "Find", &request, &call, &response);
    if (rc == 0 && (wire_rows_of_keys(&request, response, s->theirs, &count) != 0 || count != s->count))
        rc = pair_bad_response(s->pair);
    pair_call_end(&call);
    return rc;
}

/* Accounts for the peer's response to the first `count` chosen entries. */
static void note_taken(struct merge_walk *s, uint32_t count, const DfsPb__PeerResponse *response)
{
    struct pair *p = s->pair;
    uint64_t unagreed = 0;

    p->given += response->taken;
    if (!s->rules->backfilling || s->rules->source_lost || response->taken <= response->expired)
        return;
    for (uint32_t i = 0; i < count; i++)
        unagreed += s->chosen[i].time_ns > s->rules->mine.agreed_ns;
    s->rules->source_lost = p->repair_volume->notes.source_lost = response->taken > response->expired + unagreed;
    if (s->rules->source_lost)
        log_warning(
            "volume %u: %s has lost versions that all replicas once had, possibly in a restore from backup; copying them back",
            p->id, pair_url(p));
    else
        log_info("volume %u: %s receives %u versions that predate its start and that it may have lost", p->id, pair_url(p),
                 response->taken);
}

/* A peer whose disk is full must not prevent this member from fetching that peer's versions. */
static int await_taken(struct merge_walk *s, uint32_t count, struct pair_call *call)
{
    const DfsPb__PeerResponse *response;
    int rc = pair_call_wait(s->pair, call, &response);

    if (rc == 0)
        note_taken(s, count, response);
    if (rc == 0 || s->rules->backfilling || s->rules->timeless)
        return rc;
    s->pair->rejected = true;
    return pair_holds(s->pair);
}

static int give_rows(struct merge_walk *s, uint32_t count, uint64_t bytes)
{
    DfsPb__PeerRequest request = DFS_PB__PEER_REQUEST__INIT;
    struct pair_call call = {0};

    s->pair->paced_bytes += bytes; /* they are charged to the budget when the peer fetches them */
    request.watermark_ns = s->pair->watermark_ns;
    int rc = pair_pace(s->pair, 0);
    if (rc == 0)
        rc = wire_rows_pack(s->chosen, count, &request.entries);
    if (rc == 0)
        rc = pair_call_begin(s->pair, PEER_SERVICE "Take", &request, PAIR_CALL_MS, &call);
    call.peer_fetches = true;
    if (rc == 0)
        rc = await_taken(s, count, &call);
    pair_call_end(&call);
    free(request.entries.data);
    return rc;
}

static int give(struct merge_walk *s)
{
    uint32_t count = 0;
    uint64_t bytes = 0;
    int rc = 0;

    for (uint32_t i = 0; i < s->count && rc == 0 && !s->pair->rejected; i++) {
        if (verdict_at(s, i) == VERDICT_GIVE || has_disputed_header(s, i)) {
            s->chosen[count++] = s->mine[i];
            bytes += s->mine[i].size;
        }
        if (count > 0 && (bytes >= TAKE_BYTES || i + 1 == s->count)) {
            rc = give_rows(s, count, bytes);
            bytes = count = 0;
        }
    }
    return rc;
}

static int list_mine(struct merge_walk *s, uint32_t most)
{
    struct pair *p = s->pair;
    struct entry_page page = {.volume_id = p->id, .count = most, .entries = s->mine};
    int rc = after_reading(p, &page, store_entries_list(p->store, &s->walk, &page));

    s->count = page.count;
    return rc == 0 && s->count > 0 ? find_theirs(s) : rc;
}

/* Local versions are sent first, because that may reveal that the source has lost data and must not win. */
static int my_page(struct merge_walk *s)
{
    int rc = list_mine(s, WIRE_ROWS_MAX);

    if (rc == 0)
        rc = count_variants(s);
    if (rc == 0)
        rc = recall_past(s);
    bool source_lost = s->rules->source_lost;
    if (rc == 0)
        rc = give(s);
    if (rc == 0 && s->rules->source_lost != source_lost && (rc = find_theirs(s)) == 0)
        rc = give(s);
    return rc == 0 ? pull_winners(s, MERGE_LOCAL) : rc;
}

static int my_deletes_page(struct merge_walk *s)
{
    struct pair *p = s->pair;
    struct entry_page page = {.volume_id = p->id, .count = WIRE_ROWS_MAX, .entries = s->mine};
    int rc = after_reading(p, &page, store_entries_list(p->store, &s->walk, &page));

    s->count = 0;
    for (uint32_t i = 0; rc == 0 && i < page.count; i++)
        if (s->mine[i].kind == ENTRY_TOMBSTONE && s->mine[i].time_ns < p->theirs.opened_ns)
            s->mine[s->count++] = s->mine[i];
    if (s->count == 0)
        return rc;
    rc = find_theirs(s);
    if (rc == 0)
        rc = recall_past(s);
    return rc == 0 ? give(s) : rc;
}

static int merge_page(struct merge_walk *s, enum merge_side side)
{
    if (side == MERGE_PEER)
        return their_page(s);
    return side == MERGE_LOCAL ? my_page(s) : my_deletes_page(s);
}

int merge_walk(struct pair *p, struct verdict_rules *rules, enum merge_side side, struct entry_walk walk)
{
    struct merge_walk *s = malloc(sizeof *s); /* not zeroed: most walks touch little of it */
    int rc;

    if (s == NULL)
        return DFS_ENOMEM;
    s->pair = p;
    s->rules = rules;
    s->walk = walk;
    s->walk.keys_only |= side == MERGE_LOCAL_DELETES;
    s->past = (struct version_list){0};
    do
        rc = merge_page(s, side);
    while (rc == 0 && s->walk.next < s->walk.end);
    free(s->past.v);
    free(s);
    return rc;
}

/* ---- whether both replicas belong to the same volume ---- */

/* Corruption can produce any cookie, but rarely together with a plausible timestamp. */
static bool is_known_good(const struct replica_entry *row)
{
    return row->kind == ENTRY_LIVE && repair_time_likely(row->time_ns);
}

static bool page_shares_a_file(const struct merge_walk *s, uint32_t *clashes)
{
    for (uint32_t i = 0; i < s->count; i++) {
        const struct replica_entry *mine = &s->mine[i], *theirs = &s->theirs[i];

        if (!is_known_good(mine) || !is_known_good(theirs))
            continue;
        if (mine->time_ns == theirs->time_ns || replica_entry_has_cookie(theirs, mine->cookie, s->pair->theirs.inherited_ns))
            return true;
        ++*clashes;
    }
    return false;
}

int merge_walk_probe(struct pair *p, bool *unrelated)
{
    struct merge_walk *s = malloc(sizeof *s);
    uint32_t clashes = 0, pages = 0;
    bool shared;
    int rc;

    if (s == NULL)
        return DFS_ENOMEM;
    s->pair = p;
    s->walk = (struct entry_walk){0};
    memset(s->walk.buckets, 0xff, sizeof s->walk.buckets);
    do {
        rc = list_mine(s, PROBE_ROWS);
        shared = rc == 0 && page_shares_a_file(s, &clashes);
    } while (rc == 0 && !shared && s->walk.next < s->walk.end && ++pages < PROBE_PAGES);
    *unrelated = !shared && clashes > 0;
    free(s);
    return rc;
}
