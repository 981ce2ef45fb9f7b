/* Keys and names are stored as digests, so an entry has a fixed size.  Users choose names, so it must resist collisions. */
#include "gateway/fs/base/inode_acls.h"

#include <sodium.h>
#include <sys/stat.h>

#include "gateway/fs/base/format.h"
#include "gateway/fs/base/injected_bugs.h"
#include "needle/err.h"

#define DIGEST_BYTES 16u
#define ACL_MAX      2u /* S3__ACL__PUBLIC_READ_WRITE */

struct digest {
    uint8_t bytes[crypto_hash_sha256_BYTES];
};

/* ---- digests ---- */

static struct digest digest_of_place(uint64_t directory, struct bytes name)
{
    crypto_hash_sha256_state state;
    struct digest d;
    char id[sizeof directory];

    be64_put(id, directory);
    crypto_hash_sha256_init(&state);
    crypto_hash_sha256_update(&state, (const uint8_t *)id, sizeof id);
    crypto_hash_sha256_update(&state, (const uint8_t *)name.p, name.n);
    crypto_hash_sha256_final(&state, d.bytes);
    return d;
}

static struct digest digest_of_key(struct bytes key)
{
    return digest_of_place(0, key);
}

static bool is_digest(ProtobufCBinaryData stored, const struct digest *d)
{
    return stored.len == DIGEST_BYTES && memcmp(stored.data, d->bytes, DIGEST_BYTES) == 0;
}

static int store_digest(struct arena *arena, struct digest d, ProtobufCBinaryData *out)
{
    char *copy = arena_text(arena, bytes_of(d.bytes, DIGEST_BYTES));

    if (copy == NULL)
        return DFS_ENOMEM;
    *out = fs_binary(bytes_of(copy, DIGEST_BYTES));
    return 0;
}

/* A copy of the array with room for one more element, or NULL. */
static void *lengthen(struct arena *arena, const void *array, size_t count, size_t size)
{
    void *longer = arena_array(arena, count + 1, size);

    if (longer != NULL && count != 0)
        memcpy(longer, array, count * size);
    return longer;
}

/* ---- the object info ---- */

static bool is_valid(const Fs__InodeAcls *s)
{
    if (s->acl > ACL_MAX || s->n_named > INODE_ACLS_MAX)
        return false;
    for (size_t i = 0; i < s->n_named; i++)
        if (s->named[i]->acl > ACL_MAX)
            return false;
    return s->untied == NULL || (s->untied->acl <= ACL_MAX && s->untied->n_changed_places <= INODE_ACLS_MAX);
}

/* At least 1, which is the bound_ms of a binding of release 0.7.0 that has been restored. */
static uint64_t ctime_ms(const Fs__Inode *inode)
{
    return inode->ctime_s <= 0 ? 1 : min_u64((uint64_t)inode->ctime_s, UINT32_MAX) * 1000 + inode->ctime_ns / 1000000;
}

/* A file in the trash has lost the name that its row records. */
static int read_as_released(struct arena *arena, const Fs__InodeRow *row, uint32_t acl, struct inode_acls *out)
{
    out->untied = arena_message(arena, &fs__untied_acl__descriptor);
    if (out->untied == NULL)
        return DFS_ENOMEM;
    out->is_as_released = true;
    out->untied->acl = acl;
    out->untied->version = row->inode->version;
    out->untied->as_of_ms = ctime_ms(row->inode);
    if (row->inode->links != 0 || S_ISDIR(row->inode->mode))
        return 0;
    return inode_acls_note_name(arena, out, row->directory, fs_bytes(row->name));
}

int inode_acls_read(struct arena *arena, const Fs__InodeRow *row, struct inode_acls *out)
{
    const Fs__InodeAcls *s = row->info.len != 0 ? arena_unpack(arena, &fs__inode_acls__descriptor, fs_bytes(row->info)) : NULL;

    *out = (struct inode_acls){0};
    if (s == NULL || !is_valid(s))
        return arena->failed ? DFS_ENOMEM : 0;
    if (s->acl != 0 && s->n_named == 0 && s->untied == NULL)
        return read_as_released(arena, row, s->acl, out);
    *out = (struct inode_acls){.named = s->named, .count = s->n_named, .untied = s->untied};
    return 0;
}

/* The other fields of the object info pass through as unknown ones. */
int inode_acls_write(struct arena *arena, const struct inode_acls *a, ProtobufCBinaryData info, ProtobufCBinaryData *out)
{
    const Fs__InodeAcls *old = info.len != 0 ? arena_unpack(arena, &fs__inode_acls__descriptor, fs_bytes(info)) : NULL;
    Fs__InodeAcls s = FS__INODE_ACLS__INIT;

    if (old != NULL)
        s.base = old->base;
    s.named = a->named;
    s.n_named = a->count;
    s.untied = a->untied;
    s.acl = a->untied != NULL ? a->untied->acl : 0;
    for (size_t i = 0; i < a->count; i++)
        s.acl = (uint32_t)max_u64(s.acl, a->named[i]->acl);
    struct bytes packed = arena_pack(arena, &s.base);

    if (arena->failed)
        return DFS_ENOMEM;
    *out = fs_binary(packed);
    return 0;
}

/* ---- named ACLs ---- */

static bool applies_to(const Fs__NamedAcl *named, struct acl_scope bucket)
{
    return named->bucket != 0 ? named->bucket == bucket.id : bucket.bound_ms <= named->as_of_ms;
}

uint32_t inode_acls_find(const struct inode_acls *a, struct acl_scope bucket, struct bytes key)
{
    uint32_t tied = 0;

    if (a->count == 0)
        return 0;
    const struct digest d = digest_of_key(key);

    for (size_t i = 0; i < a->count; i++) {
        if ((!is_digest(a->named[i]->key, &d) && !INJECTED(FS_BUG_ACL_FOR_ALL_NAMES)) || !applies_to(a->named[i], bucket))
            continue;
        if (a->named[i]->bucket != 0)
            return a->named[i]->acl;
        tied = a->named[i]->acl;
    }
    return tied;
}

bool inode_acls_has_own(const struct inode_acls *a, uint64_t bucket, struct bytes key)
{
    if (a->count == 0)
        return false;
    const struct digest d = digest_of_key(key);

    for (size_t i = 0; i < a->count; i++)
        if (a->named[i]->bucket == bucket && is_digest(a->named[i]->key, &d))
            return true;
    return false;
}

/* Adds the entry, or replaces that of the same bucket and key. */
static int put_named(struct arena *arena, struct inode_acls *a, struct bytes key, const Fs__NamedAcl *values)
{
    const struct digest d = digest_of_key(key);
    size_t at = 0;

    while (at < a->count && !(a->named[at]->bucket == values->bucket && is_digest(a->named[at]->key, &d)))
        at++;
    if (at == INODE_ACLS_MAX)
        return DFS_ETOOBIG;
    Fs__NamedAcl **list = lengthen(arena, a->named, a->count, sizeof(Fs__NamedAcl *));
    Fs__NamedAcl *named = arena_alloc(arena, sizeof *named);

    if (list == NULL || named == NULL)
        return DFS_ENOMEM;
    *named = *values;
    list[at] = named;
    a->named = list;
    a->count += at == a->count;
    return store_digest(arena, d, &named->key);
}

int inode_acls_set(struct arena *arena, struct inode_acls *a, struct acl_scope bucket, struct bytes key, uint32_t acl)
{
    size_t kept = 0;

    if (acl != 0)
        return put_named(arena, a, key, FS_MESSAGE(NamedAcl, named_acl, .acl = acl, .bucket = bucket.id));
    if (a->count == 0)
        return 0;
    const struct digest d = digest_of_key(key);

    for (size_t i = 0; i < a->count; i++)
        if ((!is_digest(a->named[i]->key, &d) && !INJECTED(FS_BUG_ACL_FOR_ALL_NAMES)) || !applies_to(a->named[i], bucket))
            a->named[kept++] = a->named[i];
    a->count = kept;
    return 0;
}

static void filter_by_key(struct inode_acls *a, struct bytes key, bool keeps_key)
{
    size_t kept = 0;

    if (a->count == 0)
        return;
    const struct digest d = digest_of_key(key);

    for (size_t i = 0; i < a->count; i++)
        if (is_digest(a->named[i]->key, &d) == keeps_key)
            a->named[kept++] = a->named[i];
    a->count = kept;
}

void inode_acls_keep_only(struct inode_acls *a, struct bytes key)
{
    filter_by_key(a, key, true);
}

void inode_acls_remove_key(struct inode_acls *a, struct bytes key)
{
    filter_by_key(a, key, false);
}

/* ---- the untied ACL ---- */

/* The number of places if it is none of them. */
static size_t find_place(const Fs__UntiedAcl *untied, const struct digest *d)
{
    size_t at = 0;

    while (at < untied->n_changed_places && !is_digest(untied->changed_places[at], d))
        at++;
    return at;
}

bool inode_acls_had_name(const struct inode_acls *a, uint64_t directory, struct bytes name)
{
    const struct digest d = digest_of_place(directory, name);

    return find_place(a->untied, &d) == a->untied->n_changed_places;
}

bool inode_acls_is_unmoved(const Fs__InodeRow *directory, uint64_t version)
{
    const Fs__DirectoryMove *move = directory->move;

    if (move == NULL || move->last_version <= version)
        return true;
    const struct digest d = digest_of_place(directory->directory, fs_bytes(directory->name));

    return move->first_version > version && is_digest(move->first_place, &d);
}

int inode_acls_note_move(struct arena *arena, Fs__InodeRow *directory, uint64_t version)
{
    if (directory->move != NULL) {
        directory->move->last_version = version;
        return 0;
    }
    directory->move = arena_message(arena, &fs__directory_move__descriptor);
    if (directory->move == NULL)
        return DFS_ENOMEM;
    directory->move->first_version = version;
    directory->move->last_version = version;
    return store_digest(arena, digest_of_place(directory->directory, fs_bytes(directory->name)), &directory->move->first_place);
}

/* A name is gained and lost in turn, so a second change takes the first back. */
int inode_acls_note_name(struct arena *arena, struct inode_acls *a, uint64_t directory, struct bytes name)
{
    const struct digest d = digest_of_place(directory, name);
    Fs__UntiedAcl *untied = a->untied;
    size_t at = find_place(untied, &d);

    if (at < untied->n_changed_places) {
        untied->changed_places[at] = untied->changed_places[--untied->n_changed_places];
        return 0;
    }
    if (at == INODE_ACLS_MAX) {
        inode_acls_drop_untied(a);
        return 0;
    }
    ProtobufCBinaryData *places = lengthen(arena, untied->changed_places, at, sizeof *places);

    if (places == NULL)
        return DFS_ENOMEM;
    untied->changed_places = places;
    untied->n_changed_places++;
    return store_digest(arena, d, &places[at]);
}

int inode_acls_tie(struct arena *arena, struct inode_acls *a, struct bytes key)
{
    return put_named(arena, a, key, FS_MESSAGE(NamedAcl, named_acl, .acl = a->untied->acl, .as_of_ms = a->untied->as_of_ms));
}

/* ---- copies ---- */

int inode_acls_keep_older(struct arena *arena, struct inode_acls *a, uint64_t directory, struct bytes key,
                          const Fs__InodeRow *const *ancestors, size_t count)
{
    if (a->untied == NULL || !inode_acls_had_name(a, directory, inode_acls_name_of(key)))
        return 0;
    for (size_t i = 0; i < count; i++)
        if (!inode_acls_is_unmoved(ancestors[i], a->untied->version))
            return 0;
    return inode_acls_tie(arena, a, key);
}

void inode_acls_drop_untied(struct inode_acls *a)
{
    a->untied = NULL;
    a->is_as_released = false;
}

struct bytes inode_acls_name_of(struct bytes key)
{
    size_t end = key.n - (key.n != 0 && key.p[key.n - 1] == '/'), start = end;

    while (start != 0 && key.p[start - 1] != '/')
        start--;
    return bytes_of(key.p + start, end - start);
}
