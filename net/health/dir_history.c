/* Reads the history of a server's directories from its health report. */
#include "net/health/dir_history.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

static void copy_text(const json_t *value, char *out, size_t cap)
{
    const char *text = json_string_value(value);

    (void)snprintf(out, cap, "%s", text != NULL ? text : "");
}

static void copy_unlisted(const json_t *object, struct dir_history_unlisted *out)
{
    copy_text(json_object_get(object, DIR_HISTORY_ID), out->id, sizeof out->id);
    copy_text(json_object_get(object, DIR_HISTORY_PATH), out->path, sizeof out->path);
}

void dir_history_take(const json_t *report, struct dir_history *out)
{
    const json_t *ids = json_object_get(report, DIR_HISTORY_JOURNAL_IDS);
    const json_t *emptied = json_object_get(report, DIR_HISTORY_EMPTIED);
    const json_t *unlisted = json_object_get(report, DIR_HISTORY_UNLISTED);

    for (size_t i = 0; i < DIR_HISTORY_IDS_MAX; i++) {
        copy_text(json_array_get(ids, i), out->journal_ids[i], sizeof out->journal_ids[i]);
        copy_unlisted(json_array_get(unlisted, i), &out->unlisted[i]);
    }
    out->emptied_count = (uint32_t)json_array_size(emptied);
    copy_text(json_array_get(emptied, 0), out->emptied, sizeof out->emptied);
}

bool dir_history_has_journal_dir(const struct dir_history *h, const char *uuid)
{
    for (size_t i = 0; uuid[0] != '\0' && i < DIR_HISTORY_IDS_MAX; i++)
        if (strcmp(h->journal_ids[i], uuid) == 0)
            return true;
    return false;
}
