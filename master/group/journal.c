#include "master/group/journal.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define MAGIC "dfs-log\n"
#define FORMAT 1u
#define HEAD_BYTES (JOURNAL_MARK_AT + JOURNAL_MARK_BYTES)
#define RECORD_HEAD_BYTES 8u
#define ENTRY_BYTES_MAX 8192u
#define PIECE_BYTES (64u << 10)

/* ---- in memory ---- */

static int copy_bytes(struct bytes from, struct bytes *out)
{
    void *p = malloc(from.n + 1);

    if (p == NULL)
        return DFS_ENOMEM;
    if (from.n != 0)
        memcpy(p, from.p, from.n);
    *out = bytes_of(p, from.n);
    return 0;
}

static void free_bytes(struct bytes b)
{
    free((void *)(uintptr_t)b.p);
}

uint64_t journal_last(const struct journal *j)
{
    return j->before + j->count;
}

const struct journal_entry *journal_get(const struct journal *j, uint64_t index)
{
    CHECK(index > j->before && index <= journal_last(j));
    return &j->entries[index - j->before - 1];
}

uint64_t journal_roster(const struct journal *j, uint64_t index, struct roster *out)
{
    for (index = min_u64(index, journal_last(j)); index > j->snapshot.index; index--) {
        const struct journal_entry *e = journal_get(j, index);

        if (e->kind == JOURNAL_ROSTER && roster_decode(e->data, out) == 0)
            return index;
    }
    *out = j->snapshot.roster;
    return j->snapshot.roster_index;
}

/* Those behind the snapshot. */
static int apply_entries(const struct journal *j, uint64_t last, struct agreed *to)
{
    int rc = 0;

    for (uint64_t index = j->snapshot.index + 1; rc == 0 && index <= last; index++)
        if (journal_get(j, index)->kind == JOURNAL_COMMAND)
            rc = agreed_apply_bytes(to, journal_get(j, index)->data);
    return rc;
}

int journal_replay(const struct journal *j, struct agreed *out)
{
    struct codec state = {0};
    int rc;

    if (j->base == NULL)
        return j->snapshot.index != 0 ? DFS_ENOMEM : 0;
    agreed_encode(&j->base->state, &state);
    rc = state.rc != 0 ? state.rc : agreed_apply_bytes(out, codec_written(&state));
    codec_release(&state);
    return rc != 0 ? rc : apply_entries(j, journal_last(j), out);
}

void journal_set_vote(struct journal *j, uint64_t term, uint64_t vote)
{
    CHECK(term > j->term || (term == j->term && (j->vote == 0 || j->vote == vote)));
    j->promises += term != j->term || vote != j->vote;
    j->term = term;
    j->vote = vote;
}

static void cut_behind(struct journal *j, uint64_t index)
{
    while (j->count > 0 && journal_last(j) > index)
        free_bytes(j->entries[--j->count].data);
    j->taken = min_u64(j->taken, index);
    j->stored = min_u64(j->stored, index);
}

int journal_put(struct journal *j, uint64_t index, const struct journal_entry *e)
{
    struct journal_entry copy = *e;

    if (index <= j->commit || index > journal_last(j) + 1 || e->term > j->term ||
        e->term < (index - 1 > j->before ? journal_get(j, index - 1)->term : j->snapshot.term))
        return DFS_ECORRUPT;
    if (j->count == j->cap) {
        uint32_t cap = 2 * j->cap + 64;
        struct journal_entry *entries = reallocarray(j->entries, cap, sizeof *entries);

        if (entries == NULL)
            return DFS_ENOMEM;
        j->entries = entries;
        j->cap = cap;
    }
    if (copy_bytes(e->data, &copy.data) != 0)
        return DFS_ENOMEM;
    cut_behind(j, index - 1);
    j->entries[j->count++] = copy;
    return 0;
}

static void leave_base(struct journal_base **base)
{
    if (*base != NULL && --(*base)->users == 0) {
        agreed_release(&(*base)->state);
        free(*base);
    }
    *base = NULL;
}

int journal_install(struct journal *j, const struct snapshot *s)
{
    struct journal_base *base = calloc(1, sizeof *base);
    int rc;

    if (base == NULL)
        return DFS_ENOMEM;
    base->users = 1;
    rc = agreed_apply_bytes(&base->state, s->state);
    if (rc != 0) {
        leave_base(&base);
        return rc;
    }
    leave_base(&j->base);
    j->base = base;
    j->snapshot = *s;
    j->snapshot.state = BYTES_NONE;
    j->whole = true;
    cut_behind(j, 0);
    j->before = j->commit = s->index;
    j->promises++;
    return 0;
}

bool journal_may_compact(const struct journal *j)
{
    return j->base != NULL && j->base->users == 1;
}

int journal_compact(struct journal *j, uint64_t index, uint32_t trailing)
{
    uint32_t gone = index > j->before + trailing ? (uint32_t)(index - trailing - j->before) : 0;
    struct snapshot s = {.index = index, .term = journal_get(j, index)->term};
    int rc;

    CHECK(index > j->snapshot.index && index <= j->commit && journal_may_compact(j));
    rc = apply_entries(j, index, &j->base->state);
    if (rc != 0) {
        leave_base(&j->base);
        return rc;
    }
    s.roster_index = journal_roster(j, index, &s.roster);
    j->snapshot = s;
    j->whole = true;
    for (uint32_t i = 0; i < gone; i++)
        free_bytes(j->entries[i].data);
    j->count -= gone;
    j->before += gone;
    memmove(j->entries, j->entries + gone, j->count * sizeof *j->entries);
    return 0;
}

void journal_release(struct journal *j)
{
    cut_behind(j, 0);
    free(j->entries);
    leave_base(&j->base);
    memset(j, 0, sizeof *j);
}

/* ---- fields ---- */

void journal_entry_code(struct codec *c, struct journal_entry *e)
{
    struct roster roster;

    codec_u64(c, &e->term);
    codec_u8(c, &e->kind);
    codec_bytes(c, &e->data);
    codec_require(c, e->term != 0 && e->kind <= JOURNAL_ROSTER && e->data.n <= ENTRY_BYTES_MAX);
    if (c->reads && e->kind == JOURNAL_ROSTER)
        codec_require(c, roster_decode(e->data, &roster) == 0);
}

void snapshot_code(struct codec *c, struct snapshot *s)
{
    codec_u64(c, &s->index);
    codec_u64(c, &s->term);
    codec_u64(c, &s->roster_index);
    roster_code(c, &s->roster);
    codec_bytes(c, &s->state);
    codec_require(c, s->index >= JOURNAL_FIRST_INDEX && s->index < JOURNAL_NUMBER_END && s->term != 0);
    codec_require(c, s->roster_index != 0 && s->roster_index <= s->index);
}

static void code_owner(struct codec *c, struct journal *j)
{
    codec_u64(c, &j->group_id);
    codec_u64(c, &j->self_id);
    master_addr_code(c, &j->self);
    codec_bool(c, &j->recovered);
    codec_require(c, j->group_id != 0 && j->self_id != 0);
}

/* What stands before the entries of a write. */
struct write_head {
    uint64_t term, vote, commit, first;
    uint32_t count;
};

static void code_write_head(struct codec *c, struct write_head *h)
{
    codec_u64(c, &h->term);
    codec_u64(c, &h->vote);
    codec_u64(c, &h->commit);
    codec_u64(c, &h->first);
    codec_count(c, &h->count, UINT32_MAX);
}

/* ---- writing ---- */

bool journal_dirty(const struct journal *j)
{
    return j->whole || j->promises_taken != j->promises || j->taken != journal_last(j);
}

bool journal_promises_kept(const struct journal *j)
{
    return j->promises_stored == j->promises;
}

void journal_mark(uint64_t file_bytes, uint8_t out[JOURNAL_MARK_BYTES])
{
    be64_put(out, file_bytes);
    be32_put(out + 8, crc32c(0, out, 8));
}

static size_t begin_record(struct codec *out)
{
    static const uint8_t head[RECORD_HEAD_BYTES];

    codec_append(out, bytes_of(head, sizeof head));
    return out->n;
}

static void end_record(struct codec *out, size_t body_at)
{
    if (out->rc != 0)
        return;
    be32_put(out->out + body_at - 8, (uint32_t)(out->n - body_at));
    be32_put(out->out + body_at - 4, crc32c(0, out->out + body_at, out->n - body_at));
}

/* journal_write_whole() ends this record. */
static void write_beginning(struct journal *j, struct journal_write *w)
{
    uint8_t head[HEAD_BYTES] = MAGIC;

    be32_put(head + 8, FORMAT);
    be32_put(head + 12, crc32c(0, head, 12));
    codec_append(&w->bytes, bytes_of(head, sizeof head));
    begin_record(&w->bytes);
    code_owner(&w->bytes, j);
    snapshot_code(&w->bytes, &j->snapshot);
    w->base_at = w->bytes.n;
    w->base = j->base;
    w->base->users++;
}

void journal_take(struct journal *j, struct journal_write *out)
{
    uint64_t behind = j->whole ? j->snapshot.index : j->taken;
    struct write_head h = {j->term, j->vote, j->commit, behind + 1, (uint32_t)(journal_last(j) - behind)};
    size_t body_at;

    CHECK(out->bytes.n == 0 && j->base != NULL && behind >= j->before);
    if (j->whole)
        write_beginning(j, out);
    body_at = begin_record(&out->bytes);
    code_write_head(&out->bytes, &h);
    for (uint32_t i = 0; i < h.count; i++)
        journal_entry_code(&out->bytes, &j->entries[behind - j->before + i]);
    end_record(&out->bytes, body_at);
    j->whole = false;
    j->taken = journal_last(j);
    j->promises_taken = j->promises;
}

/* Counts *bytes and *crc on. */
static int put_base(const struct journal_write *w, journal_piece_fn *put, void *arg, uint32_t *bytes, uint32_t *crc)
{
    struct codec piece = {0};
    uint32_t cursor = 0;
    int rc = 0;

    for (bool more = true; more && rc == 0; piece.n = 0) {
        while (more && piece.n < PIECE_BYTES)
            more = agreed_encode_part(&w->base->state, &cursor, &piece);
        rc = piece.rc != 0 ? piece.rc : put(arg, w->base_at + *bytes, codec_written(&piece));
        *crc = crc32c(*crc, piece.out, piece.n);
        *bytes += (uint32_t)piece.n;
    }
    codec_release(&piece);
    return rc;
}

int journal_write_whole(struct journal_write *w, journal_piece_fn *put, void *arg)
{
    const size_t body_at = HEAD_BYTES + RECORD_HEAD_BYTES, before_base = w->base_at - body_at;
    uint8_t *file = w->bytes.out;
    uint32_t bytes = 0, crc = 0;
    int rc = w->bytes.rc != 0 ? w->bytes.rc : put_base(w, put, arg, &bytes, &crc);

    if (rc != 0)
        return rc;
    be32_put(file + w->base_at - sizeof bytes, bytes); /* the state is the last field of its record */
    be32_put(file + HEAD_BYTES, (uint32_t)before_base + bytes);
    be32_put(file + HEAD_BYTES + 4, crc32c_combine(crc32c(0, file + body_at, before_base), crc, bytes));
    journal_mark(w->bytes.n + bytes, file + JOURNAL_MARK_AT);
    rc = put(arg, 0, bytes_of(file, w->base_at));
    return rc != 0 ? rc : put(arg, w->base_at + bytes, bytes_of(file + w->base_at, w->bytes.n - w->base_at));
}

void journal_write_release(struct journal_write *w)
{
    codec_release(&w->bytes);
    leave_base(&w->base);
}

void journal_written(struct journal *j, bool flushed)
{
    if (!flushed) {
        j->whole = true;
        return;
    }
    j->stored = j->taken;
    j->promises_stored = j->promises_taken;
}

/* ---- reading ---- */

/* False: no whole record stands at *at. */
static bool next_record(struct bytes file, size_t *at, struct codec *body)
{
    const char *head = file.p + *at;
    size_t left = file.n - *at, n = left >= RECORD_HEAD_BYTES ? be32_get(head) : 0;

    if (n == 0 || n > left - RECORD_HEAD_BYTES || be32_get(head + 4) != crc32c(0, head + RECORD_HEAD_BYTES, n))
        return false;
    *body = codec_reader(bytes_of(head + RECORD_HEAD_BYTES, n));
    *at += RECORD_HEAD_BYTES + n;
    return true;
}

static int read_beginning(struct journal *j, struct codec *c)
{
    struct snapshot s;

    code_owner(c, j);
    snapshot_code(c, &s);
    j->term = s.term;
    return c->rc != 0 ? c->rc : journal_install(j, &s);
}

static int read_write(struct journal *j, struct codec *c)
{
    struct write_head h;

    code_write_head(c, &h);
    codec_require(c, h.term >= j->term && h.term < JOURNAL_NUMBER_END);
    j->term = h.term;
    j->vote = h.vote;
    for (uint32_t i = 0; c->rc == 0 && i < h.count; i++) {
        struct journal_entry e;

        journal_entry_code(c, &e);
        if (c->rc == 0)
            c->rc = journal_put(j, h.first + i, &e);
    }
    codec_require(c, h.commit >= j->commit && h.commit <= journal_last(j));
    j->commit = h.commit;
    return c->rc;
}

/* The mark is written without a flush of its own, so it may be torn: then it says nothing. */
static uint64_t read_mark(const char *mark)
{
    return be32_get(mark + 8) == crc32c(0, mark, 8) ? be64_get(mark) : 0;
}

int journal_parse(struct bytes file, struct journal *j)
{
    size_t at = HEAD_BYTES, records = 0;
    struct codec body;
    int rc = 0;

    if (file.n < HEAD_BYTES || memcmp(file.p, MAGIC, 8) != 0 || be32_get(file.p + 12) != crc32c(0, file.p, 12))
        return DFS_ECORRUPT;
    if (be32_get(file.p + 8) != FORMAT)
        return DFS_EVERSION;
    while (rc == 0 && next_record(file, &at, &body))
        rc = records++ == 0 ? read_beginning(j, &body) : read_write(j, &body);
    if (rc == 0 && (records < 2 || at < read_mark(file.p + JOURNAL_MARK_AT)))
        rc = DFS_ECORRUPT;
    if (rc != 0)
        journal_release(j);
    return rc;
}
