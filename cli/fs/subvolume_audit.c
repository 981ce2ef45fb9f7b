/* Adds up what belongs to each subvolume. */
#include "cli/fs/subvolume_audit.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/base/fs_collection.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

struct audited_subvolume {
    uint64_t id; /* first, for order_by_u64() */
    char name[FS_SUBVOLUME_NAME_MAX + 1];
    char collection[JOURNAL_NAME_MAX]; /* as it was set, or "" */
    Fs__Subvolume row;                 /* only its numbers are valid */
    Fs__Counters stored, counted;
    uint64_t key_balance; /* the ids of its keys, less those in the index */
    bool has_root, has_counters, has_name, has_removal, has_wrong_index;
};

static struct audited_subvolume *search(const struct subvolume_audit *a, uint64_t id)
{
    if (a->count == 0)
        return NULL;
    return bsearch(&id, a->v, a->count, sizeof *a->v, order_by_u64);
}

/* For an id that a row names, or 0. */
static struct audited_subvolume *follow(struct subvolume_audit *a, uint64_t id)
{
    struct audited_subvolume *s = search(a, id);

    a->strays += id != 0 && s == NULL;
    return s;
}

static int take_subvolume(struct subvolume_audit *a, struct arena *arena, struct bytes key, struct bytes value)
{
    Fs__Subvolume *row;
    int rc = fs_subvolume_decode(arena, key, value, &row);

    if (rc != 0)
        return rc;
    if (!ARRAY_RESERVE(a->v, a->cap, a->count + 1))
        return DFS_ENOMEM;
    struct audited_subvolume *s = &a->v[a->count++];

    *s = (struct audited_subvolume){.id = row->id, .row = *row};
    memcpy(s->name, row->name, strlen(row->name) + 1);
    snprintf(s->collection, sizeof s->collection, "%s", fs_named_collection(row->placement));
    return 0;
}

static int take_counters(struct subvolume_audit *a, struct arena *arena, struct bytes key, struct bytes value)
{
    const Fs__Counters *counters = arena_unpack(arena, &fs__counters__descriptor, value);

    if (counters == NULL || key.n != ROW_HEAD_BYTES)
        return DFS_ECORRUPT;
    struct audited_subvolume *s = follow(a, be64_get(key.p + 1));
    if (s != NULL) {
        s->stored = *counters;
        s->has_counters = true;
    }
    return 0;
}

static int take_client(struct subvolume_audit *a, struct bytes value)
{
    struct fs_client_rights rights;
    int rc = fs_client_decode_rights(value, &rights);

    if (rc != 0)
        return rc;
    struct audited_subvolume *s = follow(a, rights.subvolume);
    if (s != NULL)
        s->counted.clients++;
    return 0;
}

static int take_key(struct subvolume_audit *a, struct arena *arena, struct bytes value)
{
    const Fs__Key *key = arena_unpack(arena, &fs__key__descriptor, value);

    if (key == NULL)
        return DFS_ECORRUPT;
    struct audited_subvolume *s = follow(a, key->subvolume);
    if (s != NULL) {
        s->counted.keys++;
        s->key_balance += key->id;
    }
    return 0;
}

static int take_index(struct subvolume_audit *a, struct bytes key)
{
    struct row_key k;

    if (key.n <= ROW_HEAD_BYTES)
        return DFS_ECORRUPT;
    uint64_t last = be64_get(key.p + key.n - sizeof last);
    struct audited_subvolume *s = follow(a, key.p[0] == FS_ROW_SUBVOLUME_KEY ? be64_get(key.p + 1) : last);

    if (s == NULL)
        return 0;
    if (key.p[0] == FS_ROW_SUBVOLUME_KEY)
        s->key_balance -= last;
    else if (bytes_eq(key, fs_subvolume_name_key(&k, s->name, s->id)))
        s->has_name = true;
    else if (bytes_eq(key, fs_removal_key(&k, &s->row)))
        s->has_removal = true;
    else
        s->has_wrong_index = true;
    return 0;
}

int subvolume_audit_row(struct subvolume_audit *a, struct arena *arena, struct bytes key, struct bytes value)
{
    switch (key.p[0]) {
    case FS_ROW_SUBVOLUME:
        return take_subvolume(a, arena, key, value);
    case FS_ROW_SUBVOLUME_COUNTERS:
        return take_counters(a, arena, key, value);
    case FS_ROW_CLIENT:
        return take_client(a, value);
    case FS_ROW_KEY:
        return take_key(a, arena, value);
    default:
        return take_index(a, key);
    }
}

void subvolume_audit_count(struct subvolume_audit *a, uint64_t subvolume, uint64_t inode, uint64_t bytes, bool is_trash)
{
    struct audited_subvolume *s = follow(a, subvolume);

    if (s == NULL)
        return;
    if (inode == subvolume) {
        s->has_root = true;
    } else if (is_trash) {
        s->counted.trash_files++;
        s->counted.trash_bytes += bytes;
    } else {
        s->counted.files++;
        s->counted.bytes += bytes;
    }
}

void subvolume_audit_count_upload(struct subvolume_audit *a, uint64_t subvolume, uint64_t bytes)
{
    struct audited_subvolume *s = follow(a, subvolume);

    if (s != NULL)
        s->counted.bytes += bytes;
}

const char *subvolume_audit_collection(const struct subvolume_audit *a, uint64_t subvolume, const char *inherited)
{
    const struct audited_subvolume *s = search(a, subvolume);

    return s != NULL && s->collection[0] != '\0' ? fs_normal_collection(s->collection) : inherited;
}

bool subvolume_audit_is_removed(const struct subvolume_audit *a, uint64_t subvolume)
{
    const struct audited_subvolume *s = search(a, subvolume);

    return s != NULL && s->row.state != FS__STATE__ACTIVE;
}

static const char *fault_of(const struct audited_subvolume *s)
{
    const Fs__Counters *stored = &s->stored, *counted = &s->counted;
    bool is_removed = s->row.state != FS__STATE__ACTIVE;

    if (!s->has_root)
        return "is the root of a subvolume, but does not exist";
    if (!s->has_counters || stored->bytes != counted->bytes || stored->files != counted->files ||
        stored->trash_bytes != counted->trash_bytes || stored->trash_files != counted->trash_files ||
        stored->clients != counted->clients || stored->keys != counted->keys)
        return "is a subvolume with wrong counters";
    if (!s->has_name || s->has_removal != is_removed || s->has_wrong_index || s->key_balance != 0)
        return "is a subvolume that differs from its indexes";
    return is_removed && counted->keys != 0 ? "is a removed subvolume that still has keys" : NULL;
}

uint64_t subvolume_audit_judge(const struct subvolume_audit *a, size_t index, Fs__Counters *total, const char **fault)
{
    const struct audited_subvolume *s = &a->v[index];

    if (s->row.state == FS__STATE__ACTIVE) {
        total->subvolumes++;
        total->full_subvolumes += fs_subvolume_is_nearly_full(&s->row, &s->stored);
    }
    *fault = fault_of(s);
    return s->id;
}
