/* Decides which recovery points have expired.  Pure; any thread. */
#ifndef DFS_VOLUME_BACKUP_POINT_EXPIRY_H
#define DFS_VOLUME_BACKUP_POINT_EXPIRY_H

#include "volume/backup/point_file.h"

struct point_terms {
    uint64_t keep_s;
    uint64_t now_s;           /* by the earliest of the clocks that are known */
    uint64_t latest_s;        /* by the latest; a point from after this time was made while the clock was wrong */
    uint64_t accepted;        /* the number of a point; the earlier ones are not compared with later ones */
    struct point_holds holds; /* of the newest intact point */
};

/* The index of the first point that has less than half the live bytes of an earlier one, or the count if none has. */
size_t points_find_halved(const struct point_list *list, uint64_t accepted);
/* Whether the point never expires while `newest` is the newest intact one: it is the newest complete point, or has a hold. */
bool point_is_held(const struct point *p, const struct point *newest, const struct point_holds *holds);
/* Sets is_expired[i] for each point. */
void points_mark_expired(const struct point_list *list, const struct point_terms *terms, bool *is_expired);

#endif
