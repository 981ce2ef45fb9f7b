/* Whose record is it, when its index row and its header tell different ids?  Part of volume_repair.c's work; loader thread. */
#ifndef DFS_VOLUME_ENGINE_OPEN_REPAIR_IDS_H
#define DFS_VOLUME_ENGINE_OPEN_REPAIR_IDS_H

#include "needle/needle_scan.h"
#include "volume/engine/open/repair_rows.h"

/* All rows are looked through at most so often in one opening; from then on the id in the record is taken, unless its
 * field sum matches only with the row's id. */
#define REPAIR_OWNER_SEARCHES_MAX 16u

enum repair_owner {
    OWNER_RECORD,    /* the id in the header; the row's is damaged */
    OWNER_ROW,       /* the id in the row; the header is damaged */
    OWNER_OTHER_ROW, /* the id in the header has a row for that place already: it is the row's offset that is damaged */
};

/* `item` is the complete record at the row's offset.  It has the row's size, but another id.  DFS_EIO, DFS_ENOMEM. */
int repair_owner_of(struct repair_rows *r, const struct repair_row *row, const struct needle_scan_item *item,
                    enum repair_owner *out);

#endif
