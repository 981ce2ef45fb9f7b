/* The Raft log in memory, and the encoding and parsing of its file. */
#include "master/raft/raftlog.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define MAGIC "dfs-log\n"
#define FORMAT 1u
#define HEAD_BYTES        (RAFTLOG_MARK_AT + RAFTLOG_MARK_BYTES)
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

uint64_t raftlog_last(const struct raftlog *raftlog)
{
    return raftlog->before + raftlog->count;
}

const struct raftlog_entry *raftlog_get(const struct raftlog *raftlog, uint64_t index)
{
    CHECK(index > raftlog->before && index <= raftlog_last(raftlog));
    return &raftlog->entries[index - raftlog->before - 1];
}

uint64_t raftlog_members(const struct raftlog *raftlog, uint64_t index, struct member_list *out)
{
    for (index = min_u64(index, raftlog_last(raftlog)); index > raftlog->snapshot.index; index--) {
        const struct raftlog_entry *e = raftlog_get(raftlog, index);

        if (e->kind == RAFTLOG_MEMBERS && member_list_decode(e->data, out) == 0)
            return index;
    }
    *out = raftlog->snapshot.member_list;
    return raftlog->snapshot.members_index;
}

/* Applies the entries after the snapshot. */
static int apply_entries(const struct raftlog *raftlog, uint64_t last, struct fsm *to)
{
    int rc = 0;

    for (uint64_t index = raftlog->snapshot.index + 1; rc == 0 && index <= last; index++)
        if (raftlog_get(raftlog, index)->kind == RAFTLOG_COMMAND)
            rc = fsm_apply_bytes(to, raftlog_get(raftlog, index)->data);
    return rc;
}

int raftlog_replay(const struct raftlog *raftlog, struct fsm *out)
{
    struct codec state = {0};
    int rc;

    if (raftlog->base == NULL)
        return raftlog->snapshot.index != 0 ? DFS_ENOMEM : 0;
    fsm_encode(&raftlog->base->state, &state);
    rc = state.rc != 0 ? state.rc : fsm_apply_bytes(out, codec_written(&state));
    codec_release(&state);
    return rc != 0 ? rc : apply_entries(raftlog, raftlog_last(raftlog), out);
}

void raftlog_set_vote(struct raftlog *raftlog, uint64_t term, uint64_t vote)
{
    CHECK(term > raftlog->term || (term == raftlog->term && (raftlog->vote == 0 || raftlog->vote == vote)));
    raftlog->promises += term != raftlog->term || vote != raftlog->vote;
    raftlog->term = term;
    raftlog->vote = vote;
}

static void truncate_after(struct raftlog *raftlog, uint64_t index)
{
    while (raftlog->count > 0 && raftlog_last(raftlog) > index)
        free_bytes(raftlog->entries[--raftlog->count].data);
    raftlog->taken = min_u64(raftlog->taken, index);
    raftlog->stored = min_u64(raftlog->stored, index);
}

int raftlog_put(struct raftlog *raftlog, uint64_t index, const struct raftlog_entry *e)
{
    struct raftlog_entry copy = *e;

    if (index <= raftlog->commit || index > raftlog_last(raftlog) + 1 || e->term > raftlog->term ||
        e->term < (index - 1 > raftlog->before ? raftlog_get(raftlog, index - 1)->term : raftlog->snapshot.term))
        return DFS_ECORRUPT;
    if (!ARRAY_RESERVE(raftlog->entries, raftlog->cap, raftlog->count + 1))
        return DFS_ENOMEM;
    if (copy_bytes(e->data, &copy.data) != 0)
        return DFS_ENOMEM;
    truncate_after(raftlog, index - 1);
    raftlog->entries[raftlog->count++] = copy;
    return 0;
}

static void leave_base(struct raftlog_base **base)
{
    if (*base != NULL && --(*base)->users == 0) {
        fsm_release(&(*base)->state);
        free(*base);
    }
    *base = NULL;
}

int raftlog_install(struct raftlog *raftlog, const struct snapshot *s)
{
    struct raftlog_base *base = calloc(1, sizeof *base);
    int rc;

    if (base == NULL)
        return DFS_ENOMEM;
    base->users = 1;
    rc = fsm_apply_bytes(&base->state, s->state);
    if (rc != 0) {
        leave_base(&base);
        return rc;
    }
    leave_base(&raftlog->base);
    raftlog->base = base;
    raftlog->snapshot = *s;
    raftlog->snapshot.state = BYTES_NONE;
    raftlog->whole = true;
    truncate_after(raftlog, 0);
    raftlog->before = raftlog->commit = s->index;
    raftlog->promises++;
    return 0;
}

bool raftlog_may_compact(const struct raftlog *raftlog)
{
    return raftlog->base != NULL && raftlog->base->users == 1;
}

int raftlog_compact(struct raftlog *raftlog, uint64_t index, uint32_t trailing)
{
    uint32_t gone = index > raftlog->before + trailing ? (uint32_t)(index - trailing - raftlog->before) : 0;
    struct snapshot s = {.index = index, .term = raftlog_get(raftlog, index)->term};
    int rc;

    CHECK(index > raftlog->snapshot.index && index <= raftlog->commit && raftlog_may_compact(raftlog));
    rc = apply_entries(raftlog, index, &raftlog->base->state);
    if (rc != 0) {
        leave_base(&raftlog->base);
        return rc;
    }
    s.members_index = raftlog_members(raftlog, index, &s.member_list);
    raftlog->snapshot = s;
    raftlog->whole = true;
    for (uint32_t i = 0; i < gone; i++)
        free_bytes(raftlog->entries[i].data);
    raftlog->count -= gone;
    raftlog->before += gone;
    memmove(raftlog->entries, raftlog->entries + gone, raftlog->count * sizeof *raftlog->entries);
    return 0;
}

void raftlog_release(struct raftlog *raftlog)
{
    truncate_after(raftlog, 0);
    free(raftlog->entries);
    leave_base(&raftlog->base);
    memset(raftlog, 0, sizeof *raftlog);
}

/* ---- fields ---- */

void raftlog_entry_code(struct codec *c, struct raftlog_entry *e)
{
    struct member_list member_list;

    codec_u64(c, &e->term);
    codec_u8(c, &e->kind);
    codec_bytes(c, &e->data);
    codec_require(c, e->term != 0 && e->kind <= RAFTLOG_MEMBERS && e->data.n <= ENTRY_BYTES_MAX);
    if (c->reads && e->kind == RAFTLOG_MEMBERS)
        codec_require(c, member_list_decode(e->data, &member_list) == 0);
}

void snapshot_code(struct codec *c, struct snapshot *s)
{
    codec_u64(c, &s->index);
    codec_u64(c, &s->term);
    codec_u64(c, &s->members_index);
    member_list_code(c, &s->member_list);
    codec_bytes(c, &s->state);
    codec_require(c, s->index >= RAFTLOG_FIRST_INDEX && s->index < RAFTLOG_NUMBER_END && s->term != 0);
    codec_require(c, s->members_index != 0 && s->members_index <= s->index);
}

static void code_owner(struct codec *c, struct raftlog *raftlog)
{
    codec_u64(c, &raftlog->raft_cluster_id);
    codec_u64(c, &raftlog->self_id);
    master_addr_code(c, &raftlog->self);
    codec_bool(c, &raftlog->recovered);
    codec_require(c, raftlog->raft_cluster_id != 0 && raftlog->self_id != 0);
}

/* The header that precedes the entries of a write. */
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

bool raftlog_dirty(const struct raftlog *raftlog)
{
    return raftlog->whole || raftlog->promises_taken != raftlog->promises || raftlog->taken != raftlog_last(raftlog);
}

bool raftlog_promises_stored(const struct raftlog *raftlog)
{
    return raftlog->promises_stored == raftlog->promises;
}

void raftlog_mark(uint64_t file_bytes, uint8_t out[RAFTLOG_MARK_BYTES])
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

/* raftlog_write_whole() ends this record. */
static void write_beginning(struct raftlog *raftlog, struct raftlog_write *w)
{
    uint8_t head[HEAD_BYTES] = MAGIC;

    be32_put(head + 8, FORMAT);
    be32_put(head + 12, crc32c(0, head, 12));
    codec_append(&w->bytes, bytes_of(head, sizeof head));
    begin_record(&w->bytes);
    code_owner(&w->bytes, raftlog);
    snapshot_code(&w->bytes, &raftlog->snapshot);
    w->base_at = w->bytes.n;
    w->base = raftlog->base;
    w->base->users++;
}

void raftlog_take(struct raftlog *raftlog, struct raftlog_write *out)
{
    uint64_t after = raftlog->whole ? raftlog->snapshot.index : raftlog->taken;
    struct write_head h = {raftlog->term, raftlog->vote, raftlog->commit, after + 1, (uint32_t)(raftlog_last(raftlog) - after)};
    size_t body_at;

    CHECK(out->bytes.n == 0 && raftlog->base != NULL && after >= raftlog->before);
    if (raftlog->whole)
        write_beginning(raftlog, out);
    body_at = begin_record(&out->bytes);
    code_write_head(&out->bytes, &h);
    for (uint32_t i = 0; i < h.count; i++)
        raftlog_entry_code(&out->bytes, &raftlog->entries[after - raftlog->before + i]);
    end_record(&out->bytes, body_at);
    raftlog->whole = false;
    raftlog->taken = raftlog_last(raftlog);
    raftlog->promises_taken = raftlog->promises;
}

/* Adds to *bytes and *crc. */
static int put_base(const struct raftlog_write *w, raftlog_piece_fn *put, void *arg, uint32_t *bytes, uint32_t *crc)
{
    struct codec piece = {0};
    uint32_t cursor = 0;
    int rc = 0;

    for (bool more = true; more && rc == 0; piece.n = 0) {
        while (more && piece.n < PIECE_BYTES)
            more = fsm_encode_part(&w->base->state, &cursor, &piece);
        rc = piece.rc != 0 ? piece.rc : put(arg, w->base_at + *bytes, codec_written(&piece));
        *crc = crc32c(*crc, piece.out, piece.n);
        *bytes += (uint32_t)piece.n;
    }
    codec_release(&piece);
    return rc;
}

int raftlog_write_whole(struct raftlog_write *w, raftlog_piece_fn *put, void *arg)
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
    raftlog_mark(w->bytes.n + bytes, file + RAFTLOG_MARK_AT);
    rc = put(arg, 0, bytes_of(file, w->base_at));
    return rc != 0 ? rc : put(arg, w->base_at + bytes, bytes_of(file + w->base_at, w->bytes.n - w->base_at));
}

void raftlog_write_release(struct raftlog_write *w)
{
    codec_release(&w->bytes);
    leave_base(&w->base);
}

void raftlog_written(struct raftlog *raftlog, bool flushed)
{
    if (!flushed) {
        raftlog->whole = true;
        return;
    }
    raftlog->stored = raftlog->taken;
    raftlog->promises_stored = raftlog->promises_taken;
}

/* ---- reading ---- */

/* Returns false if there is no complete record at *at. */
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

static int read_beginning(struct raftlog *raftlog, struct codec *c)
{
    struct snapshot s;

    code_owner(c, raftlog);
    snapshot_code(c, &s);
    raftlog->term = s.term;
    return c->rc != 0 ? c->rc : raftlog_install(raftlog, &s);
}

static int read_write(struct raftlog *raftlog, struct codec *c)
{
    struct write_head h;

    code_write_head(c, &h);
    codec_require(c, h.term >= raftlog->term && h.term < RAFTLOG_NUMBER_END);
    raftlog->term = h.term;
    raftlog->vote = h.vote;
    for (uint32_t i = 0; c->rc == 0 && i < h.count; i++) {
        struct raftlog_entry e;

        raftlog_entry_code(c, &e);
        if (c->rc == 0)
            c->rc = raftlog_put(raftlog, h.first + i, &e);
    }
    codec_require(c, h.commit >= raftlog->commit && h.commit <= raftlog_last(raftlog));
    raftlog->commit = h.commit;
    return c->rc;
}

/* The mark has no flush of its own, so it may be torn; it then counts as 0. */
static uint64_t read_mark(const char *mark)
{
    return be32_get(mark + 8) == crc32c(0, mark, 8) ? be64_get(mark) : 0;
}

int raftlog_parse(struct bytes file, struct raftlog *raftlog)
{
    size_t at = HEAD_BYTES, records = 0;
    struct codec body;
    int rc = 0;

    if (file.n < HEAD_BYTES || memcmp(file.p, MAGIC, 8) != 0 || be32_get(file.p + 12) != crc32c(0, file.p, 12))
        return DFS_ECORRUPT;
    if (be32_get(file.p + 8) != FORMAT)
        return DFS_EVERSION;
    while (rc == 0 && next_record(file, &at, &body))
        rc = records++ == 0 ? read_beginning(raftlog, &body) : read_write(raftlog, &body);
    if (rc == 0 && (records < 2 || at < read_mark(file.p + RAFTLOG_MARK_AT)))
        rc = DFS_ECORRUPT;
    if (rc != 0)
        raftlog_release(raftlog);
    return rc;
}
