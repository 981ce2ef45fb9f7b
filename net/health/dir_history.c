/* Reads the history of a server's directories from its health report. */
#include "net/health/dir_history.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

static void copy_element(const json_t *array, size_t index, char *out, size_t cap)
{
    const char *text = json_string_value(json_array_get(array, index));

    (void)snprintf(out, cap, "%s", text != NULL ? text : "");
}

void dir_history_parse(struct bytes report, struct dir_history *out)
{
    json_t *document = json_loadb(report.p, report.n, 0, NULL);
    const json_t *ids = json_object_get(document, DIR_HISTORY_JOURNAL_IDS);
    const json_t *emptied = json_object_get(document, DIR_HISTORY_EMPTIED);

    for (size_t i = 0; i < DIR_HISTORY_IDS_MAX; i++)
        copy_element(ids, i, out->journal_ids[i], sizeof out->journal_ids[i]);
    out->emptied_count = (uint32_t)json_array_size(emptied);
    copy_element(emptied, 0, out->emptied, sizeof out->emptied);
    json_decref(document);
}

bool dir_history_has_journal_dir(const struct dir_history *h, const char *uuid)
{
    for (size_t i = 0; uuid[0] != '\0' && i < DIR_HISTORY_IDS_MAX; i++)
        if (strcmp(h->journal_ids[i], uuid) == 0)
            return true;
    return false;
}
