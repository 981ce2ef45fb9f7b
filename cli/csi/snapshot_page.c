/* Fills the messages, and ends a page at the requested number of entries. */
#include "cli/csi/snapshot_page.h"

#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"

void snapshot_describe(struct snapshot_description *d, const char *id, const char *source, uint64_t created_s, uint64_t size_bytes)
{
    snprintf(d->id.text, sizeof d->id.text, "%s", id);
    snprintf(d->source.text, sizeof d->source.text, "%s", source);
    d->created = *CSI_MESSAGE(Timestamp, timestamp, .seconds = (int64_t)created_s);
    d->snapshot = *CSI_MESSAGE(Snapshot, snapshot, .size_bytes = (int64_t)min_u64(size_bytes, INT64_MAX), .snapshot_id = d->id.text,
                               .source_volume_id = d->source.text, .creation_time = &d->created, .ready_to_use = true);
    d->entry = *CSI_MESSAGE(SnapshotEntry, snapshot_entry, .snapshot = &d->snapshot);
}

int snapshot_page_prepare(struct snapshot_page *page, struct snapshot_description **out)
{
    *out = arena_alloc(&page->call->arena, sizeof **out);
    if (*out == NULL || !ARRAY_RESERVE(page->entries, page->cap, page->count + 1))
        return DFS_ENOMEM;
    return csi_is_abandoned(page->call) ? DFS_ECANCELLED : 0;
}

void snapshot_page_add(struct snapshot_page *page, struct snapshot_description *d)
{
    if (page->request->max_entries != 0 && page->count == (size_t)page->request->max_entries)
        page->next = d->id.text;
    else
        page->entries[page->count++] = &d->entry;
}
