/* Turns the options into a pair of Bucket.collections, and the stored pairs into text and JSON. */
#include "cli/s3/s3_collections.h"

#include <stdio.h>

#include "cli/admin/collection_choice.h"
#include "gateway/s3/base/bucket_collections.h"
#include "needle/err.h"
#include "net/cluster/derived_collection.h"

const char *s3_collections_usage_error(const struct tool_options *o)
{
    if (o->storage_class[0] == '\0')
        return NULL;
    if (o->collection[0] == '\0')
        return "-storageClass needs -collection";
    return s3_class_name_of(o->storage_class) != NULL ? NULL : "the storage classes are " S3_STORAGE_CLASS_NAMES;
}

int s3_collections_of_options(struct command_run *run, S3__Bucket *values)
{
    const struct tool_options *o = run->options;

    if (o->collection[0] == '\0')
        return 0;
    S3__Pair *pair = arena_message(&run->arena, &s3__pair__descriptor);
    S3__Pair **pairs = arena_array(&run->arena, 1, sizeof(S3__Pair *));
    if (pair == NULL || pairs == NULL)
        return command_fail(run, DFS_ENOMEM, "out of memory");

    pair->name = (char *)(o->storage_class[0] != '\0' ? s3_class_name_of(o->storage_class) : S3_ANY_CLASS);
    pair->value = (char *)o->collection;
    pairs[0] = pair;
    values->collections = pairs;
    values->n_collections = 1;
    return 0;
}

int s3_collections_check(struct command_run *run)
{
    const char *collection = run->options->collection;

    if (collection_is_none(collection))
        return 0;
    return journal_admin_check_collection(&run->client.admin, JOURNAL_KIND_MAP, collection);
}

/* ---- output ---- */

/* The collection that the option -storageClass refers to. */
static const char *collection_of_option(const struct tool_options *o, const S3__Bucket *bucket)
{
    const char *name = s3_class_name_of(o->storage_class);

    for (unsigned i = 0; name != NULL && i < S3_STORAGE_CLASSES; i++)
        if (strcmp(s3_class_name((S3__StorageClass)i), name) == 0)
            return s3_collection_for(bucket, (S3__StorageClass)i);
    return s3_default_collection(bucket);
}

void s3_collections_warn_if_weaker(const struct command_run *run, const S3__Bucket *before, const S3__Bucket *after)
{
    const struct tool_options *o = run->options;

    collection_warn_if_weaker("s3 bucket", o->server, collection_of_option(o, before), collection_of_option(o, after), NULL);
}

/* The name of the class if the bucket has a pair for it, or else NULL. */
static const char *own_class(const S3__Bucket *bucket, unsigned index)
{
    const char *name = s3_class_name((S3__StorageClass)index);

    return s3_collection_pair(bucket, name) != NULL ? name : NULL;
}

static const char *shown(const char *collection)
{
    return collection[0] != '\0' ? collection : "the base";
}

void s3_collections_put(struct jsonw *w, const S3__Bucket *bucket)
{
    jsonw_put_str(w, "Collection", s3_default_collection(bucket));
    jsonw_put_object(w, "StorageClasses");
    for (unsigned i = 0; i < S3_STORAGE_CLASSES; i++)
        if (own_class(bucket, i) != NULL)
            jsonw_put_str(w, own_class(bucket, i), s3_collection_for(bucket, (S3__StorageClass)i));
    jsonw_object_end(w);
}

static void print_pairs(const S3__Bucket *bucket)
{
    fputs(shown(s3_default_collection(bucket)), stdout);
    for (unsigned i = 0; i < S3_STORAGE_CLASSES; i++)
        if (own_class(bucket, i) != NULL)
            printf(", %s for %s", shown(s3_collection_for(bucket, (S3__StorageClass)i)), own_class(bucket, i));
}

void s3_collections_print(const S3__Bucket *bucket)
{
    if (bucket->n_collections == 0)
        return;
    printf("  %-13s ", "collection");
    print_pairs(bucket);
    putchar('\n');
}

void s3_collections_print_brief(const S3__Bucket *bucket)
{
    if (bucket->n_collections == 0)
        return;
    fputs("  (in ", stdout);
    print_pairs(bucket);
    putchar(')');
}
