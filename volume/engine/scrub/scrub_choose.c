/* Determines which bytes a suspect record had when it was written.
 *
 * A record's checksum covers only its data. The other fields are checked against the digest and the metadata sums that the local
 * writer has kept: among all candidates for the records of a bucket, the right combination adds up to those sums. A corrupt
 * field, local or from a peer, therefore cannot win. If no combination adds up, only a record that fails verification is
 * replaced, and only by a candidate that its remaining fields corroborate.
 *
 * A record's own field sum outranks the writer's sums, which know nothing of damage from before a vacuum or a copy.  If it differs,
 * and is exactly the sum of another source's record, then that record is the original. */
#include <stdlib.h>
#include <string.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/field_variant.h"
#include "volume/engine/read/doubts.h"
#include "volume/engine/records/content.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/scrub/scrub_run.h"

/* Per bucket. */
#define COMBINATIONS_MAX (1u << 17)
/* Each failed fetch may have waited for an offline peer. */
#define FAILED_FETCHES_MAX 4u

/* ---- collecting candidates ---- */

struct offer {
    struct scrub_run *run;
    struct suspect suspect;
    scrub_use_fn *use;
    bool any;          /* some source has supplied a record that fits */
    uint16_t meta_sum; /* of the last such record */
    struct needle needle; /* the same, without its texts */
    bool is_contradicted; /* one of them differs from the doubted local record */
    bool is_seconded;     /* one of them is the same, but for its padding, which is therefore junk */
    uint8_t *record;   /* the chosen record */
};

/* Returns whether the record verifies and has the length of the suspect record. */
static bool fits(struct offer *o, struct bytes record, struct version_id *id)
{
    const struct idx_row *row = &o->suspect.seen.row;
    uint8_t version = o->run->gen->version;
    struct needle n;
    struct bytes data;

    if (record.n != scrub_record_bytes(o->run, row) || needle_decode(version, record, &n, &data) != 0 || n.key != row->key ||
        n.body_bytes != row->size || needle_verify(&n, data) != 0)
        return false;
    *id = version_id_of(version, &n);
    o->meta_sum = meta_hash(version, &n);
    o->needle = n;
    o->needle.name = o->needle.mime = o->needle.pairs = BYTES_NONE;
    o->any = true;
    return true;
}

static uint64_t hash_with_local_fields(const struct offer *o, struct version_id id, unsigned local_fields)
{
    const struct version_id *own = &o->suspect.seen.id;

    if ((local_fields & LOCAL_TIME) != 0)
        id.time_ns = own->time_ns;
    if ((local_fields & LOCAL_COOKIE) != 0)
        id.cookie = own->cookie;
    return version_hash(&id, o->run->inherited_ns);
}

static void add_candidate(struct offer *o, const struct version_id *id, unsigned local_fields, bool corroborated)
{
    struct suspect *d = &o->suspect;
    struct candidate c = {.hash = hash_with_local_fields(o, *id, local_fields),
                          .meta_sum = o->meta_sum,
                          .local_fields = (uint8_t)local_fields,
                          .corroborated = corroborated};

    if (d->seen.state == RECORD_INTACT && c.hash == d->seen.hash && (c.meta_sum == d->seen.meta_sum || !d->meta_covered))
        return;
    for (uint32_t i = 0; i < d->candidate_count; i++)
        if (d->candidates[i].hash == c.hash && d->candidates[i].meta_sum == c.meta_sum) {
            d->candidates[i].corroborated |= corroborated;
            return;
        }
    if (d->candidate_count < SCRUB_CANDIDATES_MAX - 1)
        d->candidates[d->candidate_count++] = c;
}

/* If the record's trailer is destroyed, only its key and size are known, so any candidate is corroborated. */
static bool corroborates(const struct scrub_run *r, const struct inspection *own, const struct version_id *id)
{
    return id->checksum == own->id.checksum || crc32c_matches(id->checksum, own->data_crc) ||
           (id->time_ns != 0 && id->time_ns == own->id.time_ns) || !scrub_time_is_possible(r, own->id.time_ns);
}

/* Whether the local field sum is that of the record which was offered last, with these fields taken from the local one. */
static bool has_sum_of_offer(const struct offer *o, unsigned local_fields)
{
    const struct inspection *own = &o->suspect.seen;
    struct field_variant variant = field_variant_of(&o->needle);

    if ((local_fields & LOCAL_TIME) != 0)
        variant.append_at_ns = own->id.time_ns;
    if ((local_fields & LOCAL_COOKIE) != 0)
        variant.cookie = own->id.cookie;
    return own->stored_sum != 0 && field_variant_sum(o->run->gen->version, &o->needle, variant) == own->stored_sum;
}

static bool may_have_own_time(const struct offer *o, const struct version_id *id)
{
    return !o->run->pass->same_times || id->time_ns < o->run->inherited_ns;
}

/* A short sum can match by chance, so the other fields must show that it is the same version. */
static int note_original(void *arg, struct bytes record)
{
    struct offer *o = arg;
    const struct inspection *own = &o->suspect.seen;
    struct version_id id;

    if (!fits(o, record, &id))
        return DFS_ENOTFOUND;
    bool same_time = id.time_ns == own->id.time_ns;
    bool same_rest = id.cookie == own->id.cookie && o->meta_sum == own->meta_sum;

    o->is_contradicted |= !same_rest || id.checksum != own->id.checksum || (!same_time && !may_have_own_time(o, &id));
    if (id.checksum != own->id.checksum)
        return DFS_ENOTFOUND;
    o->is_seconded |= same_rest && o->needle.stored_sum != own->stored_sum;
    if ((same_time || same_rest) && has_sum_of_offer(o, 0))
        add_candidate(o, &id, 0, true);
    else if (may_have_own_time(o, &id) && has_sum_of_offer(o, LOCAL_TIME))
        add_candidate(o, &id, LOCAL_TIME, true);
    return o->suspect.candidate_count > 0 ? 0 : DFS_ENOTFOUND;
}

static int note_offer(void *arg, struct bytes record)
{
    struct offer *o = arg;
    struct suspect *d = &o->suspect;
    unsigned intact;
    struct version_id id;

    if (!fits(o, record, &id))
        return DFS_ENOTFOUND;
    if (may_have_own_time(o, &id))
        add_candidate(o, &id, LOCAL_TIME, false);
    if (o->run->pass->same_times)
        add_candidate(o, &id, 0, false);
    if (d->seen.state == RECORD_INTACT)
        return DFS_ENOTFOUND;
    intact = (scrub_time_is_possible(o->run, d->seen.id.time_ns) ? LOCAL_TIME : 0) | (d->seen.header_agrees ? LOCAL_COOKIE : 0);
    add_candidate(o, &id, intact, corroborates(o->run, &d->seen, &id));
    add_candidate(o, &id, 0, false);
    return DFS_ENOTFOUND; /* continue with the next peer */
}

/* Returns the peer's record with the local metadata, malloc'd. Also NULL if that metadata changes the meaning of the data. */
static uint8_t *with_own_metadata(struct offer *o, struct needle theirs, struct bytes data)
{
    const unsigned meaning = NEEDLE_COMPRESSED | NEEDLE_CHUNK_MANIFEST | NEEDLE_HAS_TTL;
    const struct idx_row *row = &o->suspect.seen.row;
    uint8_t version = o->run->gen->version, *out;
    size_t bytes = (size_t)scrub_record_bytes(o->run, row), sum_at = NEEDLE_HEADER_BYTES + (size_t)row->size;
    size_t trail_at = needle_data_offset(version) + data.n;
    const uint8_t *trail;
    bool lost = false;

    if (version == NEEDLE_V1 || trail_at >= sum_at || sum_at - trail_at > NEEDLE_META_MAX ||
        direct_reader_read(&o->run->dat, needle_offset_bytes(row->offset) + trail_at, bytes - trail_at, &trail, &lost) != 0)
        return NULL;
    out = ((trail[0] ^ theirs.flags) & meaning) == 0 ? malloc(bytes) : NULL;
    if (out == NULL)
        return NULL;
    theirs.body_bytes = row->size;
    memcpy(out + needle_encode_head(version, &theirs, out), data.p, data.n);
    memcpy(out + trail_at, trail, bytes - trail_at);
    be32_put(out + sum_at, theirs.checksum);
    if (version == NEEDLE_V3)
        be64_put(out + sum_at + NEEDLE_CHECKSUM_BYTES, theirs.append_at_ns);
    return out;
}

/* SeaweedFS stores different metadata for the same upload, so its record may have another length. Only the checksum then shows
 * that it is the same version. */
static int use_fitted(void *arg, struct bytes record)
{
    struct offer *o = arg;
    const struct inspection *own = &o->suspect.seen;
    struct needle theirs;
    struct bytes data;
    uint8_t *fitted = NULL;
    int rc;

    if (needle_decode(o->run->gen->version, record, &theirs, &data) == 0 && theirs.body_bytes != own->row.size && data.n > 0 &&
        (theirs.checksum == own->id.checksum || crc32c_matches(theirs.checksum, own->data_crc)))
        fitted = with_own_metadata(o, theirs, data);
    rc = o->use(o, fitted != NULL ? bytes_of(fitted, (size_t)scrub_record_bytes(o->run, &own->row)) : record);
    free(fitted);
    return rc;
}

/* The page cache may still have what the disk has lost. */
static int ask_memory(struct offer *o)
{
    const struct volume_gen *g = o->run->gen;
    uint64_t pos = needle_offset_bytes(o->suspect.seen.row.offset);
    size_t n = (size_t)scrub_record_bytes(o->run, &o->suspect.seen.row);
    void *buf = disk_resident(g->residency, pos, n) ? malloc(n) : NULL;
    int rc = buf != NULL && volume_gen_read_cached(g, buf, n, pos) == 0 ? o->use(o, bytes_of(buf, n)) : DFS_ENOTFOUND;

    free(buf);
    return rc;
}

/* Fails only if the pass is cancelled. */
static int ask_all(struct offer *o)
{
    struct scrub_run *r = o->run;
    const struct scrub_pass *pass = r->pass;
    int rc = DFS_EUNAVAILABLE;

    if (o->suspect.seen.state == RECORD_MISSING || ask_memory(o) == 0 || pass->fetch == NULL)
        return 0;
    o->any = false;
    if (r->failed_fetches < FAILED_FETCHES_MAX)
        rc = pass->fetch(pass->arg, o->suspect.seen.row.key, use_fitted, o);
    o->suspect.peer_unreachable = rc != 0 && rc != DFS_ENOTFOUND;
    r->failed_fetches = o->suspect.peer_unreachable && !o->any ? r->failed_fetches + 1 : 0;
    return pass->pace(pass->arg, o->any ? scrub_record_bytes(r, &o->suspect.seen.row) : 0);
}

/* The catalog has the only right bytes for a stub. Fails only if the pass is cancelled. */
static int ask_catalog(struct offer *o)
{
    struct scrub_run *r = o->run;
    struct suspect *d = &o->suspect;
    uint8_t raw[STUB_BYTES];
    struct stub stub;
    int rc = r->failed_fetches < FAILED_FETCHES_MAX ? content_find_stub(r->gen, &d->seen.row, raw) : DFS_EUNAVAILABLE;

    if (rc == 0 && stub_decode(raw, r->gen->shard_set, &stub) == 0) {
        struct needle n = stub_needle(&stub);
        struct version_id id = version_id_of(NEEDLE_V3, &n);

        add_candidate(o, &id, 0, true);
    }
    d->peer_unreachable = rc == DFS_EUNAVAILABLE;
    r->failed_fetches = d->peer_unreachable ? r->failed_fetches + 1 : 0;
    return r->pass->pace(r->pass->arg, STUB_BYTES);
}

int scrub_resolve_doubt(struct scrub_run *r, struct suspect *d)
{
    struct offer o = {.run = r, .suspect = *d, .use = note_original};
    const struct inspection *own = &d->seen;

    o.suspect.seen.state = RECORD_BAD_SUM;
    int rc = ask_all(&o);
    bool has_all_answers = rc == 0 && !o.suspect.peer_unreachable;

    if (o.suspect.candidate_count > 0 || (has_all_answers && !o.is_seconded && (own->has_doubted_flags || !o.is_contradicted)))
        d->seen.state = RECORD_BAD_SUM;
    else if (has_all_answers && !o.is_contradicted)
        doubts_confirm(r->volume->id,
                       &(struct needle){.key = own->id.key, .stored_sum = own->stored_sum, .fields_crc = own->fields_crc});
    return rc;
}

static int gather_candidates(struct scrub_run *r, struct suspect *d)
{
    struct offer o = {.run = r, .suspect = *d, .use = d->seen.state == RECORD_BAD_SUM ? note_original : note_offer};
    int rc = scrub_is_stub(r, &d->seen.row) ? ask_catalog(&o) : ask_all(&o);

    *d = o.suspect;
    d->chosen = d->candidate_count++;
    d->candidates[d->chosen] = (struct candidate){.hash = d->seen.hash, .meta_sum = d->seen.meta_sum, .keeps = true};
    return rc;
}

/* ---- choosing by the sums ---- */

static struct suspect *suspect_at(const struct scrub_run *r, uint32_t number)
{
    return number == 0 ? NULL : &r->suspects[number - 1];
}

struct total {
    uint64_t hash;
    uint16_t meta_sums;
    uint32_t steps;
};

static void count_in(struct total *t, const struct suspect *d, int sign)
{
    t->hash += (uint64_t)sign * d->candidates[d->chosen].hash;
    t->meta_sums = (uint16_t)(t->meta_sums + (d->meta_covered ? sign * d->candidates[d->chosen].meta_sum : 0));
}

/* Keeping a corrupt record is not a candidate if a peer has the same version. */
static uint32_t candidates_to_try(const struct suspect *d)
{
    uint32_t last = d->candidate_count - 1u;

    for (uint32_t i = 0; d->seen.state != RECORD_INTACT && i < last; i++)
        if (d->candidates[i].hash == d->candidates[last].hash || d->seen.state == RECORD_BAD_SUM)
            return last;
    return d->candidate_count;
}

/* Advances to the next combination like an odometer. Returns false after the last one, or at the limit. */
static bool next_combination(struct scrub_run *r, const struct scrub_bucket *b, struct total *t)
{
    for (struct suspect *d = suspect_at(r, b->suspects); d != NULL && ++t->steps < COMBINATIONS_MAX; d = suspect_at(r, d->next)) {
        count_in(t, d, -1);
        d->chosen = (uint8_t)((d->chosen + 1u) % candidates_to_try(d));
        count_in(t, d, 1);
        if (d->chosen != 0)
            return true;
    }
    return false;
}

/* If meta_sums is NULL, only the digest must match. */
static bool search(struct scrub_run *r, const struct scrub_bucket *b, const uint16_t *meta_sums)
{
    struct total t = {.hash = b->found, .meta_sums = b->meta_sums};

    for (struct suspect *d = suspect_at(r, b->suspects); d != NULL; d = suspect_at(r, d->next)) {
        d->chosen = 0;
        count_in(&t, d, 1);
    }
    while (t.hash != b->kept || (meta_sums != NULL && t.meta_sums != *meta_sums))
        if (!next_combination(r, b, &t))
            return false;
    return true;
}

/* Without matching sums there is no evidence for a peer's metadata. */
static void keep_own_metadata(struct scrub_run *r, const struct scrub_bucket *b)
{
    for (struct suspect *d = suspect_at(r, b->suspects); d != NULL; d = suspect_at(r, d->next))
        if (d->seen.state == RECORD_INTACT && d->candidates[d->chosen].hash == d->seen.hash)
            d->chosen = (uint8_t)(d->candidate_count - 1);
}

static void choose_corroborated(struct scrub_run *r, const struct scrub_bucket *b)
{
    for (struct suspect *d = suspect_at(r, b->suspects); d != NULL; d = suspect_at(r, d->next))
        for (d->chosen = 0; !d->candidates[d->chosen].corroborated && !d->candidates[d->chosen].keeps;)
            d->chosen++;
}

/* Returns true if the sums show that further records are wrong. */
static bool choose_by_sums(struct scrub_run *r)
{
    bool has_sums = r->summed && !r->overflows, more = false;

    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++) {
        struct scrub_bucket *b = &r->buckets[i];

        b->meta_adds_up =
            (r->pass->part != NULL && !scrub_part_has(r->pass->part, i)) || (has_sums && search(r, b, &r->meta_sums.sums[i]));
        b->adds_up = b->meta_adds_up || (has_sums && search(r, b, NULL));
        if (!b->adds_up)
            choose_corroborated(r, b);
        else if (!b->meta_adds_up)
            keep_own_metadata(r, b);
        more |= has_sums && !b->meta_adds_up;
    }
    return more;
}

/* In a bucket that does not add up, a record that verifies becomes suspect if another source has a different one. */
static int compare_entry(struct scrub_run *r, const struct idx_row *row, struct suspect *d)
{
    struct scrub_bucket *b = &r->buckets[digest_bucket_of(row->key)];
    int rc;

    if (!d->live || b->meta_adds_up || scrub_is_stub(r, row))
        return 0;
    rc = scrub_inspect(r, row, &d->seen);
    if (rc != 0 || d->seen.state != RECORD_INTACT)
        return rc;
    rc = gather_candidates(r, d);
    b->peer_unreachable |= d->peer_unreachable;
    if (rc != 0 || d->candidate_count == 1)
        return rc;
    b->disputed |= r->pass->same_times && d->candidates[0].hash != d->seen.hash;
    b->found -= d->seen.hash;
    *scrub_meta_sum_for(r, d) -= d->seen.meta_sum;
    return scrub_add_suspect(r, d);
}

int scrub_choose(struct scrub_run *r)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < r->suspect_count; i++)
        if (r->suspects[i].live)
            rc = gather_candidates(r, &r->suspects[i]);
    if (rc == 0 && choose_by_sums(r)) {
        rc = scrub_each_entry(r, compare_entry);
        (void)choose_by_sums(r);
    }
    r->failed_fetches = 0;
    return rc;
}

/* ---- fetching the chosen record again, so that only one record is in memory at a time ---- */

static int take_offer(void *arg, struct bytes record)
{
    struct offer *o = arg;
    const struct version_id *own = &o->suspect.seen.id;
    const struct candidate *c = &o->suspect.candidates[o->suspect.chosen];
    struct version_id id;

    if (!fits(o, record, &id) || hash_with_local_fields(o, id, c->local_fields) != c->hash || o->meta_sum != c->meta_sum)
        return DFS_ENOTFOUND;
    bool has_own_sum = has_sum_of_offer(o, c->local_fields);
    bool has_peers_sum = o->needle.stored_sum != 0 && !o->needle.sum_differs;

    if (o->suspect.seen.state == RECORD_BAD_SUM && !has_own_sum)
        return DFS_ENOTFOUND;
    o->record = malloc(record.n);
    if (o->record == NULL)
        return DFS_ENOMEM;
    memcpy(o->record, record.p, record.n);
    if ((c->local_fields & LOCAL_COOKIE) != 0)
        be32_put(o->record, own->cookie);
    if ((c->local_fields & LOCAL_TIME) != 0 && o->run->gen->version == NEEDLE_V3)
        be64_put(o->record + NEEDLE_HEADER_BYTES + own->size + NEEDLE_CHECKSUM_BYTES, own->time_ns);
    /* Only fields that one of the two sums vouches for get a new one. */
    if (has_own_sum || (has_peers_sum && may_have_own_time(o, &id) && c->local_fields != 0))
        needle_renew_padding(o->run->gen->version, o->record, record.n);
    return 0;
}

static int fetch_stub(struct offer *o)
{
    o->record = malloc(STUB_BYTES);
    if (o->record == NULL)
        return DFS_ENOMEM;
    return content_find_stub(o->run->gen, &o->suspect.seen.row, o->record) == 0 ? 0 : DFS_ENOTFOUND;
}

int scrub_fetch_chosen(struct scrub_run *r, const struct suspect *d, uint8_t **record)
{
    struct offer o = {.run = r, .suspect = *d, .use = take_offer};
    int rc = scrub_is_stub(r, &d->seen.row) ? fetch_stub(&o) : ask_all(&o);

    if (rc != 0) {
        free(o.record);
        return rc;
    }
    *record = o.record;
    return o.record != NULL ? 0 : DFS_ENOTFOUND;
}
