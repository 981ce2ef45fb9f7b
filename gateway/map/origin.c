#include "gateway/map/origin.h"

#include "gateway/map/state.h"

bool map_was_untouched(const struct map *m)
{
    return m->was_untouched;
}
