/* Encodes and decodes the saved journals of a backup, and rolls a root back to a pin. */
#include "cli/backup/saved.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/cluster/journal_message.h"
#include "net/sys/disk.h"

#define MAGIC       "DFSSAVED"
#define MAGIC_BYTES 8u
#define HEAD_BYTES  (16u + JOURNAL_NAME_MAX)
#define LIMIT_BYTES 16u

enum saved_format { FORMAT_PLAIN = 1, FORMAT_WITH_LIMITS };

/* ---- the set ---- */

int saved_journals_add(struct saved_journals *s, struct journal_root *root)
{
    if (!ARRAY_RESERVE(s->roots, s->cap, (size_t)s->count + 1))
        return DFS_ENOMEM;
    s->roots[s->count++] = *root;
    *root = (struct journal_root){0};
    return 0;
}

struct journal_root *saved_journals_find(const struct saved_journals *s, uint64_t id)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (s->roots[i].id == id)
            return &s->roots[i];
    return NULL;
}

/* If a disk was replaced while the journals were pinned, two have its name, and the later one counts. */
const struct journal_root *saved_journals_find_named(const struct saved_journals *s, const char *name)
{
    for (uint32_t i = s->count; i-- > 0;)
        if (!s->roots[i].is_removed && strcmp(s->roots[i].name, name) == 0)
            return &s->roots[i];
    return NULL;
}

bool saved_journals_lack_parent(const struct saved_journals *s, const struct journal_root *root)
{
    const struct journal_root *parent = saved_journals_find(s, root->parent_id);

    return root->parent_id != 0 && (parent == NULL || journal_pins_find(&parent->pins, root->parent_pin) == NULL);
}

void saved_journals_release(struct saved_journals *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        journal_root_release(&s->roots[i]);
    free(s->roots);
    *s = (struct saved_journals){0};
}

static int list_garbage(const struct journal_root *root, bool keeps_trash, struct key_runs *out)
{
    struct journal_pins pins = {.v = calloc(root->pins.count + 1u, sizeof *pins.v)};
    int rc = 0;

    if (pins.v == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < root->pins.count; i++)
        if (keeps_trash || !journal_pin_is_undo(root->pins.v[i].name))
            pins.v[pins.count++] = root->pins.v[i];
    if (!keeps_trash && root->is_removed)
        journal_pins_drop_trash(&pins);
    for (uint32_t i = 0; i < root->dead.count && rc == 0; i++)
        if (!journal_pins_keep(&pins, &root->dead.v[i]))
            rc = key_runs_add(out, &root->dead.v[i].first, root->dead.v[i].count);
    free(pins.v);
    return rc;
}

int saved_journals_list_garbage(const struct saved_journals *s, bool keeps_trash, struct key_runs *out)
{
    int rc = 0;

    for (uint32_t i = 0; i < s->count && rc == 0; i++)
        rc = list_garbage(&s->roots[i], keeps_trash, out);
    key_runs_sort(out);
    return rc;
}

/* ---- encoding ---- */

struct output {
    char *p;
    size_t n, cap;
    int rc; /* nothing is appended after a failure */
};

static void put(struct output *o, struct bytes b)
{
    if (o->rc == 0 && b.n > SAVED_JOURNALS_BYTES_MAX - o->n)
        o->rc = DFS_ETOOBIG;
    if (o->rc == 0 && !ARRAY_RESERVE(o->p, o->cap, o->n + b.n))
        o->rc = DFS_ENOMEM;
    if (o->rc != 0)
        return;
    memcpy(o->p + o->n, b.p, b.n);
    o->n += b.n;
}

static void put_u32(struct output *o, uint32_t value)
{
    char bytes[4];

    be32_put(bytes, value);
    put(o, bytes_of(bytes, sizeof bytes));
}

/* Appends and frees what an encoder has returned with `rc`. */
static void put_part(struct output *o, int rc, const struct bytes *part)
{
    if (rc != 0) {
        o->rc = rc;
        return;
    }
    put_u32(o, (uint32_t)part->n);
    put(o, *part);
    free((void *)(uintptr_t)part->p);
}

static void put_limit(struct output *o, struct rate_limit limit)
{
    char bytes[LIMIT_BYTES];

    be64_put(bytes, limit.bytes_per_s);
    be64_put(bytes + 8, limit.iops);
    put(o, bytes_of(bytes, sizeof bytes));
}

static void put_journal(struct output *o, const struct journal_root *root)
{
    struct journal_root bare = *root;
    struct bytes part;

    bare.dead = (struct dead_runs){0};
    put_part(o, journal_root_encode(&bare, &part), &part);
    put_part(o, journal_pins_encode(root, &root->pins, &part), &part);
    for (uint32_t at = 0; at < root->dead.count; at += DEAD_LIST_RUNS_MAX) {
        uint32_t count = (uint32_t)min_u64(root->dead.count - at, DEAD_LIST_RUNS_MAX);

        put_part(o, dead_list_encode(root, root->dead.v + at, count, &part), &part);
    }
    put_u32(o, 0);
    put_limit(o, root->limit);
}

int saved_journals_encode(const struct saved_journals *s, struct bytes *out)
{
    char collection[JOURNAL_NAME_MAX] = {0};
    struct output o = {0};

    memcpy(collection, s->collection, strnlen(s->collection, sizeof collection - 1));
    put(&o, BYTES_LIT(MAGIC));
    put_u32(&o, FORMAT_WITH_LIMITS);
    put_u32(&o, s->count);
    put(&o, bytes_of(collection, sizeof collection));
    for (uint32_t i = 0; i < s->count; i++)
        put_journal(&o, &s->roots[i]);
    if (o.rc == 0)
        put_u32(&o, crc32c(0, o.p, o.n));
    if (o.rc == 0)
        *out = bytes_of(o.p, o.n);
    else
        free(o.p);
    return o.rc;
}

/* ---- decoding ---- */

bool saved_journals_recognize(struct bytes start)
{
    return start.n >= MAGIC_BYTES && memcmp(start.p, MAGIC, MAGIC_BYTES) == 0;
}

static int take_part(struct bytes *in, struct bytes *part)
{
    if (in->n < 4 || be32_get(in->p) > in->n - 4)
        return DFS_ECORRUPT;
    *part = bytes_of(in->p + 4, be32_get(in->p));
    *in = bytes_of(part->p + part->n, in->n - 4 - part->n);
    return 0;
}

static int take_dead_list(struct bytes part, struct journal_root *root)
{
    struct dead_runs runs = {0};
    int rc = dead_list_decode(root, part, &runs);

    for (uint32_t i = 0; i < runs.count && rc == 0; i++)
        rc = dead_runs_add(&root->dead, &runs.v[i]);
    free(runs.v);
    return rc;
}

static int take_limit(struct bytes *in, struct rate_limit *out)
{
    if (in->n < LIMIT_BYTES)
        return DFS_ECORRUPT;
    *out = (struct rate_limit){be64_get(in->p), be64_get(in->p + 8)};
    *in = bytes_of(in->p + LIMIT_BYTES, in->n - LIMIT_BYTES);
    return out->bytes_per_s < JOURNAL_NUMBER_END && out->iops < JOURNAL_NUMBER_END ? 0 : DFS_ECORRUPT;
}

static int take_journal(struct bytes *in, enum saved_format format, struct saved_journals *s)
{
    struct journal_root root = {0};
    struct bytes part;
    int rc = take_part(in, &part);

    if (rc == 0)
        rc = journal_root_decode(part, &root);
    if (rc == 0 && (root.range_count != 0 || root.lists.count != 0))
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = take_part(in, &part);
    if (rc == 0)
        rc = journal_pins_decode(&root, part, &root.pins);
    while (rc == 0 && (rc = take_part(in, &part)) == 0 && part.n != 0)
        rc = take_dead_list(part, &root);
    if (rc == 0 && format == FORMAT_WITH_LIMITS)
        rc = take_limit(in, &root.limit);
    if (rc == 0)
        rc = saved_journals_add(s, &root);
    journal_root_release(&root);
    return rc;
}

int saved_journals_decode(struct bytes in, struct saved_journals *out)
{
    int rc = 0;

    *out = (struct saved_journals){0};
    if (in.n < HEAD_BYTES + 4 || !saved_journals_recognize(in) || be32_get(in.p + in.n - 4) != crc32c(0, in.p, in.n - 4))
        return DFS_ECORRUPT;
    uint32_t format = be32_get(in.p + MAGIC_BYTES);

    if (format != FORMAT_PLAIN && format != FORMAT_WITH_LIMITS)
        return DFS_EVERSION;
    struct bytes rest = bytes_of(in.p + HEAD_BYTES, in.n - HEAD_BYTES - 4);
    memcpy(out->collection, in.p + HEAD_BYTES - JOURNAL_NAME_MAX, JOURNAL_NAME_MAX - 1);
    for (uint32_t count = be32_get(in.p + MAGIC_BYTES + 4); count > 0 && rc == 0; count--)
        rc = take_journal(&rest, format, out);
    if (rc == 0 && rest.n != 0)
        rc = DFS_ECORRUPT;
    if (rc != 0)
        saved_journals_release(out);
    return rc;
}

int saved_journals_load(const struct restore_source *source, struct saved_journals *out)
{
    struct bytes content = BYTES_NONE;
    int rc = restore_source_saved(source, SAVED_JOURNALS, &content);

    if (rc == 0)
        rc = saved_journals_decode(content, out);
    free((void *)(uintptr_t)content.p);
    return rc;
}

int saved_journals_of_reader(const struct backup_reader *reader, struct saved_journals *out)
{
    struct bytes content = BYTES_NONE;
    int rc = backup_reader_journals(reader, &content);

    *out = (struct saved_journals){0};
    if (rc == 0)
        rc = saved_journals_decode(content, out);
    free((void *)(uintptr_t)content.p);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- rolling back ---- */

void root_drop_pin(struct journal_root *root, uint32_t index)
{
    struct journal_pins *pins = &root->pins;

    ARRAY_REMOVE(pins->v, pins->count, index);
}

/* What died after the checkpoint is either in use again, or newer than the checkpoint and so garbage that no pin may keep. */
static void revive_needles(struct dead_runs *dead, uint64_t checkpoint)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < dead->count; i++) {
        struct dead_run run = dead->v[i];

        if (run.died > checkpoint && run.born <= checkpoint)
            continue;
        if (run.died > checkpoint)
            run.born = run.died = run.bytes = 0;
        dead->v[kept++] = run;
    }
    dead->count = kept;
}

void root_roll_back(struct journal_root *root, const struct journal_pin *pin)
{
    root->range_count = 0;
    root->pin_table = (struct fid){0};
    if (pin == NULL)
        return;
    root->checkpoint = pin->checkpoint;
    root->manifest = pin->manifest;
    root->usage.size_bytes = pin->size_bytes;
    root->usage.live_bytes = pin->live_bytes;
    revive_needles(&root->dead, root->checkpoint);
    while (root->pins.count > 0 && root->pins.v[root->pins.count - 1].checkpoint > root->checkpoint)
        root->pins.count--;
}
