/* Keeps all points for an hour, then the first of each hour, and stops when most of the data has been deleted. */
#include "volume/backup/point_expiry.h"

#define HOUR_S 3600u

size_t points_find_halved(const struct point_list *list, uint64_t accepted)
{
    const struct point *v = list->v;
    uint64_t most_bytes = 0;

    for (size_t i = 0; i < list->count; i++) {
        if (v[i].is_corrupt || v[i].number < accepted)
            continue;
        if (v[i].live_bytes < most_bytes / 2)
            return i;
        most_bytes = max_u64(most_bytes, v[i].live_bytes);
    }
    return list->count;
}

/* A point from the future counts as made with the next one that is not. */
static uint64_t time_of(const struct point_list *list, size_t i, const struct point_terms *terms)
{
    while (i < list->count && list->v[i].time_s > terms->latest_s)
        i++;
    return i < list->count ? min_u64(list->v[i].time_s, terms->now_s) : terms->now_s;
}

bool point_is_held(const struct point *p, const struct point *newest, const struct point_holds *holds)
{
    if (p->is_corrupt)
        return false;
    for (size_t i = 0; i < holds->count; i++)
        if (holds->v[i].point == p->number)
            return true;
    return p->time_s == newest->complete_s && p->time_s == p->complete_s;
}

/* After a mass delete, only the points that follow it are still thinned out. */
void points_mark_expired(const struct point_list *list, const struct point_terms *terms, bool *is_expired)
{
    size_t halved = terms->keep_s != 0 ? points_find_halved(list, terms->accepted) : list->count, newest = list->count;
    uint64_t kept_hour = UINT64_MAX;

    while (newest > 0 && list->v[--newest].is_corrupt)
        continue;
    for (size_t i = 0; i < list->count; i++) {
        uint64_t time_s = time_of(list, i, terms), age_s = terms->now_s - time_s;
        bool is_surplus = age_s > HOUR_S && time_s / HOUR_S == kept_hour;
        bool was_needed = list->v[i].needed_s != 0 && list->v[i].needed_s + terms->keep_s > terms->now_s;

        if (halved < list->count)
            is_expired[i] = i > halved && is_surplus;
        else
            is_expired[i] = is_surplus || age_s > terms->keep_s || terms->keep_s == 0;
        if (is_expired[i] && (i == newest || was_needed || point_is_held(&list->v[i], &list->v[newest], &terms->holds)))
            is_expired[i] = false;
        if (!is_expired[i] && !list->v[i].is_corrupt)
            kept_hour = time_s / HOUR_S;
    }
}
