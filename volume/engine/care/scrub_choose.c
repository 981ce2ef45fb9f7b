/* Which bytes a record in doubt had when it was written.
 *
 * A checksum covers only the data, here and on the sisters.  For the rest the judges are the digest and the labels that this
 * server's writer has kept: of all that is on offer for the records of a bucket, the right choice adds up to them.  So neither a
 * flipped field of ours nor one of a sister can win.  Where nothing adds up, only a record that does not verify is replaced, and
 * only by one that its remains bear witness to. */
#include <stdlib.h>
#include <string.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "volume/engine/care/scrub_run.h"
#include "volume/engine/read/gen_read.h"

/* For one bucket. */
#define COMBINATIONS_MAX (1u << 17)
/* Each may have waited for a sister that is away. */
#define FAILED_FETCHES_MAX 4u

/* ---- what is on offer ---- */

struct offer {
    struct scrub_run *run;
    struct doubt doubt;
    scrub_use_fn *use;
    bool any;        /* somebody has shown a record that fits */
    uint16_t label;  /* of the last one */
    uint8_t *record; /* the chosen one */
};

/* Whether it verifies, and is as long as the record in doubt. */
static bool fits(struct offer *o, struct bytes record, struct version_id *id)
{
    const struct idx_row *row = &o->doubt.seen.row;
    uint8_t version = o->run->gen->version;
    struct needle n;
    struct bytes data;

    if (record.n != scrub_record_bytes(o->run, row) || needle_decode(version, record, &n, &data) != 0 || n.key != row->key ||
        n.body_bytes != row->size || needle_verify(&n, data) != 0)
        return false;
    *id = version_id_of(version, &n);
    o->label = label_hash(version, &n);
    o->any = true;
    return true;
}

static uint64_t grafted_hash(const struct offer *o, struct version_id id, unsigned grafts)
{
    const struct version_id *own = &o->doubt.seen.id;

    if ((grafts & GRAFT_TIME) != 0)
        id.time_ns = own->time_ns;
    if ((grafts & GRAFT_COOKIE) != 0)
        id.cookie = own->cookie;
    return version_hash(&id, o->run->inherited_ns);
}

static void add_choice(struct offer *o, const struct version_id *id, unsigned grafts, bool witnessed)
{
    struct doubt *d = &o->doubt;
    struct choice c = {grafted_hash(o, *id, grafts), o->label, (uint8_t)grafts, .witnessed = witnessed};

    if (d->seen.state == RECORD_SOUND && c.hash == d->seen.hash && (c.label == d->seen.label || !d->labelled))
        return;
    for (uint32_t i = 0; i < d->choice_count; i++)
        if (d->choices[i].hash == c.hash && d->choices[i].label == c.label) {
            d->choices[i].witnessed |= witnessed;
            return;
        }
    if (d->choice_count < SCRUB_CHOICES_MAX - 1)
        d->choices[d->choice_count++] = c;
}

/* Where the end of the record is destroyed, key and size are all that is known of it. */
static bool bears_witness(const struct scrub_run *r, const struct sighting *own, const struct version_id *id)
{
    return id->checksum == own->id.checksum || crc32c_matches(id->checksum, own->data_crc) ||
           (id->time_ns != 0 && id->time_ns == own->id.time_ns) || !scrub_time_is_possible(r, own->id.time_ns);
}

static int note_offer(void *arg, struct bytes record)
{
    struct offer *o = arg;
    struct doubt *d = &o->doubt;
    unsigned intact;
    struct version_id id;

    if (!fits(o, record, &id))
        return DFS_ENOTFOUND;
    if (!o->run->pass->same_times || id.time_ns < o->run->inherited_ns)
        add_choice(o, &id, GRAFT_TIME, false);
    if (o->run->pass->same_times)
        add_choice(o, &id, 0, false);
    if (d->seen.state == RECORD_SOUND)
        return DFS_ENOTFOUND;
    intact = (scrub_time_is_possible(o->run, d->seen.id.time_ns) ? GRAFT_TIME : 0) | (d->seen.header_agrees ? GRAFT_COOKIE : 0);
    add_choice(o, &id, intact, bears_witness(o->run, &d->seen, &id));
    add_choice(o, &id, 0, false);
    return DFS_ENOTFOUND; /* the next sister, too */
}

/* The sister's record with the label that stands here, malloc'd.  NULL also where that label gives the data another meaning. */
static uint8_t *with_own_label(struct offer *o, struct needle theirs, struct bytes data)
{
    const unsigned meaning = NEEDLE_COMPRESSED | NEEDLE_CHUNK_MANIFEST | NEEDLE_HAS_TTL;
    const struct idx_row *row = &o->doubt.seen.row;
    uint8_t version = o->run->gen->version, *out;
    size_t bytes = (size_t)scrub_record_bytes(o->run, row), sum_at = NEEDLE_HEADER_BYTES + (size_t)row->size;
    size_t trail_at = needle_data_offset(version) + data.n;
    const uint8_t *trail;
    bool lost = false;

    if (version == NEEDLE_V1 || trail_at >= sum_at || sum_at - trail_at > NEEDLE_META_MAX ||
        platter_read(&o->run->dat, needle_offset_bytes(row->offset) + trail_at, bytes - trail_at, &trail, &lost) != 0)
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

/* SeaweedFS keeps another label of the same upload, so its record may be of another length.  Then only the checksum says that it
 * is the same version. */
static int use_fitted(void *arg, struct bytes record)
{
    struct offer *o = arg;
    const struct sighting *own = &o->doubt.seen;
    struct needle theirs;
    struct bytes data;
    uint8_t *fitted = NULL;
    int rc;

    if (needle_decode(o->run->gen->version, record, &theirs, &data) == 0 && theirs.body_bytes != own->row.size && data.n > 0 &&
        (theirs.checksum == own->id.checksum || crc32c_matches(theirs.checksum, own->data_crc)))
        fitted = with_own_label(o, theirs, data);
    rc = o->use(o, fitted != NULL ? bytes_of(fitted, (size_t)scrub_record_bytes(o->run, &own->row)) : record);
    free(fitted);
    return rc;
}

/* The page cache may still have what the disk has lost. */
static int ask_memory(struct offer *o)
{
    const struct volume_gen *g = o->run->gen;
    uint64_t pos = needle_offset_bytes(o->doubt.seen.row.offset);
    size_t n = (size_t)scrub_record_bytes(o->run, &o->doubt.seen.row);
    void *buf = disk_resident(g->residency, pos, n) ? malloc(n) : NULL;
    int rc = buf != NULL && volume_gen_read_cached(g, buf, n, pos) == 0 ? o->use(o, bytes_of(buf, n)) : DFS_ENOTFOUND;

    free(buf);
    return rc;
}

/* Fails only when the pass is to end. */
static int ask_all(struct offer *o)
{
    struct scrub_run *r = o->run;
    const struct scrub_pass *pass = r->pass;
    int rc = DFS_EUNAVAILABLE;

    if (o->doubt.seen.state == RECORD_MISSING || ask_memory(o) == 0 || pass->fetch == NULL)
        return 0;
    o->any = false;
    if (r->failed_fetches < FAILED_FETCHES_MAX)
        rc = pass->fetch(pass->arg, o->doubt.seen.row.key, use_fitted, o);
    o->doubt.unasked = rc != 0 && rc != DFS_ENOTFOUND;
    r->failed_fetches = o->doubt.unasked && !o->any ? r->failed_fetches + 1 : 0;
    return pass->pace(pass->arg, o->any ? scrub_record_bytes(r, &o->doubt.seen.row) : 0);
}

static int gather_choices(struct scrub_run *r, struct doubt *d)
{
    struct offer o = {.run = r, .doubt = *d, .use = note_offer};
    int rc = ask_all(&o);

    *d = o.doubt;
    d->chosen = d->choice_count++;
    d->choices[d->chosen] = (struct choice){.hash = d->seen.hash, .label = d->seen.label, .keeps = true};
    return rc;
}

/* ---- the judge ---- */

static struct doubt *doubt_at(const struct scrub_run *r, uint32_t number)
{
    return number == 0 ? NULL : &r->doubts[number - 1];
}

struct total {
    uint64_t hash;
    uint16_t labels;
    uint32_t steps;
};

static void count_in(struct total *t, const struct doubt *d, int sign)
{
    t->hash += (uint64_t)sign * d->choices[d->chosen].hash;
    t->labels += (uint16_t)(d->labelled ? sign * d->choices[d->chosen].label : 0);
}

/* To keep a corrupt record is no choice where a sister has the same version. */
static uint32_t choices_to_try(const struct doubt *d)
{
    uint32_t last = d->choice_count - 1u;

    for (uint32_t i = 0; d->seen.state != RECORD_SOUND && i < last; i++)
        if (d->choices[i].hash == d->choices[last].hash)
            return last;
    return d->choice_count;
}

/* Counts on like an odometer.  False: it has come round. */
static bool next_combination(struct scrub_run *r, const struct scrub_bucket *b, struct total *t)
{
    for (struct doubt *d = doubt_at(r, b->doubts); d != NULL && ++t->steps < COMBINATIONS_MAX; d = doubt_at(r, d->next)) {
        count_in(t, d, -1);
        d->chosen = (uint8_t)((d->chosen + 1u) % choices_to_try(d));
        count_in(t, d, 1);
        if (d->chosen != 0)
            return true;
    }
    return false;
}

/* labels NULL: they are not asked. */
static bool search(struct scrub_run *r, const struct scrub_bucket *b, const uint16_t *labels)
{
    struct total t = {.hash = b->found, .labels = b->labels};

    for (struct doubt *d = doubt_at(r, b->doubts); d != NULL; d = doubt_at(r, d->next)) {
        d->chosen = 0;
        count_in(&t, d, 1);
    }
    while (t.hash != b->kept || (labels != NULL && t.labels != *labels))
        if (!next_combination(r, b, &t))
            return false;
    return true;
}

/* Nothing speaks for a sister's label. */
static void keep_own_labels(struct scrub_run *r, const struct scrub_bucket *b)
{
    for (struct doubt *d = doubt_at(r, b->doubts); d != NULL; d = doubt_at(r, d->next))
        if (d->seen.state == RECORD_SOUND && d->choices[d->chosen].hash == d->seen.hash)
            d->chosen = (uint8_t)(d->choice_count - 1);
}

static void choose_by_witness(struct scrub_run *r, const struct scrub_bucket *b)
{
    for (struct doubt *d = doubt_at(r, b->doubts); d != NULL; d = doubt_at(r, d->next))
        for (d->chosen = 0; !d->choices[d->chosen].witnessed && !d->choices[d->chosen].keeps;)
            d->chosen++;
}

/* True: the sums say that something else is wrong. */
static bool judge(struct scrub_run *r)
{
    bool judges = r->summed && !r->overflows, more = false;

    for (uint32_t i = 0; i < COPY_BUCKETS; i++) {
        struct scrub_bucket *b = &r->buckets[i];

        b->labels_add_up = (r->pass->part != NULL && !scrub_part_has(r->pass->part, i)) ||
                           (judges && search(r, b, &r->labels.sums[i]));
        b->adds_up = b->labels_add_up || (judges && search(r, b, NULL));
        if (!b->adds_up)
            choose_by_witness(r, b);
        else if (!b->labels_add_up)
            keep_own_labels(r, b);
        more |= judges && !b->labels_add_up;
    }
    return more;
}

/* In a bucket that does not add up, a record that verifies is in doubt if somebody has it otherwise. */
static int compare_row(struct scrub_run *r, const struct idx_row *row, struct doubt *d)
{
    struct scrub_bucket *b = &r->buckets[copy_bucket_of(row->key)];
    int rc;

    if (!d->live || b->labels_add_up)
        return 0;
    rc = scrub_look(r, row, &d->seen);
    if (rc != 0 || d->seen.state != RECORD_SOUND)
        return rc;
    rc = gather_choices(r, d);
    b->unasked |= d->unasked;
    if (rc != 0 || d->choice_count == 1)
        return rc;
    b->disputed |= r->pass->same_times && d->choices[0].hash != d->seen.hash;
    b->found -= d->seen.hash;
    *scrub_labels_for(r, d) -= d->seen.label;
    return scrub_doubt(r, d);
}

int scrub_choose(struct scrub_run *r)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < r->doubt_count; i++)
        if (r->doubts[i].live)
            rc = gather_choices(r, &r->doubts[i]);
    if (rc == 0 && judge(r)) {
        rc = scrub_each_row(r, compare_row);
        (void)judge(r);
    }
    r->failed_fetches = 0;
    return rc;
}

/* ---- what was chosen: fetched once more, so that no more than one record is in memory ---- */

static int take_offer(void *arg, struct bytes record)
{
    struct offer *o = arg;
    const struct version_id *own = &o->doubt.seen.id;
    const struct choice *c = &o->doubt.choices[o->doubt.chosen];
    struct version_id id;

    if (!fits(o, record, &id) || grafted_hash(o, id, c->grafts) != c->hash || o->label != c->label)
        return DFS_ENOTFOUND;
    o->record = malloc(record.n);
    if (o->record == NULL)
        return DFS_ENOMEM;
    memcpy(o->record, record.p, record.n);
    if ((c->grafts & GRAFT_COOKIE) != 0)
        be32_put(o->record, own->cookie);
    if ((c->grafts & GRAFT_TIME) != 0 && o->run->gen->version == NEEDLE_V3)
        be64_put(o->record + NEEDLE_HEADER_BYTES + own->size + NEEDLE_CHECKSUM_BYTES, own->time_ns);
    return 0;
}

int scrub_fetch_chosen(struct scrub_run *r, const struct doubt *d, uint8_t **record)
{
    struct offer o = {.run = r, .doubt = *d, .use = take_offer};
    int rc = ask_all(&o);

    if (rc != 0) {
        free(o.record);
        return rc;
    }
    *record = o.record;
    return o.record != NULL ? 0 : DFS_ENOTFOUND;
}
