/* Remembers the data directories that have left -dir between two starts, for as long as they have volumes. */
#include <stdlib.h>
#include <string.h>

#include "net/sys/log.h"
#include "volume/disks/slots.h"

static bool is_in_list(struct dir_list list, const char *uuid)
{
    struct dir_record r;

    while (dir_record_next(&list.records, &r))
        if (strcmp(r.uuid, uuid) == 0)
            return true;
    return false;
}

static bool is_served(const struct discovery *found, const char *uuid)
{
    for (const struct wanted_dir *w = found->dirs; w < found->dirs + found->count; w++)
        if (wanted_dir_holds_volumes(w) && strcmp(w->found->now.uuid, uuid) == 0)
            return true;
    return false;
}

/* Mount points may have been exchanged, so the path may have any directory of the list. */
static void examine(struct disks *d, struct dir_list list, const struct dir_record *recorded)
{
    struct dir_probe *p = dir_probe_run(recorded->listed, NULL, true);
    struct unlisted_dir *u = NULL;

    if (p == NULL)
        return;
    const char *uuid = p->now.uuid;

    if (p->has_volumes && uuid[0] != '\0' && is_in_list(list, uuid) && !is_served(d->discovery, uuid))
        u = calloc(1, sizeof *u);
    if (u != NULL) {
        u->record = *recorded;
        memcpy(u->record.uuid, uuid, sizeof u->record.uuid);
        u->next = d->unlisted;
        d->unlisted = u;
        log_warning("-dir lacks '%s', which this server has used before and which still has volumes", recorded->listed);
    }
    dir_probe_free(p);
}

void unlisted_dirs_find(struct disks *d)
{
    struct dir_record r;
    struct dir_list list;

    if (d->discovery == NULL || !discovery_last_list(d->discovery, &list))
        return;
    for (struct bytes rest = list.records; dir_record_next(&rest, &r);)
        if (r.uuid[0] != '\0' && !disk_type_is_journal(r.type) && discovery_find_listed(d->discovery, r.listed) == NULL)
            examine(d, list, &r);
}

void unlisted_dirs_note_opened(struct disks *d, const struct dir_record *opened)
{
    for (struct unlisted_dir *u = d->unlisted; u != NULL; u = u->next)
        if (strcmp(u->record.uuid, opened->uuid) == 0 || strcmp(u->record.listed, opened->listed) == 0)
            atomic_store(&u->is_listed_again, true);
}

void unlisted_dirs_free(struct disks *d)
{
    while (d->unlisted != NULL) {
        struct unlisted_dir *u = d->unlisted;

        d->unlisted = u->next;
        free(u);
    }
}
