/* An object is judged by the collection that its row names.  Where that is not one, its bucket's collections stand in. */
#include "gateway/s3/store/collections.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/room_watch.h"
#include "gateway/journal/space.h"
#include "gateway/s3/base/bucket_collections.h"
#include "needle/array.h"
#include "needle/crc.h"
#include "net/cluster/derived_collection.h"
#include "net/cluster/trash_room.h"

#define OTHER_COLLECTIONS_MAX 16u /* of a bucket, whose row every call on its objects decodes */

/* ---- changes ---- */

static bool is_valid_change(const S3__Pair *change)
{
    const char *class_name = s3_class_name_of(change->name);

    return strcmp(change->name, S3_ANY_CLASS) == 0 || (class_name != NULL && strcmp(class_name, change->name) == 0);
}

/* Appends the pair as a bucket stores it, if it does.  DFS_ENOMEM. */
static int append_pair(struct s3_txn *t, S3__Bucket *bucket, const S3__Pair *change)
{
    const char *value = s3_stored_collection(change);

    if (value == NULL)
        return 0;
    S3__Pair *pair = arena_message(&t->arena, &s3__pair__descriptor);
    if (pair == NULL)
        return DFS_ENOMEM;
    pair->name = change->name;
    pair->value = (char *)value;
    bucket->collections[bucket->n_collections++] = pair;
    return 0;
}

static int merge_pairs(struct s3_txn *t, S3__Bucket *bucket, const S3__Bucket *before, const S3__Bucket *values)
{
    int rc = 0;

    bucket->n_collections = 0;
    bucket->collections = arena_array(&t->arena, before->n_collections + values->n_collections + 1, sizeof(S3__Pair *));
    if (bucket->collections == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < before->n_collections; i++)
        if (s3_collection_pair(values, before->collections[i]->name) == NULL)
            bucket->collections[bucket->n_collections++] = before->collections[i];
    for (size_t i = 0; i < values->n_collections && rc == 0; i++) {
        const S3__Pair *change = values->collections[i];

        if (!is_valid_change(change) || s3_collection_pair(values, change->name) != change)
            return S3_INVALID_ARGUMENT;
        rc = append_pair(t, bucket, change);
    }
    return rc;
}

/* The list has room for OTHER_COLLECTIONS_MAX, and loses its oldest name when it is full. */
static void add_other(S3__Bucket *bucket, const char *collection)
{
    char **names = bucket->other_collections;

    if (s3_names_collection(bucket, collection) || (collection[0] != '\0' && !collection_is_derived(collection)))
        return;
    for (size_t i = 0; i < bucket->n_other_collections; i++)
        if (strcmp(names[i], collection) == 0)
            return;
    if (bucket->n_other_collections == OTHER_COLLECTIONS_MAX)
        ARRAY_REMOVE(names, bucket->n_other_collections, 0);
    names[bucket->n_other_collections++] = (char *)collection;
}

int collections_change(struct s3_txn *t, S3__Bucket *bucket, const S3__Bucket *values, bool has_content)
{
    const S3__Bucket before = *bucket;
    int rc = merge_pairs(t, bucket, &before, values);

    if (rc != 0)
        return rc;
    bucket->n_other_collections = 0;
    bucket->other_collections = arena_array(&t->arena, OTHER_COLLECTIONS_MAX, sizeof(char *));
    if (bucket->other_collections == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < before.n_other_collections && has_content; i++)
        add_other(bucket, before.other_collections[i]);
    for (unsigned i = 0; i < S3_STORAGE_CLASSES && has_content; i++)
        add_other(bucket, s3_collection_for(&before, (S3__StorageClass)i));
    for (size_t i = 0; i < values->n_other_collections; i++)
        add_other(bucket, values->other_collections[i]);
    return 0;
}

/* ---- the collections that a bucket has used ---- */

/* Numbers them from 0 on, with repetitions.  NULL after the last. */
static const char *used_collection(const S3__Bucket *bucket, size_t index)
{
    if (index < S3_STORAGE_CLASSES)
        return s3_collection_for(bucket, (S3__StorageClass)index);
    index -= S3_STORAGE_CLASSES;
    return index < bucket->n_other_collections ? bucket->other_collections[index] : NULL;
}

bool collections_are_used(const S3__Bucket *bucket)
{
    return bucket->n_collections + bucket->n_other_collections != 0;
}

static bool is_watched(const struct s3_holder *h, const char *collection)
{
    for (size_t i = 0; i < h->collection_count; i++)
        if (strcmp(h->collections[i].name, collection) == 0)
            return true;
    return false;
}

int collections_watch(struct s3_holder *h, const S3__Bucket *bucket)
{
    const char *name;

    if (h->map == NULL || !collections_are_used(bucket))
        return 0;
    for (size_t i = 0; (name = used_collection(bucket, i)) != NULL && h->collection_count < ROOM_WATCH_MAX; i++) {
        if (!collection_is_derived(name) || is_watched(h, name))
            continue;
        if (!ARRAY_RESERVE(h->collections, h->collection_cap, h->collection_count + 1))
            return DFS_ENOMEM;
        snprintf(h->collections[h->collection_count++].name, sizeof h->collections->name, "%s", name);
    }
    return 0;
}

void collections_release(struct s3_holder *h)
{
    free(h->collections);
}

/* ---- room ---- */

static struct space_state space_of(const struct s3_holder *h, const char *collection)
{
    if (h->map == NULL)
        return (struct space_state){.room_bytes = UINT64_MAX};
    struct journal *journal = map_journal(h->map);
    struct space_state space = space_state_of_room(journal_room_in(journal, collection));
    struct pin_terms pins = journal_pin_terms(journal);

    if (collection[0] != '\0')
        pins.rotating_peak_bytes = 0; /* that is a room of the base */
    return trash_room_state(space, &pins, h->sums.kept_trash_bytes);
}

/* The level and the retention both follow from this share. */
static double share_of_target(struct space_state s)
{
    return (double)s.room_bytes / (double)max_u64(space_target_bytes(s), 1);
}

static struct space_state scarcer(struct space_state a, struct space_state b)
{
    return share_of_target(b) < share_of_target(a) ? b : a;
}

struct space_state collections_bucket_space(const struct s3_holder *h, const S3__Bucket *bucket)
{
    if (bucket == NULL || !collections_are_used(bucket))
        return space_of(h, "");
    struct space_state scarcest = space_of(h, used_collection(bucket, 0));
    const char *name;

    for (size_t i = 1; (name = used_collection(bucket, i)) != NULL; i++)
        scarcest = scarcer(scarcest, space_of(h, name));
    return scarcest;
}

/* Deleting such an object frees only a row, which is not worth a gap in the trash of a bucket that still has room. */
static struct space_state space_without_body(const struct s3_holder *h, const S3__Bucket *bucket)
{
    if (bucket == NULL || !collections_are_used(bucket))
        return space_of(h, "");
    return (struct space_state){.room_bytes = UINT64_MAX};
}

struct space_state collections_object_space(const struct s3_holder *h, const S3__Bucket *bucket, const S3__Object *object)
{
    const char *name;

    if (object->size == 0)
        return space_without_body(h, bucket);
    for (size_t i = 0; bucket != NULL && (name = used_collection(bucket, i)) != NULL; i++)
        if (s3_collection_hash(name) == object->collection_hash)
            return space_of(h, name);
    return collections_bucket_space(h, bucket);
}

struct space_state collections_scarcest_space(const struct s3_holder *h)
{
    struct space_state scarcest = space_of(h, "");

    for (size_t i = 0; i < h->collection_count; i++)
        scarcest = scarcer(scarcest, space_of(h, h->collections[i].name));
    return scarcest;
}

static uint32_t add_shortage(uint32_t hash, struct space_state space)
{
    enum space_level level = space_level_of(space);
    uint8_t shortage = level >= SPACE_SHORT ? (uint8_t)level : 0;

    return crc32c(hash, &shortage, sizeof shortage);
}

uint32_t collections_shortage_hash(const struct s3_holder *h)
{
    uint32_t hash = add_shortage(0, space_of(h, ""));

    for (size_t i = 0; i < h->collection_count; i++)
        hash = add_shortage(hash, space_of(h, h->collections[i].name));
    return hash;
}
