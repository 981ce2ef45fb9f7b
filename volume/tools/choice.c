/* Parses and matches the list of volume ids and ranges in -volumes. */
#include "volume/tools/choice.h"

#include <stdio.h>

#include "needle/err.h"
#include "needle/fid.h"
#include "net/addr.h"
#include "volume/tools/tools.h"

static int range_has(struct bytes range, void *arg)
{
    const char *dash = memchr(range.p, '-', range.n);
    struct bytes from = dash != NULL ? bytes_of(range.p, (size_t)(dash - range.p)) : range;
    struct bytes to = dash != NULL ? bytes_of(dash + 1, range.n - from.n - 1) : range;
    uint32_t first, last, id = *(uint32_t *)arg;

    if (volume_id_parse(from, &first) != 0 || volume_id_parse(to, &last) != 0 || first > last)
        return DFS_EINVAL;
    return id >= first && id <= last;
}

bool volume_choice_has(const char *text, uint32_t id)
{
    return text[0] == '\0' || addr_list_each(bytes_str(text), range_has, &id) > 0;
}

void volume_choice_format(const uint32_t *ids, size_t count, char *out, size_t cap)
{
    const size_t range_bytes = sizeof ",4294967295-4294967295";
    size_t used = 0;

    snprintf(out, cap, "none");
    for (size_t first = 0, last = 0; first < count; first = ++last) {
        bool takes_rest = used + 2 * range_bytes > cap;

        while (last + 1 < count && (takes_rest || ids[last + 1] - ids[last] <= 1))
            last++;
        used += (size_t)snprintf(out + used, cap - used, "%s%u", used > 0 ? "," : "", ids[first]);
        if (ids[last] != ids[first])
            used += (size_t)snprintf(out + used, cap - used, "-%u", ids[last]);
    }
}

const char *volume_choice_check(const char *text)
{
    return addr_list_each(bytes_str(text), range_has, &(uint32_t){0}) == 0 ? NULL : "is not a list of volumes such as 3,7-12";
}
