/* Picks the snapshots from the pins of a partition.  The names of the others have a colon or an equals sign. */
#include "gateway/fs/base/snapshot_list.h"

#include <string.h>

#include "needle/err.h"

int fs_snapshot_list(const struct journal_pins *pins, uint64_t subvolume, uint64_t first_checkpoint, struct arena *a,
                     Fs__Result *out)
{
    out->snapshots = arena_array(a, pins->count + 1, sizeof(Fs__Snapshot *));
    if (out->snapshots == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < pins->count; i++) {
        const struct journal_pin *pin = &pins->v[i];
        uint64_t scope = pin_scope(pin->name);

        if (strpbrk(pin->name, ":=") != NULL || (scope != 0 && scope != subvolume) || pin->checkpoint < first_checkpoint)
            continue;
        Fs__Snapshot *s = arena_message(a, &fs__snapshot__descriptor);
        size_t length = scope != 0 ? (size_t)(strrchr(pin->name, PIN_SCOPE_MARK) - pin->name) : strlen(pin->name);
        char *name = arena_text(a, bytes_of(pin->name, length));

        if (s == NULL || name == NULL)
            return DFS_ENOMEM;
        s->name = name;
        s->subvolume = scope;
        s->tag = pin->tag;
        s->created_s = pin->created_s;
        out->snapshots[out->n_snapshots++] = s;
    }
    return 0;
}
