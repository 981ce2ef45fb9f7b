/* Edits and reads the list in place. */
#include "net/cluster/earlier_collections.h"

#include <stdio.h>
#include <string.h>

/* With the '@'.  The text is not empty. */
static size_t entry_length(const char *entry)
{
    return 1 + strcspn(entry + 1, "@");
}

static const char *entry_of(const char *collection)
{
    const char *at = strchr(collection, '@');

    return at != NULL ? at : "@";
}

static void cut_entry(char *entry)
{
    const char *rest = entry + entry_length(entry);

    memmove(entry, rest, strlen(rest) + 1);
}

static void remove_entry(char *list, const char *unwanted)
{
    while (list[0] != '\0') {
        size_t length = entry_length(list);

        if (length == strlen(unwanted) && strncmp(list, unwanted, length) == 0)
            cut_entry(list);
        else
            list += length;
    }
}

void earlier_collections_change(char list[JOURNAL_NAME_MAX], const char *previous, const char *next)
{
    remove_entry(list, entry_of(next));
    if (previous == NULL)
        return;
    const char *added = entry_of(previous);

    while (list[0] != '\0' && strlen(list) + strlen(added) >= JOURNAL_NAME_MAX)
        cut_entry(list);
    size_t length = strlen(list);

    snprintf(list + length, JOURNAL_NAME_MAX - length, "%s", added);
}

bool earlier_collections_next(const char **cursor, const char *base, char out[JOURNAL_NAME_MAX])
{
    const char *entry = *cursor;

    if (entry[0] == '\0')
        return false;
    size_t length = entry_length(entry);

    *cursor += length;
    out[0] = '\0';
    if (length > 1)
        snprintf(out, JOURNAL_NAME_MAX, "%s%.*s", base, (int)length, entry);
    return true;
}
