/* Parses the names of derived collections, and finds a collection's role. */
#include "net/cluster/collection_role.h"

#include "net/text/ascii.h"

static bool is_valid_part(const char *part, size_t length, size_t length_max)
{
    for (size_t i = 0; i < length; i++)
        if (!ascii_is_alnum(part[i]) && part[i] != '_' && part[i] != '-' && part[i] != '.')
            return false;
    return length > 0 && length <= length_max;
}

/* master/policy/collection_names.h lists the names that the masters choose from. */
static bool may_be_base(const char *collection)
{
    if (strncmp(collection, "dfs-", 4) == 0)
        return strncmp(collection, "dfs-log", 7) != 0;
    return strncmp(collection, "s3@", 3) == 0 || strncmp(collection, "fs@", 3) == 0;
}

bool collection_is_derived(const char *collection)
{
    const char *at = strchr(collection, '@');

    if (at == NULL || !may_be_base(collection))
        return false;
    return is_valid_part(collection, (size_t)(at - collection), COLLECTION_BASE_MAX) &&
           is_valid_part(at + 1, strlen(at + 1), COLLECTION_SUFFIX_MAX);
}

bool collection_has_base(const char *collection, const char *base)
{
    size_t length = base != NULL ? strlen(base) : 0;

    if (length == 0 || strncmp(collection, base, length) != 0)
        return false;
    return collection[length] == '\0' || (collection[length] == '@' && collection_is_derived(collection));
}

enum collection_role collection_role_of(const char *collection, struct gateway_collections names)
{
    if (collection[0] == '\0' || names.log == NULL || names.data == NULL)
        return COLLECTION_USER;
    if (strcmp(collection, names.log) == 0)
        return COLLECTION_JOURNAL_LOG;
    if (collection_has_base(collection, names.data))
        return COLLECTION_JOURNAL_DATA;
    if (collection_has_base(collection, names.fs))
        return COLLECTION_FS;
    return collection_has_base(collection, names.s3) ? COLLECTION_S3 : COLLECTION_USER;
}
